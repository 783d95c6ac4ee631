//! Live progress messages. The command line decides how to show them.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

/// A progress message. Its text may quote the cluster, so it must be escaped for a terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Update {
    /// An event, such as a fault or a new leader.
    Note(String),
    /// The current request counts, sent every second. Each status supersedes the previous one.
    Status(String),
}

/// Receives the progress of a run. Clones share the receiver.
#[derive(Clone)]
pub struct Progress {
    show: Arc<dyn Fn(Update) + Send + Sync>,
    origin: Instant,
}

impl Progress {
    /// Starts the clock of the report. A receiver that prints timestamps must start its own clock at the same time.
    pub fn new(show: impl Fn(Update) + Send + Sync + 'static) -> Self {
        Self { show: Arc::new(show), origin: Instant::now() }
    }

    pub(crate) fn origin(&self) -> Instant {
        self.origin
    }

    pub(crate) fn note(&self, text: impl Into<String>) {
        (self.show)(Update::Note(text.into()));
    }

    pub(crate) fn status(&self, text: String) {
        (self.show)(Update::Status(text));
    }
}

impl fmt::Debug for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Progress")
    }
}
