//! Results of verifying an audit trail, per hash chain.

use crate::{NodeId, Timestamp};

/// A run of consecutive audit records from one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailChain {
    pub node: NodeId,
    /// Sequence number of the first audit record.
    pub first: u64,
    /// Sequence number of the last audit record.
    pub last: u64,
    /// Number of anchors that the audit records match.
    pub anchors: u64,
    /// The first failure. Verification of the chain stops there.
    pub fault: Option<TrailFault>,
}

/// The first verification failure in a chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailFault {
    /// Sequence number of the first audit record that may be invalid.
    pub sequence: u64,
    /// Timestamp of the preceding audit record.
    pub after: Timestamp,
    /// A human-readable description.
    pub what: String,
}
