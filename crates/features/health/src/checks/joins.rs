//! Checks that joins and replacements complete.

use std::time::Duration;

use types::Reason;
use types::format::rounded_duration;

use crate::facts::{ClusterFacts, JoinFacts, JoinStage};
use crate::finding::{Check, Finding, Severity};

/// A join that stays in one stage for longer is stuck.
const STAGE_LIMIT: Duration = Duration::from_mins(10);
/// The limit for a node that is catching up without errors. A large state takes a while to transfer.
const CATCH_UP_LIMIT: Duration = Duration::from_hours(1);
/// The limit for copying the audit trail from the replaced node.
const AUDIT_COPY_LIMIT: Duration = Duration::from_hours(24);
/// Part of the failure that leaders, including released ones, store for a sealed node.
const SEALED: &str = "it is sealed";

pub(super) fn in_progress(facts: &ClusterFacts) -> Vec<Finding> {
    facts.joins.iter().map(|it| join(it, facts.now.since(it.since)).on(it.node)).collect()
}

fn join(JoinFacts { node, replaces, stage, failure, .. }: &JoinFacts, elapsed: Duration) -> Finding {
    let is_copying = failure.as_deref().and_then(Reason::from_released_message) == Some(Reason::AuditCopyPending);
    let limit = match stage {
        JoinStage::CatchingUp if failure.is_none() => CATCH_UP_LIMIT,
        JoinStage::Promoting if is_copying => AUDIT_COPY_LIMIT,
        _ => STAGE_LIMIT,
    };
    let severity = if elapsed > limit { Severity::Problem } else { Severity::Warning };
    let revoke = Some(format!("conclave cluster join-token revoke {node}"));
    let is_sealed = failure.as_ref().is_some_and(|failure| failure.contains(SEALED));
    let (status, action, command) = match stage {
        JoinStage::Starting if is_sealed => ("waiting for the node", "Unseal it", None),
        JoinStage::Starting => ("waiting for the node", "Start it, or cancel the join", revoke),
        JoinStage::CatchingUp => ("catching up", "Wait, or cancel the join", revoke),
        JoinStage::Promoting if is_copying => ("waiting", "Keep both nodes running", None),
        JoinStage::Promoting => ("changing the voters", "Keep the node and a quorum running", None),
        JoinStage::Revoking => ("being cancelled", "Keep a quorum running", None),
    };
    let subject = match replaces {
        Some(old) => format!("the replacement of node {old} by node {node}"),
        None => format!("the join of node {node}"),
    };
    let failure = failure.as_ref().map(|failure| format!(": {failure}")).unwrap_or_default();
    let message = format!("{subject} has been {status} for {}{failure}", rounded_duration(elapsed));
    Finding { command, ..Finding::new(Check::Join, severity, message, action) }
}

#[cfg(test)]
mod tests {
    use types::NodeId;

    use super::*;
    use crate::checks::testing::{NOW, cluster, command, found};
    use crate::facts::NodeState;

    /// Returns three voters and a learner that has been in `stage` for `minutes`.
    fn joining(stage: JoinStage, minutes: u64, failure: Option<&str>) -> ClusterFacts {
        let failure = failure.map(str::to_owned);
        let join = JoinFacts { node: NodeId(4), replaces: Some(NodeId(3)), stage, since: NOW, failure };
        let mut facts = ClusterFacts { now: NOW.plus(Duration::from_mins(minutes)), joins: vec![join], ..cluster(4) };
        facts.members[3].is_voter = false;
        facts
    }

    #[test]
    fn join_is_a_problem_only_when_stuck() {
        for (stage, minutes, failure, expected) in [
            (JoinStage::Starting, 10, Some("refused"), "warning join 4"),
            (JoinStage::Starting, 11, None, "problem join 4"),
            (JoinStage::CatchingUp, 11, None, "warning join 4"),
            (JoinStage::CatchingUp, 11, Some("no space"), "problem join 4"),
            (JoinStage::CatchingUp, 61, None, "problem join 4"),
            (JoinStage::Revoking, 11, None, "problem join 4"),
        ] {
            assert_eq!(found(&joining(stage, minutes, failure)), [expected], "{stage:?} for {minutes} minutes");
        }
    }

    #[test]
    fn only_a_revocable_join_suggests_revoking() {
        assert_eq!(command(&joining(JoinStage::CatchingUp, 0, None)), "conclave cluster join-token revoke 4");
        assert_eq!(in_progress(&joining(JoinStage::Promoting, 0, None))[0].command, None);
        assert_eq!(in_progress(&joining(JoinStage::Starting, 0, Some("node 4: it is sealed")))[0].command, None);
    }

    #[test]
    fn sealed_joining_node_is_still_reported() {
        let mut facts = joining(JoinStage::CatchingUp, 0, None);
        facts.members[3].state = NodeState::Sealed;
        assert_eq!(found(&facts), ["warning sealed 4", "warning join 4"]);
    }
}
