//! Envelope encryption of secret values: encrypts them before they are proposed, and decrypts them after the request is
//! authorized.
//!
//! Each version has its own data key, wrapped by the newest material of a KMS key. A command carries the ciphertext,
//! and a fingerprint that lets `apply` recognize two requests with the same value.

use std::sync::Arc;

use api::Value;
use key_service::{Barrier, DataKey, DecryptionError, IdempotencyKey, KeyMaterial, secret_context};
use state::{
    Cluster, EncryptionKey, KeyRefusal, KeyState, KeyVersion, RegionWrap, RegionWraps, SealedValue, State, SymmetricKey,
};
use types::{
    ApiError, ErrorCode, KeyId, Namespace, Plaintext, Reason, Region, SecretArn, SecretName, ValueKind, VersionId,
    limits,
};

use super::key_cache::KeyCache;

const CANNOT_ENCRYPT: &str = "Secrets Manager can't encrypt the protected secret text using the provided KMS key.";
const CANNOT_DECRYPT: &str = "Secrets Manager can't decrypt the protected secret text using the provided KMS key.";

/// Encrypts and decrypts values, and caches the unwrapped keys that it needs.
pub(crate) struct Vault {
    barrier: Arc<Barrier>,
    materials: KeyCache<(KeyId, u32), KeyMaterial>,
    idempotency: KeyCache<(), IdempotencyKey>,
}

/// The version that a value belongs to.
pub(crate) struct VersionRef<'a> {
    pub(crate) namespace: &'a Namespace,
    pub(crate) name: &'a SecretName,
    pub(crate) arn: &'a SecretArn,
    pub(crate) version: &'a VersionId,
}

/// The KMS keys that a new version is encrypted under.
pub(crate) struct SealingKeys<'a> {
    /// The secret's own key.
    pub(crate) own: SymmetricKey<'a>,
    /// The keys of its replicas, one per region.
    pub(crate) replicas: Vec<(Region, SymmetricKey<'a>)>,
}

/// A wrapped data key, as stored in the state.
#[derive(Clone, Copy)]
pub(crate) struct WrappedDataKey<'a> {
    /// The ARN that the ciphertext is bound to.
    pub(crate) arn: &'a SecretArn,
    pub(crate) version: &'a VersionId,
    pub(crate) by: KeyVersion,
    pub(crate) wrapped_key: &'a [u8],
}

/// Why a data key, or the key material that wraps it, could not be unwrapped.
#[derive(Clone, Copy, Debug)]
pub(crate) enum UnwrapError {
    /// The KMS key is missing or not enabled.
    Unusable,
    /// The key material is corrupt.
    Material(DecryptionError),
    /// The data key is corrupt.
    DataKey(DecryptionError),
}

impl UnwrapError {
    /// Logs corruption. An unusable key is not corruption and is not logged.
    pub(crate) fn log(&self, KeyVersion { key, material }: KeyVersion) {
        match self {
            Self::Unusable => {}
            Self::Material(error) => tracing::error!(?error, %key, material, "failed to decrypt key material"),
            Self::DataKey(error) => tracing::error!(?error, %key, material, "failed to unwrap a data key"),
        }
    }
}

impl Vault {
    pub(crate) fn new(barrier: Arc<Barrier>) -> Self {
        Self { barrier, materials: KeyCache::new(limits::CACHED_KEY_MATERIAL), idempotency: KeyCache::new(1) }
    }

    /// Encrypts a new version's value, and also wraps its data key for each replica whose key is usable.
    ///
    /// # Errors
    /// EncryptionFailure if the secret's key is unusable, and ServiceUnavailable until the cluster has its keys.
    pub(crate) fn seal(
        &self,
        state: &State,
        keys: &SealingKeys<'_>,
        of: &VersionRef<'_>,
        value: &SecretValue,
    ) -> Result<SealedValue, ApiError> {
        let cluster = state.cluster().ok_or(ErrorCode::ServiceUnavailable)?;
        let (newest, material) =
            self.newest_usable_material(keys.own).ok_or_else(|| cannot_encrypt(Some(&*keys.own)))?;
        let context = secret_context(of.arn, of.version);
        let (data_key, wrapped_key) = material.generate_data_key(&context);
        let wraps = keys.replicas.iter().filter_map(|(region, key)| {
            let (number, material) = self.newest_usable_material(*key)?;
            let by = KeyVersion { key: key.id, material: number };
            let wrapped_key = material.wrap_data_key(&data_key, &context).into();
            Some(RegionWrap { region: region.clone(), by, wrapped_key })
        });
        let ciphertext = data_key.encrypt_value(of.arn, of.version, value.kind(), value.plaintext());
        let fingerprint = self.idempotency_key(cluster)?.fingerprint(
            of.namespace,
            of.name,
            of.version,
            value.kind(),
            value.plaintext(),
        );
        Ok(SealedValue {
            kind: value.kind(),
            key: keys.own.id,
            material: newest,
            ciphertexts: state::Ciphertexts::new(&wrapped_key, &ciphertext),
            replica_wraps: RegionWraps::new(wraps.collect()).ok_or(ErrorCode::InternalService)?,
            fingerprint,
        })
    }

    /// Decrypts a version's value using one of its wrapped data keys. Fails with DecryptionFailure.
    pub(crate) fn open(
        &self,
        state: &State,
        wrapped: &WrappedDataKey<'_>,
        kind: ValueKind,
        ciphertext: &[u8],
    ) -> Result<SecretValue, ApiError> {
        let opened = self.data_key(state, wrapped).map_err(|unopened| {
            unopened.log(wrapped.by);
            cannot_decrypt(state.encryption_key(&wrapped.by.key).map(Arc::as_ref))
        })?;
        opened
            .decrypt_value(wrapped.arn, wrapped.version, kind, ciphertext)
            .map(|bytes| SecretValue::new(kind, bytes))
            .map_err(|error| {
                let KeyVersion { key, material } = wrapped.by;
                tracing::error!(?error, %key, material, "failed to decrypt a secret value");
                cannot_decrypt(None)
            })
    }

    /// Rewraps a version's data key under the newest material of `to`, which may be its current key.
    ///
    /// # Errors
    /// [`UnwrapError`] if the data key cannot be unwrapped or `to` is unusable.
    pub(crate) fn rewrap(
        &self,
        state: &State,
        wrapped: &WrappedDataKey<'_>,
        to: SymmetricKey<'_>,
    ) -> Result<Arc<[u8]>, UnwrapError> {
        let data_key = self.data_key(state, wrapped)?;
        let material = self.cached_material(to, to.newest_material())?;
        Ok(material.wrap_data_key(&data_key, &secret_context(wrapped.arn, wrapped.version)).into())
    }

    /// Returns the number and the material of a key's newest version, or `None` if the key is unusable.
    pub(crate) fn newest_usable_material(&self, key: SymmetricKey<'_>) -> Option<(u32, Arc<KeyMaterial>)> {
        let newest = key.newest_material();
        Some((newest, self.material(key, newest)?))
    }

    /// Returns an enabled key's material by its 1-based number, or `None` if it is missing or cannot be decrypted.
    ///
    /// # Correctness
    /// Material may remain cached after its key is disabled. Whether it may be used is decided by the caller's state
    /// snapshot, not by the cache.
    pub(crate) fn material(&self, key: SymmetricKey<'_>, number: u32) -> Option<Arc<KeyMaterial>> {
        let by = KeyVersion { key: key.id, material: number };
        self.cached_material(key, number).inspect_err(|unopened| unopened.log(by)).ok()
    }

    /// Evicts the cached material of keys that are no longer usable.
    pub(crate) fn evict_unusable(&self, state: &State) {
        self.materials.retain(|(key, _), _| state.encryption_key(key).is_some_and(|key| key.is_enabled()));
    }

    fn cached_material(&self, key: SymmetricKey<'_>, number: u32) -> Result<Arc<KeyMaterial>, UnwrapError> {
        let sealed = key.material_version(number).filter(|_| key.is_enabled()).ok_or(UnwrapError::Unusable)?;
        let open = || KeyMaterial::open(&self.barrier, key.account, key.id, number, sealed);
        self.materials.get_or_open(&(key.id, number), key.changed_at, open).map_err(UnwrapError::Material)
    }

    /// Unwraps a version's data key.
    fn data_key(&self, state: &State, wrapped: &WrappedDataKey<'_>) -> Result<DataKey, UnwrapError> {
        let KeyVersion { key, material } = wrapped.by;
        let material = self.cached_material(state.symmetric_key(&key).ok_or(UnwrapError::Unusable)?, material)?;
        let context = secret_context(wrapped.arn, wrapped.version);
        material.unwrap_data_key(wrapped.wrapped_key, &context).map_err(UnwrapError::DataKey)
    }

    fn idempotency_key(&self, cluster: &Cluster) -> Result<Arc<IdempotencyKey>, ApiError> {
        // The key is written once, by the cluster's first command.
        let written_at = 0;
        let open = || IdempotencyKey::open(&self.barrier, &cluster.idempotency_key);
        self.idempotency.get_or_open(&(), written_at, open).map_err(|error| {
            tracing::error!(%error, "failed to decrypt the idempotency key");
            ErrorCode::InternalService.into()
        })
    }
}

/// Returns EncryptionFailure. AWS's message is the same for every cause, so the reason reports the state of `key`.
pub(crate) fn cannot_encrypt(key: Option<&EncryptionKey>) -> ApiError {
    with_key_state(ApiError::new(ErrorCode::EncryptionFailure, CANNOT_ENCRYPT), key)
}

/// Like [`cannot_encrypt`], for DecryptionFailure.
pub(crate) fn cannot_decrypt(key: Option<&EncryptionKey>) -> ApiError {
    with_key_state(ApiError::new(ErrorCode::DecryptionFailure, CANNOT_DECRYPT), key)
}

/// Returns the error for a value that `apply` rejected because of its key.
pub(crate) fn encryption_refused(refusal: KeyRefusal) -> ApiError {
    let error = cannot_encrypt(None);
    match refusal {
        KeyRefusal::Disabled => error.with_reason(Reason::KeyDisabled),
        KeyRefusal::PendingDeletion => error.with_reason(Reason::KeyPendingDeletion),
        _ => error,
    }
}

fn with_key_state(error: ApiError, key: Option<&EncryptionKey>) -> ApiError {
    match key.map(|key| &key.state) {
        Some(KeyState::Disabled) => error.with_reason(Reason::KeyDisabled),
        Some(KeyState::PendingDeletion { .. }) => error.with_reason(Reason::KeyPendingDeletion),
        Some(KeyState::Enabled) | None => error,
    }
}

/// A decrypted secret value to return to the caller.
#[derive(Debug)]
pub enum SecretValue {
    /// `SecretString`, in UTF-8.
    String(Plaintext),
    Binary(Plaintext),
}

impl SecretValue {
    pub const fn new(kind: ValueKind, bytes: Plaintext) -> Self {
        match kind {
            ValueKind::String => Self::String(bytes),
            ValueKind::Binary => Self::Binary(bytes),
        }
    }

    pub const fn kind(&self) -> ValueKind {
        match self {
            Self::String(_) => ValueKind::String,
            Self::Binary(_) => ValueKind::Binary,
        }
    }

    pub(crate) fn string(&self) -> Value<'_> {
        match self {
            Self::String(text) => Value::SecretText(text),
            Self::Binary(_) => Value::Absent,
        }
    }

    pub(crate) fn binary(&self) -> Value<'_> {
        match self {
            Self::String(_) => Value::Absent,
            Self::Binary(bytes) => Value::SecretBlob(bytes),
        }
    }

    pub fn into_plaintext(self) -> Plaintext {
        match self {
            Self::String(bytes) | Self::Binary(bytes) => bytes,
        }
    }

    pub const fn plaintext(&self) -> &Plaintext {
        match self {
            Self::String(bytes) | Self::Binary(bytes) => bytes,
        }
    }
}
