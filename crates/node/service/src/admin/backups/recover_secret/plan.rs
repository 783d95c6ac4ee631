//! Authorizes a recovery against the secret in the backup, and chooses its destination.

use std::sync::Arc;

use state::Secret;
use types::{ApiError, ErrorCode, SecretId, SecretName};

use super::BackupSearchResult;
use super::protection::Protection;
use super::writes::{Destination, Recovery};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::{Action, Decision, also_allowed, authorize, recorded_resource};
use crate::pipeline::resource_id::SecretTarget;
use crate::rotation::rotators::may_read;
use crate::secrets::backup_targets::SavedSecret;
use crate::secrets::decrypt_backup_value;
use crate::secrets::targets::CurrentValue;
use crate::service::administration::ClusterWide;

pub(crate) struct RecoverRequest {
    pub(crate) secret: SecretTarget,
    pub(crate) new_name: Option<SecretName>,
    pub(crate) token: String,
}

/// Authorizes `conclave:ReadBackup`. The audit record names the secret even if the request fails here.
pub(super) fn may_read_backups(
    request: &RecoverRequest,
    ctx: &RequestContext<'_>,
    trace: &mut Option<Decision>,
) -> Result<(), ApiError> {
    let decided = authorize(ctx, Action::ReadBackup, &ClusterWide, trace).map(drop);
    if let Some(decision) = trace {
        decision.resource = recorded_resource(ctx, &CurrentValue::Named(&request.secret));
    }
    decided
}

/// Authorizes the recovery, decrypts the value found in `backup`, and chooses where to store it.
///
/// # Errors
/// AccessDenied, ResourceNotFound, DecryptionFailure; InvalidRequest if the destination is protected differently.
pub(crate) fn plan(
    request: RecoverRequest,
    (backup, seen): (&str, BackupSearchResult),
    ctx: &RequestContext<'_>,
    trace: &mut Option<Decision>,
) -> Result<Recovery, ApiError> {
    may_read_backups(&request, ctx, trace)?;
    let Some(secret) = seen.secret else {
        // As with a normal read, a missing secret is indistinguishable from one that the caller may not access.
        authorize(ctx, Action::GetSecretValue, &CurrentValue::Named(&request.secret), trace)?;
        let message = format!("Secrets Manager can't find the specified secret in {backup}.");
        return Err(ApiError::new(ErrorCode::ResourceNotFound, message));
    };
    let name = request.new_name.as_ref().unwrap_or(&secret.name);
    let existing = existing(&request, name, ctx);
    let is_in_place = existing.is_some_and(|existing| existing.arn == secret.arn);

    let saved = SavedSecret::new(&request.secret.given, secret.clone(), seen.policy.as_ref(), seen.current)?;
    let action = needed_action(&request, &secret, is_in_place, ctx)?;
    let value = decrypt_backup_value(&authorize(ctx, action, &saved, trace)?, ctx)?;

    let protection = Protection::of(&secret, seen.policy.as_ref(), ctx.state());
    let destination = match existing {
        Some(_) if is_in_place => Destination::Original(secret.arn.clone()),
        Some(namesake) => {
            // A mismatch reveals information about the existing secret, so report it only to callers that may write to
            // it.
            also_allowed(ctx, Action::PutSecretValue, &CurrentValue::Found(&namesake.arn))?;
            Destination::namesake(namesake, protection, ctx)?
        }
        None => Destination::new(name, protection, ctx)?,
    };
    if let Some(version) = saved.current() {
        ctx.touch_recovered(&secret.arn, version);
    }
    Ok(Recovery { value, token: request.token, destination })
}

/// Returns the existing secret that receives the value: either the secret specified in the request, or one created by
/// an earlier attempt of the same request.
fn existing<'v>(request: &RecoverRequest, name: &SecretName, ctx: &'v RequestContext<'_>) -> Option<&'v Arc<Secret>> {
    let named = ctx.secret(&request.secret).ok().filter(|_| request.new_name.is_none());
    named.or_else(|| {
        let namesake = ctx.state().find(&ctx.namespace, &SecretId::Name(name.clone()));
        namesake.filter(|secret| secret.create_token.as_str() == request.token)
    })
}

/// Returns the action that the caller must be allowed to perform on the secret in the backup.
///
/// A recovery counts as a read, unless the value is restored to its original secret and the caller cannot read that
/// secret. If the secret still exists, making a copy also requires permission to read the live secret.
fn needed_action(
    request: &RecoverRequest,
    saved: &Secret,
    is_in_place: bool,
    ctx: &RequestContext<'_>,
) -> Result<Action, ApiError> {
    if ctx.state().secret_by_arn(&saved.arn).is_none() {
        return Ok(Action::GetSecretValue);
    }
    let live = SecretTarget { given: request.secret.given.clone(), id: SecretId::Arn(saved.arn.clone()) };
    match may_read(&live, ctx) {
        Ok(()) => Ok(Action::GetSecretValue),
        Err(error) if is_in_place && error.code == ErrorCode::AccessDenied => Ok(Action::PutSecretValue),
        Err(error) => Err(error),
    }
}
