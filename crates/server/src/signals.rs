//! The signals that end a node.

use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal as listen};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Time for a signal that has arrived to be seen by the runtime.
const LAST_LOOK: Duration = Duration::from_millis(10);

/// SIGINT and SIGTERM, which are remembered for later looks.
#[derive(Clone)]
pub(crate) struct Signals(CancellationToken);

impl Signals {
    /// Takes the signals from now on. They do not end the process by themselves any more.
    ///
    /// # Errors
    /// When the system does not let the process listen for them.
    pub(crate) fn listen() -> anyhow::Result<Self> {
        let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
        let signals = Self(CancellationToken::new());
        let come = signals.0.clone();
        tokio::spawn(async move {
            tokio::select! {
                _ = interrupt.recv() => tracing::info!("SIGINT: the node stops"),
                _ = terminate.recv() => tracing::info!("SIGTERM: the node stops"),
            }
            come.cancel();
        });
        Ok(signals)
    }

    /// Waits for the first one; at once if it has come.
    pub(crate) async fn come(&self) {
        self.0.cancelled().await;
    }

    /// Returns whether a signal has come by now.
    pub(crate) async fn have_come(&self) -> bool {
        timeout(LAST_LOOK, self.come()).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use rustix::process::{Signal, getpid, kill_process};

    use super::*;

    #[tokio::test]
    async fn a_signal_that_nobody_waits_for_is_found_later() {
        let signals = Signals::listen().unwrap();
        assert!(!signals.have_come().await);
        kill_process(getpid(), Signal::TERM).unwrap();
        signals.come().await;
        assert!(signals.have_come().await && signals.clone().have_come().await);
    }
}
