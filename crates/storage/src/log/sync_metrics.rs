//! The times that syncs take, for monitoring. All logs of a process report to one place: they share a disk.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

static OBSERVER: OnceLock<Box<dyn Fn(Duration) + Send + Sync>> = OnceLock::new();

/// Has all logs of this process report the time of each batch's sync. The first observer stays. It runs on the thread
/// that writes, so it must not wait.
pub fn observe_syncs(observer: impl Fn(Duration) + Send + Sync + 'static) {
    OBSERVER.get_or_init(|| Box::new(observer));
}

/// Runs a sync, and reports its time.
pub(super) fn timed<T>(sync: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let result = sync();
    if let Some(observer) = OBSERVER.get() {
        observer(began.elapsed());
    }
    result
}
