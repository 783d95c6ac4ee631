//! Input and output types of the Secrets Manager operations.

mod replication;
mod resource_policies;
mod watch;

pub use api::secrets::*;
pub use replication::{ReplicationOutput, ReplicationStatusDescription, StopReplicationToReplicaOutput};
pub use resource_policies::{
    DEFAULT_POLICY_NAME, GetResourcePolicyOutput, ListResourcePoliciesOutput, PolicyFinding, ResourcePolicyOutput,
    ValidateResourcePolicyOutput,
};
pub use watch::{ChangedSecret, UnseenSecret, WatchEvent, WatchMessage, WatchSecretsInput};

use api::{Entries, Output, ToValue, Value, Writer, omit_if_empty, responses};
use types::{
    ApiError, Plaintext, Reason, Region, RotationStep, SecretArn, SecretName, SecretStatus, StagingLabel, Tag,
    Timestamp, VersionId,
};

use crate::pipeline::encryption::SecretValue;
use crate::rotation::messages::RotationDescription;

#[derive(Clone, Debug)]
pub struct CreateSecretOutput {
    pub arn: SecretArn,
    pub name: SecretName,
    /// Set only if the request included a value.
    pub version_id: Option<VersionId>,
    /// Omitted on the wire if the secret is not replicated.
    pub replication_status: Vec<ReplicationStatusDescription>,
}

#[derive(Debug)]
pub struct GetSecretValueOutput {
    pub arn: SecretArn,
    pub name: SecretName,
    pub version_id: VersionId,
    pub value: SecretValue,
    /// Omitted on the wire if empty.
    pub version_stages: Vec<StagingLabel>,
    /// Creation time of the version.
    pub created_date: Timestamp,
    /// The step that an unfinished rotation has reached. The AWS API does not return this.
    pub rotation_step: Option<RotationStep>,
}

#[derive(Debug)]
pub struct BatchGetSecretValueOutput {
    /// The current values, in request order, or in creation order if selected by filter.
    pub secret_values: Vec<GetSecretValueOutput>,
    /// One entry per secret that could not be read.
    pub errors: Vec<BatchErrorOutput>,
    pub next_token: Option<String>,
}

#[derive(Debug)]
pub struct BatchErrorOutput {
    /// The secret ID from the request, or the ARN if a filter selected the secret.
    pub secret_id: String,
    /// The error that GetSecretValue would have returned.
    pub error: ApiError,
}

#[derive(Clone, Debug)]
pub struct PutSecretValueOutput {
    pub arn: SecretArn,
    pub name: SecretName,
    pub version_id: VersionId,
    /// The staging labels now attached to the version.
    pub version_stages: Vec<StagingLabel>,
}

/// A secret's metadata, as returned by DescribeSecret and ListSecrets.
#[derive(Clone, Debug)]
pub struct SecretDescription {
    pub arn: SecretArn,
    pub name: SecretName,
    /// `None` if empty.
    pub description: Option<String>,
    /// `None` for the default key.
    pub kms_key_id: Option<String>,
    /// `None` if never tagged, empty after all tags were removed.
    pub tags: Option<Vec<Tag>>,
    pub created_date: Timestamp,
    /// Time of the last change of any kind.
    pub last_changed_date: Timestamp,
    /// The UTC day of the last GetSecretValue.
    pub last_accessed_date: Option<Timestamp>,
    /// When deletion was requested. Set only while deletion is scheduled.
    pub deleted_date: Option<Timestamp>,
    /// Set for replicated secrets and their replicas.
    pub primary_region: Option<Region>,
    /// Status per replica region. Omitted from listings.
    pub replication_status: Vec<ReplicationStatusDescription>,
    /// Set if rotation has ever been configured.
    pub rotation: Option<RotationDescription>,
    /// Versions that have staging labels, in creation order. Omitted on the wire if empty.
    pub version_ids_to_stages: Vec<(VersionId, Vec<StagingLabel>)>,
    pub statuses: Vec<SecretStatus>,
    /// When the current version was created.
    pub value_date: Option<Timestamp>,
    pub usage: SecretUsage,
}

/// Whether a secret is in use. The AWS API does not return this.
#[derive(Clone, Debug, Default)]
pub struct SecretUsage {
    /// The UTC day of the last read in any of the secret's regions.
    pub last_read_date: Option<Timestamp>,
    /// True if a rotator or the backup schedule needs the secret.
    pub has_dependents: bool,
    /// Descriptions of those dependents. Omitted from listings.
    pub dependents: Vec<String>,
    /// True if the resource policy has a Deny statement, which a copy needs too. Omitted from listings.
    pub has_deny_statement: bool,
}

#[derive(Clone, Debug)]
pub struct ListSecretsOutput {
    pub secrets: Vec<SecretDescription>,
    pub next_token: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct DescribeSecretsOutput {
    pub secrets: Vec<SecretDescription>,
    pub missing_names: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct DeleteSecretOutput {
    pub arn: String,
    pub name: String,
    /// The end of the recovery window, or the current time for a forced deletion.
    pub deletion_date: Timestamp,
    /// See [`SecretUsage::dependents`].
    pub dependents: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct UpdateSecretOutput {
    pub arn: SecretArn,
    pub name: SecretName,
    /// The new version. Set only if the request included a value.
    pub version_id: Option<VersionId>,
}

/// The response of operations that return only the secret's ARN and name.
#[derive(Clone, Debug)]
pub struct SecretOutput {
    pub arn: SecretArn,
    pub name: SecretName,
}

#[derive(Clone, Debug)]
pub struct ListSecretVersionIdsOutput {
    pub arn: SecretArn,
    pub name: SecretName,
    /// In creation order.
    pub versions: Vec<VersionDescription>,
    pub next_token: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionDescription {
    pub version_id: VersionId,
    /// Omitted on the wire if empty.
    pub version_stages: Vec<StagingLabel>,
    pub created_date: Timestamp,
    /// The UTC day of the last GetSecretValue for this version.
    pub last_accessed_date: Option<Timestamp>,
    /// The KMS keys that encrypt this version, named as AWS displays them.
    pub kms_key_ids: Vec<String>,
}

#[derive(Debug)]
pub struct GetRandomPasswordOutput {
    /// ASCII.
    pub random_password: Plaintext,
}

responses! {
    CreateSecretOutput: |created| {
        "ARN": created.arn,
        "Name": created.name,
        "VersionId": created.version_id,
        "ReplicationStatus": omit_if_empty(&created.replication_status),
    }
    GetSecretValueOutput: |got| {
        "ARN": got.arn,
        "CreatedDate": got.created_date,
        "Name": got.name,
        "SecretBinary": got.value.binary(),
        "SecretString": got.value.string(),
        "VersionId": got.version_id,
        "VersionStages": omit_if_empty(&got.version_stages),
        ours "RotationStep": got.rotation_step.map(RotationStep::name),
    }
    BatchGetSecretValueOutput: |batch| {
        "SecretValues": batch.secret_values,
        "Errors": batch.errors,
        "NextToken": batch.next_token,
    }
    BatchErrorOutput: |entry| {
        "SecretId": entry.secret_id,
        "ErrorCode": entry.error.code.aws_name(),
        "Message": entry.error.message,
        ours "Reason": entry.error.reason().map(Reason::name),
    }
    PutSecretValueOutput: |put| {
        "ARN": put.arn,
        "Name": put.name,
        "VersionId": put.version_id,
        "VersionStages": omit_if_empty(&put.version_stages),
    }
    DescribeSecretsOutput: |batch| {
        "Secrets": Entries(&batch.secrets, |secret, to| to(Value::Object(&SecretFields { secret, is_listed: true }))),
        "MissingNames": batch.missing_names,
    }
    ListSecretsOutput: |page| {
        "SecretList": Entries(&page.secrets, |secret, to| to(Value::Object(&SecretFields { secret, is_listed: true }))),
        "NextToken": page.next_token,
    }
    DeleteSecretOutput: |deleted| {
        "ARN": deleted.arn,
        "Name": deleted.name,
        "DeletionDate": deleted.deletion_date,
        ours "Dependents": omit_if_empty(&deleted.dependents),
    }
    UpdateSecretOutput: |updated| {
        "ARN": updated.arn,
        "Name": updated.name,
        "VersionId": updated.version_id,
    }
    SecretOutput: |secret| {
        "ARN": secret.arn,
        "Name": secret.name,
    }
    ListSecretVersionIdsOutput: |page| {
        "ARN": page.arn,
        "Name": page.name,
        "Versions": page.versions,
        "NextToken": page.next_token,
    }
    VersionDescription: |version| {
        "CreatedDate": version.created_date,
        "KmsKeyIds": version.kms_key_ids,
        "LastAccessedDate": version.last_accessed_date,
        "VersionId": version.version_id,
        "VersionStages": omit_if_empty(&version.version_stages),
    }
    GetRandomPasswordOutput: |generated| {
        "RandomPassword": Value::SecretText(&generated.random_password),
    }
}

pub(crate) fn status_names(statuses: &[SecretStatus]) -> Vec<&'static str> {
    statuses.iter().map(|status| status.name()).collect()
}

/// The wire representation of a secret's metadata.
struct SecretFields<'a> {
    secret: &'a SecretDescription,
    /// True for a ListSecrets entry, where AWS uses a different name for the versions field.
    is_listed: bool,
}

responses! {
    SecretFields<'_>: |described| {
        "ARN": described.secret.arn,
        "CreatedDate": described.secret.created_date,
        "DeletedDate": described.secret.deleted_date,
        "Description": described.secret.description,
        "KmsKeyId": described.secret.kms_key_id,
        "LastAccessedDate": described.secret.last_accessed_date,
        "LastChangedDate": described.secret.last_changed_date,
        "LastRotatedDate": described.rotation().and_then(|rotation| rotation.last_rotated_date),
        "Name": described.secret.name,
        "NextRotationDate": described.rotation().and_then(|rotation| rotation.next_rotation_date),
        "PrimaryRegion": described.secret.primary_region,
        "ReplicationStatus": omit_if_empty(&described.secret.replication_status),
        "RotationEnabled": described.rotation().map(|rotation| rotation.enabled),
        "RotationLambdaARN": described.rotation().map(|rotation| rotation.lambda_arn.as_str()),
        "RotationRules": described.rotation().map_or(Value::Absent, |rotation| rotation.rules.to_value()),
        aws "SecretVersionsToStages": described.versions(described.is_listed),
        "Tags": described.secret.tags,
        aws "VersionIdsToStages": described.versions(!described.is_listed),
        ours "VersionIdsToStages": described.versions(true),
        ours "LastReadDate": described.secret.usage.last_read_date,
        ours "HasDependents": described.secret.usage.has_dependents.then_some(true),
        ours "Dependents": omit_if_empty(&described.secret.usage.dependents),
        ours "HasDenyStatement": described.secret.usage.has_deny_statement.then_some(true),
        ours "Statuses": status_names(&described.secret.statuses),
        ours "ValueDate": described.secret.value_date,
    }
}

impl<'a> SecretFields<'a> {
    const fn rotation(&self) -> Option<&'a RotationDescription> {
        self.secret.rotation.as_ref()
    }

    fn versions(&self, are_included: bool) -> Value<'a> {
        let versions = &self.secret.version_ids_to_stages;
        if versions.is_empty() || !are_included { Value::Absent } else { versions.to_value() }
    }
}

/// The DescribeSecret response. For gRPC clients, the metadata is nested in a `Secret` field.
impl Output for SecretDescription {
    fn members(&self, to: &mut dyn Writer) {
        let described = SecretFields { secret: self, is_listed: false };
        match to.is_aws() {
            true => described.members(to),
            false => to.member("Secret", Value::Object(&described)),
        }
    }
}
