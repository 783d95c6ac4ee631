//! The node's log: its filter and its output format.

pub(crate) mod filter;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use tracing::{Metadata, Subscriber};
use tracing_subscriber::filter::dynamic_filter_fn;
use tracing_subscriber::layer::Context as LogContext;
use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, Layer};

use crate::config::LogFormat;

/// Set when Raft is stopped during an orderly shutdown.
pub(crate) static RAFT_IS_STOPPED: AtomicBool = AtomicBool::new(false);

pub(crate) fn log_to_stderr(format: LogFormat, filter: EnvFilter) {
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr);
    // This fails only if the process already has a subscriber.
    let _installed = match format {
        LogFormat::Text => lines.with_ansi(false).finish().with(until_raft_stops()).try_init(),
        LogFormat::Json => lines.json().finish().with(until_raft_stops()).try_init(),
    };
}

/// Suppresses openraft's log events after Raft has stopped, because it logs every later call as an error.
fn until_raft_stops<S: Subscriber>() -> impl Layer<S> {
    dynamic_filter_fn(|event: &Metadata<'_>, _: &LogContext<'_, S>| {
        !RAFT_IS_STOPPED.load(Ordering::Relaxed) || !event.target().starts_with("openraft")
    })
}
