//! Authorization of watches: what a watcher may see in a given state.

use std::sync::Arc;

use state::{Secret, SecretUid};
use types::{ApiError, ErrorCode, Namespace, Principal, SecretArn, SecretId};

use super::request::WatchRequest;
use crate::pipeline::authorize::{Action, Object, authorize, must_be_allowed};
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::resource_id::SecretTarget;
use crate::pipeline::{Pipeline, RequestContext};
use crate::secrets::validate::{DescribeSecretRequest, GetSecretValueRequest};
use crate::secrets::{authorize_delegated_use, key_of_current, keys_unchanged_since};

/// What a watcher may see of a secret.
pub(super) enum SecretVisibility {
    /// The secret does not exist.
    Missing,
    /// The watcher may not describe it.
    Denied(Arc<Secret>),
    /// The secret is scheduled for deletion, so it is reported as gone.
    Scheduled(Arc<Secret>),
    /// The secret exists and is visible.
    Shown {
        secret: Arc<Secret>,
        /// Whether the watcher may read its current value.
        is_readable: bool,
    },
}

/// Builds the watcher's request context for a state. The caller is authenticated again each time, because its session,
/// access key or certificate may have expired or been revoked.
///
/// # Errors
/// Authentication errors, or ServiceUnavailable if the node is being sealed.
pub(super) fn view_of<'a, R: Replicated>(
    pipeline: &'a Pipeline<R>,
    caller: &'a Caller,
    published: Arc<consensus::Published>,
) -> Result<RequestContext<'a>, ApiError> {
    if (pipeline.is_sealed)() {
        return Err(ApiError::SEALED);
    }
    let authenticated =
        pipeline.authenticator.authenticate(&caller.credential, &published.state, pipeline.clock.latest())?;
    let first = || published.state.cluster().map(|cluster| cluster.account);
    let account = authenticated.principal.account().or_else(first).ok_or(ErrorCode::ServiceUnavailable)?;
    let namespace = Namespace { account, region: caller.region.clone() };
    let mut ctx = pipeline.system_view(caller, published, namespace);
    (ctx.principal, ctx.session) = (authenticated.principal, authenticated.session);
    Ok(ctx)
}

/// Fails with AccessDenied if the request has prefixes and the caller may not list secrets.
pub(super) fn require_list_permission(request: &WatchRequest, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    if request.prefixes.is_empty() {
        return Ok(());
    }
    must_be_allowed(ctx, Action::ListSecrets, &Object::Any, None).map(drop)
}

/// Returns whether the caller may describe a secret that it specified. This is decided before checking whether the
/// secret exists.
pub(super) fn may_describe(target: &DescribeSecretRequest, ctx: &RequestContext<'_>) -> bool {
    let cross_account = ctx.cross_account(Action::DescribeSecret, target);
    authorize(cross_account.as_ref().unwrap_or(ctx), Action::DescribeSecret, target, &mut None).is_ok()
}

/// Determines what the watcher may see of a secret.
pub(super) fn visibility_of(request: &WatchRequest, uid: SecretUid, ctx: &RequestContext<'_>) -> SecretVisibility {
    let Some(secret) = ctx.state().secret(uid).filter(|secret| request.matches_secret(secret, &ctx.namespace)).cloned()
    else {
        return SecretVisibility::Missing;
    };
    let target = DescribeSecretRequest { secret: target(&secret.arn) };
    let cross_account = ctx.cross_account(Action::DescribeSecret, &target);
    let here = cross_account.as_ref().unwrap_or(ctx);
    // If the caller is denied access to another account's secret, the lookup runs in the caller's own account and finds
    // nothing.
    let is_allowed = authorize(here, Action::DescribeSecret, &target, &mut None).is_ok();
    if !is_allowed || here.secret(&target.secret).is_err() {
        return SecretVisibility::Denied(secret);
    }
    if secret.is_scheduled_for_deletion() {
        return SecretVisibility::Scheduled(secret);
    }
    let is_readable = may_read(&secret, ctx);
    SecretVisibility::Shown { secret, is_readable }
}

fn may_read(secret: &Arc<Secret>, ctx: &RequestContext<'_>) -> bool {
    if !key_of_current(secret, ctx.state()).is_some_and(|key| key.is_enabled()) {
        return false;
    }
    let request = GetSecretValueRequest { secret: target(&secret.arn), version_id: None, version_stage: None };
    let cross_account = ctx.cross_account(Action::GetSecretValue, &request);
    let here = cross_account.as_ref().unwrap_or(ctx);
    authorize_delegated_use(Action::GetSecretValue, &request, Some(secret.as_ref()), here).is_ok()
}

/// Returns whether everything that determines the watcher's access to a secret is unchanged since a log index.
pub(super) fn has_same_access(secret: &Arc<Secret>, ctx: &RequestContext<'_>, since: u64) -> bool {
    has_same_principal(&ctx.principal, ctx, since)
        && ctx.state().access_unchanged_since(secret, &ctx.principal, since)
        && keys_unchanged_since(secret, ctx.state(), since)
}

/// Returns whether a KMS grant could allow reading the secret's current value.
pub(super) fn may_have_grant(secret: &Secret, ctx: &RequestContext<'_>) -> bool {
    key_of_current(secret, ctx.state()).is_some_and(|key| ctx.state().grant_count(&key.id) > 0)
}

fn has_same_principal(principal: &Principal, ctx: &RequestContext<'_>, since: u64) -> bool {
    !ctx.session_depends_on_tags() && ctx.state().principal_unchanged_since(principal, since)
}

pub(super) fn target(arn: &SecretArn) -> SecretTarget {
    SecretTarget { given: arn.as_str().to_owned(), id: SecretId::Arn(arn.clone()) }
}
