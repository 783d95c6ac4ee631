//! The node's audit trail, its replication to peers, and the sinks that export it.

pub(crate) mod sinks;
pub(crate) mod trail;
pub(crate) mod unfence;
