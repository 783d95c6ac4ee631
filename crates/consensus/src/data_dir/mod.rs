//! The identity and integrity of a data directory: the node that owns it, the level of its files, and detection of a
//! rollback to a stale copy.

pub(crate) mod level;
pub(crate) mod node_file;
pub(crate) mod rollback_detection;
pub(crate) mod tombstone;
