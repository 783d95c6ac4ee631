//! Checks that audit records are stored and exported.

use std::collections::{BTreeMap, BTreeSet};

use types::NodeId;
use types::format::{counted, node_list};

use crate::facts::{AuditFacts, ClusterFacts, SinkFacts};
use crate::finding::{Check, Finding};

const EVICTIONS: &str = "conclave audit lookup --all-accounts --event AuditEviction";

pub(super) fn trails(facts: &ClusterFacts) -> Vec<Finding> {
    // A slow disk has its own finding.
    let reports = facts.reports().filter(|(_, report)| !report.has_sick_disk());
    reports.filter_map(|(id, report)| Some(trail(id, &report.audit)?.on(id))).collect()
}

pub(super) fn integrity(facts: &ClusterFacts) -> Vec<Finding> {
    let contradicted: BTreeSet<u64> = facts.reports().flat_map(|(_, it)| &it.audit.contradicted).copied().collect();
    let modified = contradicted.into_iter().map(|id| {
        let message = format!("the audit records of node {id} contradict the copies that its peers took earlier");
        Finding::problem(Check::AuditTrail, message, "Find out how its audit files were modified").on(NodeId(id))
    });
    let lost = facts.reports().filter(|(_, report)| report.audit.has_lost_records).map(|(id, _)| {
        let message = format!("node {id} has lost audit records, and no peer has supplied them");
        Finding::warning(Check::AuditTrail, message, "Check its disk, and locate the gap").on(id)
    });
    let incomplete = facts.reports().filter_map(|(id, report)| incomplete_copy(id, &report.audit));
    modified
        .chain(lost)
        .map(|finding| finding.run("conclave audit verify"))
        .chain(incomplete)
        .chain(gaps(facts))
        .collect()
}

fn gaps(facts: &ClusterFacts) -> Vec<Finding> {
    let known: BTreeMap<_, _> = facts.reports().flat_map(|(_, report)| &report.audit.known_gaps).collect();
    let action = "If that node's disk has survived, see \"Recover records from an old disk\" in the manual. Otherwise, \
                  this warning ends when the records would have expired";
    let mut findings: Vec<_> = known.values().map(|gap| Finding::warning(Check::AuditTrail, gap, action)).collect();
    for (id, report) in facts.reports() {
        for failure in &report.audit.failed_merges {
            let message = format!("node {id} cannot merge the former audit trail in {failure}");
            let action = "Fix the cause and restart the node, or move that directory to safe storage";
            findings.push(Finding::warning(Check::AuditTrail, message, action).on(id));
        }
    }
    findings
}

fn incomplete_copy(id: NodeId, audit: &AuditFacts) -> Option<Finding> {
    if audit.incomplete.is_empty() {
        return None;
    }
    let authors = node_list(&audit.incomplete);
    let (cause, action) = if audit.is_copying {
        ("it is still copying", "Keep the other nodes running, and search the trail on one of them until then")
    } else {
        (
            "no reachable member supplies",
            "Start any stopped member. If the node was removed, keep its disk and see \"Recover records from an old disk\" \
             in the manual",
        )
    };
    let message = format!("node {id} has an incomplete copy of the audit trail: {cause} the records of {authors}");
    Some(Finding::warning(Check::AuditTrail, message, action).on(id))
}

fn trail(id: NodeId, AuditFacts { failure, evicted, is_evicting, capacity, .. }: &AuditFacts) -> Option<Finding> {
    if let Some(failure) = failure {
        let message = format!("node {id} cannot write audit records, so it returns no secret values: {failure}");
        let action = "Free space on its disk, or repair the `audit` directory in its data directory";
        return Some(Finding::problem(Check::AuditTrail, message, action));
    }
    if *is_evicting {
        let message = format!("the audit trail of node {id} is full and is evicting records before they expire");
        let action = if capacity.is_some_and(|capacity| capacity.is_limited_by_disk()) {
            "Enlarge its disk or remove other files from it, or stop the client that floods the trail"
        } else {
            "Raise audit.max_bytes, or stop the client that floods the trail"
        };
        return Some(Finding::problem(Check::AuditTrail, message, action).run(EVICTIONS));
    }
    let message = format!("node {id} has evicted {} within the retention period", counted(*evicted, "audit record"));
    (*evicted > 0).then(|| Finding::warning(Check::AuditTrail, message, "Review the evictions").run(EVICTIONS))
}

pub(super) fn sinks(facts: &ClusterFacts) -> Vec<Finding> {
    let each = facts.reports().flat_map(|(id, report)| report.sinks.iter().map(move |it| (id, it)));
    each.filter_map(|(id, it)| Some(sink(id, it)?.on(id))).collect()
}

fn sink(id: NodeId, SinkFacts { name, failure, overdue, skipped }: &SinkFacts) -> Option<Finding> {
    let sink = format!("the {name} audit sink of node {id}");
    if let Some(failure) = failure {
        let action = "Repair the destination or free space on it, or correct the sink's settings";
        let finding = Finding::problem(Check::AuditSink, format!("{sink} is failing: {failure}"), action);
        return Some(finding.run("conclave cluster config get"));
    }
    if *overdue > 0 {
        let message = format!("{sink} has not delivered {} after more than a minute", counted(*overdue, "record"));
        return Some(Finding::problem(Check::AuditSink, message, "Check the load of the receiver, and the network"));
    }
    let message = format!("{sink} has skipped {} since the node started", counted(*skipped, "record"));
    (*skipped > 0).then(|| Finding::warning(Check::AuditSink, message, "Search its log for \"audit sink skipped\""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found, report};

    #[test]
    fn past_evictions_are_only_a_warning() {
        let mut facts = cluster(3);
        report(&mut facts, 1).audit = AuditFacts { evicted: 7, ..AuditFacts::default() };
        report(&mut facts, 2).audit = AuditFacts { evicted: 7, is_evicting: true, ..AuditFacts::default() };
        report(&mut facts, 3).audit.failure = Some("no space".to_owned());
        assert_eq!(found(&facts), ["problem audit-trail 2", "problem audit-trail 3", "warning audit-trail 1"]);
    }

    #[test]
    fn copying_is_reported_only_if_records_are_missing() {
        let mut facts = cluster(3);
        report(&mut facts, 1).audit.is_copying = true;
        report(&mut facts, 2).audit = AuditFacts { incomplete: vec![1], is_copying: true, ..AuditFacts::default() };
        report(&mut facts, 3).audit.incomplete = vec![9];
        assert_eq!(found(&facts), ["warning audit-trail 2", "warning audit-trail 3"]);
    }

    #[test]
    fn contradiction_blames_the_author_once() {
        let mut facts = cluster(3);
        report(&mut facts, 1).audit.contradicted = vec![3];
        report(&mut facts, 2).audit.contradicted = vec![3];
        report(&mut facts, 1).audit.has_lost_records = true;
        assert_eq!(found(&facts), ["problem audit-trail 3", "warning audit-trail 1"]);
    }

    #[test]
    fn failing_and_lagging_sinks_are_problems() {
        let mut facts = cluster(3);
        let well = SinkFacts { name: "file".to_owned(), ..SinkFacts::default() };
        report(&mut facts, 1).sinks = vec![well.clone(), SinkFacts { skipped: 1, ..well.clone() }];
        report(&mut facts, 2).sinks = vec![SinkFacts { overdue: 1, ..well.clone() }];
        report(&mut facts, 3).sinks = vec![SinkFacts { failure: Some("refused".to_owned()), overdue: 1, ..well }];
        assert_eq!(found(&facts), ["problem audit-sink 2", "problem audit-sink 3", "warning audit-sink 1"]);
    }
}
