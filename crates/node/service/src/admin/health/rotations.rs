//! Counts the secrets whose rotation needs attention.

use ::health::{RotationFacts, SecretCounts};
use state::{Secret, State};
use types::{SecretStatus, Timestamp};

use crate::rotation::status::{FailureKind, failure, has_failed_test, has_status};

/// Ignores secrets that are scheduled for deletion.
pub(super) fn failing(state: &State, now: Timestamp) -> RotationFacts {
    let mut facts = RotationFacts::default();
    let rotations = state.rotations();
    // Enabling rotation always starts a job, so this need not visit every secret.
    let secrets = rotations.jobs().filter_map(|job| state.secret(job.secret));
    for secret in secrets.filter(|secret| !secret.is_scheduled_for_deletion()) {
        let count = |counts: &mut SecretCounts| add(counts, secret, state);
        let is_half_applied = has_status(secret, SecretStatus::HalfApplied, state, now);
        match failure(secret, state) {
            _ if is_half_applied => count(&mut facts.half_applied),
            Some(FailureKind::MissingRotator) => count(&mut facts.without_rotator),
            Some(FailureKind::Retirement) => count(&mut facts.failed_retirements),
            Some(FailureKind::Rotation) => count(&mut facts.failed),
            retrying => {
                if retrying.is_some() {
                    count(&mut facts.retrying);
                }
                // A drill never rotates.
                if has_status(secret, SecretStatus::Overdue, state, now) && !state.is_drill() {
                    count(&mut facts.overdue);
                }
            }
        }
        if has_failed_test(secret, state) {
            count(&mut facts.failed_tests);
        }
        if secret.rotation.as_ref().is_some_and(|rotation| rotation.disabled_by_deletion) {
            count(&mut facts.restored);
        }
    }
    facts
}

fn add(counts: &mut SecretCounts, secret: &Secret, state: &State) {
    if state.cluster().is_some_and(|cluster| cluster.account == secret.namespace.account) {
        *counts.by_region.entry(secret.namespace.region.to_string()).or_default() += 1;
    } else {
        counts.tenants += 1;
    }
}
