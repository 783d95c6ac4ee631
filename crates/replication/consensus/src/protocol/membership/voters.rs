//! Changes which members vote, for example to switch to a standby site.
//!
//! The leader swaps one pair of nodes at a time, and leaves its own demotion to its successor: {1,2,3}, {1,2,4},
//! {1,4,5}, transfer, {4,5,6}. Every step is a valid cluster and follows from the membership alone, so nothing is stored,
//! and a repeated request continues an interrupted one.
//!
//! Roles live only in the Raft membership. A standby is any learner without a join in progress, and commits and reads
//! never wait for one.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use proto::raft::v1 as pb;
use proto::raft::v1::change_membership_request::Change;
use tokio::time::{Instant, sleep, timeout};
use types::{NodeId, limits};

use crate::base::raft::type_config::Node;
use crate::protocol::membership::change::{MembershipChanges, MembershipError, change_with_retry};
use crate::protocol::membership::leader_transfer::Readiness;

/// Timeout for all steps. It is shorter than the client's, so the client gets a progress report.
const TIMEOUT: Duration = Duration::from_secs(45);
/// How long a future voter has to respond and to sync the log before each step.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

impl MembershipChanges {
    /// Makes `target` the set of voters, following the leadership as it moves.
    pub(crate) async fn set_voters(&self, target: &BTreeSet<NodeId>) -> Result<BTreeSet<NodeId>, MembershipError> {
        let changed = async {
            loop {
                match self.try_set_voters(target).await {
                    Err(MembershipError::NoLeader | MembershipError::Unconfirmed(_)) => {}
                    result => return result,
                }
                sleep(limits::LEADER_RETRY_DELAY).await;
            }
        };
        timeout(TIMEOUT, changed).await.map_err(|_| unfinished())?
    }

    async fn try_set_voters(&self, target: &BTreeSet<NodeId>) -> Result<BTreeSet<NodeId>, MembershipError> {
        let leader = self.view.leader().ok_or(MembershipError::NoLeader)?;
        if leader == self.id {
            return Box::pin(self.set_voters_here(target)).await;
        }
        let change = Change::Voters(pb::VoterSet { ids: target.iter().map(|id| id.0).collect() });
        let forwarded = Box::pin(self.forward_membership_change(leader, self.id, change));
        self.view.unless_replaced(leader, forwarded).await.ok_or(MembershipError::NoLeader)?
    }

    /// Performs this leader's steps. Returns [`MembershipError::NoLeader`] if the rest is up to another leader.
    pub(crate) async fn set_voters_here(&self, target: &BTreeSet<NodeId>) -> Result<BTreeSet<NodeId>, MembershipError> {
        if target.is_empty() {
            return Err(MembershipError::NotAllowed("a cluster needs at least one voter".to_owned()));
        }
        timeout(TIMEOUT, Box::pin(self.swap_until(target))).await.map_err(|_| unfinished())?
    }

    async fn swap_until(&self, target: &BTreeSet<NodeId>) -> Result<BTreeSet<NodeId>, MembershipError> {
        let _turn = self.changing.lock().await;
        loop {
            // This entry completes an abandoned joint change, and shows which nodes can write.
            let probe = change_with_retry(|| self.raft.change_membership(swap(None, None), true)).await?;
            let voters = self.view.voters();
            if voters == *target {
                return Ok(voters);
            }
            self.ensure_no_join(target)?;
            for ready in join_all(target.iter().map(|id| self.ensure_can_vote(*id, probe))).await {
                ready?;
            }
            let promoted = target.difference(&voters).next().copied();
            // Failed voters leave first, so that every step keeps a quorum.
            let leaving = voters.difference(target).copied().filter(|id| *id != self.id);
            let demoted = leaving.min_by_key(|id| self.synced_index(*id));
            // Only this node is left to demote, and it has a successor.
            if demoted.is_none() && voters.len() >= target.len().max(2) {
                if let Err(error) = Box::pin(self.transfers.hand_over(None)).await {
                    tracing::warn!(%error, "cannot transfer leadership to one of the new voters yet");
                }
                return Err(MembershipError::NoLeader);
            }
            change_with_retry(|| self.raft.change_membership(swap(promoted, demoted), true)).await?;
        }
    }

    /// Rejects a change during a join, or one that contradicts the role in an unused replacement token.
    fn ensure_no_join(&self, target: &BTreeSet<NodeId>) -> Result<(), MembershipError> {
        let published = self.publisher.current();
        for join in published.state.joins() {
            let id = join.node;
            let changes_role = join.replaces.is_some_and(|old| target.contains(&old) == join.standby);
            if join.stage.is_in_progress() || changes_role && join.is_pending(self.clock.settled()) {
                return Err(self.refusal(&format!(
                    "node {id} has not finished joining. Wait for it, or cancel its join with `conclave cluster \
                     join-token revoke {id}`"
                )));
            }
        }
        Ok(())
    }

    /// Waits until a member could lead and has synced the log up to `index`.
    async fn ensure_can_vote(&self, id: NodeId, index: u64) -> Result<(), MembershipError> {
        if self.view.node(id).is_none() {
            return Err(self.refusal(&format!("node {id} is not a member. See `conclave cluster status`")));
        }
        let deadline = Instant::now() + READY_TIMEOUT;
        loop {
            let readiness = if id == self.id { Readiness::Ready } else { self.transfers.readiness(id).await };
            if self.view.leader() != Some(self.id) {
                return Err(MembershipError::NoLeader);
            }
            if readiness == Readiness::Ready && self.synced_index(id) >= Some(index) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let obstacle = readiness.obstacle();
                return Err(self.refusal(&format!("node {id} cannot vote: {obstacle}. See `conclave cluster health`")));
            }
            sleep(limits::LEADER_RETRY_DELAY).await;
        }
    }

    /// Returns the last log index that a member has acknowledged to this leader.
    fn synced_index(&self, id: NodeId) -> Option<u64> {
        let metrics = self.raft.metrics();
        let matched = *metrics.borrow_watched().replication.as_ref()?.get(&id)?;
        matched.map(|last| last.index)
    }

    /// Adds the current voters to `reason`, because earlier steps may have changed them.
    fn refusal(&self, reason: &str) -> MembershipError {
        let voters: Vec<String> = self.view.voters().iter().map(ToString::to_string).collect();
        MembershipError::NotAllowed(format!("{reason}. Current voters: {}", voters.join(", ")))
    }
}

/// Returns one change that promotes a learner and demotes a voter.
pub(super) fn swap(promoted: Option<NodeId>, demoted: Option<NodeId>) -> ChangeMembers<NodeId, Node> {
    ChangeMembers::Batch(vec![
        ChangeMembers::AddVoterIds(promoted.into_iter().collect()),
        ChangeMembers::RemoveVoters(demoted.into_iter().collect()),
    ])
}

fn unfinished() -> MembershipError {
    MembershipError::Unfinished(format!(
        "the change of voters did not finish within {} s. Check `conclave cluster status`, and run the command again \
         to continue. If the quorum is permanently lost, see `conclave cluster recover --help`",
        TIMEOUT.as_secs()
    ))
}
