//! The version of this build.
//!
//! The server and the command line both report it. It has its own crate because it changes with every commit, and only
//! the crates that depend on it are then rebuilt.

/// The package version, followed by the commit if it was known at build time: `0.1.0+07e8c15`.
pub const VERSION: &str = env!("CONCLAVE_VERSION");
