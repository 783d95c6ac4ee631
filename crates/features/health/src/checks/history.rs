//! Reports the histories that a restore or a recovery has started or left behind.

use types::format::counted;

use super::read_only_access::shortened;
use crate::facts::{AbandonedFacts, ClusterFacts, HistoryConflict, LostRevocations};
use crate::finding::{Check, Finding};
use crate::format::list;

pub(super) fn conflict(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(HistoryConflict { address, other_serves, must_wait }) = &facts.conflict else { return Vec::new() };
    let effect = match (must_wait, other_serves) {
        (true, false) => {
            "That side is sealed or has no quorum, and this side refuses requests for as long as that side is reachable"
        }
        (true, true) => "This side refuses requests for as long as the other side is reachable",
        (false, true) => "Both sides serve requests",
        (false, false) => "This side serves requests, but may lack changes that were made there",
    };
    // A recovered node is still a member on the old side, where it counts as down.
    let own = list(facts.running().map(|(member, _)| member.address.as_str()));
    let message = format!(
        "history conflict: after a restore or recovery, another history of this cluster is running at {address}. \
         {effect}. This side is running at {own}"
    );
    let action = "Stop the nodes of the history that you do not want. The other side then serves by itself. See \
                  \"Two histories\" in the manual";
    vec![Finding::problem(Check::History, message, action)]
}

pub(super) fn abandoned_changes(facts: &ClusterFacts) -> Vec<Finding> {
    // Nodes differ only while they copy or search the records.
    let fullest = facts.reports().filter_map(|(_, report)| report.audit.abandoned).max_by_key(|it| it.count);
    let Some(AbandonedFacts { count, first_ms, last_ms }) = fullest else { return Vec::new() };
    let [first, last] = [first_ms, last_ms]
        .map(|millis| jiff::Timestamp::from_second((millis / 1_000).cast_signed()).unwrap_or_default());
    let message = format!(
        "a takeover, recovery or restore abandoned {} to IAM, KMS or resource policies, made from {first} to {last}. \
         The cluster repeats only the revocations among them",
        counted(count, "change")
    );
    let action =
        "List them, and repeat the others if they still apply. This warning ends 14 days after their records arrived";
    let command = format!("conclave audit lookup --all-accounts --abandoned --since {first} --until {last}");
    vec![Finding::warning(Check::AbandonedChanges, message, action).run(command)]
}

pub(super) fn lost_revocations(facts: &ClusterFacts) -> Vec<Finding> {
    let LostRevocations { outstanding, failure } = &facts.lost_revocations;
    let mut findings = Vec::new();
    if !outstanding.is_empty() {
        let changes = shortened(outstanding.iter().cloned()).join("; ");
        let message = format!("the cluster has not repeated these lost changes, which may reduce access: {changes}");
        let action = "Make each change again, even if you then undo it. See \"Lost revocations\" in the manual";
        findings.push(Finding::problem(Check::LostRevocations, message, action));
    }
    if let Some(failure) = failure {
        let message = format!("the cluster cannot repeat its lost revocations: {failure}");
        let action = "It keeps trying. Until it succeeds, repeat the abandoned revocations yourself";
        findings.push(Finding::problem(Check::LostRevocations, message, action));
    }
    findings
}

/// Removes the symptoms of a conflict. Their advice, such as another recovery, would make it worse.
pub(super) fn remove_symptoms(facts: &ClusterFacts, findings: &mut Vec<Finding>) {
    if facts.conflict.as_ref().is_some_and(|conflict| conflict.must_wait) {
        let symptoms = [Check::Quorum, Check::FaultTolerance, Check::NodeDown, Check::Network, Check::Resume];
        findings.retain(|finding| symptoms.iter().all(|symptom| symptom.name() != finding.check));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found, node};
    use crate::facts::NodeState;

    #[test]
    fn both_sides_report_the_conflict_and_not_its_symptoms() {
        let conflict =
            |must_wait| Some(HistoryConflict { address: "n3:7400".to_owned(), other_serves: must_wait, must_wait });
        assert_eq!(found(&ClusterFacts { conflict: conflict(false), ..cluster(3) }), ["problem history"]);

        let mut waiting = ClusterFacts { conflict: conflict(true), ..cluster(3) };
        waiting.members[2].state = NodeState::Down(None);
        (1..=2).for_each(|id| node(&mut waiting, id).has_quorum = false);
        assert_eq!(found(&waiting), ["problem history"]);
        assert!(super::conflict(&waiting)[0].message.ends_with("This side is running at n1:7401, n2:7401"));
    }
}
