//! Everything that is specific to Linux: its system calls, `/proc` and control groups.

mod linux;

pub use self::linux::*;
