//! Identifiers of the secret or KMS key specified in a request. Authorization resolves these before any use case runs.

use std::fmt;
use std::sync::Arc;

use state::EncryptionKey;
use types::{AccountId, AliasName, ApiError, ErrorCode, KeyId, Namespace, Region, SecretId, limits};

use super::RequestContext;
use super::authorize::Action;
use super::validate::Constraints;

/// The secret specified in a request.
#[derive(Clone, Debug)]
pub(crate) struct SecretTarget {
    /// The `SecretId` as given in the request.
    pub(crate) given: String,
    /// The secret's name or ARN.
    pub(crate) id: SecretId,
}

impl SecretTarget {
    /// Returns the owning account, if the secret was named by its full ARN.
    pub(crate) fn owner(&self) -> Option<AccountId> {
        match &self.id {
            SecretId::Arn(arn) => arn.account(),
            SecretId::Name(_) | SecretId::Unresolvable => None,
        }
    }
}

/// Parses a request whose only field is a `SecretId`.
pub(crate) fn secret_target(secret_id: Option<String>, namespace: &Namespace) -> Result<SecretTarget, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, secret_id);
    constraints.finish()?;
    target(secret_id, namespace)
}

pub(crate) fn take_secret_id(constraints: &mut Constraints, given: Option<String>) -> String {
    constraints.required("secretId", given, 1..=limits::SECRET_ID_CHARS)
}

/// Parses a `SecretId`.
pub(crate) fn target(given: String, namespace: &Namespace) -> Result<SecretTarget, ApiError> {
    let id = SecretId::parse(&given, namespace).map_err(invalid_name)?;
    Ok(SecretTarget { given, id })
}

pub(crate) fn invalid_name(error: types::names::NameError) -> ApiError {
    ApiError::new(ErrorCode::Validation, error.to_string())
}

/// AWS's alias for the default key.
pub(crate) const DEFAULT_ALIAS: &str = "alias/aws/secretsmanager";

/// The key specified in a request.
#[derive(Debug)]
pub(crate) struct KeyTarget {
    /// The `KeyId` as given in the request.
    pub(crate) given: String,
    /// The key's ID or alias, in the request's region.
    pub(crate) name: KeyName,
    /// The account from the ARN, or the caller's account if there is no ARN.
    pub(crate) account: AccountId,
}

impl KeyTarget {
    /// Returns the account and region in which to look up the key.
    pub(crate) fn namespace(&self, region: &Region) -> Namespace {
        Namespace { account: self.account, region: region.clone() }
    }
}

/// A key identifier.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum KeyName {
    /// From a key ID or key ARN.
    Id(KeyId),
    /// From an alias name or alias ARN.
    Alias(AliasName),
}

pub(crate) fn key_arn(namespace: &Namespace, id: impl fmt::Display) -> String {
    format!("arn:aws:kms:{}:{}:key/{id}", namespace.region, namespace.account)
}

/// Formats an alias ARN. `name` must include the `alias/` prefix.
pub(crate) fn alias_arn(namespace: &Namespace, name: impl fmt::Display) -> String {
    format!("arn:aws:kms:{}:{}:{name}", namespace.region, namespace.account)
}

pub(crate) fn no_alias(namespace: &Namespace, name: impl fmt::Display) -> ApiError {
    not_found(format!("Alias {} is not found.", alias_arn(namespace, name)))
}

pub(crate) fn no_key(namespace: &Namespace, id: impl fmt::Display) -> ApiError {
    not_found(format!("Key '{}' does not exist", key_arn(namespace, id)))
}

/// Returns the error for an operation on the wrong kind of key.
pub(crate) fn wrong_usage(key: &EncryptionKey, action: Action, namespace: &Namespace) -> ApiError {
    let arn = key_arn(namespace, key.id);
    let usage = key.kind.spec().usage();
    let operation = action.name().trim_start_matches("kms:");
    ApiError::new(ErrorCode::InvalidKeyUsage, format!("{arn} key usage is {usage} which is not valid for {operation}."))
}

pub(crate) fn not_found(message: String) -> ApiError {
    ApiError::new(ErrorCode::NotFound, message)
}

/// Resolves a key ID or alias, or fails with `NotFound`.
pub(crate) fn find<'a>(target: &KeyTarget, ctx: &'a RequestContext<'_>) -> Result<&'a Arc<EncryptionKey>, ApiError> {
    // Another account's key is visible only to a request that has been granted access to that account.
    let is_here = target.account == ctx.namespace.account;
    let namespace = || target.namespace(&ctx.namespace.region);
    match &target.name {
        KeyName::Id(id) => {
            let key = ctx.state().encryption_key(id).filter(|key| is_here && key.is_visible_in(&ctx.namespace));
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

/// Returns the default key created at cluster initialization, unless the state has a default alias for this namespace.
/// That key appears under AWS's default alias in every region.
pub(crate) fn unnamed_default<'a>(ctx: &'a RequestContext<'_>) -> Option<&'a Arc<EncryptionKey>> {
    let alias = AliasName::parse(DEFAULT_ALIAS).ok()?;
    if ctx.state().alias(&ctx.namespace, &alias).is_some() {
        return None;
    }
    let key = ctx.state().encryption_key(&ctx.state().cluster()?.default_key)?;
    Some(key).filter(|key| key.is_visible_in(&ctx.namespace))
}
