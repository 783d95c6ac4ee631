//! The base layer: the data directory's files, the clock, openraft's adapters and the peer transport.
//!
//! Nothing here runs a background loop or uses a [protocol](crate::protocol).

pub(crate) mod clock;
pub(crate) mod config;
pub(crate) mod data_dir;
pub(crate) mod eligibility;
pub(crate) mod raft;
pub(crate) mod repair;
pub(crate) mod start_error;
pub(crate) mod transport;
