//! Checks each node's connections and watches against their limits, and its load against its CPU.

use types::NodeId;

use crate::facts::{CapacityFacts, ClusterFacts};
use crate::finding::{Check, Finding};

const WARNING_PERCENT: u64 = 80;

pub(super) fn usage(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, report) in facts.reports() {
        findings.extend(report.capacity.iter().filter_map(|pool| almost_full(id, pool)));
        if report.is_overloaded {
            let message = format!("node {id} was overloaded in the last minute, and delayed or throttled requests");
            let action = "If this persists, give the node more CPU, or let clients cache and watch their secrets";
            findings.push(Finding::warning(Check::Capacity, message, action).on(id));
        }
    }
    findings
}

fn almost_full(id: NodeId, pool: &CapacityFacts) -> Option<Finding> {
    let CapacityFacts { resource, used, limit } = pool;
    let percent = used.saturating_mul(100).checked_div(*limit).filter(|percent| *percent >= WARNING_PERCENT)?;
    let message = format!("node {id} is at {percent}% of its limit on {resource} ({used} of {limit})");
    let action = if resource == CapacityFacts::CONNECTIONS {
        "The node refuses connections at the limit. Raise its limit on open files if it warned about that at startup, \
         or spread the clients over more nodes"
    } else {
        "The node refuses watches at the limit. Use one watch per client, watch fewer secrets, or spread the clients \
         over more nodes"
    };
    Some(Finding::warning(Check::Capacity, message, action).on(id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found, report};

    #[test]
    fn warns_at_eighty_percent() {
        let mut facts = cluster(3);
        for (node, used, limit) in [(1, 79, 100), (2, 80, 100), (3, 0, 0)] {
            report(&mut facts, node).capacity = vec![CapacityFacts { resource: "watches".to_owned(), used, limit }];
        }
        assert_eq!(found(&facts), ["warning capacity 2"]);
    }

    #[test]
    fn warns_about_an_overload() {
        let mut facts = cluster(3);
        report(&mut facts, 3).is_overloaded = true;
        assert_eq!(found(&facts), ["warning capacity 3"]);
    }
}
