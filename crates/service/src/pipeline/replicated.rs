//! The replicated state as the use cases see it: the part of consensus that they need.

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus::{NoQuorum, Proposal, ProposeError, Published, Receipt, Replica, Role, StaleState};
use futures_util::future::BoxFuture;
use types::{NodeId, Timestamp};

/// A state that many nodes keep.
pub(crate) trait Replicated: Send + Sync {
    /// The state as this node has it now, which may be behind.
    fn local_state(&self) -> Arc<Published>;

    /// The members of the cluster. The default knows only those whose start is recorded in the state.
    fn member_ids(&self) -> Vec<NodeId> {
        self.local_state().state.nodes().collect()
    }

    /// The term in which this node leads, as far as it knows; `None` if another one does.
    fn leading_term(&self) -> Option<u64>;

    /// A state that holds every write acknowledged before this call, on any node.
    fn read_barrier(&self, deadline: Instant) -> impl Future<Output = Result<Arc<Published>, NoQuorum>> + Send;

    /// A state that holds every change of identity, policy and keys acknowledged before this call, and every other
    /// write acknowledged `max_age` before it.
    fn read_stale(
        &self,
        max_age: Duration,
        deadline: Instant,
    ) -> impl Future<Output = Result<StaleState, NoQuorum>> + Send;

    /// The time upon which the clocks of a quorum agree with this node's, if it leads.
    fn agreed_time(&self) -> impl Future<Output = Option<Timestamp>> + Send;

    /// Proposes a command and waits for its outcome.
    fn propose(
        &self,
        proposal: Proposal,
        deadline: Instant,
    ) -> impl Future<Output = Result<Receipt, ProposeError>> + Send;
}

/// [`Replicated::member_ids`] as a trait object.
pub(crate) trait Members: Sync {
    fn ids(&self) -> Vec<NodeId>;
}

impl<R: Replicated> Members for R {
    fn ids(&self) -> Vec<NodeId> {
        self.member_ids()
    }
}

/// Proposes commands. It lives as long as the node, and need not know the type of the replicated state.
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

    fn member_ids(&self) -> Vec<NodeId> {
        self.members().into_keys().collect()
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

    fn agreed_time(&self) -> impl Future<Output = Option<Timestamp>> + Send {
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
