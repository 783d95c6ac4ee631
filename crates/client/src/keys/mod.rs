//! KMS keys, which encrypt secrets and application data, sign messages, or compute MACs.
//!
//! ```no_run
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! use client::keys::{CreateKey, Decrypt, Encrypt};
//!
//! let keys = client::Client::from_env()?.keys();
//! let key = keys.create_key(CreateKey::default().description("Billing app key")).await?;
//! keys.create_alias("alias/billing", &key.key_id).await?;
//! let encrypted = keys.encrypt(Encrypt::new("alias/billing", "hunter2").context("app", "billing")).await?;
//! let decrypted = keys.decrypt(Decrypt::new(encrypted.ciphertext_blob).context("app", "billing")).await?;
//! # let _ = decrypted;
//! # Ok(())
//! # }
//! ```
//!
//! A key is identified by its ID or ARN. Cryptographic operations and [`Keys::describe_key`] also accept an alias name
//! or alias ARN. Writes have no idempotency token, so they are not retried if their outcome is unknown.

mod listings;
mod requests;
mod responses;
mod signing;

use std::sync::Arc;

use proto::keys::v1 as pb;

pub use listings::{ListAliases, ListKeyRotations, ListKeys, ListResourceTags, ListRetirableGrants};
pub use requests::{CreateGrant, CreateKey, Decrypt, Encrypt, GenerateDataKey, ListGrants, ReEncrypt};
pub use responses::{
    Alias, CreatedGrant, DataKey, Decrypted, Encrypted, Grant, KeyEntry, KeyMetadata, KeyRotation, Page, ReEncrypted,
    RotationStatus, ScheduledDeletion, SealedDataKey,
};
pub use signing::{GenerateMac, GeneratedMac, PublicKey, Sign, Signed, Verified, Verify, VerifyMac};

use crate::client::Client;
use crate::error::Error;
use crate::failover::Cluster;
use crate::retry::RetryPolicy;
use crate::value::SecretValue;

/// Client for KMS operations. Clones are cheap and share the connections of the [`Client`].
#[derive(Clone)]
pub struct Keys {
    cluster: Arc<Cluster>,
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Keys")?;
        f.debug_list().entries(self.cluster.addresses()).finish()
    }
}

impl Client {
    /// Returns a client for KMS operations.
    pub fn keys(&self) -> Keys {
        Keys { cluster: self.cluster.clone() }
    }
}

/// Key lifecycle and tags.
impl Keys {
    /// Creates a key.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn create_key(&self, request: CreateKey) -> Result<KeyMetadata, Error> {
        let response = self.cluster.call(RetryPolicy::Never, request.0).await?;
        KeyMetadata::from_proto(response.key_metadata)
    }

    /// Returns a key's metadata.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn describe_key(&self, key_id: impl Into<String>) -> Result<KeyMetadata, Error> {
        let message = pb::DescribeKeyRequest { key_id: key_id.into(), ..Default::default() };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        KeyMetadata::from_proto(response.key_metadata)
    }

    /// Returns the number of secrets and replicas that need a key.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn count_dependent_secrets(&self, key_id: impl Into<String>) -> Result<u64, Error> {
        let message = pb::CountDependentSecretsRequest { key_id: key_id.into() };
        Ok(self.cluster.call(RetryPolicy::Read, message).await?.count)
    }

    /// Returns one page of keys, starting at `marker`.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_keys(&self, marker: Option<String>) -> Result<Page<KeyEntry>, Error> {
        let response = self.cluster.call(RetryPolicy::Read, pb::ListKeysRequest { limit: None, marker }).await?;
        let entry = |pb::KeyListEntry { key_id, key_arn }| KeyEntry { key_id, key_arn };
        Ok(Page {
            entries: response.keys.into_iter().map(entry).collect(),
            next_marker: response.next_marker,
            applied_index: response.applied_index,
        })
    }

    /// Sets a key's description, or clears it if `description` is empty. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn update_key_description(
        &self,
        key_id: impl Into<String>,
        description: impl Into<String>,
    ) -> Result<u64, Error> {
        let message = pb::UpdateKeyDescriptionRequest { key_id: key_id.into(), description: Some(description.into()) };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Enables a disabled key. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn enable_key(&self, key_id: impl Into<String>) -> Result<u64, Error> {
        let message = pb::EnableKeyRequest { key_id: key_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Disables a key. Every request that starts after this call returns sees the key as disabled, on every node.
    /// Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn disable_key(&self, key_id: impl Into<String>) -> Result<u64, Error> {
        let message = pb::DisableKeyRequest { key_id: key_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Schedules a key for deletion after a waiting period of 7 to 30 days (default 30). Data encrypted under the key
    /// is unrecoverable once the key is deleted.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn schedule_key_deletion(
        &self,
        key_id: impl Into<String>,
        pending_window_in_days: Option<i64>,
    ) -> Result<ScheduledDeletion, Error> {
        let message = pb::ScheduleKeyDeletionRequest { key_id: key_id.into(), pending_window_in_days };
        ScheduledDeletion::from_proto(self.cluster.call(RetryPolicy::Never, message).await?)
    }

    /// Cancels a scheduled key deletion and leaves the key disabled. Returns the key's ARN.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn cancel_key_deletion(&self, key_id: impl Into<String>) -> Result<String, Error> {
        let message = pb::CancelKeyDeletionRequest { key_id: key_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.key_id)
    }

    /// Adds tags to a key, overwriting the values of existing ones. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn tag_resource<K: Into<String>, V: Into<String>>(
        &self,
        key_id: impl Into<String>,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Result<u64, Error> {
        let tags = tags.into_iter().map(|(key, value)| pb::Tag { tag_key: key.into(), tag_value: value.into() });
        let message = pb::TagResourceRequest { key_id: key_id.into(), tags: tags.collect() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Removes tags from a key. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn untag_resource<K: Into<String>>(
        &self,
        key_id: impl Into<String>,
        tag_keys: impl IntoIterator<Item = K>,
    ) -> Result<u64, Error> {
        let tag_keys = tag_keys.into_iter().map(Into::into).collect();
        let message = pb::UntagResourceRequest { key_id: key_id.into(), tag_keys };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Returns one page of a key's tags, starting at `marker`.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_resource_tags(
        &self,
        key_id: impl Into<String>,
        marker: Option<String>,
    ) -> Result<Page<(String, String)>, Error> {
        let message = pb::ListResourceTagsRequest { key_id: key_id.into(), limit: None, marker };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(Page {
            entries: response.tags.into_iter().map(|tag| (tag.tag_key, tag.tag_value)).collect(),
            next_marker: response.next_marker,
            applied_index: response.applied_index,
        })
    }
}

/// Aliases.
impl Keys {
    /// Creates an alias (`alias/...`) for a key. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn create_alias(
        &self,
        alias_name: impl Into<String>,
        target_key_id: impl Into<String>,
    ) -> Result<u64, Error> {
        let message = pb::CreateAliasRequest { alias_name: alias_name.into(), target_key_id: target_key_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Points an alias at another key. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn update_alias(
        &self,
        alias_name: impl Into<String>,
        target_key_id: impl Into<String>,
    ) -> Result<u64, Error> {
        let message = pb::UpdateAliasRequest { alias_name: alias_name.into(), target_key_id: target_key_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Deletes an alias without affecting its key. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn delete_alias(&self, alias_name: impl Into<String>) -> Result<u64, Error> {
        let message = pb::DeleteAliasRequest { alias_name: alias_name.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Returns one page of aliases, for one key or for all keys, starting at `marker`.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_aliases(&self, key_id: Option<String>, marker: Option<String>) -> Result<Page<Alias>, Error> {
        let message = pb::ListAliasesRequest { key_id, limit: None, marker };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(Page {
            entries: response.aliases.into_iter().map(Alias::from_proto).collect(),
            next_marker: response.next_marker,
            applied_index: response.applied_index,
        })
    }
}

/// Rotation.
impl Keys {
    /// Enables automatic key rotation with a period of 90 to 2560 days (default 365). Returns the log index of the
    /// write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn enable_key_rotation(
        &self,
        key_id: impl Into<String>,
        rotation_period_in_days: Option<i64>,
    ) -> Result<u64, Error> {
        let message = pb::EnableKeyRotationRequest { key_id: key_id.into(), rotation_period_in_days };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Disables automatic key rotation. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn disable_key_rotation(&self, key_id: impl Into<String>) -> Result<u64, Error> {
        let message = pb::DisableKeyRotationRequest { key_id: key_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Returns whether automatic rotation is enabled for a key, and when the next rotation is due.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn get_key_rotation_status(&self, key_id: impl Into<String>) -> Result<RotationStatus, Error> {
        let message = pb::GetKeyRotationStatusRequest { key_id: key_id.into() };
        Ok(RotationStatus::from_proto(self.cluster.call(RetryPolicy::Read, message).await?))
    }

    /// Rotates a key immediately. Data encrypted under older key material can still be decrypted. Returns the key's
    /// ARN.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn rotate_key_on_demand(&self, key_id: impl Into<String>) -> Result<String, Error> {
        let message = pb::RotateKeyOnDemandRequest { key_id: key_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.key_id)
    }

    /// Returns one page of a key's material versions, including the initial one, starting at `marker`.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_key_rotations(
        &self,
        key_id: impl Into<String>,
        marker: Option<String>,
    ) -> Result<Page<KeyRotation>, Error> {
        let include_key_material = Some("ALL_KEY_MATERIAL".to_owned());
        let message = pb::ListKeyRotationsRequest { key_id: key_id.into(), include_key_material, limit: None, marker };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(Page {
            entries: response.rotations.into_iter().map(KeyRotation::from_proto).collect(),
            next_marker: response.next_marker,
            applied_index: response.applied_index,
        })
    }
}

/// Encryption.
impl Keys {
    /// Encrypts data under a key.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn encrypt(&self, request: Encrypt) -> Result<Encrypted, Error> {
        let response = self.cluster.call(RetryPolicy::Read, request.into_message()).await?;
        let pb::EncryptResponse { ciphertext_blob, key_id, applied_index, .. } = response;
        Ok(Encrypted { ciphertext_blob, key_id, applied_index })
    }

    /// Decrypts a ciphertext.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. Any ciphertext that cannot be decrypted yields
    /// InvalidCiphertextException, without further detail.
    pub async fn decrypt(&self, request: Decrypt) -> Result<Decrypted, Error> {
        Ok(Decrypted::from_proto(self.cluster.call(RetryPolicy::Read, request.0).await?))
    }

    /// Re-encrypts a ciphertext under another key or encryption context. The plaintext never leaves the cluster.
    ///
    /// # Errors
    /// See [`Self::decrypt`].
    pub async fn re_encrypt(&self, request: ReEncrypt) -> Result<ReEncrypted, Error> {
        Ok(ReEncrypted::from_proto(self.cluster.call(RetryPolicy::Read, request.0).await?))
    }

    /// Generates a data key and returns it in plaintext and encrypted form.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn generate_data_key(&self, request: GenerateDataKey) -> Result<DataKey, Error> {
        Ok(DataKey::from_proto(self.cluster.call(RetryPolicy::Read, request.0).await?))
    }

    /// Generates a data key and returns it in encrypted form only.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn generate_data_key_without_plaintext(&self, request: GenerateDataKey) -> Result<SealedDataKey, Error> {
        let message = request.without_plaintext();
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        let pb::GenerateDataKeyWithoutPlaintextResponse { ciphertext_blob, key_id, key_material_id, applied_index } =
            response;
        Ok(SealedDataKey { ciphertext_blob, key_id, key_material_id, applied_index })
    }

    /// Generates 1 to 1024 random bytes.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn generate_random(&self, number_of_bytes: i64) -> Result<SecretValue, Error> {
        let message = pb::GenerateRandomRequest { number_of_bytes: Some(number_of_bytes) };
        let mut response = self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(SecretValue::binary(std::mem::take(&mut response.plaintext)))
    }
}

/// Policies and grants.
impl Keys {
    /// Replaces a key's policy with a JSON document. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn put_key_policy(
        &self,
        key_id: impl Into<String>,
        policy: impl Into<String>,
        bypass_lockout_check: bool,
    ) -> Result<u64, Error> {
        let message = pb::PutKeyPolicyRequest {
            key_id: key_id.into(),
            policy_name: None,
            policy: policy.into(),
            bypass_policy_lockout_safety_check: bypass_lockout_check,
        };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Returns a key's policy.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn get_key_policy(&self, key_id: impl Into<String>) -> Result<String, Error> {
        let message = pb::GetKeyPolicyRequest { key_id: key_id.into(), policy_name: None };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(response.policy)
    }

    /// Lists a key's policy names. There is always exactly one.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_key_policies(&self, key_id: impl Into<String>) -> Result<Vec<String>, Error> {
        let message = pb::ListKeyPoliciesRequest { key_id: key_id.into(), ..Default::default() };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(response.policy_names)
    }

    /// Creates a grant, which allows a principal to use a key.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn create_grant(&self, request: CreateGrant) -> Result<CreatedGrant, Error> {
        let response = self.cluster.call(RetryPolicy::Never, request.0).await?;
        let pb::CreateGrantResponse { grant_token, grant_id, applied_index } = response;
        Ok(CreatedGrant { grant_token, grant_id, applied_index })
    }

    /// Returns one page of a key's grants.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_grants(&self, request: impl Into<ListGrants>) -> Result<Page<Grant>, Error> {
        let response = self.cluster.call(RetryPolicy::Read, request.into().0).await?;
        Ok(Page {
            entries: response.grants.into_iter().map(Grant::from_proto).collect(),
            next_marker: response.next_marker,
            applied_index: response.applied_index,
        })
    }

    /// Returns one page of the grants that a principal may retire, starting at `marker`.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_retirable_grants(
        &self,
        retiring_principal: impl Into<String>,
        marker: Option<String>,
    ) -> Result<Page<Grant>, Error> {
        let message =
            pb::ListRetirableGrantsRequest { limit: None, marker, retiring_principal: retiring_principal.into() };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(Page {
            entries: response.grants.into_iter().map(Grant::from_proto).collect(),
            next_marker: response.next_marker,
            applied_index: response.applied_index,
        })
    }

    /// Revokes a grant. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn revoke_grant(&self, key_id: impl Into<String>, grant_id: impl Into<String>) -> Result<u64, Error> {
        let message = pb::RevokeGrantRequest { key_id: key_id.into(), grant_id: grant_id.into(), dry_run: false };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }

    /// Retires a grant by its token. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn retire_grant(&self, grant_token: impl Into<String>) -> Result<u64, Error> {
        self.retire(pb::RetireGrantRequest { grant_token: Some(grant_token.into()), ..Default::default() }).await
    }

    /// Retires a grant by key ARN and grant ID. Returns the log index of the write.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn retire_grant_of(&self, key_id: impl Into<String>, grant_id: impl Into<String>) -> Result<u64, Error> {
        let key_id = Some(key_id.into());
        let grant_id = Some(grant_id.into());
        self.retire(pb::RetireGrantRequest { key_id, grant_id, ..Default::default() }).await
    }

    async fn retire(&self, message: pb::RetireGrantRequest) -> Result<u64, Error> {
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.applied_index)
    }
}
