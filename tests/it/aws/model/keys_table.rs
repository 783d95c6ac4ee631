//! Known differences between Conclave's KMS and the AWS model, each with a reason.

use super::tables::ErrorTest::{self, Here, Not, Test};
use super::tables::Tables;

pub(super) const KMS: Tables = Tables {
    service: "kms",
    sheet: "KMS conformance sheet",
    capital_messages: false,
    silent: &["InvalidCiphertextException", "KMSInvalidMacException", "KMSInvalidSignatureException"],
    beyond: &[(
        "Decrypt",
        "UnsupportedOperationException",
        "Returned for AWS-only fields, for which the model defines no error.",
    )],
    needed: &[("Decrypt", "CiphertextBlob"), ("ReEncrypt", "CiphertextBlob")],
    operations: OPERATIONS,
    not_served: NOT_SERVED,
    ignored: IGNORED,
    not_used: NOT_USED,
    not_shown: NOT_SHOWN,
    exceptions: EXCEPTIONS,
    errors: ERRORS,
};

const OPERATIONS: &[&str] = &[
    "CancelKeyDeletion",
    "ConnectCustomKeyStore",
    "CreateAlias",
    "CreateCustomKeyStore",
    "CreateGrant",
    "CreateKey",
    "Decapsulate",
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
    "Encapsulate",
    "Encrypt",
    "GenerateDataKey",
    "GenerateDataKeyPair",
    "GenerateDataKeyPairWithoutPlaintext",
    "GenerateDataKeyWithoutPlaintext",
    "GenerateMac",
    "GenerateRandom",
    "GetKeyLastUsage",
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
    "ReEncrypt",
    "ReplicateKey",
    "RetireGrant",
    "RevokeGrant",
    "RotateKeyOnDemand",
    "ScheduleKeyDeletion",
    "Sign",
    "TagResource",
    "UntagResource",
    "UpdateAlias",
    "UpdateCustomKeyStore",
    "UpdateKeyDescription",
    "UpdatePrimaryRegion",
    "Verify",
    "VerifyMac",
];

const NO_STORES: &str = "Custom key stores require AWS CloudHSM or AWS's external key store proxy protocol.";
const SIGNING_ONLY: &str = "Key pairs only sign, and their private keys never leave the cluster.";
const OWN_MATERIAL: &str = "The cluster generates all key material. It cannot be imported.";
const ONE_REGION: &str = "Keys are single-region.";
const NO_USAGE: &str = "Key usage is recorded in the audit trail and is not tracked per key.";
const NO_ENCLAVES: &str = "Applies only to AWS Nitro Enclaves.";
const NO_SERVICES: &str = "Grants to AWS service principals are not supported.";
const NOT_ROTATING: &str = "Key rotation is atomic, so it is never observed in progress.";
const ONE_POLICY: &str = "A key has exactly one policy, so there is no second page.";

const NOT_SERVED: &[(&str, &str)] = &[
    ("ConnectCustomKeyStore", NO_STORES),
    ("CreateCustomKeyStore", NO_STORES),
    ("Decapsulate", SIGNING_ONLY),
    ("DeleteCustomKeyStore", NO_STORES),
    ("DeleteImportedKeyMaterial", OWN_MATERIAL),
    ("DeriveSharedSecret", SIGNING_ONLY),
    ("DescribeCustomKeyStores", NO_STORES),
    ("DisconnectCustomKeyStore", NO_STORES),
    ("Encapsulate", SIGNING_ONLY),
    ("GenerateDataKeyPair", SIGNING_ONLY),
    ("GenerateDataKeyPairWithoutPlaintext", SIGNING_ONLY),
    ("GetKeyLastUsage", NO_USAGE),
    ("GetParametersForImport", OWN_MATERIAL),
    ("ImportKeyMaterial", OWN_MATERIAL),
    ("ReplicateKey", ONE_REGION),
    ("UpdateCustomKeyStore", NO_STORES),
    ("UpdatePrimaryRegion", ONE_REGION),
];

const IGNORED: &[(&str, &str)] = &[];

const NOT_USED: &[(&str, &str)] = &[
    ("*.CustomKeyStoreId", NO_STORES),
    ("*.XksKeyId", NO_STORES),
    ("*.Recipient", NO_ENCLAVES),
    ("*.DryRunModifiers", "A dry run always decrypts the ciphertext, like a real call."),
    ("*.GranteeServicePrincipal", NO_SERVICES),
    ("*.RetiringServicePrincipal", NO_SERVICES),
    ("*.SourceArn", NO_SERVICES),
    ("ListKeyPolicies.Marker", ONE_POLICY),
];

const NOT_SHOWN: &[(&str, &str)] = &[
    ("*.ValidTo", OWN_MATERIAL),
    ("*.ExpirationModel", OWN_MATERIAL),
    ("*.ImportState", OWN_MATERIAL),
    ("*.KeyMaterialDescription", OWN_MATERIAL),
    ("*.CustomKeyStoreId", NO_STORES),
    ("*.CloudHsmClusterId", NO_STORES),
    ("*.XksKeyConfiguration", NO_STORES),
    ("*.KeyAgreementAlgorithms", SIGNING_ONLY),
    ("*.EncapsulationAlgorithms", SIGNING_ONLY),
    ("GetPublicKey.EncryptionAlgorithms", SIGNING_ONLY),
    ("*.MultiRegionConfiguration", ONE_REGION),
    ("*.PendingDeletionWindowInDays", ONE_REGION),
    ("CreateKey.KeyMetadata.DeletionDate", "A new key is never pending deletion."),
    ("*.CiphertextForRecipient", NO_ENCLAVES),
    ("*.GranteeServicePrincipal", NO_SERVICES),
    ("*.RetiringServicePrincipal", NO_SERVICES),
    ("*.SourceArn", NO_SERVICES),
    ("*.OnDemandRotationStartDate", NOT_ROTATING),
    ("ListKeyPolicies.NextMarker", ONE_POLICY),
];

const WINDOW: &str = "AWS documents 7 to 30 days for this key type. The model's bounds apply to other types.";

const EXCEPTIONS: &[(&str, &str, &str)] = &[
    ("ScheduleKeyDeletion.PendingWindowInDays", "min 1", WINDOW),
    ("ScheduleKeyDeletion.PendingWindowInDays", "below min 1", WINDOW),
    ("ScheduleKeyDeletion.PendingWindowInDays", "max 365", WINDOW),
    ("ScheduleKeyDeletion.PendingWindowInDays", "above max 365", WINDOW),
    ("RetireGrant.GrantToken", "below min 1", NO_ECHO),
    ("RetireGrant.GrantToken", "above max 8192", NO_ECHO),
    ("CreateGrant.Constraints.SourceArn", "below min 20", SOURCE_ARN),
    ("CreateGrant.Constraints.SourceArn", "above max 512", SOURCE_ARN),
    ("CreateGrant.Constraints.SourceArn", SOURCE_ARN_PATTERN, SOURCE_ARN),
];

const NO_ECHO: &str = "Errors never echo a token.";
const SOURCE_ARN: &str = "This constraint applies to service principals and is always rejected.";
const SOURCE_ARN_PATTERN: &str = "not matching ^arn:aws[a-z0-9-]*:[a-z0-9-]+:[a-z0-9-]*:[0-9]{12}:.+$";

const NO_STATE: ErrorTest = Not("The operation is allowed in every key state.");
const NO_DEPENDENCY: ErrorTest =
    Not("Reports a timeout in a service that AWS KMS depends on. Conclave has no such dependencies.");
const OF_STORES: ErrorTest = Not(NO_STORES);
const ONLY_ENCRYPTS: ErrorTest = Here(r#"{"KeyId": "@kept"}"#);
const ONLY_SIGNS: ErrorTest = Here(r#"{"KeyId": "@signing"}"#);
const NO_TOKENS: ErrorTest = Not("Grants take effect without a grant token, so tokens are ignored.");
const SUPPORTED: ErrorTest = Not("The operation supports every type of key that can be created.");
const NO_QUOTA: ErrorTest = Not("No quota applies to this operation.");
const CANNOT_OPEN: ErrorTest = Not("Occurs only if a node cannot decrypt its key material because of data corruption.");
const NO_GRANT: ErrorTest = Not("A nonexistent grant returns `NotFoundException`.");
const ACCEPTS_ALIASES: ErrorTest = Not("Operations that also accept aliases return `NotFoundException` instead.");
const MISSING_ALIAS: ErrorTest = Here(r#"{"AliasName": "alias/none", "TargetKeyId": "@kept"}"#);

const ERRORS: &[(&str, &str, ErrorTest)] = &[
    ("*", "DependencyTimeoutException", NO_DEPENDENCY),
    ("*", "KMSInternalException", Test("kms_errors_use_kms_spelling_and_names")),
    ("*", "NotFoundException", Here(r#"{"KeyId": "00000000-0000-4000-8000-000000000000"}"#)),
    ("*", "InvalidArnException", Here(r#"{"KeyId": "arn:nothing"}"#)),
    ("DescribeKey", "InvalidArnException", ACCEPTS_ALIASES),
    ("*", "DisabledException", Here(r#"{"KeyId": "@disabled"}"#)),
    ("*", "KMSInvalidStateException", Here(r#"{"KeyId": "@pending"}"#)),
    ("*", "InvalidMarkerException", Here(r#"{"KeyId": "@kept", "Marker": "made-up"}"#)),
    ("*", "DryRunOperationException", Here(r#"{"KeyId": "@kept", "DryRun": true}"#)),
    ("*", "InvalidKeyUsageException", ONLY_SIGNS),
    ("*", "InvalidGrantTokenException", NO_TOKENS),
    ("*", "KeyUnavailableException", CANNOT_OPEN),
    ("*", "UnsupportedOperationException", SUPPORTED),
    ("*", "LimitExceededException", NO_QUOTA),
    ("*", "CustomKeyStoreNotFoundException", OF_STORES),
    ("*", "CustomKeyStoreInvalidStateException", OF_STORES),
    ("CreateKey", "CloudHsmClusterInvalidConfigurationException", OF_STORES),
    ("CreateKey", "XksKeyInvalidConfigurationException", OF_STORES),
    ("CreateKey", "XksKeyAlreadyInUseException", OF_STORES),
    ("CreateKey", "XksKeyNotFoundException", OF_STORES),
    ("CreateKey", "InvalidArnException", Not("The request contains no ARN.")),
    ("CreateKey", "LimitExceededException", Test("tag_and_policy_limits_are_enforced")),
    ("CreateKey", "MalformedPolicyDocumentException", Here(r#"{"Policy": "{}"}"#)),
    ("CreateKey", "TagException", Here(r#"{"Tags": [{"TagKey": "aws:a", "TagValue": ""}]}"#)),
    ("CreateKey", "UnsupportedOperationException", Here(r#"{"KeySpec": "SM2"}"#)),
    ("CreateAlias", "AlreadyExistsException", Here(r#"{"AliasName": "alias/model", "TargetKeyId": "@kept"}"#)),
    ("CreateAlias", "InvalidAliasNameException", Here(r#"{"AliasName": "alias/", "TargetKeyId": "@kept"}"#)),
    (
        "CreateAlias",
        "NotFoundException",
        Here(r#"{"AliasName": "alias/new", "TargetKeyId": "00000000-0000-4000-8000-000000000000"}"#),
    ),
    ("CreateAlias", "KMSInvalidStateException", Here(r#"{"AliasName": "alias/new", "TargetKeyId": "@pending"}"#)),
    ("CreateAlias", "LimitExceededException", Test("alias_quota_is_enforced")),
    ("UpdateAlias", "NotFoundException", MISSING_ALIAS),
    ("UpdateAlias", "KMSInvalidStateException", Here(r#"{"AliasName": "alias/model", "TargetKeyId": "@pending"}"#)),
    ("UpdateAlias", "LimitExceededException", Test("alias_quota_is_enforced")),
    ("DeleteAlias", "NotFoundException", Here(r#"{"AliasName": "alias/none"}"#)),
    ("DeleteAlias", "KMSInvalidStateException", NO_STATE),
    ("CancelKeyDeletion", "KMSInvalidStateException", Here(r#"{"KeyId": "@kept"}"#)),
    ("GetKeyRotationStatus", "KMSInvalidStateException", NO_STATE),
    ("ListKeyRotations", "KMSInvalidStateException", NO_STATE),
    ("PutKeyPolicy", "KMSInvalidStateException", NO_STATE),
    (
        "PutKeyPolicy",
        "NotFoundException",
        Here(
            r#"{"KeyId": "00000000-0000-4000-8000-000000000000", "Policy": "{\"Statement\": {\"Effect\": \"Allow\", \"Principal\": \"*\", \"Action\": \"*\", \"Resource\": \"*\"}}"}"#,
        ),
    ),
    ("PutKeyPolicy", "MalformedPolicyDocumentException", Here(r#"{"KeyId": "@kept", "Policy": "{}"}"#)),
    ("PutKeyPolicy", "LimitExceededException", Test("tag_and_policy_limits_are_enforced")),
    ("GetKeyPolicy", "KMSInvalidStateException", NO_STATE),
    ("ListKeyPolicies", "KMSInvalidStateException", NO_STATE),
    ("EnableKeyRotation", "UnsupportedOperationException", ONLY_SIGNS),
    ("DisableKeyRotation", "UnsupportedOperationException", ONLY_SIGNS),
    ("ListKeyRotations", "UnsupportedOperationException", ONLY_SIGNS),
    ("RotateKeyOnDemand", "UnsupportedOperationException", ONLY_SIGNS),
    ("RotateKeyOnDemand", "LimitExceededException", Test("rotation_adds_material_and_keeps_old")),
    ("RotateKeyOnDemand", "ConflictException", Not(NOT_ROTATING)),
    ("Decrypt", "NotFoundException", Not("The ciphertext is validated first.")),
    ("Decrypt", "InvalidKeyUsageException", Here(r#"{"KeyId": "@kept", "EncryptionAlgorithm": "RSAES_OAEP_SHA_256"}"#)),
    ("Decrypt", "InvalidCiphertextException", Here(r#"{"CiphertextBlob": "AAAA"}"#)),
    ("Decrypt", "IncorrectKeyException", Test("boto3_and_the_aws_cli_use_keys_unchanged")),
    ("Decrypt", "DisabledException", Test("boto3_and_the_aws_cli_use_keys_unchanged")),
    ("Decrypt", "KMSInvalidStateException", Test("boto3_and_the_aws_cli_use_keys_unchanged")),
    ("Decrypt", "DryRunOperationException", Test("boto3_and_the_aws_cli_use_keys_unchanged")),
    ("ReEncrypt", "NotFoundException", Not("The ciphertext is validated first.")),
    ("ReEncrypt", "InvalidKeyUsageException", Test("each_kind_rejects_the_operations_of_the_others")),
    ("ReEncrypt", "InvalidCiphertextException", Here(r#"{"CiphertextBlob": "AAAA", "DestinationKeyId": "@kept"}"#)),
    ("ReEncrypt", "IncorrectKeyException", Test("boto3_and_the_aws_cli_use_keys_unchanged")),
    ("ReEncrypt", "DisabledException", Test("boto3_and_the_aws_cli_use_keys_unchanged")),
    ("ReEncrypt", "KMSInvalidStateException", Test("boto3_and_the_aws_cli_use_keys_unchanged")),
    ("ReEncrypt", "DryRunOperationException", Test("boto3_and_the_aws_cli_use_keys_unchanged")),
    ("GenerateDataKey", "DryRunOperationException", Here(DRY_DATA_KEY)),
    ("GenerateDataKey", "DisabledException", Here(r#"{"KeyId": "@disabled", "KeySpec": "AES_256"}"#)),
    ("GenerateDataKey", "KMSInvalidStateException", Here(r#"{"KeyId": "@pending", "KeySpec": "AES_256"}"#)),
    ("GenerateDataKey", "NotFoundException", Here(r#"{"KeyId": "alias/none", "KeySpec": "AES_256"}"#)),
    ("GenerateDataKeyWithoutPlaintext", "DryRunOperationException", Here(DRY_DATA_KEY)),
    ("GenerateDataKeyWithoutPlaintext", "DisabledException", Here(r#"{"KeyId": "@disabled", "KeySpec": "AES_256"}"#)),
    (
        "GenerateDataKeyWithoutPlaintext",
        "KMSInvalidStateException",
        Here(r#"{"KeyId": "@pending", "KeySpec": "AES_256"}"#),
    ),
    ("GenerateDataKeyWithoutPlaintext", "NotFoundException", Here(r#"{"KeyId": "alias/none", "KeySpec": "AES_256"}"#)),
    ("GenerateDataKey", "InvalidKeyUsageException", Here(SIGNING_DATA_KEY)),
    ("GenerateDataKeyWithoutPlaintext", "InvalidKeyUsageException", Here(SIGNING_DATA_KEY)),
    ("Sign", "InvalidKeyUsageException", ONLY_ENCRYPTS),
    ("Sign", "DryRunOperationException", Here(DRY_SIGNATURE)),
    ("Verify", "InvalidKeyUsageException", ONLY_ENCRYPTS),
    ("Verify", "KMSInvalidSignatureException", Here(r#"{"KeyId": "@signing", "SigningAlgorithm": "ECDSA_SHA_256"}"#)),
    ("Verify", "DryRunOperationException", Test("dry_run_reports_what_the_request_would_do")),
    ("GetPublicKey", "InvalidArnException", ACCEPTS_ALIASES),
    (
        "GetPublicKey",
        "InvalidKeyUsageException",
        Not("A key without a public key returns `UnsupportedOperationException`."),
    ),
    ("GetPublicKey", "UnsupportedOperationException", ONLY_ENCRYPTS),
    ("GenerateMac", "DryRunOperationException", Here(r#"{"KeyId": "@hmac", "DryRun": true}"#)),
    ("VerifyMac", "KMSInvalidMacException", Here(r#"{"KeyId": "@hmac"}"#)),
    ("VerifyMac", "DryRunOperationException", Test("dry_run_reports_what_the_request_would_do")),
    ("GenerateRandom", "UnsupportedOperationException", Here(r#"{"NumberOfBytes": 1, "CustomKeyStoreId": "a"}"#)),
    ("CreateGrant", "NotFoundException", Here(GRANT_OF_MISSING)),
    ("CreateGrant", "DisabledException", Here(GRANT_OF_DISABLED)),
    ("CreateGrant", "KMSInvalidStateException", Here(GRANT_OF_PENDING)),
    ("CreateGrant", "InvalidArnException", Here(r#"{"KeyId": "@kept", "GranteePrincipal": "nobody"}"#)),
    ("CreateGrant", "DryRunOperationException", Here(DRY_GRANT)),
    ("CreateGrant", "LimitExceededException", Test("grant_quota_is_enforced")),
    ("ListGrants", "InvalidGrantIdException", NO_GRANT),
    ("ListGrants", "KMSInvalidStateException", NO_STATE),
    (
        "ListRetirableGrants",
        "InvalidArnException",
        Not("An invalid principal has no retirable grants, so the list is empty."),
    ),
    ("ListRetirableGrants", "InvalidMarkerException", Here(r#"{"RetiringPrincipal": "@root", "Marker": "made-up"}"#)),
    (
        "ListRetirableGrants",
        "NotFoundException",
        Not("The request does not refer to a resource that could be missing."),
    ),
    ("RevokeGrant", "InvalidGrantIdException", NO_GRANT),
    ("RevokeGrant", "KMSInvalidStateException", NO_STATE),
    ("RevokeGrant", "DryRunOperationException", Test("grant_dry_runs_change_nothing")),
    ("RetireGrant", "InvalidGrantTokenException", Here(r#"{"GrantToken": "made-up"}"#)),
    ("RetireGrant", "InvalidGrantIdException", NO_GRANT),
    ("RetireGrant", "InvalidArnException", Here(r#"{"KeyId": "arn:nothing", "GrantId": "none"}"#)),
    ("RetireGrant", "NotFoundException", Test("grant_dry_runs_change_nothing")),
    ("RetireGrant", "KMSInvalidStateException", NO_STATE),
    ("RetireGrant", "DryRunOperationException", Test("grant_dry_runs_change_nothing")),
    ("TagResource", "LimitExceededException", Test("tag_and_policy_limits_are_enforced")),
    ("TagResource", "TagException", Here(r#"{"KeyId": "@kept", "Tags": [{"TagKey": "aws:a", "TagValue": ""}]}"#)),
    ("UntagResource", "TagException", Not("Tags that the key does not have are ignored.")),
];

const DRY_DATA_KEY: &str = r#"{"KeyId": "@kept", "KeySpec": "AES_256", "DryRun": true}"#;
const SIGNING_DATA_KEY: &str = r#"{"KeyId": "@signing", "KeySpec": "AES_256"}"#;
const DRY_SIGNATURE: &str = r#"{"KeyId": "@signing", "SigningAlgorithm": "ECDSA_SHA_256", "DryRun": true}"#;
const GRANT_OF_MISSING: &str =
    r#"{"KeyId": "00000000-0000-4000-8000-000000000000", "GranteePrincipal": "@root", "Operations": ["Decrypt"]}"#;
const GRANT_OF_DISABLED: &str = r#"{"KeyId": "@disabled", "GranteePrincipal": "@root", "Operations": ["Decrypt"]}"#;
const GRANT_OF_PENDING: &str = r#"{"KeyId": "@pending", "GranteePrincipal": "@root", "Operations": ["Decrypt"]}"#;
const DRY_GRANT: &str = r#"{"KeyId": "@kept", "GranteePrincipal": "@root", "Operations": ["Decrypt"], "DryRun": true}"#;
