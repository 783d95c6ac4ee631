//! Turns termination signals into cancellation, so that a test can clean up.

use std::io;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// A wrapper such as `timeout` forwards a SIGINT that the process has already received from the terminal.
const DUPLICATE_WINDOW: Duration = Duration::from_millis(500);

/// Requests to end a test early. The default value is never triggered.
#[derive(Clone, Debug, Default)]
pub struct Interrupts {
    /// Stops the test.
    pub(super) first: CancellationToken,
    /// Also stops the cleanup. Only another SIGINT triggers it.
    pub(super) second: CancellationToken,
}

impl Interrupts {
    /// Handles SIGINT, SIGTERM and SIGHUP from now on. Must be called within a Tokio runtime.
    ///
    /// # Errors
    /// Fails if a signal handler cannot be installed.
    pub fn from_signals() -> io::Result<Self> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let mut hangup = signal(SignalKind::hangup())?;
        let interrupts = Self::default();
        let Self { first, second } = interrupts.clone();
        tokio::spawn(async move {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
                _ = hangup.recv() => {}
            }
            first.cancel();
            let _duplicates =
                tokio::time::timeout(DUPLICATE_WINDOW, async { while interrupt.recv().await.is_some() {} }).await;
            interrupt.recv().await;
            second.cancel();
        });
        Ok(interrupts)
    }
}
