//! Lets long-lived threads give up their free memory.
//!
//! The allocator keeps a heap for each thread, and only that thread can collect the blocks that others have freed in it.

use std::cell::Cell;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Long enough that a busy thread seldom has to claim the same pages again.
const INTERVAL: Duration = Duration::from_secs(2);

static COLLECTOR: OnceLock<fn()> = OnceLock::new();

thread_local! {
    static LAST_COLLECTION: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Sets the allocator's function that collects the calling thread's heap. Later calls have no effect.
pub fn set_collector(collect: fn()) {
    COLLECTOR.get_or_init(|| collect);
}

/// Collects the calling thread's heap, unless it has just done so. Call this between two pieces of work.
pub fn collect_if_due() {
    let Some(collect) = COLLECTOR.get() else { return };
    if LAST_COLLECTION.get().is_none_or(|last| last.elapsed() >= INTERVAL) {
        collect();
        LAST_COLLECTION.set(Some(Instant::now()));
    }
}
