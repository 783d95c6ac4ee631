//! Returns the memory that loading, checkpoints and deletions have freed to the operating system.

use std::time::Duration;

/// Short enough to follow a checkpoint, and long enough that a busy node seldom has to fault pages in again.
const INTERVAL: Duration = Duration::from_secs(5);

/// Releases free memory now and then periodically. Run this on the thread that applies commands, which owns most of it.
pub(crate) async fn release_periodically() {
    tasks::thread_heap::set_collector(allocator::collect_thread_heap);
    loop {
        crate::hardening::recheck_swap();
        allocator::release_free_memory();
        tokio::time::sleep(INTERVAL).await;
    }
}
