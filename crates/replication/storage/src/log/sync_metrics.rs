//! Measures syncs, for metrics and to detect a slow or hung disk. All logs in a process share a disk, so they share these
//! measurements.

use std::sync::OnceLock;
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

/// Number of consecutive syncs that must be slow before the delay counts as sustained.
const SAMPLES: usize = 3;
/// Age at which a single unfinished sync counts as a sustained delay.
const HUNG_AFTER: Duration = Duration::from_secs(3);
/// How long the measurements of an idle thread remain relevant.
const MAX_SAMPLE_AGE: Duration = Duration::from_secs(15);

static OBSERVER: OnceLock<Box<dyn Fn(Duration) + Send + Sync>> = OnceLock::new();
/// Each thread has its own history, so that the fast syncs of one log cannot hide the slow syncs of another.
static HISTORIES: Mutex<Vec<(ThreadId, History)>> = Mutex::new(Vec::new());

/// How long syncs currently take in this process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncDelay {
    /// The duration of the most recent sync, or the age of an unfinished one.
    pub latest: Duration,
    /// Like `latest`, but ignores isolated slow syncs.
    pub sustained: Duration,
}

/// Registers an observer for the sync latency of every batch of every log in this process. Only the first call has an
/// effect. The observer runs on the writer thread, so it must not block.
pub fn observe_syncs(observer: impl Fn(Duration) + Send + Sync + 'static) {
    OBSERVER.get_or_init(|| Box::new(observer));
}

/// Returns the delay of the slowest thread.
pub fn sync_delay() -> SyncDelay {
    let now = Instant::now();
    let delays = |worst: SyncDelay, (_, history): &(ThreadId, History)| {
        let delay = history.delay(now);
        SyncDelay { latest: worst.latest.max(delay.latest), sustained: worst.sustained.max(delay.sustained) }
    };
    histories().iter().fold(SyncDelay::default(), delays)
}

/// Runs a disk write that requests wait for, including its sync, and includes it in [`sync_delay`]. Calls must not be nested.
pub fn watch_sync<T>(write: impl FnOnce() -> T) -> T {
    update_history(History::begin);
    let result = write();
    update_history(History::finish);
    result
}

/// Runs the sync of a batch and reports its duration.
pub(super) fn timed<T>(sync: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let result = sync();
    if let Some(observer) = OBSERVER.get() {
        observer(began.elapsed());
    }
    result
}

fn histories() -> MutexGuard<'static, Vec<(ThreadId, History)>> {
    HISTORIES.lock()
}

fn update_history(update: fn(&mut History, Instant)) {
    let thread = thread::current().id();
    let now = Instant::now();
    let mut histories = histories();
    histories.retain(|(_, history)| !history.has_expired(now));
    let position = histories.iter().position(|(id, _)| *id == thread).unwrap_or_else(|| {
        histories.push((thread, History::new(now)));
        histories.len() - 1
    });
    update(&mut histories[position].1, now);
}

/// The recent syncs of one thread.
struct History {
    /// Newest first.
    durations: [Duration; SAMPLES],
    is_syncing: bool,
    /// When `is_syncing` last changed.
    since: Instant,
}

impl History {
    const fn new(now: Instant) -> Self {
        Self { durations: [Duration::ZERO; SAMPLES], is_syncing: false, since: now }
    }

    const fn begin(&mut self, now: Instant) {
        self.is_syncing = true;
        self.since = now;
    }

    fn finish(&mut self, now: Instant) {
        self.durations.rotate_right(1);
        self.durations[0] = now - self.since;
        self.is_syncing = false;
        self.since = now;
    }

    fn has_expired(&self, now: Instant) -> bool {
        !self.is_syncing && now - self.since > MAX_SAMPLE_AGE
    }

    fn delay(&self, now: Instant) -> SyncDelay {
        if self.has_expired(now) {
            return SyncDelay::default();
        }
        let pending = if self.is_syncing { now - self.since } else { Duration::ZERO };
        let fastest = self.durations.into_iter().min().unwrap_or_default();
        let sustained = if pending >= HUNG_AFTER { pending.max(fastest) } else { fastest };
        SyncDelay { latest: pending.max(self.durations[0]), sustained }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_is_sustained_after_three_slow_syncs_and_until_a_fast_one() {
        let mut now = Instant::now();
        let mut history = History::new(now);
        let sustained = [2, 2, 2, 0, 5, 2, 4].map(|seconds| {
            history.begin(now);
            now += Duration::from_secs(seconds);
            history.finish(now);
            assert_eq!(history.delay(now).latest.as_secs(), seconds);
            history.delay(now).sustained.as_secs()
        });
        assert_eq!(sustained, [0, 0, 2, 0, 0, 0, 2]);
        assert_eq!(history.delay(now + 2 * MAX_SAMPLE_AGE), SyncDelay::default());
    }

    #[test]
    fn hung_sync_never_expires() {
        let began = Instant::now();
        let mut history = History::new(began);
        history.begin(began);
        let sustained = |seconds| history.delay(began + Duration::from_secs(seconds)).sustained.as_secs();
        assert_eq!([2, 3, 300].map(sustained), [0, 3, 300]);
    }
}
