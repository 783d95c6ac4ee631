//! Counts the allocations and writes of all threads in this process.

use std::fs;

use peak_alloc::PeakAlloc;
use stats_alloc::StatsAlloc;

use crate::isolation::assert_isolated;

#[global_allocator]
static ALLOCATOR: StatsAlloc<PeakAlloc> = StatsAlloc::new(PeakAlloc);

/// The resources that this process has used so far.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// Includes reallocations.
    pub allocations: usize,
    /// Bytes passed to `write` and its variants, whatever the file system does with them.
    pub bytes_written: usize,
    /// Heap bytes that are still allocated, without the allocator's overhead.
    pub live_bytes: usize,
}

impl Usage {
    /// # Panics
    /// If `/proc/self/io` cannot be read. Only Linux has it.
    pub fn now() -> Self {
        assert_isolated();
        let bytes_written = bytes_written();
        let stats = ALLOCATOR.stats();
        let allocations = stats.allocations + stats.reallocations;
        Self { allocations, bytes_written, live_bytes: PeakAlloc.current_usage() }
    }
}

fn bytes_written() -> usize {
    let counters = fs::read_to_string("/proc/self/io").expect("the kernel has I/O accounting");
    let written = counters.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse().ok());
    written.expect("/proc/self/io has a `wchar` line")
}
