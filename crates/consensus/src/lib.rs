//! Consensus: a [`Replica`] of the state, kept by openraft.
//!
//! This is the only crate that names openraft. It owns both halves of the peer protocol, the adapters to the log and
//! the state, the forwarding of proposals to the leader and the read barrier. It offers the rest of the program little:
//! [`Replica::propose`], [`Replica::read_barrier`], membership, and status. The meaning of a command is decided in
//! `state`; the permission to propose it, in `service`.
//!
//! # Decisions
//! * openraft is pinned to one version. 0.9 syncs once per write; 0.10 batches. An upgrade is a change of its own: it
//!   must pass the conformance suites and open an old data directory. `wire.rs` guards against a replication race that
//!   the pinned version has and 0.10.2 fixes.
//! * A removed node is a learner first, so that it knows that it may not stand for election. The leader hands over
//!   before it is removed (`membership.rs`).
//! * Nothing rests on a lease. A read that allows one is served like every other (`reads.rs`).

mod config;
mod data_dir;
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

pub use config::{Clock, Custody, Patience, ReplicaConfig, Timing};
pub use data_dir::level::LevelReport;
pub use data_dir::node_file::{DataDirError, check_data_dir, level_of_data, set_aside};
pub use data_dir::tombstone::NextLife;
pub use maintenance::backup::{Backup, BackupFailed, MadeBy, Series};
pub use maintenance::compaction::Holdings;
pub use maintenance::purge::Purged;
pub use maintenance::state_digests::HourlyDigest;
pub use maintenance::upgrade::{NodeLevels, UpgradeError, UpgradeStatus};
pub use membership::change::MembershipError;
pub use membership::eviction::Expelled;
pub use membership::leader_transfer::TransferError;
pub use peer::audit_replication::{TrailNote, TrailParcel, TrailSource};
pub use peer::certificate_authority::{AuthorityError, OpenedAuthority, trusted_authorities};
pub use peer::handshake::{HolderOfTerms, WithoutTerms};
pub use peer::known_peers::KnownPeers;
pub use peer::latency::Link;
pub use peer::sealed_server::SealedPeer;
pub use peer::server::PeerService;
pub use peer::trust::PeerTrust;
pub use peer::unseal::{TermsRefused, ask_for_terms};
pub use raft::checkpoint::{CheckpointError, Retention};
pub use raft::state_machine::{AccessChanges, Published};
pub use raft::type_config::Member;
pub use read::read_index::NoQuorum;
pub use read::stale::StaleState;
pub use replica::{Replica, StartError, Tuning};
pub use restore::first_node::{FoundError, Remains, found_node};
pub use restore::incomplete_dir::{HalfMade, MakeError, is_half_made};
pub use state::Proposal;
pub use status::{LocalStatus, PeerError, PeerStatus, Role};
pub use write::propose::{ProposeError, Receipt};
