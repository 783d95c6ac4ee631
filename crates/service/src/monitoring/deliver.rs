//! The leader's loop that sends messages.
//!
//! Each subscription gets one message at a time, in the order in which they were published. A receiver that is down
//! delays no other one. A message that has failed three times lets later ones pass, and is given up after a day.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use ::monitoring::FilterPolicy;
use consensus::Replica;
use state::{Command, Delivery, NoteDeliveries, Notice, State, Subscription, Topic};
use tokio::task::JoinSet;
use types::{Timestamp, limits};

use super::propose;
use super::receivers::Receivers;
use crate::door::Door;
use crate::replicated::Replicated;

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Messages that are on their way at once.
const AT_ONCE: usize = 64;
/// Tries that follow each other after the short pause. Source: the default delivery policy of SNS.
const FIRST_TRIES: u32 = 3;
const SHORT_PAUSE: Duration = Duration::from_secs(20);
const LONG_PAUSE: Duration = Duration::from_secs(5 * 60);
const KEPT_DAYS: u32 = 1;
/// Deliveries that one command notes.
const NOTED_AT_ONCE: usize = 1_000;

/// The deliveries of one term of leadership. Dropping it ends those that are under way.
#[derive(Default)]
struct Post {
    term: u64,
    sending: JoinSet<(Delivery, Result<(), String>)>,
    /// Subscriptions that have a message under way (`None`), or rest until some time.
    busy: BTreeMap<Arc<str>, Option<Instant>>,
    failures: BTreeMap<Delivery, u32>,
    /// Deliveries that have ended, and that the state does not know of yet.
    done: BTreeSet<Delivery>,
}

/// Works until the service is gone, whenever this node leads.
pub(super) async fn run(door: Weak<Door<Replica>>, receivers: Arc<Receivers>) {
    let mut post = Post::default();
    loop {
        tokio::select! {
            Some(Ok((delivery, result))) = post.sending.join_next() => post.ended(delivery, result),
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
        let Some(door) = door.upgrade() else { return };
        let local = door.replicated.local_state();
        // A restored cluster may hold messages that the one before it has sent.
        let has_work = local.state.monitoring().notices().next().is_some() && !local.state.is_held();
        let Some(term) = door.replicated.leading_term().filter(|_| has_work) else {
            post = Post::default();
            continue;
        };
        if term != post.term {
            // The leader before may have noted deliveries that this node has not applied yet.
            if door.replicated.read_barrier(Instant::now() + limits::REQUEST_DEADLINE).await.is_ok() {
                post = Post { term, ..Post::default() };
            }
            continue;
        }
        post.begin(&local.state, door.clock.now(), &receivers);
        if !post.done.is_empty() {
            let deliveries = post.done.iter().take(NOTED_AT_ONCE).cloned().collect();
            propose(&door, Command::NoteDeliveries(NoteDeliveries { deliveries })).await;
        }
    }
}

/// The message that a subscription gets next.
type Due<'a> = (u32, Delivery, &'a Arc<Topic>, &'a Subscription, &'a Arc<Notice>);

impl Post {
    /// Sends the next message of each subscription that is free.
    fn begin(&mut self, state: &State, now: Timestamp, receivers: &Arc<Receivers>) {
        self.busy.retain(|_, until| until.is_none_or(|until| until > Instant::now()));
        let (were_done, mut failed) = (std::mem::take(&mut self.done), std::mem::take(&mut self.failures));
        let mut next: BTreeMap<&str, Due<'_>> = BTreeMap::new();
        for notice in state.monitoring().notices() {
            let topic =
                state.monitoring().topic(&notice.home, &notice.topic).filter(|_| state.is_open(notice.home.account));
            for id in &notice.waiting {
                let delivery = Delivery { home: notice.home.clone(), notice: notice.uid, subscription: id.clone() };
                let receiver = topic.and_then(|topic| Some((topic, topic.subscription(id)?)));
                let Some((topic, subscription)) = receiver.filter(|_| !were_done.contains(&delivery)) else {
                    self.done.insert(delivery);
                    continue;
                };
                let failures = failed.remove(&delivery).unwrap_or(0);
                // The first try is made in any case: the message may only look old, by the clock of a former leader.
                if failures > 0 && notice.at.plus_days(KEPT_DAYS) < now {
                    tracing::error!(
                        subscription = &**id,
                        message = &*notice.text.id,
                        "a message is given up after a day"
                    );
                    self.done.insert(delivery);
                    continue;
                }
                self.failures.extend((failures > 0).then(|| (delivery.clone(), failures)));
                let round = failures / FIRST_TRIES;
                if self.busy.contains_key(id) || next.get(&**id).is_some_and(|(known, ..)| *known <= round) {
                    continue;
                }
                match wants(subscription, notice) {
                    true => drop(next.insert(id, (round, delivery, topic, subscription, notice))),
                    false => drop(self.done.insert(delivery)),
                }
            }
        }
        for (_, delivery, topic, subscription, notice) in
            next.into_values().take(AT_ONCE.saturating_sub(self.sending.len()))
        {
            let (receivers, topic, subscription, notice) =
                (receivers.clone(), topic.clone(), subscription.clone(), notice.clone());
            self.busy.insert(subscription.id.clone(), None);
            self.sending.spawn(async move { (delivery, receivers.send(&topic, &subscription, &notice).await) });
        }
    }

    fn ended(&mut self, delivery: Delivery, result: Result<(), String>) {
        let subscription = delivery.subscription.clone();
        let Err(reason) = result else {
            self.busy.remove(&subscription);
            self.done.insert(delivery);
            return;
        };
        let failures = self.failures.entry(delivery).or_default();
        *failures += 1;
        let pause = if *failures <= FIRST_TRIES { SHORT_PAUSE } else { LONG_PAUSE };
        tracing::warn!(subscription = &*subscription, reason, ?pause, "a receiver has not taken a message");
        self.busy.insert(subscription, Some(Instant::now() + pause));
    }
}

fn wants(subscription: &Subscription, notice: &Notice) -> bool {
    let policy = subscription.filter_policy.as_ref().and_then(|text| FilterPolicy::parse(text).ok());
    policy.is_none_or(|policy| policy.wants(&notice.text, subscription.filters_body))
}
