//! Polls for a condition, with a timeout.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

/// The timeout for an event that must happen eventually. It is generous, so that a busy machine does not fail a test.
/// No assertion depends on its value.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Polls `look` until it returns a value.
///
/// # Errors
/// Fails if `look` fails or the timeout elapses. Both errors mention `what`.
pub fn until<T>(what: &str, timeout: Duration, mut look: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    let started = Instant::now();
    loop {
        if let Some(seen) = look().with_context(|| format!("while waiting for {what}"))? {
            return Ok(seen);
        }
        if started.elapsed() >= timeout {
            bail!("timed out after {timeout:?} waiting for {what}");
        }
        std::thread::sleep(poll_interval(started.elapsed()));
    }
}

/// Like [`until`], but polls an async closure.
pub async fn until_async<T>(
    what: &str,
    timeout: Duration,
    mut look: impl AsyncFnMut() -> Result<Option<T>>,
) -> Result<T> {
    let started = Instant::now();
    loop {
        if let Some(seen) = look().await.with_context(|| format!("while waiting for {what}"))? {
            return Ok(seen);
        }
        if started.elapsed() >= timeout {
            bail!("timed out after {timeout:?} waiting for {what}");
        }
        tokio::time::sleep(poll_interval(started.elapsed())).await;
    }
}

/// Backs off, because a poll often starts a process. This adds at most a tenth to a long wait.
fn poll_interval(waited: Duration) -> Duration {
    (waited / 10).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn poll_interval_grows_with_the_wait() {
        for (waited_ms, interval_ms) in [(0, 20), (200, 20), (3_000, 300), (60_000, 1_000)] {
            assert_eq!(poll_interval(Duration::from_millis(waited_ms)), Duration::from_millis(interval_ms));
        }
    }
}
