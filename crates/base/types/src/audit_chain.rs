//! What nodes report about their audit trails: the status of a copy, and the results of verification.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::{NodeId, Timestamp};

/// The status of one node's copy of the cluster's audit trail.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrailCopy {
    /// Number of stored records.
    pub records: u64,
    /// True if every chain reaches its latest anchor without a hole.
    pub is_complete: bool,
    /// The peers that had nothing more to supply in the last replication round. Empty while any peer has a backlog.
    pub drained: BTreeSet<NodeId>,
    /// Retention has deleted records up to this time.
    pub expired_before: Timestamp,
    /// The evicted parts of the chains, as encoded by the `audit` crate.
    pub evictions: Vec<u8>,
}

/// A request for a few seconds of work on a verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerifyStep {
    /// A random number that identifies the verification.
    pub id: u64,
    pub is_first: bool,
    /// How far back to verify, or `None` for the whole trail.
    pub period: Option<Duration>,
}

/// The state of a verification after a [`VerifyStep`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VerifyProgress {
    /// Both fields count records.
    Unfinished {
        verified: u64,
        total: u64,
    },
    Finished(Vec<TrailChain>),
}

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
