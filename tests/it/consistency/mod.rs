//! The guarantees that concurrent readers and writers observe.

mod concurrent_writes;
mod linearizability;
mod read_after_write;
mod relaxed_reads;
