//! The interface to consensus that the API operations depend on.

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus::{
    NoQuorum, PeerError, Proposal, ProposeError, Published, Receipt, Replica, Role, Roster, StaleState, StorageStatus,
};
use futures_util::future::BoxFuture;
use proto::raft::v1::{LocalWatchersRequest, LocalWatchersResponse, RelayWorkerRequest, RelayWorkerResponse};
use types::{NodeId, Timestamp};

/// Each member's watchers of a secret, or `None` if its release cannot list them.
pub(crate) type MemberWatchers = BoxFuture<'static, Vec<(NodeId, Result<Option<LocalWatchersResponse>, PeerError>)>>;

/// A replicated state machine.
pub(crate) trait Replicated: Send + Sync {
    /// Returns this node's current state, which may be stale.
    fn local_state(&self) -> Arc<Published>;

    /// Waits until this node has applied the entry at `index`. It may return early, as the default implementation does.
    fn wait_for_entry(&self, _index: u64) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Returns the cluster's members. The default implementation returns only nodes whose startup is recorded in the
    /// state.
    fn member_ids(&self) -> Vec<NodeId> {
        self.local_state().state.nodes().collect()
    }

    /// Returns the membership. The default implementation treats every member as a voter without addresses.
    fn member_roster(&self) -> Roster {
        let ids = self.member_ids();
        Roster {
            members: ids.iter().map(|id| (*id, consensus::Member::default())).collect(),
            highest_id: ids.iter().max().map_or(0, |id| id.0),
            voters: ids.into_iter().collect(),
        }
    }

    /// Returns whether this node sees another history of its cluster, after a restore or a recovery.
    fn sees_other_history(&self) -> bool {
        false
    }

    /// Returns a recent count of the stored bytes. The default implementation has counted nothing yet.
    fn storage_status(&self) -> StorageStatus {
        StorageStatus::default()
    }

    /// Asks the other members for their watchers, and adds this node's `own`. The default implementation has no peers.
    fn member_watchers(&self, _request: LocalWatchersRequest, own: LocalWatchersResponse) -> MemberWatchers {
        Box::pin(std::future::ready(vec![(NodeId(1), Ok(Some(own)))]))
    }

    /// Passes a worker's request to the leader, if that is another node and responds within `timeout`.
    fn relay_worker(
        &self,
        _request: RelayWorkerRequest,
        _timeout: Duration,
    ) -> impl Future<Output = Option<RelayWorkerResponse>> + Send {
        std::future::ready(None)
    }

    /// Returns the Raft term if this node believes that it is the leader.
    fn leading_term(&self) -> Option<u64>;

    /// Returns a state that includes every write acknowledged on any node before this call.
    fn read_barrier(&self, deadline: Instant) -> impl Future<Output = Result<Arc<Published>, NoQuorum>> + Send;

    /// Returns a state that includes every identity, policy and key change acknowledged before this call, and every
    /// other write acknowledged at least `max_age` before it.
    fn read_stale(
        &self,
        max_age: Duration,
        deadline: Instant,
    ) -> impl Future<Output = Result<StaleState, NoQuorum>> + Send;

    /// Returns the settled time if the clocks of a quorum agree with it.
    fn agreed_time(&self) -> Option<Timestamp>;

    /// Proposes a command and waits for its outcome.
    fn propose(
        &self,
        proposal: Proposal,
        deadline: Instant,
    ) -> impl Future<Output = Result<Receipt, ProposeError>> + Send;
}

/// The methods of [`Replicated`] that describe the members, as a trait object.
pub(crate) trait Members: Sync {
    fn ids(&self) -> Vec<NodeId>;
    fn roster(&self) -> Roster;
    fn has_history_conflict(&self) -> bool;
    fn storage(&self) -> StorageStatus;
    fn watchers(&self, request: LocalWatchersRequest, own: LocalWatchersResponse) -> MemberWatchers;
}

impl<R: Replicated> Members for R {
    fn ids(&self) -> Vec<NodeId> {
        self.member_ids()
    }

    fn roster(&self) -> Roster {
        self.member_roster()
    }

    fn has_history_conflict(&self) -> bool {
        self.sees_other_history()
    }

    fn storage(&self) -> StorageStatus {
        self.storage_status()
    }

    fn watchers(&self, request: LocalWatchersRequest, own: LocalWatchersResponse) -> MemberWatchers {
        self.member_watchers(request, own)
    }
}

/// A type-erased [`Replicated::propose`] that lives as long as the node.
pub(crate) type Propose = dyn Fn(Proposal, Instant) -> BoxFuture<'static, Result<Receipt, ProposeError>> + Send + Sync;

pub(crate) fn proposer<R: Replicated + Clone + 'static>(replicated: R) -> Box<Propose> {
    Box::new(move |proposal, deadline| {
        let replicated = replicated.clone();
        Box::pin(async move { replicated.propose(proposal, deadline).await })
    })
}

impl Replicated for Replica {
    fn local_state(&self) -> Arc<Published> {
        Self::local_state(self)
    }

    fn wait_for_entry(&self, index: u64) -> impl Future<Output = ()> + Send {
        Self::wait_for_entry(self, index)
    }

    fn member_ids(&self) -> Vec<NodeId> {
        self.members().into_keys().collect()
    }

    fn member_roster(&self) -> Roster {
        Self::roster(self)
    }

    fn sees_other_history(&self) -> bool {
        self.history_conflict().is_some()
    }

    fn storage_status(&self) -> StorageStatus {
        Self::storage_status(self)
    }

    fn member_watchers(&self, request: LocalWatchersRequest, own: LocalWatchersResponse) -> MemberWatchers {
        let replica = self.clone();
        Box::pin(async move {
            let mut watchers = replica.peer_watchers(&request).await;
            watchers.push((replica.id(), Ok(Some(own))));
            watchers
        })
    }

    fn relay_worker(
        &self,
        request: RelayWorkerRequest,
        timeout: Duration,
    ) -> impl Future<Output = Option<RelayWorkerResponse>> + Send {
        Self::relay_worker(self, request, timeout)
    }

    fn leading_term(&self) -> Option<u64> {
        let status = self.status();
        (status.role == Role::Leader).then_some(status.term)
    }

    fn read_barrier(&self, deadline: Instant) -> impl Future<Output = Result<Arc<Published>, NoQuorum>> + Send {
        Self::read_barrier(self, deadline)
    }

    fn read_stale(
        &self,
        max_age: Duration,
        deadline: Instant,
    ) -> impl Future<Output = Result<StaleState, NoQuorum>> + Send {
        Self::read_stale(self, max_age, deadline)
    }

    fn agreed_time(&self) -> Option<Timestamp> {
        Self::agreed_time(self)
    }

    fn propose(
        &self,
        proposal: Proposal,
        deadline: Instant,
    ) -> impl Future<Output = Result<Receipt, ProposeError>> + Send {
        Self::propose(self, proposal, deadline)
    }
}
