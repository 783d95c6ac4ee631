//! The GetSecretValue operation.

use state::{Secret, VersionEntry};
use types::{ApiError, ErrorCode, StagingLabel, VersionId};

use super::encryption;
use super::messages::{GetSecretValueInput, GetSecretValueOutput};
use super::validate::{self, GetSecretValueRequest};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};
use crate::rotation::status::unfinished_step;

use_case! {
    /// Reads the value of a version selected by ID or staging label. Defaults to the current version.
    GetSecretValue(GetSecretValueInput => GetSecretValueRequest) -> GetSecretValueOutput = validate::get_secret_value;
}

impl Read for GetSecretValue {
    const MAY_BE_RELAXED: bool = true;

    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let secret = ctx.live_secret(&request.secret)?;
        let (output, entry) = requested(secret, &request, ctx)?;
        ctx.touch(secret, entry);
        Ok(output)
    }
}

/// Returns the value of the version that a request selects, along with that version.
pub(super) fn requested<'a>(
    secret: &'a Secret,
    request: &GetSecretValueRequest,
    ctx: &RequestContext<'_>,
) -> Result<(GetSecretValueOutput, &'a VersionEntry), ApiError> {
    let entry = version(secret, request.version_id.as_ref(), request.version_stage.as_ref())?;
    // The placeholder version that starts a rotation exists but has no value.
    let missing = || match (&request.version_stage, &request.version_id) {
        (None, Some(id)) => no_version(id),
        (Some(stage), _) => no_stage(stage),
        (None, None) => no_stage(&StagingLabel::Current),
    };
    let output = decrypt_version(secret, entry, ctx)?.ok_or_else(missing)?;
    Ok((output, entry))
}

/// Returns the value of a secret's current version, along with that version.
///
/// # Errors
/// ResourceNotFound, DecryptionFailure.
pub(super) fn current<'a>(
    secret: &'a Secret,
    ctx: &RequestContext<'_>,
) -> Result<(GetSecretValueOutput, &'a VersionEntry), ApiError> {
    let entry = version(secret, None, None)?;
    let output = decrypt_version(secret, entry, ctx)?.ok_or_else(|| no_stage(&StagingLabel::Current))?;
    Ok((output, entry))
}

/// Decrypts the version's value, if it has one.
fn decrypt_version(
    secret: &Secret,
    entry: &VersionEntry,
    ctx: &RequestContext<'_>,
) -> Result<Option<GetSecretValueOutput>, ApiError> {
    let version = &entry.version;
    let Some(value) = encryption::open(secret, version, ctx)? else { return Ok(None) };
    Ok(Some(GetSecretValueOutput {
        value,
        arn: secret.arn.clone(),
        name: secret.name.clone(),
        version_id: version.id.clone(),
        version_stages: secret.stages_of(&version.id),
        created_date: version.created,
        rotation_step: unfinished_step(secret, ctx.state()),
    }))
}

fn version<'a>(
    secret: &'a Secret,
    id: Option<&VersionId>,
    stage: Option<&StagingLabel>,
) -> Result<&'a VersionEntry, ApiError> {
    let Some(id) = id else {
        let stage = stage.unwrap_or(&StagingLabel::Current);
        let holder = secret.version_with_label(stage).ok_or_else(|| no_stage(stage))?;
        return secret.version(holder).ok_or_else(|| no_stage(stage));
    };
    let entry = secret.version(id).ok_or_else(|| no_version(id))?;
    if stage.is_some_and(|stage| secret.version_with_label(stage) != Some(id)) {
        return Err(ApiError::new(
            ErrorCode::InvalidRequest,
            "You provided a VersionStage that is not associated to the provided VersionId.",
        ));
    }
    Ok(entry)
}

fn no_stage(stage: &StagingLabel) -> ApiError {
    let message = format!("Secrets Manager can't find the specified secret value for staging label: {stage}");
    ApiError::new(ErrorCode::ResourceNotFound, message)
}

fn no_version(id: &VersionId) -> ApiError {
    let message = format!("Secrets Manager can't find the specified secret value for VersionId: {id}");
    ApiError::new(ErrorCode::ResourceNotFound, message)
}
