//! The plan for a recovery from quorum loss: compares a stopped survivor with the members that still respond.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use types::NodeId;

use crate::base::data_dir::tombstone::NextEpoch;
use crate::protocol::restore::stored_node::StoredNode;
use crate::protocol::survey::{Finding, Surveyor, Survivor};

/// The result of surveying the other members of a stopped node's cluster.
#[derive(Debug)]
pub struct RecoveryPlan {
    pub members: Vec<SurveyedMember>,
    own: Survivor,
    /// Every voter set that may have been in effect when the quorum was lost.
    voter_sets: Vec<BTreeSet<NodeId>>,
    /// The cluster and its epoch.
    identity: String,
}

/// Another member, and what was found at its address.
#[derive(Debug)]
pub struct SurveyedMember {
    pub id: NodeId,
    pub address: String,
    pub is_voter: bool,
    pub finding: Finding,
}

/// Why a node must not be recovered.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Obstacle {
    #[error(
        "the cluster has already been restored or recovered without this node on {1}, at {0}. Join that cluster instead"
    )]
    LaterEpoch(String, NextEpoch),
    #[error("node {0} has a quorum, so there is nothing to recover. Start this node")]
    HasQuorum(NodeId),
    #[error(
        "this node and the members that respond can form a quorum, so there is nothing to recover. Start this node"
    )]
    QuorumPossible,
    #[error("node {0} has a newer log. Start this node, then stop node {0} and run the command there")]
    BetterSurvivor(NodeId),
    #[error("this node was removed from the cluster. To read its data, use `conclave backup create --from-data-dir`")]
    NotAMember,
    #[error("node {0} is sealed and may have a newer log. Unseal it, or stop it to recover without its data")]
    Sealed(NodeId),
    #[error("node {0} is running but did not report its log ({1}). Fix that, or stop it to recover without its data")]
    Unknown(NodeId, String),
}

impl RecoveryPlan {
    /// Surveys the other members. `dial` overrides their addresses.
    pub async fn survey(stored: &StoredNode, surveyor: &Surveyor, dial: &BTreeMap<NodeId, String>) -> Self {
        let membership = &stored.membership;
        let mut surveys = Vec::new();
        for (id, node) in membership.nodes().filter(|(id, _)| **id != stored.node) {
            let (id, address) = (*id, dial.get(id).unwrap_or(&node.member.peer_address).clone());
            let is_voter = membership.voter_ids().any(|voter| voter == id);
            surveys.push(async move {
                let finding = surveyor.survey(id, &address).await;
                SurveyedMember { id, address, is_voter, finding }
            });
        }
        let own = Survivor {
            node: stored.node,
            last: stored.head.last,
            has_quorum: false,
            has_lost_data: stored.loss.is_some(),
            membership: membership.clone(),
        };
        let lineage = stored.state.lineage().map(|lineage| lineage.to_string()).unwrap_or_default();
        let identity = format!("{} {lineage}", surveyor.cluster());
        Self { members: join_all(surveys).await, own, voter_sets: stored.voter_sets.clone(), identity }
    }

    /// Returns the most important reason not to recover this node, if there is one.
    pub fn obstacle(&self) -> Option<Obstacle> {
        let best = self.survivors().max_by_key(|survivor| survivor.last).filter(|best| best.last > self.own.last);
        let general = [
            self.survivors().any(|candidate| self.could_be_elected(candidate)).then_some(Obstacle::QuorumPossible),
            best.map(|best| Obstacle::BetterSurvivor(best.node)),
            self.own.membership.get_node(&self.own.node).is_none().then_some(Obstacle::NotAMember),
        ];
        self.members.iter().map(SurveyedMember::obstacle).chain(general).flatten().min()
    }

    /// Returns whether this node's log provably contains every acknowledged write.
    ///
    /// A write is acknowledged once a majority of voters has it. If the missing nodes are a majority of no voter set that
    /// may have been in effect, some survivor has the write, and so does the survivor with the newest log. Having been
    /// the leader proves nothing: the missing nodes may have elected a successor.
    pub fn has_every_acknowledged_write(&self) -> bool {
        let present: BTreeSet<NodeId> =
            self.survivors().filter(|survivor| !survivor.has_lost_data).map(|survivor| survivor.node).collect();
        let may_have_acted_alone = |voters: &BTreeSet<NodeId>| is_majority(voters.difference(&present).count(), voters);
        self.survivors().all(|survivor| survivor.last <= self.own.last)
            && !self.voter_sets.iter().any(may_have_acted_alone)
    }

    /// Returns a checksum of everything that the plan is based on.
    pub fn code(&self) -> u32 {
        let position = |survivor: &Survivor| {
            format!("{} {} {} {}", survivor.node, survivor.last.term, survivor.last.leader, survivor.last.index)
        };
        let finding = |member: &SurveyedMember| match &member.finding {
            Finding::Survivor(survivor) => position(survivor),
            Finding::Unreachable(_) => format!("{} unreachable", member.id),
            Finding::NoData => format!("{} empty", member.id),
            Finding::LaterEpoch { .. } | Finding::Sealed | Finding::Unknown(_) => format!("{} obstacle", member.id),
        };
        let lines = [self.identity.clone(), position(&self.own)].into_iter().chain(self.members.iter().map(finding));
        crc32c::crc32c(lines.collect::<Vec<_>>().join("\n").as_bytes())
    }

    /// Returns this node and the members that reported a log.
    fn survivors(&self) -> impl Iterator<Item = &Survivor> {
        let others = self.members.iter().filter_map(|member| match &member.finding {
            Finding::Survivor(survivor) => Some(survivor),
            _ => None,
        });
        std::iter::once(&self.own).chain(others)
    }

    /// Returns whether the survivors would elect `candidate` under the membership in its log.
    fn could_be_elected(&self, candidate: &Survivor) -> bool {
        let supporters = self.survivors().filter(|voter| !voter.has_lost_data && voter.last <= candidate.last);
        let supporters: BTreeSet<NodeId> = supporters.map(|voter| voter.node).collect();
        let mut sets = candidate.membership.get_joint_config().iter();
        !candidate.has_lost_data
            && candidate.membership.voter_ids().any(|voter| voter == candidate.node)
            && sets.all(|voters| is_majority(voters.intersection(&supporters).count(), voters))
    }
}

impl SurveyedMember {
    fn obstacle(&self) -> Option<Obstacle> {
        match &self.finding {
            Finding::LaterEpoch { epoch, .. } => Some(Obstacle::LaterEpoch(self.address.clone(), *epoch)),
            Finding::Survivor(survivor) => survivor.has_quorum.then_some(Obstacle::HasQuorum(survivor.node)),
            Finding::Sealed => Some(Obstacle::Sealed(self.id)),
            Finding::Unknown(reason) => Some(Obstacle::Unknown(self.id, reason.clone())),
            Finding::Unreachable(_) | Finding::NoData => None,
        }
    }
}

fn is_majority(count: usize, voters: &BTreeSet<NodeId>) -> bool {
    2 * count > voters.len()
}

#[cfg(test)]
mod tests {
    use storage::log::LogId;

    use super::*;
    use crate::base::raft::type_config::{Membership, Node};

    const THREE: &[&[u64]] = &[&[1, 2, 3]];
    const FIVE: &[&[u64]] = &[&[1, 2, 3, 4, 5]];

    fn sets(voters: &[&[u64]]) -> Vec<BTreeSet<NodeId>> {
        voters.iter().map(|set| set.iter().copied().map(NodeId).collect()).collect()
    }

    /// Returns a node of a cluster with nodes 1 to 6. Those that are not in `voters` are learners.
    fn survivor(node: u64, (term, index): (u64, u64), voters: &[&[u64]]) -> Survivor {
        let nodes: BTreeMap<NodeId, Node> = (1..=6).map(|id| (NodeId(id), Node::default())).collect();
        let membership = Membership::new(sets(voters), nodes).unwrap();
        Survivor {
            node: NodeId(node),
            last: LogId { term, leader: NodeId(1), index },
            has_quorum: false,
            has_lost_data: false,
            membership,
        }
    }

    fn plan(own: Survivor, others: Vec<Survivor>) -> RecoveryPlan {
        let member = |survivor: Survivor| SurveyedMember {
            id: survivor.node,
            address: String::new(),
            is_voter: true,
            finding: Finding::Survivor(survivor),
        };
        let voter_sets = own.membership.get_joint_config().clone();
        RecoveryPlan { members: others.into_iter().map(member).collect(), own, voter_sets, identity: String::new() }
    }

    #[test]
    fn node_that_lost_data_is_no_part_of_a_quorum() {
        let sole = plan(Survivor { has_lost_data: true, ..survivor(1, (1, 9), &[&[1]]) }, Vec::new());
        assert_eq!((sole.obstacle(), sole.has_every_acknowledged_write()), (None, false));
    }

    #[test]
    fn newer_term_beats_longer_log() {
        let long = survivor(1, (2, 90), FIVE);
        let new = survivor(2, (3, 50), FIVE);
        assert_eq!(plan(long.clone(), vec![new.clone()]).obstacle(), Some(Obstacle::BetterSurvivor(NodeId(2))));
        assert_eq!(plan(new.clone(), vec![long]).obstacle(), None);
        assert_eq!(plan(new, vec![survivor(3, (3, 50), FIVE)]).obstacle(), None, "equal logs");
    }

    #[test]
    fn possible_quorum_counts_voters_of_every_set() {
        let obstacle = |voters, others: &[u64]| {
            let others = others.iter().map(|id| survivor(*id, (1, 5), voters)).collect();
            plan(survivor(1, (1, 9), voters), others).obstacle()
        };
        let joint: &[&[u64]] = &[&[1, 2, 3], &[1, 3, 4]];
        assert_eq!(obstacle(&[&[1]], &[]), Some(Obstacle::QuorumPossible));
        assert_eq!(obstacle(THREE, &[2]), Some(Obstacle::QuorumPossible));
        assert_eq!(obstacle(THREE, &[4, 5]), None, "learners do not vote");
        assert_eq!(obstacle(joint, &[2]), None);
        assert_eq!(obstacle(joint, &[2, 4]), Some(Obstacle::QuorumPossible));
        // Node 2 has an outdated membership, but node 1 would not vote for its log.
        assert_eq!(plan(survivor(1, (1, 9), FIVE), vec![survivor(2, (1, 5), THREE)]).obstacle(), None);
    }

    #[test]
    fn learner_can_be_best_survivor() {
        let voter = survivor(1, (1, 5), THREE);
        let learner = survivor(6, (1, 9), THREE);
        assert_eq!(plan(voter.clone(), vec![learner.clone()]).obstacle(), Some(Obstacle::BetterSurvivor(NodeId(6))));
        assert_eq!(plan(learner, vec![voter]).obstacle(), None);
    }

    #[test]
    fn completeness_needs_a_survivor_in_every_quorum() {
        let is_complete = |voters, others: &[u64]| {
            let others = others.iter().map(|id| survivor(*id, (1, 5), voters)).collect();
            plan(survivor(1, (1, 9), voters), others).has_every_acknowledged_write()
        };
        assert!(!is_complete(THREE, &[]), "the last leader may have been deposed");
        assert!(!is_complete(FIVE, &[2, 6]));
        assert!(is_complete(&[&[1, 2]], &[]));
        assert!(is_complete(&[&[1, 2, 3, 4]], &[2]));
        assert!(!is_complete(&[&[1, 2], &[1, 2, 3]], &[]));
    }

    #[test]
    fn code_changes_with_any_log_or_response() {
        let own = survivor(1, (1, 9), FIVE);
        let other = survivor(2, (1, 5), FIVE);
        let plans = [
            plan(own.clone(), vec![other.clone()]),
            plan(own.clone(), Vec::new()),
            plan(own, vec![survivor(2, (1, 6), FIVE)]),
            plan(survivor(1, (2, 9), FIVE), vec![other]),
        ];
        assert_eq!(plans.iter().map(RecoveryPlan::code).collect::<BTreeSet<_>>().len(), plans.len());
    }
}
