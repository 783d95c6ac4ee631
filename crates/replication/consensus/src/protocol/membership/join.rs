//! The leader's side of a join: it adds each node that has redeemed a token as a learner, and promotes it once it has
//! caught up, unless it joins as a standby.
//!
//! Every step is derived from the [`Join`] record and the membership, so a new leader continues where the last one
//! stopped. A learner without a join in progress is a standby, and is left alone.
//!
//! A replacement swaps the two voters in one joint change, so the number of voters never drops. The only exception is a
//! sole voter, which has nobody to hand its leadership to: its successor is promoted first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::ChangeMembers;
use state::{AdvanceJoin, Command, Join, JoinStage};
use tasks::Ticker;
use tokio::time::Instant;
use types::{NodeId, Reason, limits};

use crate::base::raft::type_config::{Member, Node};
use crate::protocol::membership::change::{MembershipChanges, MembershipError, change_with_retry};
use crate::protocol::membership::voters::swap;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout for one step, after which the step is planned again.
const STEP_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a step waits for a learner to catch up before it checks again that the learner responds.
const CATCH_UP_WAIT: Duration = Duration::from_secs(2);
/// Minimum interval between two different problems that are recorded for one join.
const PROBLEM_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum length of a recorded problem.
const PROBLEM_BYTES: usize = 1_024;

/// A snapshot of the membership.
#[derive(Clone, Debug, Default)]
pub struct Roster {
    pub members: BTreeMap<NodeId, Member>,
    pub voters: BTreeSet<NodeId>,
    /// The highest ID of any current or removed member.
    pub highest_id: u64,
}

/// Continues membership changes while this node is the leader, until the replica is dropped.
pub(crate) async fn run(ticker: Ticker<MembershipChanges>) {
    tokio::join!(advance_joins(ticker.clone()), complete_joint_changes(ticker));
}

/// Completes a swap that a former leader or a cancelled request has abandoned. Until then, commits need two quorums.
async fn complete_joint_changes(mut ticker: Ticker<MembershipChanges>) {
    while let Some(changes) = ticker.tick(POLL_INTERVAL).await {
        if changes.view.leader() == Some(changes.id) && changes.view.voter_sets().len() > 1 {
            let _retried = tokio::time::timeout(STEP_TIMEOUT, Box::pin(changes.complete_change())).await;
        }
    }
}

/// Runs joins concurrently, so that a node that never starts delays no other.
async fn advance_joins(ticker: Ticker<MembershipChanges>) {
    let mut active = BTreeSet::new();
    let mut drivers = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(node) = drivers.next() => drop(active.remove(&node)),
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
        let Some(changes) = ticker.owner() else { return };
        if changes.view.leader() == Some(changes.id) {
            let published = changes.publisher.current();
            let joins = published.state.joins().filter(|join| join.stage.is_in_progress() && active.insert(join.node));
            drivers.extend(joins.map(|join| drive(ticker.clone(), join.node)));
        }
    }
}

/// Advances one join until it has finished or this node is no longer the leader. Returns `node`.
async fn drive(mut ticker: Ticker<MembershipChanges>, node: NodeId) -> NodeId {
    let mut reported: Option<Instant> = None;
    while let Some(changes) =
        ticker.tick(POLL_INTERVAL).await.filter(|changes| changes.view.leader() == Some(changes.id))
    {
        let join = changes.publisher.current().state.join(node).cloned();
        let Some(join) = join.filter(|join| join.stage.is_in_progress()) else { break };
        let step = tokio::time::timeout(STEP_TIMEOUT, Box::pin(changes.step(&join))).await;
        let timed_out = || MembershipError::Unfinished("no quorum has confirmed the membership change".to_owned());
        match step.unwrap_or_else(|_| Err(timed_out())) {
            Ok(stage) if stage != join.stage || join.problem.is_some() => changes.record(&join, stage, None).await,
            Ok(_) | Err(MembershipError::NoLeader) => {}
            Err(error) => {
                let problem = error.to_string();
                let problem = &problem[..problem.floor_char_boundary(PROBLEM_BYTES)];
                let is_due = reported.is_none_or(|at| at.elapsed() >= PROBLEM_INTERVAL)
                    || is_copying(problem) && !join.problem.as_deref().is_some_and(is_copying);
                if is_due && join.problem.as_deref() != Some(problem) {
                    reported = Some(Instant::now());
                    changes.record(&join, join.stage, Some(problem.into())).await;
                }
            }
        }
    }
    node
}

/// Returns whether a join's problem is the wait for the replaced node's audit records.
fn is_copying(problem: &str) -> bool {
    Reason::from_released_message(problem) == Some(Reason::AuditCopyPending)
}

impl MembershipChanges {
    /// Performs the next step of a join and returns the stage that the join has reached.
    async fn step(&self, join: &Join) -> Result<JoinStage, MembershipError> {
        let (id, Some(joining)) = (join.node, &join.member) else { return Ok(join.stage) };
        let member = Member {
            peer_address: joining.peer_address.to_string(),
            client_address: joining.client_address.to_string(),
        };
        if self.view.is_removed(id) {
            return Ok(JoinStage::Revoked);
        }
        // `add-node` may have given the ID to another machine while the token was being created.
        let is_own = self.ensure_same_address(id, &member);
        match join.stage {
            JoinStage::Revoking if is_own.is_err() => Ok(JoinStage::Revoked),
            JoinStage::Revoking => Box::pin(self.remove_node(id)).await.map(|_| JoinStage::Revoked),
            _ if is_own.is_err() => is_own.map(|()| join.stage),
            JoinStage::Starting => {
                let newcomer = self.probe(id, &member).await?;
                self.add_learner(id, &member, newcomer).await.map(|()| JoinStage::CatchingUp)
            }
            JoinStage::CatchingUp if self.learner_is_ready(id, &member).await? => {
                let is_done = join.standby && join.replaces.is_none();
                Ok(if is_done { JoinStage::Joined } else { JoinStage::Promoting })
            }
            JoinStage::Promoting => Box::pin(self.promote(join, &member)).await,
            stage => Ok(stage),
        }
    }

    /// Returns whether the node responds and reaches the current end of the log soon.
    async fn learner_is_ready(&self, id: NodeId, member: &Member) -> Result<bool, MembershipError> {
        self.probe(id, member).await?;
        let waited = tokio::time::timeout(CATCH_UP_WAIT, self.wait_for_learner(id)).await;
        waited.map_or(Ok(false), |caught_up| caught_up.map(|()| true))
    }

    async fn promote(&self, join: &Join, member: &Member) -> Result<JoinStage, MembershipError> {
        self.complete_change().await?;
        let voters = self.view.voters();
        // `add-node` may have promoted the standby that is being replaced.
        let must_vote = !join.standby || join.replaces.is_some_and(|old| voters.contains(&old));
        if must_vote && !voters.contains(&join.node) {
            if !self.learner_is_ready(join.node, member).await? {
                return Ok(JoinStage::CatchingUp);
            }
            let demoted = join.replaces.filter(|_| voters.len() > 1);
            if demoted == Some(self.id) {
                return self.yield_to_successor().await;
            }
            self.change_voters(swap(Some(join.node), demoted)).await?;
        }
        match join.replaces {
            Some(old) if old == self.id => self.yield_to_successor().await,
            Some(old) => {
                if join.problem.as_deref().is_some_and(is_copying) {
                    self.handover.resume(old);
                }
                self.remove_node_here(old).await.map(|_| JoinStage::Joined)
            }
            None => Ok(JoinStage::Joined),
        }
    }

    /// Leaves the replacement of this node to the next leader.
    async fn yield_to_successor(&self) -> Result<JoinStage, MembershipError> {
        let id = self.id;
        let stays = |error| MembershipError::NotAllowed(format!("node {id} cannot hand over its leadership: {error}"));
        Box::pin(self.transfers.hand_over(None)).await.map_err(stays)?;
        Err(MembershipError::NoLeader)
    }

    pub(super) async fn change_voters(&self, change: ChangeMembers<NodeId, Node>) -> Result<(), MembershipError> {
        let _turn = self.changing.lock().await;
        change_with_retry(|| self.raft.change_membership(change.clone(), true)).await.map(drop)
    }

    /// Records a join's stage. After a failure, the next step starts from whatever the state contains.
    async fn record(&self, join: &Join, to: JoinStage, problem: Option<Arc<str>>) {
        let node = join.node;
        let from = join.stage;
        let command = Command::AdvanceJoin(AdvanceJoin { node, from, to, problem: problem.clone() });
        let decided_at = self.publisher.current().applied_index;
        let receipt = self.writes.propose_as_system(command, decided_at, limits::REQUEST_DEADLINE).await;
        if receipt.is_ok_and(|receipt| receipt.outcome.is_ok()) {
            let replaces = join.replaces.map(|old| old.0);
            tracing::info!(%node, replaces, stage = to.name(), problem = problem.as_deref(), "join");
        }
    }

    /// Rejects `add-node` for an ID that a join token has reserved.
    pub(crate) fn ensure_not_reserved(&self, id: NodeId) -> Result<(), MembershipError> {
        let published = self.publisher.current();
        let is_reserved = |join: &Arc<Join>| join.stage.is_in_progress() || join.is_pending(self.clock.settled());
        if self.view.voters().contains(&id) || !published.state.join(id).is_some_and(is_reserved) {
            return Ok(());
        }
        Err(MembershipError::NotAllowed(format!(
            "node ID {id} is reserved by a join token, whose node the leader adds automatically. See `conclave cluster \
             join-token list`. For another machine, issue a node with a higher ID"
        )))
    }
}
