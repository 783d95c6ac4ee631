//! The identity and integrity of a data directory: the node that owns it, the level of its files, detection of a
//! rollback to a stale copy, and repair of damage.

pub(crate) mod level;
pub(crate) mod log_end;
pub(crate) mod node_file;
pub(crate) mod refill;
pub(crate) mod repair;
pub(crate) mod rollback_detection;
pub(crate) mod tombstone;
