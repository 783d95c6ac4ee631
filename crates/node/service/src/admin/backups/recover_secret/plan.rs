//! Chooses the source and the destination of a recovery, and authorizes it against the source.

use std::sync::Arc;

use state::{Current, Secret, Version};
use types::{ApiError, ErrorCode, SecretId, SecretName, Timestamp};

use super::BackupSearchResult;
use super::differences::{RecoveryDifference, Settings};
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
    pub(crate) at: Timestamp,
}

/// The last backup before the requested time: its name, and what it holds of the secret.
pub(crate) type Backup = (String, BackupSearchResult);

/// Where a recovered value comes from, and what the recovery does not reproduce.
pub(crate) struct Report {
    /// The backup's name and start, or `None` if the secret still had the value.
    pub(crate) backup: Option<(String, Timestamp)>,
    pub(crate) value_created: Timestamp,
    pub(crate) differences: Vec<RecoveryDifference>,
}

/// The version that a secret's own history shows as current at the requested time.
struct LiveVersion<'v> {
    secret: &'v Arc<Secret>,
    version: &'v Arc<Version>,
    /// When it became current.
    since: Timestamp,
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

/// Authorizes the recovery, decrypts the value, and chooses where to store it.
///
/// # Errors
/// AccessDenied, ResourceNotFound, DecryptionFailure; InvalidRequest if the destination is protected differently; the
/// error in `backup`, unless the secret still has the value.
pub(crate) fn plan(
    request: &RecoverRequest,
    backup: Result<Backup, ApiError>,
    ctx: &RequestContext<'_>,
    trace: &mut Option<Decision>,
) -> Result<(Recovery, Report), ApiError> {
    may_read_backups(request, ctx, trace)?;
    match live_version(request, ctx) {
        Some(live) if !backup.as_ref().is_ok_and(|(_, seen)| live.is_outdated_by(seen, request, ctx)) => {
            plan_from_history(request, &live, &backup, ctx, trace)
        }
        _ => plan_from_backup(request, backup?, ctx, trace),
    }
}

fn live_version<'v>(request: &RecoverRequest, ctx: &'v RequestContext<'_>) -> Option<LiveVersion<'v>> {
    let secret = ctx.secret(&request.secret).ok().filter(|secret| !ctx.state().is_replica(secret))?;
    let period = secret.timeline().into_iter().rfind(|period| period.start <= request.at)?;
    let Current::Version(part) = period.current else { return None };
    let version = &secret.versions.find_by_part(part)?.version;
    Some(LiveVersion { secret, version, since: period.start })
}

impl LiveVersion<'_> {
    /// Returns whether a backup holds a later write, which a restore or a recovery has removed from the history.
    fn is_outdated_by(&self, seen: &BackupSearchResult, request: &RecoverRequest, ctx: &RequestContext<'_>) -> bool {
        let is_later = |saved: &Arc<Version>| saved.id != self.version.id && seen.at >= self.since;
        precedes_fork(request, ctx) && seen.current.as_ref().is_some_and(is_later)
    }
}

fn precedes_fork(request: &RecoverRequest, ctx: &RequestContext<'_>) -> bool {
    ctx.state().last_restore().is_some_and(|restore| request.at < restore.at)
}

fn plan_from_history(
    request: &RecoverRequest,
    &LiveVersion { secret, version, .. }: &LiveVersion<'_>,
    backup: &Result<Backup, ApiError>,
    ctx: &RequestContext<'_>,
    trace: &mut Option<Decision>,
) -> Result<(Recovery, Report), ApiError> {
    let state = ctx.state();
    let saved = SavedSecret::live(&request.secret.given, secret.clone(), version.clone(), state)?;
    let protection = Protection::of(secret, None, state);
    let result = Settings::now(&protection, existing(request, secret, ctx).map(Arc::as_ref), state);
    let in_backup = backup.as_ref().map_err(|error| &*error.message).and_then(|(_, seen)| {
        let earlier = seen.secret.as_ref().filter(|earlier| earlier.arn == secret.arn);
        Ok(Settings::in_backup(earlier.ok_or("The last backup before it lacks the secret.")?, seen, state))
    });
    let mut differences = match in_backup {
        Ok(earlier) => earlier.compare(&result, "the backup"),
        Err(reason) => {
            let mut differences = Settings::now(&protection, Some(secret), state).compare(&result, "the original");
            differences.push(RecoveryDifference::unknown_settings(reason));
            differences
        }
    };
    if precedes_fork(request, ctx) {
        differences.push(RecoveryDifference::after_fork());
    }
    let recovery = authorize_recovery(request, &saved, protection, ctx, trace)?;
    Ok((recovery, Report { backup: None, value_created: version.created, differences }))
}

fn plan_from_backup(
    request: &RecoverRequest,
    (backup, seen): Backup,
    ctx: &RequestContext<'_>,
    trace: &mut Option<Decision>,
) -> Result<(Recovery, Report), ApiError> {
    let Some(secret) = &seen.secret else {
        // As with a normal read, a missing secret is indistinguishable from one that the caller may not access.
        authorize(ctx, Action::GetSecretValue, &CurrentValue::Named(&request.secret), trace)?;
        let message = format!("Secrets Manager can't find the specified secret in {backup}.");
        return Err(ApiError::new(ErrorCode::ResourceNotFound, message));
    };
    let state = ctx.state();
    let saved = SavedSecret::new(&request.secret.given, secret.clone(), seen.policy.as_ref(), seen.current.clone())?;
    let protection = Protection::of(secret, seen.policy.as_ref(), state);
    let live = state.secret_by_arn(&secret.arn).map(Arc::as_ref);
    let of_value = |version| RecoveryDifference::of_saved_value(version, seen.at, live, request.at);
    let mut differences = Vec::from_iter(saved.current().and_then(of_value));
    if live.is_none() && request.new_name.is_none() {
        differences.push(RecoveryDifference::of_arn(secret));
    }
    let result = Settings::now(&protection, existing(request, secret, ctx).map(Arc::as_ref), state);
    differences.extend(Settings::in_backup(secret, &seen, state).compare(&result, "the backup"));

    let recovery = authorize_recovery(request, &saved, protection, ctx, trace)?;
    let value_created = saved.current().ok_or(ErrorCode::InternalService)?.created;
    Ok((recovery, Report { backup: Some((backup, seen.at)), value_created, differences }))
}

fn authorize_recovery(
    request: &RecoverRequest,
    saved: &SavedSecret,
    protection: Protection,
    ctx: &RequestContext<'_>,
    trace: &mut Option<Decision>,
) -> Result<Recovery, ApiError> {
    let secret = saved.secret();
    let existing = existing(request, secret, ctx);
    let is_in_place = existing.is_some_and(|existing| existing.arn == secret.arn);
    let action = needed_action(request, secret, is_in_place, ctx)?;
    let value = decrypt_backup_value(&authorize(ctx, action, saved, trace)?, ctx)?;

    let destination = match existing {
        Some(_) if is_in_place => Destination::Original(secret.arn.clone()),
        Some(namesake) => {
            // A mismatch reveals information about the existing secret, so report it only to callers that may write to
            // it.
            also_allowed(ctx, Action::PutSecretValue, &CurrentValue::Found(&namesake.arn))?;
            Destination::namesake(namesake, protection, ctx)?
        }
        None => Destination::new(request.new_name.as_ref().unwrap_or(&secret.name), protection, ctx)?,
    };
    if let Some(version) = saved.current() {
        ctx.touch_recovered(&secret.arn, version);
    }
    Ok(Recovery { value, token: request.token.clone(), destination })
}

/// Returns the existing secret that receives the value: either the secret specified in the request, or one created by
/// an earlier attempt of the same request.
fn existing<'v>(request: &RecoverRequest, source: &Secret, ctx: &'v RequestContext<'_>) -> Option<&'v Arc<Secret>> {
    let name = request.new_name.as_ref().unwrap_or(&source.name);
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
