//! The PutSecretValue operation.

use jiff::Timestamp;
use state::{Applied, Command, ExpectedCurrent, Level, Quota, Secret};
use types::{ApiError, ErrorCode, StagingLabel, VersionId};

use super::default_key::{SecretKmsKey, sealing_keys};
use super::encryption::seal;
use super::messages::{PutSecretValueInput, PutSecretValueOutput};
use super::validate::{self, PutSecretValueRequest};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::encryption::{SecretValue, VersionRef};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::SecretTarget;
use crate::pipeline::{Plan, RequestContext, Write};

/// Plans the write of a value to a secret version.
///
/// # Errors
/// AccessDenied, or EncryptionFailure if the secret's key is unusable.
pub(crate) fn plan_value<T>(
    secret: &Secret,
    token: &VersionId,
    value: &SecretValue,
    stages: &[StagingLabel],
    expected_current: Option<ExpectedCurrent>,
    ctx: &RequestContext<'_>,
) -> Result<Plan<T>, ApiError> {
    let key = SecretKmsKey::of(secret, ctx)?.or_create_command(&secret.namespace, ctx);
    let keys = match key.and_then(|key| sealing_keys(key, secret, ctx)) {
        Ok(keys) => keys,
        Err(make) => return Ok(Plan::Prepare(*make)),
    };
    let namespace = secret.namespace_of_token(token);
    let of = VersionRef { namespace: &namespace, name: &secret.name, arn: &secret.arn, version: token };
    Ok(Plan::Propose(Command::PutSecretValue(state::PutSecretValue {
        target: secret.arn.clone(),
        token: token.clone(),
        value: seal(&keys, &of, value, ctx)?,
        stages: stages.to_vec(),
        expected_current: write_condition(expected_current, secret, token, ctx)?,
    })))
}

/// Returns the condition for a command that stores the version `token`.
pub(super) fn write_condition(
    expected: Option<ExpectedCurrent>,
    secret: &Secret,
    token: &VersionId,
    ctx: &RequestContext<'_>,
) -> Result<Option<ExpectedCurrent>, ApiError> {
    match expected {
        // A retry finds its own version.
        Some(ExpectedCurrent::NoValue) if secret.version_with_label(&StagingLabel::Current) == Some(token) => Ok(None),
        Some(ExpectedCurrent::NoValue) => level_8_condition(expected, secret, ctx),
        _ => Ok(expected),
    }
}

/// Returns a condition that the log can hold only once an upgrade is finalized. Until then, it is checked against the
/// request's snapshot instead.
pub(super) fn level_8_condition(
    expected: Option<ExpectedCurrent>,
    secret: &Secret,
    ctx: &RequestContext<'_>,
) -> Result<Option<ExpectedCurrent>, ApiError> {
    if ctx.state().level() >= Level(8) {
        return Ok(expected);
    }
    if expected.is_some_and(|expected| expected.version() != secret.version_with_label(&StagingLabel::Current)) {
        let message = "The request was rejected, because the secret's current version is not the expected one.";
        return Err(ApiError::new(ErrorCode::PreconditionNotMet, message));
    }
    Ok(None)
}

/// Rejects a secret whose current value belongs to its rotator.
pub(super) fn must_not_rotate(secret: &Secret) -> Result<(), ApiError> {
    let rotates = secret.rotation.as_ref().is_some_and(|rotation| rotation.enabled);
    let has_value = secret.version_with_label(&StagingLabel::Current).is_some();
    if rotates && has_value { Err(ApiError::SECRET_ROTATES) } else { Ok(()) }
}

/// Extends a version quota error with the time at which the next version will be accepted, and with how to raise the
/// quota. Returns other errors unchanged.
pub(super) fn with_quota_hint(rejection: ApiError, target: &SecretTarget, ctx: &RequestContext<'_>) -> ApiError {
    let from = ctx.secret(target).ok().and_then(|secret| ctx.state().next_version_allowed_at(secret, &rejection));
    let from = from.and_then(|from| i64::try_from(from.as_millis()).ok());
    let Some(from) = from.and_then(|from| Timestamp::from_millisecond(from).ok()) else { return rejection };
    // Round up to the next whole second.
    let from = Timestamp::from_second(from.as_second().saturating_add(1)).unwrap_or(from);
    let quota = Quota::VersionsPerSecret;
    let message = format!(
        "{} Its age counts from when it lost its last label. A new version can be added starting at {from}. To keep more \
         versions, an operator can raise the quota: conclave cluster set-quota {} NUMBER (up to {}).",
        rejection.message,
        quota.name(),
        quota.bounds().end()
    );
    ApiError::new(rejection.code, message)
}

use_case! {
    /// Creates a version.
    ///
    /// `apply` checks whether the client request token was already used and, if so, whether it was used with the same
    /// value.
    PutSecretValue(PutSecretValueInput => PutSecretValueRequest) -> PutSecretValueOutput = validate::put_secret_value;
}

impl Write for PutSecretValue {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = ctx.live_primary(&request.secret)?;
        let value = request.value.as_ref().map_err(ApiError::clone)?;
        if request.refuse_if_rotating && request.stages.contains(&StagingLabel::Current) {
            must_not_rotate(secret)?;
        }
        plan_value(secret, &request.token, value, &request.stages, request.expected_current.clone(), ctx)
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        let Applied::Written { arn, name, version: Some(version_id), stages } = applied else { return None };
        Some(PutSecretValueOutput { arn, name, version_id, version_stages: stages })
    }

    fn refused(rejection: ApiError, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        with_quota_hint(rejection, &request.secret, ctx)
    }
}
