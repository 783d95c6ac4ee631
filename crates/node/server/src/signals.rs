//! Handles the signals that shut a node down.

use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal as listen};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// How long the runtime may take to observe a signal that has already been delivered.
const DELIVERY_GRACE: Duration = Duration::from_millis(10);

/// Latches SIGINT and SIGTERM, so that they can be observed later.
#[derive(Clone)]
pub(crate) struct Signals(CancellationToken);

impl Signals {
    /// Installs the handlers. From then on, these signals no longer terminate the process directly.
    pub(crate) fn listen() -> anyhow::Result<Self> {
        let mut interrupt = listen(SignalKind::interrupt())?;
        let mut terminate = listen(SignalKind::terminate())?;
        let signals = Self(CancellationToken::new());
        let come = signals.0.clone();
        tokio::spawn(async move {
            tokio::select! {
                _ = interrupt.recv() => tracing::info!("received SIGINT; shutting down"),
                _ = terminate.recv() => tracing::info!("received SIGTERM; shutting down"),
            }
            come.cancel();
        });
        Ok(signals)
    }

    /// Waits for the first signal. Returns immediately if one has already been received.
    pub(crate) async fn wait(&self) {
        self.0.cancelled().await;
    }

    /// Returns whether a signal has been received.
    pub(crate) async fn was_received(&self) -> bool {
        timeout(DELIVERY_GRACE, self.wait()).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use rustix::process::{Signal, getpid, kill_process};

    use super::*;

    #[tokio::test]
    async fn signal_is_latched_without_waiter() {
        let signals = Signals::listen().unwrap();
        assert!(!signals.was_received().await);
        kill_process(getpid(), Signal::TERM).unwrap();
        signals.wait().await;
        assert!(signals.was_received().await && signals.clone().was_received().await);
    }
}
