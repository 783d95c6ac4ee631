//! Replica and openraft configuration.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::SnapshotPolicy;
use state::Levels;
use tasks::Supervisor;
use types::{ClusterId, NodeId};

use crate::base::clock::Clock;

/// Maximum number of entries per append message. The message size is limited by [`types::limits::APPEND_BYTES`].
const ENTRIES_PER_APPEND: u64 = 1_024;
/// Maximum number of entries by which a learner may lag when it is promoted to voter.
const LEARNER_LAG: u64 = 1_000;

/// Operations on the node's local key material that consensus depends on.
pub trait Custody: Send + Sync {
    /// Durably writes a replicated keyring to the node's keyring file, then loads its key terms into the encryption
    /// barrier. Idempotent.
    ///
    /// # Errors
    /// Fails if the file cannot be written or the new terms cannot be decrypted with the terms that the node already
    /// holds. The node then exits.
    fn persist_keyring(&self, keyring: &state::Keyring) -> io::Result<()>;

    /// Reads the node's keyring file. This file serves as the cluster's keyring until a keyring has been replicated
    /// through the log.
    fn read_keyring_file(&self) -> io::Result<storage::Keyring>;

    /// Durably records that a checkpoint may be encrypted under the newest barrier key term. Called both before and
    /// after each checkpoint, because a new term may arrive in between.
    ///
    /// # Errors
    /// If this fails, no checkpoint is written.
    fn record_checkpoint_term(&self) -> io::Result<()>;

    /// Re-encrypts the node's other files under the newest barrier key term where possible, and returns the oldest term
    /// that those files still use. Returns `None` if the node has no other files.
    ///
    /// # Errors
    /// Fails if the oldest term cannot be determined. Older terms are then retained.
    fn reencrypt_other_files(&self) -> io::Result<Option<u32>> {
        Ok(None)
    }

    /// Rewrites the node's other files in the formats of the state's level, after that has been lowered. Blocks.
    ///
    /// # Errors
    /// Fails if a newer format may remain.
    fn downgrade_other_files(&self) -> io::Result<()> {
        Ok(())
    }

    /// Returns the [keyfile protection](storage::backup::BackupHeader::keyfile_protection) for this node's backups.
    fn keyfile_protection(&self) -> Option<String> {
        None
    }

    /// Durably marks the node as sealed and makes it stop serving. On failure, nothing changes.
    fn seal(&self) -> io::Result<()>;

    /// Returns whether this node may send the barrier key terms to sealed peers.
    fn allows_peer_unseal(&self) -> bool;

    /// Durably records that the barrier key terms are about to be sent to a peer. Returns `false` if they have been
    /// sent to that peer too many times recently.
    fn record_transfer(&self, to: NodeId, address: SocketAddr) -> io::Result<bool>;
}

/// Raft heartbeat interval and election timeouts.
///
/// A follower that receives no heartbeats assumes that its leader is alive for `election_max`, waits a further random
/// time between the two bounds, and then starts an election. With the defaults this happens 1.2 to 1.6 seconds after
/// the last heartbeat, so a three-node cluster has a new leader within two seconds of a crash, and a leader must miss
/// seven heartbeats before it is challenged. The random wait is skipped if the leader refuses connections. All intervals
/// are scaled up when round trips are long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    pub heartbeat: Duration,
    /// Lower bound of the randomized election timeout.
    pub election_min: Duration,
    /// Upper bound of the randomized election timeout, and how long a leader is assumed to be alive after its last
    /// message.
    pub election_max: Duration,
}

impl Timing {
    /// Derives the election timeouts from the heartbeat interval.
    pub fn from_heartbeat(heartbeat: Duration) -> Self {
        Self { heartbeat, election_min: heartbeat * 8 / 3, election_max: heartbeat * 16 / 3 }
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self::from_heartbeat(Duration::from_millis(150))
    }
}

/// How long a node waits for its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// How long to wait for a new node to respond at its address. The node may still be starting.
    pub newcomer: Duration,
    /// How long to wait for the remaining voters to respond before a node is removed. A newly elected leader has not
    /// heard from any of them yet.
    pub sign_of_life: Duration,
    /// How long to wait for the target of a leadership transfer to get close to the end of the log.
    pub successor: Duration,
    /// How long to wait for a quorum, as a multiple of the maximum election timeout. A successful election takes two
    /// such timeouts.
    pub elections: u32,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            newcomer: Duration::from_secs(3),
            sign_of_life: Duration::from_secs(2),
            successor: Duration::from_secs(2),
            elections: 5,
        }
    }
}

pub struct ReplicaConfig {
    pub cluster: ClusterId,
    pub node: NodeId,
    /// Directory for the log and state. Created if missing.
    pub data_dir: PathBuf,
    /// Addresses to dial instead of the addresses recorded in the membership.
    pub dial: BTreeMap<NodeId, String>,
    pub timing: Timing,
    pub timeouts: Timeouts,
    /// Encrypts and decrypts stored data.
    pub barrier: Arc<storage::Barrier>,
    pub dialer: net::tls::PeerDialer,
    /// Timestamps commands.
    pub clock: Arc<dyn Clock>,
    /// Persists the keyring and seals the node.
    pub custody: Arc<dyn Custody>,
    /// The version shown by `cluster status`.
    pub version: &'static str,
    /// The levels (cluster versions) that this binary supports.
    pub levels: Levels,
    /// Supervises the background tasks. If a critical one panics, the replica [fails](crate::Replica::failed).
    pub supervisor: Supervisor,
}

impl std::fmt::Debug for ReplicaConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ReplicaConfig({}, {})", self.cluster, self.node)
    }
}

pub(crate) fn raft_config(cluster: ClusterId, timing: Timing) -> Result<openraft::Config, openraft::ConfigError> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    openraft::Config {
        cluster_name: cluster.to_string(),
        heartbeat_interval: ms(timing.heartbeat),
        election_timeout_min: ms(timing.election_min),
        election_timeout_max: ms(timing.election_max),
        enable_pre_vote: Some(true),
        // With this option, a restarted leader would stand before its peers listen, and even if it must abstain. The
        // `elections` module does it instead.
        enable_leader_restore: Some(false),
        max_payload_entries: ENTRIES_PER_APPEND,
        // Our checkpoint task triggers checkpoints and log purges, based on size and age.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: LEARNER_LAG,
        ..openraft::Config::default()
    }
    .validate()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_elect_within_two_seconds_with_pre_vote() {
        let timing = Timing::default();
        // The election itself takes a few round trips and one sync, and a heartbeat may have just been due.
        assert_eq!((timing.election_min.as_millis(), timing.election_max.as_millis()), (400, 800));
        assert!(timing.election_max * 2 + timing.heartbeat < Duration::from_secs(2));
        let config = raft_config(ClusterId([1; 16]), timing).unwrap();
        assert_eq!((config.enable_pre_vote, config.enable_leader_restore), (Some(true), Some(false)));
    }

    #[test]
    fn invalid_timing_is_rejected() {
        let timing = Timing { election_min: Duration::from_millis(100), ..Timing::default() };
        assert!(raft_config(ClusterId([1; 16]), timing).is_err());
    }
}
