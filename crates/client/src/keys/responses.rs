//! Response types of KMS operations.

use std::collections::BTreeMap;
use std::time::SystemTime;

use proto::keys::v1 as pb;

use crate::error::Error;
use crate::secrets::{optional_time, time};
use crate::value::SecretValue;

/// One page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page<T> {
    /// The entries on this page.
    pub entries: Vec<T>,
    /// The marker for the next page, or `None` on the last page.
    pub next_marker: Option<String>,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

/// A key's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyMetadata {
    /// The ID of the account that owns the key.
    pub aws_account_id: String,
    /// The key ID.
    pub key_id: String,
    /// The key's ARN.
    pub arn: String,
    /// When the key was created.
    pub creation_date: SystemTime,
    /// True if the key's state is `Enabled`.
    pub enabled: bool,
    /// The key's description, which may be empty.
    pub description: String,
    /// `Enabled`, `Disabled`, `PendingDeletion` or another AWS key state.
    pub key_state: String,
    /// When the key will be deleted, if its deletion is scheduled.
    pub deletion_date: Option<SystemTime>,
    /// `CUSTOMER`, or `AWS` for a key that the cluster created automatically.
    pub key_manager: String,
    /// The key type, such as `SYMMETRIC_DEFAULT` or `ECC_NIST_P256`.
    pub key_spec: String,
    /// The key usage: `ENCRYPT_DECRYPT`, `SIGN_VERIFY` or `GENERATE_VERIFY_MAC`.
    pub key_usage: String,
    /// The origin of the key material: `AWS_KMS`.
    pub origin: String,
    /// The ID of the key material that is used for encryption.
    pub current_key_material_id: Option<String>,
    /// The algorithms of a signing key. Empty for other keys.
    pub signing_algorithms: Vec<String>,
    /// The algorithms of an HMAC key. Empty for other keys.
    pub mac_algorithms: Vec<String>,
}

impl KeyMetadata {
    pub(super) fn from_proto(key: Option<pb::KeyMetadata>) -> Result<Self, Error> {
        let key = key.ok_or(Error::Incomplete("key_metadata"))?;
        Ok(Self {
            creation_date: time("creation_date", key.creation_date.as_ref())?,
            deletion_date: optional_time(key.deletion_date.as_ref()),
            aws_account_id: key.aws_account_id,
            key_id: key.key_id,
            arn: key.arn,
            enabled: key.enabled,
            description: key.description,
            key_state: key.key_state,
            key_manager: key.key_manager,
            key_spec: key.key_spec,
            key_usage: key.key_usage,
            origin: key.origin,
            current_key_material_id: key.current_key_material_id,
            signing_algorithms: key.signing_algorithms,
            mac_algorithms: key.mac_algorithms,
        })
    }
}

/// A key in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyEntry {
    /// The key ID.
    pub key_id: String,
    /// The key's ARN.
    pub key_arn: String,
}

/// A key that is scheduled for deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledDeletion {
    /// The key's ARN.
    pub key_id: String,
    /// When the key will be deleted.
    pub deletion_date: SystemTime,
    /// The waiting period, in days.
    pub pending_window_in_days: i64,
    /// The log index of the write, or a later index.
    pub applied_index: u64,
}

impl ScheduledDeletion {
    pub(super) fn from_proto(response: pb::ScheduleKeyDeletionResponse) -> Result<Self, Error> {
        Ok(Self {
            deletion_date: time("deletion_date", response.deletion_date.as_ref())?,
            key_id: response.key_id,
            pending_window_in_days: response.pending_window_in_days,
            applied_index: response.applied_index,
        })
    }
}

/// A key alias.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Alias {
    /// The name, including the `alias/` prefix.
    pub alias_name: String,
    /// The alias's ARN.
    pub alias_arn: String,
    /// The ID of the key that the alias refers to.
    pub target_key_id: Option<String>,
    /// When the alias was created.
    pub creation_date: Option<SystemTime>,
    /// When the alias was last associated with a key.
    pub last_updated_date: Option<SystemTime>,
}

impl Alias {
    pub(super) fn from_proto(entry: pb::AliasListEntry) -> Self {
        Self {
            creation_date: optional_time(entry.creation_date.as_ref()),
            last_updated_date: optional_time(entry.last_updated_date.as_ref()),
            alias_name: entry.alias_name,
            alias_arn: entry.alias_arn,
            target_key_id: entry.target_key_id,
        }
    }
}

/// A key's automatic rotation settings.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RotationStatus {
    /// The key's ARN.
    pub key_id: String,
    /// True if automatic rotation is enabled.
    pub key_rotation_enabled: bool,
    /// The number of days between automatic rotations.
    pub rotation_period_in_days: Option<i64>,
    /// When the next automatic rotation is due.
    pub next_rotation_date: Option<SystemTime>,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

impl RotationStatus {
    pub(super) fn from_proto(response: pb::GetKeyRotationStatusResponse) -> Self {
        Self {
            next_rotation_date: optional_time(response.next_rotation_date.as_ref()),
            key_id: response.key_id,
            key_rotation_enabled: response.key_rotation_enabled,
            rotation_period_in_days: response.rotation_period_in_days,
            applied_index: response.applied_index,
        }
    }
}

/// One version of a key's material.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyRotation {
    /// The ID of the key material.
    pub key_material_id: String,
    /// `CURRENT` or `NON_CURRENT`.
    pub key_material_state: Option<String>,
    /// When the rotation took place, or `None` for the initial key material.
    pub rotation_date: Option<SystemTime>,
    /// `AUTOMATIC` or `ON_DEMAND`, or `None` for the initial key material.
    pub rotation_type: Option<String>,
}

impl KeyRotation {
    pub(super) fn from_proto(entry: pb::RotationsListEntry) -> Self {
        Self {
            rotation_date: optional_time(entry.rotation_date.as_ref()),
            key_material_id: entry.key_material_id,
            key_material_state: entry.key_material_state,
            rotation_type: entry.rotation_type,
        }
    }
}

/// The result of an encryption.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Encrypted {
    /// The ciphertext.
    pub ciphertext_blob: Vec<u8>,
    /// The key's ARN.
    pub key_id: String,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

/// The result of a decryption.
#[derive(Debug)]
#[non_exhaustive]
pub struct Decrypted {
    /// The plaintext.
    pub plaintext: SecretValue,
    /// The ARN of the key that encrypted the data.
    pub key_id: String,
    /// The ID of the key material that encrypted the data.
    pub key_material_id: String,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

impl Decrypted {
    pub(super) fn from_proto(mut response: pb::DecryptResponse) -> Self {
        Self {
            plaintext: SecretValue::binary(std::mem::take(&mut response.plaintext)),
            key_id: std::mem::take(&mut response.key_id),
            key_material_id: std::mem::take(&mut response.key_material_id),
            applied_index: response.applied_index,
        }
    }
}

/// The result of a re-encryption.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReEncrypted {
    /// The new ciphertext.
    pub ciphertext_blob: Vec<u8>,
    /// The ARN of the source key.
    pub source_key_id: String,
    /// The ARN of the destination key.
    pub key_id: String,
    /// The ID of the source key material.
    pub source_key_material_id: String,
    /// The ID of the destination key material.
    pub destination_key_material_id: String,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

impl ReEncrypted {
    pub(super) fn from_proto(response: pb::ReEncryptResponse) -> Self {
        Self {
            ciphertext_blob: response.ciphertext_blob,
            source_key_id: response.source_key_id,
            key_id: response.key_id,
            source_key_material_id: response.source_key_material_id,
            destination_key_material_id: response.destination_key_material_id,
            applied_index: response.applied_index,
        }
    }
}

/// A data key in plaintext and encrypted form.
#[derive(Debug)]
#[non_exhaustive]
pub struct DataKey {
    /// The plaintext data key.
    pub plaintext: SecretValue,
    /// The encrypted data key.
    pub ciphertext_blob: Vec<u8>,
    /// The ARN of the key that encrypted the data key.
    pub key_id: String,
    /// The ID of the key material that encrypted the data key.
    pub key_material_id: String,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

impl DataKey {
    pub(super) fn from_proto(mut response: pb::GenerateDataKeyResponse) -> Self {
        Self {
            plaintext: SecretValue::binary(std::mem::take(&mut response.plaintext)),
            ciphertext_blob: std::mem::take(&mut response.ciphertext_blob),
            key_id: std::mem::take(&mut response.key_id),
            key_material_id: std::mem::take(&mut response.key_material_id),
            applied_index: response.applied_index,
        }
    }
}

/// A data key without its plaintext.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SealedDataKey {
    /// The encrypted data key.
    pub ciphertext_blob: Vec<u8>,
    /// The ARN of the key that encrypted the data key.
    pub key_id: String,
    /// The ID of the key material that encrypted the data key.
    pub key_material_id: String,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

/// A newly created grant.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CreatedGrant {
    /// A token that can be used to retire the grant.
    pub grant_token: String,
    /// The grant ID.
    pub grant_id: String,
    /// The log index of the write, or a later index.
    pub applied_index: u64,
}

/// A grant, which allows a principal to use a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Grant {
    /// The key's ARN.
    pub key_id: String,
    /// The grant ID.
    pub grant_id: String,
    /// The grant's name, if it has one.
    pub name: Option<String>,
    /// When the grant was created.
    pub creation_date: Option<SystemTime>,
    /// The principal that receives the permissions.
    pub grantee_principal: String,
    /// The principal that may retire the grant.
    pub retiring_principal: Option<String>,
    /// The allowed operations.
    pub operations: Vec<String>,
    /// Pairs that a request's encryption context must include.
    pub context_subset: Option<BTreeMap<String, String>>,
    /// Pairs that a request's encryption context must match exactly.
    pub context_equals: Option<BTreeMap<String, String>>,
}

impl Grant {
    pub(super) fn from_proto(entry: pb::GrantListEntry) -> Self {
        let constraints = entry.constraints.unwrap_or_default();
        Self {
            creation_date: optional_time(entry.creation_date.as_ref()),
            key_id: entry.key_id,
            grant_id: entry.grant_id,
            name: entry.name,
            grantee_principal: entry.grantee_principal,
            retiring_principal: entry.retiring_principal,
            operations: entry.operations,
            context_subset: constraints.encryption_context_subset.map(|context| context.pairs),
            context_equals: constraints.encryption_context_equals.map(|context| context.pairs),
        }
    }
}
