//! Checks that backups are scheduled, written and still readable.

use types::format::{node_list, rounded_duration};
use types::reason::is_audit_copy_unfinished;

use crate::facts::{BackupFacts, ClusterFacts, DestinationFault, NodeReport};
use crate::finding::{Check, Finding, Severity};

pub(super) fn schedule(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(BackupFacts { last, failure, is_overdue }) = &facts.backups else {
        let action = "Mount a share on every node, at /mnt/backup under systemd, and set a schedule";
        let finding = Finding::warning(Check::BackupSchedule, "no backups are scheduled", action);
        return vec![finding.run("conclave backup schedule set --to DIR --full 'cron(0 2 * * ? *)' --every 5m")];
    };
    let age = match last {
        Some(last) => format!("the latest backup is {} old", rounded_duration(facts.now.since(*last))),
        None => "there is no backup yet".to_owned(),
    };
    let (severity, message, action) = match failure {
        Some(failure) if !is_audit_copy_unfinished(failure) => (
            Severity::Problem,
            format!("the last scheduled backup reported an error ({age}): {failure}"),
            "Fix the cause. The next attempt clears this problem",
        ),
        _ if *is_overdue => (
            Severity::Problem,
            format!("two scheduled backups were missed, and {age}"),
            "Check that the schedule has future runs, and that the destination responds",
        ),
        Some(_) => (
            Severity::Warning,
            format!("{age}, but the audit trail is still being copied, so a restore would lack audit records"),
            "Wait for the copy to finish",
        ),
        None => return Vec::new(),
    };
    vec![Finding::new(Check::Backup, severity, message, action).run("conclave backup schedule show")]
}

pub(super) fn destination(facts: &ClusterFacts) -> Vec<Finding> {
    let faults = facts.running().filter(|_| facts.backups.is_some()).filter_map(|(member, node)| {
        let id = member.id;
        // Only the leader writes backups, so another node's missing mount does no harm yet.
        let severity = if node.is_leader { Severity::Problem } else { Severity::Warning };
        let (severity, message, action) = match node.report.as_ref()?.backup_destination.as_ref()? {
            DestinationFault::Inaccessible(error) => (
                severity,
                format!("node {id} cannot list the backup destination: {error}"),
                "Make the destination available on every node",
            ),
            DestinationFault::Missing(name) => (
                severity,
                format!("node {id} reports that the latest backup, {name}, is missing or truncated"),
                "Check that all nodes share the destination. If the file is lost, the next backup clears this",
            ),
            // Every node sees the same files.
            DestinationFault::Fork(_) if !node.is_leader => return None,
            DestinationFault::Fork(fork) => (
                Severity::Problem,
                format!("the backup destination has backups from another history, so a restore cannot choose: {fork}"),
                "Stop the copy of this cluster that wrote them, and move away the files that are listed as conflicting",
            ),
            DestinationFault::Unreadable(files) => (
                Severity::Problem,
                format!("node {id} cannot read files in the backup destination: {files}"),
                "Correct the files' owner, or move damaged files away",
            ),
        };
        Some(Finding::new(Check::BackupDestination, severity, message, action).on(id).run("conclave backup list"))
    });
    faults.collect()
}

/// Reports the voters that could not write a backup as the leader. A destination that cannot even be listed has its own
/// finding.
pub(super) fn unwritable(facts: &ClusterFacts) -> Vec<Finding> {
    let voters = facts.running().filter(|(member, _)| member.is_voter && facts.backups.is_some());
    let findings = voters.filter_map(|(member, node)| {
        let report = node.report.as_ref()?;
        let error = report.destination_probe.as_ref()?.write_failure.as_ref()?;
        if matches!(report.backup_destination, Some(DestinationFault::Inaccessible(_))) {
            return None;
        }
        let severity = if node.is_leader { Severity::Problem } else { Severity::Warning };
        let message = format!("node {} cannot write to the backup destination: {error}", member.id);
        let action = "Check the directory's owner, its free space, and that it is mounted read-write below /mnt";
        Some(Finding::new(Check::BackupDestination, severity, message, action).on(member.id))
    });
    findings.collect()
}

/// Returns why the production checklist has no backup to rely on, unless [`schedule`] reports it.
pub(super) fn unfinished(facts: &ClusterFacts) -> Vec<Finding> {
    let is_waiting = |backups: &BackupFacts| backups.last.is_none() && backups.failure.is_none();
    let finding = Finding::unknown(Check::Backup, "the first scheduled backup has not finished", "Wait for it");
    Vec::from_iter(facts.backups.as_ref().is_some_and(is_waiting).then_some(finding))
}

/// Returns the voters without a recent inspection of the destination, for the production checklist.
pub(super) fn uninspected(facts: &ClusterFacts) -> Vec<Finding> {
    let is_inspected = |report: &NodeReport| report.destination_probe.as_ref().is_some_and(|probe| probe.is_recent);
    let voters = facts.reports().filter(|(id, _)| facts.voters().any(|voter| voter.id == *id));
    let nodes: Vec<_> = voters.filter(|(_, report)| !is_inspected(report)).map(|(id, _)| id).collect();
    if nodes.is_empty() || facts.backups.is_none() {
        return Vec::new();
    }
    let message = format!("the backup destination has not been tested recently on {}", node_list(nodes));
    let action = "Nodes test it 15 seconds after they start, and after the first backup. If this persists, check that \
                  the destination responds, and that they run release 0.7 or later";
    vec![Finding::unknown(Check::BackupDestination, message, action)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found, report};

    #[test]
    fn only_failed_and_overdue_backups_are_problems() {
        let with = |backups| found(&ClusterFacts { backups, ..cluster(3) });
        let pending = BackupFacts::default();
        assert_eq!(with(None), ["warning backup-schedule"]);
        assert!(with(Some(pending.clone())).is_empty());
        assert_eq!(with(Some(BackupFacts { is_overdue: true, ..pending.clone() })), ["problem backup"]);
        assert_eq!(with(Some(BackupFacts { failure: Some("full".to_owned()), ..pending })), ["problem backup"]);
    }

    #[test]
    fn running_audit_copy_is_only_a_warning() {
        let running = "it has not finished yet, and continues in the background";
        for (cause, is_overdue, expected) in
            [(running, false, "warning backup"), (running, true, "problem backup"), ("full", false, "problem backup")]
        {
            let failure = Some(format!("the backup is stored, but copying the audit trail failed: {cause}"));
            let backups = Some(BackupFacts { last: None, failure, is_overdue });
            assert_eq!(found(&ClusterFacts { backups, ..cluster(3) }), [expected]);
        }
    }

    #[test]
    fn unshared_destination_is_a_problem_only_on_the_leader() {
        let mut facts = cluster(3);
        report(&mut facts, 1).backup_destination = Some(DestinationFault::Missing("a".to_owned()));
        report(&mut facts, 2).backup_destination = Some(DestinationFault::Inaccessible("b".to_owned()));
        report(&mut facts, 3).backup_destination = Some(DestinationFault::Unreadable("c".to_owned()));
        let expected = ["problem backup-destination 1", "problem backup-destination 3", "warning backup-destination 2"];
        assert_eq!(found(&facts), expected);
        facts.backups = None;
        assert_eq!(found(&facts), ["warning backup-schedule"]);
    }
}
