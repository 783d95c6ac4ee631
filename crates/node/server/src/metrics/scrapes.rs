//! Remembers when `/metrics` was requested, so that the production checklist can tell monitoring from a manual request.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use ::health::REGULAR_SCRAPES;

/// Requests within this time of a scrape belong to it.
const MIN_INTERVAL: Duration = Duration::from_secs(10);

/// The latest scrapes, newest first.
#[derive(Default)]
pub(super) struct Scrapes(VecDeque<Instant>);

impl Scrapes {
    pub(super) fn record(&mut self, now: Instant) {
        if self.0.front().is_none_or(|latest| now - *latest >= MIN_INTERVAL) {
            self.0.push_front(now);
            self.0.truncate(REGULAR_SCRAPES);
        }
    }

    /// Returns their ages in seconds.
    pub(super) fn ages(&self, now: Instant) -> Vec<u64> {
        self.0.iter().map(|at| (now - *at).as_secs()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ages_after(requests: impl IntoIterator<Item = u64>, now: u64) -> Vec<u64> {
        let start = Instant::now();
        let mut scrapes = Scrapes::default();
        for second in requests {
            scrapes.record(start + Duration::from_secs(second));
        }
        scrapes.ages(start + Duration::from_secs(now))
    }

    #[test]
    fn burst_of_requests_is_one_scrape() {
        assert_eq!(ages_after([0, 1, 2, 3], 4), [4]);
    }

    #[test]
    fn frequent_scrapes_are_recorded_too() {
        assert_eq!(ages_after(0..=45, 45), [5, 15, 25]);
    }
}
