//! What `chaos run` and `chaos verify` share: their limits, the runtime, signal handling and live progress.

use std::num::NonZeroU32;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use chaos::progress::{Progress, Update};
use chaos::session::{Interrupts, MAX_DURATION, MAX_REQUESTS, Outcome, prepare_report_directory};
use cli::output::live::LiveLog;
use types::report::Usage;

/// Rejects a test that could not be completed, before it starts.
pub(super) fn validate(duration: Duration, rate: NonZeroU32, report: Option<&Path>) -> Result<(), Usage> {
    if duration.is_zero() || duration > MAX_DURATION {
        return Err(Usage(format!("--duration must be between 1s and {}h", MAX_DURATION.as_secs() / 3_600)));
    }
    if duration.as_secs() * u64::from(rate.get()) > MAX_REQUESTS {
        return Err(Usage(format!("a test can record at most {MAX_REQUESTS} requests: lower --duration or --rate")));
    }
    report.map_or(Ok(()), prepare_report_directory).map_err(|error| Usage(format!("{error:#}")))
}

/// Runs a test to completion. `shares_terminal` is set if a user's command also prints.
pub(super) fn block_on(
    shares_terminal: bool,
    test: impl AsyncFnOnce(&Progress, &Interrupts) -> Result<Outcome>,
) -> Result<Outcome> {
    let log = Arc::new(LiveLog::start(shares_terminal));
    let progress = Progress::new({
        let log = log.clone();
        move |update| match update {
            Update::Note(text) => log.note(&text),
            Update::Status(text) => log.status(&text),
        }
    });
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let outcome = runtime.block_on(Box::pin(async { test(&progress, &Interrupts::from_signals()?).await }));
    // After an interrupt, the linearizability checker may still be running.
    runtime.shutdown_background();
    log.clear();
    outcome
}
