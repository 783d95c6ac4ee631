//! KMS permission checks for secrets. A caller needs permission on the key to read or write a value, or to let the
//! cluster use a value on its behalf.
//!
//! The cluster rotates secrets under its own identity, without evaluating any policy. The caller that configures the
//! rotation is therefore checked instead, against both the secret and its key ([`authorize_delegated_use`]). A
//! user-supplied rotation function makes requests with its own credentials, like any other client.

use std::sync::Arc;

use state::{EncryptionKey, KeyVersion, SealedValue, Secret, State, SymmetricKey, Version, VersionWrap};
use types::{ApiError, ErrorCode, KeyId, SecretArn, StagingLabel, VersionId};

use super::backup_targets::SavedSecret;
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::{Action, Authorized, Target, authorize, may_use_key};
use crate::pipeline::encryption::{SealingKeys, SecretValue, VersionRef, WrappedDataKey, cannot_decrypt};
use crate::pipeline::secret_keys::{VALIDATION, context, customer_key, key_of};

const KEY_DESTROYED: &str = "The encryption key for that value was destroyed and cannot be recovered from a backup.";

/// Encrypts a new version's value, provided that the caller may generate data keys under the secret's key. Access to
/// the replicas' keys was checked when the replicas were created.
///
/// # Errors
/// AccessDenied, or EncryptionFailure if the key is unusable.
pub(super) fn seal(
    keys: &SealingKeys<'_>,
    of: &VersionRef<'_>,
    value: &SecretValue,
    ctx: &RequestContext<'_>,
) -> Result<SealedValue, ApiError> {
    may_encrypt(&keys.own, of.arn, of.version, ctx)?;
    ctx.vault.seal(ctx.state(), keys, of, value)
}

/// Decrypts a version's value, if it has one, provided that the caller may use its key.
///
/// # Errors
/// AccessDenied, DecryptionFailure.
pub(super) fn open(
    secret: &Secret,
    version: &Version,
    ctx: &RequestContext<'_>,
) -> Result<Option<SecretValue>, ApiError> {
    may_decrypt_version(secret, version, ctx)?;
    open_for_comparison(secret, version, ctx)
}

/// Like [`open`], without checking the caller's permissions. The value must not leave the node.
pub(crate) fn open_for_comparison(
    secret: &Secret,
    version: &Version,
    ctx: &RequestContext<'_>,
) -> Result<Option<SecretValue>, ApiError> {
    let Some(sealed) = &version.value else { return Ok(None) };
    let Some(wrap) = ctx.state().used_wrap(secret, version) else { return Ok(None) };
    let arn = ctx.state().sealed_under(secret, version);
    let wrapped = WrappedDataKey { arn, version: &version.id, by: wrap.by, wrapped_key: wrap.wrapped_key };
    ctx.vault.open(ctx.state(), &wrapped, sealed.kind, sealed.ciphertexts.value()).map(Some)
}

/// Decrypts a secret's current value from a backup, provided that the caller may also use its key.
///
/// # Errors
/// InvalidRequest if there is no value, AccessDenied, DecryptionFailure.
pub(crate) fn decrypt_backup_value(
    saved: &Authorized<'_, SavedSecret>,
    ctx: &RequestContext<'_>,
) -> Result<SecretValue, ApiError> {
    let no_value = || ApiError::new(ErrorCode::InvalidRequest, "The secret had no value at that time.");
    let secret = saved.secret();
    let version = saved.current().ok_or_else(no_value)?;
    let sealed = version.value.as_ref().ok_or_else(no_value)?;
    if ctx.state().encryption_key(&sealed.key).is_none() {
        return Err(ApiError::new(ErrorCode::DecryptionFailure, KEY_DESTROYED));
    }
    let arn = version.sealed_under.as_ref().unwrap_or(&secret.arn);
    may_decrypt(sealed.key, arn, &version.id, ctx)?;
    let by = sealed.wrapped_by();
    let wrapped = WrappedDataKey { arn, version: &version.id, by, wrapped_key: sealed.ciphertexts.wrapped_key() };
    ctx.vault.open(ctx.state(), &wrapped, sealed.kind, sealed.ciphertexts.value())
}

/// Checks that the caller may let a rotator, or any other cluster service, use a secret's current value. This requires
/// both the action on the secret and permission to use the key.
///
/// A nonexistent secret has no key to check. A secret without a value is checked against its configured key, if that
/// key exists.
///
/// # Errors
/// AccessDenied, or DecryptionFailure for a replica whose own key is unusable.
pub(crate) fn authorize_delegated_use<T: Target>(
    action: Action,
    request: &T,
    secret: Option<&Secret>,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    authorize(ctx, action, request, &mut None)?;
    let Some(secret) = secret else { return Ok(()) };
    match secret.version_with_label(&StagingLabel::Current).and_then(|current| secret.version(current)) {
        Some(entry) if entry.version.value.is_some() => may_decrypt_version(secret, &entry.version, ctx),
        _ => match key_of(secret, ctx.state()) {
            Some(key) => may_use_key(ctx, Action::Decrypt, key, || context(&secret.arn, VALIDATION)),
            None => Ok(()),
        },
    }
}

/// Returns the key that decrypts a secret's current value, if there is one.
pub(crate) fn key_of_current<'a>(secret: &Secret, state: &'a State) -> Option<&'a Arc<EncryptionKey>> {
    let current = secret.version_with_label(&StagingLabel::Current).and_then(|current| secret.version(current))?;
    let wrap = state.used_wrap(secret, &current.version)?;
    state.encryption_key(&wrap.by.key)
}

/// Returns whether the keys that control access to a secret's current value are unchanged since log index `since`. New
/// grants are not detected, because creating one does not modify the key.
pub(crate) fn keys_unchanged_since(secret: &Secret, state: &State, since: u64) -> bool {
    let is_same = |key: &Arc<EncryptionKey>| key.changed_at.max(key.tagged_at) <= since;
    // A replica may decrypt its value with the primary's key, but access to its own key is still required.
    let own = secret.kms_key_id.as_ref().and_then(|key| customer_key(key, state));
    secret.key_changed_at <= since && own.is_none_or(is_same) && key_of_current(secret, state).is_none_or(is_same)
}

/// Checks that the caller may use the key that decrypts a version. If that is the primary's key, the caller also needs
/// access to the replica's configured key.
pub(super) fn may_decrypt_version(
    secret: &Secret,
    version: &Version,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    let Some(wrap) = ctx.state().used_wrap(secret, version) else { return Ok(()) };
    let arn = ctx.state().sealed_under(secret, version);
    if wrap.is_borrowed {
        may_use_own_key(secret, arn, &version.id, ctx)?;
    }
    may_decrypt(wrap.by.key, arn, &version.id, ctx)
}

/// Checks that the caller may generate a data key for a version. Fails with AccessDenied otherwise.
pub(crate) fn may_encrypt(
    key: &EncryptionKey,
    arn: &SecretArn,
    version: &VersionId,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    may_use_key(ctx, Action::GenerateDataKey, key, || context(arn, version.as_str()))
}

/// Rewraps a version's data key under `key`, or returns `None` if the version has no value. The wrapped key is left
/// unchanged if it already uses the key's newest material, and is omitted if it cannot be unwrapped.
pub(super) fn rewrap_version(
    secret: &Secret,
    version: &Version,
    key: SymmetricKey<'_>,
    ctx: &RequestContext<'_>,
) -> Option<VersionWrap> {
    let state = ctx.state();
    let value = version.value.as_ref()?;
    let from = value.wrapped_by();
    let arn = state.sealed_under(secret, version);
    let wrapped = WrappedDataKey { arn, version: &version.id, by: from, wrapped_key: value.ciphertexts.wrapped_key() };
    let wrapped_key = match from == newest_key_version(key) {
        true => Some(wrapped.wrapped_key.into()),
        false => ctx.vault.rewrap(state, &wrapped, key).inspect_err(|unopened| unopened.log(from)).ok(),
    };
    Some(VersionWrap { version: version.id.clone(), from, wrapped_key })
}

pub(super) fn newest_key_version(key: SymmetricKey<'_>) -> KeyVersion {
    KeyVersion { key: key.id, material: key.newest_material() }
}

/// Checks that the caller may encrypt a secret under `key`, and fails with AccessDenied otherwise. As on AWS, both
/// GenerateDataKey and Decrypt are checked up front, with a placeholder version ID.
pub(super) fn authorize_key_assignment(
    key: &EncryptionKey,
    arn: &SecretArn,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    for action in [Action::GenerateDataKey, Action::Decrypt] {
        may_use_key(ctx, action, key, || context(arn, VALIDATION))?;
    }
    Ok(())
}

/// Checks that the caller may decrypt a version's data key, and fails with AccessDenied otherwise. A deleted key passes
/// this check; decryption itself then reports the failure.
pub(crate) fn may_decrypt(
    key: KeyId,
    arn: &SecretArn,
    version: &VersionId,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    let Some(key) = ctx.state().encryption_key(&key) else { return Ok(()) };
    may_use_key(ctx, Action::Decrypt, key, || context(arn, version.as_str()))
}

/// Checks that the caller may decrypt with the secret's configured key. This prevents bypassing that key by decrypting
/// a value through another region's wrapped key.
///
/// # Errors
/// AccessDenied, DecryptionFailure.
pub(super) fn may_use_own_key(
    secret: &Secret,
    arn: &SecretArn,
    version: &VersionId,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    let Some(key) = &secret.kms_key_id else { return Ok(()) };
    match customer_key(key, ctx.state()) {
        Some(key) if key.is_enabled() => may_decrypt(key.id, arn, version, ctx),
        key => Err(cannot_decrypt(key.map(Arc::as_ref))),
    }
}
