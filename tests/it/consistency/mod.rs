//! Consistency guarantees for concurrent readers and writers.

mod concurrent_writes;
mod conflicts;
mod linearizability;
mod read_after_write;
mod relaxed_reads;
