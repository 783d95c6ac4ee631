//! The leader's SNS delivery loop.
//!
//! The loop starts a worker task for each subscription with pending messages, and records the deliveries that workers
//! complete. It examines each message once, however long the message stays pending.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::cloudwatch::Gauge;
use consensus::Replica;
use state::{Command, Effect, NoteDeliveries, PutPoints, State};
use tasks::{Spawner, Ticker};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use types::{Timestamp, limits};

use super::delivery_worker::{DeliveryWorkers, Report, Route};
use super::propose;
use super::receivers::Receivers;
use crate::pipeline::Pipeline;
use crate::pipeline::live::Live;
use crate::pipeline::replicated::Replicated;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum number of deliveries recorded per command.
const BATCH: usize = 1_000;
/// Number of deliveries to dispatch before yielding to other tasks.
const DISPATCHES_PER_TURN: usize = 64;

/// The name under which the supervisor reports a panic.
pub(super) const TASK: &str = "notification delivery";

/// Runs until the service is dropped. Delivers only while this node is the leader.
pub(super) async fn run(ticker: Ticker<Pipeline<Replica>>, receivers: Arc<Live<Receivers>>) {
    let mut current: Option<Dispatcher> = None;
    let mut resumed_at = Timestamp::ZERO;
    loop {
        match &mut current {
            Some(dispatcher) => dispatcher.wait().await,
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
        let Some(pipeline) = ticker.owner() else { return };
        let local = pipeline.replicated.local_state();
        if !local.state.allows(Effect::Notification) {
            resumed_at = pipeline.clock.settled();
            continue;
        }
        let has_work = local.state.monitoring().notices().next().is_some();
        let term = pipeline.replicated.leading_term().filter(|_| has_work);
        current = current.filter(|dispatcher| Some(dispatcher.term) == term && !dispatcher.has_failed);
        if let Some(dispatcher) = &mut current {
            dispatcher.dispatch(&local.state).await;
            dispatcher.record(&pipeline).await;
        } else if let Some(term) = term
            // The previous leader may have recorded deliveries that this node has not applied yet.
            && let Ok(published) = pipeline.replicated.read_barrier(Instant::now() + limits::REQUEST_DEADLINE).await
        {
            let dispatcher = Dispatcher::new(term, &pipeline, receivers.clone(), resumed_at);
            current.insert(dispatcher).dispatch(&published.state).await;
        }
    }
}

/// The deliveries during one Raft term. Dropping this aborts any that are in flight.
struct Dispatcher {
    term: u64,
    workers: Arc<DeliveryWorkers>,
    spawner: Spawner,
    /// A worker returns its route, or `None` if it panicked.
    tasks: JoinSet<Option<Route>>,
    /// The subscriptions that have a worker, and whether a message has arrived since the worker started. If one has,
    /// the worker is restarted when it exits, because it may have decided to exit just before the message arrived.
    running: HashMap<Arc<str>, bool>,
    /// The lowest message uid that has not been dispatched.
    next_uid: u64,
    reports: mpsc::Receiver<Report>,
    unrecorded: Vec<Report>,
    /// True if a worker has panicked, after which all deliveries are restarted.
    has_failed: bool,
}

impl Dispatcher {
    fn new(
        term: u64,
        pipeline: &Arc<Pipeline<Replica>>,
        receivers: Arc<Live<Receivers>>,
        resumed_at: Timestamp,
    ) -> Self {
        let (sender, reports) = mpsc::channel(BATCH);
        Self {
            term,
            workers: Arc::new(DeliveryWorkers::new(Arc::downgrade(pipeline), receivers, sender, resumed_at)),
            spawner: pipeline.supervisor.isolated(),
            tasks: JoinSet::new(),
            running: HashMap::new(),
            next_uid: 0,
            reports,
            unrecorded: Vec::new(),
            has_failed: false,
        }
    }

    /// Waits until deliveries have completed, or it is time to look for new messages.
    async fn wait(&mut self) {
        let capacity = BATCH - self.unrecorded.len();
        tokio::select! {
            _ = self.reports.recv_many(&mut self.unrecorded, capacity), if capacity > 0 => {}
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }

    /// Makes sure that every subscription with a new message has a worker.
    async fn dispatch(&mut self, state: &State) {
        while let Some(exited) = self.tasks.try_join_next() {
            match exited.ok().flatten() {
                Some(route) if self.running.remove(&route.subscription) == Some(true) => self.start(route),
                Some(_) => {}
                None => self.has_failed = true,
            }
        }
        let new: Vec<_> = state.monitoring().notices().filter(|notice| notice.uid >= self.next_uid).collect();
        let mut dispatched = 0;
        for notice in new {
            self.next_uid = self.next_uid.max(notice.uid + 1);
            for id in &notice.waiting {
                if let Some(has_news) = self.running.get_mut(id) {
                    *has_news = true;
                } else {
                    self.start(Route {
                        home: notice.home.clone(),
                        topic: notice.topic.clone(),
                        subscription: id.clone(),
                    });
                }
            }
            dispatched += notice.waiting.len();
            if dispatched >= DISPATCHES_PER_TURN {
                dispatched = 0;
                tokio::task::yield_now().await;
            }
        }
    }

    fn start(&mut self, route: Route) {
        self.running.insert(route.subscription.clone(), false);
        self.tasks.spawn(self.spawner.guard(TASK, self.workers.clone().serve(route)));
    }

    /// Records the reports in the state and in metrics. On failure, the reports are kept for the next call.
    async fn record(&mut self, pipeline: &Pipeline<Replica>) {
        let deliveries = self.unrecorded.iter().map(|report| report.delivery.clone()).collect();
        let command = NoteDeliveries { deliveries };
        if !command.deliveries.is_empty() && !propose(pipeline, Command::NoteDeliveries(command)).await {
            return;
        }
        let mut counts = BTreeMap::new();
        for Report { delivery, counter } in self.unrecorded.drain(..) {
            if let Some(counter) = counter {
                *counts.entry((delivery.home, counter)).or_insert(0) += 1;
            }
        }
        for ((home, counter), count) in counts {
            let account = home.account;
            if counter == Gauge::UnfilteredMessages {
                tracing::warn!(%account, count, "messages were delivered unfiltered: a filter policy exceeded its step budget");
            }
            let data = vec![counter.reading(home, count, pipeline.clock.settled())];
            if !propose(pipeline, Command::PutPoints(PutPoints { account, data })).await {
                tracing::warn!(%account, ?counter, count, "a delivery metric could not be recorded");
            }
        }
    }
}
