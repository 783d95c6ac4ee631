//! openraft's type configuration.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use state::Outcome;
use types::{NodeId, ProposalId};

use crate::base::data_dir::node_file::DataId;

openraft::declare_raft_types!(
    /// Conclave's Raft types. The rest are openraft's defaults.
    pub(crate) Config:
        D = SealedCommand,
        R = Option<Applied>,
        NodeId = NodeId,
        Node = Node,
        AsyncRuntime = crate::base::raft::adaptive_clock::PacedRuntime,
);

/// A node's addresses, as recorded in the membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// `host:port` of the peer port.
    pub peer_address: String,
    /// `host:port` of the client port.
    pub client_address: String,
}

/// A node's entry in the membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) member: Member,
    /// The data directory that the node ID is bound to, if known.
    pub(crate) data: Option<DataId>,
    /// IDs of nodes removed from the cluster. openraft's membership has no field for them, so each node entry holds the
    /// IDs that were known when the entry was last written. The union over all entries is the complete set.
    pub(crate) removed: Arc<BTreeSet<NodeId>>,
}

/// A log payload: the proposal ID and the envelope, encrypted once by the leader that appended it.
///
/// openraft logs entries at debug level, so `Debug` and `Display` show only the size.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SealedCommand(pub(crate) Bytes);

impl fmt::Debug for SealedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SealedCommand({} bytes)", self.0.len())
    }
}

impl fmt::Display for SealedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The state machine's response to the proposer. Absent for entries that are not commands.
#[derive(Clone)]
pub(crate) struct Applied {
    pub(crate) proposal: ProposalId,
    pub(crate) outcome: Outcome,
}

impl fmt::Debug for Applied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Omit the outcome, which contains resource names.
        write!(f, "Applied({})", self.proposal)
    }
}

pub(crate) type Raft = openraft::Raft<Config, crate::base::raft::state_machine::StateMachine>;
pub(crate) type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, NodeId>;
pub(crate) type LogId = openraft::LogId<LeaderId>;
pub(crate) type Vote = openraft::impls::Vote<LeaderId>;
pub(crate) type AppendRequest = openraft::raft::AppendEntriesRequest<Config>;
pub(crate) type Entry = openraft::type_config::alias::EntryOf<Config>;
pub(crate) type Membership = openraft::Membership<NodeId, Node>;
pub(crate) type StoredMembership = openraft::type_config::alias::StoredMembershipOf<Config>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Config>;
/// The state in a snapshot. Boxed because openraft reserves space for a snapshot in every command that it queues, and
/// copies commands several times per entry. An inline state would dominate that cost.
pub(crate) type SnapshotState = Box<state::State>;
pub(crate) type Snapshot = openraft::type_config::alias::SnapshotOf<Config, SnapshotState>;
pub(crate) type RpcError = openraft::errors::RPCError<Config>;
pub(crate) type Metrics = openraft::RaftMetrics<Config>;
pub(crate) type ServerMetrics =
    openraft::type_config::alias::WatchReceiverOf<Config, openraft::metrics::RaftServerMetrics<Config>>;
