//! A node's status and its wire encoding.

use std::time::Duration;

use proto::raft::v1 as pb;
use types::{NodeId, Timestamp};

use crate::base::data_dir::level::LevelReport;
use crate::base::data_dir::node_file::DataId;
use crate::base::raft::digests::HourlyDigest;
use crate::base::raft::wire::{Malformed, data_to, nonzero_node_id};

/// Timeout for lightweight peer RPCs.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// A node's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower,
    Candidate,
    /// Replicates the log but does not vote.
    Learner,
}

/// A node's view of its own status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalStatus {
    pub role: Role,
    /// The Raft term.
    pub term: u64,
    /// The index of the last log entry.
    pub last_log: u64,
    /// The last index known to be committed.
    pub committed: u64,
    /// The last applied index.
    pub applied: u64,
    /// The highest applied timestamp, or zero if it is unknown.
    pub log_time: Timestamp,
    /// The index of the last checkpoint.
    pub checkpoint: u64,
    /// The known leader, or `None` without a quorum.
    pub leader: Option<NodeId>,
    /// See [`Replica::has_quorum`](crate::Replica::has_quorum).
    pub quorum: bool,
    pub levels: LevelReport,
    /// The latest state digest, for comparison with other members.
    pub digest: Option<HourlyDigest>,
}

/// A peer's self-reported status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The peer's own [`Replica::status`](crate::Replica::status).
    pub status: LocalStatus,
    pub version: String,
    /// Whether the peer is waiting to be unsealed. If so, `status` is meaningless.
    pub sealed: bool,
}

pub(crate) fn status_to(status: &LocalStatus, version: &str, data: DataId) -> pb::LocalStatusResponse {
    use proto::cluster::v1::Role as Wire;
    let role = match status.role {
        Role::Leader => Wire::Leader,
        Role::Follower => Wire::Follower,
        Role::Candidate => Wire::Candidate,
        Role::Learner => Wire::Learner,
    };
    let mut response = pb::LocalStatusResponse {
        role: role.into(),
        term: status.term,
        last_log: status.last_log,
        committed: status.committed,
        applied: status.applied,
        log_time_ms: status.log_time.as_millis(),
        sealed: false,
        version: version.to_owned(),
        checkpoint: status.checkpoint,
        leader: status.leader.map_or(0, |id| id.0),
        data: data_to(Some(data)),
        stopping: false,
        quorum: status.quorum,
        ..Default::default()
    };
    status.levels.write(&mut response);
    if let Some(digest) = status.digest {
        digest.write(&mut response);
    }
    response
}

pub(crate) fn status_from(response: pb::LocalStatusResponse) -> Result<PeerStatus, Malformed> {
    use proto::cluster::v1::Role as Wire;
    let role = match Wire::try_from(response.role) {
        // A sealed node has no role. This placeholder is never displayed.
        _ if response.sealed => Role::Learner,
        Ok(Wire::Leader) => Role::Leader,
        Ok(Wire::Follower) => Role::Follower,
        Ok(Wire::Candidate) => Role::Candidate,
        Ok(Wire::Learner) => Role::Learner,
        Ok(Wire::Unspecified) | Err(_) => return Err(Malformed("the status response has no role")),
    };
    let status = LocalStatus {
        role,
        term: response.term,
        last_log: response.last_log,
        committed: response.committed,
        applied: response.applied,
        log_time: Timestamp::from_millis(response.log_time_ms),
        checkpoint: response.checkpoint,
        leader: nonzero_node_id(response.leader),
        quorum: response.quorum,
        levels: LevelReport::read(&response),
        digest: HourlyDigest::read(&response),
    };
    Ok(PeerStatus { status, version: response.version, sealed: response.sealed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_round_trips() {
        for (role, leader) in [
            (Role::Leader, Some(NodeId(2))),
            (Role::Follower, Some(NodeId(1))),
            (Role::Candidate, None),
            (Role::Learner, None),
        ] {
            let quorum = leader.is_some();
            let levels = LevelReport::read(&pb::LocalStatusResponse { newest_level: 3, ..Default::default() });
            let last_log = 9;
            let committed = 8;
            let applied = 8;
            let checkpoint = 5;
            let digest = quorum.then_some(HourlyDigest { index: 4, digest: [3; 32] });
            let status = LocalStatus {
                role,
                term: 7,
                last_log,
                committed,
                applied,
                log_time: Timestamp::from_millis(6),
                checkpoint,
                leader,
                quorum,
                levels,
                digest,
            };
            let received = status_from(status_to(&status, "1.2.3", DataId([9; 16]))).unwrap();
            assert_eq!(received, PeerStatus { status, version: "1.2.3".to_owned(), sealed: false });
        }
        assert!(status_from(pb::LocalStatusResponse::default()).is_err());
    }
}
