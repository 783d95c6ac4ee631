//! Checks that secrets are rotated.
//!
//! Findings carry only counts: the permission to describe the cluster does not include listing secrets. A tenant's
//! failure is only a warning, so that no tenant can make the cluster unhealthy.

use types::format::counted;
use types::shell::quoted;

use crate::facts::{ClusterFacts, SecretCounts};
use crate::finding::{Check, Finding};

pub(super) fn failing(facts: &ClusterFacts) -> Vec<Finding> {
    let facts = &facts.rotations;
    let find = |status: &str, region: &str| {
        format!(
            "Find each secret with `conclave secret list --status {status} --region {region}`, and fix the cause that \
             `conclave secret rotation NAME --region {region}` shows"
        )
    };
    let mut findings = Vec::new();
    for (secrets, region, flag) in by_region(&facts.half_applied) {
        let message = format!(
            "the rotation of {secrets} in {region} is half-applied: the target may reject the value that applications get"
        );
        let action = format!("{}. Then retry, or roll back with --rollback", find("half-applied", &flag));
        let retry = format!("conclave secret rotation NAME --retry --region {flag}");
        findings.push(Finding::problem(Check::Rotation, message, action).run(retry));
    }
    for (secrets, region, flag) in by_region(&facts.failed) {
        let message = format!("the latest rotation of {secrets} in {region} failed");
        let retry = format!("conclave secret rotation NAME --retry --region {flag}");
        findings.push(Finding::problem(Check::Rotation, message, find("failing", &flag) + ". Then retry").run(retry));
    }
    for (secrets, region, flag) in by_region(&facts.failed_retirements) {
        let message =
            format!("the previous credential of {secrets} in {region} could not be retired, and is still valid");
        let retry = format!("conclave secret rotation NAME --retire-now --wait --region {flag}");
        findings.push(Finding::problem(Check::Rotation, message, find("failing", &flag) + ". Then retry").run(retry));
    }
    for (secrets, region, flag) in by_region(&facts.without_rotator) {
        let message = format!("the rotator of {secrets} in {region} has been deleted");
        let action = format!(
            "Find each secret with `conclave secret list --status failing --region {flag}`. Create its rotator again, \
             cancel its rotation, or give it another rotator"
        );
        let rotate = format!("conclave secret rotate NAME --rotator ROTATOR --region {flag}");
        findings.push(Finding::problem(Check::Rotation, message, action).run(rotate));
    }
    for (secrets, region, flag) in by_region(&facts.failed_tests) {
        let message = format!("the latest connection test of {secrets} in {region} failed");
        let action = format!(
            "Find each secret with `conclave audit lookup --event TestRotationFailed --region {flag}`, fix the cause \
             that `conclave secret rotation NAME --region {flag}` shows, and test again"
        );
        let test = format!("conclave secret rotation NAME --dry-run --wait --region {flag}");
        findings.push(Finding::warning(Check::Rotation, message, action).run(test));
    }
    if let Some(secrets) = some_secrets(facts.retrying.by_region.values().sum()) {
        let message = format!("the rotation of {secrets} is being retried after an error");
        findings.push(Finding::warning(Check::Rotation, message, "Check the rotators and their target systems"));
    }
    let failures = [&facts.half_applied, &facts.failed, &facts.failed_retirements, &facts.without_rotator];
    if let Some(secrets) = some_secrets(failures.iter().map(|counts| counts.tenants).sum()) {
        let message = format!("the latest rotation of {secrets} in other accounts failed");
        let action = "Check that the [rotation] settings allow their target systems";
        findings.push(Finding::warning(Check::Rotation, message, action));
    }
    findings
}

pub(super) fn overdue(facts: &ClusterFacts) -> Vec<Finding> {
    let facts = &facts.rotations;
    let rotate = |region: &str| format!("conclave secret rotate NAME --region {region}");
    let mut findings = Vec::new();
    for (secrets, region, flag) in by_region(&facts.overdue) {
        let message = format!("the rotation of {secrets} in {region} is overdue");
        let action = format!(
            "A rotation window has passed, for example while the cluster was down. Find each secret with `conclave \
             secret list --status overdue --region {flag}`. Wait for its next window, or rotate it now"
        );
        findings.push(Finding::problem(Check::Rotation, message, action).run(rotate(&flag)));
    }
    if let Some(secrets) = some_secrets(facts.overdue.tenants) {
        let message = format!("the rotation of {secrets} in other accounts is overdue");
        let action = "They rotate in their next window. If not, check the leader's log";
        findings.push(Finding::warning(Check::Rotation, message, action));
    }
    for (secrets, region, flag) in by_region(&facts.restored) {
        let message = format!("deleting and restoring turned off the rotation of {secrets} in {region}");
        let action = format!(
            "Find each secret with `conclave audit lookup --event RestoreSecret --region {flag}`, and turn its \
             rotation on again. To leave it off, cancel its rotation"
        );
        findings.push(Finding::warning(Check::Rotation, message, action).run(rotate(&flag)));
    }
    if let Some(secrets) = some_secrets(facts.restored.tenants) {
        let message = format!("deleting and restoring turned off the rotation of {secrets} in other accounts");
        let action = "Ask the accounts' administrators to rotate them or cancel their rotation";
        findings.push(Finding::warning(Check::Rotation, message, action));
    }
    findings
}

/// Returns each region's number of secrets in words, its name, and its name as a command's argument.
fn by_region(counts: &SecretCounts) -> impl Iterator<Item = (String, &String, String)> {
    counts.by_region.iter().map(|(region, secrets)| (counted(*secrets, "secret"), region, quoted(region).to_string()))
}

fn some_secrets(count: u64) -> Option<String> {
    (count > 0).then(|| counted(count, "secret"))
}

#[cfg(test)]
mod tests {
    use crate::checks::testing::{cluster, found};

    #[test]
    fn retries_and_tenants_cannot_make_the_cluster_unhealthy() {
        let mut facts = cluster(3);
        facts.rotations.retrying.by_region.insert("eu-west-1".to_owned(), 1);
        facts.rotations.failed.tenants = 9;
        facts.rotations.half_applied.tenants = 1;
        assert_eq!(found(&facts), ["warning rotation", "warning rotation"]);
        facts.rotations.failed.by_region.insert("eu-west-1".to_owned(), 1);
        assert_eq!(found(&facts)[0], "problem rotation");
    }

    #[test]
    fn overdue_rotation_is_a_problem_only_in_the_first_account() {
        let mut facts = cluster(3);
        facts.rotations.overdue.tenants = 2;
        assert_eq!(found(&facts), ["warning rotation"]);
        facts.rotations.overdue.by_region.insert("eu-west-1".to_owned(), 1);
        assert_eq!(found(&facts), ["problem rotation", "warning rotation"]);
    }
}
