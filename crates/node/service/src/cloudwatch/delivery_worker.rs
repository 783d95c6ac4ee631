//! Message delivery to one SNS subscription.
//!
//! A subscription receives one message at a time, in publication order. A message that the receiver rejects permanently
//! is dropped immediately. A message that has failed three times no longer blocks later messages, and is abandoned
//! after a day.
//!
//! Connections and worker threads are shared fairly between accounts, so neither dead receivers nor expensive filter
//! policies delay another account. Receivers that have just failed use a separate pool, so retries do not delay healthy
//! receivers in the same account either.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use ::cloudwatch::{FilterPolicy, Gauge, OverBudget};
use consensus::Replica;
use state::{Delivery, Notice, State, Subscription, Topic};
use tasks::{FairPool, PoolLimits};
use tokio::sync::mpsc;
use types::{AccountId, Namespace, Steps, Timestamp};

use super::delivery::POLL_INTERVAL;
use super::receivers::{Failure, Receivers};
use super::workers;
use crate::pipeline::Pipeline;
use crate::pipeline::live::Live;
use crate::workers::Workers;

/// Limits on in-flight attempts. The queues need no limit of their own, since each subscription has at most one waiter.
const ATTEMPTS: PoolLimits = PoolLimits { capacity: 128, share_percent: 25, waiters: usize::MAX };
const RETRIES: PoolLimits = PoolLimits { capacity: 64, share_percent: 25, waiters: usize::MAX };
/// Work budget for applying one filter policy to one message.
const FILTER_STEPS: u64 = 1 << 26;
/// Number of initial attempts, separated by the short pause. Source: the default SNS delivery policy.
const FIRST_TRIES: u32 = 3;
const SHORT_PAUSE: Duration = Duration::from_secs(20);
const LONG_PAUSE: Duration = Duration::from_secs(5 * 60);
/// Interval at which a worker looks for new messages during the long pause.
const PAUSED_POLL: Duration = Duration::from_secs(2);
const RETRY_DAYS: u32 = 1;

/// Identifies a subscription.
pub(super) struct Route {
    pub(super) home: Namespace,
    pub(super) topic: Arc<str>,
    pub(super) subscription: Arc<str>,
}

/// The final outcome of a delivery, or the failure of its first attempt.
pub(super) struct Report {
    pub(super) delivery: Delivery,
    /// The metric that counts this outcome.
    pub(super) counter: Option<Gauge>,
}

/// The resources that all workers of a Raft term share.
pub(super) struct DeliveryWorkers {
    pipeline: Weak<Pipeline<Replica>>,
    receivers: Arc<Live<Receivers>>,
    attempts: FairPool<AccountId>,
    retries: FairPool<AccountId>,
    workers: Workers,
    reports: mpsc::Sender<Report>,
    /// When this node saw the pause after a restore end. The pause does not count against a message's retry period.
    resumed_at: Timestamp,
}

/// The part of a subscription's delivery progress that is not in the replicated state, keyed by message UID.
#[derive(Default)]
struct Progress {
    /// The number of failed attempts, and the reason for the last one.
    failures: BTreeMap<u64, (u32, String)>,
    completed: BTreeSet<u64>,
    /// The end of the long pause, which applies only to messages that have used up their first attempts.
    paused_until: Option<Instant>,
}

enum Next {
    Send(Arc<Topic>, Subscription, Arc<Notice>),
    /// Completes the delivery of the message with this uid without sending it.
    Abandon(u64, Outcome),
    Wait(Duration),
    Exit,
}

enum Outcome {
    /// The message was sent or filtered out.
    Done,
    /// The message was sent because the filter policy exceeded its budget.
    Unfiltered,
    Unsubscribed,
    Failed(Failure),
}

impl Route {
    fn report(&self, notice: u64, outcome: &Outcome) -> Report {
        let (counter, reason, will_retry) = match outcome {
            Outcome::Done => (None, None, false),
            Outcome::Unfiltered => (Some(Gauge::UnfilteredMessages), None, false),
            Outcome::Unsubscribed => (None, Some("it was deleted"), false),
            Outcome::Failed(Failure { reason, is_permanent, .. }) => {
                let counter = if *is_permanent { Gauge::UndeliveredMessages } else { Gauge::DelayedMessages };
                (Some(counter), Some(reason.as_str()), !is_permanent)
            }
        };
        let home = self.home.clone();
        let subscription = self.subscription.clone();
        let failure = reason.map(|reason| format!("subscription {subscription}: {reason}").into());
        Report { delivery: Delivery { home, notice, subscription, failure, will_retry }, counter }
    }

    fn log(&self, Failure { reason, detail, is_permanent }: &Failure) {
        let account = self.home.account;
        let subscription = &*self.subscription;
        if *is_permanent {
            tracing::error!(%account, subscription, reason, detail, "message delivery failed; dropping the message");
        } else {
            tracing::warn!(%account, subscription, reason, detail, "message delivery failed; will retry");
        }
    }
}

impl DeliveryWorkers {
    pub(super) fn new(
        pipeline: Weak<Pipeline<Replica>>,
        receivers: Arc<Live<Receivers>>,
        reports: mpsc::Sender<Report>,
        resumed_at: Timestamp,
    ) -> Self {
        let attempts = FairPool::new(ATTEMPTS);
        let retries = FairPool::new(RETRIES);
        Self { pipeline, receivers, attempts, retries, workers: workers::for_leader(), reports, resumed_at }
    }

    /// Delivers a subscription's messages until none are pending.
    pub(super) async fn serve(self: Arc<Self>, route: Route) -> Route {
        let mut progress = Progress::default();
        let mut pool = &self.attempts;
        loop {
            // Read the state after waiting, because the subscription may have been deleted in the meantime.
            let permit = pool.acquire(route.home.account).await;
            let next = self.pipeline.upgrade().map(|pipeline| {
                let now = pipeline.clock.settled();
                (progress.next(&route, &pipeline.replicated.local_state().state, self.resumed_at, now), now)
            });
            let (uid, outcome) = match next {
                Some((Next::Send(topic, subscription, notice), now)) => {
                    let uid = notice.uid;
                    (
                        uid,
                        Box::pin(self.attempt(topic, subscription, notice, now)).await.unwrap_or_else(Outcome::Failed),
                    )
                }
                Some((Next::Abandon(uid, outcome), _)) => (uid, outcome),
                Some((Next::Wait(interval), _)) => {
                    drop(permit);
                    tokio::time::sleep(interval).await;
                    continue;
                }
                Some((Next::Exit, _)) | None => return route,
            };
            drop(permit);
            if let Outcome::Failed(failure) = &outcome {
                route.log(failure);
            }
            let failures = progress.note(uid, &outcome);
            if failures <= 1 && self.reports.send(route.report(uid, &outcome)).await.is_err() {
                return route;
            }
            pool = if failures == 0 { &self.attempts } else { &self.retries };
            if (1..FIRST_TRIES).contains(&failures) {
                tokio::time::sleep(SHORT_PAUSE).await;
            } else {
                // Abandoning a delivery does not await anything, and there may be thousands in a row.
                tokio::task::yield_now().await;
            }
        }
    }

    /// Sends a message unless the filter policy rejects it.
    async fn attempt(
        &self,
        topic: Arc<Topic>,
        subscription: Subscription,
        notice: Arc<Notice>,
        now: Timestamp,
    ) -> Result<Outcome, Failure> {
        let account = topic.home.account;
        let receivers = self.receivers.load();
        let prepared = self.workers.run(account, move || {
            let wanted = wants(&subscription, &notice, &Steps::new(FILTER_STEPS));
            // An unwanted message does less harm than a lost alarm, so send it if the filter ran out of budget.
            let outgoing = (wanted != Ok(false)).then(|| receivers.prepare(&topic, &subscription, &notice, now));
            (outgoing, wanted.is_err())
        });
        let (outgoing, is_unfiltered) = prepared.await.map_err(|error| Failure::transient(error.to_string()))?;
        if let Some(outgoing) = outgoing {
            self.receivers.load().send(outgoing?).await?;
        }
        Ok(if is_unfiltered { Outcome::Unfiltered } else { Outcome::Done })
    }
}

impl Progress {
    /// Records an outcome. Returns the number of failed attempts so far, or 0 if the delivery is complete.
    fn note(&mut self, uid: u64, outcome: &Outcome) -> u32 {
        let Outcome::Failed(Failure { reason, is_permanent: false, .. }) = outcome else {
            self.completed.insert(uid);
            self.paused_until = None;
            return 0;
        };
        let failures = self.failures.get(&uid).map_or(0, |(failures, _)| *failures) + 1;
        self.failures.insert(uid, (failures, reason.clone()));
        if failures >= FIRST_TRIES {
            self.paused_until = Some(Instant::now() + if failures == FIRST_TRIES { SHORT_PAUSE } else { LONG_PAUSE });
        }
        failures
    }

    fn next(&mut self, route: &Route, state: &State, resumed_at: Timestamp, now: Timestamp) -> Next {
        let all = state.monitoring();
        let is_waiting =
            |notice: &&Arc<Notice>| notice.topic == route.topic && notice.waiting.contains(&route.subscription);
        let mut waiting = all.notices_of(&route.home).filter(is_waiting).peekable();
        let Some(oldest) = waiting.peek().map(|notice| notice.uid) else { return Next::Exit };
        (self.failures, self.completed) = (self.failures.split_off(&oldest), self.completed.split_off(&oldest));

        let mut chosen: Option<(u32, &Arc<Notice>)> = None;
        for notice in waiting.filter(|notice| !self.completed.contains(&notice.uid)) {
            let (failures, reason) =
                self.failures.get(&notice.uid).map_or((0, ""), |(count, reason)| (*count, reason.as_str()));
            // Always make the first attempt: a previous leader's clock may have made the message look old.
            if failures > 0 && notice.at.max(resumed_at).plus_days(RETRY_DAYS) < now {
                let failure = Failure::permanent(format!("gave up after a day: {reason}"));
                return Next::Abandon(notice.uid, Outcome::Failed(failure));
            }
            let round = failures / FIRST_TRIES;
            if chosen.is_none_or(|(lowest, _)| round < lowest) {
                chosen = Some((round, notice));
            }
            if round == 0 {
                break;
            }
        }
        // Nothing was chosen, so the state only lists deliveries that have already completed.
        let Some((round, notice)) = chosen else { return Next::Wait(POLL_INTERVAL) };
        let topic = all.topic(&route.home, &route.topic).filter(|_| state.is_open(route.home.account));
        match topic.and_then(|topic| Some((topic, topic.subscription(&route.subscription)?))) {
            Some(_) if round > 0 && self.paused_until.is_some_and(|until| Instant::now() < until) => {
                Next::Wait(PAUSED_POLL)
            }
            Some((topic, subscription)) => Next::Send(topic.clone(), subscription.clone(), notice.clone()),
            None => Next::Abandon(notice.uid, Outcome::Unsubscribed),
        }
    }
}

fn wants(subscription: &Subscription, notice: &Notice, steps: &Steps) -> Result<bool, OverBudget> {
    let policy = subscription.filter_policy.as_ref().and_then(|text| FilterPolicy::parse_stored(text));
    policy.map_or(Ok(true), |policy| policy.matches_message(&notice.text, subscription.filters_body, steps))
}
