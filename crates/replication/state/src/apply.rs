//! Applies commands to the replicated state. This is the only entry point that changes it.
//!
//! Every command is validated before it mutates anything, so a rejected command changes only the log time and the
//! stored proposal results.

use std::sync::Arc;

use arcstr::ArcStr;
use subtle::ConstantTimeEq;
use types::{ApiError, ErrorCode, Namespace, Principal, SecretArn, StagingLabel, Timestamp, VersionId};

use crate::cluster::quotas::Quota;
use crate::command::{
    ApplyContext, Bootstrap, Command, CreateSecret, DeleteMode, DeleteSecret, Envelope, ExpectedCurrent, Proposal,
    Purge, PutSecretValue, RestoreSecret, TagResource, UntagResource, UpdateSecret, UpdateSecretVersionStage,
};
use crate::iam::{AccessKey, Binding, CertificateName, Cluster, Holder, Owner};
use crate::kms::{EncryptionKey, KeyKind, KeyManager, KeyState, rewrap_labelled};
use crate::outcome::{Applied, Outcome, Refusal};
use crate::proposal_results::ProposalResult;
use crate::refusals::{
    label_quota, name_exists, name_scheduled_for_deletion, tag_quota, token_in_use, version_is_reserved,
};
use crate::rotation::config;
use crate::secrets::labels::{self, Labels};
use crate::secrets::secret::{Deletion, SealedValue, Secret, SecretDetails, SecretUid, Version, VersionEntry};
use crate::secrets::update_stage;
use crate::secrets::versions::Versions;
use crate::state::State;
use crate::versioned_errors::Errors;

impl State {
    /// Applies the command at log index `index` at most once. A duplicate proposal returns its stored outcome.
    ///
    /// # Panics
    /// Panics if `index` does not increase. The log has then violated its contract, and the node must stop.
    pub fn apply(&mut self, index: u64, envelope: Envelope) -> Outcome {
        let last = self.proposals.by_index.get_max().map_or(self.proposals.forgotten_through, |(last, _)| *last);
        assert!(index > last, "log index {index} is not greater than the last applied index {last}");
        self.time = self.time.max(envelope.stamped);

        let Envelope { proposal: Proposal { id: proposal, principal, decided_at, command }, stamped } = envelope;
        if let Some(known) = self.proposals.result(&proposal) {
            return known.outcome.clone();
        }
        if self.proposals.may_have_evicted(decided_at) {
            // This rejection does not need to be stored: the eviction threshold never decreases, so every retry is
            // rejected too.
            return Err(Refusal::Forgotten);
        }
        self.stamped = stamped;
        self.applying = index;
        let outcome = self.perform(index, &principal, decided_at, command);
        self.stamped = Timestamp::ZERO;
        self.applying = 0;
        self.proposals.insert_result(ProposalResult { index, at: self.time, proposal, outcome: outcome.clone() });
        outcome
    }

    fn perform(&mut self, index: u64, principal: &Principal, decided_at: u64, command: Command) -> Outcome {
        if self.exceeds_level(command.level()) {
            return Err(self.errors().level_too_low(command.level(), self.level()).into());
        }
        if self.is_under_retired_term(&command, decided_at) || !self.preconditions_hold(principal, decided_at, &command)
        {
            return Err(Refusal::Conflict);
        }
        self.check_wrapping_keys(&command)?;
        let before = self.secret_before_attribute_change(&command);
        let may_revoke = matches!(
            command,
            Command::ChangeIdentity(_)
                | Command::PutLoginProfile(_)
                | Command::EndSession(_)
                | Command::ChangeAccount(_)
        );
        let outcome = self.execute_command(ApplyContext { principal, index }, command);
        if may_revoke && outcome.is_ok() {
            self.revoke_orphaned_joins();
        }
        if let Some(before) = &before {
            self.track_attribute_change(index, before);
        }
        outcome
    }

    /// Returns whether the identity, key and policy used to authorize the command are unchanged.
    fn preconditions_hold(&self, principal: &Principal, decided_at: u64, command: &Command) -> bool {
        if matches!(command, Command::Bootstrap(_)) {
            return true;
        }
        self.principal_unchanged_since(principal, decided_at)
            && !self.may_use_revoked_token(principal, decided_at)
            && self.owner_is_open(principal, command)
            && self.regions_unchanged_since(principal, decided_at)
            && self.identities_unchanged_since(command, decided_at)
            && self.keys_unchanged_since(command, principal, decided_at)
            && self.secret_unchanged_since(command, principal, decided_at)
            && self.replaced_unchanged_since(command, principal, decided_at)
    }

    pub(crate) fn bootstrap(&mut self, index: u64, command: Bootstrap) -> Outcome {
        if self.cluster.is_some() {
            return Err(self.errors().already_bootstrapped().into());
        }
        let Bootstrap { account, default_key, .. } = command;
        self.cluster = Some(Arc::new(Cluster {
            account,
            idempotency_key: command.idempotency_key,
            default_key,
            root_changed_at: index,
        }));
        let access_key = AccessKey {
            uid: self.allocate_uid(),
            id: command.access_key_id,
            secret: command.access_key_secret,
            owner: Owner::Root(account),
            active: true,
            created: self.time,
            changed_at: index,
        };
        self.put_access_key(access_key);
        let binding = Binding {
            uid: self.allocate_uid(),
            name: CertificateName::Uri(command.root_certificate_uri),
            holder: Holder::Root(account),
            pinned_ca: None,
            created: self.time,
            changed_at: index,
        };
        self.put_binding(binding);
        let key = EncryptionKey {
            uid: self.allocate_uid(),
            id: default_key,
            account,
            region: None,
            manager: KeyManager::Service,
            kind: KeyKind::Symmetric,
            state: KeyState::Enabled,
            created: self.time,
            description: "".into(),
            policy: None,
            tags: Vec::new(),
            rotation: None,
            material: vec![command.default_key_material],
            rotations: Vec::new(),
            changed_at: index,
            narrowed_at: index,
            tagged_at: index,
            ended_grants: Vec::new(),
        };
        self.put_key(key);
        self.store_level(command.level, false);
        Ok(Applied::Bootstrapped)
    }

    pub(crate) fn create_secret(&mut self, principal: &Principal, command: CreateSecret) -> Outcome {
        if let Some(existing) = self.secret_named(&command.namespace, &command.name) {
            if self.is_replica(existing) {
                return Err(name_exists(&command.name).into());
            }
            return replay_create(existing, &command).map(|applied| self.created(existing, applied));
        }
        if self.secret_by_arn(&command.arn).is_some() {
            // The proposer retries with a new ARN suffix.
            return Err(Refusal::Conflict);
        }
        self.check_create_quotas(&command)?;
        let uid = SecretUid(self.allocate_uid());
        let index = self.change_index();
        let details = SecretDetails {
            description: command.description,
            kms_key_id: command.kms_key_id,
            tags: Some(command.tags).filter(|tags| !tags.is_empty()),
            ..SecretDetails::default()
        };
        let mut secret = Secret {
            uid,
            namespace: self.shared_namespace(command.namespace),
            name: command.name,
            arn: command.arn,
            create_token: command.token.clone(),
            details: details.into_shared(),
            created: self.time,
            last_changed: self.time,
            last_accessed: None,
            rotation: None,
            versions: Versions::default(),
            labels: Labels::default(),
            next_part: 0,
            changed_at: index,
            value_changed_at: index,
        };
        let version = command.value.is_some().then_some(command.token);
        if let (Some(token), Some(value)) = (&version, command.value) {
            labels::attach(&mut secret.labels, token, &[StagingLabel::Current], true);
            let part = secret.allocate_part();
            let author = self.author(principal, secret.namespace.account);
            secret.versions.push(VersionEntry::unread(part, token.clone(), self.time, value, author));
        }
        secret.share_strings();
        let secret = Arc::new(secret);
        self.insert_secret(secret.clone());
        self.replicate_new(&secret, &command.add_replicas);
        Ok(self.created(&secret, written(&secret, version)))
    }

    pub(crate) fn put_secret_value(&mut self, principal: &Principal, command: PutSecretValue) -> Outcome {
        let PutSecretValue { target, token, value, stages, expected_current } = command;
        let secret = self.live_secret(&target)?;
        if *principal == Principal::System && secret.version_with_label(&StagingLabel::Pending) != Some(&token) {
            // The cluster is writing for a rotation that has since finished or been cancelled.
            return Err(Refusal::Conflict);
        }
        if was_written_before(secret, &token, &value)? {
            return Ok(written(secret, Some(token)));
        }
        check_expected_version(secret, expected_current.as_ref(), self.errors())?;
        let next = self.with_value(secret, principal, &token, value, &stages)?;
        let applied = written(&next, Some(token));
        self.change(next);
        Ok(applied)
    }

    pub(crate) fn update_secret(&mut self, index: u64, principal: &Principal, command: UpdateSecret) -> Outcome {
        let UpdateSecret { target, token, description, kms_key_id, key_alias: _, value, rewrap, expected_current } =
            command;
        let secret = self.live_secret(&target)?;
        let (mut next, version) = match value {
            None => (secret.as_ref().clone(), None),
            // This is a retry. Its metadata was applied with the value, and other requests may have changed it since.
            Some(value) if was_written_before(secret, &token, &value)? => return Ok(written(secret, Some(token))),
            Some(value) => {
                let next = self.with_value(secret, principal, &token, value, &[StagingLabel::Current])?;
                (next, Some(token))
            }
        };
        check_expected_version(secret, expected_current.as_ref(), self.errors())?;
        if let Some(rewrap) = rewrap {
            rewrap_labelled(secret, &mut next, rewrap)?;
        }
        let next = next.with_details(|details| {
            if let Some(description) = description {
                details.description = Some(description).filter(|text| !text.is_empty());
            }
            if let Some(kms_key_id) = kms_key_id {
                details.kms_key_id = Some(kms_key_id).filter(|key| !key.arn.is_empty());
                details.key_changed_at = index;
            }
        });
        let applied = written(&next, version);
        self.change(next);
        Ok(applied)
    }

    pub(crate) fn update_secret_version_stage(
        &mut self,
        principal: &Principal,
        command: &UpdateSecretVersionStage,
    ) -> Outcome {
        let secret = self.live_secret(&command.target)?;
        // The cluster moves labels only to finish a rotation, and that rotation may no longer be in progress.
        if *principal == Principal::System && !self.is_finishing(secret, command.move_to.as_ref()) {
            return Err(Refusal::Conflict);
        }
        let labels = update_stage::labels_after_update(secret, command)?;
        self.check_label_quota(secret, &labels)?;
        let next = Secret { labels, ..secret.as_ref().clone() };
        Ok(self.change_unless_same(next))
    }

    pub(crate) fn restore_secret(&mut self, command: &RestoreSecret) -> Outcome {
        let secret = self.secret_by_arn(&command.target).ok_or(Refusal::Conflict)?;
        self.ensure_not_replica(secret)?;
        let mut next = secret.as_ref().clone().with_details(|details| details.deletion = None);
        if command.resume_rotation {
            next.rotation = next.rotation.map(|rotation| Arc::new(rotation.after_restore()));
        }
        Ok(self.change_unless_same(next))
    }

    pub(crate) fn tag_resource(&mut self, command: TagResource) -> Outcome {
        let secret = self.live_secret(&command.target)?;
        let next = secret.tagged(command.tags, self.quota(Quota::TagsPerSecret))?;
        Ok(self.change_unless_same(next))
    }

    pub(crate) fn untag_resource(&mut self, command: &UntagResource) -> Outcome {
        let secret = self.live_secret(&command.target)?;
        Ok(self.change_unless_same(secret.untagged(&command.keys)))
    }

    pub(crate) fn delete_secret(&mut self, command: &DeleteSecret) -> Outcome {
        let secret = self.secret_by_arn(&command.target).ok_or(Refusal::Conflict)?.clone();
        self.ensure_not_replica(&secret)?;
        if self.is_replicated(&secret) {
            // On retry, the proposer sees the replicas and returns an error that quotes the caller's secret ID.
            return Err(Refusal::Conflict);
        }
        check_expected_version(&secret, command.expected_current.as_ref(), self.errors())?;
        let deletion_date = match command.mode {
            DeleteMode::Force => {
                self.purge(&secret);
                self.time
            }
            DeleteMode::Window { days } => {
                let deletion = Deletion { requested: self.time, due: self.time.plus_days(days) };
                let rotation = secret.rotation.as_deref().map(|rotation| rotation.after_deletion(self.level()));
                let next = Secret { rotation: rotation.map(Arc::new), ..secret.as_ref().clone() };
                self.change(next.with_details(|details| details.deletion = Some(deletion)));
                self.time.plus_days(days)
            }
        };
        Ok(Applied::Deleted { arn: secret.arn.clone(), name: secret.name.clone(), deletion_date })
    }

    /// Purges the listed secrets whose recovery windows have expired, and skips the others.
    ///
    /// Log time is not used here, because a wrong clock may have pushed it into the future. A window must have
    /// expired according to both the leader that appended the command and the quorum that agreed on `not_after`.
    pub(crate) fn purge_due(&mut self, command: &Purge) -> Applied {
        if self.is_paused_after_restore() {
            return Applied::Purged;
        }
        let now = self.stamped.min(command.not_after);
        for uid in &command.secrets {
            let secret =
                self.secrets.get(uid).filter(|secret| secret.deletion.is_some_and(|deletion| deletion.due <= now));
            if let Some(secret) = secret.cloned() {
                self.purge(&secret);
            }
        }
        Applied::Purged
    }

    /// Returns a command's target secret. Fails if it is a replica or is scheduled for deletion.
    pub(crate) fn live_secret(&self, target: &SecretArn) -> Result<&Arc<Secret>, Refusal> {
        let secret = self.unscheduled_secret(target)?;
        self.ensure_not_replica(secret)?;
        Ok(secret)
    }

    /// Returns a command's target secret or replica. Fails if it is scheduled for deletion.
    pub(crate) fn unscheduled_secret(&self, target: &SecretArn) -> Result<&Arc<Secret>, Refusal> {
        let secret = self.secret_by_arn(target).ok_or(Refusal::Conflict)?;
        if secret.is_scheduled_for_deletion() { Err(ApiError::SECRET_PENDING_DELETION.into()) } else { Ok(secret) }
    }

    /// Replaces a secret with `next`, which must be derived from its current value.
    ///
    /// `LastChangedDate` strictly increases, without advancing log time.
    pub(crate) fn change(&mut self, mut next: Secret) {
        next.last_changed = self.time.max(next.last_changed.next());
        if let Some(before) = self.secrets.get(&next.uid) {
            config::update_rotation_times(before, self.rotation_to_resume(before), &mut next, self.stamped);
            // Most secrets have never been rotated, so avoid the reference count update for them.
            if before.rotation.is_some() {
                let before = before.clone();
                self.reconcile_retirement(&before, &next);
                self.reconcile_rotation_job(&before, &mut next);
            }
        }
        self.stamp_change(&mut next);
        self.replace(self.with_label_history(next));
    }

    /// Like [`Self::change`], for a command that writes no secret value. A no-op does not count as a change.
    fn change_unless_same(&mut self, next: Secret) -> Applied {
        let applied = written(&next, None);
        if self.secrets.get(&next.uid).is_none_or(|secret| **secret != next) {
            self.change(next);
        }
        applied
    }

    /// Returns a copy of the secret with a new value. The value is stored in the token's placeholder version if there
    /// is one, and otherwise in a new version.
    ///
    /// # Errors
    /// Returns LimitExceeded if the label or version quota is exceeded, and InvalidRequest if the placeholder is for a
    /// built-in rotator.
    fn with_value(
        &self,
        secret: &Secret,
        principal: &Principal,
        token: &VersionId,
        value: SealedValue,
        stages: &[StagingLabel],
    ) -> Result<Secret, ApiError> {
        let mut next = secret.clone();
        labels::attach(&mut next.labels, token, stages, !secret.has_labelled_value());
        self.keep_pending(secret, &mut next.labels);
        self.check_label_quota(secret, &next.labels)?;
        let author = self.author(principal, secret.namespace.account);
        match secret.version(token) {
            Some(_) if *principal != Principal::System && self.generates_own_versions(secret) => {
                return Err(version_is_reserved(token));
            }
            Some(placeholder) => next.versions.replace(fill_placeholder(placeholder, value, author)),
            None => {
                self.evict_for_new_version(secret, &mut next)?;
                let entry = VersionEntry::unread(next.allocate_part(), token.clone(), self.time, value, author);
                next.versions.push(entry);
            }
        }
        next.value_changed_at = next.value_changed_at.max(self.change_index());
        Ok(next)
    }

    /// Fails with LimitExceeded if `labels` exceeds both the quota and the secret's current label count. AWS's built-in
    /// labels do not count.
    pub(crate) fn check_label_quota(&self, secret: &Secret, labels: &Labels) -> Result<(), ApiError> {
        let max = self.quota(Quota::LabelsPerSecret);
        let own = |labels: &Labels| labels.iter().filter(|(label, _)| !label.is_aws_defined()).count();
        if own(labels) > own(&secret.labels).max(max) { Err(label_quota()) } else { Ok(()) }
    }

    /// Fails with LimitExceeded if a new secret would exceed the tag, replica or per-region secret quota.
    fn check_create_quotas(&self, command: &CreateSecret) -> Result<(), ApiError> {
        let with_code = |error: ApiError| error.with_code(ErrorCode::LimitExceeded);
        if command.tags.len() > self.quota(Quota::TagsPerSecret) {
            return Err(tag_quota());
        }
        self.check_secret_quota(&command.namespace)?;
        self.check_replica_quotas(&command.namespace, &command.name, None, &command.add_replicas).map_err(with_code)
    }

    /// Fails with LimitExceeded if the region has reached its secret quota.
    pub(crate) fn check_secret_quota(&self, namespace: &Namespace) -> Result<(), ApiError> {
        let max = self.quota(Quota::SecretsPerRegion);
        let count = self.namespaces.get(namespace).map_or(0, |index| index.by_creation.len());
        if count >= max { Err(self.errors().secret_quota(&namespace.region, max)) } else { Ok(()) }
    }

    pub(crate) const fn allocate_uid(&mut self) -> u64 {
        let uid = self.next_uid;
        self.next_uid += 1;
        uid
    }
}

/// Handles CreateSecret for an existing name. Succeeds only for an idempotent retry of the original request.
fn replay_create(secret: &Secret, command: &CreateSecret) -> Outcome {
    if secret.is_scheduled_for_deletion() {
        return Err(name_scheduled_for_deletion().into());
    }
    let version = secret.version(&command.token).map(|entry| &entry.version);
    match (version.and_then(|version| version.value.as_ref()), &command.value) {
        (Some(stored), Some(value)) if is_same_value(stored, value) => Ok(written(secret, Some(command.token.clone()))),
        (Some(_), _) => Err(token_in_use(&command.token, &secret.arn).into()),
        (None, None) if secret.create_token == command.token => Ok(written(secret, None)),
        (None, _) => Err(name_exists(&command.name).into()),
    }
}

/// Returns whether the version with this token already has this value.
///
/// # Errors
/// Returns ResourceExists if it has a different value.
fn was_written_before(secret: &Secret, token: &VersionId, value: &SealedValue) -> Result<bool, ApiError> {
    match secret.version(token).and_then(|entry| entry.version.value.as_ref()) {
        None => Ok(false),
        Some(stored) if is_same_value(stored, value) => Ok(true),
        Some(_) => Err(token_in_use(token, &secret.arn)),
    }
}

/// Rejects a conditional write if the current version is not the expected one.
fn check_expected_version(secret: &Secret, expected: Option<&ExpectedCurrent>, errors: Errors) -> Result<(), ApiError> {
    if expected.is_none_or(|expected| secret.version_with_label(&StagingLabel::Current) == expected.version()) {
        return Ok(());
    }
    Err(errors.unexpected_current_version())
}

/// Returns whether two encrypted values have the same plaintext. Ciphertexts always differ, so this compares the
/// fingerprints, which also cover the value kind.
fn is_same_value(stored: &SealedValue, value: &SealedValue) -> bool {
    stored.kind == value.kind && bool::from(stored.fingerprint.ct_eq(&value.fingerprint))
}

pub(crate) fn written(secret: &Secret, version: Option<VersionId>) -> Applied {
    let stages = version.as_ref().map_or_else(Vec::new, |id| secret.stages_of(id));
    Applied::Written { arn: secret.arn.clone(), name: secret.name.clone(), version, stages }
}

/// Returns the placeholder version with its value and author filled in.
fn fill_placeholder(placeholder: &VersionEntry, value: SealedValue, author: Option<ArcStr>) -> VersionEntry {
    let Version { part, ref id, created, value: _, sealed_under: _, author: _ } = *placeholder.version;
    let full = Arc::new(Version { part, id: id.clone(), created, value: Some(value), sealed_under: None, author });
    VersionEntry::new(full, placeholder.last_accessed)
}
