//! Checks that the nodes still hold what they have acknowledged, and can write checkpoints.

use types::format::size;

use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};

pub(super) fn lost_data(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, report) in facts.reports() {
        if report.has_writes_leader_lost {
            let message = format!("node {id} holds acknowledged writes that the leader has lost");
            let action = format!(
                "Preserve node {id}: do not replace or erase it. Stop it, save its data, and see \"The leader has lost \
                 writes\" in the manual"
            );
            let command = "conclave backup create --from-data-dir DIRECTORY --keyfile KEYFILE --to DESTINATION";
            findings.push(Finding::problem(Check::DataLoss, message, action).on(id).run(command));
        }
        if report.is_refilling {
            let message = format!("node {id} has lost synced data, and is waiting to be refilled by a leader");
            let action = "Check this node's disk, and start all other nodes. If they still elect no leader, none can prove \
                          that it has every write: run `conclave cluster recover`";
            findings.push(Finding::problem(Check::DataLoss, message, action).on(id));
        }
    }
    findings
}

pub(super) fn checkpoints(facts: &ClusterFacts) -> Vec<Finding> {
    let failing = facts.reports().filter_map(|(id, report)| {
        let message = format!("node {id} cannot write a checkpoint: {}", report.checkpoint_failure.as_ref()?);
        let action = "Free some space or repair the disk before the log fills it. The node keeps retrying";
        Some(Finding::problem(Check::Disk, message, action).on(id))
    });
    failing.collect()
}

pub(super) fn checkpoint_space(facts: &ClusterFacts) -> Vec<Finding> {
    let short = facts.reports().filter(|(_, report)| report.checkpoint_failure.is_none()).filter_map(|(id, report)| {
        let free = report.disk?.free_bytes;
        let needed = report.next_checkpoint_bytes.filter(|needed| *needed > free)?;
        let message =
            format!("node {id} may need {} for its next checkpoint, but has {} free", size(needed), size(free));
        let action = "Free some space or enlarge the disk. A restart also needs space for a copy of the checkpoint";
        Some(Finding::warning(Check::Disk, message, action).on(id))
    });
    short.collect()
}

/// Removes the advice to replace a node that holds the only copy of some writes.
pub(super) fn protect_survivors(facts: &ClusterFacts, findings: &mut Vec<Finding>) {
    for (id, _) in facts.reports().filter(|(_, report)| report.has_writes_leader_lost) {
        findings.retain(|finding| !(finding.is(Check::Digest) || (finding.is(Check::Lag) && finding.node == Some(id))));
    }
}

#[cfg(test)]
mod tests {
    use crate::checks::testing::{cluster, found, node, report};

    #[test]
    fn checkpoint_that_would_not_fit_is_a_warning() {
        let mut facts = cluster(3);
        let free = report(&mut facts, 1).disk.unwrap().free_bytes;
        report(&mut facts, 1).next_checkpoint_bytes = Some(free);
        report(&mut facts, 2).next_checkpoint_bytes = Some(free + 1);
        assert_eq!(found(&facts), ["warning disk 2"]);
    }

    #[test]
    fn node_with_lost_writes_is_preserved() {
        let mut facts = cluster(3);
        node(&mut facts, 2).applied = 1;
        report(&mut facts, 2).has_writes_leader_lost = true;
        assert_eq!(found(&facts), ["problem data-loss 2"]);
    }

    #[test]
    fn refill_without_a_candidate_names_the_recovery() {
        let mut facts = cluster(3);
        (1..=3).for_each(|id| report(&mut facts, id).is_refilling = true);
        assert!(super::lost_data(&facts)[0].action.contains("conclave cluster recover"));
    }

    #[test]
    fn refill_and_failed_checkpoint_are_problems() {
        let mut facts = cluster(3);
        report(&mut facts, 2).is_refilling = true;
        report(&mut facts, 3).checkpoint_failure = Some("no space".to_owned());
        assert_eq!(found(&facts), ["problem data-loss 2", "problem disk 3"]);
    }
}
