//! The rotation of a secret: its function, its schedule, and the version that it begins with.
//!
//! The rules are kept as they were given, with the moment that they count from: the last rotation, or a later change of
//! the value or of the rules. The date of the next rotation is computed from the two by the crate `rotation`, so
//! `apply` needs no calendar. The progress of the steps stands in `rotation_job`.
//!
//! A rotation has begun when AWSPENDING stands on a version that AWSCURRENT does not stand on, and has ended when
//! AWSCURRENT moves there. A new value of the secret takes AWSPENDING away, as on AWS, except from a version that a
//! rotation may already have set at the service behind the secret: a rollback needs the label.

use std::sync::Arc;

use types::{SecretArn, StagingLabel, Timestamp, VersionId};

use crate::apply::written;
use crate::outcome::{Applied, Outcome};
use crate::refusals::{no_rotation_function, rotation_is_incomplete, token_of_a_value};
use crate::rotation::job::{RotationJob, RotationTask};
use crate::secrets::labels::{self, Labels};
use crate::secrets::secret::Secret;
use crate::state::State;

/// The rotation of a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// False after CancelRotateSecret.
    pub enabled: bool,
    /// The ARN of the function that does it.
    pub function: Arc<str>,
    /// The schedule; absent if the secret rotates only on request.
    pub rules: Option<RotationRules>,
    /// The moment from which the next rotation is computed: the last rotation, or the last change of the value or of
    /// these rules after it.
    pub counted_from: Timestamp,
    /// Time when a rotation last ended well.
    pub last_rotated: Option<Timestamp>,
}

/// The schedule of a secret's rotations. The proposer has parsed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationRules {
    /// As given.
    pub schedule: RotationSchedule,
    /// The length of the window, as given.
    pub duration: Option<Arc<str>>,
}

/// One of the two forms of a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RotationSchedule {
    /// AutomaticallyAfterDays.
    AfterDays(u32),
    /// ScheduleExpression.
    Expression(Arc<str>),
}

/// The function and the schedule of a secret's rotations, and perhaps a first rotation.
#[derive(Clone, PartialEq, Eq)]
pub struct RotateSecret {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
    /// The ClientRequestToken, which names the version that the rotation makes.
    pub token: VersionId,
    /// The function; absent for the one that the secret has.
    pub function: Option<Arc<str>>,
    /// Absent for those that the secret has.
    pub rules: Option<RotationRules>,
    /// True if a rotation begins with the command.
    pub immediately: bool,
}

/// The end of a secret's rotations.
#[derive(Clone, PartialEq, Eq)]
pub struct CancelRotateSecret {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
}

debug_as_name!(RotateSecret, CancelRotateSecret);

impl Secret {
    /// The version of a rotation that has not come to its end.
    pub fn rotating(&self) -> Option<&VersionId> {
        self.holder(&StagingLabel::Pending).filter(|pending| self.holder(&StagingLabel::Current) != Some(pending))
    }

    /// Returns whether AWSCURRENT is newer than the version of an unfinished rotation: the secret was given a value
    /// since, and perhaps another server.
    pub fn has_outdated_rotation(&self) -> bool {
        self.rotating().is_some_and(|pending| self.is_newer_than(pending))
    }

    /// Returns whether AWSCURRENT is a younger version than `version`, which the secret must still have.
    pub fn is_newer_than(&self, version: &VersionId) -> bool {
        let part = |id| self.version(id).map(|entry| entry.version.part);
        let current = self.holder(&StagingLabel::Current).and_then(part);
        part(version).is_some_and(|part| current > Some(part))
    }
}

impl State {
    /// Puts AWSPENDING back after a new value has taken it away, if a test is made with the version, or if the service
    /// behind the secret may have its value by now: a rollback needs the label.
    pub(crate) fn keep_pending(&self, before: &Secret, labels: &mut Labels) {
        let Some(pending) = before.rotating() else { return };
        let has_value = before.version(pending).is_some_and(|entry| entry.version.value.is_some());
        let is_needed =
            |job: &Arc<RotationJob>| job.token == *pending && (job.is_set || job.task == RotationTask::Test);
        if has_value
            && labels::holder(labels, &StagingLabel::Pending).is_none()
            && self.rotations.jobs.get(&before.uid).is_some_and(is_needed)
        {
            labels::place(labels, StagingLabel::Pending, pending);
        }
    }

    pub(crate) fn rotate_secret(&mut self, command: RotateSecret) -> Outcome {
        let RotateSecret { target, token, function, rules, immediately } = command;
        let secret = self.live_secret(&target)?;
        if immediately && secret.version(&token).is_some() {
            // The same request again, unless there never was one; by now its rotation may have ended.
            let is_retry = secret.rotation.is_some();
            return if is_retry {
                Ok(written(secret, Some(token)))
            } else {
                Err(token_of_a_value(&token, &target).into())
            };
        }
        let asked = |job: &&Arc<RotationJob>| immediately && job.request.as_ref() == Some(&token);
        if let Some(job) = self.rotations.jobs.get(&secret.uid).filter(asked) {
            return Ok(written(secret, Some(job.token.clone())));
        }
        let tests =
            |job: &Arc<RotationJob>| job.is_under_way() && (&job.token, job.task) == (&token, RotationTask::Test);
        let is_so = |now: &Arc<Rotation>| {
            function.as_ref().is_none_or(|function| *function == now.function)
                && rules.as_ref().is_none_or(|rules| now.rules.as_ref() == Some(rules))
        };
        if !immediately
            && self.rotations.jobs.get(&secret.uid).is_some_and(tests)
            && secret.rotation.as_ref().is_some_and(is_so)
        {
            // The same request again, while its test is under way.
            return Ok(written(secret, None));
        }
        let before = secret.rotation.as_ref();
        let left = secret.rotating().cloned();
        // The new rotation goes on with the version of a cancelled one.
        let was_cancelled = before.is_some_and(|rotation| !rotation.enabled);
        let job = self.rotations.jobs.get(&secret.uid);
        let is_busy = job.is_some_and(|job| job.is_under_way());
        let was_tested = job.is_some_and(|job| job.task == RotationTask::Test);
        if left.is_some() && (!was_cancelled || is_busy) {
            return Err(rotation_is_incomplete().into());
        }
        let function = function.or_else(|| before.map(|rotation| rotation.function.clone()));
        let rules = rules.or_else(|| before.and_then(|rotation| rotation.rules.clone()));
        let goes_on = before.filter(|rotation| rotation.enabled && rotation.rules == rules);
        let rotation = Rotation {
            enabled: true,
            function: function.ok_or_else(no_rotation_function)?,
            counted_from: goes_on.map_or(self.stamped, |rotation| rotation.counted_from),
            last_rotated: before.and_then(|rotation| rotation.last_rotated),
            rules,
        };
        let mut next = Secret { rotation: Some(Arc::new(rotation)), ..secret.as_ref().clone() };
        if immediately && left.is_none() {
            next = self.with_placeholder(&next, &token)?;
        }
        let applied = written(&next, immediately.then(|| left.clone().unwrap_or_else(|| token.clone())));
        let uid = next.uid;
        if self.secrets.get(&uid).is_none_or(|secret| **secret != next) {
            self.change(next);
        }
        match left {
            Some(left) if immediately => self.resume(uid, left, Some(token)),
            // The rotation under way goes on by itself, if it has to; there is no place for a test beside it.
            Some(_) => {}
            None if immediately => self.note_rotate_secret(uid, token, RotationTask::Rotate),
            // A rotation ends with a test too, once its value is AWSCURRENT, and repairs what it finds.
            None if is_busy && !was_tested => {}
            None => self.note_rotate_secret(uid, token, RotationTask::Test),
        }
        Ok(applied)
    }

    pub(crate) fn cancel_rotate_secret(&mut self, command: &CancelRotateSecret) -> Outcome {
        let secret = self.live_secret(&command.target)?;
        let Some(rotation) = secret.rotation.as_deref() else { return Ok(written(secret, None)) };
        let applied: Applied = written(secret, secret.rotating().cloned());
        if rotation.enabled {
            let cancelled = Rotation { enabled: false, ..rotation.clone() };
            let next = Secret { rotation: Some(Arc::new(cancelled)), ..secret.as_ref().clone() };
            self.change(next);
        }
        Ok(applied)
    }
}

/// Has the rotation of `next` follow what its change does to AWSCURRENT.
///
/// After a value that a caller has given, the next rotation is counted from that moment. A value that the rotation has
/// made ends it.
pub(crate) fn follow(before: &Secret, next: &mut Secret, now: Timestamp) {
    let current = next.holder(&StagingLabel::Current);
    let Some(rotation) = next.rotation.as_deref().filter(|rotation| rotation.enabled) else { return };
    if current == before.holder(&StagingLabel::Current) {
        return;
    }
    let has_ended = current.is_some() && current == before.rotating();
    let last_rotated = if has_ended { Some(now) } else { rotation.last_rotated };
    next.rotation = Some(Arc::new(Rotation { counted_from: now, last_rotated, ..rotation.clone() }));
}
