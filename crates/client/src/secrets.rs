//! Secrets Manager operations, with their request and response types.
//!
//! An operation without options takes a secret's name or ARN. An operation with options takes a request struct, which
//! can often be converted from a name.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use proto::secrets::v1 as pb;
use proto::{from_wire_time, prost_types};
use uuid::Uuid;

use crate::client::Client;
use crate::error::Error;
use crate::replication::{ReplicationStatus, statuses};
use crate::retry::RetryPolicy;
use crate::rotation::{RotationDescription, rotation};
use crate::value::SecretValue;

pub(crate) const CURRENT: &str = "AWSCURRENT";
pub(crate) const PENDING: &str = "AWSPENDING";
pub(crate) const PREVIOUS: &str = "AWSPREVIOUS";

/// A request to read a secret value. It reads the AWSCURRENT version unless another is selected.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct GetSecretValue(pub(crate) pb::GetSecretValueRequest);

impl GetSecretValue {
    /// Creates a request for the secret with the given name or ARN.
    pub fn new(secret_id: impl Into<String>) -> Self {
        Self(pb::GetSecretValueRequest { secret_id: secret_id.into(), ..Default::default() })
    }

    /// Selects a version by ID.
    pub fn version_id(mut self, version_id: impl Into<String>) -> Self {
        self.0.version_id = Some(version_id.into());
        self
    }

    /// Selects a version by staging label.
    pub fn version_stage(mut self, version_stage: impl Into<String>) -> Self {
        self.0.version_stage = Some(version_stage.into());
        self
    }
}

impl<T: Into<String>> From<T> for GetSecretValue {
    fn from(secret_id: T) -> Self {
        Self::new(secret_id)
    }
}

/// A secret value and its version metadata.
#[derive(Debug)]
#[non_exhaustive]
pub struct Secret {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The version ID.
    pub version_id: String,
    /// The version's staging labels.
    pub version_stages: Vec<String>,
    /// When the version was created.
    pub created_date: SystemTime,
    /// The secret value.
    pub value: SecretValue,
    /// The step that an unfinished rotation had reached at the time of the read, such as `setSecret`.
    pub rotation_step: Option<String>,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

impl Secret {
    pub(crate) fn has_label(&self, label: &str) -> bool {
        self.version_stages.iter().any(|other| other == label)
    }
}

/// A request to create a secret.
#[derive(Debug)]
#[must_use]
pub struct CreateSecret {
    message: pb::CreateSecretRequest,
}

impl CreateSecret {
    /// Creates a request for a secret with the given name. The secret has no value unless one is set.
    pub fn new(name: impl Into<String>) -> Self {
        let mut message = pb::CreateSecretRequest::default();
        message.name = name.into();
        message.client_request_token = new_token();
        Self { message }
    }

    /// Sets the initial value.
    pub fn value(mut self, value: SecretValue) -> Self {
        (self.message.secret_string, self.message.secret_binary) = value.into_fields();
        self
    }

    /// Sets the initial value as a SecretString.
    pub fn secret_string(self, text: impl Into<String>) -> Self {
        self.value(SecretValue::string(text))
    }

    /// Sets the initial value as a SecretBinary.
    pub fn secret_binary(self, bytes: impl Into<Vec<u8>>) -> Self {
        self.value(SecretValue::binary(bytes))
    }

    /// Sets the secret's description.
    pub fn description(mut self, description: impl Into<String>) -> Self {
        self.message.description = Some(description.into());
        self
    }

    /// Sets the KMS key that encrypts the secret.
    pub fn kms_key_id(mut self, kms_key_id: impl Into<String>) -> Self {
        self.message.kms_key_id = Some(kms_key_id.into());
        self
    }

    /// Adds a tag.
    pub fn tag(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.message.tags.push(pb::Tag { key: key.into(), value: value.into() });
        self
    }

    /// Adds one of the cluster's regions as a replica region.
    pub fn replica_region(mut self, region: impl Into<String>) -> Self {
        self.message.add_replica_regions.push(pb::ReplicaRegion { region: region.into(), kms_key_id: None });
        self
    }

    /// Immediately deletes any secret of the same name in a replica region.
    pub fn force_overwrite_replica(mut self) -> Self {
        self.message.force_overwrite_replica_secret = true;
        self
    }

    /// Fails and changes nothing if a replica would have the status `Failed`, as when its name is taken.
    pub const fn refuse_failed_replica(mut self) -> Self {
        self.message.refuse_failed_replica = true;
        self
    }

    /// Sets the idempotency token (32 to 64 characters), which becomes the ID of the first version. Defaults to a
    /// random one. Set it if the application retries calls itself.
    pub fn client_request_token(mut self, token: impl Into<String>) -> Self {
        self.message.client_request_token = token.into();
        self
    }
}

/// A newly created secret.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CreatedSecret {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The ID of the first version, if a value was provided.
    pub version_id: Option<String>,
    /// The status of each replica region.
    pub replication_status: Vec<ReplicationStatus>,
    /// The log index of the write, or a later index.
    pub applied_index: u64,
}

/// A request to store a new secret value.
#[derive(Debug)]
#[must_use]
pub struct PutSecretValue {
    message: pb::PutSecretValueRequest,
}

impl PutSecretValue {
    /// Creates a request, as in `PutSecretValue::new("prod/db", "hunter2".into())`. The new version becomes AWSCURRENT
    /// unless staging labels are set.
    pub fn new(secret_id: impl Into<String>, value: SecretValue) -> Self {
        let mut message = pb::PutSecretValueRequest::default();
        message.secret_id = secret_id.into();
        message.client_request_token = new_token();
        (message.secret_string, message.secret_binary) = value.into_fields();
        Self { message }
    }

    /// Adds a staging label to the new version.
    pub fn version_stage(mut self, label: impl Into<String>) -> Self {
        self.message.version_stages.get_or_insert_default().stages.push(label.into());
        self
    }

    /// Sets the idempotency token, which becomes the version ID. See [`CreateSecret::client_request_token`].
    pub fn client_request_token(mut self, token: impl Into<String>) -> Self {
        self.message.client_request_token = token.into();
        self
    }

    /// Applies the write only if this version is AWSCURRENT. Otherwise, the request fails with PreconditionNotMet and
    /// changes nothing. An empty ID requires that the secret has no value yet.
    pub fn expected_current_version_id(mut self, version_id: impl Into<String>) -> Self {
        self.message.expected_current_version_id = Some(version_id.into());
        self
    }

    /// Fails with [`Reason::SecretRotates`](crate::Reason::SecretRotates) instead of changing the current value of a
    /// secret that has rotation enabled.
    pub const fn refuse_if_rotating(mut self, refuse: bool) -> Self {
        self.message.refuse_if_rotating = refuse;
        self
    }
}

/// A version of a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SecretVersion {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The version ID.
    pub version_id: String,
    /// The version's staging labels.
    pub version_stages: Vec<String>,
    /// The log index of the write, or a later index.
    pub applied_index: u64,
}

/// A secret's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SecretDescription {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The secret's description.
    pub description: Option<String>,
    /// The KMS key that encrypts the secret, or `None` for the default key.
    pub kms_key_id: Option<String>,
    /// The secret's tags. `None` if it was never tagged, and empty if all tags were removed.
    pub tags: Option<Vec<(String, String)>>,
    /// When the secret was created.
    pub created_date: SystemTime,
    /// When the secret was last modified in any way.
    pub last_changed_date: SystemTime,
    /// The UTC date of the last GetSecretValue call.
    pub last_accessed_date: Option<SystemTime>,
    /// When deletion was requested, if the secret is scheduled for deletion.
    pub deleted_date: Option<SystemTime>,
    /// The primary region, if the secret is replicated or is a replica.
    pub primary_region: Option<String>,
    /// The status of each replica region. Not included in listings.
    pub replication_status: Vec<ReplicationStatus>,
    /// The rotation configuration, if rotation was ever configured.
    pub rotation: Option<RotationDescription>,
    /// The staging labels of each labeled version, by version ID.
    pub version_ids_to_stages: BTreeMap<String, Vec<String>>,
    /// The UTC date of the last read in any of the secret's regions.
    pub last_read_date: Option<SystemTime>,
    /// True if a rotator or the backup schedule needs the secret.
    pub has_dependents: bool,
    /// Descriptions of those dependents, for display. Not included in listings.
    pub dependents: Vec<String>,
    /// True if the resource policy has a Deny statement. Not included in listings.
    pub has_deny_statement: bool,
    /// Those that apply, in this order: `failing`, `half-applied`, `overdue`, `never-rotated`, `expiring` and `retiring`.
    /// A node before 0.8.0 reports none.
    pub statuses: Vec<String>,
    /// When the current version was created. A node before 0.8.0 does not report it.
    pub value_date: Option<SystemTime>,
}

/// A request to list secrets.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ListSecrets(pub(crate) pb::ListSecretsRequest);

impl ListSecrets {
    /// Adds a filter that matches any of the given values. A secret must match all filters. The `name` filter matches
    /// prefixes.
    pub fn filter<V: Into<String>>(mut self, key: impl Into<String>, values: impl IntoIterator<Item = V>) -> Self {
        self.0.filters.push(filter(key, values));
        self
    }

    /// Sets the sort key: `created-date`, `last-accessed-date`, `last-changed-date` or `name`.
    pub fn sort_by(mut self, sort_by: impl Into<String>) -> Self {
        self.0.sort_by = Some(sort_by.into());
        self
    }

    /// Sets the sort order: `asc` or `desc`.
    pub fn sort_order(mut self, sort_order: impl Into<String>) -> Self {
        self.0.sort_order = Some(sort_order.into());
        self
    }

    /// Includes secrets that are scheduled for deletion.
    pub const fn include_planned_deletion(mut self) -> Self {
        self.0.include_planned_deletion = true;
        self
    }
}

/// One page of secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SecretPage {
    /// The secrets on this page. A page may be empty even if more pages follow.
    pub secrets: Vec<SecretDescription>,
    /// The token for the next page, or `None` on the last page.
    pub next_token: Option<String>,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

/// A request to delete a secret. The default recovery window is 30 days.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct DeleteSecret(pb::DeleteSecretRequest);

impl DeleteSecret {
    /// Creates a request for the secret with the given name or ARN.
    pub fn new(secret_id: impl Into<String>) -> Self {
        Self(pb::DeleteSecretRequest { secret_id: secret_id.into(), ..Default::default() })
    }

    /// Sets the recovery window, from 7 to 30 days.
    pub const fn recovery_window_in_days(mut self, days: i64) -> Self {
        self.0.recovery_window_in_days = Some(days);
        self
    }

    /// Deletes the secret immediately, without a recovery window.
    pub const fn force_without_recovery(mut self) -> Self {
        self.0.force_delete_without_recovery = Some(true);
        self
    }

    /// See [`PutSecretValue::expected_current_version_id`].
    pub fn expected_current_version_id(mut self, version_id: impl Into<String>) -> Self {
        self.0.expected_current_version_id = Some(version_id.into());
        self
    }
}

impl<T: Into<String>> From<T> for DeleteSecret {
    fn from(secret_id: T) -> Self {
        Self::new(secret_id)
    }
}

/// A secret that was deleted or scheduled for deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeletedSecret {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The end of the recovery window, or the current time for a forced deletion.
    pub deletion_date: SystemTime,
    /// Descriptions of the rotators and the backup schedule that needed the secret, for display.
    pub dependents: Vec<String>,
    /// The log index of the write, or a later index.
    pub applied_index: u64,
}

/// A request to update a secret's metadata, its value, or both.
#[derive(Debug)]
#[must_use]
pub struct UpdateSecret {
    message: pb::UpdateSecretRequest,
}

impl UpdateSecret {
    /// Creates a request for the secret with the given name or ARN. Fields that are not set remain unchanged.
    pub fn new(secret_id: impl Into<String>) -> Self {
        let mut message = pb::UpdateSecretRequest::default();
        message.secret_id = secret_id.into();
        message.client_request_token = new_token();
        Self { message }
    }

    /// Sets the description. An empty string removes it.
    pub fn description(mut self, description: impl Into<String>) -> Self {
        self.message.description = Some(description.into());
        self
    }

    /// Sets the KMS key that encrypts the secret. An empty string selects the default key.
    pub fn kms_key_id(mut self, kms_key_id: impl Into<String>) -> Self {
        self.message.kms_key_id = Some(kms_key_id.into());
        self
    }

    /// Sets a new value, which becomes AWSCURRENT.
    pub fn value(mut self, value: SecretValue) -> Self {
        (self.message.secret_string, self.message.secret_binary) = value.into_fields();
        self
    }

    /// Sets the idempotency token, which becomes the version ID if a value is set. See
    /// [`CreateSecret::client_request_token`].
    pub fn client_request_token(mut self, token: impl Into<String>) -> Self {
        self.message.client_request_token = token.into();
        self
    }

    /// The server detects a retry by finding the version that was created with the same token, so only an update that
    /// includes a value is idempotent.
    const fn retry_policy(&self) -> RetryPolicy {
        let has_value = self.message.secret_string.is_some() || self.message.secret_binary.is_some();
        if has_value { RetryPolicy::WithToken } else { RetryPolicy::Never }
    }

    /// Applies the write only if this version is AWSCURRENT. Otherwise, the request fails with PreconditionNotMet and
    /// changes nothing. An empty ID requires that the secret has no value yet.
    pub fn expected_current_version_id(mut self, version_id: impl Into<String>) -> Self {
        self.message.expected_current_version_id = Some(version_id.into());
        self
    }

    /// Fails with [`Reason::SecretRotates`](crate::Reason::SecretRotates) instead of changing the current value of a
    /// secret that has rotation enabled.
    pub const fn refuse_if_rotating(mut self, refuse: bool) -> Self {
        self.message.refuse_if_rotating = refuse;
        self
    }
}

/// A secret that was updated.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UpdatedSecret {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The ID of the new version, if a value was provided.
    pub version_id: Option<String>,
    /// The log index of the write, or a later index.
    pub applied_index: u64,
}

/// A request to move a staging label between versions.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct UpdateSecretVersionStage(pb::UpdateSecretVersionStageRequest);

impl UpdateSecretVersionStage {
    /// Creates a request for the given secret and staging label.
    pub fn new(secret_id: impl Into<String>, version_stage: impl Into<String>) -> Self {
        let secret_id = secret_id.into();
        let version_stage = version_stage.into();
        Self(pb::UpdateSecretVersionStageRequest { secret_id, version_stage, ..Default::default() })
    }

    /// Sets the version that currently has the label. Required if the label is already attached to a version.
    pub fn remove_from_version_id(mut self, version_id: impl Into<String>) -> Self {
        self.0.remove_from_version_id = Some(version_id.into());
        self
    }

    /// Sets the version that receives the label. If no version is set, the label is removed. AWSCURRENT cannot be
    /// removed.
    pub fn move_to_version_id(mut self, version_id: impl Into<String>) -> Self {
        self.0.move_to_version_id = Some(version_id.into());
        self
    }

    /// Fails with [`Reason::SecretRotates`](crate::Reason::SecretRotates) instead of changing the current value of a
    /// secret that has rotation enabled.
    pub const fn refuse_if_rotating(mut self, refuse: bool) -> Self {
        self.0.refuse_if_rotating = refuse;
        self
    }
}

/// The secret that a write modified.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChangedSecret {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The log index of the write, or a later index.
    pub applied_index: u64,
}

/// A request to list a secret's versions.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ListSecretVersionIds(pub(crate) pb::ListSecretVersionIdsRequest);

impl ListSecretVersionIds {
    /// Creates a request for the secret with the given name or ARN.
    pub fn new(secret_id: impl Into<String>) -> Self {
        Self(pb::ListSecretVersionIdsRequest { secret_id: secret_id.into(), ..Default::default() })
    }

    /// Includes versions without a staging label.
    pub const fn include_deprecated(mut self) -> Self {
        self.0.include_deprecated = true;
        self
    }
}

impl<T: Into<String>> From<T> for ListSecretVersionIds {
    fn from(secret_id: T) -> Self {
        Self::new(secret_id)
    }
}

/// One page of a secret's versions, in creation order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionPage {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The versions on this page.
    pub versions: Vec<VersionDescription>,
    /// The token for the next page, or `None` on the last page.
    pub next_token: Option<String>,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

/// A secret version's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionDescription {
    /// The version ID.
    pub version_id: String,
    /// The version's staging labels. A version without any is deprecated.
    pub version_stages: Vec<String>,
    /// When the version was created.
    pub created_date: SystemTime,
    /// The UTC date of the last GetSecretValue call for this version.
    pub last_accessed_date: Option<SystemTime>,
    /// The KMS keys that encrypt the version. The default key appears as `DefaultEncryptionKey`.
    pub kms_key_ids: Vec<String>,
}

/// A request to generate a password. The default is 32 characters, with lowercase and uppercase letters, digits and
/// punctuation.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct GetRandomPassword(pb::GetRandomPasswordRequest);

impl GetRandomPassword {
    /// Sets the length, from 1 to 4096 characters.
    pub const fn password_length(mut self, length: i64) -> Self {
        self.0.password_length = Some(length);
        self
    }

    /// Excludes the given characters.
    pub fn exclude_characters(mut self, characters: impl Into<String>) -> Self {
        self.0.exclude_characters = Some(characters.into());
        self
    }

    /// Excludes digits.
    pub const fn exclude_numbers(mut self) -> Self {
        self.0.exclude_numbers = true;
        self
    }

    /// Excludes punctuation.
    pub const fn exclude_punctuation(mut self) -> Self {
        self.0.exclude_punctuation = true;
        self
    }

    /// Excludes uppercase letters.
    pub const fn exclude_uppercase(mut self) -> Self {
        self.0.exclude_uppercase = true;
        self
    }

    /// Excludes lowercase letters.
    pub const fn exclude_lowercase(mut self) -> Self {
        self.0.exclude_lowercase = true;
        self
    }

    /// Allows the space character.
    pub const fn include_space(mut self) -> Self {
        self.0.include_space = true;
        self
    }

    /// Sets whether the password must contain each allowed character type. Defaults to true.
    pub const fn require_each_included_type(mut self, required: bool) -> Self {
        self.0.require_each_included_type = Some(required);
        self
    }
}

impl Client {
    /// Returns a secret's value, as in `client.get_secret_value("name")`. Pass a [`GetSecretValue`] to select a
    /// version.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn get_secret_value(&self, request: impl Into<GetSecretValue>) -> Result<Secret, Error> {
        let response = self.cluster.call(RetryPolicy::Read, request.into().0).await?;
        secret(response)
    }

    /// Creates a secret.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn create_secret(&self, request: CreateSecret) -> Result<CreatedSecret, Error> {
        let response = self.cluster.call(RetryPolicy::WithToken, request.message).await?;
        let pb::CreateSecretResponse { arn, name, version_id, replication_status, applied_index } = response;
        let replication_status = statuses(replication_status);
        Ok(CreatedSecret { arn, name, version_id, replication_status, applied_index })
    }

    /// Stores a value as a new version of a secret.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn put_secret_value(&self, request: PutSecretValue) -> Result<SecretVersion, Error> {
        let response = self.cluster.call(RetryPolicy::WithToken, request.message).await?;
        let pb::PutSecretValueResponse { arn, name, version_id, version_stages, applied_index } = response;
        Ok(SecretVersion { arn, name, version_id, version_stages, applied_index })
    }

    /// Returns a secret's metadata. `secret_id` is a name or ARN.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn describe_secret(&self, secret_id: impl Into<String>) -> Result<SecretDescription, Error> {
        let message = pb::DescribeSecretRequest { secret_id: secret_id.into() };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        description(response.secret.ok_or(Error::Incomplete("secret"))?)
    }

    /// Returns one page of secrets.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_secrets(&self, request: ListSecrets) -> Result<SecretPage, Error> {
        let response = self.cluster.call(RetryPolicy::Read, request.0).await?;
        let secrets = response.secret_list.into_iter().map(description).collect::<Result<_, _>>()?;
        Ok(SecretPage { secrets, next_token: response.next_token, applied_index: response.applied_index })
    }

    /// Deletes a secret. Pass a name or ARN for the default 30-day recovery window, or a [`DeleteSecret`] for other
    /// options.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn delete_secret(&self, request: impl Into<DeleteSecret>) -> Result<DeletedSecret, Error> {
        let response = self.cluster.call(RetryPolicy::Never, request.into().0).await?;
        let pb::DeleteSecretResponse { arn, name, deletion_date, dependents, applied_index } = response;
        Ok(DeletedSecret {
            arn,
            name,
            deletion_date: time("deletion_date", deletion_date.as_ref())?,
            dependents,
            applied_index,
        })
    }

    /// Updates a secret's metadata, its value, or both.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. An update without a value is not retried if its outcome is unknown.
    pub async fn update_secret(&self, request: UpdateSecret) -> Result<UpdatedSecret, Error> {
        let response = self.cluster.call(request.retry_policy(), request.message).await?;
        let pb::UpdateSecretResponse { arn, name, version_id, applied_index } = response;
        Ok(UpdatedSecret { arn, name, version_id, applied_index })
    }

    /// Moves a staging label between versions.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn update_secret_version_stage(&self, request: UpdateSecretVersionStage) -> Result<ChangedSecret, Error> {
        let response = self.cluster.call(RetryPolicy::Never, request.0).await?;
        let pb::UpdateSecretVersionStageResponse { arn, name, applied_index } = response;
        Ok(ChangedSecret { arn, name, applied_index })
    }

    /// Returns one page of a secret's versions. Pass a name or ARN to list the labeled versions, or a
    /// [`ListSecretVersionIds`] for other options.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_secret_version_ids(
        &self,
        request: impl Into<ListSecretVersionIds>,
    ) -> Result<VersionPage, Error> {
        let response = self.cluster.call(RetryPolicy::Read, request.into().0).await?;
        let pb::ListSecretVersionIdsResponse { arn, name, versions, next_token, applied_index } = response;
        let versions = versions.into_iter().map(version).collect::<Result<_, _>>()?;
        Ok(VersionPage { arn, name, versions, next_token, applied_index })
    }

    /// Cancels the scheduled deletion of a secret, and resumes the rotation that it stopped. `secret_id` is a name or ARN.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn restore_secret(&self, secret_id: impl Into<String>) -> Result<ChangedSecret, Error> {
        let message = pb::RestoreSecretRequest { secret_id: secret_id.into(), resume_rotation: true };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        let pb::RestoreSecretResponse { arn, name, applied_index } = response;
        Ok(ChangedSecret { arn, name, applied_index })
    }

    /// Adds tags to a secret, overwriting the values of existing ones. `secret_id` is a name or ARN. Returns the log
    /// index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn tag_resource<K: Into<String>, V: Into<String>>(
        &self,
        secret_id: impl Into<String>,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Result<u64, Error> {
        let tags = tags.into_iter().map(|(key, value)| pb::Tag { key: key.into(), value: value.into() }).collect();
        let message = pb::TagResourceRequest { secret_id: secret_id.into(), tags };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Removes the tags with the given keys from a secret. `secret_id` is a name or ARN. Returns the log index of the
    /// write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn untag_resource<K: Into<String>>(
        &self,
        secret_id: impl Into<String>,
        tag_keys: impl IntoIterator<Item = K>,
    ) -> Result<u64, Error> {
        let tag_keys = tag_keys.into_iter().map(Into::into).collect();
        let message = pb::UntagResourceRequest { secret_id: secret_id.into(), tag_keys };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Generates a random password on the cluster. The password is not stored.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn get_random_password(&self, request: GetRandomPassword) -> Result<SecretValue, Error> {
        let mut response = self.cluster.call(RetryPolicy::Read, request.0).await?;
        Ok(SecretValue::string(std::mem::take(&mut response.random_password)))
    }
}

pub(crate) fn filter<V: Into<String>>(key: impl Into<String>, values: impl IntoIterator<Item = V>) -> pb::Filter {
    pb::Filter { key: key.into(), values: values.into_iter().map(Into::into).collect() }
}

pub(crate) fn new_token() -> String {
    Uuid::new_v4().to_string()
}

pub(crate) fn secret(mut response: pb::GetSecretValueResponse) -> Result<Secret, Error> {
    let value = match (response.secret_string.take(), response.secret_binary.take()) {
        (Some(text), _) => SecretValue::string(text),
        (None, Some(bytes)) => SecretValue::binary(bytes),
        (None, None) => return Err(Error::Incomplete("value")),
    };
    Ok(Secret {
        arn: std::mem::take(&mut response.arn),
        name: std::mem::take(&mut response.name),
        version_id: std::mem::take(&mut response.version_id),
        version_stages: std::mem::take(&mut response.version_stages),
        created_date: time("created_date", response.created_date.as_ref())?,
        value,
        rotation_step: response.rotation_step.take(),
        applied_index: response.applied_index,
    })
}

pub(crate) fn version(entry: pb::VersionEntry) -> Result<VersionDescription, Error> {
    Ok(VersionDescription {
        created_date: time("created_date", entry.created_date.as_ref())?,
        last_accessed_date: optional_time(entry.last_accessed_date.as_ref()),
        version_id: entry.version_id,
        version_stages: entry.version_stages,
        kms_key_ids: entry.kms_key_ids,
    })
}

pub(crate) fn description(mut entry: pb::SecretEntry) -> Result<SecretDescription, Error> {
    Ok(SecretDescription {
        primary_region: entry.primary_region.take(),
        replication_status: statuses(std::mem::take(&mut entry.replication_status)),
        rotation: rotation(&mut entry),
        created_date: time("created_date", entry.created_date.as_ref())?,
        last_changed_date: time("last_changed_date", entry.last_changed_date.as_ref())?,
        last_accessed_date: optional_time(entry.last_accessed_date.as_ref()),
        last_read_date: optional_time(entry.last_read_date.or(entry.last_accessed_date).as_ref()),
        has_dependents: entry.has_dependents.unwrap_or_default(),
        dependents: entry.dependents,
        has_deny_statement: entry.has_deny_statement.unwrap_or_default(),
        statuses: entry.statuses,
        value_date: optional_time(entry.value_date.as_ref()),
        deleted_date: optional_time(entry.deleted_date.as_ref()),
        arn: entry.arn,
        name: entry.name,
        description: entry.description,
        kms_key_id: entry.kms_key_id,
        tags: entry.tags.map(|tags| tags.tags.into_iter().map(|tag| (tag.key, tag.value)).collect()),
        version_ids_to_stages: entry
            .version_ids_to_stages
            .into_iter()
            .map(|(version, stages)| (version, stages.stages))
            .collect(),
    })
}

pub(crate) fn time(member: &'static str, time: Option<&prost_types::Timestamp>) -> Result<SystemTime, Error> {
    optional_time(time).ok_or(Error::Incomplete(member))
}

pub(crate) fn optional_time(time: Option<&prost_types::Timestamp>) -> Option<SystemTime> {
    time.and_then(from_wire_time).map(system_time)
}

/// Falls back to the Unix epoch on overflow, which cannot happen for timestamps sent by a cluster.
fn system_time(time: types::Timestamp) -> SystemTime {
    let since = Duration::from_millis(time.as_millis());
    SystemTime::UNIX_EPOCH.checked_add(since).unwrap_or(SystemTime::UNIX_EPOCH)
}
