//! Rotation configuration of a secret: the function, the schedule and the version that starts a rotation.
//!
//! The rules are stored as given, along with the schedule's start time: the last rotation, or a later change to the
//! value or the rules. The `rotation` crate computes the next rotation date from these, so `apply` needs no calendar
//! logic. [`RotationJob`] tracks the progress of the steps.
//!
//! A rotation is in progress while AWSPENDING is on a version other than AWSCURRENT, and completes when AWSCURRENT
//! moves to that version. As on AWS, a new secret value removes AWSPENDING. The exception is a version whose value may
//! already be set on the target service, because a rollback needs the label.

use std::sync::Arc;

use types::{SecretArn, StagingLabel, Timestamp, VersionId};

use crate::apply::written;
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome};
use crate::refusals::{no_rotation_function, rotation_is_incomplete, rotation_token_in_use};
use crate::restore::passwords;
use crate::rotation::job::{RotationJob, RotationTask};
use crate::rotation::retirement;
use crate::secrets::labels::{self, Labels};
use crate::secrets::secret::Secret;
use crate::state::State;

/// The first level that stores [`Rotation::disabled_by_deletion`].
const DELETION_NOTED_SINCE: Level = Level(7);

/// A secret's rotation configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// False after CancelRotateSecret or DeleteSecret.
    pub enabled: bool,
    /// True if DeleteSecret disabled the rotation. Enabling or cancelling rotation clears it.
    pub disabled_by_deletion: bool,
    /// The ARN of the rotation function.
    pub function: Arc<str>,
    /// The schedule, or `None` if the secret rotates only on demand.
    pub rules: Option<RotationRules>,
    /// The time from which the next rotation is computed: the last rotation, or a later change to the value or the
    /// rules.
    pub counted_from: Timestamp,
    /// When a rotation last succeeded.
    pub last_rotated: Option<Timestamp>,
    /// The [part](crate::Version::part) of the first version created since `function` last changed, or `None` if no
    /// change is on record.
    pub function_since: Option<u64>,
    /// The version whose rotation [may reset the password](State::may_reset_password).
    pub reset_token: Option<VersionId>,
    /// How long a rotation keeps the previous credential valid at most. `None` selects the rotator's default.
    pub retire_after_seconds: Option<u32>,
}

/// A rotation schedule, already validated by the proposer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationRules {
    /// As given in the request.
    pub schedule: RotationSchedule,
    /// The length of the rotation window, as given in the request.
    pub duration: Option<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RotationSchedule {
    /// AutomaticallyAfterDays.
    AfterDays(u32),
    /// ScheduleExpression.
    Expression(Arc<str>),
}

/// Configures a secret's rotation function and schedule, and optionally starts a rotation.
#[derive(Clone, PartialEq, Eq)]
pub struct RotateSecret {
    /// The secret, resolved by the proposer. The command fails with Conflict if the secret no longer exists.
    pub target: SecretArn,
    /// The ClientRequestToken, which becomes the ID of the new version.
    pub token: VersionId,
    /// `None` keeps the current function.
    pub function: Option<Arc<str>>,
    /// `None` keeps the current rules.
    pub rules: Option<RotationRules>,
    /// Whether to start a rotation now.
    pub immediately: bool,
    /// `None` keeps the current [delay](Rotation::retire_after_seconds).
    pub retire_after_seconds: Option<u32>,
}

/// Disables rotation for a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct CancelRotateSecret {
    /// The secret, resolved by the proposer. The command fails with Conflict if the secret no longer exists.
    pub target: SecretArn,
}

debug_as_name!(RotateSecret, CancelRotateSecret);

impl RotateSecret {
    pub(crate) const fn level(&self) -> Level {
        if self.retire_after_seconds.is_some() { retirement::SINCE } else { Level::FIRST }
    }
}

impl Rotation {
    /// Returns the level that the configuration requires. Canceling the rotation allows a revert.
    pub(crate) const fn level(&self) -> Level {
        let is_used = self.enabled || self.disabled_by_deletion;
        if is_used && self.retire_after_seconds.is_some() { retirement::SINCE } else { Level::FIRST }
    }

    /// As on AWS, a deletion disables rotation.
    pub(crate) fn after_deletion(&self, level: Level) -> Self {
        let since = if self.rules.is_some() { DELETION_NOTED_SINCE } else { Level(8) };
        let is_noted = self.enabled && level >= since;
        Self { enabled: false, disabled_by_deletion: self.disabled_by_deletion || is_noted, ..self.clone() }
    }

    /// Undoes [`Self::after_deletion`]. The schedule continues where it stopped.
    pub(crate) fn after_restore(&self) -> Self {
        Self { enabled: self.enabled || self.disabled_by_deletion, disabled_by_deletion: false, ..self.clone() }
    }
}

impl Secret {
    /// Returns the AWSPENDING version, unless it is current. See also [`State::rotation_to_resume`].
    pub fn pending_rotation(&self) -> Option<&VersionId> {
        self.version_with_label(&StagingLabel::Pending)
            .filter(|pending| self.version_with_label(&StagingLabel::Current) != Some(pending))
    }

    /// Returns whether AWSCURRENT is newer than the pending version of an incomplete rotation. If so, the secret has
    /// since been given a new value, which may point to a different server.
    pub fn has_outdated_rotation(&self) -> bool {
        self.pending_rotation().is_some_and(|pending| self.is_newer_than(pending))
    }

    /// Returns whether AWSCURRENT is newer than `version`, or `false` if that version no longer exists.
    pub fn is_newer_than(&self, version: &VersionId) -> bool {
        let part = |id| self.version(id).map(|entry| entry.version.part);
        let current = self.version_with_label(&StagingLabel::Current).and_then(part);
        part(version).is_some_and(|part| current > Some(part))
    }
}

impl State {
    /// Restores AWSPENDING after a new value has removed it, if a test is using the pending version or the target
    /// service may already have that version's value. A rollback needs the label.
    pub(crate) fn keep_pending(&self, before: &Secret, labels: &mut Labels) {
        let Some(pending) = before.pending_rotation() else { return };
        let has_value = before.version(pending).is_some_and(|entry| entry.version.value.is_some());
        let is_needed =
            |job: &Arc<RotationJob>| job.token == *pending && (job.is_set || job.task == RotationTask::Test);
        if has_value
            && labels::holder(labels, &StagingLabel::Pending).is_none()
            && self.rotations.jobs.get(&before.uid).is_some_and(is_needed)
        {
            labels::set_label(labels, StagingLabel::Pending, pending);
        }
    }

    pub(crate) fn rotate_secret(&mut self, command: RotateSecret) -> Outcome {
        let RotateSecret { target, token, function, rules, immediately, retire_after_seconds } = command;
        let secret = self.live_secret(&target)?;
        if immediately && secret.version(&token).is_some() {
            // This is a retry, unless rotation was never configured. The original rotation may have finished by now.
            let is_retry = secret.rotation.is_some();
            return if is_retry {
                Ok(written(secret, Some(token)))
            } else {
                Err(rotation_token_in_use(&token, &target).into())
            };
        }
        let requested = |job: &&Arc<RotationJob>| immediately && job.request.as_ref() == Some(&token);
        if let Some(job) = self.rotations.jobs.get(&secret.uid).filter(requested) {
            return Ok(written(secret, Some(job.token.clone())));
        }
        let tests =
            |job: &Arc<RotationJob>| job.is_in_progress() && (&job.token, job.task) == (&token, RotationTask::Test);
        let is_so = |now: &Arc<Rotation>| {
            function.as_ref().is_none_or(|function| *function == now.function)
                && rules.as_ref().is_none_or(|rules| now.rules.as_ref() == Some(rules))
                && retire_after_seconds.is_none_or(|seconds| now.retire_after_seconds == Some(seconds))
        };
        if !immediately
            && self.rotations.jobs.get(&secret.uid).is_some_and(tests)
            && secret.rotation.as_ref().is_some_and(is_so)
        {
            // This is a retry, and the original request's test is still in progress.
            return Ok(written(secret, None));
        }
        let before = secret.rotation.as_ref();
        let function = function.or_else(|| before.map(|rotation| rotation.function.clone()));
        let left = self.rotation_to_resume_with(secret, function.as_deref()).cloned();
        // A new rotation reuses the pending version of a cancelled rotation.
        let was_cancelled = before.is_some_and(|rotation| !rotation.enabled);
        let job = self.rotations.jobs.get(&secret.uid);
        let is_busy = job.is_some_and(|job| job.is_in_progress());
        let was_tested = job.is_some_and(|job| job.task == RotationTask::Test);
        if left.is_some() && (!was_cancelled || is_busy) {
            return Err(rotation_is_incomplete().into());
        }
        let rules = rules.or_else(|| before.and_then(|rotation| rotation.rules.clone()));
        let unchanged = before.filter(|rotation| rotation.enabled && rotation.rules == rules);
        let function = function.ok_or_else(no_rotation_function)?;
        let (function_since, reset_token) = match before {
            Some(before) if before.function == function => (before.function_since, before.reset_token.clone()),
            Some(_) if self.level() >= passwords::SINCE => (Some(secret.next_part), None),
            _ => (None, None),
        };
        let rotation = Rotation {
            enabled: true,
            disabled_by_deletion: false,
            function,
            function_since,
            reset_token,
            retire_after_seconds: retire_after_seconds.or_else(|| before?.retire_after_seconds),
            counted_from: unchanged.map_or(self.stamped, |rotation| rotation.counted_from),
            last_rotated: before.and_then(|rotation| rotation.last_rotated),
            rules,
        };
        let mut next = Secret { rotation: Some(Arc::new(rotation)), ..secret.as_ref().clone() };
        if left.is_none() && secret.pending_rotation().is_some() {
            labels::detach(&mut next.labels, &StagingLabel::Pending);
        }
        if immediately && left.is_none() {
            next = self.with_placeholder(secret, next, &token)?;
        }
        let applied = written(&next, immediately.then(|| left.clone().unwrap_or_else(|| token.clone())));
        let uid = next.uid;
        if self.secrets.get(&uid).is_none_or(|secret| **secret != next) {
            self.change(next);
        }
        match left {
            Some(left) if immediately => self.resume(uid, left, Some(token)),
            // The incomplete rotation resumes automatically if needed. A test cannot run alongside it.
            Some(_) => {}
            None if immediately => self.start_rotation_job(uid, token, RotationTask::Rotate),
            // No separate test is needed: the running rotation ends with one once its value is AWSCURRENT, and repairs
            // any problem it finds.
            None if is_busy && !was_tested => {}
            None => self.start_rotation_job(uid, token, RotationTask::Test),
        }
        Ok(applied)
    }

    pub(crate) fn cancel_rotate_secret(&mut self, command: &CancelRotateSecret) -> Outcome {
        let secret = self.live_secret(&command.target)?;
        let Some(rotation) = secret.rotation.as_deref() else { return Ok(written(secret, None)) };
        let applied: Applied = written(secret, secret.pending_rotation().cloned());
        let uid = secret.uid;
        if rotation.enabled || rotation.disabled_by_deletion {
            let cancelled = Rotation { enabled: false, disabled_by_deletion: false, ..rotation.clone() };
            let next = Secret { rotation: Some(Arc::new(cancelled)), ..secret.as_ref().clone() };
            self.change(next);
        }
        self.abandon_failing_retirement(uid);
        Ok(applied)
    }

    /// Drops [`Rotation::disabled_by_deletion`] if `level` cannot store it.
    pub(crate) fn downgrade_rotations(&mut self, level: Level) {
        if level >= DELETION_NOTED_SINCE {
            return;
        }
        for secret in self.secrets.clone().values() {
            if let Some(rotation) = secret.rotation.as_deref().filter(|rotation| rotation.disabled_by_deletion) {
                let rotation = Rotation { disabled_by_deletion: false, ..rotation.clone() };
                self.replace(Secret { rotation: Some(Arc::new(rotation)), ..secret.as_ref().clone() });
            }
        }
    }
}

/// Updates the rotation timestamps of `next` if the change moves AWSCURRENT.
///
/// Any new current value restarts the schedule. If it is that of the `unfinished` rotation, the rotation is also recorded as
/// complete.
pub(crate) fn update_rotation_times(
    before: &Secret,
    unfinished: Option<&VersionId>,
    next: &mut Secret,
    now: Timestamp,
) {
    let current = next.version_with_label(&StagingLabel::Current);
    let Some(rotation) = next.rotation.as_deref().filter(|rotation| rotation.enabled) else { return };
    if current == before.version_with_label(&StagingLabel::Current) {
        return;
    }
    let has_ended = current.is_some() && current == unfinished;
    let last_rotated = if has_ended { Some(now) } else { rotation.last_rotated };
    next.rotation = Some(Arc::new(Rotation { counted_from: now, last_rotated, ..rotation.clone() }));
}
