//! Checks that each node would start, unseal and find its peers after a restart.

use std::collections::BTreeMap;

use types::NodeId;
use types::shell::quoted;

use crate::facts::{ClusterFacts, NextStart, NodeReport, Unsealing};
use crate::finding::{Check, Finding};
use crate::format::{causes, host, list};

const REPAIR: &str = "Fix the cause before the node is restarted";

pub(super) fn nodes(facts: &ClusterFacts) -> Vec<Finding> {
    // A voter without a result may be able to unseal itself.
    let mut starts = facts.voters().map(|member| member.running()?.report.as_ref()?.next_start.as_ref());
    let has_unsealer = starts.any(|start| {
        start.is_none_or(|it| it.failure.is_none() && !matches!(it.unsealing, Unsealing::NeedsPeer | Unsealing::Fails))
    });
    let mut findings = Vec::new();
    for (id, report) in facts.reports() {
        let others =
            report.next_start.iter().flat_map(|it| [unsealing(id, it, has_unsealer), pin(id, it), defects(id, it)]);
        findings.extend(startup(id, report).into_iter().chain(others.flatten()).map(|finding| finding.on(id)));
    }
    findings
}

fn startup(id: NodeId, report: &NodeReport) -> Option<Finding> {
    let message = match report.next_start.as_ref().and_then(|start| start.failure.as_ref()) {
        Some(failure) => format!("node {id} would not start again: {failure}"),
        None if report.tls_reload_failed => {
            format!("node {id} would restart with an unusable TLS file{}", causes(&report.certificate_failures))
        }
        None => return None,
    };
    Some(Finding::problem(Check::NextStart, message, REPAIR))
}

fn unsealing(id: NodeId, start: &NextStart, has_unsealer: bool) -> Option<Finding> {
    let message = |effect: &str| format!("node {id} {effect}{}", causes(&start.provider_failures));
    Some(match start.unsealing {
        Unsealing::Fails => Finding::problem(Check::NextStart, message("would stay sealed after a restart"), REPAIR),
        Unsealing::NeedsPeer if !has_unsealer => {
            let message = message("would stay sealed after a restart of all nodes");
            Finding::problem(Check::NextStart, message, "Give at least one voter a working root key provider")
        }
        _ if start.provider_failures.is_empty() => return None,
        Unsealing::NeedsPeer => Finding::warning(Check::NextStart, message("would need a peer to unseal it"), REPAIR),
        Unsealing::Works | Unsealing::NeedsPassphrase | Unsealing::NeedsShares => {
            let message = message("cannot use one of its root key providers");
            Finding::warning(Check::NextStart, message, "Repair it, or remove it from the [keys] section")
        }
    })
}

fn pin(id: NodeId, start: &NextStart) -> Option<Finding> {
    let address = quoted(start.untested_pin.as_ref()?);
    let message = format!("the PIN file of node {id} has changed since the token last accepted it");
    let finding = Finding::warning(Check::NextStart, message, "Test it, which uses one PIN attempt");
    Some(finding.run(format!("conclave operator provider verify --endpoints {address}")))
}

fn defects(id: NodeId, start: &NextStart) -> Option<Finding> {
    let message = format!("node {id} would restart with an unusable setting{}", causes(&start.defects));
    (!start.defects.is_empty()).then(|| Finding::warning(Check::NextStart, message, REPAIR))
}

/// Reports the members that are reachable only as long as their current connections last.
pub(super) fn names(facts: &ClusterFacts) -> Vec<Finding> {
    let mut unresolved = BTreeMap::<_, Vec<_>>::new();
    for (id, report) in facts.reports() {
        for (peer, address) in report.next_start.iter().flat_map(|start| &start.unresolved) {
            unresolved.entry((NodeId(*peer), host(address))).or_default().push(id);
        }
    }
    unresolved.retain(|(peer, _), _| facts.running().any(|(member, _)| member.id == *peer));
    let findings = unresolved.into_iter().map(|((peer, host), ids)| {
        let message = format!("node {} cannot resolve {host}, and could not reconnect to node {peer}", list(ids));
        let action = "Restore the name, or change the node's address, before any node is restarted";
        Finding::problem(Check::NextStart, message, action).on(peer)
    });
    findings.collect()
}

/// Returns the nodes that have no result yet, for the production checklist.
pub(super) fn unchecked(facts: &ClusterFacts) -> Vec<Finding> {
    let findings = facts.reports().filter(|(_, report)| report.next_start.is_none()).map(|(id, _)| {
        let message = format!("node {id} has not finished checking its next start");
        Finding::unknown(Check::NextStart, message, "If this persists, check its mounts and name servers").on(id)
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::evaluate;
    use crate::checks::testing::{cluster, found, report};
    use crate::facts::NodeState;

    fn start(facts: &mut ClusterFacts, id: usize) -> &mut NextStart {
        report(facts, id).next_start.get_or_insert_default()
    }

    #[test]
    fn only_what_stops_a_node_is_a_problem() {
        let mut facts = cluster(5);
        start(&mut facts, 1).failure = Some("no key".into());
        report(&mut facts, 1).tls_reload_failed = true;
        start(&mut facts, 2).unsealing = Unsealing::Fails;
        report(&mut facts, 3).tls_reload_failed = true;
        start(&mut facts, 4).provider_failures = vec!["no library".into()];
        start(&mut facts, 5).defects = vec!["no such directory".into()];
        let expected = (1..=5).map(|id| format!("{} next-start {id}", if id <= 3 { "problem" } else { "warning" }));
        assert_eq!(found(&facts), expected.collect::<Vec<_>>());
    }

    #[test]
    fn peer_unseal_needs_one_node_with_a_provider() {
        let mut facts = cluster(3);
        (1..=3).for_each(|id| start(&mut facts, id).unsealing = Unsealing::NeedsPeer);
        assert_eq!(found(&facts), ["problem next-start 1", "problem next-start 2", "problem next-start 3"]);
        start(&mut facts, 1).unsealing = Unsealing::Works;
        assert!(found(&facts).is_empty());
    }

    #[test]
    fn unresolved_name_is_reported_before_and_after_the_outage() {
        let mut facts = cluster(5);
        (1..=2).for_each(|id| start(&mut facts, id).unresolved = [(3, "n3:7401".to_owned())].into());
        assert_eq!(found(&facts), ["problem next-start 3"]);
        facts.members[2].state = NodeState::Down(None);
        assert_eq!(found(&facts), ["problem node-down 3"]);
        let down = evaluate(&facts).remove(0);
        assert!(down.message.contains("does not resolve") && down.command.is_none(), "{down:?}");
    }
}
