//! Requests and answers of the API of keys, in the words of AWS and in no protocol.
//!
//! The operations that have no `...Output` answer nothing, as an empty body. `KeyId` in an answer is the key's ARN
//! where AWS gives the ARN.

use std::collections::BTreeMap;
use std::fmt;

pub use api::keys::*;
use api::{Entries, Value, answers};
use types::{AccountId, Plaintext, Tag, Timestamp};

/// Description of a key, as CreateKey and DescribeKey give it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyMetadata {
    /// AWSAccountId.
    pub account: AccountId,
    /// Id.
    pub key_id: String,
    /// ARN.
    pub arn: String,
    /// Time of its creation.
    pub creation_date: Timestamp,
    /// True if the state is `Enabled`.
    pub enabled: bool,
    /// May be empty.
    pub description: String,
    /// `ENCRYPT_DECRYPT`.
    pub key_usage: &'static str,
    /// `Enabled`, `Disabled` or `PendingDeletion`.
    pub key_state: &'static str,
    /// The end of the waiting period, of a key pending deletion.
    pub deletion_date: Option<Timestamp>,
    /// As AWS shows it: of multi-Region keys alone, so never set.
    pub pending_deletion_window_in_days: Option<u16>,
    /// `AWS_KMS`.
    pub origin: &'static str,
    /// `CUSTOMER` or `AWS`.
    pub key_manager: &'static str,
    /// `SYMMETRIC_DEFAULT`; CustomerMasterKeySpec is the same.
    pub key_spec: &'static str,
    /// `SYMMETRIC_DEFAULT`.
    pub encryption_algorithms: Vec<&'static str>,
    /// Always false.
    pub multi_region: bool,
    /// 64 hexadecimal digits.
    pub current_key_material_id: Option<String>,
}

/// CreateKey's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateKeyOutput {
    /// The new key.
    pub key_metadata: KeyMetadata,
}

/// DescribeKey's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribeKeyOutput {
    /// The key.
    pub key_metadata: KeyMetadata,
}

/// One key in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyListEntry {
    /// Id.
    pub key_id: String,
    /// ARN.
    pub key_arn: String,
}

/// ListKeys' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListKeysOutput {
    /// One page.
    pub keys: Vec<KeyListEntry>,
    /// Marker of the next page; absent on the last one, as `Truncated` is false there.
    pub next_marker: Option<String>,
}

/// One alias in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AliasListEntry {
    /// Name, with `alias/`.
    pub alias_name: String,
    /// ARN.
    pub alias_arn: String,
    /// The id of the key.
    pub target_key_id: String,
    /// Time of its creation.
    pub creation_date: Timestamp,
    /// Time when it last got a key.
    pub last_updated_date: Timestamp,
}

/// ListAliases' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAliasesOutput {
    /// One page.
    pub aliases: Vec<AliasListEntry>,
    /// Marker of the next page; absent on the last one, as `Truncated` is false there.
    pub next_marker: Option<String>,
}

/// ScheduleKeyDeletion's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleKeyDeletionOutput {
    /// The key's ARN.
    pub key_id: String,
    /// The end of the waiting period.
    pub deletion_date: Timestamp,
    /// `PendingDeletion`.
    pub key_state: &'static str,
    /// Length of the waiting period.
    pub pending_window_in_days: u16,
}

/// CancelKeyDeletion's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CancelKeyDeletionOutput {
    /// The key's ARN.
    pub key_id: String,
}

/// GetKeyRotationStatus' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetKeyRotationStatusOutput {
    /// True if the key rotates by itself.
    pub key_rotation_enabled: bool,
    /// The key's ARN.
    pub key_id: String,
    /// Only if it rotates by itself.
    pub rotation_period_in_days: Option<u16>,
    /// Time of the next rotation. Only if it rotates by itself.
    pub next_rotation_date: Option<Timestamp>,
    /// While one is under way, which none ever is: a rotation is one command.
    pub on_demand_rotation_start_date: Option<Timestamp>,
}

/// RotateKeyOnDemand's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotateKeyOnDemandOutput {
    /// The key's ARN.
    pub key_id: String,
}

/// One rotation of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationsListEntry {
    /// The key's ARN.
    pub key_id: String,
    /// 64 hexadecimal digits.
    pub key_material_id: String,
    /// `CURRENT` or `NON_CURRENT`; told with `ALL_KEY_MATERIAL`.
    pub key_material_state: Option<&'static str>,
    /// Absent for the first material.
    pub rotation_date: Option<Timestamp>,
    /// `AUTOMATIC` or `ON_DEMAND`.
    pub rotation_type: Option<&'static str>,
}

/// ListKeyRotations' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListKeyRotationsOutput {
    /// One page, the oldest first.
    pub rotations: Vec<RotationsListEntry>,
    /// Marker of the next page; absent on the last one, as `Truncated` is false there.
    pub next_marker: Option<String>,
}

/// Encrypt's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncryptOutput {
    /// At most 6,144 bytes.
    pub ciphertext_blob: Vec<u8>,
    /// The key's ARN.
    pub key_id: String,
    /// `SYMMETRIC_DEFAULT`.
    pub encryption_algorithm: &'static str,
}

/// Decrypt's answer.
#[derive(Debug)]
pub struct DecryptOutput {
    /// The key's ARN.
    pub key_id: String,
    /// Decrypted bytes.
    pub plaintext: Plaintext,
    /// `SYMMETRIC_DEFAULT`.
    pub encryption_algorithm: &'static str,
    /// 64 hexadecimal digits.
    pub key_material_id: String,
}

/// ReEncrypt's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReEncryptOutput {
    /// At most 6,144 bytes.
    pub ciphertext_blob: Vec<u8>,
    /// The ARN of the key it was encrypted with.
    pub source_key_id: String,
    /// The ARN of the key it is encrypted with.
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

/// GenerateDataKey's answer.
#[derive(Debug)]
pub struct GenerateDataKeyOutput {
    /// At most 6,144 bytes.
    pub ciphertext_blob: Vec<u8>,
    /// The data key.
    pub plaintext: Plaintext,
    /// The key's ARN.
    pub key_id: String,
    /// 64 hexadecimal digits.
    pub key_material_id: String,
}

/// GenerateDataKeyWithoutPlaintext's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GenerateDataKeyWithoutPlaintextOutput {
    /// At most 6,144 bytes.
    pub ciphertext_blob: Vec<u8>,
    /// The key's ARN.
    pub key_id: String,
    /// 64 hexadecimal digits.
    pub key_material_id: String,
}

/// GenerateRandom's answer.
#[derive(Debug)]
pub struct GenerateRandomOutput {
    /// Random bytes.
    pub plaintext: Plaintext,
}

/// GetKeyPolicy's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetKeyPolicyOutput {
    /// The document as it was put.
    pub policy: String,
    /// `default`.
    pub policy_name: &'static str,
}

/// ListKeyPolicies' answer. It is never truncated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListKeyPoliciesOutput {
    /// `default`.
    pub policy_names: Vec<&'static str>,
}

/// CreateGrant's answer.
#[derive(Clone, PartialEq, Eq)]
pub struct CreateGrantOutput {
    /// Stands for the grant in RetireGrant; nothing waits for it to be used.
    pub grant_token: String,
    /// 64 hexadecimal digits.
    pub grant_id: String,
}

/// Conditions of a grant on the encryption context.
#[derive(Clone, PartialEq, Eq)]
pub struct GrantConstraints {
    /// Pairs that it must have.
    pub encryption_context_subset: Option<BTreeMap<String, String>>,
    /// Pairs that it must consist of.
    pub encryption_context_equals: Option<BTreeMap<String, String>>,
}

/// One grant in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantListEntry {
    /// The key's ARN.
    pub key_id: String,
    /// 64 hexadecimal digits.
    pub grant_id: String,
    /// The name it was given.
    pub name: Option<String>,
    /// Time of its creation.
    pub creation_date: Timestamp,
    /// Principal that is allowed.
    pub grantee_principal: String,
    /// Principal that may retire it.
    pub retiring_principal: Option<String>,
    /// The ARN of the root principal of the account that it was made in.
    pub issuing_account: String,
    /// Operations that are allowed.
    pub operations: Vec<String>,
    /// Of the encryption context.
    pub constraints: Option<GrantConstraints>,
}

/// The answer of ListGrants and of ListRetirableGrants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListGrantsOutput {
    /// One page.
    pub grants: Vec<GrantListEntry>,
    /// Marker of the next page; absent on the last one, as `Truncated` is false there.
    pub next_marker: Option<String>,
}

/// ListResourceTags' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListResourceTagsOutput {
    /// One page.
    pub tags: Vec<Tag>,
    /// Marker of the next page; absent on the last one, as `Truncated` is false there.
    pub next_marker: Option<String>,
}

/// Prints neither encryption contexts, which are for records alone, nor grant tokens, which permit.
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

/// A tag as KMS spells it.
struct KeyTag<'a>(&'a Tag);

answers! {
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
        "EncryptionAlgorithms": key.encryption_algorithms,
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
