//! Limits a client's retries while the cluster is overloaded. The Go and Python libraries have the same rules.
//!
//! The bucket is that of gRPC's retry throttling (gRFC A6), but only throttling and timeouts use it up, so that
//! failover from a dead node never depends on it. While it is exhausted, one call at a time may still retry.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard};
use tokio::time::Instant;

/// The bucket's size. A success adds one token.
const MAX_TOKENS: u32 = 100;
const FAILURE_COST: u32 = 10;
/// A program cannot start without its secrets, so the calls of a new client wait for their turn instead of failing.
pub const STARTUP_PERIOD: Duration = Duration::from_secs(30);

/// The budget that all calls of a client share.
#[derive(Debug)]
pub struct RetryBudget {
    tokens: AtomicU32,
    created: Instant,
    /// Held by the call that retries while the budget is exhausted.
    turn: Mutex<()>,
}

/// The right to retry while the budget is exhausted. A call keeps it until it ends.
#[derive(Debug, Default)]
pub struct Turn<'a>(Option<MutexGuard<'a, ()>>);

impl Default for RetryBudget {
    fn default() -> Self {
        Self { tokens: AtomicU32::new(MAX_TOKENS), created: Instant::now(), turn: Mutex::new(()) }
    }
}

impl RetryBudget {
    /// Records an attempt that succeeded.
    pub fn record_success(&self) {
        self.update(|tokens| MAX_TOKENS.min(tokens + 1));
    }

    /// Records an attempt that was throttled or timed out.
    pub fn record_overload(&self) {
        self.update(|tokens| tokens.saturating_sub(FAILURE_COST));
    }

    /// Returns whether a call may retry such an attempt. If another call has the turn, a read of a secret's value is
    /// refused, because those make up an overload. Other calls wait, so the caller must apply its deadline.
    pub async fn allows_retry<'a>(&'a self, turn: &mut Turn<'a>, reads_value: bool) -> bool {
        if turn.0.is_some() || self.tokens.load(Ordering::Relaxed) > MAX_TOKENS / 2 {
            return true;
        }
        let is_dispensable = reads_value && self.created.elapsed() >= STARTUP_PERIOD;
        turn.0 = if is_dispensable { self.turn.try_lock().ok() } else { Some(self.turn.lock().await) };
        turn.0.is_some()
    }

    fn update(&self, change: impl Fn(u32) -> u32) {
        self.tokens.update(Ordering::Relaxed, Ordering::Relaxed, change);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;
    use crate::testing::TestCluster;
    use crate::{Client, ErrorCode, PutSecretValue, SecretValue};

    const CALLS: usize = 50;

    #[tokio::test(start_paused = true)]
    async fn five_failures_exhaust_the_budget_and_successes_refill_it() {
        let budget = RetryBudget::default();
        sleep(STARTUP_PERIOD).await;
        let _other_call = budget.turn.lock().await;
        let allows_retry = async || budget.allows_retry(&mut Turn::default(), true).await;
        for failures in 1..=20 {
            budget.record_overload();
            assert_eq!(allows_retry().await, failures < 5);
        }
        for successes in 1..=60 {
            budget.record_success();
            assert_eq!(allows_retry().await, successes > 50);
        }
    }

    /// Exhausts the budget, and then makes concurrent calls that briefly fail with `code`. Returns how many succeed.
    async fn successes(age: Duration, code: ErrorCode, call: impl AsyncFn(&Client) -> bool) -> usize {
        let cluster = TestCluster::default();
        cluster.put("db", "hunter2");
        let client = cluster.client();
        sleep(age).await;
        cluster.fail(Some(ErrorCode::Throttling));
        client.get_secret_value("db").await.unwrap_err();

        cluster.fail(Some(code));
        let recovery = async {
            sleep(Duration::from_millis(20)).await;
            cluster.fail(None);
        };
        let (results, ()) = tokio::join!(join_all((0..CALLS).map(|_| call(&client))), recovery);
        results.into_iter().filter(|is_ok| *is_ok).count()
    }

    async fn read(client: &Client) -> bool {
        client.get_secret_value("db").await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn exhausted_budget_lets_one_read_retry() {
        assert_eq!(successes(STARTUP_PERIOD, ErrorCode::Throttling, read).await, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn starting_client_gets_all_its_secrets() {
        assert_eq!(successes(Duration::ZERO, ErrorCode::Throttling, read).await, CALLS);
    }

    #[tokio::test(start_paused = true)]
    async fn writes_wait_for_their_turn() {
        let write = async |client: &Client| {
            client.put_secret_value(PutSecretValue::new("db", SecretValue::string("new"))).await.is_ok()
        };
        assert_eq!(successes(STARTUP_PERIOD, ErrorCode::Throttling, write).await, CALLS);
    }

    #[tokio::test(start_paused = true)]
    async fn exhausted_budget_does_not_prevent_failover() {
        assert_eq!(successes(STARTUP_PERIOD, ErrorCode::ServiceUnavailable, read).await, CALLS);
    }
}
