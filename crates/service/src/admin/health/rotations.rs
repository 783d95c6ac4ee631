//! Counts the secrets whose latest rotation or connection test is failing.

use ::health::RotationFacts;
use state::{RotationResult, RotationTask, State};

/// Ignores secrets that will not be rotated again.
pub(super) fn failing(state: &State) -> RotationFacts {
    let (mut facts, rotations) = (RotationFacts::default(), state.rotations());
    for job in rotations.jobs() {
        let has_failed = matches!(job.ended, Some((_, RotationResult::Failed)));
        let is_retrying = job.is_in_progress() && job.failures > 0;
        let Some(secret) = (has_failed || is_retrying).then(|| state.secret(job.secret)).flatten() else { continue };
        if secret.is_scheduled_for_deletion() || secret.rotation.as_ref().is_none_or(|rotation| !rotation.enabled) {
            continue;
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
    facts
}
