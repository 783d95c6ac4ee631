//! Parsed and validated Secrets Manager requests.

use std::sync::Arc;

use state::{DeleteMode, ExpectedCurrent};
use types::{ApiError, SecretArn, SecretName, StagingLabel, Tag, VersionId};

use super::replication::RequestedReplicas;
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::resource_id::SecretTarget;

#[derive(Debug)]
pub(crate) struct CreateSecretRequest {
    pub(crate) name: SecretName,
    /// The random suffix is generated during parsing, so that authorization and creation use the same ARN.
    pub(crate) arn: SecretArn,
    /// The ClientRequestToken.
    pub(crate) token: VersionId,
    /// Never empty.
    pub(crate) description: Option<Arc<str>>,
    /// The key identifier. Never empty.
    pub(crate) kms_key_id: Option<String>,
    /// The first version's value.
    pub(crate) value: Option<SecretValue>,
    /// Tag keys are unique.
    pub(crate) tags: Vec<Tag>,
    pub(crate) replicas: RequestedReplicas,
    /// Whether the new secret is a replica of another account's secret.
    pub(crate) of_other_account: bool,
}

#[derive(Debug)]
pub(crate) struct GetSecretValueRequest {
    pub(crate) secret: SecretTarget,
    pub(crate) version_id: Option<VersionId>,
    pub(crate) version_stage: Option<StagingLabel>,
}

#[derive(Debug)]
pub(crate) enum BatchGetSecretValueRequest {
    /// An explicit list of 1 to 20 secrets.
    Named(Vec<NamedSecret>),
    /// One page of the secrets that match the filters.
    Listed(ListSecretsRequest),
}

/// One entry in a batch's list of secret IDs.
#[derive(Debug)]
pub(crate) struct NamedSecret {
    /// The `SecretId` as given in the request.
    pub(crate) given: String,
    /// An invalid ID fails only this entry, not the whole batch.
    pub(crate) target: Result<SecretTarget, ApiError>,
}

#[derive(Debug)]
pub(crate) struct PutSecretValueRequest {
    pub(crate) secret: SecretTarget,
    /// The ClientRequestToken.
    pub(crate) token: VersionId,
    /// An error in `SecretString` or `SecretBinary` is deferred, and reported only if the secret exists.
    pub(crate) value: Result<SecretValue, ApiError>,
    /// Non-empty and without duplicates. Defaults to AWSCURRENT.
    pub(crate) stages: Vec<StagingLabel>,
    /// If set, the write succeeds only if this version is AWSCURRENT.
    pub(crate) expected_current: Option<ExpectedCurrent>,
    /// If true, the write fails instead of changing the current value of a rotating secret.
    pub(crate) refuse_if_rotating: bool,
}

#[derive(Debug)]
pub(crate) struct DescribeSecretRequest {
    pub(crate) secret: SecretTarget,
}

#[derive(Debug)]
pub(crate) struct DeleteSecretRequest {
    pub(crate) secret: SecretTarget,
    pub(crate) mode: DeleteMode,
    pub(crate) expected_current: Option<ExpectedCurrent>,
}

#[derive(Debug)]
pub(crate) struct ListSecretsRequest {
    /// 1 to 100.
    pub(crate) max_results: usize,
    /// The token returned with the previous page.
    pub(crate) next_token: Option<String>,
    /// All must match.
    pub(crate) filters: Vec<Filter>,
    pub(crate) sort_by: SortBy,
    pub(crate) descending: bool,
    /// Whether to include secrets that are scheduled for deletion.
    pub(crate) include_planned_deletion: bool,
}

#[derive(Debug)]
pub(crate) struct UpdateSecretRequest {
    pub(crate) secret: SecretTarget,
    /// The ClientRequestToken.
    pub(crate) token: VersionId,
    /// An empty string removes the description.
    pub(crate) description: Option<Arc<str>>,
    /// An empty string selects the default key.
    pub(crate) kms_key_id: Option<String>,
    /// An error in `SecretString` or `SecretBinary` is deferred, and reported only if the secret exists.
    pub(crate) value: Result<Option<SecretValue>, ApiError>,
    /// If set, the write succeeds only if this version is AWSCURRENT.
    pub(crate) expected_current: Option<ExpectedCurrent>,
    /// If true, the write fails instead of changing the current value of a rotating secret.
    pub(crate) refuse_if_rotating: bool,
}

/// A parsed UpdateSecretVersionStage request. Which of the two version IDs is required depends on where the label is
/// attached.
#[derive(Debug)]
pub(crate) struct UpdateSecretVersionStageRequest {
    pub(crate) secret: SecretTarget,
    pub(crate) label: StagingLabel,
    /// The version that currently has the label.
    pub(crate) remove_from: Option<VersionId>,
    /// The version to attach the label to.
    pub(crate) move_to: Option<VersionId>,
    /// If true, the write fails instead of changing the current value of a rotating secret.
    pub(crate) refuse_if_rotating: bool,
}

#[derive(Debug)]
pub(crate) struct ListSecretVersionIdsRequest {
    pub(crate) secret: SecretTarget,
    /// 1 to 100.
    pub(crate) max_results: usize,
    /// The token returned with the previous page.
    pub(crate) next_token: Option<String>,
    /// Whether to include versions without a staging label.
    pub(crate) include_deprecated: bool,
}

#[derive(Debug)]
pub(crate) struct TagResourceRequest {
    pub(crate) secret: SecretTarget,
    /// Tag keys are unique.
    pub(crate) tags: Vec<Tag>,
}

#[derive(Debug)]
pub(crate) struct UntagResourceRequest {
    pub(crate) secret: SecretTarget,
    pub(crate) keys: Vec<Arc<str>>,
}

/// A parsed GetRandomPassword request whose requirements can be satisfied.
#[derive(Debug)]
pub(crate) struct GetRandomPasswordRequest {
    /// At least 1, and at least the number of required types.
    pub(crate) length: usize,
    /// The allowed characters, grouped by type. There is at least one group, and none is empty.
    pub(crate) types: Vec<Vec<u8>>,
    /// Whether the password must contain a character of each type.
    pub(crate) require_each: bool,
}

/// The sort key of ListSecrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SortBy {
    CreatedDate,
    /// The day of the last GetSecretValue. Secrets that were never read come first.
    LastAccessedDate,
    LastChangedDate,
    Name,
}

/// The attribute that a filter matches against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FilterKey {
    /// The description, by words.
    Description,
    /// The name, by prefix.
    Name,
    /// Any tag's key, by prefix.
    TagKey,
    /// Any tag's value, by prefix.
    TagValue,
    /// The primary region of a replicated secret, by prefix.
    PrimaryRegion,
    /// The service that manages the secret, by prefix.
    OwningService,
    /// Name, description and tags, by words.
    All,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FilterValue {
    /// Whether the value started with `!`.
    pub(crate) negated: bool,
    /// The value without the `!`.
    pub(crate) text: String,
}

/// A filter. At least one of its positive values must match, and none of its negated values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Filter {
    pub(crate) key: FilterKey,
    /// 1 to 10 values.
    pub(crate) values: Vec<FilterValue>,
}
