//! Limits a client's concurrent calls after a node has throttled it. The Go and Python libraries have the same rules.
//!
//! Rejecting a request costs a node about a quarter as much as serving it, so excess calls must wait in the client. Each
//! throttled attempt lowers the limit by one call, and each success raises it by a tenth. In a lasting overload, nodes
//! therefore reject about one request for every ten that they serve.

use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The number of successes that raise the limit by one call.
const SUCCESSES_PER_CALL: usize = 10;
/// The limit is lifted after this long without throttling.
const LIFETIME: Duration = Duration::from_secs(30);
/// How long a read of a value waits for a slot. Such reads make up an overload, and their backlog would prolong it.
pub(crate) const READ_WAIT: Duration = Duration::from_secs(3);
/// A program cannot start without its secrets, so a new client's reads wait until their deadline, like other calls.
pub const STARTUP_PERIOD: Duration = Duration::from_secs(30);

/// The limit that all calls of a client share.
pub(crate) struct CallLimit {
    state: Mutex<State>,
    vacancy: Notify,
    created: Instant,
}

#[derive(Default)]
struct State {
    calls: usize,
    limit: Option<Limit>,
}

#[derive(Clone, Copy)]
struct Limit {
    /// In tenths of a call.
    size: usize,
    expires: Instant,
}

/// Counts a call as in flight until it is dropped.
pub(crate) struct Slot<'a>(&'a CallLimit);

impl Default for CallLimit {
    fn default() -> Self {
        Self { state: Mutex::default(), vacancy: Notify::new(), created: Instant::now() }
    }
}

impl CallLimit {
    /// Waits until the limit allows another call.
    pub(crate) async fn enter(&self) -> Slot<'_> {
        loop {
            // Unless it is registered first, a waiter could miss one of two concurrent notifications.
            let mut vacancy = pin!(self.vacancy.notified());
            vacancy.as_mut().enable();
            if let Some(slot) = self.try_enter() {
                return slot;
            }
            vacancy.await;
        }
    }

    pub(crate) fn try_enter(&self) -> Option<Slot<'_>> {
        let mut state = self.state.lock();
        if !state.has_vacancy() {
            return None;
        }
        state.calls += 1;
        self.wake_next(&mut state);
        Some(Slot(self))
    }

    /// Returns the time until which a call that starts to wait now may wait for a slot.
    pub(crate) fn wait_deadline(&self, reads_value: bool, deadline: Instant) -> Instant {
        let is_dispensable = reads_value && self.created.elapsed() >= STARTUP_PERIOD;
        if is_dispensable { deadline.min(Instant::now() + READ_WAIT) } else { deadline }
    }

    pub(crate) fn record_success(&self) {
        if let Some(limit) = &mut self.state.lock().limit {
            limit.size += 1;
        }
    }

    /// Records a throttled attempt of a call that still has its slot.
    pub(crate) fn record_throttling(&self) {
        let mut state = self.state.lock();
        let in_use = state.calls * SUCCESSES_PER_CALL;
        let size = state.limit.map_or(in_use, |limit| limit.size.min(in_use));
        let size = size.saturating_sub(SUCCESSES_PER_CALL).max(SUCCESSES_PER_CALL);
        state.limit = Some(Limit { size, expires: Instant::now() + LIFETIME });
    }

    fn wake_next(&self, state: &mut State) {
        if state.has_vacancy() {
            self.vacancy.notify_one();
        }
    }
}

impl State {
    fn has_vacancy(&mut self) -> bool {
        self.limit.take_if(|limit| limit.expires <= Instant::now());
        self.limit.is_none_or(|limit| self.calls < limit.size / SUCCESSES_PER_CALL)
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.calls -= 1;
        self.0.wake_next(&mut state);
    }
}

#[cfg(test)]
mod tests {
    use std::iter;

    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const MANY: usize = 100;

    fn fill(limit: &CallLimit) -> Vec<Slot<'_>> {
        iter::from_fn(|| limit.try_enter()).take(MANY).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn limit_follows_throttling_and_successes_until_it_expires() {
        let limit = CallLimit::default();
        let slots = fill(&limit);
        assert_eq!(slots.len(), MANY);
        limit.record_throttling();
        limit.record_throttling();
        drop(slots);
        assert_eq!(fill(&limit).len(), MANY - 2);

        let slot = limit.enter().await;
        limit.record_throttling();
        drop(slot);
        assert_eq!(fill(&limit).len(), 1);

        for _ in 0..2 * SUCCESSES_PER_CALL {
            limit.record_success();
        }
        assert_eq!(fill(&limit).len(), 3);

        sleep(LIFETIME).await;
        assert_eq!(fill(&limit).len(), MANY);
    }

    #[tokio::test(start_paused = true)]
    async fn one_release_wakes_every_waiter_that_fits() {
        let limit = CallLimit::default();
        let slot = limit.enter().await;
        limit.record_throttling();
        let release = async {
            sleep(LIFETIME).await;
            drop(slot);
        };
        let (slots, ()) = tokio::join!(join_all((0..MANY).map(|_| limit.enter())), release);
        assert_eq!(slots.len(), MANY);
    }
}
