//! Checks that secrets are rotated.
//!
//! Findings carry only counts: the permission to describe the cluster does not include listing secrets. A tenant's
//! failure is only a warning, so that no tenant can make the cluster unhealthy.

use types::format::counted;
use types::shell::quoted;

use crate::facts::{ClusterFacts, RotationFacts};
use crate::finding::{Check, Finding};

pub(super) fn failing(facts: &ClusterFacts) -> Vec<Finding> {
    let RotationFacts { failed, failed_tests, retrying, tenants, .. } = &facts.rotations;
    let failed = failed.iter().map(|(region, secrets)| {
        let message = format!("the latest rotation of {} in {region} failed", counted(*secrets, "secret"));
        let region = quoted(region);
        let action = format!(
            "Find each secret with `conclave audit lookup --event RotationFailed --region {region}`, fix the cause \
             that `conclave secret rotation NAME --region {region}` shows, and retry"
        );
        Finding::problem(Check::Rotation, message, action)
            .run(format!("conclave secret rotation NAME --retry --region {region}"))
    });
    let failed_tests = failed_tests.iter().map(|(region, secrets)| {
        let message = format!("the latest connection test of {} in {region} failed", counted(*secrets, "secret"));
        let region = quoted(region);
        let action = format!(
            "Find each secret with `conclave audit lookup --event TestRotationFailed --region {region}`, fix the cause \
             that `conclave secret rotation NAME --region {region}` shows, and test again"
        );
        Finding::warning(Check::Rotation, message, action)
            .run(format!("conclave secret rotation NAME --dry-run --wait --region {region}"))
    });
    let retrying = (*retrying > 0).then(|| {
        let message = format!("the rotation of {} is being retried after an error", counted(*retrying, "secret"));
        Finding::warning(Check::Rotation, message, "Check the rotators and their target systems")
    });
    let tenants = (*tenants > 0).then(|| {
        let message = format!("the latest rotation of {} in other accounts failed", counted(*tenants, "secret"));
        Finding::warning(Check::Rotation, message, "Check that the [rotation] settings allow their target systems")
    });
    failed.chain(failed_tests).chain(retrying).chain(tenants).collect()
}

pub(super) fn overdue(facts: &ClusterFacts) -> Vec<Finding> {
    let RotationFacts { overdue, overdue_tenants, .. } = &facts.rotations;
    let own = overdue.iter().map(|(region, secrets)| {
        let message = format!("the rotation of {} in {region} is overdue", counted(*secrets, "secret"));
        let region = quoted(region);
        let action = format!(
            "A rotation window has passed, for example while the cluster was down. Find each secret by its next \
             rotation date in `conclave secret list --output json --region {region}`. Wait for its next window, or \
             rotate it now"
        );
        Finding::problem(Check::Rotation, message, action).run(format!("conclave secret rotate NAME --region {region}"))
    });
    let tenants = (*overdue_tenants > 0).then(|| {
        let message = format!("the rotation of {} in other accounts is overdue", counted(*overdue_tenants, "secret"));
        Finding::warning(Check::Rotation, message, "They rotate in their next window. If not, check the leader's log")
    });
    own.chain(tenants).chain(ended_by_deletion(&facts.rotations)).collect()
}

fn ended_by_deletion(facts: &RotationFacts) -> impl Iterator<Item = Finding> {
    let own = facts.restored.iter().map(|(region, secrets)| {
        let message =
            format!("deleting and restoring turned off the rotation of {} in {region}", counted(*secrets, "secret"));
        let region = quoted(region);
        let action = format!(
            "Find each secret with `conclave audit lookup --event RestoreSecret --region {region}`, and turn its \
             rotation on again. To leave it off, cancel its rotation"
        );
        Finding::warning(Check::Rotation, message, action).run(format!("conclave secret rotate NAME --region {region}"))
    });
    let tenants = (facts.restored_tenants > 0).then(|| {
        let secrets = counted(facts.restored_tenants, "secret");
        let message = format!("deleting and restoring turned off the rotation of {secrets} in other accounts");
        Finding::warning(
            Check::Rotation,
            message,
            "Ask the accounts' administrators to rotate them or cancel their rotation",
        )
    });
    own.chain(tenants)
}

#[cfg(test)]
mod tests {
    use crate::checks::testing::{cluster, found};

    #[test]
    fn retries_and_tenants_cannot_make_the_cluster_unhealthy() {
        let mut facts = cluster(3);
        facts.rotations.retrying = 1;
        facts.rotations.tenants = 9;
        assert_eq!(found(&facts), ["warning rotation", "warning rotation"]);
        facts.rotations.failed.insert("eu-west-1".to_owned(), 1);
        assert_eq!(found(&facts)[0], "problem rotation");
    }

    #[test]
    fn overdue_rotation_is_a_problem_only_in_the_first_account() {
        let mut facts = cluster(3);
        facts.rotations.overdue_tenants = 2;
        assert_eq!(found(&facts), ["warning rotation"]);
        facts.rotations.overdue.insert("eu-west-1".to_owned(), 1);
        assert_eq!(found(&facts), ["problem rotation", "warning rotation"]);
    }
}
