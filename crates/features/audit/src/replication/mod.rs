//! Replication of audit records, so that every node holds a copy of every other node's trail.

pub(crate) mod copies;
pub(crate) mod recent_runs;
