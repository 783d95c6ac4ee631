//! The implementation for Linux.

pub mod children;
pub mod fs;
pub mod hardening;
pub mod memory;
pub mod net;
pub mod process;
pub mod signals;
pub mod thread;

/// The program that opens a URL in the default browser, and the arguments before the URL.
pub const URL_OPENER: (&str, &[&str]) = ("xdg-open", &[]);
/// The highest soft limit on open files that the system accepts, if there is no hard limit.
pub const MAX_OPEN_FILES: u64 = u64::MAX;
