//! The node's log: its filter and its output format.

pub(crate) mod filter;

use std::cell::Cell;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::filter::dynamic_filter_fn;
use tracing_subscriber::layer::Context as LogContext;
use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, Layer};
use types::redact::RedactedLog;

use crate::config::LogFormat;

/// The openraft module that changes the membership. It logs the errors that it returns, even a redirect to the leader.
const MEMBERSHIP_API: &str = "openraft::raft::api::management";

/// Set when Raft is stopped during an orderly shutdown.
pub(crate) static RAFT_IS_STOPPED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// Set on a thread that repeats the startup checks, whose warnings have already been logged.
    pub(crate) static THREAD_IS_MUTED: Cell<bool> = const { Cell::new(false) };
}

pub(crate) fn log_to_stderr(format: LogFormat, filter: EnvFilter) {
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(|| RedactedLog(io::stderr()));
    // This fails only if the process already has a subscriber.
    let _installed = match format {
        LogFormat::Text => lines.with_ansi(false).finish().with(suppression()).try_init(),
        LogFormat::Json => lines.json().finish().with(suppression()).try_init(),
    };
}

/// Suppresses muted threads, and openraft's errors that need no attention. After Raft has stopped, it logs every call
/// as an error.
fn suppression<S: Subscriber>() -> impl Layer<S> {
    dynamic_filter_fn(|event: &Metadata<'_>, _: &LogContext<'_, S>| {
        let is_stopped_raft = RAFT_IS_STOPPED.load(Ordering::Relaxed) && event.target().starts_with("openraft");
        let is_returned = event.target() == MEMBERSHIP_API && *event.level() == Level::ERROR;
        !is_stopped_raft && !is_returned && !THREAD_IS_MUTED.get()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_returned_raft_errors_are_suppressed() {
        let _guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(suppression()));
        assert!(!tracing::enabled!(target: "openraft::raft::api::management", Level::ERROR));
        assert!(tracing::enabled!(target: "openraft::core::raft_core", Level::ERROR));
    }
}
