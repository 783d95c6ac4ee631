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

mod acknowledged;
mod authorities;
mod backup;
mod barrier;
mod boots;
mod checkpoint;
mod clocks;
mod condemned;
mod config;
mod data_dir;
mod digests;
mod forget;
mod former;
mod forward;
mod found;
mod half_made;
mod holdings;
mod known_peers;
mod level;
mod log;
mod machine;
mod membership;
mod membership_codec;
mod network;
mod pace;
mod peer;
mod peer_client;
mod peer_gate;
mod peer_proof;
mod peer_trust;
mod peer_unseal;
mod propose;
mod purge;
mod quorum;
mod raft_types;
mod reads;
mod replica;
mod round_trips;
mod sealed_peer;
mod standing;
mod status;
mod trail;
mod transfer;
mod upgrade;
mod wire;

#[cfg(test)]
mod tests;

pub use authorities::{AuthorityError, OpenedAuthority, trusted_authorities};
pub use backup::{Backup, BackupFailed, MadeBy, Series};
pub use barrier::NoQuorum;
pub use checkpoint::{CheckpointError, Retention};
pub use condemned::NextLife;
pub use config::{Clock, Custody, Patience, ReplicaConfig, Timing};
pub use data_dir::{DataDirError, check_data_dir, level_of_data, set_aside};
pub use digests::HourlyDigest;
pub use found::{FoundError, Remains, found_node};
pub use half_made::{HalfMade, MakeError, is_half_made};
pub use holdings::Holdings;
pub use known_peers::KnownPeers;
pub use level::LevelReport;
pub use machine::{AccessChanges, Published};
pub use membership::MembershipError;
pub use peer::PeerService;
pub use peer_proof::{HolderOfTerms, WithoutTerms};
pub use peer_trust::PeerTrust;
pub use peer_unseal::{TermsRefused, ask_for_terms};
pub use propose::{ProposeError, Receipt};
pub use purge::Purged;
pub use raft_types::Member;
pub use reads::StaleState;
pub use replica::{Replica, StartError, Tuning};
pub use round_trips::Link;
pub use sealed_peer::SealedPeer;
pub use standing::Expelled;
pub use state::Proposal;
pub use status::{LocalStatus, PeerError, PeerStatus, Role};
pub use trail::{TrailNote, TrailParcel, TrailSource};
pub use transfer::TransferError;
pub use upgrade::{NodeLevels, UpgradeError, UpgradeStatus};
