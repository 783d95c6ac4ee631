//! Scheduling of the calling thread.

use std::io;
use std::time::Duration;

/// Adds `increment` to the nice value of the calling thread only.
pub fn lower_priority(increment: i32) -> io::Result<()> {
    rustix::process::nice(increment)?;
    Ok(())
}

/// Returns how long the calling thread has waited for a core, or `None` if the kernel does not report it.
pub fn run_queue_time() -> Option<Duration> {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    statistics.split_whitespace().nth(1)?.parse().ok().map(Duration::from_nanos)
}
