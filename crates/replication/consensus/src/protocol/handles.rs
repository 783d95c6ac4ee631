//! The settings and resources that several parts of a replica share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use net::tls::PeerDialer;
use parking_lot::Mutex;
use storage::Barrier;
use storage::log::LogStore;
use tasks::Supervisor;
use types::{ClusterId, NodeId};

use crate::base::clock::Clock;
use crate::base::config::{Custody, Timeouts};
use crate::base::data_dir::level::DataLevel;
use crate::base::data_dir::loss::Refill;
use crate::base::data_dir::node_file::{DataDir, DataId};
use crate::base::eligibility::boot_records::BootRecords;
use crate::base::eligibility::epoch_lease::EpochLease;
use crate::base::eligibility::eviction::EvictionState;
use crate::base::raft::commit_delay::CommitDelay;
use crate::base::raft::leader_state::LeaderState;
use crate::base::raft::log_store::VoteReader;
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::type_config::Raft;
use crate::base::raft::view::RaftView;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::Peers;
use crate::protocol::audit_replication::AuditTrail;
use crate::protocol::elections::Elections;
use crate::protocol::voter_poll::VoterPoll;

/// Each part's constructor clones the handles that the part uses. No part keeps the whole set.
pub(crate) struct Handles {
    pub(crate) id: NodeId,
    pub(crate) cluster: ClusterId,
    pub(crate) data: DataId,
    pub(crate) version: &'static str,
    /// A peer counts as unavailable after this long without a response.
    pub(crate) silence: Duration,
    pub(crate) timeouts: Timeouts,
    pub(crate) view: RaftView,
    pub(crate) leader_state: LeaderState,
    pub(crate) raft: Raft,
    pub(crate) elections: Arc<Elections>,
    pub(crate) voter_poll: Arc<VoterPoll>,
    pub(crate) publisher: Publisher,
    pub(crate) vote: VoteReader,
    pub(crate) log: Arc<dyn LogStore>,
    pub(crate) dir: Arc<Mutex<DataDir>>,
    pub(crate) level: Arc<DataLevel>,
    pub(crate) refill: Arc<Refill>,
    pub(crate) calls: PeerCalls,
    pub(crate) dialer: PeerDialer,
    /// Addresses to dial instead of those in the membership.
    pub(crate) dial: BTreeMap<NodeId, String>,
    pub(crate) eviction: Arc<EvictionState>,
    pub(crate) lease: Arc<EpochLease>,
    pub(crate) boots: Arc<BootRecords>,
    pub(crate) commit_delay: Arc<CommitDelay>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) trail: Arc<AuditTrail>,
    pub(crate) barrier: Arc<Barrier>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) custody: Arc<dyn Custody>,
    pub(crate) supervisor: Supervisor,
}
