//! Fixtures for the tests of the checks.

use types::{NodeId, Timestamp};

use super::evaluate;
use crate::facts::{BackupFacts, ClockOffset, ClusterFacts, Disk, Member, NodeReport, NodeState, Running};
use crate::finding::Finding;

pub(super) const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);

/// Returns a healthy cluster whose leader is node 1.
pub(super) fn cluster(voters: u64) -> ClusterFacts {
    let disk = Disk { free_bytes: 50 << 30, total_bytes: 100 << 30, free_inodes: Some(1 << 20) };
    let member = |id| Member {
        id: NodeId(id),
        address: format!("n{id}:7401"),
        is_voter: true,
        state: NodeState::Running(Box::new(Running {
            version: "0.3.0".to_owned(),
            newest_level: Some(3),
            is_leader: id == 1,
            has_quorum: true,
            committed: 100,
            applied: 100,
            digest: Some((50, [1; 32])),
            clock: Some(ClockOffset::default()),
            report: Some(NodeReport { disk: Some(disk), committed_earlier: 90, ..NodeReport::default() }),
        })),
    };
    ClusterFacts {
        now: NOW,
        members: (1..=voters).map(member).collect(),
        level: Some(3),
        backups: Some(BackupFacts { last: Some(NOW), ..BackupFacts::default() }),
        ..ClusterFacts::default()
    }
}

pub(super) fn node(facts: &mut ClusterFacts, id: usize) -> &mut Running {
    let NodeState::Running(node) = &mut facts.members[id - 1].state else { panic!("node {id} is not running") };
    node
}

pub(super) fn report(facts: &mut ClusterFacts, id: usize) -> &mut NodeReport {
    node(facts, id).report.as_mut().unwrap()
}

/// Summarizes each finding as `SEVERITY CHECK [NODE]`.
pub(super) fn summarize(findings: &[Finding]) -> Vec<String> {
    let line = |Finding { check, severity, node, .. }: &Finding| {
        format!("{} {check}{}", severity.name(), node.map(|id| format!(" {id}")).unwrap_or_default())
    };
    findings.iter().map(line).collect()
}

pub(super) fn found(facts: &ClusterFacts) -> Vec<String> {
    summarize(&evaluate(facts))
}

/// Returns the command of the most urgent finding.
pub(super) fn command(facts: &ClusterFacts) -> String {
    evaluate(facts).remove(0).command.unwrap()
}
