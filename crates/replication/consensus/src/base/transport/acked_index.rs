//! Tracks the highest log entry that each follower has acknowledged to this leader in the current Raft term.
//!
//! A follower whose log ends before that entry has lost synced entries, typically because its data directory was
//! restored from a stale copy. openraft treats a response from such a follower as a broken invariant and either panics
//! or continues with inconsistent replication progress. The response is therefore withheld from openraft, the directory
//! is marked as reverted in the replicated state, and the follower's messages are rejected from then on.
//!
//! # Correctness
//! Responses on different streams can be reordered. A conflict therefore proves a rollback only if the entry was
//! acknowledged before the stream was opened, or on the same stream. A conflict with any other acknowledged entry is
//! just withheld from openraft, which retries the request.

use std::collections::HashMap;
use std::sync::Arc;

use openraft::raft::{AppendError, AppendResult};
use parking_lot::Mutex;
use types::NodeId;

use crate::base::data_dir::node_file::DataId;
use crate::base::raft::type_config::{Config, LeaderId, LogId};
use crate::base::transport::client::Peers;

#[derive(Clone, Copy)]
struct Highest {
    leader: LeaderId,
    log_id: LogId,
}

/// The highest acknowledged log ID of each follower. Acknowledgements from earlier Raft terms are ignored.
#[derive(Default)]
pub(crate) struct Acknowledged(Mutex<HashMap<NodeId, Highest>>);

impl Acknowledged {
    /// Returns the highest index that `follower` has acknowledged to `leader`.
    pub(crate) fn index(&self, follower: NodeId, leader: LeaderId) -> Option<u64> {
        let highest = self.0.lock();
        highest.get(&follower).filter(|highest| highest.leader == leader).map(|highest| highest.log_id.index)
    }

    pub(crate) fn record(&self, follower: NodeId, leader: LeaderId, log_id: LogId) {
        let mut highest = self.0.lock();
        let known = highest.entry(follower).or_insert(Highest { leader, log_id });
        if known.leader < leader || (known.leader == leader && known.log_id < log_id) {
            *known = Highest { leader, log_id };
        }
    }
}

/// Checks the responses on one append stream.
pub(crate) struct AppendResponseFilter {
    peers: Arc<Peers>,
    follower: NodeId,
    /// The data directory ID that the follower reported on this stream, if any.
    data: Option<DataId>,
    leader: LeaderId,
    /// The highest index acknowledged on this stream or before it was opened.
    floor: Option<u64>,
}

/// Why a response must be withheld from openraft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Withheld {
    #[error("the follower's log is missing entries that it acknowledged")]
    Reverted,
    /// The response may have been reordered with a later one.
    #[error("the follower's response contradicts a later one")]
    Reordered,
}

impl AppendResponseFilter {
    pub(crate) fn new(peers: Arc<Peers>, follower: NodeId, leader: LeaderId) -> Self {
        let floor = peers.acknowledged.index(follower, leader);
        Self { peers, follower, data: None, leader, floor }
    }

    pub(crate) fn with_data_dir(self, data: Option<DataId>) -> Self {
        Self { data, ..self }
    }

    /// Records the next response and returns it, unless it must be withheld.
    pub(crate) fn check_response(&mut self, response: AppendResult<Config>) -> Result<AppendResult<Config>, Withheld> {
        match &response {
            Ok(Some(log_id)) => {
                self.floor = self.floor.max(Some(log_id.index));
                self.peers.acknowledged.record(self.follower, self.leader, *log_id);
            }
            Err(AppendError::Conflict { log_id, .. }) => self.check_conflict(log_id.index)?,
            Ok(None) | Err(AppendError::HigherVote(_)) => {}
        }
        Ok(response)
    }

    /// Checks a log conflict that the follower reported at index `at`.
    pub(crate) fn check_conflict(&self, at: u64) -> Result<(), Withheld> {
        if Some(at) <= self.floor {
            if let Some(data) = self.data {
                self.peers.boots.mark_reverted(self.follower, data);
            }
            return Err(Withheld::Reverted);
        }
        if Some(at) <= self.peers.acknowledged.index(self.follower, self.leader) {
            return Err(Withheld::Reordered);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acks_to_earlier_leader_are_ignored() {
        let leader = |term, node| LeaderId { term, node_id: NodeId(node) };
        let id = |term, index| LogId::new(leader(term, 1), index);
        let acknowledged = Acknowledged::default();
        let follower = NodeId(2);
        let first = leader(3, 1);
        let second = leader(5, 1);
        assert_eq!(acknowledged.index(follower, first), None);
        acknowledged.record(follower, first, id(3, 10));
        acknowledged.record(follower, first, id(3, 8));
        assert_eq!(acknowledged.index(follower, first), Some(10));
        assert_eq!(acknowledged.index(NodeId(3), first), None);
        acknowledged.record(follower, second, id(5, 4));
        assert_eq!((acknowledged.index(follower, first), acknowledged.index(follower, second)), (None, Some(4)));
        acknowledged.record(follower, first, id(3, 20));
        assert_eq!(acknowledged.index(follower, second), Some(4));
    }
}
