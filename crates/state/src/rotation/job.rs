//! Rotations under way, and the end of each secret's last one.
//!
//! A rotation is a record: the step, the version that it makes, and the tries that failed. The leader writes each step
//! down before it begins the next, so a new leader goes on with the same step and the same version. A step that was
//! interrupted leaves nothing here: it is no failed try.
//!
//! Three tasks are done in steps. A rotation makes a version and has it become AWSCURRENT. A test gives AWSCURRENT's
//! value to a version of its own, which goes with the test. A rollback has the service behind the secret take
//! AWSCURRENT's value again, and gives up what the rotation has made.

use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use types::{RotationStep, SecretArn, StagingLabel, Timestamp, VersionId};

use crate::apply::written;
use crate::cluster::quotas::Quota;
use crate::invariants::{BrokenInvariant, require};
use crate::outcome::{Outcome, Refusal};
use crate::rotation::config::Rotation;
use crate::rotation::rotator::RegisteredRotator;
use crate::secrets::labels;
use crate::secrets::secret::{Secret, SecretUid, Version, VersionEntry};
use crate::secrets::version_quota::make_room;
use crate::state::State;
use crate::store::record::{RecordKey, RecordKind};
use crate::store::table::{Check, Stored, Table, ensure};

/// Tasks that are done in steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RotationTask {
    /// A new value for the secret.
    Rotate,
    /// The test of a new configuration: testSecret alone.
    Test,
    /// The way back to AWSCURRENT: setSecret and testSecret.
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

    /// The step after one; `None` when it was the last.
    const fn step_after(self, step: RotationStep) -> Option<RotationStep> {
        match (self, step) {
            (Self::Rotate, step) => step.next(),
            (Self::RollBack, RotationStep::SetSecret) => Some(RotationStep::TestSecret),
            (Self::Test | Self::RollBack, _) => None,
        }
    }
}

/// Result of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RotationResult {
    /// All steps were done.
    Succeeded,
    /// A step has failed as often as it may. A version with AWSPENDING is taken up again by the next window.
    Failed,
    /// The rotations of the secret were cancelled, or the secret was scheduled for deletion.
    Cancelled,
    /// The secret got another value, or AWSPENDING moved to another version.
    Superseded,
    /// The rotation was taken back.
    RolledBack,
}

/// A step that was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RotationStepDone {
    /// The step.
    pub step: RotationStep,
    /// Time when the step was done.
    pub at: Timestamp,
}

/// The last try that failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationFailure {
    /// The step that failed.
    pub step: RotationStep,
    /// Time of the failure.
    pub at: Timestamp,
    /// Reason of the failure, without any value.
    pub reason: Arc<str>,
}

/// A rotation of a secret, under way or ended. A secret has one at most, the last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationJob {
    /// The secret.
    pub secret: SecretUid,
    /// The version that the rotation makes.
    pub token: VersionId,
    /// The token of the request that has taken up what another one had left.
    pub request: Option<VersionId>,
    /// The task.
    pub task: RotationTask,
    /// Time when the rotation began.
    pub began: Timestamp,
    /// End of the rotation's window; absent if a caller has asked for the rotation.
    pub until: Option<Timestamp>,
    /// The step that is under way, or that was last.
    pub step: RotationStep,
    /// Failed tries of that step; of a rollback, those of all its steps.
    pub failures: u32,
    /// Time before which the step is not tried again.
    pub retry_at: Option<Timestamp>,
    /// True if setSecret may have begun for this version, so that its value must be kept.
    pub is_set: bool,
    /// Steps that were done, in their order.
    pub done: Vec<RotationStepDone>,
    /// The last failure of any step.
    pub last_failure: Option<RotationFailure>,
    /// End and result of the rotation; absent while it is under way.
    pub ended: Option<(Timestamp, RotationResult)>,
}

impl RotationJob {
    /// Returns whether steps are left to do.
    pub const fn is_under_way(&self) -> bool {
        self.ended.is_none()
    }

    /// Returns whether the rotation has to go on: it ended too early, and the service behind the secret may have the
    /// new value while applications get the old one. A rotation that was cancelled goes on when the secret is to rotate
    /// again.
    pub fn has_to_go_on(&self, secret: &Secret) -> bool {
        self.was_left_behind() && self.has_left_a_value(secret) && self.is_wanted(secret)
    }

    /// Returns whether the service behind the secret has to get the secret's value again: the secret got another value,
    /// perhaps a former one, while the service may have the value of the rotation.
    pub fn has_to_go_back(&self, secret: &Secret) -> bool {
        self.was_overtaken(secret) && self.is_wanted(secret)
    }

    /// The same, but also for a secret that is to rotate no more.
    pub fn was_overtaken(&self, secret: &Secret) -> bool {
        matches!(self.ended, Some((_, RotationResult::Superseded))) && self.has_left_a_value(secret)
    }

    /// Returns whether the service behind the secret may have the value of this rotation, although the rotation did not
    /// succeed and was not taken back.
    pub fn may_be_in_force(&self, secret: &Secret) -> bool {
        let has_its_place =
            matches!(self.ended, None | Some((_, RotationResult::Succeeded | RotationResult::RolledBack)));
        let is_current = secret.holder(&StagingLabel::Current) == Some(&self.token);
        self.is_set && !has_its_place && !is_current && secret.version(&self.token).is_some()
    }

    const fn was_left_behind(&self) -> bool {
        matches!(self.ended, Some((_, RotationResult::Failed | RotationResult::Cancelled)))
    }

    /// Returns whether the service behind the secret may have the value that stands under AWSPENDING.
    fn has_left_a_value(&self, secret: &Secret) -> bool {
        self.is_set && self.task != RotationTask::Test && secret.rotating() == Some(&self.token)
    }

    fn is_wanted(&self, secret: &Secret) -> bool {
        // A rollback is of use also if the secret is to rotate no more.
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

/// A change of a rotation.
#[derive(Clone, PartialEq, Eq)]
pub struct ChangeRotation {
    /// The secret; gone by now means Conflict.
    pub target: SecretArn,
    /// The version that the rotation makes. The version of another rotation means Conflict.
    pub token: VersionId,
    /// The change.
    pub change: RotationChange,
}

/// Changes of a rotation. Conflict answers changes that come too late.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RotationChange {
    /// The rotation's window has begun. The version is a new one, or the one that has AWSPENDING from before.
    Begin {
        /// The moment that the window was computed from.
        counted_from: Timestamp,
        /// The end of the window.
        until: Timestamp,
    },
    /// A test needs its version.
    Sample,
    /// A step is done.
    Done(RotationStep),
    /// A step has come to nothing.
    Failed {
        /// The step.
        step: RotationStep,
        /// Reason of the failure, without any value.
        reason: Arc<str>,
        /// Time of the next try; absent if there is none.
        retry_at: Option<Timestamp>,
    },
    /// A caller wants the step tried again at once.
    Retry,
    /// A caller wants AWSCURRENT's value back in force.
    RollBack,
}

debug_as_name!(ChangeRotation);

/// Facts of one state that decide when secrets are rotated. A clone costs nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rotations {
    /// Automatic rotations of secrets: made of the secrets, and kept nowhere else.
    pub(crate) configured: OrdMap<SecretUid, Arc<Rotation>>,
    /// Rotations of the secrets that have, or have had, one.
    pub(crate) jobs: Table<RotationJob>,
    pub(crate) rotators: Table<RegisteredRotator>,
}

impl Rotations {
    /// The secrets whose facts differ from those of `earlier`, each at least once. The cost is that of the difference.
    /// When a rotator comes or goes, that may be all secrets that were ever rotated.
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = SecretUid> + use<'a> {
        let configured = earlier.configured.diff(&self.configured).map(|item| key_of(&item));
        let jobs = earlier.jobs.diff(&self.jobs).map(|item| key_of(&item));
        let by_rotators = (!self.rotators.ptr_eq(&earlier.rotators)).then(|| self.jobs.keys().copied());
        configured.chain(jobs).chain(by_rotators.into_iter().flatten())
    }

    /// The automatic rotation of a secret; `None` if it has none.
    pub fn configured(&self, secret: SecretUid) -> Option<&Arc<Rotation>> {
        self.configured.get(&secret)
    }

    /// The last rotation of a secret.
    pub fn job(&self, secret: SecretUid) -> Option<&Arc<RotationJob>> {
        self.jobs.get(&secret)
    }

    /// Rotations under way, and the last ones that have ended.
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
    /// The last rotation of a secret, under way or ended.
    pub fn rotation_job(&self, secret: SecretUid) -> Option<&Arc<RotationJob>> {
        self.rotations.jobs.get(&secret)
    }

    /// The secrets that rotate by a schedule, from a number on.
    pub fn rotating_from(&self, first: SecretUid) -> impl Iterator<Item = &Arc<Secret>> {
        self.rotations.configured.range(first..).filter_map(|(uid, _)| self.secrets.get(uid))
    }

    /// The facts that decide when secrets are rotated.
    pub fn rotations(&self) -> Rotations {
        self.rotations.clone()
    }

    pub(crate) fn change_rotation(&mut self, command: ChangeRotation) -> Outcome {
        let ChangeRotation { target, token, change } = command;
        let secret = self.live_secret(&target)?.clone();
        match change {
            RotationChange::Begin { counted_from, until } => self.begin_rotation(&secret, token, counted_from, until),
            RotationChange::Sample => self.sample(&secret, &token),
            RotationChange::Done(step) => self.step_done(&secret, &token, step),
            RotationChange::Failed { step, reason, retry_at } => {
                let mut job = self.job_at(&secret, &token, step)?;
                job.failures = job.failures.saturating_add(1);
                job.retry_at = retry_at;
                if job.task == RotationTask::RollBack {
                    // The service may have another value than it was given, for a rotation was at it too.
                    job.step = RotationStep::SetSecret;
                }
                job.last_failure = Some(RotationFailure { step, at: self.stamped, reason });
                if retry_at.is_some() {
                    self.put_job(job);
                } else {
                    self.end_job(&secret, job, RotationResult::Failed);
                }
                Ok(written(&secret, Some(token)))
            }
            RotationChange::Retry => self.retry(&secret, token),
            RotationChange::RollBack => self.roll_back(&secret, token),
        }
    }

    /// Has the first rotation of a configuration begin, or its test. The same request again finds what it has begun.
    pub(crate) fn note_rotate_secret(&mut self, secret: SecretUid, token: VersionId, task: RotationTask) {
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
        let is_busy = before.as_ref().is_some_and(|job| job.is_under_way());
        if is_busy || self.is_held() || !secret.rotation.as_ref().is_some_and(is_due) {
            return Err(Refusal::Conflict);
        }
        let mut job = RotationJob::new(secret.uid, token.clone(), RotationTask::Rotate, self.stamped);
        job.until = Some(until);
        if let Some(pending) = secret.rotating() {
            if *pending != token {
                return Err(Refusal::Conflict);
            }
            job.is_set = is_set(secret, before.as_deref());
            self.put_job(job);
            return Ok(written(secret, Some(token)));
        }
        match self.with_placeholder(secret, &token) {
            Ok(next) => {
                let applied = written(&next, Some(token));
                self.change(next);
                self.put_job(job);
                Ok(applied)
            }
            Err(Refusal::Api(error)) => {
                // No caller waits for the result, and the next window tries again.
                let reason = error.message.into_owned().into();
                job.last_failure = Some(RotationFailure { step: job.step, at: self.stamped, reason });
                job.ended = Some((self.stamped, RotationResult::Failed));
                self.put_job(job);
                Ok(written(secret, None))
            }
            Err(refusal) => Err(refusal),
        }
    }

    /// The secret with a version that has AWSPENDING and no value yet.
    ///
    /// # Errors
    /// Conflict when there is a version of that id, LimitExceeded.
    pub(crate) fn with_placeholder(&self, secret: &Secret, token: &VersionId) -> Result<Secret, Refusal> {
        if secret.version(token).is_some() {
            return Err(Refusal::Conflict);
        }
        let mut next = secret.clone();
        make_room(&mut next, self.time, self.quota(Quota::VersionsPerSecret))?;
        labels::place(&mut next.labels, StagingLabel::Pending, token);
        let placeholder = Version {
            part: next.draw_part(),
            id: token.clone(),
            created: self.time,
            value: None,
            sealed_under: None,
            author: None,
        };
        next.versions.push(VersionEntry::new(Arc::new(placeholder), None));
        Ok(next)
    }

    fn sample(&mut self, secret: &Arc<Secret>, token: &VersionId) -> Outcome {
        let job = self.job_at(secret, token, RotationStep::TestSecret)?;
        if job.task != RotationTask::Test || secret.rotating().is_some() {
            return Err(Refusal::Conflict);
        }
        let next = self.with_placeholder(secret, token)?;
        let applied = written(&next, Some(token.clone()));
        self.change(next);
        Ok(applied)
    }

    fn step_done(&mut self, secret: &Arc<Secret>, token: &VersionId, step: RotationStep) -> Outcome {
        let mut job = self.job_at(secret, token, step)?;
        let is_last = job.task.step_after(step).is_none();
        if is_last && job.task == RotationTask::Rotate && secret.holder(&StagingLabel::Current) != Some(token) {
            return Err(Refusal::Conflict);
        }
        // A way back may do one several times, and its tries are those of all its steps.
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
        if let Some(job) = before.as_deref().filter(|job| job.is_under_way() && job.token == token) {
            let job = RotationJob { failures: 0, retry_at: None, until: None, ..job.clone() };
            self.put_job(job);
            return Ok(written(secret, Some(token)));
        }
        if secret.rotating() != Some(&token) {
            return Err(Refusal::Conflict);
        }
        let Some(rotation) = secret.rotation.as_deref() else { return Err(Refusal::Conflict) };
        if !rotation.enabled {
            let enabled = Rotation { enabled: true, ..rotation.clone() };
            self.change(Secret { rotation: Some(Arc::new(enabled)), ..secret.as_ref().clone() });
        }
        let request = before.filter(|job| job.token == token).and_then(|job| job.request.clone());
        self.resume(secret.uid, token.clone(), request);
        Ok(written(secret, Some(token)))
    }

    /// Has a rotation that was left unfinished go on with its version, from the first step, for the request of that
    /// token.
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
        if secret.rotating() != Some(&token) {
            return Err(Refusal::Conflict);
        }
        let before = self.rotations.jobs.get(&secret.uid).cloned();
        let before = before.as_deref().filter(|job| job.token == token);
        match before.filter(|job| job.is_under_way()).map(|job| job.task) {
            Some(RotationTask::Test) => return Err(Refusal::Conflict),
            // The same request again.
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

    /// Returns whether a rotation is about to make that version AWSCURRENT.
    pub(crate) fn is_finishing(&self, secret: &Secret, version: Option<&VersionId>) -> bool {
        let is_it = |job: &&Arc<RotationJob>| {
            job.is_under_way()
                && (job.task, job.step) == (RotationTask::Rotate, RotationStep::FinishSecret)
                && Some(&job.token) == version
        };
        self.rotations.jobs.get(&secret.uid).is_some_and(|job| is_it(&job))
    }

    /// The rotation under way that makes that version, at that step.
    fn job_at(&self, secret: &Secret, token: &VersionId, step: RotationStep) -> Result<RotationJob, Refusal> {
        let job = self.rotations.jobs.get(&secret.uid);
        let job = job.filter(|job| job.is_under_way() && job.token == *token && job.step == step);
        job.map(|job| job.as_ref().clone()).ok_or(Refusal::Conflict)
    }

    fn put_job(&mut self, job: RotationJob) {
        self.keep_rotation_before(&job);
        self.rotations.jobs.put(job);
    }

    /// Ends a rotation, and removes the version or the label that only a test or a rollback has needed.
    fn end_job(&mut self, secret: &Arc<Secret>, job: RotationJob, result: RotationResult) {
        let mut next = secret.as_ref().clone();
        match (job.task, result) {
            (RotationTask::Test, _) => drop_sample(&mut next, &job.token),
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

    /// Ends a rotation under way if a change of its secret demands that. A rotation that has failed does not go on by
    /// itself either once a caller has given the secret another value.
    pub(crate) fn follow_by_job(&mut self, before: &Secret, next: &mut Secret) {
        let Some(job) = self.rotations.jobs.get(&next.uid) else { return };
        if !job.is_under_way() {
            let is_to_end = |secret| job.has_to_go_on(secret) || job.has_to_go_back(secret);
            if job.was_left_behind() && job.has_left_a_value(next) && is_superseded(before, next, &job.token) {
                let ended = Some((self.stamped, RotationResult::Superseded));
                self.put_job(RotationJob { ended, ..job.as_ref().clone() });
            } else if is_to_end(next) && !is_to_end(before) {
                // The leader follows the jobs, and not the secrets.
                self.put_job(RotationJob { retry_at: Some(self.stamped), ..job.as_ref().clone() });
            }
            return;
        }
        // The way back may be gone after the rotations have been cancelled.
        let is_enabled = next.rotation.as_ref().is_some_and(|rotation| rotation.enabled);
        let goes_on = is_enabled || job.task == RotationTask::RollBack;
        let result = if !goes_on || next.is_scheduled_for_deletion() {
            RotationResult::Cancelled
        } else if job.task != RotationTask::Test && is_superseded(before, next, &job.token) {
            RotationResult::Superseded
        } else {
            return;
        };
        if job.task == RotationTask::Test {
            drop_sample(next, &job.token);
        }
        let ended = RotationJob { ended: Some((self.stamped, result)), ..job.as_ref().clone() };
        self.put_job(ended);
    }

    /// Keeps the index of secrets that rotate by themselves.
    pub(crate) fn note_rotation(&mut self, secret: &Secret) {
        match &secret.rotation {
            Some(rotation) if rotates_by_itself(secret) => {
                let known = self.rotations.configured.get(&secret.uid);
                if known.is_none_or(|known| !Arc::ptr_eq(known, rotation)) {
                    self.rotations.configured.insert(secret.uid, rotation.clone());
                }
            }
            // Most secrets never do, and a removal copies what it passes.
            _ if !self.rotations.configured.contains_key(&secret.uid) => {}
            _ => {
                self.rotations.configured.remove(&secret.uid);
            }
        }
    }

    pub(crate) fn forget_rotation(&mut self, secret: SecretUid) {
        self.rotations.configured.remove(&secret);
        self.rotations.jobs.remove(&secret);
        self.past_rotations.remove(&secret);
    }

    /// The index of secrets that rotate by themselves says what the secrets say.
    pub(crate) fn invariant_rotations_are_of_secrets(&self) -> Result<(), BrokenInvariant> {
        for (uid, rotation) in &self.rotations.configured {
            let secret = self.secrets.get(uid).filter(|secret| rotates_by_itself(secret));
            let is_known = secret.is_some_and(|secret| secret.rotation.as_ref() == Some(rotation));
            let key = || RecordKey::numbered(RecordKind::Secret, uid.0);
            require(is_known, key, "is not rotated as the index says")?;
        }
        Ok(())
    }

    /// A secret that rotates by itself is in the index.
    pub(crate) fn invariant_rotation_is_found(&self, secret: &Secret) -> Result<(), BrokenInvariant> {
        let is_found = self.rotations.configured.contains_key(&secret.uid) == rotates_by_itself(secret);
        let key = || RecordKey::numbered(RecordKind::Secret, secret.uid.0);
        require(is_found, key, "is not found by its rotation")
    }
}

fn rotates_by_itself(secret: &Secret) -> bool {
    let is_on = |rotation: &Arc<Rotation>| rotation.enabled && rotation.rules.is_some();
    !secret.is_scheduled_for_deletion() && secret.rotation.as_ref().is_some_and(is_on)
}

/// Returns whether setSecret may have begun for the version with AWSPENDING. If its rotation was forgotten, a version
/// with a value counts.
fn is_set(secret: &Secret, job: Option<&RotationJob>) -> bool {
    let pending = secret.rotating();
    match job.filter(|job| Some(&job.token) == pending) {
        Some(job) => job.is_set,
        None => pending.and_then(|id| secret.version(id)).is_some_and(|entry| entry.version.value.is_some()),
    }
}

/// Returns whether a change gives the secret a value that is not the rotation's, or takes AWSPENDING from the
/// rotation's version.
fn is_superseded(before: &Secret, next: &Secret, token: &VersionId) -> bool {
    let current = next.holder(&StagingLabel::Current);
    if current == Some(token) {
        return false;
    }
    current != before.holder(&StagingLabel::Current) || next.holder(&StagingLabel::Pending) != Some(token)
}

/// Removes the version that a test was made with, unless it has got another label.
fn drop_sample(secret: &mut Secret, token: &VersionId) {
    if secret.rotating() == Some(token) {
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

    fn check(&self, state: &State) -> Check {
        let secret = state.secrets.get(&self.secret).ok_or("is of no secret")?;
        let holds = |label| secret.holder(&label) == Some(&self.token);
        let has_version = holds(StagingLabel::Pending) || holds(StagingLabel::Current);
        let is_whole = !self.is_under_way() || self.task == RotationTask::Test || has_version;
        ensure(is_whole, "is under way without its version")
    }
}
