//! Tables of known actions and condition keys.
//!
//! Source: the AWS Service Authorization Reference.

/// Returns a service's actions, or `None` if there is no complete list for it.
pub(super) fn actions(service: &str) -> Option<&'static [&'static str]> {
    match service {
        "secretsmanager" => Some(SECRETS_MANAGER),
        "kms" => Some(KMS),
        "sts" => Some(STS),
        "cloudtrail" => Some(CLOUDTRAIL),
        _ => None,
    }
}

/// The service prefixes that Conclave implements.
const SERVICES: &[&str] =
    &["secretsmanager", "kms", "sts", "iam", "cloudtrail", "cloudwatch", "sns", "logs", "signin", "conclave"];

pub(super) fn is_service(service: &str) -> bool {
    SERVICES.contains(&service)
}

/// Returns whether built-in condition keys may start with `NAME:`.
pub(crate) fn is_service_namespace(name: &str) -> bool {
    name.eq_ignore_ascii_case("aws") || SERVICES.iter().any(|service| service.eq_ignore_ascii_case(name))
}

/// Returns whether an unknown service prefix is probably a misspelling of `secretsmanager`. No other AWS service has a
/// similar name.
pub(super) fn resembles_secrets_manager(service: &str) -> bool {
    service.starts_with("secret") || service.ends_with("tsmanager")
}

const SECRETS_MANAGER: &[&str] = &[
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

const CLOUDTRAIL: &[&str] = &[
    "CreateTrail",
    "DeleteTrail",
    "DescribeTrails",
    "GetEventSelectors",
    "GetTrail",
    "GetTrailStatus",
    "ListTrails",
    "LookupEvents",
    "PutEventSelectors",
    "PutInsightSelectors",
    "StartLogging",
    "StopLogging",
    "UpdateTrail",
];

const KMS: &[&str] = &[
    "CancelKeyDeletion",
    "ConnectCustomKeyStore",
    "CreateAlias",
    "CreateCustomKeyStore",
    "CreateGrant",
    "CreateKey",
    "Decrypt",
    "DeleteAlias",
    "DeleteCustomKeyStore",
    "DeleteImportedKeyMaterial",
    "DeriveSharedSecret",
    "DescribeCustomKeyStores",
    "DescribeKey",
    "DisableKey",
    "DisableKeyRotation",
    "DisconnectCustomKeyStore",
    "EnableKey",
    "EnableKeyRotation",
    "Encrypt",
    "GenerateDataKey",
    "GenerateDataKeyPair",
    "GenerateDataKeyPairWithoutPlaintext",
    "GenerateDataKeyWithoutPlaintext",
    "GenerateMac",
    "GenerateRandom",
    "GetKeyPolicy",
    "GetKeyRotationStatus",
    "GetParametersForImport",
    "GetPublicKey",
    "ImportKeyMaterial",
    "ListAliases",
    "ListGrants",
    "ListKeyPolicies",
    "ListKeyRotations",
    "ListKeys",
    "ListResourceTags",
    "ListRetirableGrants",
    "PutKeyPolicy",
    "ReEncryptFrom",
    "ReEncryptTo",
    "ReplicateKey",
    "RetireGrant",
    "RevokeGrant",
    "RotateKeyOnDemand",
    "ScheduleKeyDeletion",
    "Sign",
    "SynchronizeMultiRegionKey",
    "TagResource",
    "UntagResource",
    "UpdateAlias",
    "UpdateCustomKeyStore",
    "UpdateKeyDescription",
    "UpdatePrimaryRegion",
    "Verify",
    "VerifyMac",
];

const STS: &[&str] = &[
    "AssumeRole",
    "AssumeRoleWithSAML",
    "AssumeRoleWithWebIdentity",
    "AssumeRoot",
    "DecodeAuthorizationMessage",
    "GetAccessKeyInfo",
    "GetCallerIdentity",
    "GetFederationToken",
    "GetServiceBearerToken",
    "GetSessionToken",
    "SetContext",
    "SetSourceIdentity",
    "TagSession",
];

/// Actions that match only statements whose resource is `*`.
pub(super) const WITHOUT_RESOURCE: &[&str] = &[
    "secretsmanager:BatchGetSecretValue",
    "secretsmanager:GetRandomPassword",
    "secretsmanager:ListSecrets",
    "kms:CreateKey",
    "kms:GenerateRandom",
    "kms:ListAliases",
    "kms:ListKeys",
    "sts:GetCallerIdentity",
    "iam:ListUsers",
    "iam:ListRoles",
    "iam:ListGroups",
    "iam:ListPolicies",
    "iam:ListCertificateBindings",
];

/// Returns whether an action supports resource-level permissions, according to this table.
pub fn has_resource(action: &str) -> bool {
    !WITHOUT_RESOURCE.iter().any(|name| action.eq_ignore_ascii_case(name))
}

/// Actions that allow privilege escalation.
pub(super) const ESCALATING: &[&str] = &[
    "iam:AddUserToGroup",
    "iam:AttachGroupPolicy",
    "iam:AttachRolePolicy",
    "iam:AttachUserPolicy",
    "iam:BindCertificate",
    "iam:CreateAccessKey",
    "iam:CreateLoginProfile",
    "iam:CreatePolicyVersion",
    "iam:DeleteRolePermissionsBoundary",
    "iam:DeleteUserPermissionsBoundary",
    "iam:PassRole",
    "iam:PutGroupPolicy",
    "iam:PutRolePolicy",
    "iam:PutUserPolicy",
    "iam:SetDefaultPolicyVersion",
    "iam:UpdateAssumeRolePolicy",
    "iam:UpdateLoginProfile",
    "kms:PutKeyPolicy",
    "secretsmanager:PutResourcePolicy",
    "sts:AssumeRole",
];

/// Single-valued keys that every authenticated request has.
const ALWAYS_PRESENT_KEYS: &[&str] = &[
    "aws:currenttime",
    "aws:epochtime",
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principaltype",
    "aws:requestedregion",
    "aws:securetransport",
    "aws:sourceip",
    "aws:userid",
];

pub(super) fn is_always_present(key: &str) -> bool {
    ALWAYS_PRESENT_KEYS.iter().any(|known| known.eq_ignore_ascii_case(key))
}

const MULTIVALUED_KEYS: &[&str] = &[
    "aws:calledvia",
    "aws:principalorgpaths",
    "aws:principalservicenameslist",
    "aws:resourceorgpaths",
    "aws:sourceorgpaths",
    "aws:tagkeys",
    "kms:encryptioncontextkeys",
    "kms:grantoperations",
    "kms:resourcealiases",
    "secretsmanager:addreplicaregions",
    "sts:transitivetagkeys",
];

pub(super) fn is_multivalued(key: &str) -> bool {
    MULTIVALUED_KEYS.iter().any(|known| known.eq_ignore_ascii_case(key))
}

/// Strips the `secretsmanager:` prefix from a key. Returns `None` for any other service.
pub(super) fn secrets_manager_key_name(key: &str) -> Option<&str> {
    let (service, name) = key.split_once(':')?;
    service.eq_ignore_ascii_case("secretsmanager").then_some(name)
}

/// Keys available in every action on a secret.
const SECRET_KEYS: &[&str] = &["SecretId", "resource/AllowRotationLambdaArn", "SecretPrimaryRegion", "resource/Type"];
/// The prefix of tag keys, which are available in every action on a secret and in CreateSecret.
const TAG_KEY_PREFIX: &str = "ResourceTag/";
const WITHOUT_KEYS: &[&str] = &["BatchGetSecretValue", "GetRandomPassword", "ListSecrets"];

/// Keys specific to individual actions.
const ACTION_KEYS: &[(&str, &[&str])] = &[
    (
        "CreateSecret",
        &["Name", "Description", "KmsKeyArn", "KmsKeyId", "AddReplicaRegions", "ForceOverwriteReplicaSecret", "Type"],
    ),
    ("DeleteSecret", &["RecoveryWindowInDays", "ForceDeleteWithoutRecovery"]),
    ("GetSecretValue", &["VersionId", "VersionStage"]),
    ("PutResourcePolicy", &["BlockPublicPolicy"]),
    ("ReplicateSecretToRegions", &["AddReplicaRegions", "ForceOverwriteReplicaSecret"]),
    (
        "RotateSecret",
        &["RotationLambdaARN", "ModifyRotationRules", "RotateImmediately", "ExternalSecretRotationRoleArn"],
    ),
    ("UpdateSecret", &["Description", "KmsKeyArn", "KmsKeyId", "Type"]),
    ("UpdateSecretVersionStage", &["VersionStage"]),
];

/// Returns whether `secretsmanager:NAME` is a known condition key.
pub(super) fn is_secrets_manager_key(name: &str) -> bool {
    SECRETS_MANAGER.iter().any(|action| action_has_key(action, name))
}

/// Returns whether requests for an action may have the key.
pub(super) fn action_has_key(action: &str, name: &str) -> bool {
    let is = |known: &&str| known.eq_ignore_ascii_case(name);
    let names_a_tag = name
        .split_at_checked(TAG_KEY_PREFIX.len())
        .is_some_and(|(start, _)| start.eq_ignore_ascii_case(TAG_KEY_PREFIX));
    let of_it = ACTION_KEYS.iter().any(|(known, keys)| *known == action && keys.iter().any(is));
    let is_on_a_secret = !WITHOUT_KEYS.contains(&action) && action != "CreateSecret";
    of_it || (is_on_a_secret && SECRET_KEYS.iter().any(is)) || (!WITHOUT_KEYS.contains(&action) && names_a_tag)
}
