//! KMS operations. Checks run in the same order as in AWS: key existence, key state, then everything else.
//!
//! Only `apply` rejects changes to a key, because it owns the key state table; this module translates those rejections
//! into API errors. Whether a key can be used is checked here, after the read barrier, so no node uses a key once
//! `DisableKey` has been acknowledged.

mod aliases;
mod crypto;
pub(crate) mod dependents;
mod grants;
mod lifecycle;
mod list;
mod mac;
pub(crate) mod maintenance;
pub(crate) mod messages;
mod pagination;
pub(crate) mod policies;
mod rotation;
pub(crate) mod shredding;
mod signer;
mod signing;
mod tags;
pub(crate) mod targets;
pub(crate) mod validate;

use std::sync::Arc;

use state::{Applied, EncryptionKey, KeyChange, KeyManager, KeyRefusal, KeyState, SymmetricKey};
use types::{AliasName, ApiError, ErrorCode, KeyId, KeySpec, Namespace, Reason};

use crate::pipeline::authorize::Action;
use crate::pipeline::resource_id::{KeyTarget, alias_arn, find, key_arn, wrong_usage};
use crate::pipeline::{Change, Plan, RequestContext};
use targets::NamesKey;

pub(crate) use aliases::{CreateAlias, DeleteAlias, ListAliases, UpdateAlias};
pub(crate) use crypto::{
    Decrypt, Encrypt, GenerateDataKey, GenerateDataKeyWithoutPlaintext, GenerateRandom, ReEncrypt,
};
pub(crate) use dependents::CountDependentSecrets;
pub(crate) use grants::{CreateGrant, ListGrants, ListRetirableGrants, RetireGrant, RevokeGrant, retired_grant};
pub(crate) use lifecycle::{
    CancelKeyDeletion, CreateKey, DescribeKey, DisableKey, EnableKey, ScheduleKeyDeletion, UpdateKeyDescription,
};
pub(crate) use list::{ListKeyPolicies, ListKeyRotations, ListKeys, ListResourceTags};
pub(crate) use mac::{GenerateMac, VerifyMac};
pub(crate) use policies::{GetKeyPolicy, PutKeyPolicy};
pub(crate) use rotation::{DisableKeyRotation, EnableKeyRotation, GetKeyRotationStatus, RotateKeyOnDemand};
pub(crate) use signer::Signer;
pub(crate) use signing::{GetPublicKey, Sign, Verify};
pub(crate) use tags::{TagKey, UntagKey};

/// The only supported encryption algorithm.
const SYMMETRIC_DEFAULT: &str = "SYMMETRIC_DEFAULT";

/// Resolves a key and checks that it can be used.
///
/// # Errors
/// `NotFound`, `Disabled` or `KmsInvalidState`. `AccessDenied` for service-managed keys, which callers cannot use
/// directly.
fn usable<'a>(
    target: &KeyTarget,
    action: Action,
    ctx: &'a RequestContext<'_>,
) -> Result<&'a Arc<EncryptionKey>, ApiError> {
    let key = find(target, ctx)?;
    check_usable(key, action, ctx)?;
    Ok(key)
}

/// Like [`usable`], but also fails with `InvalidKeyUsage` for a signing or HMAC key.
fn usable_for_encryption<'a>(
    target: &KeyTarget,
    action: Action,
    ctx: &'a RequestContext<'_>,
) -> Result<SymmetricKey<'a>, ApiError> {
    let key = usable(target, action, ctx)?;
    key.as_symmetric().ok_or_else(|| wrong_usage(key, action, &ctx.namespace))
}

/// Like [`usable`], for a key that is already resolved.
fn check_usable(key: &EncryptionKey, action: Action, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    if key.manager == KeyManager::Service {
        return Err(service_key_denied(key.id, action, ctx));
    }
    match key.state {
        KeyState::Enabled => Ok(()),
        KeyState::Disabled => Err(refusal(KeyRefusal::Disabled, key.id, action, ctx)),
        KeyState::PendingDeletion { .. } => Err(refusal(KeyRefusal::PendingDeletion, key.id, action, ctx)),
    }
}

/// Converts a rejected key change into the corresponding AWS error.
fn refusal(rejection: KeyRefusal, key: KeyId, action: Action, ctx: &RequestContext<'_>) -> ApiError {
    let arn = key_arn(&ctx.namespace, key);
    match rejection {
        KeyRefusal::Disabled => {
            ApiError::new(ErrorCode::Disabled, format!("{arn} is disabled.")).with_reason(Reason::KeyDisabled)
        }
        KeyRefusal::PendingDeletion => ApiError::new(ErrorCode::KmsInvalidState, format!("{arn} is pending deletion."))
            .with_reason(Reason::KeyPendingDeletion),
        KeyRefusal::NotPendingDeletion => {
            ApiError::new(ErrorCode::KmsInvalidState, format!("{arn} is not pending deletion."))
        }
        KeyRefusal::OfTheService => service_key_denied(key, action, ctx),
        KeyRefusal::AliasExists => ApiError::new(ErrorCode::AlreadyExists, "An alias with that name already exists"),
        KeyRefusal::AliasReserved => {
            ApiError::new(ErrorCode::InvalidAliasName, "Names that begin with alias/aws/ are reserved for AWS use.")
        }
        KeyRefusal::KeyQuota => limit(
            "The account has reached its quota of keys in this region. An operator can raise it with `conclave cluster \
             set-quota keys-per-region NUMBER`.",
        ),
        KeyRefusal::AliasQuota => limit(
            "The key has reached its quota of aliases. An operator can raise it with `conclave cluster set-quota \
             aliases-per-key NUMBER`.",
        ),
        KeyRefusal::GrantQuota => limit(
            "The key has reached its quota of grants. An operator can raise it with `conclave cluster set-quota \
             grants-per-key NUMBER`.",
        ),
        KeyRefusal::TagQuota => ApiError::new(ErrorCode::Tag, "Too many tags"),
        KeyRefusal::PolicyTooLong => limit("The key policy is too long."),
        KeyRefusal::OnDemandRotationQuota => limit(
            "The key has reached its quota of on-demand rotations. An operator can raise it with `conclave cluster \
             set-quota on-demand-rotations-per-key NUMBER`.",
        ),
        KeyRefusal::MaterialQuota => limit("The key has reached its quota of key material versions."),
        // Grants and aliases report this themselves, which leaves the rotation operations.
        KeyRefusal::WrongUsage => ApiError::new(
            ErrorCode::UnsupportedOperation,
            format!("{arn} is a signing or HMAC key. Only symmetric encryption keys support rotation."),
        ),
        KeyRefusal::KeyringTooLong => ErrorCode::InternalService.into(),
    }
}

/// Converts a rejected change to `target` into an API error.
fn refusal_of(what: KeyRefusal, target: &KeyTarget, action: Action, ctx: &RequestContext<'_>) -> ApiError {
    match find(target, ctx) {
        Ok(key) => refusal(what, key.id, action, ctx),
        Err(error) => error,
    }
}

fn wrong_algorithm(algorithm: &str, spec: KeySpec) -> ApiError {
    ApiError::new(ErrorCode::InvalidKeyUsage, format!("Algorithm {algorithm} is incompatible with key spec {spec}."))
}

/// Fails with `DryRunOperation` if this is a dry run. Call it once all checks have passed.
fn stop_if_dry_run(dry_run: bool) -> Result<(), ApiError> {
    if dry_run { Err(ErrorCode::DryRunOperation.into()) } else { Ok(()) }
}

pub(crate) fn limit(message: &'static str) -> ApiError {
    ApiError::new(ErrorCode::LimitExceeded, message)
}

/// Returns the error for an attempt to change or directly use a service-managed key.
fn service_key_denied(key: KeyId, action: Action, ctx: &RequestContext<'_>) -> ApiError {
    let principal = &ctx.principal;
    let arn = key_arn(&ctx.namespace, key);
    let action = action.name();
    let message = format!(
        "User: {principal} is not authorized to perform: {action} on resource: {arn} because no resource-based policy \
         allows the {action} action"
    );
    ApiError::new(ErrorCode::AccessDenied, message)
}

/// Returns the `KeyMaterialId` used in responses: 64 hexadecimal digits.
fn material_id(key: KeyId, number: u32) -> String {
    use std::fmt::Write as _;
    let mut id = String::with_capacity(64);
    for byte in key.0 {
        write!(id, "{byte:02x}").expect("writing to a String cannot fail");
    }
    write!(id, "{number:032x}").expect("writing to a String cannot fail");
    id
}

pub(crate) fn arn_of(key: KeyId, namespace: &Namespace) -> String {
    key_arn(namespace, key)
}

fn arn_of_alias(name: &AliasName, namespace: &Namespace) -> String {
    alias_arn(namespace, name)
}

fn change<T>(key: &EncryptionKey, change: KeyChange) -> Plan<T> {
    Plan::Propose(state::Command::ChangeKey(state::ChangeKey { key: key.id, change }))
}

impl<R: NamesKey> Change<R> for KeyChange {
    fn plan<T: Default>(self, request: &R, ctx: &RequestContext<'_>) -> Result<Plan<T>, ApiError> {
        Ok(change(find(request.key(), ctx)?, self))
    }

    fn matches(applied: &Applied) -> bool {
        matches!(applied, Applied::KeyChanged { .. })
    }

    fn key_error(rejection: KeyRefusal, action: Action, request: &R, ctx: &RequestContext<'_>) -> ApiError {
        refusal_of(rejection, request.key(), action, ctx)
    }
}
