//! The KMS key that protects a secret, and the KMS actions that an operation on the secret needs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use state::{EncryptionKey, KmsKeyId, Secret, State, Version};
use types::{AliasName, Namespace, SecretArn, StagingLabel};

use super::authorize::Action;
use super::resource_id::DEFAULT_ALIAS;

/// The version ID in the encryption context of a request that only tests access to a key.
pub(crate) const VALIDATION: &str = "RequestToValidateKeyAccess";

/// A KMS action that Secrets Manager performs on behalf of a caller.
pub(crate) struct KeyUse<'a> {
    pub(crate) action: Action,
    pub(crate) key: &'a EncryptionKey,
    /// The encryption context.
    pub(crate) context: BTreeMap<String, String>,
}

/// Returns the KMS actions that `action` on a secret's current value always requires. Used by tools that simulate
/// authorization decisions.
pub(crate) fn key_uses<'a>(action: Action, secret: &Secret, state: &'a State) -> Vec<KeyUse<'a>> {
    let own = key_of(secret, state);
    let of = |action, key: &'a Arc<EncryptionKey>, arn: &SecretArn, version: &str| KeyUse {
        action,
        key,
        context: context(arn, version),
    };
    let current = secret.version_with_label(&StagingLabel::Current).and_then(|current| secret.version(current));
    let decrypt = || {
        let of_current = current.and_then(|entry| decryption_uses(secret, &entry.version, state));
        of_current.unwrap_or_else(|| Vec::from_iter(own.map(|key| of(Action::Decrypt, key, &secret.arn, VALIDATION))))
    };
    let encrypt = own.map(|key| of(Action::GenerateDataKey, key, &secret.arn, VALIDATION));
    match action {
        Action::GetSecretValue => decrypt(),
        Action::PutSecretValue => Vec::from_iter(encrypt),
        Action::RotateSecret => decrypt().into_iter().chain(encrypt).collect(),
        _ => Vec::new(),
    }
}

/// Returns the KMS actions for each other way to read a secret: one list for each key, other than the current value's,
/// that still encrypts a version. A grant can be limited to one version, so a key with grants has a list for each.
pub(crate) fn other_version_key_uses<'a>(secret: &Secret, state: &'a State) -> Vec<Vec<KeyUse<'a>>> {
    let own = key_of(secret, state).map(|key| key.id);
    let encryption = |version: &Version| {
        let wrap = state.used_wrap(secret, version)?;
        let key = state.encryption_key(&wrap.by.key)?.id;
        let has_grants = own.filter(|_| wrap.is_borrowed).iter().chain([&key]).any(|id| state.grant_count(id) > 0);
        Some((key, wrap.is_borrowed, version.sealed_under.clone(), has_grants.then_some(version.part)))
    };
    let current = secret.version_with_label(&StagingLabel::Current).and_then(|current| secret.version(current));
    let mut seen = BTreeSet::from_iter(current.and_then(|entry| encryption(&entry.version)));
    let others = secret.versions.iter().filter(|entry| encryption(&entry.version).is_some_and(|way| seen.insert(way)));
    others.filter_map(|entry| decryption_uses(secret, &entry.version, state)).collect()
}

/// Returns the KMS actions that reading a version requires, or `None` if it has no value.
fn decryption_uses<'a>(secret: &Secret, version: &Version, state: &'a State) -> Option<Vec<KeyUse<'a>>> {
    let wrap = state.used_wrap(secret, version)?;
    let keys = key_of(secret, state).filter(|_| wrap.is_borrowed).into_iter().chain(state.encryption_key(&wrap.by.key));
    let arn = state.sealed_under(secret, version);
    Some(keys.map(|key| KeyUse { action: Action::Decrypt, key, context: context(arn, version.id.as_str()) }).collect())
}

/// Returns the key of a secret or replica, regardless of its key state. Returns `None` if it does not exist.
pub(crate) fn key_of<'a>(secret: &Secret, state: &'a State) -> Option<&'a Arc<EncryptionKey>> {
    match &secret.kms_key_id {
        None => default_key(&secret.namespace, state),
        Some(key) => customer_key(key, state),
    }
}

pub(crate) fn default_key<'a>(namespace: &Namespace, state: &'a State) -> Option<&'a Arc<EncryptionKey>> {
    let named = state.key_of_alias(namespace, &AliasName::parse(DEFAULT_ALIAS).ok()?);
    // The first account has a default key from cluster initialization, which serves all regions.
    let first = || state.encryption_key(&state.cluster()?.default_key).filter(|key| key.is_visible_in(namespace));
    named.or_else(first)
}

/// Resolves a secret's `KmsKeyId` to its key.
pub(crate) fn customer_key<'a>(key: &KmsKeyId, state: &'a State) -> Option<&'a Arc<EncryptionKey>> {
    state.encryption_key(&key.id()?)
}

/// Returns the encryption context to which AWS binds a version's data key. Key policies can test it.
pub(crate) fn context(arn: &SecretArn, version: &str) -> BTreeMap<String, String> {
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    BTreeMap::from([pair("SecretARN", arn.as_str()), pair("SecretVersionId", version)])
}
