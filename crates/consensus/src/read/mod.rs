//! The read path: linearizable reads through a shared read index, stale reads, and detection of a lost quorum.

pub(crate) mod leadership;
pub(crate) mod quorum;
pub(crate) mod read_index;
pub(crate) mod stale;
