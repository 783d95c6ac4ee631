//! Checks that the standbys could take over. The other checks report those that are down, sealed or damaged.

use std::time::Duration;

use types::NodeId;
use types::format::counted;

use crate::facts::{ClusterFacts, Unsealing};
use crate::finding::{Check, Finding};

const MAX_LAG: Duration = Duration::from_secs(60);

/// Names a member in a message, with its lag if it is a standby.
pub(super) fn name(facts: &ClusterFacts, id: NodeId) -> String {
    match facts.standbys.get(&id) {
        Some(Some(lag)) => format!("node {id} (standby, {} behind)", counted(lag.as_secs(), "second")),
        Some(None) => format!("node {id} (standby)"),
        None => format!("node {id}"),
    }
}

pub(super) fn lag(facts: &ClusterFacts) -> Vec<Finding> {
    let lagging = facts.running().filter(|(_, node)| node.has_quorum).filter_map(|(member, node)| {
        let name = name(facts, member.id);
        let action = "If it does not catch up, check its disk and the link between the sites";
        let finding = if *facts.standbys.get(&member.id)? >= Some(MAX_LAG) {
            Finding::problem(Check::Lag, format!("{name} would lose recent writes if it took over"), action)
        } else {
            let reason = node.report.as_ref()?.stall.as_ref()?;
            Finding::warning(Check::Lag, format!("reads time out on {name}: {reason}"), action)
        };
        Some(finding.on(member.id))
    });
    lagging.collect()
}

/// Peer unseal needs a quorum, which no longer exists when a standby must take over.
pub(super) fn unsealing(facts: &ClusterFacts) -> Vec<Finding> {
    let dependent = facts.reports().filter(|(id, report)| {
        facts.is_standby(*id) && report.next_start.as_ref().is_some_and(|it| it.unsealing == Unsealing::NeedsPeer)
    });
    let findings = dependent.map(|(id, _)| {
        let message = format!("standby {id} could not take over, because only a peer can unseal it");
        Finding::problem(Check::NextStart, message, "Give it a working root key provider").on(id)
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::evaluate;
    use crate::checks::testing::{cluster, found, node, report};
    use crate::facts::{DestinationFault, NextStart, NodeState};

    /// Returns three voters, and node 4 as a standby.
    fn with_standby(lag_seconds: u64) -> ClusterFacts {
        let mut facts = cluster(4);
        facts.members[3].is_voter = false;
        facts.standbys.insert(NodeId(4), Some(Duration::from_secs(lag_seconds)));
        facts
    }

    #[test]
    fn healthy_standby_has_no_finding() {
        let mut facts = with_standby(59);
        node(&mut facts, 4).applied = 1;
        assert_eq!(evaluate(&facts), []);
    }

    #[test]
    fn standby_must_share_the_backup_destination() {
        let mut facts = with_standby(0);
        report(&mut facts, 4).backup_destination = Some(DestinationFault::Missing("latest".to_owned()));
        assert_eq!(found(&facts), ["warning backup-destination 4"]);
    }

    #[test]
    fn unavailable_standby_is_one_problem_with_its_lag() {
        let mut facts = with_standby(60);
        let check = |facts: &ClusterFacts, expected: &str| {
            assert_eq!(found(facts), [expected]);
            assert!(evaluate(facts)[0].message.starts_with("node 4 (standby, 60 seconds behind)"));
        };
        check(&facts, "problem lag 4");
        node(&mut facts, 4).has_quorum = false;
        check(&facts, "problem network 4");
        facts.members[3].state = NodeState::Sealed;
        check(&facts, "problem sealed 4");
        facts.members[3].state = NodeState::Down(None);
        check(&facts, "problem node-down 4");
    }

    #[test]
    fn standby_must_not_depend_on_peer_unseal() {
        let mut facts = with_standby(0);
        report(&mut facts, 4).next_start = Some(NextStart { unsealing: Unsealing::NeedsPeer, ..NextStart::default() });
        assert_eq!(found(&facts), ["problem next-start 4"]);
    }

    #[test]
    fn standby_does_not_count_among_most_voters() {
        let mut facts = with_standby(0);
        node(&mut facts, 4).has_quorum = false;
        report(&mut facts, 4).unreachable_peers = vec![1, 2, 3];
        report(&mut facts, 2).unreachable_peers = vec![3];
        assert_eq!(found(&facts), ["problem network 4", "warning network 2"]);
    }
}
