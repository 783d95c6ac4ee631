//! Delivery to one subscription.
//!
//! A subscription gets one message at a time, in publication order. A message that has failed three times lets later
//! ones pass, and is given up after a day.
//!
//! Connections and worker threads are shared fairly between accounts, so neither dead receivers nor expensive filter
//! policies delay another account. Receivers that have just failed use a pool of their own, so retries do not delay
//! the healthy receivers of the same account either.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ::monitoring::{FilterPolicy, OverBudget};
use consensus::Replica;
use state::{Delivery, Notice, State, Subscription, Topic};
use tasks::{FairPool, PoolLimits};
use tokio::sync::mpsc;
use types::{AccountId, Namespace, Steps, Timestamp};

use super::deliver::POLL_INTERVAL;
use super::receivers::Receivers;
use super::workers::Workers;
use crate::door::Door;

/// Attempts in flight. The queues need no limit of their own, since each subscription has at most one waiter.
const ATTEMPTS: PoolLimits = PoolLimits { capacity: 128, share_percent: 25, waiters: usize::MAX };
const RETRIES: PoolLimits = PoolLimits { capacity: 64, share_percent: 25, waiters: usize::MAX };
/// Steps for applying one filter policy to one message.
const FILTER_STEPS: u64 = 1 << 26;
/// Attempts that follow each other after the short pause. Source: the default delivery policy of SNS.
const FIRST_TRIES: u32 = 3;
const SHORT_PAUSE: Duration = Duration::from_secs(20);
const LONG_PAUSE: Duration = Duration::from_secs(5 * 60);
const KEPT_DAYS: u32 = 1;

/// Identifies a subscription.
pub(super) struct Route {
    pub(super) home: Namespace,
    pub(super) topic: Arc<str>,
    pub(super) subscription: Arc<str>,
}

/// A delivery that was sent, filtered out or given up.
pub(super) struct Completed {
    pub(super) delivery: Delivery,
    /// True if the message was sent because the filter policy exceeded its budget.
    pub(super) is_unfiltered: bool,
}

/// The resources that all couriers of a Raft term share.
pub(super) struct Couriers {
    door: Weak<Door<Replica>>,
    receivers: Arc<Receivers>,
    attempts: FairPool<AccountId>,
    retries: FairPool<AccountId>,
    workers: Workers,
    completed: mpsc::Sender<Completed>,
}

/// The progress of one subscription that the state does not have, by message uid.
#[derive(Default)]
struct Progress {
    failures: BTreeMap<u64, u32>,
    completed: BTreeSet<u64>,
}

enum Next {
    Send(Arc<Topic>, Subscription, Arc<Notice>),
    /// Completes the delivery of the message with this uid without sending it.
    Discard(u64),
    /// The state still lists deliveries that are complete.
    Wait,
    Exit,
}

impl Couriers {
    pub(super) fn new(
        door: Weak<Door<Replica>>,
        receivers: Arc<Receivers>,
        completed: mpsc::Sender<Completed>,
    ) -> Self {
        let (attempts, retries) = (FairPool::new(ATTEMPTS), FairPool::new(RETRIES));
        Self { door, receivers, attempts, retries, workers: Workers::for_leader(), completed }
    }

    /// Delivers the messages of a subscription until the state has none left.
    pub(super) async fn serve(self: Arc<Self>, route: Route) -> Route {
        let (mut progress, mut pool) = (Progress::default(), &self.attempts);
        loop {
            // The state is read after the wait, during which the subscription may have been deleted.
            let permit = pool.acquire(route.home.account).await;
            let next = self.door.upgrade().map(|door| {
                let now = door.clock.now();
                (progress.next(&route, &door.replicated.local_state().state, now), now)
            });
            let (uid, result) = match next {
                Some((Next::Send(topic, subscription, notice), now)) => {
                    (notice.uid, Box::pin(self.attempt(topic, subscription, notice, now)).await)
                }
                Some((Next::Discard(uid), _)) => (uid, Ok(false)),
                Some((Next::Wait, _)) => {
                    drop(permit);
                    tokio::time::sleep(POLL_INTERVAL).await;
                    continue;
                }
                Some((Next::Exit, _)) | None => return route,
            };
            drop(permit);
            match result {
                Ok(is_unfiltered) => {
                    pool = &self.attempts;
                    progress.completed.insert(uid);
                    let (home, subscription) = (route.home.clone(), route.subscription.clone());
                    let delivery = Delivery { home, notice: uid, subscription };
                    if self.completed.send(Completed { delivery, is_unfiltered }).await.is_err() {
                        return route;
                    }
                    // Discarding never waits, and there may be thousands of such deliveries.
                    tokio::task::yield_now().await;
                }
                Err(reason) => {
                    pool = &self.retries;
                    let failures = progress.failures.entry(uid).or_default();
                    *failures += 1;
                    let pause = if *failures <= FIRST_TRIES { SHORT_PAUSE } else { LONG_PAUSE };
                    let subscription = &*route.subscription;
                    tracing::warn!(subscription, reason, ?pause, "a receiver has not taken a message");
                    tokio::time::sleep(pause).await;
                }
            }
        }
    }

    /// Sends a message unless the filter policy rejects it. Returns [`Completed::is_unfiltered`].
    async fn attempt(
        &self,
        topic: Arc<Topic>,
        subscription: Subscription,
        notice: Arc<Notice>,
        now: Timestamp,
    ) -> Result<bool, String> {
        let (account, receivers) = (topic.home.account, self.receivers.clone());
        let prepared = self.workers.run(account, move || {
            let wanted = wants(&subscription, &notice, &Steps::new(FILTER_STEPS));
            // An unwanted message does less harm than a lost alarm, so an undecided one is sent.
            let outgoing = (wanted != Ok(false)).then(|| receivers.prepare(&topic, &subscription, &notice, now));
            (outgoing, wanted.is_err())
        });
        let (outgoing, is_unfiltered) = prepared.await.map_err(|error| error.to_string())?;
        if let Some(outgoing) = outgoing {
            self.receivers.send(outgoing?).await?;
        }
        Ok(is_unfiltered)
    }
}

impl Progress {
    fn next(&mut self, route: &Route, state: &State, now: Timestamp) -> Next {
        let all = state.monitoring();
        let is_waiting =
            |notice: &&Arc<Notice>| notice.topic == route.topic && notice.waiting.contains(&route.subscription);
        let mut waiting = all.notices_of(&route.home).filter(is_waiting).peekable();
        let Some(oldest) = waiting.peek().map(|notice| notice.uid) else { return Next::Exit };
        (self.failures, self.completed) = (self.failures.split_off(&oldest), self.completed.split_off(&oldest));

        let mut chosen: Option<(u32, &Arc<Notice>)> = None;
        for notice in waiting.filter(|notice| !self.completed.contains(&notice.uid)) {
            let failures = self.failures.get(&notice.uid).copied().unwrap_or(0);
            // The first attempt is always made: the message may only look old, by the clock of a former leader.
            if failures > 0 && notice.at.plus_days(KEPT_DAYS) < now {
                let (subscription, message) = (&*route.subscription, &*notice.text.id);
                tracing::error!(subscription, message, "a message is given up after a day");
                return Next::Discard(notice.uid);
            }
            let round = failures / FIRST_TRIES;
            if chosen.is_none_or(|(lowest, _)| round < lowest) {
                chosen = Some((round, notice));
            }
            if round == 0 {
                break;
            }
        }
        let Some((_, notice)) = chosen else { return Next::Wait };
        let topic = all.topic(&route.home, &route.topic).filter(|_| state.is_open(route.home.account));
        match topic.and_then(|topic| Some((topic, topic.subscription(&route.subscription)?))) {
            Some((topic, subscription)) => Next::Send(topic.clone(), subscription.clone(), notice.clone()),
            None => Next::Discard(notice.uid),
        }
    }
}

fn wants(subscription: &Subscription, notice: &Notice, steps: &Steps) -> Result<bool, OverBudget> {
    let policy = subscription.filter_policy.as_ref().and_then(|text| FilterPolicy::parse_stored(text));
    policy.map_or(Ok(true), |policy| policy.wants(&notice.text, subscription.filters_body, steps))
}
