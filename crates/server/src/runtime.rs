//! The memory allocator and the Tokio runtime of a node.
//!
//! The allocator is mimalloc, because allocations dominate the cost of a put. Huge pages are disabled because they
//! double a node's memory use.

use std::io;

use mimalloc::MiMalloc;
use tokio::runtime::{Builder, Runtime};

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Builds a runtime with `threads` worker threads. With one thread, tasks run on the calling thread.
pub(crate) fn build(threads: usize) -> io::Result<Runtime> {
    let mut builder = if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    builder.worker_threads(threads).enable_all().build()
}
