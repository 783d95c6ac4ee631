//! Retirement: revoking the credential that a rotation has replaced but left valid.
//!
//! A retirement waits until the leader or a user gives it a [reason](RetirementReason), and then runs the rotator's
//! retireSecret step until that succeeds. Each secret has at most one, so its next rotation completes it first. The
//! exception is a retirement without a deadline, which the next rotation itself makes unnecessary.

use std::sync::Arc;
use std::time::Duration;

use types::{StagingLabel, Timestamp, VersionId, limits};

use crate::apply::written;
use crate::cluster::level::Level;
use crate::outcome::{Outcome, Refusal};
use crate::restore::effects::Effect;
use crate::rotation::config::Rotation;
use crate::rotation::job::RotationFailure;
use crate::rotation::rotator::RotatorKind;
use crate::secrets::labels;
use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::table::{Check, Stored};

/// The first level that stores retirements, and the rotators that depend on them.
pub(crate) const SINCE: Level = Level(8);

/// The credential that a secret's last rotation left valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retirement {
    pub secret: SecretUid,
    /// The version that holds the credential.
    pub version: VersionId,
    /// The version that the rotation created.
    pub successor: VersionId,
    /// The ARN of the rotator that ran the rotation. The secret may have been given another one since.
    pub function: Arc<str>,
    pub began: Timestamp,
    /// `None` if the credential stays valid until the next rotation.
    pub deadline: Option<Timestamp>,
    /// `None` while the credential must stay valid.
    pub reason: Option<RetirementReason>,
    /// The earliest time to try again after a failure.
    pub retry_at: Option<Timestamp>,
    pub last_failure: Option<RotationFailure>,
    pub retired: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetirementReason {
    /// All consumers use the current version.
    Consumers,
    Deadline,
    /// A user asked for the retirement, or for another rotation.
    Requested,
}

impl RetirementReason {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Consumers => "consumers",
            Self::Deadline => "deadline",
            Self::Requested => "requested",
        }
    }
}

impl Retirement {
    /// Returns whether the credential may still be valid.
    pub const fn is_outstanding(&self) -> bool {
        self.retired.is_none()
    }

    /// Returns whether retireSecret has yet to run, now or by a deadline.
    pub const fn is_scheduled(&self) -> bool {
        self.is_outstanding() && (self.deadline.is_some() || self.reason.is_some())
    }

    /// Returns whether the retirement waits for its consumers or its deadline.
    pub const fn is_waiting(&self) -> bool {
        self.is_scheduled() && self.reason.is_none()
    }

    /// Returns whether retireSecret must run.
    pub const fn is_due(&self) -> bool {
        self.is_outstanding() && self.reason.is_some()
    }

    pub const fn is_failing(&self) -> bool {
        self.is_outstanding() && self.retry_at.is_some()
    }
}

impl Rotation {
    fn retire_after(&self) -> Option<Duration> {
        self.retire_after_seconds.map(|seconds| Duration::from_secs(seconds.into()))
    }
}

impl State {
    pub fn retirement(&self, secret: SecretUid) -> Option<&Arc<Retirement>> {
        self.rotations.retirements.get(&secret)
    }

    /// Returns whether a retirement still needs the value of `version`.
    pub(crate) fn is_retiring(&self, secret: SecretUid, version: &VersionId) -> bool {
        self.retirement(secret).is_some_and(|retirement| retirement.is_scheduled() && retirement.version == *version)
    }

    /// Follows a move of AWSCURRENT. A version that is current again is never retired, and a completed rotation begins a
    /// retirement in the same command, so that no failure can separate the two.
    pub(crate) fn reconcile_retirement(&mut self, before: &Secret, next: &Secret) {
        if before.is_scheduled_for_deletion()
            && !next.is_scheduled_for_deletion()
            && let Some(due) = self.retirement(next.uid).filter(|retirement| retirement.is_due())
        {
            // The leader watches retirements, not secrets, so update this one to wake it.
            let retry_at = due.retry_at.map(|_| self.stamped);
            self.rotations.retirements.put(Retirement { began: self.stamped, retry_at, ..due.as_ref().clone() });
        }
        let replaced = before.version_with_label(&StagingLabel::Current);
        let current = next.version_with_label(&StagingLabel::Current).filter(|current| Some(*current) != replaced);
        let Some(current) = current.filter(|_| self.level() >= SINCE) else { return };
        if self.retirement(next.uid).is_some_and(|known| known.is_outstanding() && known.version == *current) {
            self.rotations.retirements.remove(&next.uid);
        }
        let is_rotation = self.rotation_to_resume(before) == Some(current)
            && self.rotation_job(next.uid).is_some_and(|job| job.token == *current);
        if !is_rotation || self.retirement(next.uid).is_some_and(|known| known.is_scheduled()) {
            return;
        }
        self.rotations.retirements.remove(&next.uid);
        let (Some(rotation), Some(replaced)) = (next.rotation.as_deref(), replaced) else { return };
        let rotator = self.rotator(&next.namespace, &rotation.function);
        if rotator.is_some_and(|rotator| rotator.settings.kind.always_retires()) {
            let after = rotation.retire_after().unwrap_or(limits::DEFAULT_RETIRE_AFTER);
            self.begin_retirement(next.uid, rotation, replaced, current, Some(after));
        }
    }

    /// Begins the retirement of AWSPREVIOUS for a rotator that keeps it valid only with some values.
    pub(crate) fn keep_previous(&mut self, secret: &Secret, successor: VersionId) -> Outcome {
        let rotation = secret.rotation.as_deref().ok_or(Refusal::Conflict)?;
        let previous = secret.version_with_label(&StagingLabel::Previous).filter(|previous| **previous != successor);
        let previous = previous.ok_or(Refusal::Conflict)?;
        if secret.version_with_label(&StagingLabel::Current) != Some(&successor) {
            return Err(Refusal::Conflict);
        }
        if self.retirement(secret.uid).is_none_or(|known| known.successor != successor && !known.is_scheduled()) {
            self.begin_retirement(secret.uid, rotation, previous, &successor, rotation.retire_after());
        }
        Ok(written(secret, Some(successor)))
    }

    fn begin_retirement(
        &mut self,
        secret: SecretUid,
        rotation: &Rotation,
        version: &VersionId,
        successor: &VersionId,
        after: Option<Duration>,
    ) {
        self.rotations.retirements.put(Retirement {
            secret,
            version: version.clone(),
            successor: successor.clone(),
            function: rotation.function.clone(),
            began: self.stamped,
            deadline: after.map(|after| self.stamped.plus(after)),
            reason: None,
            retry_at: None,
            last_failure: None,
            retired: None,
        });
    }

    /// Makes the retirement due. If it has failed, it is tried again at once.
    pub(crate) fn retire(&mut self, secret: &Secret, successor: VersionId, reason: RetirementReason) -> Outcome {
        let retirement = self.outstanding_retirement(secret, &successor)?;
        // An unfinished rotation may have given the inactive user its pending password.
        let is_reused = !retirement.is_scheduled() && secret.pending_rotation().is_some();
        if is_reused || !self.allows(Effect::RotationRequest) {
            return Err(Refusal::Conflict);
        }
        let reason = retirement.reason.or(Some(reason));
        self.rotations.retirements.put(Retirement { reason, retry_at: None, ..retirement });
        Ok(written(secret, Some(successor)))
    }

    /// Records a failure. Without `retry_at`, the retirement is given up.
    pub(crate) fn retirement_failed(
        &mut self,
        secret: &Secret,
        successor: VersionId,
        failure: RotationFailure,
        retry_at: Option<Timestamp>,
    ) -> Outcome {
        let retirement = self.due_retirement(secret, &successor)?;
        if retry_at.is_some() {
            self.rotations.retirements.put(Retirement { last_failure: Some(failure), retry_at, ..retirement });
        } else {
            self.rotations.retirements.remove(&secret.uid);
        }
        Ok(written(secret, Some(successor)))
    }

    pub(crate) fn retirement_done(&mut self, secret: &Secret, successor: VersionId) -> Outcome {
        let retirement = self.due_retirement(secret, &successor)?;
        // A generated value is valid for as long as verifiers find it under AWSPREVIOUS. The label moves instead of
        // disappearing, so that references to it keep resolving.
        let rotator = self.rotator(&secret.namespace, &retirement.function);
        if rotator.is_some_and(|rotator| matches!(rotator.settings.kind, RotatorKind::Generator { .. }))
            && secret.version_with_label(&StagingLabel::Previous) == Some(&retirement.version)
            && let Some(current) = secret.version_with_label(&StagingLabel::Current)
        {
            let mut next = secret.clone();
            labels::set_label(&mut next.labels, StagingLabel::Previous, current);
            self.change(next);
        }
        self.rotations.retirements.put(Retirement { retired: Some(self.stamped), retry_at: None, ..retirement });
        Ok(written(secret, Some(successor)))
    }

    /// Gives up a retirement that keeps failing, which would otherwise block all later rotations.
    pub(crate) fn abandon_failing_retirement(&mut self, secret: SecretUid) {
        if self.retirement(secret).is_some_and(|retirement| retirement.is_failing()) {
            self.rotations.retirements.remove(&secret);
        }
    }

    /// Prepares a revert. It drops the retirements that have no work left, which the audit trail also records, and the
    /// delays of disabled rotations.
    pub(crate) fn downgrade_retirements(&mut self, level: Level) {
        if level >= SINCE {
            return;
        }
        for retirement in self.rotations.retirements.clone().values() {
            self.rotations.retirements.remove(&retirement.secret);
        }
        for secret in self.secrets.clone().values() {
            if let Some(rotation) = secret.rotation.as_deref().filter(|it| it.retire_after_seconds.is_some()) {
                let rotation = Rotation { retire_after_seconds: None, ..rotation.clone() };
                self.replace(Secret { rotation: Some(Arc::new(rotation)), ..secret.as_ref().clone() });
            }
        }
    }

    fn outstanding_retirement(&self, secret: &Secret, successor: &VersionId) -> Result<Retirement, Refusal> {
        let found = self.retirement(secret.uid).filter(|it| it.is_outstanding() && it.successor == *successor);
        found.map(|retirement| retirement.as_ref().clone()).ok_or(Refusal::Conflict)
    }

    fn due_retirement(&self, secret: &Secret, successor: &VersionId) -> Result<Retirement, Refusal> {
        Some(self.outstanding_retirement(secret, successor)?).filter(Retirement::is_due).ok_or(Refusal::Conflict)
    }
}

impl Stored for Retirement {
    type Key = SecretUid;
    const IN_ORDER: bool = true;

    fn key(&self) -> SecretUid {
        self.secret
    }

    fn number(&self) -> u64 {
        self.secret.0
    }

    /// Only a credential that still has to be revoked blocks a revert.
    fn level(&self) -> Level {
        if self.is_scheduled() { SINCE } else { Level::FIRST }
    }

    fn check(&self, state: &State) -> Check {
        state.secrets.get(&self.secret).map(drop).ok_or("refers to a missing secret")
    }
}
