//! The allocator of the binary, and the loop that runs its tasks.
//!
//! Every request needs both. They are generic code of libraries, so they get the optimization of the crate that uses
//! them. That is this crate, because releases do not optimize the binary's own.
//!
//! The allocator is mimalloc, because a put costs mostly allocations. Huge pages are off: with them a node takes twice
//! the memory.

use std::io;
use std::pin::Pin;

use mimalloc::MiMalloc;
use tokio::runtime::Builder;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The threads of a node.
#[derive(Debug)]
pub struct Runtime(tokio::runtime::Runtime);

impl Runtime {
    /// A runtime with so many threads for tasks. A single one is the thread of the caller.
    ///
    /// # Errors
    /// The system gives no threads or no poller.
    pub fn new(threads: usize) -> io::Result<Self> {
        let mut builder = if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
        builder.worker_threads(threads).enable_all().build().map(Self)
    }

    /// Runs tasks until `work` has ended. The function has no type parameter, so that this crate compiles the loop.
    #[inline(never)]
    pub fn run(&self, work: Pin<&mut dyn Future<Output = ()>>) {
        self.0.block_on(work);
    }

    /// Ends the runtime, and does not wait for its blocking tasks.
    pub fn abandon(self) {
        self.0.shutdown_background();
    }
}
