//! Raft consensus: a [`Replica`] of the state, built on openraft.
//!
//! This is the only crate that depends on openraft. It implements the client and server sides of the peer protocol, the
//! log and state machine adapters, proposal forwarding and the read barrier. Its interface is small:
//! [`Replica::propose`], [`Replica::read_barrier`], membership and status. The `state` crate defines what a command
//! does, and the `service` crate decides who may propose it.
//!
//! # Layers
//! Each layer uses only those listed before it:
//!
//! 1. `base`: the data directory's files, the clock, openraft's adapters and the peer transport.
//! 2. `protocol`: reads, writes, membership, maintenance, restore and the other protocols, with their background loops.
//! 3. `replica`: [`Replica`] and [`PeerService`], which assemble the protocols and route calls to them.
//!
//! # Design decisions
//! * openraft is pinned to an exact version. 0.9 syncs once per write, whereas 0.10 batches. Upgrade it in a separate
//!   change, which must pass the conformance suites and open an old data directory.
//! * A node is demoted to learner before it is removed, so that it knows not to start elections. A leader transfers
//!   leadership before it is removed.
//! * Nothing depends on a leader lease. Reads that would allow one are served like any other.

mod base;
mod protocol;
mod replica;

#[cfg(test)]
mod tests;

pub use base::clock::{Clock, ClockGuard, Cutoff};
pub use base::config::{Custody, ReplicaConfig, Timeouts, Timing};
pub use base::data_dir::incomplete_dir::{CreateDirError, IncompleteDirs, is_incomplete_dir};
pub use base::data_dir::level::LevelReport;
pub use base::data_dir::node_file::{
    DataDirError, LOG as LOG_DIR, REPLACE_NODE_STEPS, STATE as STATE_DIR, check_data_dir, ensure_not_in_use,
    level_of_data, set_aside, unfence,
};
pub use base::data_dir::tombstone::NextEpoch;
pub use base::eligibility::conflict::Conflict;
pub use base::eligibility::eviction::EvictionReason;
pub use base::raft::digests::HourlyDigest;
pub use base::raft::next_write::NextWrite;
pub use base::raft::state_machine::{AccessChanges, Published};
pub use base::raft::type_config::Member;
pub use base::start_error::StartError;
pub use base::transport::audit_trail::{TrailNote, TrailParcel, TrailSource};
pub use base::transport::certificate_authority::{AuthorityError, OpenedAuthority, trusted_authorities};
pub use base::transport::errors::PeerError;
pub use base::transport::handshake::{SealedHandshake, UnsealedHandshake};
pub use base::transport::known_peers::KnownPeers;
pub use base::transport::status::{LocalStatus, PeerStatus, Role};
pub use base::transport::trust::PeerTrust;
pub use protocol::latency::Link;
pub use protocol::local_store::checkpoint::{CheckpointError, Retention};
pub use protocol::local_store::compaction::Holdings;
pub use protocol::maintenance::backup::{Backup, BackupBase, BackupError, Series};
pub use protocol::maintenance::floor::OutdatedMember;
pub use protocol::maintenance::purge::Purged;
pub use protocol::maintenance::upgrade::{NodeLevels, UpgradeError, UpgradeStatus};
pub use protocol::membership::change::MembershipError;
pub use protocol::membership::events::MembershipEvent;
pub use protocol::membership::join::Roster;
pub use protocol::membership::leader_transfer::TransferError;
pub use protocol::read::read_index::NoQuorum;
pub use protocol::read::stale::StaleState;
pub use protocol::restore::first_node::{FirstNodeError, PriorMembership, create_first_node};
pub use protocol::restore::recovery_dir::RecoveryDir;
pub use protocol::restore::recovery_plan::{Obstacle, RecoveryPlan, SurveyedMember};
pub use protocol::restore::stored_node::{StoredNode, StoredNodeError};
pub use protocol::status::{ReportedSetting, SettingsReport};
pub use protocol::survey::{Finding, Surveyor, Survivor};
pub use protocol::unseal::{PeerUnsealError, request_terms};
pub use protocol::write::propose::{ProposeError, Receipt};
pub use protocol::write::storage_quota::StorageStatus;
pub use replica::audit::TrailPeer;
pub use replica::health::{ClockReading, MemberProbe};
pub use replica::peer_server::PeerService;
pub use replica::peer_server::sealed::SealedPeer;
pub use replica::service_calls::ServiceCalls;
pub use replica::{Replica, Tuning};
pub use state::Proposal;
