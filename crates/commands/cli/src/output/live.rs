//! A timestamped event log on standard error, with a status line, for commands that run for minutes.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::stdio;

/// The time between two status lines if they cannot be redrawn.
const PLAIN_STATUS_INTERVAL: Duration = Duration::from_secs(5);
/// Moves to the start of the line and erases it.
const ERASE_LINE: &str = "\r\x1b[K";

#[derive(Debug)]
pub struct LiveLog {
    started: Instant,
    redraws: bool,
    last_plain_status: Mutex<Instant>,
}

impl LiveLog {
    /// Starts the clock. If another process also writes to the terminal, the status line is not redrawn.
    pub fn start(shares_terminal: bool) -> Self {
        let started = Instant::now();
        let redraws = stdio::stderr_is_terminal() && !shares_terminal;
        Self { started, redraws, last_plain_status: Mutex::new(started) }
    }

    /// Prints a line that stays.
    pub fn note(&self, text: &str) {
        self.write(&format!("{}\n", self.line(text)));
    }

    /// Replaces the status line on a terminal. Elsewhere, prints it every few seconds.
    pub fn status(&self, text: &str) {
        if self.redraws {
            return self.write(&self.line(text));
        }
        let mut last = self.last_plain_status.lock();
        if last.elapsed() >= PLAIN_STATUS_INTERVAL {
            *last = Instant::now();
            self.note(text);
        }
    }

    /// Erases the status line. Call this before printing anything else.
    pub fn clear(&self) {
        self.write("");
    }

    fn line(&self, text: &str) -> String {
        format!("[{:6.1} s] {}", self.started.elapsed().as_secs_f64(), stdio::escape(text))
    }

    /// Writes text that is already escaped.
    fn write(&self, text: &str) {
        let erase = if self.redraws { ERASE_LINE } else { "" };
        let _closed_stderr_is_no_failure: io::Result<()> =
            stdio::stderr().0.write_all(format!("{erase}{text}").as_bytes());
    }
}
