//! Rotation jobs: rotations in progress, and the outcome of each secret's most recent one.
//!
//! A job is a state record that holds the current step, the version being created and the failed attempts. The leader
//! commits each step before starting the next, so a new leader resumes at the same step with the same version. An
//! interrupted step is not recorded and does not count as a failed attempt.
//!
//! A job runs one of three tasks. A rotation creates a version and makes it AWSCURRENT. A test copies the AWSCURRENT
//! value into a temporary version, which is removed when the test ends. A rollback sets the AWSCURRENT value on the
//! target service again and abandons the rotation's version.

use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use types::{RotationStep, SecretArn, StagingLabel, Timestamp, VersionId};

use crate::apply::written;
use crate::cluster::level::Level;
use crate::invariants::{BrokenInvariant, require};
use crate::outcome::{Outcome, Refusal};
use crate::restore::effects::Effect;
use crate::restore::passwords;
use crate::rotation::config::Rotation;
use crate::rotation::retirement::{self, Retirement, RetirementReason};
use crate::rotation::rotator::RegisteredRotator;
use crate::secrets::labels;
use crate::secrets::secret::{SealedValue, Secret, SecretUid, Version, VersionEntry};
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};
use crate::store::table::{Check, Stored, Table, ensure};

/// The task that a rotation job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RotationTask {
    /// Gives the secret a new value.
    Rotate,
    /// Tests a new configuration by running only testSecret.
    Test,
    /// Restores the AWSCURRENT value by running setSecret and testSecret.
    RollBack,
}

impl RotationTask {
    const fn first_step(self) -> RotationStep {
        match self {
            Self::Rotate => RotationStep::CreateSecret,
            Self::Test => RotationStep::TestSecret,
            Self::RollBack => RotationStep::SetSecret,
        }
    }

    /// Returns the step after `step`, or `None` if it is the last.
    const fn step_after(self, step: RotationStep) -> Option<RotationStep> {
        match (self, step) {
            (Self::Rotate, step) => step.next(),
            (Self::RollBack, RotationStep::SetSecret) => Some(RotationStep::TestSecret),
            (Self::Test | Self::RollBack, _) => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RotationResult {
    /// All steps completed.
    Succeeded,
    /// A step ran out of attempts. In the next window, the rotation resumes with the AWSPENDING version, if there is
    /// one.
    Failed,
    /// Rotation was cancelled, or the secret was scheduled for deletion.
    Cancelled,
    /// The secret was given a different value, or AWSPENDING moved to another version.
    Superseded,
    RolledBack,
}

/// A completed rotation step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RotationStepDone {
    pub step: RotationStep,
    pub at: Timestamp,
}

/// The most recent failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationFailure {
    pub step: RotationStep,
    pub at: Timestamp,
    /// Never contains a secret value.
    pub reason: Arc<str>,
    /// The rotator's own explanation, which only those who may read the secret can see. Past rotations do not retain it.
    pub message: Option<SealedValue>,
}

/// A secret's current or most recent rotation. Each secret has at most one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationJob {
    pub secret: SecretUid,
    /// The version that the rotation creates.
    pub token: VersionId,
    /// The token of the request that resumed an incomplete rotation.
    pub request: Option<VersionId>,
    pub task: RotationTask,
    pub began: Timestamp,
    /// The end of the rotation window, or `None` for an on-demand rotation.
    pub until: Option<Timestamp>,
    /// The current step, or the last step if the job has finished.
    pub step: RotationStep,
    /// Failed attempts at the current step. For a rollback, the total over all steps.
    pub failures: u32,
    /// The earliest time to retry the step.
    pub retry_at: Option<Timestamp>,
    /// Whether setSecret may have started for this version. If so, its value must be retained.
    pub is_set: bool,
    /// Completed steps, in order.
    pub done: Vec<RotationStepDone>,
    /// The most recent failure of any step.
    pub last_failure: Option<RotationFailure>,
    /// The end time and outcome, or `None` while the job is in progress.
    pub ended: Option<(Timestamp, RotationResult)>,
}

impl RotationJob {
    pub const fn is_in_progress(&self) -> bool {
        self.ended.is_none()
    }

    /// Returns whether the rotation must be resumed: it stopped early, and the target service may have the new value
    /// while applications still get the old one. A cancelled rotation resumes once rotation is enabled again.
    pub fn needs_resume(&self, secret: &Secret) -> bool {
        self.failed_or_cancelled() && self.pending_value_may_be_set(secret) && self.is_allowed_to_run(secret)
    }

    /// Returns whether the secret's current value must be set on the target service again. This happens when the secret
    /// was given a different value, possibly an earlier one, but the service may still have the rotation's value.
    pub fn needs_rollback(&self, secret: &Secret) -> bool {
        self.was_superseded_after_set(secret) && self.is_allowed_to_run(secret)
    }

    /// Like [`Self::needs_rollback`], but also true if rotation is disabled or the secret is scheduled for deletion.
    pub fn was_superseded_after_set(&self, secret: &Secret) -> bool {
        matches!(self.ended, Some((_, RotationResult::Superseded))) && self.pending_value_may_be_set(secret)
    }

    /// Returns whether the target service may have this rotation's value even though the rotation neither succeeded nor
    /// was rolled back.
    pub fn may_be_set_on_target(&self, secret: &Secret) -> bool {
        let has_its_place =
            matches!(self.ended, None | Some((_, RotationResult::Succeeded | RotationResult::RolledBack)));
        let is_current = secret.version_with_label(&StagingLabel::Current) == Some(&self.token);
        self.is_set && !has_its_place && !is_current && secret.version(&self.token).is_some()
    }

    pub(crate) fn without_message(&self) -> Self {
        let last_failure = self.last_failure.clone().map(|failure| RotationFailure { message: None, ..failure });
        Self { last_failure, ..self.clone() }
    }

    const fn failed_or_cancelled(&self) -> bool {
        matches!(self.ended, Some((_, RotationResult::Failed | RotationResult::Cancelled)))
    }

    /// Returns whether the target service may have the AWSPENDING value.
    fn pending_value_may_be_set(&self, secret: &Secret) -> bool {
        self.is_set && self.task != RotationTask::Test && secret.pending_rotation() == Some(&self.token)
    }

    fn is_allowed_to_run(&self, secret: &Secret) -> bool {
        // A rollback is useful even if rotation is disabled.
        let is_on = |rotation: &Arc<Rotation>| rotation.enabled || self.task == RotationTask::RollBack;
        !secret.is_scheduled_for_deletion() && secret.rotation.as_ref().is_some_and(is_on)
    }

    fn new(secret: SecretUid, token: VersionId, task: RotationTask, now: Timestamp) -> Self {
        Self {
            secret,
            token,
            request: None,
            task,
            began: now,
            until: None,
            step: task.first_step(),
            failures: 0,
            retry_at: None,
            is_set: matches!(task, RotationTask::RollBack),
            done: Vec::new(),
            last_failure: None,
            ended: None,
        }
    }
}

/// Updates a rotation job.
#[derive(Clone, PartialEq, Eq)]
pub struct ChangeRotation {
    /// The command fails with Conflict if the secret no longer exists.
    pub target: SecretArn,
    /// The version that the rotation creates. The command fails with Conflict if the version belongs to a different
    /// rotation.
    pub token: VersionId,
    pub change: RotationChange,
}

/// An update to a rotation job. Outdated updates are rejected with Conflict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RotationChange {
    /// The rotation window has opened. The version is either new or the existing AWSPENDING version.
    Begin {
        /// The time from which the window was computed.
        counted_from: Timestamp,
        until: Timestamp,
    },
    /// Creates the temporary version for a test.
    Sample,
    /// A step completed.
    Done(RotationStep),
    /// A step failed.
    Failed {
        step: RotationStep,
        /// Never contains a secret value.
        reason: Arc<str>,
        /// See [`RotationFailure::message`].
        message: Option<SealedValue>,
        /// When to retry, or `None` to give up.
        retry_at: Option<Timestamp>,
    },
    /// A caller requested an immediate retry of the step.
    Retry,
    /// A caller requested a rollback to the AWSCURRENT value.
    RollBack,
    /// An operator [allows the rotation to reset the password](State::may_reset_password). It need not have begun.
    AllowReset,
    /// The AWSPENDING version must not be applied. It loses its label, and the job ends before its first step.
    Discard,
    /// The rotation has left the credential in AWSPREVIOUS valid.
    KeepPrevious,
    /// The credential that the rotation replaced must be revoked now.
    Retire(RetirementReason),
}

debug_as_name!(ChangeRotation);

impl ChangeRotation {
    pub(crate) const fn level(&self) -> Level {
        match self.change {
            RotationChange::AllowReset => passwords::SINCE,
            RotationChange::Discard | RotationChange::Failed { message: Some(_), .. } => Level(8),
            RotationChange::KeepPrevious
            | RotationChange::Retire(_)
            | RotationChange::Done(RotationStep::RetireSecret)
            | RotationChange::Failed { step: RotationStep::RetireSecret, .. } => retirement::SINCE,
            _ => Level::FIRST,
        }
    }
}

/// The part of the state that determines when secrets rotate. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rotations {
    /// Index of secrets with automatic rotation. Derived from the secrets, not persisted.
    pub(crate) configured: OrdMap<SecretUid, Arc<Rotation>>,
    /// The current or most recent job of each secret that has had one.
    pub(crate) jobs: Table<RotationJob>,
    pub(crate) retirements: Table<Retirement>,
    pub(crate) rotators: Table<RegisteredRotator>,
    /// The rotators that may use each master secret, by its ARN, in key order. Derived, not persisted.
    pub(crate) by_master: OrdMap<Arc<str>, Vec<<RegisteredRotator as Stored>::Key>>,
}

impl Rotations {
    /// Returns the secrets whose rotation state differs from `earlier`, possibly with duplicates. The cost is
    /// proportional to the difference. If a rotator was added or removed, the result includes every secret that has
    /// ever been rotated.
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = SecretUid> + use<'a> {
        let configured = earlier.configured.diff(&self.configured).map(|item| key_of(&item));
        let jobs = earlier.jobs.diff(&self.jobs).map(|item| key_of(&item));
        let by_rotators = (!self.rotators.ptr_eq(&earlier.rotators)).then(|| self.jobs.keys().copied());
        let retirements = earlier.retirements.diff(&self.retirements).map(|item| key_of(&item));
        configured.chain(jobs).chain(retirements).chain(by_rotators.into_iter().flatten())
    }

    /// Returns a secret's rotation configuration if it rotates automatically.
    pub fn configured(&self, secret: SecretUid) -> Option<&Arc<Rotation>> {
        self.configured.get(&secret)
    }

    /// Returns a secret's current or most recent rotation.
    pub fn job(&self, secret: SecretUid) -> Option<&Arc<RotationJob>> {
        self.jobs.get(&secret)
    }

    /// Returns the current or most recent rotation of every secret.
    pub fn jobs(&self) -> impl Iterator<Item = &Arc<RotationJob>> {
        self.jobs.values()
    }
}

fn key_of<V>(item: &DiffItem<'_, '_, SecretUid, V>) -> SecretUid {
    match item {
        DiffItem::Add(uid, _) => **uid,
        DiffItem::Update { new: (uid, _), .. } => **uid,
        DiffItem::Remove(uid, _) => **uid,
    }
}

impl State {
    /// Returns a secret's current or most recent rotation.
    pub fn rotation_job(&self, secret: SecretUid) -> Option<&Arc<RotationJob>> {
        self.rotations.jobs.get(&secret)
    }

    /// Returns the secrets that rotate on a schedule, starting at UID `first`.
    pub fn auto_rotating_from(&self, first: SecretUid) -> impl Iterator<Item = &Arc<Secret>> {
        self.rotations.configured.range(first..).filter_map(|(uid, _)| self.secrets.get(uid))
    }

    /// Returns a snapshot of the state that determines when secrets rotate.
    pub fn rotations(&self) -> Rotations {
        self.rotations.clone()
    }

    pub(crate) fn change_rotation(&mut self, command: ChangeRotation) -> Outcome {
        let ChangeRotation { target, token, change } = command;
        let secret = self.live_secret(&target)?.clone();
        match change {
            RotationChange::Begin { counted_from, until } => self.begin_rotation(&secret, token, counted_from, until),
            RotationChange::Sample => self.create_test_version(&secret, &token),
            RotationChange::Done(RotationStep::RetireSecret) => self.retirement_done(&secret, token),
            RotationChange::Done(step) => self.step_done(&secret, &token, step),
            RotationChange::Failed { step, reason, message, retry_at } => {
                let failure = RotationFailure { step, at: self.stamped, reason, message };
                if step == RotationStep::RetireSecret {
                    return self.retirement_failed(&secret, token, failure, retry_at);
                }
                let mut job = self.job_at(&secret, &token, step)?;
                job.failures = job.failures.saturating_add(1);
                job.retry_at = retry_at;
                if job.task == RotationTask::RollBack {
                    // A concurrent rotation step may have overwritten the value on the service, so set it again.
                    job.step = RotationStep::SetSecret;
                }
                job.last_failure = Some(failure);
                if retry_at.is_some() {
                    self.put_job(job);
                } else {
                    self.end_job(&secret, job, RotationResult::Failed);
                }
                Ok(written(&secret, Some(token)))
            }
            RotationChange::Retry => self.retry(&secret, token),
            RotationChange::RollBack => self.roll_back(&secret, token),
            RotationChange::AllowReset => self.allow_password_reset(&secret, token),
            RotationChange::KeepPrevious => self.keep_previous(&secret, token),
            RotationChange::Retire(reason) => self.retire(&secret, token, reason),
            RotationChange::Discard => {
                let job = self.job_at(&secret, &token, RotationStep::CreateSecret)?;
                let job = RotationJob { task: RotationTask::RollBack, is_set: false, ..job };
                self.end_job(&secret, job, RotationResult::RolledBack);
                Ok(written(&secret, Some(token)))
            }
        }
    }

    /// Starts the first rotation, or a configuration test. Idempotent for the same token and task.
    pub(crate) fn start_rotation_job(&mut self, secret: SecretUid, token: VersionId, task: RotationTask) {
        let known = self.rotations.jobs.get(&secret).is_some_and(|job| job.token == token && job.task == task);
        if !known {
            self.put_job(RotationJob::new(secret, token, task, self.stamped));
        }
    }

    fn begin_rotation(
        &mut self,
        secret: &Arc<Secret>,
        token: VersionId,
        counted_from: Timestamp,
        until: Timestamp,
    ) -> Outcome {
        let is_due = |rotation: &Arc<Rotation>| rotation.enabled && rotation.counted_from == counted_from;
        let before = self.rotations.jobs.get(&secret.uid).cloned();
        let is_busy = before.as_ref().is_some_and(|job| job.is_in_progress());
        if is_busy || !self.allows(Effect::Rotation) || !secret.rotation.as_ref().is_some_and(is_due) {
            return Err(Refusal::Conflict);
        }
        let mut job = RotationJob::new(secret.uid, token.clone(), RotationTask::Rotate, self.stamped);
        job.until = Some(until);
        if let Some(pending) = self.rotation_to_resume(secret) {
            if *pending != token {
                return Err(Refusal::Conflict);
            }
            job.is_set = is_set(secret, before.as_deref());
            self.put_job(job);
            return Ok(written(secret, Some(token)));
        }
        match self.with_placeholder(secret, Secret::clone(secret), &token) {
            Ok(next) => {
                let applied = written(&next, Some(token));
                self.change(next);
                self.put_job(job);
                Ok(applied)
            }
            Err(Refusal::Api(error)) => {
                // No caller is waiting for the result. The rotation is retried in the next window.
                let reason = error.message.into_owned().into();
                job.last_failure = Some(RotationFailure { step: job.step, at: self.stamped, reason, message: None });
                job.ended = Some((self.stamped, RotationResult::Failed));
                self.put_job(job);
                Ok(written(secret, None))
            }
            Err(rejection) => Err(rejection),
        }
    }

    /// Returns `next`, a changed copy of `secret`, with a new AWSPENDING version that has no value yet.
    ///
    /// # Errors
    /// Conflict if the version ID is in use; LimitExceeded if the version quota is reached.
    pub(crate) fn with_placeholder(
        &self,
        secret: &Secret,
        mut next: Secret,
        token: &VersionId,
    ) -> Result<Secret, Refusal> {
        if secret.version(token).is_some() {
            return Err(Refusal::Conflict);
        }
        self.evict_for_new_version(secret, &mut next)?;
        labels::set_label(&mut next.labels, StagingLabel::Pending, token);
        let placeholder = Version {
            part: next.allocate_part(),
            id: token.clone(),
            created: self.time,
            value: None,
            sealed_under: None,
            author: None,
        };
        next.versions.push(VersionEntry::new(Arc::new(placeholder), None));
        Ok(next)
    }

    fn create_test_version(&mut self, secret: &Arc<Secret>, token: &VersionId) -> Outcome {
        let job = self.job_at(secret, token, RotationStep::TestSecret)?;
        if job.task != RotationTask::Test || secret.pending_rotation().is_some() {
            return Err(Refusal::Conflict);
        }
        let next = self.with_placeholder(secret, Secret::clone(secret), token)?;
        let applied = written(&next, Some(token.clone()));
        self.change(next);
        Ok(applied)
    }

    fn step_done(&mut self, secret: &Arc<Secret>, token: &VersionId, step: RotationStep) -> Outcome {
        let mut job = self.job_at(secret, token, step)?;
        let is_last = job.task.step_after(step).is_none();
        if is_last
            && job.task == RotationTask::Rotate
            && secret.version_with_label(&StagingLabel::Current) != Some(token)
        {
            return Err(Refusal::Conflict);
        }
        // A rollback may repeat a step, and it counts failures across all its steps.
        job.done.retain(|done| done.step != step);
        job.done.push(RotationStepDone { step, at: self.stamped });
        if job.task != RotationTask::RollBack {
            job.failures = 0;
        }
        job.retry_at = None;
        match job.task.step_after(step) {
            Some(next) => {
                job.step = next;
                job.is_set |= next == RotationStep::SetSecret;
                self.put_job(job);
            }
            None => {
                let is_rollback = job.task == RotationTask::RollBack;
                let result = if is_rollback { RotationResult::RolledBack } else { RotationResult::Succeeded };
                self.end_job(secret, job, result);
            }
        }
        Ok(written(secret, Some(token.clone())))
    }

    fn retry(&mut self, secret: &Arc<Secret>, token: VersionId) -> Outcome {
        let before = self.rotations.jobs.get(&secret.uid).cloned();
        if let Some(job) = before.as_deref().filter(|job| job.is_in_progress() && job.token == token) {
            let job = RotationJob { failures: 0, retry_at: None, until: None, ..job.clone() };
            self.put_job(job);
            return Ok(written(secret, Some(token)));
        }
        if secret.pending_rotation() != Some(&token) {
            return Err(Refusal::Conflict);
        }
        let Some(rotation) = secret.rotation.as_deref() else { return Err(Refusal::Conflict) };
        if !rotation.enabled {
            let enabled = Rotation { enabled: true, disabled_by_deletion: false, ..rotation.clone() };
            self.change(Secret { rotation: Some(Arc::new(enabled)), ..secret.as_ref().clone() });
        }
        let request = before.filter(|job| job.token == token).and_then(|job| job.request.clone());
        self.resume(secret.uid, token.clone(), request);
        Ok(written(secret, Some(token)))
    }

    /// Restarts an incomplete rotation from the first step, reusing its version. `request` is the token of the request
    /// that resumed it.
    pub(crate) fn resume(&mut self, secret: SecretUid, token: VersionId, request: Option<VersionId>) {
        let Some(found) = self.secrets.get(&secret) else { return };
        let is_set = is_set(found, self.rotations.jobs.get(&secret).map(AsRef::as_ref));
        self.put_job(RotationJob {
            is_set,
            request,
            ..RotationJob::new(secret, token, RotationTask::Rotate, self.stamped)
        });
    }

    fn roll_back(&mut self, secret: &Arc<Secret>, token: VersionId) -> Outcome {
        if secret.pending_rotation() != Some(&token) {
            return Err(Refusal::Conflict);
        }
        let before = self.rotations.jobs.get(&secret.uid).cloned();
        let before = before.as_deref().filter(|job| job.token == token);
        match before.filter(|job| job.is_in_progress()).map(|job| job.task) {
            Some(RotationTask::Test) => return Err(Refusal::Conflict),
            // A retry of the same request.
            Some(RotationTask::RollBack) => return Ok(written(secret, Some(token))),
            Some(RotationTask::Rotate) | None => {}
        }
        let request = before.and_then(|job| job.request.clone());
        let job = RotationJob::new(secret.uid, token.clone(), RotationTask::RollBack, self.stamped);
        let job = RotationJob { request, ..job };
        if is_set(secret, before) {
            self.put_job(job);
        } else {
            self.end_job(secret, job, RotationResult::RolledBack);
        }
        Ok(written(secret, Some(token)))
    }

    /// Returns whether a rotation is about to make `version` AWSCURRENT.
    pub(crate) fn is_finishing(&self, secret: &Secret, version: Option<&VersionId>) -> bool {
        let is_it = |job: &&Arc<RotationJob>| {
            job.is_in_progress()
                && (job.task, job.step) == (RotationTask::Rotate, RotationStep::FinishSecret)
                && Some(&job.token) == version
        };
        self.rotations.jobs.get(&secret.uid).is_some_and(|job| is_it(&job))
    }

    /// Returns the in-progress job if it creates version `token` and is at `step`. Otherwise fails with Conflict.
    fn job_at(&self, secret: &Secret, token: &VersionId, step: RotationStep) -> Result<RotationJob, Refusal> {
        let job = self.rotations.jobs.get(&secret.uid);
        let job = job.filter(|job| job.is_in_progress() && job.token == *token && job.step == step);
        job.map(|job| job.as_ref().clone()).ok_or(Refusal::Conflict)
    }

    fn put_job(&mut self, job: RotationJob) {
        self.archive_previous_rotation(&job);
        self.rotations.jobs.put(job);
    }

    /// Ends a job and removes any version or label that was only needed for a test or rollback.
    fn end_job(&mut self, secret: &Arc<Secret>, job: RotationJob, result: RotationResult) {
        let mut next = secret.as_ref().clone();
        match (job.task, result) {
            (RotationTask::Test, _) => drop_test_version(&mut next, &job.token),
            (RotationTask::RollBack, RotationResult::RolledBack) => {
                labels::detach(&mut next.labels, &StagingLabel::Pending);
            }
            _ => {}
        }
        self.put_job(RotationJob { ended: Some((self.stamped, result)), ..job });
        if next != **secret {
            self.change(next);
        }
    }

    /// Ends an in-progress job if a change to its secret requires it. A failed rotation is also no longer resumed
    /// automatically once a caller gives the secret a different value.
    pub(crate) fn reconcile_rotation_job(&mut self, before: &Secret, next: &mut Secret) {
        let Some(job) = self.rotations.jobs.get(&next.uid) else { return };
        if !job.is_in_progress() {
            let is_to_end = |secret| job.needs_resume(secret) || job.needs_rollback(secret);
            if job.failed_or_cancelled()
                && job.pending_value_may_be_set(next)
                && is_superseded(before, next, &job.token)
            {
                let ended = Some((self.stamped, RotationResult::Superseded));
                self.put_job(RotationJob { ended, ..job.as_ref().clone() });
            } else if is_to_end(next) && !is_to_end(before) {
                // The leader watches jobs, not secrets, so update the job to wake it.
                self.put_job(RotationJob { retry_at: Some(self.stamped), ..job.as_ref().clone() });
            }
            return;
        }
        // A rollback may run even after rotation was cancelled.
        let is_enabled = next.rotation.as_ref().is_some_and(|rotation| rotation.enabled);
        let continues_job = is_enabled || job.task == RotationTask::RollBack;
        let result = if !continues_job || next.is_scheduled_for_deletion() {
            RotationResult::Cancelled
        } else if job.task != RotationTask::Test && is_superseded(before, next, &job.token) {
            RotationResult::Superseded
        } else {
            return;
        };
        if job.task == RotationTask::Test {
            drop_test_version(next, &job.token);
        }
        let ended = RotationJob { ended: Some((self.stamped, result)), ..job.as_ref().clone() };
        self.put_job(ended);
    }

    /// Updates the index of secrets with automatic rotation.
    pub(crate) fn update_rotation_index(&mut self, secret: &Secret) {
        match &secret.rotation {
            Some(rotation) if rotates_automatically(secret) => {
                let known = self.rotations.configured.get(&secret.uid);
                if known.is_none_or(|known| !Arc::ptr_eq(known, rotation)) {
                    self.rotations.configured.insert(secret.uid, rotation.clone());
                }
            }
            // Most secrets never rotate, and even a no-op removal copies the tree nodes on its path.
            _ if !self.rotations.configured.contains_key(&secret.uid) => {}
            _ => {
                self.rotations.configured.remove(&secret.uid);
            }
        }
    }

    pub(crate) fn remove_rotation_state(&mut self, secret: SecretUid) {
        self.rotations.configured.remove(&secret);
        self.rotations.jobs.remove(&secret);
        self.rotations.retirements.remove(&secret);
        self.past_rotations.remove(&secret);
    }

    /// Drops the rotators' own messages if `level` cannot store them.
    pub(crate) fn downgrade_rotator_messages(&mut self, level: Level) {
        let has_message = |job: &&Arc<RotationJob>| job.last_failure.as_ref().is_some_and(|it| it.message.is_some());
        for job in self.rotations.jobs.clone().values().filter(|_| level < Level(8)).filter(has_message) {
            self.rotations.jobs.put(job.without_message());
        }
    }

    /// Checks that every entry in the automatic rotation index matches its secret.
    pub(crate) fn invariant_rotation_index_matches_secrets(&self) -> Result<(), BrokenInvariant> {
        for (uid, rotation) in &self.rotations.configured {
            let secret = self.secrets.get(uid).filter(|secret| rotates_automatically(secret));
            let is_known = secret.is_some_and(|secret| secret.rotation.as_ref() == Some(rotation));
            let key = || RecordKey::numbered(RecordKind::Secret, uid.0);
            require(is_known, key, "does not match its entry in the rotation index")?;
        }
        Ok(())
    }

    /// Checks that a secret is in the index if and only if it rotates automatically.
    pub(crate) fn invariant_rotation_is_indexed(&self, secret: &Secret) -> Result<(), BrokenInvariant> {
        let is_found = self.rotations.configured.contains_key(&secret.uid) == rotates_automatically(secret);
        let key = || RecordKey::numbered(RecordKind::Secret, secret.uid.0);
        require(is_found, key, "is missing from the rotation index or is indexed by mistake")
    }
}

fn rotates_automatically(secret: &Secret) -> bool {
    let is_on = |rotation: &Arc<Rotation>| rotation.enabled && rotation.rules.is_some();
    !secret.is_scheduled_for_deletion() && secret.rotation.as_ref().is_some_and(is_on)
}

/// Returns whether setSecret may have started for the AWSPENDING version. If that version's job is no longer recorded,
/// returns `true` whenever the version has a value.
fn is_set(secret: &Secret, job: Option<&RotationJob>) -> bool {
    let pending = secret.pending_rotation();
    match job.filter(|job| Some(&job.token) == pending) {
        Some(job) => job.is_set,
        None => pending.and_then(|id| secret.version(id)).is_some_and(|entry| entry.version.value.is_some()),
    }
}

/// Returns whether a change gives the secret a value other than the rotation's, or removes AWSPENDING from the
/// rotation's version.
fn is_superseded(before: &Secret, next: &Secret, token: &VersionId) -> bool {
    let current = next.version_with_label(&StagingLabel::Current);
    if current == Some(token) {
        return false;
    }
    current != before.version_with_label(&StagingLabel::Current)
        || next.version_with_label(&StagingLabel::Pending) != Some(token)
}

/// Removes a test's temporary version, unless it has gained another label.
fn drop_test_version(secret: &mut Secret, token: &VersionId) {
    if secret.pending_rotation() == Some(token) {
        labels::detach(&mut secret.labels, &StagingLabel::Pending);
        if !secret.is_labelled(token) {
            secret.versions.retain(|entry| entry.version.id != *token);
        }
    }
}

impl Stored for RotationJob {
    type Key = SecretUid;
    const IN_ORDER: bool = true;

    fn key(&self) -> SecretUid {
        self.secret
    }

    fn number(&self) -> u64 {
        self.secret.0
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        let secret = state.secrets.get(&self.secret).ok_or("refers to a missing secret")?;
        let holds = |label| secret.version_with_label(&label) == Some(&self.token);
        let has_version = holds(StagingLabel::Pending) || holds(StagingLabel::Current);
        let is_whole = !self.is_in_progress() || self.task == RotationTask::Test || has_version;
        ensure(is_whole, "is in progress, but its version is neither AWSPENDING nor AWSCURRENT")
    }
}
