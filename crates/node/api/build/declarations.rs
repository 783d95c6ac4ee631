//! The facts about operations and fields that protobuf cannot express.

/// Declares the fields that exist only in the AWS API.
pub(crate) const ONLY_AWS: &str = "only_aws.proto";

/// gRPC services that mirror an AWS service, with that service's SigV4 signing name.
pub(crate) const AWS_SERVICES: &[(&str, &str)] = &[
    ("conclave.secrets.v1.Secrets", "secretsmanager"),
    ("conclave.keys.v1.Keys", "kms"),
    ("conclave.identity.v1.Identity", "iam"),
    ("conclave.identity.v1.LoginProfiles", "iam"),
    ("conclave.identity.v1.MfaDevices", "iam"),
    ("conclave.identity.v1.OidcProviders", "iam"),
    ("conclave.identity.v1.Sessions", "sts"),
    ("conclave.audit.v1.Audit", "cloudtrail"),
    ("conclave.monitoring.v1.Monitoring", "monitoring"),
    ("conclave.topics.v1.Topics", "sns"),
    ("conclave.logs.v1.Logs", "logs"),
];
/// Operations of those services that have no AWS counterpart.
pub(crate) const NON_AWS_OPERATIONS: &[&str] = &[
    "BindCertificate",
    "UnbindCertificate",
    "ListCertificateBindings",
    "ExplainDecision",
    "CountDependentSecrets",
    "CheckOpenIDConnectProviderKeys",
    "UpdateOpenIDConnectProviderKeys",
    "UpdateOpenIDConnectProviderTokenReview",
    "UpdateOpenIDConnectProviderSignIn",
    "RevokeRoleSessions",
    "RevokeUserSessions",
    "RevokeSubjectSessions",
    "SignIn",
    "SignOut",
    "StartDeviceSignIn",
    "PollDeviceSignIn",
    "ReplayPolicy",
    "SearchEvents",
    "ListSecretReaders",
];

/// Name fragments that AWS spells differently from `proto/`.
pub(crate) const SPELLINGS: &[(&str, &str)] = &[
    ("Mfa", "MFA"),
    ("Oidc", "OpenIDConnect"),
    ("OpenIdConnect", "OpenIDConnect"),
    ("ClientId", "ClientID"),
    ("CrossAccountPrimaryArn", "CrossAccountPrimaryARN"),
    ("CrossAccountReplicaArn", "CrossAccountReplicaARN"),
    ("ReplicationRoleArn", "ReplicationRoleARN"),
    ("RotationLambdaArn", "RotationLambdaARN"),
    ("TrailArn", "TrailARN"),
    ("OkActions", "OKActions"),
    // CloudTrail mixes upper and lower camel case in one API.
    ("TrailList", "trailList"),
    ("TrailNameList", "trailNameList"),
    ("IncludeShadowTrails", "includeShadowTrails"),
];
/// Packages with special naming: CloudWatch writes `ResourceARN`, and Logs uses lower camel case.
pub(crate) const CLOUDWATCH: &str = "conclave.monitoring.v1";
pub(crate) const LOGS: &str = "conclave.logs.v1";
/// Fields that are not secret but, like encryption contexts, are omitted from `Debug` output.
pub(crate) const OMITTED_FROM_DEBUG: &[&str] =
    &["endpoint", "grant_token", "grant_tokens", "mac", "message", "rotator_message", "signature"];
/// Fields without `optional` that count as present when empty, because AWS requires them but allows them to be empty.
pub(crate) const PRESENT_WHEN_EMPTY: &[&str] = &[
    "conclave.secrets.v1.Tag.value",
    "conclave.secrets.v1.ExternalSecretRotationMetadataItem.key",
    "conclave.secrets.v1.ExternalSecretRotationMetadataItem.value",
    "conclave.keys.v1.Tag.tag_key",
    "conclave.keys.v1.Tag.tag_value",
    "conclave.identity.v1.Tag.key",
    "conclave.identity.v1.Tag.value",
    "conclave.monitoring.v1.Tag.value",
    "conclave.topics.v1.Tag.value",
    "conclave.identity.v1.ContextEntry.context_key_name",
    "conclave.identity.v1.ContextEntry.context_key_type",
    "conclave.identity.v1.UpdateOidcProviderThumbprintRequest.thumbprint_list",
];
/// `optional` fields that count as absent when empty. Pagination loops start with an empty token, and clients often
/// send an empty string for an unspecified version.
pub(crate) const ABSENT_WHEN_EMPTY: &[&str] = &["marker", "next_token", "version_id", "version_stage"];
/// String lists whose entries AWS wraps in a single-field structure.
pub(crate) const WRAPPED_LISTS: &[(&str, &str)] = &[("policy_arns", "arn")];
