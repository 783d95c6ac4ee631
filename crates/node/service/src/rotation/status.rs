//! A secret's statuses. Searches, descriptions, health and the console all take them from here.

use std::sync::Arc;

use rotation::Step;
use state::{RotationJob, RotationResult, RotationTask, Secret, State};
use types::{SecretStatus, StagingLabel, Timestamp};

use super::rotate_secret::is_overdue;
use crate::secrets::expiring::is_expiring;

/// Returns the statuses that apply, in order. A replica shares the rotation of its primary.
pub(crate) fn statuses(secret: &Secret, state: &State, now: Timestamp) -> Vec<SecretStatus> {
    SecretStatus::ALL.into_iter().filter(|status| has_status(secret, *status, state, now)).collect()
}

pub(crate) fn has_status(secret: &Secret, status: SecretStatus, state: &State, now: Timestamp) -> bool {
    let primary = primary_of(secret, state);
    match status {
        SecretStatus::Failing => failure(primary, state).is_some(),
        SecretStatus::HalfApplied => is_half_applied(primary, state),
        SecretStatus::Overdue => is_overdue(primary, now),
        SecretStatus::NeverRotated => last_rotated(secret, state).is_none(),
        SecretStatus::Expiring => is_expiring(secret, now) == Some(true),
        SecretStatus::Retiring => state.retirement(primary.uid).is_some_and(|retirement| retirement.is_outstanding()),
    }
}

/// Why a secret is [failing](SecretStatus::Failing).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureKind {
    MissingRotator,
    Retirement,
    /// The rotation has no retries left.
    Rotation,
    /// A step awaits its next attempt.
    Retrying,
}

pub(crate) fn failure(secret: &Secret, state: &State) -> Option<FailureKind> {
    let rotation = secret.rotation.as_ref().filter(|_| !secret.is_scheduled_for_deletion())?;
    if state.retirement(secret.uid).is_some_and(|retirement| retirement.is_failing()) {
        return Some(FailureKind::Retirement);
    }
    if !rotation.enabled {
        return None;
    }
    if state.rotator(&secret.namespace, &rotation.function).is_none() {
        return Some(FailureKind::MissingRotator);
    }
    let job = jobs(secret, state).find(|job| job.task != RotationTask::Test)?;
    match job.ended {
        Some((_, RotationResult::Failed)) => Some(FailureKind::Rotation),
        None if job.failures > 0 => Some(FailureKind::Retrying),
        _ => None,
    }
}

/// Returns whether the last connection test has failed, and no rotation has followed.
pub(crate) fn has_failed_test(secret: &Secret, state: &State) -> bool {
    let is_failed_test = |job: &Arc<RotationJob>| {
        job.task == RotationTask::Test && matches!(job.ended, Some((_, RotationResult::Failed)))
    };
    secret.rotation.as_ref().is_some_and(|rotation| rotation.enabled)
        && state.rotation_job(secret.uid).is_some_and(is_failed_test)
}

/// Returns when a rotation last succeeded, even if rotation has been canceled since.
pub(crate) fn last_rotated(secret: &Secret, state: &State) -> Option<Timestamp> {
    primary_of(secret, state).rotation.as_ref()?.last_rotated
}

/// Returns when the current version was created. Making an older version current again does not make it younger.
pub(crate) fn value_date(secret: &Secret) -> Option<Timestamp> {
    Some(secret.version(secret.version_with_label(&StagingLabel::Current)?)?.version.created)
}

/// Returns the step that an unfinished rotation has reached, so that a client whose password was rejected can tell
/// whether the target has the pending one.
pub(crate) fn unfinished_step(secret: &Secret, state: &State) -> Option<Step> {
    let pending = secret.pending_rotation()?;
    let primary = primary_of(secret, state);
    let mut attempts = jobs(primary, state).filter(|job| job.token == *pending);
    let latest = attempts.next().filter(|job| job.task == RotationTask::Rotate)?;
    let has_stopped = match latest.ended {
        None => false,
        Some((_, RotationResult::Failed | RotationResult::Cancelled)) => true,
        Some(_) => return None,
    };
    // A resumed rotation repeats its first steps, although the target already has its value.
    let earlier = attempts.take_while(|job| job.task == RotationTask::Rotate).map(|job| job.step);
    let step = earlier.filter(|step| *step > Step::SetSecret).fold(latest.step, Step::max);
    // Nothing is gained by waiting for a step that no longer runs.
    Some(step).filter(|step| !has_stopped || *step > Step::SetSecret)
}

/// The target may have the pending value from the start of setSecret until that value is current, is rolled back, or
/// loses its label because someone has repaired the target by hand. That is normal until something goes wrong.
fn is_half_applied(secret: &Secret, state: &State) -> bool {
    let Some(pending) = secret.pending_rotation() else { return false };
    let mut attempts = jobs(secret, state).filter(|job| job.token == *pending && job.task != RotationTask::Test);
    let has_gone_wrong = |job: &RotationJob| {
        let has_failed = job.last_failure.as_ref().is_some_and(|failure| failure.step >= Step::SetSecret);
        job.is_set && (has_failed || job.ended.is_some() || job.task == RotationTask::RollBack)
    };
    let Some(latest) = attempts.next() else { return false };
    let is_settled = matches!(latest.ended, Some((_, RotationResult::Succeeded | RotationResult::RolledBack)));
    !is_settled && (has_gone_wrong(latest) || attempts.any(has_gone_wrong))
}

/// Returns the secret's jobs, newest first.
fn jobs<'a>(secret: &Secret, state: &'a State) -> impl Iterator<Item = &'a RotationJob> {
    state.past_rotations(secret.uid).iter().chain(state.rotation_job(secret.uid).map(Arc::as_ref)).rev()
}

pub(crate) fn primary_of<'a>(secret: &'a Secret, state: &'a State) -> &'a Secret {
    state.primary(secret).map_or(secret, Arc::as_ref)
}
