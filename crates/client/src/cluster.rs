//! Cluster administration: status, membership, upgrades and quotas.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::cluster::v1 as pb;

pub use proto::cluster::v1::Role;

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;

/// The status of a cluster's members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The cluster ID.
    pub cluster_id: String,
    /// All members, including unreachable ones, ordered by node ID.
    pub nodes: Vec<NodeStatus>,
}

/// The status of a cluster's members, quorum and backups.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterHealth {
    /// The status of each member.
    pub status: ClusterStatus,
    /// Members that are reachable but cannot serve requests, because they have no leader backed by a quorum.
    pub without_quorum: Vec<u64>,
    /// True after a restore from a backup, until [`Client::resume_cluster`] is called. Rotations and scheduled
    /// deletions are paused during this time.
    pub held: bool,
    /// True if the cluster is a restore drill, which has no effect outside itself.
    pub drill: bool,
    /// True if another history of this cluster is running after a restore or recovery.
    pub history_conflict: bool,
    /// The status of scheduled backups according to the responding node, or `None` if there is no schedule.
    pub backups: Option<BackupHealth>,
    /// The members that vote.
    pub voters: Vec<u64>,
    /// The standbys, each with the age of the oldest committed change that it lacks, if the responding node knows it.
    pub standbys: BTreeMap<u64, Option<Duration>>,
}

/// The status of scheduled backups.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupHealth {
    /// The time (in milliseconds since the Unix epoch) and size (in bytes) of the last backup that was written and
    /// verified.
    pub last: Option<(u64, u64)>,
    /// The error of the last attempt, if it failed.
    pub failure: Option<String>,
    /// True if two scheduled backups were missed.
    pub overdue: bool,
}

/// The status of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// The node ID.
    pub id: u64,
    /// The `host:port` address of the peer port.
    pub address: String,
    /// The node's self-reported status, or `None` if the responding node cannot reach it.
    pub facts: Option<NodeFacts>,
}

/// A node's self-reported status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    /// The Raft role, or [`Role::Unspecified`] if this client version does not recognize it.
    pub role: Role,
    /// The current Raft term.
    pub term: u64,
    /// The index of the last log entry.
    pub last_log: u64,
    /// The highest log index known to be committed.
    pub committed: u64,
    /// The highest log index applied to the state.
    pub applied: u64,
    /// The highest log index included in the checkpoint.
    pub checkpoint: u64,
    /// The ID of the leader, if known.
    pub leader: Option<u64>,
    /// True if the node is waiting to be unsealed.
    pub sealed: bool,
    /// The node's software version.
    pub version: String,
}

/// The status of the cluster version, which determines the data format that members write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeStatus {
    /// The current cluster version.
    pub level: u32,
    /// True if automatic upgrades of the cluster version are on hold.
    pub held: bool,
    /// The time until the automatic upgrade, or `None` if none is pending.
    pub rises_in: Option<Duration>,
    /// All members, ordered by node ID.
    pub nodes: Vec<NodeLevels>,
}

/// The cluster versions that one member supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLevels {
    /// The node ID.
    pub id: u64,
    /// The supported versions, or the reason why they are unknown.
    pub result: Result<KnownLevels, String>,
}

/// A node's self-reported range of supported cluster versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownLevels {
    /// The node's software version.
    pub version: String,
    /// The oldest supported cluster version.
    pub oldest: u32,
    /// The newest supported cluster version.
    pub newest: u32,
    /// The cluster version that a binary must support to read the node's files.
    pub in_files: u32,
}

/// Reports whether a destroyed key's material may remain on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShredStatus {
    /// The key ID.
    pub key_id: String,
    /// When the key material was removed from the state, in milliseconds since the Unix epoch, or `None` if the key
    /// still exists.
    pub destroyed_ms: Option<u64>,
    /// The highest log index whose entry may contain the key material.
    pub destroyed_index: Option<u64>,
    /// The end of the deletion window, in milliseconds since the Unix epoch, if the key is scheduled for deletion but
    /// still exists.
    pub deletion_ms: Option<u64>,
    /// True if no file on any member contains the key material, or `None` if this cannot be determined because members
    /// are unreachable.
    pub gone: Option<bool>,
    /// All members, ordered by node ID.
    pub nodes: Vec<NodeRemains>,
}

/// Reports whether a key's material may remain on one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRemains {
    /// The node ID.
    pub id: u64,
    /// The files that may contain the key material, or the reason why this is unknown.
    pub result: Result<KeyRemains, String>,
}

/// The kinds of file on a member that may contain a key's material.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyRemains {
    /// True if a Raft log file may contain it.
    pub log: bool,
    /// True if the checkpoint files may contain it.
    pub checkpoints: bool,
    /// True if a snapshot that is being received may contain it.
    pub snapshot: bool,
    /// The number of directories that were set aside when the node was reinitialized and may contain the key material.
    pub set_aside: u32,
}

/// A configurable limit on the resources that callers can create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The quota's name, in kebab case.
    pub name: String,
    /// A description of the limit, including its unit and the corresponding value in AWS.
    pub description: String,
    /// The current value.
    pub value: u64,
    /// The default value.
    pub default: u64,
    /// The minimum allowed value.
    pub lowest: u64,
    /// The maximum allowed value.
    pub highest: u64,
}

/// The result of a checkpoint on one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCheckpoint {
    /// The node ID.
    pub id: u64,
    /// The log index of the checkpoint, or an error message.
    pub result: Result<u64, String>,
}

/// The digest of one member's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDigest {
    /// The node ID.
    pub id: u64,
    /// The applied log index and the SHA-256 digest of the state at that index, or an error message.
    pub result: Result<(u64, Vec<u8>), String>,
}

/// The result of verifying the audit trail on one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeTrail {
    /// The node ID.
    pub id: u64,
    /// One hash chain for each node that has records stored on this member, or an error message if the records cannot
    /// be read.
    pub result: Result<Vec<TrailChain>, String>,
}

/// A hash chain of consecutive audit records from one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailChain {
    /// The node that wrote the records.
    pub node: u64,
    /// The sequence number of the first record.
    pub first: u64,
    /// The sequence number of the last record.
    pub last: u64,
    /// The number of anchors that match the records.
    pub anchors: u64,
    /// The first verification failure, if any.
    pub fault: Option<TrailFault>,
}

/// The first verification failure in a hash chain of audit records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailFault {
    /// The sequence number of the first suspect record.
    pub sequence: u64,
    /// The time of the preceding record, in milliseconds since the Unix epoch.
    pub after_ms: u64,
    /// A description of the failure.
    pub what: String,
}

impl Client {
    /// Returns the status of every member, as seen by the responding node.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn cluster_status(&self) -> Result<ClusterStatus, Error> {
        Ok(self.cluster_health().await?.status)
    }

    /// Returns the status of every member, along with quorum, restore and backup status.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn cluster_health(&self) -> Result<ClusterHealth, Error> {
        let response = self.cluster.call_admin(RetryPolicy::Read, pb::StatusRequest {}).await?;
        let has_none = |node: &&pb::NodeStatus| node.facts.as_ref().is_some_and(|facts| facts.quorum == Some(false));
        let without_quorum = response.nodes.iter().filter(has_none).map(|node| node.id).collect();
        let voters = response.nodes.iter().filter(|node| node.voter()).map(|node| node.id).collect();
        let standbys = response.nodes.iter().filter(|node| node.standby);
        let standbys = standbys.map(|node| (node.id, node.lag_seconds.map(Duration::from_secs))).collect();
        let nodes = response.nodes.into_iter().map(node_status).collect();
        let backups = response.backups.map(|status| BackupHealth {
            last: status.last.map(|last| (last.at_ms, last.bytes)),
            failure: Some(status.failure).filter(|failure| !failure.is_empty()),
            overdue: status.overdue,
        });
        let status = ClusterStatus { cluster_id: response.cluster_id, nodes };
        Ok(ClusterHealth {
            status,
            without_quorum,
            held: response.held,
            drill: response.drill,
            history_conflict: response.history_conflict,
            backups,
            voters,
            standbys,
        })
    }

    /// Forces a checkpoint on every reachable member.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn cluster_checkpoint(&self) -> Result<Vec<NodeCheckpoint>, Error> {
        let response = self.cluster.call_admin(RetryPolicy::Idempotent, pb::CheckpointRequest {}).await?;
        response.nodes.into_iter().map(node_checkpoint).collect()
    }

    /// Returns the digest of every member's state.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn cluster_digest(&self) -> Result<Vec<NodeDigest>, Error> {
        let response = self.cluster.call_admin(RetryPolicy::Read, pb::DigestRequest {}).await?;
        response.nodes.into_iter().map(node_digest).collect()
    }

    /// Verifies the audit hash chains on every member against their anchors.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn verify_trail(&self) -> Result<Vec<NodeTrail>, Error> {
        self.verify_trail_with(None, |_, _| {}).await
    }

    /// Like [`Self::verify_trail`], but verifies only the records of the past `period`, if one is given. Every few seconds,
    /// `progress` receives the number of verified records and the total. Dropping the future stops the verification.
    ///
    /// # Errors
    /// Returns an [`Error`] if a request fails.
    pub async fn verify_trail_with(
        &self,
        period: Option<Duration>,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<Vec<NodeTrail>, Error> {
        let duration_seconds = period.map(|period| i64::try_from(period.as_secs()).unwrap_or(i64::MAX));
        let mut request = pb::VerifyTrailRequest { paged: true, next_token: None, duration_seconds };
        let mut nodes = BTreeMap::new();
        loop {
            let page = self.cluster.call_admin(RetryPolicy::Read, request.clone()).await?;
            nodes.extend(page.nodes.into_iter().map(|node| (node.id, node_trail(node))));
            request.next_token = page.next_token;
            if request.next_token.is_none() {
                return Ok(nodes.into_values().collect());
            }
            progress(page.verified_records, page.total_records);
        }
    }

    /// Returns the audit trail's anchors as signed lines.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn trail_anchors(&self) -> Result<Vec<String>, Error> {
        Ok(self.cluster.call_admin(RetryPolicy::Read, pb::ListTrailAnchorsRequest {}).await?.lines)
    }

    /// Adds a node and promotes it to a voter once it has caught up. Returns the resulting voters. This operation is
    /// idempotent.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn add_node(&self, id: u64, peer_address: &str, client_address: &str) -> Result<Vec<u64>, Error> {
        let message =
            pb::AddNodeRequest { id, peer_address: peer_address.to_owned(), client_address: client_address.to_owned() };
        let response = self.cluster.call_admin(RetryPolicy::Idempotent, message).await?;
        Ok(response.voters)
    }

    /// Permanently removes a node; its ID cannot be reused. Returns the resulting voters. This operation is idempotent.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if `id` is not a member or the cluster would lose its
    /// quorum. After [`Reason::AuditCopyPending`](crate::Reason::AuditCopyPending), repeat the call.
    pub async fn remove_node(&self, id: u64) -> Result<Vec<u64>, Error> {
        let message = pb::RemoveNodeRequest { id };
        let response = self.cluster.call_admin(RetryPolicy::Idempotent, message).await?;
        Ok(response.voters)
    }

    /// Makes the given members the voters, and all other members standbys. Returns the resulting voters. This operation
    /// is idempotent: if it is interrupted, repeat it to finish, or pass the former voters to go back.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected below cluster version 5, during a join, and unless all
    /// of `voters` are unsealed, caught up and able to write.
    pub async fn set_voters(&self, voters: &[u64]) -> Result<Vec<u64>, Error> {
        let message = pb::SetVotersRequest { voters: voters.iter().map(|&id| pb::Voter { id }).collect() };
        let response = self.cluster.call_admin(RetryPolicy::Idempotent, message).await?;
        Ok(response.voters)
    }

    /// Transfers leadership to the voter `id`, or to the most up-to-date voter if `id` is `None`. Returns the new
    /// leader.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if no such voter can become leader.
    pub async fn transfer_leader(&self, id: Option<u64>) -> Result<u64, Error> {
        // Without a target, a retry would transfer leadership again.
        let repeat = if id.is_some() { RetryPolicy::Idempotent } else { RetryPolicy::Never };
        let response = self.cluster.call_admin(repeat, pb::TransferLeaderRequest { id }).await?;
        Ok(response.leader)
    }

    /// Returns the cluster version and the software version of each member.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn upgrade_status(&self) -> Result<UpgradeStatus, Error> {
        upgrade(self.cluster.call_admin(RetryPolicy::Read, pb::UpgradeStatusRequest {}).await?)
    }

    /// Holds the cluster version until [`Self::finalize_upgrade`] is called. This operation is idempotent.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected while the cluster version is 1.
    pub async fn hold_upgrade(&self) -> Result<UpgradeStatus, Error> {
        upgrade(self.cluster.call_admin(RetryPolicy::Idempotent, pb::HoldUpgradeRequest {}).await?)
    }

    /// Raises the cluster version to the highest version supported by at least one member. This operation is
    /// idempotent.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if a member is unreachable or does not support that
    /// version.
    pub async fn finalize_upgrade(&self) -> Result<UpgradeStatus, Error> {
        upgrade(self.cluster.call_admin(RetryPolicy::Idempotent, pb::FinalizeUpgradeRequest {}).await?)
    }

    /// Undoes the upgrade that raised the cluster version to `level`, so that members can be downgraded to the previous
    /// release. This operation is idempotent. If it is repeated, it waits for members whose files still use that
    /// version.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if stored data requires that version or a member is
    /// unreachable.
    pub async fn revert_upgrade(&self, level: u32) -> Result<UpgradeStatus, Error> {
        upgrade(self.cluster.call_admin(RetryPolicy::Idempotent, pb::RevertUpgradeRequest { level }).await?)
    }

    /// Reports which members' files may still contain the material of a destroyed key. `key_id` is a key ID or ARN. If
    /// `compact` is true, the members first rewrite their files to purge everything that was removed from the state.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn shred_status(&self, key_id: &str, compact: bool) -> Result<ShredStatus, Error> {
        let message = pb::ShredStatusRequest { key_id: key_id.to_owned(), compact };
        let repeat = if compact { RetryPolicy::Idempotent } else { RetryPolicy::Read };
        let response = self.cluster.call_admin(repeat, message).await?;
        let pb::ShredStatusResponse { key_id, destroyed_ms, destroyed_index, deletion_ms, gone, nodes } = response;
        let nodes = nodes.into_iter().map(node_remains).collect::<Result<_, _>>()?;
        Ok(ShredStatus { key_id, destroyed_ms, destroyed_index, deletion_ms, gone, nodes })
    }

    /// Lists the cluster's quotas.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn quotas(&self) -> Result<Vec<Quota>, Error> {
        let response = self.cluster.call_admin(RetryPolicy::Read, pb::ListQuotasRequest {}).await?;
        Ok(response.quotas.into_iter().map(quota).collect())
    }

    /// Lists the cluster's quotas, each with its usage if the cluster reports one. For a per-account quota, this is the
    /// usage of the largest account.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn quotas_with_usage(&self) -> Result<Vec<(Quota, Option<u64>)>, Error> {
        let response = self.cluster.call_admin(RetryPolicy::Read, pb::ListQuotasRequest {}).await?;
        let with_usage = |listed: pb::Quota| {
            let used = listed.used;
            (quota(listed), used)
        };
        Ok(response.quotas.into_iter().map(with_usage).collect())
    }

    /// Sets a quota. This operation is idempotent.
    ///
    /// Existing resources that exceed the new value are retained, with one exception: when a secret gets a new version,
    /// its unlabeled versions are pruned to fit the quota.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if the quota does not exist or the value is out of
    /// range.
    pub async fn set_quota(&self, name: &str, value: u64) -> Result<Quota, Error> {
        let message = pb::SetQuotaRequest { name: name.to_owned(), value };
        let response = self.cluster.call_admin(RetryPolicy::Idempotent, message).await?;
        response.quota.map(quota).ok_or(Error::Incomplete("quota"))
    }

    /// Moves the cluster's time back to the present if a wrong clock has left it in the future. Returns how far it was
    /// moved, which is zero if it needed no repair.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if the nodes' clocks disagree or are behind this
    /// machine's, or if the cluster version is below 4.
    pub async fn repair_time(&self) -> Result<Duration, Error> {
        let caller_time_ms = u64::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or_default();
        let response =
            self.cluster.call_admin(RetryPolicy::Idempotent, pb::RepairTimeRequest { caller_time_ms }).await?;
        Ok(Duration::from_millis(response.moved_back_ms))
    }
}

fn upgrade(response: pb::UpgradeStatusResponse) -> Result<UpgradeStatus, Error> {
    let pb::UpgradeStatusResponse { level, held, rises_in_ms, nodes } = response;
    let nodes = nodes.into_iter().map(node_levels).collect::<Result<_, _>>()?;
    Ok(UpgradeStatus { level, held, rises_in: rises_in_ms.map(Duration::from_millis), nodes })
}

fn node_levels(node: pb::NodeLevels) -> Result<NodeLevels, Error> {
    use pb::node_levels::Result as Wire;
    let result = match node.result.ok_or(Error::Incomplete("node result"))? {
        Wire::Levels(pb::KnownLevels { version, oldest, newest, in_files }) => {
            Ok(KnownLevels { version, oldest, newest, in_files })
        }
        Wire::Error(error) => Err(error),
    };
    Ok(NodeLevels { id: node.id, result })
}

fn quota(quota: pb::Quota) -> Quota {
    let pb::Quota { name, description, value, default_value, lowest, highest, used: _ } = quota;
    Quota { name, description, value, default: default_value, lowest, highest }
}

fn node_remains(node: pb::NodeRemains) -> Result<NodeRemains, Error> {
    use pb::node_remains::Result as Wire;
    let result = match node.result.ok_or(Error::Incomplete("node result"))? {
        Wire::Remains(pb::KeyRemains { log, checkpoints, snapshot, set_aside }) => {
            Ok(KeyRemains { log, checkpoints, snapshot, set_aside })
        }
        Wire::Unknown(why) => Err(why),
    };
    Ok(NodeRemains { id: node.id, result })
}

fn node_status(node: pb::NodeStatus) -> NodeStatus {
    let facts = node.facts.map(|facts| NodeFacts {
        role: facts.role(),
        term: facts.term,
        last_log: facts.last_log,
        committed: facts.committed,
        applied: facts.applied,
        checkpoint: facts.checkpoint,
        leader: facts.leader,
        sealed: facts.sealed,
        version: facts.version,
    });
    NodeStatus { id: node.id, address: node.address, facts }
}

fn node_checkpoint(node: pb::NodeCheckpoint) -> Result<NodeCheckpoint, Error> {
    use pb::node_checkpoint::Result as Wire;
    let result = match node.result.ok_or(Error::Incomplete("node result"))? {
        Wire::Checkpoint(checkpoint) => Ok(checkpoint),
        Wire::Error(error) => Err(error),
    };
    Ok(NodeCheckpoint { id: node.id, result })
}

fn node_trail(node: pb::NodeTrail) -> NodeTrail {
    let fault = |pb::TrailFault { sequence, after_ms, what }| TrailFault { sequence, after_ms, what };
    let chain = |pb::TrailChain { node, first, last, anchors, fault: found }| TrailChain {
        node,
        first,
        last,
        anchors,
        fault: found.map(fault),
    };
    let chains = node.chains.into_iter().map(chain).collect();
    NodeTrail { id: node.id, result: if node.error.is_empty() { Ok(chains) } else { Err(node.error) } }
}

fn node_digest(node: pb::NodeDigest) -> Result<NodeDigest, Error> {
    use pb::node_digest::Result as Wire;
    let result = match node.result.ok_or(Error::Incomplete("node result"))? {
        Wire::State(state) => Ok((state.applied, state.digest)),
        Wire::Error(error) => Err(error),
    };
    Ok(NodeDigest { id: node.id, result })
}
