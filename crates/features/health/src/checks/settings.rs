//! Checks that all nodes run with the same settings.

use types::NodeId;

use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};

const SHOW: &str = "conclave cluster config get";

pub(super) fn differences(facts: &ClusterFacts) -> Vec<Finding> {
    let action = "Correct each node's conclave.toml or, if it is a cluster setting, store it in the cluster. To compare the values";
    let finding = |difference: &String| Finding::problem(Check::Settings, difference, action).run(SHOW);
    facts.settings.differences.iter().map(finding).collect()
}

pub(super) fn unapplied(facts: &ClusterFacts) -> Vec<Finding> {
    let finding = |(id, reason): &(NodeId, String)| {
        let message = format!("node {id} cannot apply {reason}");
        Finding::problem(Check::Settings, message, "Fix the cause on the node, or change the setting").run(SHOW).on(*id)
    };
    facts.settings.unapplied.iter().map(finding).collect()
}

/// A load balancer's health checks alone exceed the threshold, whereas a stray connection does not.
pub(super) fn proxies(facts: &ClusterFacts) -> Vec<Finding> {
    const MIN_REFUSALS: u64 = 5;
    let affected = facts.reports().filter(|(_, report)| report.refused_proxy_headers >= MIN_REFUSALS);
    let findings = affected.map(|(id, report)| {
        let message = format!(
            "node {id} refused {} connections in the last minute because of a missing or unexpected PROXY protocol header",
            report.refused_proxy_headers
        );
        let action = "List exactly the load balancers in client.trusted_proxies. The node's log has the addresses";
        Finding::warning(Check::Settings, message, action).on(id)
    });
    findings.collect()
}

/// Returns the nodes that the comparison has omitted, for the production checklist.
pub(super) fn uncompared(facts: &ClusterFacts) -> Vec<Finding> {
    let findings = facts.reports().filter(|(id, _)| !facts.settings.compared.contains(id)).map(|(id, _)| {
        let message = format!("node {id} has not reported the current settings");
        Finding::unknown(Check::Settings, message, "If this persists, check its log").on(id)
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found, report};

    #[test]
    fn refusing_a_load_balancer_is_a_warning() {
        let mut facts = cluster(3);
        report(&mut facts, 1).refused_proxy_headers = 1;
        report(&mut facts, 2).refused_proxy_headers = 60;
        assert_eq!(found(&facts), ["warning settings 2"]);
    }

    #[test]
    fn differing_and_unapplied_settings_are_problems() {
        let mut facts = cluster(3);
        facts.settings.differences.push("[audit.file] is set on node 1 but not on nodes 2, 3".to_owned());
        facts.settings.unapplied.push((NodeId(2), "[audit.file]: no such directory".to_owned()));
        assert_eq!(found(&facts), ["problem settings", "problem settings 2"]);
    }
}
