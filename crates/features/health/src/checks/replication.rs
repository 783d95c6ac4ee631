//! Checks that the members hold the same, current state and run the same release.

use std::collections::{BTreeMap, BTreeSet};

use super::availability::has_quorum;
use super::replace_command;
use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};
use crate::format::list;

/// A voter this many entries behind is lagging, however recent the entries are.
const MAX_LAG: u64 = 100_000;
const DIGEST: &str = "conclave cluster digest";

pub(super) fn lag(facts: &ClusterFacts) -> Vec<Finding> {
    let committed = facts.running().map(|(_, node)| node.committed).max().unwrap_or(0);
    let earlier = facts.reports().map(|(_, report)| report.committed_earlier).max().unwrap_or(0);
    let voters = facts.running().filter(|(member, node)| member.is_voter && node.has_quorum && has_quorum(facts));
    let lagging = voters.filter_map(|(member, node)| {
        let id = member.id;
        let behind = committed.saturating_sub(node.applied);
        let message = if node.applied < earlier || behind > MAX_LAG {
            format!("node {id} is behind: it has applied {} of {committed} log entries", node.applied)
        } else {
            format!("reads time out on node {id}: {}", node.report.as_ref()?.stall.as_ref()?)
        };
        let action = "If it does not catch up, check its disk and network, or replace it";
        Some(Finding::problem(Check::Lag, message, action).on(id).run(replace_command(member)))
    });
    lagging.collect()
}

pub(super) fn digests(facts: &ClusterFacts) -> Vec<Finding> {
    let conflicts = conflicts(facts);
    let max = conflicts.values().map(BTreeSet::len).max().unwrap_or(0);
    let suspects: Vec<u64> = conflicts.iter().filter(|(_, others)| others.len() == max).map(|(id, _)| *id).collect();
    let outlier = facts.members.iter().find(|member| suspects == [member.id.0]);
    if let Some(member) = outlier {
        let message = format!("the state of node {} differs from that of the other nodes", member.id);
        let action = "Keep a copy of its data directory for a bug report, and replace it";
        return vec![Finding::problem(Check::Digest, message, action).on(member.id).run(replace_command(member))];
    }
    if !conflicts.is_empty() {
        let message = format!("the states of nodes {} differ", list(conflicts.keys()));
        let action = "Compare the digests, and replace the nodes that are in the minority";
        return vec![Finding::problem(Check::Digest, message, action).run(DIGEST)];
    }
    uncompared(facts).into_iter().collect()
}

/// Maps each member to the members whose state is known to differ from its own.
fn conflicts(facts: &ClusterFacts) -> BTreeMap<u64, BTreeSet<u64>> {
    let mut conflicts = BTreeMap::<u64, BTreeSet<u64>>::new();
    for (member, node) in facts.running() {
        for other in &facts.members {
            let differs = match (node.digest, other.running().and_then(|other| other.digest)) {
                (Some((index, own)), Some((other_index, theirs))) if index == other_index => own != theirs,
                // A restart discards a node's digest, but its peers remember the last comparison.
                _ => node.report.as_ref().is_some_and(|report| report.differing_peers.contains(&other.id.0)),
            };
            if differs {
                conflicts.entry(member.id.0).or_default().insert(other.id.0);
                conflicts.entry(other.id.0).or_default().insert(member.id.0);
            }
        }
    }
    conflicts
}

/// Reports the nodes that have no digest for the same log index as another node.
fn uncompared(facts: &ClusterFacts) -> Option<Finding> {
    let indexes: Vec<_> = facts.running().map(|(member, node)| (member.id, node.digest.map(|it| it.0))).collect();
    let is_shared = |index| indexes.iter().filter(|(_, other)| *other == Some(index)).count() > 1;
    let alone: Vec<_> = indexes.iter().filter(|(_, index)| !index.is_some_and(is_shared)).map(|(id, _)| id).collect();
    let message = format!("the hourly state comparison has not covered node {} yet", list(&alone));
    (indexes.len() > 1 && !alone.is_empty()).then(|| Finding::unknown(Check::Digest, message, "No action is needed"))
}

pub(super) fn versions(facts: &ClusterFacts) -> Vec<Finding> {
    let releases: BTreeSet<&str> = facts.running().map(|(_, node)| node.version.as_str()).collect();
    let supported = facts.members.iter().map(|member| member.running()?.newest_level).min().flatten();
    let finding = if let Some(id) = facts.outdated_member {
        let message = format!("the upgraded nodes serve no requests while node {id} runs a release before 0.7.0");
        Finding::problem(Check::Version, message, "Upgrade or stop that node").on(id)
    } else if releases.len() > 1 {
        let each = facts.running().map(|(member, node)| format!("node {} runs {}", member.id, node.version));
        let message = format!("an upgrade is in progress: {}", list(each));
        Finding::warning(Check::Version, message, "Install the same release on all nodes")
            .run("conclave cluster upgrade status")
    } else if let Some((level, supported)) = facts.level.zip(supported).filter(|(level, supported)| level < supported) {
        let message = format!("the cluster version is {level}, but all nodes support {supported}");
        Finding::warning(Check::Version, message, "When you no longer need to downgrade, finalize the upgrade")
            .run("conclave cluster upgrade finalize")
    } else {
        return Vec::new();
    };
    vec![finding]
}

pub(super) fn resume(facts: &ClusterFacts) -> Vec<Finding> {
    let paused = facts.awaits_resume.then(|| {
        let message = super::paused::describe(facts);
        Finding::problem(Check::Resume, message, "Check the data, and resume them").run("conclave cluster resume")
    });
    paused.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, command, found, node, report};
    use crate::facts::NodeState;

    #[test]
    fn lag_is_measured_in_time_and_in_entries() {
        let mut facts = cluster(3);
        node(&mut facts, 2).applied = 90;
        assert!(found(&facts).is_empty());
        node(&mut facts, 2).applied = 89;
        assert_eq!(found(&facts), ["problem lag 2"]);
        node(&mut facts, 1).committed = MAX_LAG + 101;
        node(&mut facts, 1).applied = MAX_LAG + 101;
        assert_eq!(found(&facts), ["problem lag 2", "problem lag 3"]);
    }

    #[test]
    fn stalled_reads_are_a_problem() {
        let mut facts = cluster(3);
        report(&mut facts, 3).stall = Some("behind the leader".to_owned());
        assert_eq!(found(&facts), ["problem lag 3"]);
    }

    #[test]
    fn diverged_node_is_identified_even_after_its_restart() {
        let mut facts = cluster(3);
        node(&mut facts, 1).digest = Some((50, [2; 32]));
        assert_eq!(found(&facts), ["problem digest 1"]);
        assert_eq!(command(&facts), "conclave cluster replace-node 1 --host n1");
        node(&mut facts, 1).digest = None;
        report(&mut facts, 2).differing_peers = vec![1];
        report(&mut facts, 3).differing_peers = vec![1];
        assert_eq!(found(&facts), ["problem digest 1"]);
        node(&mut facts, 1).digest = Some((50, [1; 32]));
        assert!(found(&facts).is_empty());
    }

    #[test]
    fn no_node_is_blamed_without_a_majority() {
        let mut facts = cluster(3);
        node(&mut facts, 1).digest = Some((50, [2; 32]));
        node(&mut facts, 2).digest = None;
        assert_eq!(found(&facts), ["problem digest"]);
        assert_eq!(command(&facts), DIGEST);
    }

    #[test]
    fn digests_of_different_indexes_are_unknown() {
        for digest in [None, Some((60, [2; 32]))] {
            let mut facts = cluster(3);
            node(&mut facts, 2).digest = digest;
            assert_eq!(found(&facts), ["unknown digest"]);
        }
    }

    #[test]
    fn outdated_member_is_a_problem() {
        let facts = ClusterFacts { outdated_member: Some(types::NodeId(3)), ..cluster(3) };
        assert_eq!(found(&facts), ["problem version 3"]);
    }

    #[test]
    fn upgrade_is_a_warning_until_finalized() {
        let mut facts = ClusterFacts { level: Some(2), ..cluster(3) };
        assert_eq!(found(&facts), ["warning version"]);
        assert_eq!(command(&facts), "conclave cluster upgrade finalize");
        let old = node(&mut facts, 3);
        old.version = "0.2.0".to_owned();
        old.newest_level = Some(2);
        old.report = None;
        assert_eq!(found(&facts), ["warning version", "unknown node-report 3"]);
        assert_eq!(command(&facts), "conclave cluster upgrade status");
        facts.members[2].state = NodeState::Down(None);
        assert_eq!(versions(&facts), []);
    }

    #[test]
    fn paused_cluster_must_be_resumed() {
        let facts = ClusterFacts { awaits_resume: true, ..cluster(3) };
        assert_eq!(command(&facts), "conclave cluster resume");
    }
}
