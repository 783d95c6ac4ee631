//! The version of this build.
//!
//! The server and the CLI both report it. It has its own crate because it changes with every commit, and this way only
//! the crates that depend on it are rebuilt.

/// The package version, followed by the commit if it was known at build time: `0.1.0+07e8c15`.
pub const VERSION: &str = env!("CONCLAVE_VERSION");
