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

use api::{Entries, Output, Told, Value, Writer, answers, filled};
use types::{ApiError, Plaintext, Region, SecretArn, SecretName, StagingLabel, Tag, Timestamp, VersionId};

use crate::pipeline::vault::SecretValue;
use crate::rotation::messages::RotationDescription;

/// CreateSecret's answer.
#[derive(Clone, Debug)]
pub struct CreateSecretOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// Only if a value was given.
    pub version_id: Option<VersionId>,
    /// Omitted on the wire when it is not replicated.
    pub replication_status: Vec<ReplicationStatusDescription>,
}

/// GetSecretValue's answer.
#[derive(Debug)]
pub struct GetSecretValueOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// The version.
    pub version_id: VersionId,
    /// The value.
    pub value: SecretValue,
    /// The version's labels; omitted on the wire when there are none.
    pub version_stages: Vec<StagingLabel>,
    /// Time when the version was created.
    pub created_date: Timestamp,
}

/// BatchGetSecretValue's answer.
#[derive(Debug)]
pub struct BatchGetSecretValueOutput {
    /// Current values, in the order of the list or of creation.
    pub secret_values: Vec<GetSecretValueOutput>,
    /// Secrets that could not be read, each with its error.
    pub errors: Vec<BatchErrorOutput>,
    /// Marker of the next page; absent on the last one.
    pub next_token: Option<String>,
}

/// Error for one secret of a batch.
#[derive(Debug)]
pub struct BatchErrorOutput {
    /// The secret as it was named; by its ARN where a filter found it.
    pub secret_id: String,
    /// Error that GetSecretValue would have answered.
    pub error: ApiError,
}

/// PutSecretValue's answer.
#[derive(Clone, Debug)]
pub struct PutSecretValueOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// The version that has the value.
    pub version_id: VersionId,
    /// The labels that are on it now.
    pub version_stages: Vec<StagingLabel>,
}

/// A secret's metadata: DescribeSecret's answer and ListSecrets' entry.
#[derive(Clone, Debug)]
pub struct SecretDescription {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// The description; `None` instead of an empty one.
    pub description: Option<String>,
    /// Only for another key than the default one.
    pub kms_key_id: Option<String>,
    /// `None` if never tagged, empty after all tags were removed.
    pub tags: Option<Vec<Tag>>,
    /// Time of its creation.
    pub created_date: Timestamp,
    /// Time of its last change of any kind.
    pub last_changed_date: Timestamp,
    /// The UTC day of the last GetSecretValue.
    pub last_accessed_date: Option<Timestamp>,
    /// Time when its deletion was requested, while it is scheduled.
    pub deleted_date: Option<Timestamp>,
    /// Of a secret that is replicated, and of a replica.
    pub primary_region: Option<Region>,
    /// Replication by region. Listings leave it out.
    pub replication_status: Vec<ReplicationStatusDescription>,
    /// Once rotation was ever configured.
    pub rotation: Option<RotationDescription>,
    /// Labelled versions only, in the order of creation; omitted on the wire when empty.
    pub version_ids_to_stages: Vec<(VersionId, Vec<StagingLabel>)>,
}

/// ListSecrets' answer.
#[derive(Clone, Debug)]
pub struct ListSecretsOutput {
    /// One page.
    pub secrets: Vec<SecretDescription>,
    /// Marker of the next page; absent on the last one.
    pub next_token: Option<String>,
}

/// DeleteSecret's answer.
#[derive(Clone, Debug)]
pub struct DeleteSecretOutput {
    /// The secret's ARN.
    pub arn: String,
    /// Name of the secret.
    pub name: String,
    /// The end of the window; now for a forced delete.
    pub deletion_date: Timestamp,
}

/// UpdateSecret's answer.
#[derive(Clone, Debug)]
pub struct UpdateSecretOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// The version that has the value; only if one was given.
    pub version_id: Option<VersionId>,
}

/// The answer of an operation that returns only the secret's ARN and name.
#[derive(Clone, Debug)]
pub struct SecretOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
}

/// ListSecretVersionIds' answer.
#[derive(Clone, Debug)]
pub struct ListSecretVersionIdsOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// One page, in the order of creation.
    pub versions: Vec<VersionDescription>,
    /// Marker of the next page; absent on the last one.
    pub next_token: Option<String>,
}

/// One version in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionDescription {
    /// The version.
    pub version_id: VersionId,
    /// Labels; omitted on the wire when there are none.
    pub version_stages: Vec<StagingLabel>,
    /// Time of its creation.
    pub created_date: Timestamp,
    /// The UTC day of the last GetSecretValue of it.
    pub last_accessed_date: Option<Timestamp>,
    /// The keys that encrypt it, by the names that AWS shows.
    pub kms_key_ids: Vec<String>,
}

/// GetRandomPassword's answer.
#[derive(Debug)]
pub struct GetRandomPasswordOutput {
    /// ASCII.
    pub random_password: Plaintext,
}

answers! {
    CreateSecretOutput: |created| {
        "ARN": created.arn,
        "Name": created.name,
        "VersionId": created.version_id,
        "ReplicationStatus": filled(&created.replication_status),
    }
    GetSecretValueOutput: |got| {
        "ARN": got.arn,
        "CreatedDate": got.created_date,
        "Name": got.name,
        "SecretBinary": got.value.binary(),
        "SecretString": got.value.string(),
        "VersionId": got.version_id,
        "VersionStages": filled(&got.version_stages),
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
    }
    PutSecretValueOutput: |put| {
        "ARN": put.arn,
        "Name": put.name,
        "VersionId": put.version_id,
        "VersionStages": filled(&put.version_stages),
    }
    ListSecretsOutput: |page| {
        "SecretList": Entries(&page.secrets, |secret, to| to(Value::Object(&Described { secret, is_listed: true }))),
        "NextToken": page.next_token,
    }
    DeleteSecretOutput: |deleted| {
        "ARN": deleted.arn,
        "Name": deleted.name,
        "DeletionDate": deleted.deletion_date,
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
        "VersionStages": filled(&version.version_stages),
    }
    GetRandomPasswordOutput: |made| {
        "RandomPassword": Value::SecretText(&made.random_password),
    }
}

/// A secret's metadata as they stand in an answer.
struct Described<'a> {
    secret: &'a SecretDescription,
    /// Tells whether it is an entry of a listing, where AWS has another name for the versions.
    is_listed: bool,
}

answers! {
    Described<'_>: |described| {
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
        "ReplicationStatus": filled(&described.secret.replication_status),
        "RotationEnabled": described.rotation().map(|rotation| rotation.enabled),
        "RotationLambdaARN": described.rotation().map(|rotation| rotation.lambda_arn.as_str()),
        "RotationRules": described.rotation().map_or(Value::Absent, |rotation| rotation.rules.told()),
        aws "SecretVersionsToStages": described.versions(described.is_listed),
        "Tags": described.secret.tags,
        aws "VersionIdsToStages": described.versions(!described.is_listed),
        ours "VersionIdsToStages": described.versions(true),
    }
}

impl<'a> Described<'a> {
    const fn rotation(&self) -> Option<&'a RotationDescription> {
        self.secret.rotation.as_ref()
    }

    fn versions(&self, are_told: bool) -> Value<'a> {
        let versions = &self.secret.version_ids_to_stages;
        if versions.is_empty() || !are_told { Value::Absent } else { versions.told() }
    }
}

/// DescribeSecret's answer, which is a structure of its own to clients of gRPC.
impl Output for SecretDescription {
    fn members(&self, to: &mut dyn Writer) {
        let described = Described { secret: self, is_listed: false };
        match to.is_aws() {
            true => described.members(to),
            false => to.member("Secret", Value::Object(&described)),
        }
    }
}
