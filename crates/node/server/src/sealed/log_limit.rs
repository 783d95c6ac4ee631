//! Rate-limits the log lines that clients can trigger.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The maximum number of lines per [`WINDOW`].
const MAX_LINES: u32 = 20;
const WINDOW: Duration = Duration::from_mins(1);

/// A fixed-window rate limiter for log lines.
#[derive(Default)]
pub(super) struct LogRateLimiter {
    window: Mutex<Option<Window>>,
}

struct Window {
    begun: Instant,
    written: u32,
    left_out: u64,
}

impl LogRateLimiter {
    /// Returns `Some` if another line may be logged. For the first line of a window, the value is the number of lines
    /// suppressed in the previous one.
    pub(super) fn admit(&self) -> Option<u64> {
        let mut window = self.window.lock();
        let begun = Instant::now();
        if let Some(window) = window.as_mut().filter(|window| begun < window.begun + WINDOW) {
            if window.written < MAX_LINES {
                window.written += 1;
                return Some(0);
            }
            window.left_out += 1;
            return None;
        }
        let before = window.replace(Window { begun, written: 1, left_out: 0 });
        Some(before.map_or(0, |before| before.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn excess_lines_are_suppressed_and_counted() {
        let lines = LogRateLimiter::default();
        let admitted = || (0..1_000).filter_map(|_| lines.admit()).collect::<Vec<u64>>();
        assert_eq!(admitted(), [0; 20]);
        tokio::time::advance(WINDOW).await;
        let next = admitted();
        assert_eq!((next.len(), next[0], next[1]), (20, 980, 0));
    }
}
