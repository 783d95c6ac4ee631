//! A read-only view of Raft: the leader, the membership, and whether Raft is still running.

use std::collections::{BTreeMap, BTreeSet};

use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use types::NodeId;

use crate::base::raft::type_config::{Config, Member, Metrics, Node, Raft, ServerMetrics};
use crate::base::raft::wire;

/// What Raft last published about itself. It can lag slightly behind Raft's own state.
#[derive(Clone)]
pub(crate) struct RaftView {
    /// On a follower, this changes with every message from the leader. See [`RaftPosition`].
    pub(crate) server: ServerMetrics,
    metrics: WatchReceiverOf<Config, Metrics>,
}

/// A node's vote, role, leader and membership at one moment.
#[derive(PartialEq)]
pub(crate) struct RaftPosition(RaftServerMetrics<Config>);

impl RaftPosition {
    pub(crate) fn of(server: &ServerMetrics) -> Self {
        let mut metrics = RaftServerMetrics::clone(&server.borrow_watched());
        metrics.last_leader_contact = None;
        Self(metrics)
    }

    /// Waits until the position differs from this one. Returns `None` if Raft has stopped.
    pub(crate) async fn changed(&self, server: &mut ServerMetrics) -> Option<()> {
        while Self::of(server) == *self {
            server.changed().await.ok()?;
        }
        Some(())
    }
}

impl RaftView {
    pub(crate) fn new(raft: &Raft) -> Self {
        Self { server: raft.server_metrics(), metrics: raft.metrics() }
    }

    pub(crate) fn has_stopped(&self) -> bool {
        self.metrics.borrow_watched().running_state.is_err()
    }

    /// Resolves when Raft has stopped.
    pub(crate) async fn stopped(&self) {
        // The server metrics channel closes when Raft stops, and is updated less often than the full metrics.
        let mut server = self.server.clone();
        while !self.has_stopped() && server.changed().await.is_ok() {}
    }

    /// Returns the leader known to this node.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.server.borrow_watched().current_leader
    }

    /// Runs a call to `leader`. Returns `None` as soon as another node is known to lead, because a partitioned leader
    /// would not respond until the call times out.
    pub(crate) async fn unless_replaced<T>(&self, leader: NodeId, call: impl Future<Output = T>) -> Option<T> {
        let mut server = self.server.clone();
        let replaced =
            async { while self.leader().is_none_or(|current| current == leader) && server.changed().await.is_ok() {} };
        tokio::select! {
            biased;
            response = call => Some(response),
            () = replaced => None,
        }
    }

    pub(crate) fn members(&self) -> BTreeMap<NodeId, Member> {
        let server = self.server.borrow_watched();
        server.membership_config.nodes().map(|(id, node)| (*id, node.member.clone())).collect()
    }

    /// Returns whether node `id` may send proposals and cluster commands. This is allowed if it is a member, or if this
    /// node has no membership yet.
    pub(crate) fn accepts_commands_from(&self, id: NodeId) -> bool {
        let server = self.server.borrow_watched();
        server.membership_config.get_node(&id).is_some() || server.membership_config.nodes().next().is_none()
    }

    /// Returns whether node `id` was removed. Uses only the committed membership, which cannot be rolled back.
    pub(crate) fn is_removed(&self, id: NodeId) -> bool {
        let server = self.server.borrow_watched();
        server.committed_membership_config.nodes().any(|(_, node)| node.removed.contains(&id))
    }

    pub(crate) fn removed(&self) -> BTreeSet<NodeId> {
        wire::removed_ids(self.server.borrow_watched().membership_config.membership())
    }

    pub(crate) fn node(&self, id: NodeId) -> Option<Node> {
        self.server.borrow_watched().membership_config.get_node(&id).cloned()
    }

    pub(crate) fn voters(&self) -> BTreeSet<NodeId> {
        self.server.borrow_watched().membership_config.voter_ids().collect()
    }

    pub(crate) fn is_voter(&self, id: NodeId) -> bool {
        let server = self.server.borrow_watched();
        server.membership_config.membership().get_joint_config().iter().any(|voters| voters.contains(&id))
    }

    /// Returns whether a node other than `id` is a voter. A leader need not be one: it can be elected while the entry
    /// that demotes it is uncommitted, and then keeps leading.
    pub(crate) fn has_voter_besides(&self, id: NodeId) -> bool {
        self.server.borrow_watched().membership_config.voter_ids().any(|voter| voter != id)
    }

    /// Returns two sets during a joint change, and otherwise one.
    pub(crate) fn voter_sets(&self) -> Vec<BTreeSet<NodeId>> {
        self.server.borrow_watched().membership_config.membership().get_joint_config().clone()
    }
}
