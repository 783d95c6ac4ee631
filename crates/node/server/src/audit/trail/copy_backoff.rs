//! Decides when to fetch a peer's audit records again after a failure. Each attempt may transfer megabytes, which a narrow
//! link needs for the log.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;
use types::backoff::Backoff;

const BACKOFF: Backoff = Backoff { initial: Duration::from_millis(400), max: Duration::from_secs(15) };
/// The pause while a barrier key term is missing. It ends as soon as the term arrives.
const MISSING_TERM_PAUSE: Duration = Duration::from_mins(5);

#[derive(Debug)]
pub(super) struct MissingTerm(pub(super) u32);

impl fmt::Display for MissingTerm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the records are encrypted under barrier key term {}, which this node has not received yet", self.0)
    }
}

impl std::error::Error for MissingTerm {}

/// The pause after consecutive failures.
#[derive(Clone, Copy)]
pub(super) struct CopyBackoff {
    delay: Duration,
    until: Instant,
    missing_term: Option<u32>,
}

impl CopyBackoff {
    pub(super) fn after(previous: Option<Self>, error: &anyhow::Error, now: Instant) -> Self {
        let delay = previous.map_or(BACKOFF.initial, |previous| BACKOFF.after(previous.delay));
        let missing_term = error.downcast_ref().map(|MissingTerm(term)| *term);
        let until = now + if missing_term.is_some() { MISSING_TERM_PAUSE } else { delay };
        Self { delay, until, missing_term }
    }

    pub(super) fn has_ended(&self, now: Instant, newest_term: u32) -> bool {
        now >= self.until || self.missing_term.is_some_and(|term| term <= newest_term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_doubles_with_each_failure() {
        let now = Instant::now();
        let error = anyhow::anyhow!("the disk is full");
        let first = CopyBackoff::after(None, &error, now);
        let second = CopyBackoff::after(Some(first), &error, now);
        assert!(first.has_ended(now + BACKOFF.initial, 1));
        assert!(!second.has_ended(now + BACKOFF.initial, 1));
        assert!(second.has_ended(now + BACKOFF.initial * 2, 1));
    }

    #[test]
    fn missing_term_pauses_until_it_arrives() {
        let now = Instant::now();
        let backoff = CopyBackoff::after(None, &MissingTerm(3).into(), now);
        assert!(!backoff.has_ended(now + BACKOFF.max, 2));
        assert!(backoff.has_ended(now, 3));
    }
}
