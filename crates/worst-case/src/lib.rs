//! Support for the tests that send every request at its worst: the largest stored policies, and a meter for memory and
//! CPU time.
//!
//! This crate installs a counting global allocator, so it must only be a dev-dependency. Measurements cover the whole
//! process, so each test needs its own, as under `cargo xtask test`.

mod meter;
pub mod policies;

pub use meter::{Meter, Stretch, Thread};
