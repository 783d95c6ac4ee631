//! Consistency guarantees for concurrent readers and writers.

mod concurrent_writes;
mod linearizability;
mod read_after_write;
mod relaxed_reads;
