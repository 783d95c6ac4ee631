//! The secret or KMS key that a request names. Authorization resolves these before any use case runs.

use std::fmt;
use std::sync::Arc;

use state::EncryptionKey;
use types::{AccountId, AliasName, ApiError, ErrorCode, KeyId, Namespace, Region, SecretId, limits};

use super::RequestContext;
use super::validate::Constraints;

/// The secret that a request names.
#[derive(Debug)]
pub(crate) struct SecretTarget {
    /// The `SecretId` as the caller wrote it.
    pub(crate) given: String,
    /// The secret's name or ARN.
    pub(crate) id: SecretId,
}

impl SecretTarget {
    /// The account that a full ARN names.
    pub(crate) fn owner(&self) -> Option<AccountId> {
        match &self.id {
            SecretId::Arn(arn) => arn.account(),
            SecretId::Name(_) | SecretId::Nowhere => None,
        }
    }
}

/// The secret that a request names, and nothing else.
pub(crate) fn secret_target(secret_id: Option<String>, namespace: &Namespace) -> Result<SecretTarget, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, secret_id);
    constraints.finish()?;
    target(secret_id, namespace)
}

/// Takes the `SecretId` of an input.
pub(crate) fn take_secret_id(constraints: &mut Constraints, given: Option<String>) -> String {
    constraints.required("secretId", given, 1..=limits::SECRET_ID_CHARS)
}

/// The secret that a `SecretId` names.
pub(crate) fn target(given: String, namespace: &Namespace) -> Result<SecretTarget, ApiError> {
    let id = SecretId::parse(&given, namespace).map_err(invalid_name)?;
    Ok(SecretTarget { given, id })
}

pub(crate) fn invalid_name(error: types::names::NameError) -> ApiError {
    ApiError::new(ErrorCode::Validation, error.to_string())
}

/// AWS's name for the default key where the key of a secret is named.
pub(crate) const DEFAULT_ALIAS: &str = "alias/aws/secretsmanager";

/// The key that a request names.
#[derive(Debug)]
pub(crate) struct KeyTarget {
    /// The `KeyId` as the caller wrote it.
    pub(crate) given: String,
    /// The name of the key, in the region of the request.
    pub(crate) name: KeyName,
    /// The account that an ARN names; the caller's own where there is none.
    pub(crate) account: AccountId,
}

impl KeyTarget {
    /// The account and region of the key, if it exists.
    pub(crate) fn namespace(&self, region: &Region) -> Namespace {
        Namespace { account: self.account, region: region.clone() }
    }
}

/// A key by one of its names.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum KeyName {
    /// By id or ARN.
    Id(KeyId),
    /// By alias or the ARN of one.
    Alias(AliasName),
}

/// The ARN of a key.
pub(crate) fn key_arn(namespace: &Namespace, id: impl fmt::Display) -> String {
    format!("arn:aws:kms:{}:{}:key/{id}", namespace.region, namespace.account)
}

/// The ARN of an alias, whose name has `alias/` in front.
pub(crate) fn alias_arn(namespace: &Namespace, name: impl fmt::Display) -> String {
    format!("arn:aws:kms:{}:{}:{name}", namespace.region, namespace.account)
}

/// The refusal for an alias that does not exist.
pub(crate) fn no_alias(namespace: &Namespace, name: impl fmt::Display) -> ApiError {
    not_found(format!("Alias {} is not found.", alias_arn(namespace, name)))
}

/// The refusal for a key that does not exist.
pub(crate) fn no_key(namespace: &Namespace, id: impl fmt::Display) -> ApiError {
    not_found(format!("Key '{}' does not exist", key_arn(namespace, id)))
}

pub(crate) fn not_found(message: String) -> ApiError {
    ApiError::new(ErrorCode::NotFound, message)
}

/// The key that a request names.
///
/// # Errors
/// NotFound.
pub(crate) fn find<'a>(target: &KeyTarget, ctx: &'a RequestContext<'_>) -> Result<&'a Arc<EncryptionKey>, ApiError> {
    // Another account's is there only for a request that was let into that account.
    let is_here = target.account == ctx.namespace.account;
    let namespace = || target.namespace(&ctx.namespace.region);
    match &target.name {
        KeyName::Id(id) => {
            let key = ctx.state().encryption_key(id).filter(|key| is_here && key.is_found_in(&ctx.namespace));
            key.ok_or_else(|| no_key(&namespace(), id))
        }
        KeyName::Alias(name) => {
            let key = is_here.then(|| of_alias(name, ctx)).flatten();
            key.ok_or_else(|| no_alias(&namespace(), name))
        }
    }
}

pub(crate) fn of_alias<'a>(name: &AliasName, ctx: &'a RequestContext<'_>) -> Option<&'a Arc<EncryptionKey>> {
    let named = ctx.state().key_of_alias(&ctx.namespace, name);
    named.or_else(|| unnamed_default(ctx).filter(|_| name.as_str() == DEFAULT_ALIAS))
}

/// The default key that the cluster was started with, where no alias in the state names one. It goes by AWS's alias in
/// every region.
pub(crate) fn unnamed_default<'a>(ctx: &'a RequestContext<'_>) -> Option<&'a Arc<EncryptionKey>> {
    let alias = AliasName::parse(DEFAULT_ALIAS).ok()?;
    if ctx.state().alias(&ctx.namespace, &alias).is_some() {
        return None;
    }
    let key = ctx.state().encryption_key(&ctx.state().cluster()?.default_key)?;
    Some(key).filter(|key| key.is_found_in(&ctx.namespace))
}
