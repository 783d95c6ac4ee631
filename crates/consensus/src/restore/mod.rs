//! Restore from a backup: writing the first node's data directory, and fencing the nodes of the previous epoch.
//!
//! The `state` crate decides what the restored state contains.

pub(crate) mod fencing;
pub(crate) mod first_node;
pub(crate) mod incomplete_dir;
