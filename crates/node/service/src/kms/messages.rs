//! Protocol-independent request and response types of the KMS API, using AWS's names.
//!
//! Operations without an `...Output` type return an empty body. `KeyId` in a response is the key's ARN wherever AWS
//! returns the ARN.

use std::collections::BTreeMap;
use std::fmt;

pub use api::keys::*;
use api::{Entries, Value, omit_if_empty, responses};
use types::{AccountId, Plaintext, Tag, Timestamp};

/// A key's metadata, as returned by CreateKey and DescribeKey.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyMetadata {
    pub account: AccountId,
    pub key_id: String,
    pub arn: String,
    pub creation_date: Timestamp,
    /// True if the state is `Enabled`.
    pub enabled: bool,
    /// May be empty.
    pub description: String,
    /// `ENCRYPT_DECRYPT`, `SIGN_VERIFY` or `GENERATE_VERIFY_MAC`.
    pub key_usage: &'static str,
    /// `Enabled`, `Disabled` or `PendingDeletion`.
    pub key_state: &'static str,
    /// The end of the waiting period, if the key is pending deletion.
    pub deletion_date: Option<Timestamp>,
    /// Never set: AWS returns it only for multi-Region keys.
    pub pending_deletion_window_in_days: Option<u16>,
    /// `AWS_KMS`.
    pub origin: &'static str,
    /// `CUSTOMER` or `AWS`.
    pub key_manager: &'static str,
    /// Also returned as `CustomerMasterKeySpec`.
    pub key_spec: &'static str,
    /// Of the three lists of algorithms, only the one for the key's usage has entries.
    pub encryption_algorithms: Vec<&'static str>,
    pub signing_algorithms: Vec<&'static str>,
    pub mac_algorithms: Vec<&'static str>,
    /// Always false.
    pub multi_region: bool,
    /// 64 hexadecimal digits. `None` for a signing or HMAC key.
    pub current_key_material_id: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateKeyOutput {
    pub key_metadata: KeyMetadata,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribeKeyOutput {
    pub key_metadata: KeyMetadata,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyListEntry {
    pub key_id: String,
    pub key_arn: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListKeysOutput {
    pub keys: Vec<KeyListEntry>,
    /// `None` on the last page, where `Truncated` is false.
    pub next_marker: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AliasListEntry {
    /// Includes the `alias/` prefix.
    pub alias_name: String,
    pub alias_arn: String,
    pub target_key_id: String,
    pub creation_date: Timestamp,
    /// When the alias was last pointed at a key.
    pub last_updated_date: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAliasesOutput {
    pub aliases: Vec<AliasListEntry>,
    pub next_marker: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleKeyDeletionOutput {
    /// The key's ARN.
    pub key_id: String,
    /// The end of the waiting period.
    pub deletion_date: Timestamp,
    /// `PendingDeletion`.
    pub key_state: &'static str,
    pub pending_window_in_days: u16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CancelKeyDeletionOutput {
    /// The key's ARN.
    pub key_id: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetKeyRotationStatusOutput {
    /// True if automatic rotation is enabled.
    pub key_rotation_enabled: bool,
    /// The key's ARN.
    pub key_id: String,
    /// Set only if automatic rotation is enabled.
    pub rotation_period_in_days: Option<u16>,
    /// Set only if automatic rotation is enabled.
    pub next_rotation_date: Option<Timestamp>,
    /// Never set: a rotation is applied as a single command, so it is never observed in progress.
    pub on_demand_rotation_start_date: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotateKeyOnDemandOutput {
    /// The key's ARN.
    pub key_id: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationsListEntry {
    /// The key's ARN.
    pub key_id: String,
    /// 64 hexadecimal digits.
    pub key_material_id: String,
    /// `CURRENT` or `NON_CURRENT`. Set only for `ALL_KEY_MATERIAL` requests.
    pub key_material_state: Option<&'static str>,
    /// `None` for the initial key material.
    pub rotation_date: Option<Timestamp>,
    /// `AUTOMATIC` or `ON_DEMAND`.
    pub rotation_type: Option<&'static str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListKeyRotationsOutput {
    /// Oldest first.
    pub rotations: Vec<RotationsListEntry>,
    pub next_marker: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncryptOutput {
    /// At most 6,144 bytes.
    pub ciphertext_blob: Vec<u8>,
    /// The key's ARN.
    pub key_id: String,
    /// `SYMMETRIC_DEFAULT`.
    pub encryption_algorithm: &'static str,
}

#[derive(Debug)]
pub struct DecryptOutput {
    /// The key's ARN.
    pub key_id: String,
    pub plaintext: Plaintext,
    /// `SYMMETRIC_DEFAULT`.
    pub encryption_algorithm: &'static str,
    /// 64 hexadecimal digits.
    pub key_material_id: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReEncryptOutput {
    /// At most 6,144 bytes.
    pub ciphertext_blob: Vec<u8>,
    /// The ARN of the source key.
    pub source_key_id: String,
    /// The ARN of the destination key.
    pub key_id: String,
    /// `SYMMETRIC_DEFAULT`.
    pub source_encryption_algorithm: &'static str,
    /// `SYMMETRIC_DEFAULT`.
    pub destination_encryption_algorithm: &'static str,
    /// 64 hexadecimal digits.
    pub source_key_material_id: String,
    /// 64 hexadecimal digits.
    pub destination_key_material_id: String,
}

#[derive(Debug)]
pub struct GenerateDataKeyOutput {
    /// At most 6,144 bytes.
    pub ciphertext_blob: Vec<u8>,
    pub plaintext: Plaintext,
    /// The key's ARN.
    pub key_id: String,
    /// 64 hexadecimal digits.
    pub key_material_id: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GenerateDataKeyWithoutPlaintextOutput {
    /// At most 6,144 bytes.
    pub ciphertext_blob: Vec<u8>,
    /// The key's ARN.
    pub key_id: String,
    /// 64 hexadecimal digits.
    pub key_material_id: String,
}

#[derive(Debug)]
pub struct GenerateRandomOutput {
    pub plaintext: Plaintext,
}

#[derive(Debug)]
pub struct SignOutput {
    /// The key's ARN.
    pub key_id: String,
    /// Treated as a secret, so that the response waits for its audit record.
    pub signature: Plaintext,
    pub signing_algorithm: &'static str,
}

/// Returned only for a valid signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyOutput {
    /// The key's ARN.
    pub key_id: String,
    pub signing_algorithm: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetPublicKeyOutput {
    /// The key's ARN.
    pub key_id: String,
    /// A DER-encoded SubjectPublicKeyInfo.
    pub public_key: Vec<u8>,
    /// Also returned as `CustomerMasterKeySpec`.
    pub key_spec: &'static str,
    /// `SIGN_VERIFY`.
    pub key_usage: &'static str,
    pub signing_algorithms: Vec<&'static str>,
}

#[derive(Debug)]
pub struct GenerateMacOutput {
    /// Treated as a secret, so that the response waits for its audit record.
    pub mac: Plaintext,
    pub mac_algorithm: &'static str,
    /// The key's ARN.
    pub key_id: String,
}

/// Returned only for a valid MAC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyMacOutput {
    /// The key's ARN.
    pub key_id: String,
    pub mac_algorithm: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetKeyPolicyOutput {
    /// The policy, exactly as submitted.
    pub policy: String,
    /// `default`.
    pub policy_name: &'static str,
}

/// Never truncated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListKeyPoliciesOutput {
    /// `default`.
    pub policy_names: Vec<&'static str>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct CreateGrantOutput {
    /// Identifies the grant in RetireGrant. The token is not needed for the grant to take effect.
    pub grant_token: String,
    /// 64 hexadecimal digits.
    pub grant_id: String,
}

/// A grant's constraints on the encryption context.
#[derive(Clone, PartialEq, Eq)]
pub struct GrantConstraints {
    /// Pairs that the encryption context must include.
    pub encryption_context_subset: Option<BTreeMap<String, String>>,
    /// Pairs that the encryption context must match exactly.
    pub encryption_context_equals: Option<BTreeMap<String, String>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantListEntry {
    /// The key's ARN.
    pub key_id: String,
    /// 64 hexadecimal digits.
    pub grant_id: String,
    pub name: Option<String>,
    pub creation_date: Timestamp,
    pub grantee_principal: String,
    pub retiring_principal: Option<String>,
    /// The root ARN of the account in which the grant was created.
    pub issuing_account: String,
    pub operations: Vec<String>,
    pub constraints: Option<GrantConstraints>,
}

/// The response of ListGrants and ListRetirableGrants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListGrantsOutput {
    pub grants: Vec<GrantListEntry>,
    pub next_marker: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListResourceTagsOutput {
    pub tags: Vec<Tag>,
    pub next_marker: Option<String>,
}

/// `Debug` output omits grant tokens, which confer permissions, and encryption contexts, which belong only in audit
/// records.
impl fmt::Debug for CreateGrantOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CreateGrantOutput").field("grant_id", &self.grant_id).finish_non_exhaustive()
    }
}

impl fmt::Debug for GrantConstraints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GrantConstraints").finish_non_exhaustive()
    }
}

/// A tag in the KMS wire format.
struct KeyTag<'a>(&'a Tag);

responses! {
    KeyMetadata: |key| {
        "AWSAccountId": key.account,
        "KeyId": key.key_id,
        "Arn": key.arn,
        "CreationDate": key.creation_date,
        "Enabled": key.enabled,
        "Description": key.description,
        "KeyUsage": key.key_usage,
        "KeyState": key.key_state,
        "DeletionDate": key.deletion_date,
        "PendingDeletionWindowInDays": key.pending_deletion_window_in_days,
        "Origin": key.origin,
        "KeyManager": key.key_manager,
        "KeySpec": key.key_spec,
        aws "CustomerMasterKeySpec": key.key_spec,
        "EncryptionAlgorithms": omit_if_empty(&key.encryption_algorithms),
        "SigningAlgorithms": omit_if_empty(&key.signing_algorithms),
        "MacAlgorithms": omit_if_empty(&key.mac_algorithms),
        "MultiRegion": key.multi_region,
        "CurrentKeyMaterialId": key.current_key_material_id,
    }
    CreateKeyOutput: |output| {
        "KeyMetadata": output.key_metadata,
    }
    DescribeKeyOutput: |output| {
        "KeyMetadata": output.key_metadata,
    }
    KeyListEntry: |entry| {
        "KeyId": entry.key_id,
        "KeyArn": entry.key_arn,
    }
    ListKeysOutput: |page| {
        "Keys": page.keys,
        "NextMarker": page.next_marker,
        "Truncated": page.next_marker.is_some(),
    }
    AliasListEntry: |entry| {
        "AliasName": entry.alias_name,
        "AliasArn": entry.alias_arn,
        "TargetKeyId": entry.target_key_id,
        "CreationDate": entry.creation_date,
        "LastUpdatedDate": entry.last_updated_date,
    }
    ListAliasesOutput: |page| {
        "Aliases": page.aliases,
        "NextMarker": page.next_marker,
        "Truncated": page.next_marker.is_some(),
    }
    ScheduleKeyDeletionOutput: |output| {
        "KeyId": output.key_id,
        "DeletionDate": output.deletion_date,
        "KeyState": output.key_state,
        "PendingWindowInDays": output.pending_window_in_days,
    }
    CancelKeyDeletionOutput: |output| {
        "KeyId": output.key_id,
    }
    GetKeyRotationStatusOutput: |output| {
        "KeyRotationEnabled": output.key_rotation_enabled,
        "KeyId": output.key_id,
        "RotationPeriodInDays": output.rotation_period_in_days,
        "NextRotationDate": output.next_rotation_date,
        "OnDemandRotationStartDate": output.on_demand_rotation_start_date,
    }
    RotateKeyOnDemandOutput: |output| {
        "KeyId": output.key_id,
    }
    RotationsListEntry: |entry| {
        "KeyId": entry.key_id,
        "KeyMaterialId": entry.key_material_id,
        "KeyMaterialState": entry.key_material_state,
        "RotationDate": entry.rotation_date,
        "RotationType": entry.rotation_type,
    }
    ListKeyRotationsOutput: |page| {
        "Rotations": page.rotations,
        "NextMarker": page.next_marker,
        "Truncated": page.next_marker.is_some(),
    }
    EncryptOutput: |output| {
        "CiphertextBlob": output.ciphertext_blob,
        "KeyId": output.key_id,
        "EncryptionAlgorithm": output.encryption_algorithm,
    }
    DecryptOutput: |output| {
        "KeyId": output.key_id,
        "Plaintext": Value::SecretBlob(&output.plaintext),
        "EncryptionAlgorithm": output.encryption_algorithm,
        "KeyMaterialId": output.key_material_id,
    }
    ReEncryptOutput: |output| {
        "CiphertextBlob": output.ciphertext_blob,
        "SourceKeyId": output.source_key_id,
        "KeyId": output.key_id,
        "SourceEncryptionAlgorithm": output.source_encryption_algorithm,
        "DestinationEncryptionAlgorithm": output.destination_encryption_algorithm,
        "SourceKeyMaterialId": output.source_key_material_id,
        "DestinationKeyMaterialId": output.destination_key_material_id,
    }
    GenerateDataKeyOutput: |output| {
        "CiphertextBlob": output.ciphertext_blob,
        "Plaintext": Value::SecretBlob(&output.plaintext),
        "KeyId": output.key_id,
        "KeyMaterialId": output.key_material_id,
    }
    GenerateDataKeyWithoutPlaintextOutput: |output| {
        "CiphertextBlob": output.ciphertext_blob,
        "KeyId": output.key_id,
        "KeyMaterialId": output.key_material_id,
    }
    GenerateRandomOutput: |output| {
        "Plaintext": Value::SecretBlob(&output.plaintext),
    }
    SignOutput: |output| {
        "KeyId": output.key_id,
        "Signature": Value::SecretBlob(&output.signature),
        "SigningAlgorithm": output.signing_algorithm,
    }
    VerifyOutput: |output| {
        "KeyId": output.key_id,
        "SignatureValid": true,
        "SigningAlgorithm": output.signing_algorithm,
    }
    GetPublicKeyOutput: |output| {
        "KeyId": output.key_id,
        "PublicKey": output.public_key,
        aws "CustomerMasterKeySpec": output.key_spec,
        "KeySpec": output.key_spec,
        "KeyUsage": output.key_usage,
        "SigningAlgorithms": output.signing_algorithms,
    }
    GenerateMacOutput: |output| {
        "Mac": Value::SecretBlob(&output.mac),
        "MacAlgorithm": output.mac_algorithm,
        "KeyId": output.key_id,
    }
    VerifyMacOutput: |output| {
        "KeyId": output.key_id,
        "MacValid": true,
        "MacAlgorithm": output.mac_algorithm,
    }
    GetKeyPolicyOutput: |output| {
        "Policy": output.policy,
        "PolicyName": output.policy_name,
    }
    ListKeyPoliciesOutput: |output| {
        "PolicyNames": output.policy_names,
        "Truncated": false,
    }
    CreateGrantOutput: |output| {
        "GrantToken": output.grant_token,
        "GrantId": output.grant_id,
    }
    GrantConstraints: |constraints| {
        "EncryptionContextSubset": constraints.encryption_context_subset,
        "EncryptionContextEquals": constraints.encryption_context_equals,
    }
    GrantListEntry: |entry| {
        "KeyId": entry.key_id,
        "GrantId": entry.grant_id,
        "Name": entry.name,
        "CreationDate": entry.creation_date,
        "GranteePrincipal": entry.grantee_principal,
        "RetiringPrincipal": entry.retiring_principal,
        "IssuingAccount": entry.issuing_account,
        "Operations": entry.operations,
        "Constraints": entry.constraints,
    }
    ListGrantsOutput: |page| {
        "Grants": page.grants,
        "NextMarker": page.next_marker,
        "Truncated": page.next_marker.is_some(),
    }
    KeyTag<'_>: |tag| {
        "TagKey": tag.0.key,
        "TagValue": tag.0.value,
    }
    ListResourceTagsOutput: |page| {
        "Tags": Entries(&page.tags, |tag, to| to(Value::Object(&KeyTag(tag)))),
        "NextMarker": page.next_marker,
        "Truncated": page.next_marker.is_some(),
    }
}
