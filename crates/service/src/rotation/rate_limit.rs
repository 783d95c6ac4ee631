//! The pace at which rotations begin: five a second, and faster when that has not been enough for half an hour.
//!
//! One rotation costs as much as some hundred reads, and requests come first.

use std::time::Duration;

use tokio::time::Instant;

/// The pace at which rotations are taken up. Each makes some seven proposals, and requests come first. Rotations begin
/// one after the other: if several began together, they would make each of their proposals together too.
#[derive(Debug)]
pub(super) struct Pace {
    /// From one to the next.
    usual: Duration,
    /// Time at which the next rotation would begin if all came evenly.
    next: Instant,
    /// The last look at what is due.
    looked: Instant,
    /// For how long more was due than might begin, less the time since.
    behind: Duration,
}

impl Pace {
    /// Being behind for so long makes the interval half as long, for twice as long a third, and so on: of a hundred
    /// thousand that are due at once, and begin at five a second, the last one begins after little more than two hours.
    const PATIENCE: Duration = Duration::from_mins(30);
    /// Greatest factor by which the pace may grow.
    const MOST_TIMES: u32 = 10;
    /// Number of rotations that may begin at once after a pause.
    const BURST: u32 = 2;

    pub(super) fn new(per_second: u32) -> Self {
        let usual = Duration::from_secs(1) / per_second.max(1);
        Self { usual, next: Instant::now(), looked: Instant::now(), behind: Duration::ZERO }
    }

    pub(super) fn interval(&self) -> Duration {
        let times = 1 + self.behind.as_secs() / Self::PATIENCE.as_secs();
        self.usual / u32::try_from(times).unwrap_or(Self::MOST_TIMES)
    }

    /// Number of rotations that may begin now.
    pub(super) fn room(&self) -> usize {
        let interval = self.interval();
        let ahead = (Instant::now() + interval * Self::BURST).saturating_duration_since(self.next);
        let room = ahead.as_nanos() / interval.as_nanos().max(1);
        usize::try_from(room).unwrap_or(usize::MAX).min(Self::BURST as usize)
    }

    /// Takes note of how many have begun, and whether it was this that kept others from it.
    pub(super) fn begun(&mut self, count: usize, is_behind: bool) {
        let now = Instant::now();
        let passed = now.duration_since(std::mem::replace(&mut self.looked, now));
        self.behind = match is_behind {
            true => (self.behind + passed).min(Self::PATIENCE * (Self::MOST_TIMES - 1)),
            false => self.behind.saturating_sub(passed),
        };
        let (interval, count) = (self.interval(), u32::try_from(count).unwrap_or(Self::BURST));
        // Interrupted rotations may be more than there was room for, and keep no others waiting.
        self.next = (self.next.max(now) + interval * count).min(now + interval * Self::BURST);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Has so many begin that are all due, and answers how long that takes.
    async fn begins(pace: &mut Pace, mut due: usize) -> Duration {
        let begun = Instant::now();
        while due > 0 {
            let count = pace.room().min(due);
            due -= count;
            pace.begun(count, due > 0);
            tokio::time::sleep(pace.interval()).await;
        }
        begun.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn rotations_begin_one_after_the_other_and_faster_when_too_many_are_due() {
        let mut pace = Pace::new(5);
        assert_eq!(pace.room(), 2);
        assert_eq!(begins(&mut pace, 1_000).await.as_secs(), 199);
        let took = begins(&mut pace, 100_000).await;
        assert!((110..140).contains(&(took.as_secs() / 60)), "{took:?}");
        // A night without any makes up for it.
        tokio::time::sleep(Duration::from_hours(6)).await;
        pace.begun(0, false);
        assert_eq!(pace.interval(), pace.usual);

        // Interrupted rotations go on at once, and keep others waiting no longer than new ones.
        (0..10).for_each(|_| pace.begun(64, false));
        tokio::time::sleep(pace.usual).await;
        assert_eq!(pace.room(), 1);
    }
}
