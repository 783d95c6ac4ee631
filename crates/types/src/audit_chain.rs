//! Findings of the proof of an audit trail, chain by chain.

use crate::{NodeId, Timestamp};

/// Records of one node that follow each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailChain {
    /// Node that wrote the records.
    pub node: NodeId,
    /// Number of the first record.
    pub first: u64,
    /// Number of the last record.
    pub last: u64,
    /// Anchors that the records agree with.
    pub anchors: u64,
    /// The first fault; nothing after it was looked at.
    pub fault: Option<TrailFault>,
}

/// The first fault of a chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailFault {
    /// Number of the first record that may be wrong.
    pub sequence: u64,
    /// Time of the record before it.
    pub after: Timestamp,
    /// The fault, in words.
    pub what: String,
}
