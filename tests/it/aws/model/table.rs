//! Known differences between Conclave's Secrets Manager and the AWS model, each with a reason. The tests fail on stale
//! entries, so these lists only shrink.

use super::tables::ErrorTest::{self, Here, Not, Test};
use super::tables::Tables;

pub(super) const SECRETS_MANAGER: Tables = Tables {
    service: "secretsmanager",
    sheet: "conformance sheet",
    capital_messages: true,
    silent: &[],
    beyond: &[],
    needed: &[],
    operations: OPERATIONS,
    not_served: NOT_SERVED,
    ignored: IGNORED,
    not_used: NOT_USED,
    not_shown: NOT_SHOWN,
    exceptions: EXCEPTIONS,
    errors: ERRORS,
};

pub(crate) const OPERATIONS: &[&str] = &[
    "AssociateCrossAccountReplica",
    "BatchGetSecretValue",
    "CancelRotateSecret",
    "CreateSecret",
    "DeleteResourcePolicy",
    "DeleteSecret",
    "DescribeSecret",
    "DisassociateCrossAccountReplica",
    "GetRandomPassword",
    "GetResourcePolicy",
    "GetSecretValue",
    "ListResourcePolicies",
    "ListSecretVersionIds",
    "ListSecrets",
    "PutResourcePolicy",
    "PutSecretValue",
    "RemoveRegionsFromReplication",
    "ReplicateSecretToRegions",
    "RestoreSecret",
    "RotateSecret",
    "StopReplicationToReplica",
    "TagResource",
    "UntagResource",
    "UpdateSecret",
    "UpdateSecretVersionStage",
    "ValidateResourcePolicy",
];

/// Unsupported operations.
const NOT_SERVED: &[(&str, &str)] = &[];

const EXTERNAL: &str = "Applies only to secrets managed by AWS partners. AWS documents no behavior for other secrets.";
const ONE_KEY: &str =
    "These test secrets use the default key, for which AWS omits the field. `tests/it/aws/kms.rs` covers other keys.";
const ONE_POLICY: &str = "A secret has at most one policy, so there is no second page.";
const NO_CROSS_ACCOUNT: &str =
    "Cross-account replication is not supported. Share the secret with a resource policy instead.";
const NO_ROTATION: &str = "Rotation is tested separately, through the gRPC API and the command line.";

/// Request fields that the server ignores: `Operation.Field`, or `*.Field` for all operations. An entry also covers
/// nested fields.
const IGNORED: &[(&str, &str)] = &[("*.Type", EXTERNAL)];

/// Request fields that the server reads but that no successful call here uses. A bare operation name covers all its
/// fields.
const NOT_USED: &[(&str, &str)] = &[
    ("AssociateCrossAccountReplica", NO_CROSS_ACCOUNT),
    ("CancelRotateSecret", NO_ROTATION),
    ("CreateSecret.CrossAccountPrimaryARN", NO_CROSS_ACCOUNT),
    ("DisassociateCrossAccountReplica", NO_CROSS_ACCOUNT),
    ("ListResourcePolicies.NextToken", ONE_POLICY),
    ("RotateSecret", NO_ROTATION),
];

/// Response fields that no call here returns.
const NOT_SHOWN: &[(&str, &str)] = &[
    ("*.Type", EXTERNAL),
    ("*.ExternalSecretRotationMetadata", EXTERNAL),
    ("*.ExternalSecretRotationRoleArn", EXTERNAL),
    ("*.CrossAccountPrimary", NO_CROSS_ACCOUNT),
    ("*.CrossAccountReplicas", NO_CROSS_ACCOUNT),
    ("DescribeSecret.KmsKeyId", ONE_KEY),
    ("ListSecrets.SecretList.KmsKeyId", ONE_KEY),
    ("ListResourcePolicies.NextToken", ONE_POLICY),
    ("*.OwningService", "No other service manages secrets in Conclave."),
    ("AssociateCrossAccountReplica", NO_CROSS_ACCOUNT),
    ("CancelRotateSecret", NO_ROTATION),
    ("DisassociateCrossAccountReplica", NO_CROSS_ACCOUNT),
    ("RotateSecret", NO_ROTATION),
    ("CancelRotateSecret.ARN", NO_ROTATION),
    ("CancelRotateSecret.Name", NO_ROTATION),
    ("CancelRotateSecret.VersionId", NO_ROTATION),
    ("RotateSecret.ARN", NO_ROTATION),
    ("RotateSecret.Name", NO_ROTATION),
    ("RotateSecret.VersionId", NO_ROTATION),
    ("*.RotationEnabled", NO_ROTATION),
    ("*.RotationLambdaARN", NO_ROTATION),
    ("*.RotationRules", NO_ROTATION),
    ("*.LastRotatedDate", NO_ROTATION),
    ("*.NextRotationDate", NO_ROTATION),
];

/// Constraints that AWS itself does not enforce as modeled: field, bound and reason.
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    ("BatchGetSecretValue.Filters", "above max 10", OWN_WORDS),
    ("BatchGetSecretValue.Filters.Key", "unknown enum value", OWN_WORDS),
    ("BatchGetSecretValue.Filters.Values", "above max 10", OWN_WORDS),
    ("BatchGetSecretValue.Filters.Values", r"not matching ^\!?[a-zA-Z0-9 :_@\/\+\=\.\-\!]*$", OWN_WORDS),
    ("BatchGetSecretValue.MaxResults", "above max 20", OWN_WORDS),
    ("BatchGetSecretValue.SecretIdList", "above max 20", OWN_WORDS),
    ("PutResourcePolicy.ResourcePolicy", "above max 20480", OWN_WORDS),
];
const OWN_WORDS: &str = "Rejected with a different error code and message.";

const MISSING: ErrorTest = Here(r#"{"SecretId": "model/missing"}"#);
const SCHEDULED: ErrorTest = Here(r#"{"SecretId": "model/scheduled"}"#);
const ON_A_REPLICA: ErrorTest = Test("replica_rejects_every_write");
const NO_PARAMETER: ErrorTest = Not("All invalid input to this operation returns `ValidationException`.");
const CANNOT_ENCRYPT: ErrorTest = Test("secret_access_follows_key_state");
const NOT_DECRYPTED: ErrorTest = Not("Writes compare digests and do not decrypt anything.");
const NO_POLICY: ErrorTest = Not("The request contains no policy.");

/// Modeled errors: operation or `*`, error, and how it is tested. An entry for a specific operation takes precedence
/// over `*`.
const ERRORS: &[(&str, &str, ErrorTest)] = &[
    ("*", "InternalServiceError", Test("service_errors_keep_code_and_spelling")),
    ("*", "ResourceNotFoundException", MISSING),
    ("*", "InvalidRequestException", SCHEDULED),
    ("*", "InvalidParameterException", NO_PARAMETER),
    ("*", "EncryptionFailure", CANNOT_ENCRYPT),
    ("*", "PreconditionNotMetException", CANNOT_ENCRYPT),
    ("*", "InvalidNextTokenException", Here(r#"{"NextToken": "made-up"}"#)),
    ("*", "MalformedPolicyDocumentException", NO_POLICY),
    ("*", "DecryptionFailure", NOT_DECRYPTED),
    ("*", "ResourceExistsException", Here(USED_TOKEN)),
    ("AssociateCrossAccountReplica", "LimitExceededException", Not(NO_CROSS_ACCOUNT)),
    ("BatchGetSecretValue", "InvalidNextTokenException", Here(BATCH_BAD_TOKEN)),
    ("BatchGetSecretValue", "InvalidParameterException", Here("{}")),
    ("BatchGetSecretValue", "InvalidRequestException", Here(r#"{"SecretIdList": ["a", "a"]}"#)),
    (
        "BatchGetSecretValue",
        "ResourceNotFoundException",
        Not("A missing secret is reported in the response's `Errors` field."),
    ),
    ("BatchGetSecretValue", "DecryptionFailure", Test("secret_access_follows_key_state")),
    ("CreateSecret", "InvalidParameterException", Here(TWO_VALUES)),
    ("CreateSecret", "InvalidRequestException", Here(r#"{"Name": "model/scheduled"}"#)),
    ("CreateSecret", "ResourceExistsException", Here(r#"{"Name": "model/kept"}"#)),
    ("CreateSecret", "ResourceNotFoundException", Not("A nonexistent key is reported as an invalid parameter.")),
    ("CreateSecret", "LimitExceededException", Test("value_size_is_limited_in_bytes")),
    ("ReplicateSecretToRegions", "InvalidParameterException", Here(OWN_REGION)),
    ("RemoveRegionsFromReplication", "InvalidParameterException", ON_A_REPLICA),
    ("StopReplicationToReplica", "InvalidParameterException", Here(r#"{"SecretId": "model/replicated"}"#)),
    ("AssociateCrossAccountReplica", "InvalidParameterException", ON_A_REPLICA),
    ("DisassociateCrossAccountReplica", "InvalidParameterException", ON_A_REPLICA),
    ("RotateSecret", "InvalidParameterException", Here(r#"{"ClientRequestToken": null}"#)),
    ("CancelRotateSecret", "InvalidParameterException", Test("replica_rotates_only_through_primary")),
    ("RestoreSecret", "InvalidParameterException", ON_A_REPLICA),
    ("UntagResource", "InvalidParameterException", ON_A_REPLICA),
    ("DeleteSecret", "InvalidParameterException", Here(r#"{"RecoveryWindowInDays": 6}"#)),
    (
        "DeleteSecret",
        "InvalidRequestException",
        Not("Deleting a secret that is already scheduled for deletion sets a new recovery window."),
    ),
    ("GetRandomPassword", "InvalidParameterException", Here(r#"{"PasswordLength": 3}"#)),
    ("GetRandomPassword", "InvalidRequestException", Here(NO_CHARACTERS)),
    ("DeleteResourcePolicy", "InvalidParameterException", Here(POLICY_OF_ANOTHER_NAME)),
    ("GetSecretValue", "DecryptionFailure", Test("secret_access_follows_key_state")),
    ("ListSecrets", "InvalidParameterException", Here(r#"{"Filters": [{"Key": "name"}]}"#)),
    ("ListSecrets", "InvalidRequestException", Not("Listing does not depend on the state of any secret.")),
    (
        "ListResourcePolicies",
        "InvalidNextTokenException",
        Here(r#"{"SecretId": "model/kept", "NextToken": "made-up"}"#),
    ),
    ("PutResourcePolicy", "InvalidParameterException", Here(POLICY_OF_ANOTHER_NAME)),
    ("PutResourcePolicy", "MalformedPolicyDocumentException", Here(NO_POLICY_AT_ALL)),
    ("PutResourcePolicy", "PublicPolicyException", Here(OPEN_POLICY)),
    ("PutSecretValue", "InvalidParameterException", Here(TWO_VALUES_OF_KEPT)),
    ("PutSecretValue", "LimitExceededException", Test("labels_can_move_at_quota")),
    ("RestoreSecret", "InvalidRequestException", Not("A secret can be restored in any state.")),
    ("TagResource", "InvalidParameterException", Here(r#"{"SecretId": "model/kept", "Tags": [{"Key": "aws:a"}]}"#)),
    ("ValidateResourcePolicy", "MalformedPolicyDocumentException", Here(NO_POLICY_AT_ALL)),
    ("ValidateResourcePolicy", "ResourceNotFoundException", Not("A policy can be validated before its secret exists.")),
    (
        "ValidateResourcePolicy",
        "InvalidRequestException",
        Not("A policy can be validated regardless of the secret's state."),
    ),
    ("UpdateSecret", "InvalidParameterException", Here(TWO_VALUES_OF_KEPT)),
    ("UpdateSecret", "LimitExceededException", Test("update_over_quota_changes_nothing")),
    (
        "UpdateSecretVersionStage",
        "InvalidParameterException",
        Here(r#"{"SecretId": "model/kept", "VersionStage": "x"}"#),
    ),
    ("UpdateSecretVersionStage", "InvalidRequestException", Here(MOVE_OF_SCHEDULED)),
    ("UpdateSecretVersionStage", "LimitExceededException", Test("labels_can_move_at_quota")),
];

/// Adds a replica in the primary's own region.
const OWN_REGION: &str = r#"{"SecretId": "model/kept", "AddReplicaRegions": [{"Region": "us-east-1"}]}"#;
const NO_POLICY_AT_ALL: &str = r#"{"SecretId": "model/kept", "ResourcePolicy": "{}"}"#;
const OPEN_POLICY: &str = r#"{"SecretId": "model/kept", "BlockPublicPolicy": true, "ResourcePolicy":
    "{\"Statement\": {\"Effect\": \"Allow\", \"Principal\": \"*\", \"Action\": \"*\", \"Resource\": \"*\"}}"}"#;
const NO_CHARACTERS: &str =
    r#"{"ExcludeLowercase": true, "ExcludeUppercase": true, "ExcludeNumbers": true, "ExcludePunctuation": true}"#;
const POLICY_OF_ANOTHER_NAME: &str = r#"{"SecretId": "model/kept", "PolicyName": "other"}"#;
const TWO_VALUES: &str = r#"{"SecretString": "a", "SecretBinary": "YQ=="}"#;
const TWO_VALUES_OF_KEPT: &str = r#"{"SecretId": "model/kept", "SecretString": "a", "SecretBinary": "YQ=="}"#;
const BATCH_BAD_TOKEN: &str = r#"{"Filters": [{"Key": "name", "Values": ["model/"]}], "NextToken": "made-up"}"#;
const MOVE_OF_SCHEDULED: &str =
    r#"{"SecretId": "model/scheduled", "MoveToVersionId": "00000000-0000-0000-0000-000000000001"}"#;
/// Reuses the token of the initial version of `model/kept` with a different value.
const USED_TOKEN: &str = r#"{"SecretId": "model/kept", "ClientRequestToken": "00000000-0000-0000-0000-000000000001",
    "SecretString": "another value"}"#;

pub(crate) fn is_served(operation: &str) -> bool {
    NOT_SERVED.iter().all(|(listed, _)| *listed != operation)
}
