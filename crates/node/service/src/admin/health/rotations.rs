//! Counts the secrets whose latest rotation or connection test is failing, those whose rotation is overdue, and restored
//! secrets whose rotation is still disabled.

use std::collections::BTreeSet;

use ::health::RotationFacts;
use state::{RotationResult, RotationTask, SecretUid, State};
use types::Timestamp;

use crate::rotation::rotate_secret::is_overdue;

/// Ignores secrets that are scheduled for deletion, or whose rotation was cancelled.
pub(super) fn failing(state: &State, now: Timestamp) -> RotationFacts {
    let mut facts = RotationFacts::default();
    let rotations = state.rotations();
    let mut reported = BTreeSet::new();
    for job in rotations.jobs() {
        let has_failed = matches!(job.ended, Some((_, RotationResult::Failed)));
        let is_retrying = job.is_in_progress() && job.failures > 0;
        let Some(secret) = (has_failed || is_retrying).then(|| state.secret(job.secret)).flatten() else { continue };
        if secret.is_scheduled_for_deletion() || secret.rotation.as_ref().is_none_or(|rotation| !rotation.enabled) {
            continue;
        }
        if has_failed && job.task != RotationTask::Test {
            reported.insert(secret.uid);
        }
        if state.cluster().is_none_or(|cluster| cluster.account != secret.namespace.account) {
            facts.tenants += u64::from(has_failed && job.task != RotationTask::Test);
        } else if job.task == RotationTask::Test {
            *facts.failed_tests.entry(secret.namespace.region.to_string()).or_default() += 1;
        } else if has_failed {
            *facts.failed.entry(secret.namespace.region.to_string()).or_default() += 1;
        } else {
            facts.retrying += 1;
        }
    }
    // A drill never rotates.
    let rotating = state.auto_rotating_from(SecretUid(0)).filter(|_| !state.is_drill());
    for secret in rotating.filter(|secret| !secret.is_scheduled_for_deletion() && !reported.contains(&secret.uid)) {
        if !is_overdue(secret, now) {
            continue;
        }
        if state.cluster().is_some_and(|cluster| cluster.account == secret.namespace.account) {
            *facts.overdue.entry(secret.namespace.region.to_string()).or_default() += 1;
        } else {
            facts.overdue_tenants += 1;
        }
    }
    // Enabling rotation always starts a job, so this need not visit every secret.
    for secret in rotations.jobs().filter_map(|job| state.secret(job.secret)) {
        let is_ended = secret.rotation.as_ref().is_some_and(|rotation| rotation.disabled_by_deletion);
        if !is_ended || secret.is_scheduled_for_deletion() {
            continue;
        }
        if state.cluster().is_some_and(|cluster| cluster.account == secret.namespace.account) {
            *facts.restored.entry(secret.namespace.region.to_string()).or_default() += 1;
        } else {
            facts.restored_tenants += 1;
        }
    }
    facts
}
