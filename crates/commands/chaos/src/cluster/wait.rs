//! Polling with a timeout.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Limits a polling loop.
#[derive(Debug)]
pub(super) struct Deadline {
    began: Instant,
    timeout: Duration,
    awaited: String,
}

impl Deadline {
    /// `awaited` completes the phrase "waiting for".
    pub(super) fn after(timeout: Duration, awaited: impl Into<String>) -> Self {
        Self { began: Instant::now(), timeout, awaited: awaited.into() }
    }

    /// Sleeps until the next attempt. Fails if the deadline has passed.
    pub(super) async fn tick(&self) -> Result<()> {
        ensure!(self.began.elapsed() < self.timeout, "{}", self.message());
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(())
    }

    /// Like [`Self::tick`], but reports why the last attempt failed.
    pub(super) async fn retry(&self, error: anyhow::Error) -> Result<()> {
        self.tick().await.map_err(|_| error).with_context(|| self.message())
    }

    fn message(&self) -> String {
        format!("timed out after {} s waiting for {}", self.timeout.as_secs(), self.awaited)
    }
}
