//! The production checklist, for `cluster health --production`. A node evaluates [`checklist`], and the command line
//! combines that with the ordinary findings through [`apply`].
//!
//! The absence of a finding proves nothing: a node may be down, too old to report a fact, or not have measured it yet.
//! An item therefore passes only if the node also lists it as observed. Otherwise it is unknown.

use super::{audit_retention, backups, keyfile, monitoring, next_start, resources, settings};
use crate::facts::{ClusterFacts, Member};
use crate::finding::{Check, Finding, Severity};

/// An item of the checklist.
struct Item {
    check: Check,
    /// Returns whether the item's subject exists and is within reach.
    is_observable: fn(&ClusterFacts) -> bool,
    /// Returns what [`crate::evaluate`] does not report: further faults, and an unknown for each missing fact.
    findings: fn(&ClusterFacts) -> Vec<Finding>,
}

/// Each comment says what the item observes, and what it cannot.
const ITEMS: &[Item] = &[
    // The membership, in which every member responds. Hosts are compared by name, so two names for one machine, and
    // virtual machines on one hypervisor, count as separate.
    Item { check: Check::Voters, is_observable: all_nodes_report, findings: |_| Vec::new() },
    // The unexpired join tokens in the replicated state.
    Item { check: Check::JoinToken, is_observable: |_| true, findings: unused_tokens },
    // Each node's latest repetition of its startup validation. It does not contact an HSM or read the systemd unit.
    Item { check: Check::NextStart, is_observable: all_nodes_report, findings: next_start::unchecked },
    // The settings that each node has in effect at the current revision.
    Item { check: Check::Settings, is_observable: all_nodes_report, findings: settings::uncompared },
    // Each node's offset from the median, including the measurement error, and the caller's offset from the cluster.
    // It does not show that a time service keeps them together. A single node has nothing to be compared with.
    Item {
        check: Check::Clock,
        is_observable: |facts| facts.members.len() > 1 && all_nodes_report(facts),
        findings: resources::uncertain_clocks,
    },
    // Where each node keeps its keyfile and copies of it, and how its credential is encrypted. See `keyfile.rs`.
    Item { check: Check::Keyfile, is_observable: all_nodes_report, findings: keyfiles },
    // A user with a credential, or a role that someone can assume, whose policies allow operating the cluster. It does
    // not show that anyone still has that credential.
    Item { check: Check::OperatorLogin, is_observable: |_| true, findings: operator_login },
    // The schedule in the replicated state.
    Item { check: Check::BackupSchedule, is_observable: |_| true, findings: |_| Vec::new() },
    // The leader's record of a backup that it wrote to the current destination, read back and decrypted, and of the
    // attempts since. It does not show that the keys for a restore exist outside the cluster.
    Item { check: Check::Backup, is_observable: |facts| facts.backups.is_some(), findings: backups::unfinished },
    // Each voter's recent listing of the destination, which has the latest backup, and its test write to a directory.
    // Only the leader's backups show that a bucket is writable.
    Item {
        check: Check::BackupDestination,
        is_observable: |facts| facts.backups.is_some() && all_nodes_report(facts),
        findings: backups::uninspected,
    },
    // A continuing series of requests for each node's `/metrics`. It does not show that an alert reaches anyone.
    Item { check: Check::Monitoring, is_observable: all_nodes_report, findings: monitoring::checklist },
    // Each node's limits against the growth of its archive or, until there is enough of that, against the request rate
    // since the nodes started. It cannot foresee traffic that has not begun.
    Item { check: Check::AuditRetention, is_observable: all_nodes_report, findings: audit_retention::early_estimate },
];

/// Findings that hide others, or mean that the facts may describe another cluster than production.
const OBSTACLES: [Check; 4] = [Check::Quorum, Check::History, Check::Drill, Check::Resume];

/// A node's contribution to the checklist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checklist {
    /// The findings about items that [`crate::evaluate`] does not report.
    pub findings: Vec<Finding>,
    /// The names of the items for which no fact is missing. Empty before release 0.7.
    pub observed: Vec<String>,
}

/// The names of all items, by their result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    pub passed: Vec<&'static str>,
    pub unmet: Vec<&'static str>,
    pub unknown: Vec<&'static str>,
}

/// Evaluates the items, apart from what [`crate::evaluate`] reports about them.
pub fn checklist(facts: &ClusterFacts) -> Checklist {
    if !facts.is_current {
        let finding = unchecked("the cluster", "the node that ran the checks may be out of date", "Try again");
        return Checklist { findings: vec![finding], observed: Vec::new() };
    }
    let mut checklist = Checklist::default();
    for member in facts.members.iter().filter(|member| !reports(member)) {
        let subject = format!("node {}", member.id);
        let finding = unchecked(&subject, "it is down, sealed or starting", "Start or unseal it");
        checklist.findings.push(finding.on(member.id));
    }
    for item in ITEMS {
        let findings = (item.findings)(facts);
        if (item.is_observable)(facts) && findings.iter().all(|finding| finding.severity != Severity::Unknown) {
            checklist.observed.push(item.check.name().to_owned());
        }
        checklist.findings.extend(findings);
    }
    checklist
}

/// Turns the ordinary warnings about items into problems, adds those of a node's `checklist`, and judges each item.
pub fn apply(findings: &mut Vec<Finding>, checklist: Checklist) -> Verdict {
    for finding in findings.iter_mut().filter(|finding| finding.severity == Severity::Warning) {
        if ITEMS.iter().any(|item| finding.is(item.check)) {
            finding.severity = Severity::Problem;
        }
    }
    let Checklist { findings: further, mut observed } = checklist;
    if let Some(obstacle) = OBSTACLES.into_iter().find(|check| findings.iter().any(|finding| finding.is(*check))) {
        let cause = format!("the {} check has a finding", obstacle.name());
        findings.push(unchecked("the cluster", &cause, "Resolve that first"));
        observed.clear();
    } else if observed.is_empty() && !further.iter().any(|finding| finding.is(Check::NodeReport)) {
        let cause = "no unsealed node of release 0.7 or later has responded";
        findings.push(unchecked("the cluster", cause, "Start, unseal or upgrade the nodes"));
    }
    findings.extend(further);

    let mut verdict = Verdict::default();
    for name in ITEMS.iter().map(|item| item.check.name()) {
        match findings.iter().filter(|finding| finding.check == name).map(|finding| finding.severity).min() {
            Some(Severity::Problem | Severity::Warning) => verdict.unmet.push(name),
            None if observed.iter().any(|item| item == name) => verdict.passed.push(name),
            Some(Severity::Unknown) | None => verdict.unknown.push(name),
        }
    }
    verdict
}

fn all_nodes_report(facts: &ClusterFacts) -> bool {
    facts.members.iter().all(reports)
}

/// Returns whether a member is unsealed, and has published a complete report.
fn reports(member: &Member) -> bool {
    member.running().and_then(|node| node.report.as_ref()).is_some_and(|report| report.keys.is_some())
}

fn unchecked(subject: &str, cause: &str, action: &str) -> Finding {
    let message = format!("the production checklist could not be checked for {subject}, because {cause}");
    Finding::unknown(Check::NodeReport, message, action)
}

fn unused_tokens(facts: &ClusterFacts) -> Vec<Finding> {
    let findings = facts.unused_tokens.iter().map(|id| {
        let message = format!("the join token for node {id} is unused");
        Finding::problem(Check::JoinToken, message, "Use it, or revoke it")
            .run(format!("conclave cluster join-token revoke {id}"))
    });
    findings.collect()
}

fn keyfiles(facts: &ClusterFacts) -> Vec<Finding> {
    let setups = facts.running().filter_map(|(member, node)| Some((member, node.report.as_ref()?.keys.as_ref()?)));
    setups.flat_map(|(member, keys)| keyfile::checklist(member, keys)).collect()
}

fn operator_login(facts: &ClusterFacts) -> Vec<Finding> {
    let finding = match facts.has_operator {
        Some(true) => return Vec::new(),
        Some(false) => {
            let message = "nobody can log in and use ConclaveOperator or AdministratorAccess, so daily work needs \
                           root's credentials";
            Finding::problem(Check::OperatorLogin, message, "Create a login for each operator")
                .run("conclave access add-person NAME --operator")
        }
        None => {
            let message = "the policies are too complex to tell whether an operator can log in";
            Finding::unknown(
                Check::OperatorLogin,
                message,
                "Attach ConclaveOperator directly to a user with a password",
            )
        }
    };
    vec![finding]
}

#[cfg(test)]
mod tests {
    use types::NodeId;

    use super::*;
    use crate::checks::evaluate;
    use crate::checks::testing::{cluster, node, report, summarize};
    use crate::facts::{
        AuditForecast, AuditTraffic, BackupFacts, ClockOffset, DestinationFault, DestinationProbe, NextStart,
        NodeState, Unsealing,
    };
    use crate::key_setup::KeySetup;

    type Change = fn(&mut ClusterFacts);

    const TRAFFIC: AuditTraffic = AuditTraffic { days: 90, max_bytes: 16 << 30, records: 300, seconds: 60 };

    /// Ways to break the subject of each item.
    const FAULTS: &[(Check, Change)] = &[
        (Check::Voters, |facts| facts.members.truncate(2)),
        (Check::Voters, |facts| facts.members[1].address = "n1:7411".to_owned()),
        (Check::JoinToken, |facts| facts.unused_tokens.push(NodeId(4))),
        (Check::NextStart, |facts| report(facts, 2).next_start.as_mut().unwrap().unsealing = Unsealing::Fails),
        (Check::Settings, |facts| facts.settings.differences.push("[limits] differs".to_owned())),
        (Check::Clock, |facts| node(facts, 2).clock = Some(ClockOffset { ahead_ms: 2_000, error_ms: 1 })),
        (Check::Keyfile, |facts| report(facts, 2).keys.as_mut().unwrap().has_keyfile_with_data = true),
        (Check::OperatorLogin, |facts| facts.has_operator = Some(false)),
        (Check::BackupSchedule, |facts| facts.backups = None),
        (Check::Backup, |facts| facts.backups.as_mut().unwrap().failure = Some("disk full".to_owned())),
        (Check::Backup, |facts| facts.backups.as_mut().unwrap().is_overdue = true),
        (Check::BackupDestination, |facts| probe(facts).write_failure = Some("read-only".to_owned())),
        (Check::BackupDestination, |facts| {
            report(facts, 2).backup_destination = Some(DestinationFault::Missing("latest".to_owned()));
        }),
        (Check::Monitoring, |facts| report(facts, 2).scrape_ages_s = vec![301]),
        (Check::AuditRetention, |facts| {
            report(facts, 2).audit.forecast = Some(AuditForecast { days: 90, max_bytes: 1, needed_bytes: 2 });
        }),
    ];

    /// Ways to hide the subject of an item while all nodes respond.
    const GAPS: &[(Check, Change)] = &[
        (Check::NextStart, |facts| report(facts, 2).next_start = None),
        (Check::Settings, |facts| facts.settings.compared.truncate(2)),
        (Check::Clock, |facts| node(facts, 2).clock = None),
        (Check::Clock, |facts| node(facts, 3).clock = Some(ClockOffset { ahead_ms: 1_500, error_ms: 900 })),
        (Check::Keyfile, |facts| report(facts, 2).keys = Some(KeySetup::default())),
        (Check::OperatorLogin, |facts| facts.has_operator = None),
        (Check::Backup, |facts| facts.backups = Some(BackupFacts::default())),
        (Check::BackupDestination, |facts| report(facts, 2).destination_probe = None),
        (Check::BackupDestination, |facts| probe(facts).is_recent = false),
        (Check::Monitoring, |facts| report(facts, 2).scrape_ages_s = vec![1]),
        (Check::AuditRetention, |facts| report(facts, 2).audit.traffic = None),
        (Check::AuditRetention, |facts| {
            report(facts, 2).audit.traffic = Some(AuditTraffic { seconds: 19, records: 0, ..TRAFFIC })
        }),
        (Check::AuditRetention, |facts| {
            report(facts, 2).audit.traffic = Some(AuditTraffic { records: 900, ..TRAFFIC })
        }),
    ];

    fn probe(facts: &mut ClusterFacts) -> &mut DestinationProbe {
        report(facts, 2).destination_probe.as_mut().unwrap()
    }

    fn ready() -> ClusterFacts {
        let mut facts = ClusterFacts { is_current: true, has_operator: Some(true), ..cluster(3) };
        facts.settings.compared = [1, 2, 3].map(NodeId).into();
        for id in 1..=3 {
            let report = report(&mut facts, id);
            report.keys = Some(KeySetup { copies: Some(Vec::new()), ..KeySetup::default() });
            report.next_start = Some(NextStart::default());
            report.destination_probe = Some(DestinationProbe { is_recent: true, write_failure: None });
            report.scrape_ages_s = vec![1, 16, 31];
            report.audit.traffic = Some(TRAFFIC);
        }
        facts
    }

    fn check(change: impl FnOnce(&mut ClusterFacts)) -> (Verdict, Vec<String>) {
        let mut facts = ready();
        change(&mut facts);
        let mut findings = evaluate(&facts);
        let verdict = apply(&mut findings, checklist(&facts));
        (verdict, summarize(&findings))
    }

    #[test]
    fn complete_installation_passes_every_item() {
        let (verdict, findings) = check(|_| ());
        assert_eq!(findings, [""; 0]);
        assert_eq!(verdict.passed.len(), ITEMS.len());
    }

    #[test]
    fn every_item_is_unmet_if_its_subject_is_broken() {
        for name in ITEMS.iter().map(|item| item.check.name()) {
            assert!(FAULTS.iter().any(|(check, _)| check.name() == name), "add a fault for `{name}`");
        }
        for (item, fault) in FAULTS {
            assert_eq!(check(fault).0.unmet, [item.name()]);
        }
    }

    #[test]
    fn item_is_unknown_if_a_fact_is_missing() {
        for (item, gap) in GAPS {
            let (verdict, findings) = check(gap);
            assert_eq!(verdict.unknown, [item.name()]);
            assert_eq!(findings.len(), 1, "{findings:?}");
            assert!(findings[0].starts_with(&format!("unknown {}", item.name())), "{findings:?}");
        }
    }

    #[test]
    fn silent_node_leaves_only_the_items_about_replicated_state() {
        let silences: [Change; 4] = [
            |facts| facts.members[2].state = NodeState::Down(None),
            |facts| facts.members[2].state = NodeState::Sealed,
            |facts| node(facts, 3).report = None,
            |facts| report(facts, 3).keys = None,
        ];
        for silence in silences {
            let (verdict, findings) = check(silence);
            assert_eq!(verdict.passed, ["join-token", "operator-login", "backup-schedule", "backup"]);
            assert!(findings.contains(&"unknown node-report 3".to_owned()), "{findings:?}");
        }
    }

    #[test]
    fn nothing_passes_without_a_current_view_of_production() {
        let obstacles: [Change; 4] = [
            |facts| facts.is_current = false,
            |facts| facts.is_drill = true,
            |facts| facts.awaits_resume = true,
            |facts| node(facts, 1).is_leader = false,
        ];
        for obstacle in obstacles {
            assert_eq!(check(obstacle).0.unknown.len(), ITEMS.len());
        }
    }

    #[test]
    fn checklist_of_an_older_release_passes_nothing() {
        let mut findings = Vec::new();
        assert_eq!(apply(&mut findings, Checklist::default()).unknown.len(), ITEMS.len());
        assert_eq!(summarize(&findings), ["unknown node-report"]);
    }

    #[test]
    fn clock_of_a_single_node_is_unknown() {
        assert_eq!(check(|facts| facts.members.truncate(1)).0.unknown, ["clock"]);
    }

    #[test]
    fn backups_are_unknown_without_a_schedule() {
        assert_eq!(check(|facts| facts.backups = None).0.unknown, ["backup", "backup-destination"]);
    }

    #[test]
    fn forecast_replaces_the_early_estimate() {
        let (verdict, _) = check(|facts| {
            for id in 1..=3 {
                let audit = &mut report(facts, id).audit;
                audit.forecast = Some(AuditForecast { days: 90, max_bytes: 2, needed_bytes: 1 });
                audit.traffic = None;
            }
        });
        assert_eq!(verdict.passed.len(), ITEMS.len());
    }

    #[test]
    fn only_warnings_about_items_become_problems() {
        let (_, findings) = check(|facts| {
            facts.backups = None;
            report(facts, 1).has_unlocked_keys = true;
        });
        assert_eq!(findings, ["warning key-memory 1", "problem backup-schedule"]);
    }
}
