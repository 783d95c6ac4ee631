//! Raft's invariants, checked whenever a node's state changes.
//!
//! In openraft, a term is a number together with the candidate's ID, and a higher ID supersedes a lower one under the
//! same number. "One leader per term" therefore means that no such pair leads twice, for example after a restart, and
//! that the entries of different leaders never interleave in the committed log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;

use super::scenario::Nodes;
use crate::Replica;
use crate::base::raft::type_config::{LeaderId, LogId, Metrics};

/// What all nodes of one epoch have reported so far.
#[derive(Clone, Default)]
pub(super) struct Invariants(Arc<Mutex<Observed>>);

#[derive(Default)]
struct Observed {
    leaders: BTreeSet<LeaderId>,
    applied: BTreeMap<u64, LeaderId>,
    newest_membership: Option<LogId>,
    /// The nodes that may vote in any newer membership, if that is restricted.
    allowed_voters: Option<Nodes>,
}

impl Invariants {
    pub(super) fn restrict_voters(&self, nodes: &Nodes) {
        self.0.lock().allowed_voters = Some(nodes.clone());
    }

    pub(super) async fn watch(self, replica: Replica) {
        let mut changes = replica.inner.handles.raft.metrics();
        let mut led = None;
        while changes.changed().await.is_ok() {
            let metrics = changes.borrow_watched();
            let mut observed = self.0.lock();
            let term = metrics.vote.leader_id;
            // The metrics show the last synced vote, which can lag behind the role.
            let leads = metrics.state == ServerState::Leader && metrics.vote.committed && term.node_id == metrics.id;
            if leads && led.replace(term) != Some(term) {
                observed.elected(term, &metrics);
            }
            metrics.last_applied.into_iter().for_each(|id| observed.applied(id));
            observed.membership(&metrics);
        }
        panic!("node {} failed: {}", replica.id(), replica.failed().await);
    }
}

impl Observed {
    fn elected(&mut self, leader: LeaderId, metrics: &Metrics) {
        if self.leaders.iter().any(|other| other.term == leader.term) {
            tracing::info!("a term number has a second leader");
        }
        if metrics.membership_config.membership().get_joint_config().len() > 1 {
            tracing::info!("elected under a joint membership");
        }
        assert!(self.leaders.insert(leader), "one leader per term: {leader} leads twice");
    }

    fn membership(&mut self, metrics: &Metrics) {
        let membership = &metrics.membership_config;
        if *membership.log_id() <= self.newest_membership {
            return;
        }
        self.newest_membership = *membership.log_id();
        let Some(allowed) = &self.allowed_voters else { return };
        for id in membership.voter_ids() {
            assert!(allowed.contains(&id.0), "standbys: node {id} was promoted without a request");
        }
    }

    fn applied(&mut self, LogId { leader_id, index }: LogId) {
        let follows = self.applied.range(..=index).next_back().is_none_or(|(_, earlier)| *earlier <= leader_id);
        let precedes = self.applied.range(index..).next().is_none_or(|(_, later)| leader_id <= *later);
        assert!(follows && precedes, "one leader per term: entry {index} of {leader_id} contradicts another node");
        self.applied.insert(index, leader_id);
    }
}
