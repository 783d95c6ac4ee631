//! Request builders for KMS operations.

use proto::keys::v1 as pb;
use types::KeySpec;

use crate::value::SecretValue;

/// A request to create a key.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct CreateKey(pub(super) pb::CreateKeyRequest);

impl CreateKey {
    /// Sets the key type, such as `ECC_NIST_P256`, `RSA_3072` or `HMAC_256`, and the usage that it implies. The default
    /// is `SYMMETRIC_DEFAULT`, an encryption key.
    pub fn key_spec(mut self, key_spec: impl Into<String>) -> Self {
        let key_spec = key_spec.into();
        self.0.key_usage = KeySpec::parse(&key_spec).map(|spec| spec.usage().name().to_owned());
        self.0.key_spec = Some(key_spec);
        self
    }

    /// Sets the key's description.
    pub fn description(mut self, description: impl Into<String>) -> Self {
        self.0.description = Some(description.into());
        self
    }

    /// Sets the key policy, as JSON. The default policy allows access by the account root.
    pub fn policy(mut self, policy: impl Into<String>) -> Self {
        self.0.policy = Some(policy.into());
        self
    }

    /// Allows a policy that would prevent the caller from changing the policy again.
    pub const fn bypass_policy_lockout_safety_check(mut self) -> Self {
        self.0.bypass_policy_lockout_safety_check = true;
        self
    }

    /// Adds a tag.
    pub fn tag(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.0.tags.push(pb::Tag { tag_key: key.into(), tag_value: value.into() });
        self
    }
}

/// A request to encrypt 1 to 4096 bytes.
#[derive(Debug)]
#[must_use]
pub struct Encrypt {
    message: pb::EncryptRequest,
}

impl Encrypt {
    /// Creates a request to encrypt `plaintext` under a key, which is identified by its ID, ARN or alias.
    pub fn new(key_id: impl Into<String>, plaintext: impl Into<SecretValue>) -> Self {
        let mut message = pb::EncryptRequest::default();
        message.key_id = key_id.into();
        let plaintext = plaintext.into();
        message.plaintext = plaintext.expose_bytes().to_vec();
        Self { message }
    }

    /// Adds a key-value pair to the encryption context. The context is not secret, and [`Decrypt`] must supply the same
    /// context.
    pub fn context(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.message.encryption_context.insert(key.into(), value.into());
        self
    }

    pub(super) fn into_message(self) -> pb::EncryptRequest {
        self.message
    }
}

/// A request to decrypt a ciphertext.
#[derive(Clone, Debug)]
#[must_use]
pub struct Decrypt(pub(super) pb::DecryptRequest);

impl Decrypt {
    /// Creates a request. No key ID is needed, because the ciphertext identifies the key.
    pub fn new(ciphertext_blob: impl Into<Vec<u8>>) -> Self {
        Self(pb::DecryptRequest { ciphertext_blob: ciphertext_blob.into(), ..Default::default() })
    }

    /// Adds a pair to the encryption context, which must match the one used with [`Encrypt`].
    pub fn context(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.0.encryption_context.insert(key.into(), value.into());
        self
    }

    /// Requires that the ciphertext was encrypted under this key (ID, ARN or alias).
    pub fn key_id(mut self, key_id: impl Into<String>) -> Self {
        self.0.key_id = Some(key_id.into());
        self
    }
}

/// A request to re-encrypt a ciphertext.
#[derive(Clone, Debug)]
#[must_use]
pub struct ReEncrypt(pub(super) pb::ReEncryptRequest);

impl ReEncrypt {
    /// Creates a request to re-encrypt a ciphertext under the destination key, which is identified by its ID, ARN or
    /// alias.
    pub fn new(ciphertext_blob: impl Into<Vec<u8>>, destination_key_id: impl Into<String>) -> Self {
        Self(pb::ReEncryptRequest {
            ciphertext_blob: ciphertext_blob.into(),
            destination_key_id: destination_key_id.into(),
            ..Default::default()
        })
    }

    /// Adds a pair to the ciphertext's current encryption context.
    pub fn source_context(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.0.source_encryption_context.insert(key.into(), value.into());
        self
    }

    /// Adds a pair to the new encryption context.
    pub fn destination_context(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.0.destination_encryption_context.insert(key.into(), value.into());
        self
    }

    /// Requires that the ciphertext was encrypted under this key (ID, ARN or alias).
    pub fn source_key_id(mut self, key_id: impl Into<String>) -> Self {
        self.0.source_key_id = Some(key_id.into());
        self
    }
}

/// A request to generate a data key.
#[derive(Clone, Debug)]
#[must_use]
pub struct GenerateDataKey(pub(super) pb::GenerateDataKeyRequest);

impl GenerateDataKey {
    /// Creates a request for a data key that is encrypted under `key_id` (ID, ARN or alias). The default length is 256
    /// bits.
    pub fn new(key_id: impl Into<String>) -> Self {
        let key_spec = Some("AES_256".to_owned());
        Self(pb::GenerateDataKeyRequest { key_id: key_id.into(), key_spec, ..Default::default() })
    }

    /// Sets the length as `AES_256` or `AES_128`.
    pub fn key_spec(mut self, key_spec: impl Into<String>) -> Self {
        self.0.key_spec = Some(key_spec.into());
        self.0.number_of_bytes = None;
        self
    }

    /// Sets the length in bytes, from 1 to 1024.
    pub fn number_of_bytes(mut self, number_of_bytes: i64) -> Self {
        self.0.key_spec = None;
        self.0.number_of_bytes = Some(number_of_bytes);
        self
    }

    /// Adds a key-value pair to the encryption context. The context is not secret, and [`Decrypt`] must supply the same
    /// context.
    pub fn context(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.0.encryption_context.insert(key.into(), value.into());
        self
    }

    pub(super) fn without_plaintext(self) -> pb::GenerateDataKeyWithoutPlaintextRequest {
        let pb::GenerateDataKeyRequest { key_id, encryption_context, number_of_bytes, key_spec, grant_tokens, dry_run } =
            self.0;
        pb::GenerateDataKeyWithoutPlaintextRequest {
            key_id,
            encryption_context,
            number_of_bytes,
            key_spec,
            grant_tokens,
            dry_run,
        }
    }
}

/// A request to create a grant.
#[derive(Clone, Debug)]
#[must_use]
pub struct CreateGrant(pub(super) pb::CreateGrantRequest);

impl CreateGrant {
    /// Creates a request that allows a principal, identified by its ARN, to use a key for operations such as `Decrypt`
    /// and `Encrypt`.
    pub fn new<O: Into<String>>(
        key_id: impl Into<String>,
        grantee_principal: impl Into<String>,
        operations: impl IntoIterator<Item = O>,
    ) -> Self {
        Self(pb::CreateGrantRequest {
            key_id: key_id.into(),
            grantee_principal: grantee_principal.into(),
            operations: operations.into_iter().map(Into::into).collect(),
            ..Default::default()
        })
    }

    /// Sets the ARN of the principal that may retire the grant.
    pub fn retiring_principal(mut self, principal: impl Into<String>) -> Self {
        self.0.retiring_principal = Some(principal.into());
        self
    }

    /// Sets the grant's name, which makes the request idempotent: repeating it with the same name does not create a
    /// second grant.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.0.name = Some(name.into());
        self
    }

    /// Adds a pair that the encryption context must include.
    pub fn context_subset(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        let constraints = self.0.constraints.get_or_insert_default();
        constraints.encryption_context_subset.get_or_insert_default().pairs.insert(key.into(), value.into());
        self
    }

    /// Adds a pair to the set that the encryption context must match exactly.
    pub fn context_equals(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        let constraints = self.0.constraints.get_or_insert_default();
        constraints.encryption_context_equals.get_or_insert_default().pairs.insert(key.into(), value.into());
        self
    }
}

/// A request to list a key's grants.
#[derive(Clone, Debug)]
#[must_use]
pub struct ListGrants(pub(super) pb::ListGrantsRequest);

impl ListGrants {
    /// Creates a request for the given key.
    pub fn new(key_id: impl Into<String>) -> Self {
        Self(pb::ListGrantsRequest { key_id: key_id.into(), ..Default::default() })
    }

    /// Lists only the grant with this ID.
    pub fn grant_id(mut self, grant_id: impl Into<String>) -> Self {
        self.0.grant_id = Some(grant_id.into());
        self
    }

    /// Lists only the grants for this grantee.
    pub fn grantee_principal(mut self, principal: impl Into<String>) -> Self {
        self.0.grantee_principal = Some(principal.into());
        self
    }

    /// Continues from the marker returned with the previous page.
    pub fn marker(mut self, marker: impl Into<String>) -> Self {
        self.0.marker = Some(marker.into());
        self
    }
}

impl<T: Into<String>> From<T> for ListGrants {
    fn from(key_id: T) -> Self {
        Self::new(key_id)
    }
}
