//! Raft consensus: a [`Replica`] of the state, built on openraft.
//!
//! This is the only crate that depends on openraft. It implements the client and server sides of the peer protocol, the
//! log and state machine adapters, proposal forwarding and the read barrier. Its interface is small:
//! [`Replica::propose`], [`Replica::read_barrier`], membership and status. The `state` crate defines what a command
//! does, and the `service` crate decides who may propose it.
//!
//! # Design decisions
//! * openraft is pinned to an exact version. 0.9 syncs once per write, whereas 0.10 batches. Upgrade it in a separate
//!   change, which must pass the conformance suites and open an old data directory.
//! * A node is demoted to learner before it is removed, so that it knows not to start elections. A leader transfers
//!   leadership before it is removed.
//! * Nothing depends on a leader lease. Reads that would allow one are served like any other.

mod clock;
mod config;
mod data_dir;
mod handles;
mod health;
mod maintenance;
mod membership;
mod peer;
mod raft;
mod read;
mod replica;
mod restore;
mod status;
mod write;

#[cfg(test)]
mod tests;

pub use clock::{Clock, ClockGuard};
pub use config::{Custody, ReplicaConfig, Timeouts, Timing};
pub use data_dir::level::LevelReport;
pub use data_dir::node_file::{DataDirError, check_data_dir, ensure_not_in_use, level_of_data, set_aside, unfence};
pub use data_dir::tombstone::NextEpoch;
pub use health::{ClockReading, MemberProbe};
pub use maintenance::backup::{Backup, BackupBase, BackupError, Series};
pub use maintenance::compaction::Holdings;
pub use maintenance::purge::Purged;
pub use maintenance::state_digests::HourlyDigest;
pub use maintenance::upgrade::{NodeLevels, UpgradeError, UpgradeStatus};
pub use membership::change::MembershipError;
pub use membership::events::MembershipEvent;
pub use membership::eviction::EvictionReason;
pub use membership::join::Roster;
pub use membership::leader_transfer::TransferError;
pub use peer::audit_replication::{TrailNote, TrailParcel, TrailSource};
pub use peer::certificate_authority::{AuthorityError, OpenedAuthority, trusted_authorities};
pub use peer::handshake::{SealedHandshake, UnsealedHandshake};
pub use peer::known_peers::KnownPeers;
pub use peer::latency::Link;
pub use peer::sealed_server::SealedPeer;
pub use peer::server::PeerService;
pub use peer::settings_report::{ReportedSetting, SettingsReport};
pub use peer::trust::PeerTrust;
pub use peer::unseal::{PeerUnsealError, request_terms};
pub use raft::checkpoint::{CheckpointError, Retention};
pub use raft::state_machine::{AccessChanges, Published};
pub use raft::type_config::Member;
pub use read::read_index::NoQuorum;
pub use read::stale::StaleState;
pub use replica::{Replica, StartError, Tuning};
pub use restore::conflict::Conflict;
pub use restore::first_node::{FirstNodeError, PriorMembership, create_first_node};
pub use restore::incomplete_dir::{CreateDirError, IncompleteDirs, is_incomplete_dir};
pub use restore::recovery_dir::RecoveryDir;
pub use restore::recovery_plan::{Obstacle, RecoveryPlan, SurveyedMember};
pub use restore::stored_node::{StoredNode, StoredNodeError};
pub use restore::survey::{Finding, Surveyor, Survivor};
pub use state::Proposal;
pub use status::{LocalStatus, PeerError, PeerStatus, Role};
pub use write::propose::{ProposeError, Receipt};
pub use write::storage_quota::StorageStatus;
