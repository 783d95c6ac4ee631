//! Support for the tests that measure requests: the largest stored policies, a meter for memory and CPU time, and
//! counters of allocations and written bytes.
//!
//! This crate installs a counting global allocator, so it must only be a dev-dependency. Measurements cover the whole
//! process, so each test that takes them starts with [`rerun_in_own_process`].

mod isolation;
mod meter;
pub mod policies;
mod usage;

pub use isolation::rerun_in_own_process;
pub use meter::{Meter, Stretch, Thread};
pub use usage::Usage;
