//! The memory allocator and the Tokio runtime of a node.
//!
//! The allocator is mimalloc, because a put costs mostly allocations. Huge pages are off: with them a node takes twice
//! the memory.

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
