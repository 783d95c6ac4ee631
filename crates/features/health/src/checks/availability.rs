//! Checks that the cluster has a quorum and can survive a failure.

use std::collections::BTreeMap;

use super::{replace_command, sealed, standbys};
use crate::facts::{ClusterFacts, Member, NodeState};
use crate::finding::{Check, Finding, Severity};
use crate::format::{host, list};

/// The command that starts an installed node.
pub const START: &str = "systemctl start conclave";

/// Returns whether a majority of the voters is running and has a leader.
pub fn has_quorum(facts: &ClusterFacts) -> bool {
    let has_leader = facts.running().any(|(_, node)| node.is_leader && node.has_quorum);
    has_leader && facts.voters().filter_map(Member::running).count() >= majority(facts)
}

fn majority(facts: &ClusterFacts) -> usize {
    facts.voters().count() / 2 + 1
}

pub(super) fn quorum(facts: &ClusterFacts) -> Vec<Finding> {
    let voters = facts.voters().count();
    let needed = majority(facts);
    let running = facts.voters().filter_map(Member::running).count();
    let serving = facts.voters().filter_map(Member::running).filter(|node| node.has_quorum).count();
    let finding = if running < needed {
        let message = format!("the cluster has no quorum: it needs {needed} of its {voters} voters, but has {running}");
        let action = "Start, unseal or reconnect the other voters. Only if a majority is permanently lost, stop a \
                      surviving node and recover from it";
        Finding::problem(Check::Quorum, message, action)
            .run("conclave cluster recover --config /etc/conclave/conclave.toml")
    } else if !has_quorum(facts) {
        let action = if facts.reports().any(|(_, report)| report.slow_sync_ms.is_some()) {
            "Slow disks prolong an election. If this persists, repair the disks"
        } else {
            "An election takes a few seconds. If this persists, check the disks and the network between the peer ports"
        };
        Finding::problem(Check::Quorum, "the cluster has no leader, so it cannot serve requests", action)
    } else if serving < voters && serving <= needed {
        let message = format!("only {serving} of {voters} voters are available: one more failure stops the cluster");
        Finding::problem(Check::FaultTolerance, message, "Repair the unavailable voters before stopping any other node")
    } else {
        return Vec::new();
    };
    vec![finding]
}

pub(super) fn members(facts: &ClusterFacts) -> Vec<Finding> {
    facts.members.iter().filter_map(|it| Some(member(facts, it)?.on(it.id))).collect()
}

fn member(facts: &ClusterFacts, member: &Member) -> Option<Finding> {
    let Member { id, address, is_voter, state } = member;
    let name = standbys::name(facts, *id);
    // A joining node is expected to be down or sealed for a while.
    let is_required = *is_voter || facts.is_standby(*id);
    let severity = if is_required { Severity::Problem } else { Severity::Warning };
    match state {
        NodeState::Down(_) if is_unresolved(facts, member) => {
            let message = format!("{name} at {address} cannot be reached, because its host name does not resolve");
            let action = format!("{} restore the name, or change the node's address", if_lost(facts, member));
            Some(Finding::new(Check::NodeDown, severity, message, action))
        }
        NodeState::Down(error) => {
            let error = error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
            let message = format!("{name} at {address} is not responding{error}");
            let action = format!("{} check the network, or start it on {}", if_lost(facts, member), host(address));
            Some(Finding::new(Check::NodeDown, severity, message, action).run(START))
        }
        NodeState::Sealed => Some(sealed::unexplained(&name, severity)),
        NodeState::Running(_) if !is_required || facts.joins.iter().any(|join| join.node == *id) => None,
        // The peers' reports lag behind a restart, so they count only if some node is unable to serve.
        NodeState::Running(_) if is_unreachable(facts, member) && facts.running().any(|(_, it)| !it.has_quorum) => {
            let message = format!("most voters cannot connect to node {id} at {address}");
            Some(Finding::problem(Check::Network, message, "Allow incoming connections to its peer port"))
        }
        // A node whose disk hangs cannot follow a leader. The `disk` check reports it.
        NodeState::Running(node) if node.report.as_ref().is_some_and(|it| it.slow_sync_ms.is_some()) => None,
        NodeState::Running(node) if !node.has_quorum && has_quorum(facts) && !is_leader_unreachable(facts) => {
            let message = format!("{name} cannot reach the leader, so it cannot serve requests");
            Some(Finding::problem(Check::Network, message, "Repair the network between their peer ports"))
        }
        NodeState::Running(_) => None,
    }
}

fn is_unreachable(facts: &ClusterFacts, member: &Member) -> bool {
    let reports = facts.voters().filter_map(|voter| voter.running()?.report.as_ref());
    reports.filter(|report| report.unreachable_peers.contains(&member.id.0)).count() >= majority(facts)
}

fn is_leader_unreachable(facts: &ClusterFacts) -> bool {
    facts.running().any(|(member, node)| node.is_leader && is_unreachable(facts, member))
}

fn is_unresolved(facts: &ClusterFacts, member: &Member) -> bool {
    facts
        .reports()
        .filter_map(|(_, report)| report.next_start.as_ref())
        .any(|it| it.unresolved.contains_key(&member.id.0))
}

/// Returns the opening of the advice for a member that is down.
fn if_lost(facts: &ClusterFacts, member: &Member) -> String {
    // Membership changes need a quorum.
    if !has_quorum(facts) {
        return "To bring it back,".to_owned();
    }
    let replace = match member.is_voter || facts.is_standby(member.id) {
        true => replace_command(member),
        false => format!("conclave cluster remove-node {}", member.id),
    };
    format!("If it is lost, run `{replace}`. Otherwise")
}

/// Finds broken links between nodes that are otherwise well. They matter once one of the two nodes leads.
pub(super) fn network(facts: &ClusterFacts) -> Vec<Finding> {
    let is_serving = |id: u64| facts.running().any(|(member, node)| member.id.0 == id && node.has_quorum);
    let is_reconnecting = |id: u64| facts.reports().any(|(node, report)| node.0 == id && report.is_reconnecting);
    let is_stable = |id: u64| is_serving(id) && !is_reconnecting(id);
    let broken = facts.reports().filter(|(id, _)| is_stable(id.0)).filter_map(|(id, report)| {
        let peers: Vec<u64> = report.unreachable_peers.iter().copied().filter(|peer| is_stable(*peer)).collect();
        let message = format!("node {id} gets no response from node {}", list(&peers));
        let finding = Finding::warning(Check::Network, message, "Check the network between their peer ports");
        (!peers.is_empty()).then(|| finding.on(id))
    });
    broken.collect()
}

pub(super) fn voters(facts: &ClusterFacts) -> Vec<Finding> {
    let add = "conclave cluster join-token create --host HOST";
    let mut findings = Vec::new();
    let voters = facts.voters().count();
    if voters == 1 {
        let message = "the cluster has a single voter and cannot survive its loss";
        findings.push(Finding::warning(Check::Voters, message, "Add two nodes").run(add));
    } else if voters.is_multiple_of(2) && voters > 0 {
        let message = format!("{voters} voters tolerate no more failures than {}", voters - 1);
        let action = "Add a node. If two sites have half of the voters each, add it at a third site, or losing the \
                      larger site can lose acknowledged writes";
        findings.push(Finding::warning(Check::Voters, message, action).run(add));
    }
    let mut hosts = BTreeMap::<_, Vec<_>>::new();
    facts.voters().for_each(|member| hosts.entry(host(&member.address)).or_default().push(member.id));
    findings.extend(hosts.into_iter().filter(|(_, ids)| ids.len() > 1).map(|(host, ids)| {
        let message = format!("nodes {} share the host {host} and would fail together", list(ids));
        Finding::warning(Check::Voters, message, "In production, run each voter on its own machine")
    }));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::evaluate;
    use crate::checks::testing::{cluster, command, found, node, report};

    #[test]
    fn lost_voter_is_a_problem_even_with_tolerance_left() {
        let mut facts = cluster(5);
        facts.members[4].state = NodeState::Down(None);
        assert_eq!(found(&facts), ["problem node-down 5"]);
        assert!(evaluate(&facts)[0].action.contains("`conclave cluster replace-node 5 --host n5`"));
        facts.members[3].state = NodeState::Sealed;
        assert_eq!(found(&facts), ["problem fault-tolerance", "problem node-down 5", "problem sealed 4"]);
    }

    #[test]
    fn lost_majority_overrides_a_stale_quorum_flag() {
        let mut facts = cluster(3);
        facts.members[1].state = NodeState::Down(None);
        facts.members[2].state = NodeState::Down(None);
        assert_eq!(found(&facts), ["problem quorum", "problem node-down 2", "problem node-down 3"]);
        assert!(command(&facts).starts_with("conclave cluster recover --config "));
        assert!(evaluate(&facts).iter().all(|finding| !finding.action.contains("replace-node")));
    }

    #[test]
    fn election_does_not_suggest_recovery() {
        let mut facts = cluster(3);
        node(&mut facts, 1).is_leader = false;
        assert_eq!(found(&facts), ["problem quorum"]);
        assert_eq!(evaluate(&facts)[0].command, None);
    }

    #[test]
    fn learner_counts_toward_no_quorum_and_causes_no_problem() {
        let mut facts = cluster(4);
        facts.members[3].is_voter = false;
        assert_eq!(evaluate(&facts), []);
        let mut stopped = facts.clone();
        stopped.members[3].state = NodeState::Down(None);
        assert_eq!(found(&stopped), ["warning node-down 4"]);
        facts.members[1].state = NodeState::Sealed;
        facts.members[2].state = NodeState::Sealed;
        assert!(!has_quorum(&facts));
    }

    #[test]
    fn broken_link_is_a_problem_once_it_isolates_a_node() {
        let mut facts = cluster(3);
        report(&mut facts, 2).unreachable_peers = vec![3];
        assert_eq!(found(&facts), ["warning network 2"]);
        node(&mut facts, 3).has_quorum = false;
        assert_eq!(found(&facts), ["problem fault-tolerance", "problem network 3"]);
        report(&mut facts, 3).slow_sync_ms = Some(20_000);
        assert_eq!(found(&facts), ["problem fault-tolerance", "problem disk 3"]);
    }

    #[test]
    fn reconnecting_node_excuses_only_its_own_links() {
        let mut facts = cluster(3);
        report(&mut facts, 2).unreachable_peers = vec![3];
        report(&mut facts, 3).unreachable_peers = vec![1];
        report(&mut facts, 3).is_reconnecting = true;
        assert!(found(&facts).is_empty());
        report(&mut facts, 1).unreachable_peers = vec![2];
        assert_eq!(found(&facts), ["warning network 1"]);
        node(&mut facts, 3).has_quorum = false;
        assert_eq!(found(&facts), ["problem fault-tolerance", "problem network 3", "warning network 1"]);
    }

    #[test]
    fn leader_is_blamed_if_its_followers_cannot_call_it() {
        let mut facts = cluster(3);
        for id in [2, 3] {
            report(&mut facts, id).unreachable_peers = vec![1];
            node(&mut facts, id).has_quorum = false;
        }
        assert_eq!(found(&facts), ["problem fault-tolerance", "problem network 1"]);
    }

    #[test]
    fn fragile_topologies_are_warnings() {
        for voters in [1, 2, 4] {
            assert_eq!(found(&cluster(voters)), ["warning voters"]);
            assert_eq!(command(&cluster(voters)), "conclave cluster join-token create --host HOST");
        }
        let mut facts = cluster(3);
        facts.members[2].address = "n1:7411".to_owned();
        assert_eq!(found(&facts), ["warning voters"]);
        assert!(evaluate(&facts)[0].message.starts_with("nodes 1, 3 share the host n1"));
    }

    #[test]
    fn even_cluster_is_told_where_to_add_a_node() {
        assert!(evaluate(&cluster(4))[0].action.contains("third site"));
    }
}
