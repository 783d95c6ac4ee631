//! The leader's alarm evaluation loop.
//!
//! The loop holds no state that a new leader needs. An evaluation proposes a command only when the alarm changes, and
//! the command specifies the alarm version that it was based on.
//!
//! Each region of each account is evaluated by its own task, in turns that each do a bounded amount of work. Accounts
//! share the worker threads and in-flight proposals fairly, so expensive alarms delay only their owner.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::cloudwatch::{AlarmGraph, NewState, OverBudget, RuleCache, evaluate, evaluated_through};
use consensus::Replica;
use futures_util::future::join_all;
use state::{Alarm, AlarmState, Command, EditAlarms, Monitoring, State, Watched};
use tasks::{FairPool, PoolLimits, Spawner, Ticker};
use tokio::task::{self, JoinSet};
use types::{AccountId, Namespace, Steps, Timestamp, limits};

use super::propose;
use super::topic_policy::state_edit;
use super::workers;
use crate::pipeline::Pipeline;
use crate::pipeline::replicated::Replicated;
use crate::workers::Workers;

const EVALUATION_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Work budget for evaluating one alarm.
const ALARM_STEPS: u64 = limits::REQUEST_STEPS;
/// The number of steps and the number of changes after which a region yields its worker thread.
const TURN_STEPS: u64 = 1 << 26;
const TURN_CHANGES: usize = 32;
/// Limits on in-flight changes. Each region has at most [`TURN_CHANGES`] waiters.
const PROPOSALS: PoolLimits = PoolLimits { capacity: 32, share_percent: 50, waiters: usize::MAX };
const OVER_BUDGET: &str = "Insufficient Data: evaluating the alarm exceeds its step budget. Use fewer periods, or a \
                           statistic other than a percentile.";

/// Changes whenever an alarm of a region is created, modified or deleted.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Version {
    alarms: usize,
    last_change: u64,
}

/// The version and start time of a region's last fully committed evaluation.
#[derive(Clone, Copy, Default)]
struct Evaluated {
    version: Version,
    at: Timestamp,
}

/// The resources that the tasks of all regions share.
struct Evaluator {
    ticker: Ticker<Pipeline<Replica>>,
    rules: Arc<RuleCache>,
    workers: Workers,
    proposals: FairPool<AccountId>,
}

/// The evaluations during one period of leadership. Dropping this aborts any that are in progress.
#[derive(Default)]
struct Schedule {
    evaluated: BTreeMap<Namespace, Evaluated>,
    tasks: JoinSet<Option<Evaluated>>,
    running: HashMap<task::Id, Namespace>,
}

/// The name under which the supervisor reports a panic.
pub(super) const TASK: &str = "alarm evaluation";

/// Runs until the service is dropped. Evaluates only while this node is the leader.
pub(super) async fn run(ticker: Ticker<Pipeline<Replica>>, rules: Arc<RuleCache>) {
    let evaluator =
        Arc::new(Evaluator { ticker, rules, workers: workers::for_leader(), proposals: FairPool::new(PROPOSALS) });
    let mut schedule = Schedule::default();
    while let Some(pipeline) = evaluator.ticker.after(EVALUATION_POLL_INTERVAL).await {
        if pipeline.replicated.leading_term().is_none() {
            schedule = Schedule::default();
            continue;
        }
        schedule.collect_finished();
        let published = pipeline.replicated.local_state();
        let now = pipeline.clock.settled();
        let evaluated = schedule.evaluated.clone();
        let Ok(regions) = tasks::blocking(move || survey(&published.state, &evaluated, now)).await else { continue };
        schedule.start(regions, &evaluator, &pipeline.supervisor.isolated());
    }
}

impl Schedule {
    fn collect_finished(&mut self) {
        while let Some(finished) = self.tasks.try_join_next_with_id() {
            let (id, evaluated) = finished.unwrap_or_else(|error| (error.id(), None));
            self.evaluated.extend(self.running.remove(&id).zip(evaluated));
        }
    }

    /// Starts a task for each region that is due and does not already have one.
    fn start(&mut self, mut regions: BTreeMap<Namespace, bool>, evaluator: &Arc<Evaluator>, spawner: &Spawner) {
        self.evaluated.retain(|home, _| regions.contains_key(home));
        for home in self.running.values() {
            regions.remove(home);
        }
        for (home, _) in regions.into_iter().filter(|(_, is_due)| *is_due) {
            let last = self.evaluated.get(&home).copied().unwrap_or_default().at;
            let evaluation = spawner.guard(TASK, evaluator.clone().evaluate_region(home.clone(), last));
            let task = self.tasks.spawn(async move { evaluation.await.flatten() });
            self.running.insert(task.id(), home);
        }
    }
}

/// Returns the regions of open accounts that have alarms, and whether each is due.
fn survey(state: &State, evaluated: &BTreeMap<Namespace, Evaluated>, now: Timestamp) -> BTreeMap<Namespace, bool> {
    let all = state.monitoring();
    let mut regions = BTreeMap::new();
    let mut homes: Vec<&Namespace> = all.all_alarms().map(|alarm| &alarm.home).collect();
    homes.dedup();
    for home in homes.into_iter().filter(|home| state.is_open(home.account)) {
        let last = evaluated.get(home).copied().unwrap_or_default();
        let have_changed = version(all, home) != last.version;
        regions.insert(home.clone(), all.alarms_from(home, "").any(|alarm| is_due(alarm, last.at, now, have_changed)));
    }
    regions
}

fn version(all: &Monitoring, home: &Namespace) -> Version {
    all.alarms_from(home, "").fold(Version::default(), |version, alarm| Version {
        alarms: version.alarms + 1,
        last_change: version.last_change.max(alarm.changed_at),
    })
}

/// Returns whether an alarm needs evaluating. A manually set state lasts until the next period ends.
fn is_due(alarm: &Alarm, last: Timestamp, now: Timestamp, have_changed: bool) -> bool {
    match &alarm.settings.watched {
        Watched::Metric(watch) => {
            // Ignore future timestamps, so that a leader whose clock ran ahead cannot silence the alarm until then.
            let before = [last, alarm.status.updated].into_iter().filter(|at| *at <= now).max().unwrap_or_default();
            evaluated_through(watch, now) > evaluated_through(watch, before)
        }
        Watched::Rule(_) => have_changed,
    }
}

impl Evaluator {
    /// Evaluates a region's alarms that became due after `last`. Returns `None` if the evaluation must be retried.
    async fn evaluate_region(self: Arc<Self>, home: Namespace, last: Timestamp) -> Option<Evaluated> {
        let pipeline = self.ticker.owner()?;
        let at = pipeline.clock.settled();
        let published = pipeline.replicated.read_barrier(Instant::now() + limits::REQUEST_DEADLINE).await.ok()?;
        let version = version(published.state.monitoring(), &home);
        drop(published);
        let mut from = Some(Arc::<str>::from(""));
        let mut is_complete = true;
        while let Some(name) = from {
            let node = pipeline.clone();
            let rules = self.rules.clone();
            let region = home.clone();
            // Each turn reads the current state, so that a slow region does not keep an old snapshot alive.
            let turn = self.workers.run(home.account, move || {
                let published = node.replicated.local_state();
                let now = node.clock.settled();
                take_turn(published.state.monitoring(), &rules, (&region, &name), last, now)
            });
            let Turn { changes, next } = turn.await.ok()?;
            let committed =
                join_all(changes.into_iter().map(|change| self.commit(&pipeline, home.account, change))).await;
            from = next;
            is_complete = is_complete && !committed.contains(&false);
        }
        is_complete.then_some(Evaluated { version, at })
    }

    async fn commit(&self, pipeline: &Pipeline<Replica>, account: AccountId, change: Command) -> bool {
        let Ok(_permit) = self.proposals.acquire(account).await else { return false };
        propose(pipeline, change).await
    }
}

struct Turn {
    changes: Vec<Command>,
    /// The name of the first alarm to evaluate in the region's next turn.
    next: Option<Arc<str>>,
}

/// Evaluates a region's due alarms, starting at the name `from`, until the turn's budget is spent.
fn take_turn(
    all: &Monitoring,
    rules: &RuleCache,
    (home, from): (&Namespace, &str),
    last: Timestamp,
    now: Timestamp,
) -> Turn {
    let turn = Steps::new(TURN_STEPS);
    let graph = AlarmGraph::new(all, home, rules, &turn);
    let mut changes = Vec::new();
    for alarm in all.alarms_from(home, from).filter(|alarm| is_due(alarm, last, now, true)) {
        if turn.is_exhausted() || changes.len() >= TURN_CHANGES {
            return Turn { changes, next: Some(alarm.name.clone()) };
        }
        let steps = Steps::new(ALARM_STEPS);
        let result = match &alarm.settings.watched {
            Watched::Metric(watch) => evaluate(all, alarm, watch, now, &steps),
            Watched::Rule(_) => graph.evaluate(&alarm.name, &steps),
        };
        turn.take(ALARM_STEPS - steps.left());
        if let Some(next) = result.unwrap_or_else(|OverBudget| over_budget(alarm)) {
            let edits = vec![state_edit(all, alarm, next, now, &turn)];
            changes.push(Command::EditAlarms(EditAlarms { home: home.clone(), edits }));
        }
    }
    Turn { changes, next: None }
}

/// Returns the state that reports an exhausted budget to the alarm's owner, or `None` if the alarm is already in that
/// state.
fn over_budget(alarm: &Alarm) -> Option<NewState> {
    let next = NewState { value: AlarmState::InsufficientData, reason: OVER_BUDGET.to_owned(), data: None };
    (*alarm.status.reason != *next.reason).then_some(next)
}
