//! Reports the work that a drill or a paused cluster deliberately leaves undone.

use crate::facts::ClusterFacts;
use crate::finding::{Check, Finding};

pub(super) fn drill(facts: &ClusterFacts) -> Vec<Finding> {
    let message = "this cluster is a restore drill: backups, audit sinks, notifications and rotation are disabled";
    let action = "Keep production clients away from it, and delete its nodes when the drill is over";
    Vec::from_iter(facts.is_drill.then(|| Finding::warning(Check::Drill, message, action)))
}

/// Describes the work that waits for `cluster resume`.
pub(super) const fn describe(facts: &ClusterFacts) -> &'static str {
    if facts.is_drill {
        "scheduled deletions are paused after a restore or recovery"
    } else if facts.defers_backups {
        "backups, audit sink deliveries, alarm notifications, rotations and scheduled deletions are paused after a \
         restore or recovery"
    } else {
        "rotations, scheduled deletions and alarm notifications are paused after a restore or recovery"
    }
}

/// Removes the findings about work that is not allowed to run, because their advice would not help.
pub(super) fn omit_consequences(facts: &ClusterFacts, findings: &mut Vec<Finding>) {
    let omitted: &[Check] = if facts.is_drill {
        &[
            Check::Backup,
            Check::AuditSink,
            Check::BackupSchedule,
            Check::BackupDestination,
            Check::Alarms,
            Check::Rotation,
        ]
    } else if facts.defers_backups {
        &[Check::Backup, Check::AuditSink]
    } else {
        &[]
    };
    findings.retain(|finding| !omitted.iter().any(|check| finding.is(*check)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::testing::{cluster, found};

    #[test]
    fn missed_backups_are_attributed_to_their_cause() {
        let mut facts = ClusterFacts { awaits_resume: true, ..cluster(3) };
        facts.backups.as_mut().unwrap().is_overdue = true;
        assert_eq!(found(&facts), ["problem resume", "problem backup"]);
        facts.defers_backups = true;
        assert_eq!(found(&facts), ["problem resume"]);
        assert!(crate::evaluate(&facts)[0].message.contains("backups"));
        facts.awaits_resume = false;
        facts.is_drill = true;
        assert_eq!(found(&facts), ["warning drill"]);
    }
}
