//! Reports sync latency for metrics. All logs in a process share a disk, so they report to one observer.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

static OBSERVER: OnceLock<Box<dyn Fn(Duration) + Send + Sync>> = OnceLock::new();

/// Registers an observer for the sync latency of every batch of every log in this process. Only the first call has an
/// effect. The observer runs on the writer thread, so it must not block.
pub fn observe_syncs(observer: impl Fn(Duration) + Send + Sync + 'static) {
    OBSERVER.get_or_init(|| Box::new(observer));
}

/// Runs a sync and reports its duration.
pub(super) fn timed<T>(sync: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let result = sync();
    if let Some(observer) = OBSERVER.get() {
        observer(began.elapsed());
    }
    result
}
