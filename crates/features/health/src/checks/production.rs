//! The production checklist, for `cluster health --production`. A node evaluates [`checklist`], and the command line
//! combines that with the ordinary findings through [`apply`].

use std::time::Duration;

use types::NodeId;

use super::replace_command;
use crate::facts::{ClusterFacts, KeySetup, Member, NodeReport};
use crate::finding::{Check, Finding, Severity};
use crate::format::list;

/// The checks that make up the checklist.
const ITEMS: &[Check] = &[
    Check::Voters,
    Check::JoinToken,
    Check::NextStart,
    Check::Settings,
    Check::Clock,
    Check::Keyfile,
    Check::OperatorLogin,
    Check::BackupSchedule,
    Check::Backup,
    Check::BackupDestination,
    Check::Monitoring,
    Check::AuditRetention,
];
/// Prometheus treats older samples as stale.
const MAX_SCRAPE_AGE: Duration = Duration::from_mins(5);

/// Returns the unmet items that [`crate::evaluate`] does not report.
pub fn checklist(facts: &ClusterFacts) -> Vec<Finding> {
    let mut findings: Vec<_> = facts.unused_tokens.iter().copied().map(unused_token).collect();
    let mut unscraped = Vec::new();
    for member in &facts.members {
        let report = member.running().and_then(|node| node.report.as_ref());
        let Some(NodeReport { keys: Some(keys), scrape_age_s, .. }) = report else {
            findings.push(unchecked(&format!("node {}", member.id)).on(member.id));
            continue;
        };
        findings.extend(keyfile(facts, member, keys));
        if scrape_age_s.is_none_or(|age| age > MAX_SCRAPE_AGE.as_secs()) {
            unscraped.push(member.id);
        }
    }
    if !unscraped.is_empty() {
        findings.push(monitoring(unscraped));
    }
    if !facts.has_operator {
        let message = "nobody has ConclaveOperator or AdministratorAccess, so daily work needs root's credentials";
        let finding = Finding::problem(Check::OperatorLogin, message, "Create a login for each operator");
        findings.push(finding.run("conclave access add-person NAME --operator"));
    }
    if facts.backups.as_ref().is_some_and(|backups| backups.last.is_none() && backups.failure.is_none()) {
        findings.push(Finding::problem(Check::Backup, "the first scheduled backup has not finished", "Wait for it"));
    }
    findings
}

/// Turns the ordinary findings about checklist items into problems, and adds a node's `checklist`, if one has sent it.
pub fn apply(findings: &mut Vec<Finding>, checklist: Option<Vec<Finding>>) {
    for finding in &mut *findings {
        if ITEMS.iter().any(|item| finding.is(*item)) {
            finding.severity = Severity::Problem;
        }
    }
    findings.extend(checklist.unwrap_or_else(|| vec![unchecked("the cluster")]));
}

/// Returns the names of the items that are known to be met, given the result of [`apply`].
pub fn passed(findings: &[Finding]) -> Vec<&'static str> {
    let has = |check| findings.iter().any(|finding| finding.is(check));
    // These findings hide others.
    if [Check::NodeReport, Check::Quorum, Check::History, Check::Drill, Check::Resume].into_iter().any(has) {
        return Vec::new();
    }
    let is_untested = |item| matches!(item, Check::Backup | Check::BackupDestination) && has(Check::BackupSchedule);
    ITEMS.iter().copied().filter(|item| !has(*item) && !is_untested(*item)).map(Check::name).collect()
}

fn unchecked(subject: &str) -> Finding {
    let message = format!("the production checklist could not be checked for {subject}");
    Finding::problem(Check::NodeReport, message, "Every node must be unsealed and run release 0.6 or later")
}

fn unused_token(id: NodeId) -> Finding {
    let message = format!("the join token for node {id} is unused");
    Finding::problem(Check::JoinToken, message, "Use it, or revoke it")
        .run(format!("conclave cluster join-token revoke {id}"))
}

fn keyfile(facts: &ClusterFacts, member: &Member, keys: &KeySetup) -> Option<Finding> {
    let id = member.id;
    let (severity, message) = if keys.has_keyfile_with_data {
        (Severity::Problem, format!("node {id} stores the keyfile on its data disk"))
    } else if keys.has_host_key_with_data {
        (Severity::Warning, format!("node {id} has no TPM, so systemd's key for the keyfile is on its data disk"))
    } else {
        return None;
    };
    let action = "Whoever has that disk can read the secrets. Once there are three voters, stop this node, and join its \
                  machine again with --protect-keyfile and the token from";
    Some(Finding::new(Check::Keyfile, severity, message, action).on(id).run(replace_command(facts, member)))
}

fn monitoring(unscraped: Vec<NodeId>) -> Finding {
    let message = format!("nothing has scraped /metrics of node {} in the last five minutes", list(unscraped));
    let action = "Copy prometheus.yml and rules.yml from /usr/share/doc/conclave/deploy/observability, put the cluster's \
                  ca.pem beside them, list the nodes as targets, and start Prometheus on a machine that is not a \
                  trusted proxy";
    Finding::problem(Check::Monitoring, message, action)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::evaluate;
    use crate::checks::testing::{cluster, report, summarize};
    use crate::facts::BackupFacts;

    fn ready(voters: u8) -> ClusterFacts {
        let mut facts = ClusterFacts { has_operator: true, ..cluster(voters.into()) };
        for id in 1..=voters {
            let report = report(&mut facts, id.into());
            report.keys = Some(KeySetup::default());
            report.scrape_age_s = Some(300);
        }
        facts
    }

    fn check(facts: &ClusterFacts) -> Vec<Finding> {
        let mut findings = evaluate(facts);
        apply(&mut findings, Some(checklist(facts)));
        findings
    }

    #[test]
    fn unmet_items_do_not_change_the_ordinary_findings() {
        let mut facts = ready(3);
        assert_eq!(passed(&check(&facts)).len(), ITEMS.len());
        facts.has_operator = false;
        facts.unused_tokens = vec![NodeId(4)];
        facts.backups = Some(BackupFacts::default());
        report(&mut facts, 1).keys = Some(KeySetup { has_keyfile_with_data: true, ..KeySetup::default() });
        report(&mut facts, 2).keys = Some(KeySetup { has_host_key_with_data: true, ..KeySetup::default() });
        report(&mut facts, 3).scrape_age_s = Some(301);
        assert_eq!(evaluate(&facts), []);
        let expected = [
            "problem join-token",
            "problem keyfile 1",
            "warning keyfile 2",
            "problem monitoring",
            "problem operator-login",
            "problem backup",
        ];
        assert_eq!(summarize(&check(&facts)), expected);
    }

    #[test]
    fn only_warnings_about_items_become_problems() {
        let mut facts = ClusterFacts { backups: None, ..ready(1) };
        report(&mut facts, 1).has_unlocked_keys = true;
        let findings = check(&facts);
        assert_eq!(summarize(&findings), ["problem voters", "warning key-memory 1", "problem backup-schedule"]);
        assert!(!passed(&findings).contains(&"backup"));
    }

    #[test]
    fn older_release_passes_nothing() {
        let mut facts = ready(3);
        report(&mut facts, 2).keys = None;
        assert_eq!(summarize(&check(&facts)), ["problem node-report 2"]);
        let mut findings = Vec::new();
        apply(&mut findings, None);
        assert_eq!(summarize(&findings), ["problem node-report"]);
        assert!(passed(&findings).is_empty());
    }
}
