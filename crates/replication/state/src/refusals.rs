//! Errors for rejected commands, using AWS's wording where it is known.
//!
//! `apply` stores these messages in the replicated state, so their text must be identical in every release. Add no
//! sentence here: a new rejection is a typed [`Refusal`](crate::Refusal), which the service words.

use types::{ApiError, ErrorCode, SecretArn, SecretName, StagingLabel, VersionId};

pub(crate) fn name_exists(name: &SecretName) -> ApiError {
    let message = format!("The operation failed because the secret {name} already exists.");
    ApiError::new(ErrorCode::ResourceExists, message)
}

pub(crate) fn name_scheduled_for_deletion() -> ApiError {
    ApiError::new(
        ErrorCode::InvalidRequest,
        "You can't create this secret because a secret with this name is already scheduled for deletion.",
    )
}

pub(crate) fn token_in_use(token: &VersionId, arn: &SecretArn) -> ApiError {
    let message = format!(
        "You can't use ClientRequestToken {token} because that value is already in use for a version of secret {arn}."
    );
    ApiError::new(ErrorCode::ResourceExists, message)
}

pub(crate) fn not_on_a_replica() -> ApiError {
    ApiError::new(
        ErrorCode::InvalidParameter,
        "Operation not permitted on a replica secret. Call must be made in primary secret's region.",
    )
}

pub(crate) fn only_on_a_replica() -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, "Operation not permitted on a primary/standalone secret.")
}

pub(crate) fn no_rotation_function() -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, "No Lambda rotation function ARN is associated with this secret.")
}

pub(crate) fn rotation_is_incomplete() -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, "A previous rotation isn't complete. That rotation will be reattempted.")
}

/// Uses InvalidParameter because RotateSecret has no ResourceExistsException.
pub(crate) fn rotation_token_in_use(token: &VersionId, arn: &SecretArn) -> ApiError {
    token_in_use(token, arn).with_code(ErrorCode::InvalidParameter)
}

pub(crate) fn version_is_reserved(token: &VersionId) -> ApiError {
    let message = format!(
        "Version {token} is reserved for the value that the secret's built-in rotator generates. Use a different \
         ClientRequestToken."
    );
    ApiError::new(ErrorCode::InvalidRequest, message)
}

pub(crate) fn label_quota() -> ApiError {
    ApiError::new(ErrorCode::LimitExceeded, "You exceeded the maximum number of staging labels allowed on a secret.")
}

pub(crate) fn tag_quota() -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, "The request included too many tags.")
}

pub(crate) fn no_such_version(version: &VersionId) -> ApiError {
    let message = format!("Secrets Manager can't find the specified secret value for VersionId: {version}");
    ApiError::new(ErrorCode::ResourceNotFound, message)
}

pub(crate) fn remove_from_version_required(label: &StagingLabel, holder: &VersionId) -> ApiError {
    let message = format!(
        "The parameter RemoveFromVersionId can't be empty. Staging label {label} is currently attached to version \
         {holder}, so you must explicitly reference that version in RemoveFromVersionId."
    );
    ApiError::new(ErrorCode::InvalidParameter, message)
}

pub(crate) fn remove_from_version_mismatch(label: &StagingLabel) -> ApiError {
    let message = format!(
        "When you move staging label {label}, if you specify RemoveFromVersionId, it must be set to the version that \
         currently has the staging label {label}."
    );
    ApiError::new(ErrorCode::InvalidParameter, message)
}

pub(crate) fn label_not_found(label: &StagingLabel, version: &VersionId) -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, format!("Version stage {label} not found in version {version}"))
}

pub(crate) fn cannot_remove_current() -> ApiError {
    ApiError::new(
        ErrorCode::InvalidParameter,
        "You can only move staging label AWSCURRENT to a different secret version. It can't be completely removed.",
    )
}

/// A secret or key policy names a principal that does not exist.
pub(crate) fn unknown_principal() -> ApiError {
    ApiError::new(ErrorCode::MalformedPolicyDocument, "This resource policy contains an unsupported principal.")
}

pub(crate) fn no_version_named() -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, "You must specify either MoveToVersionId or RemoveFromVersionId.")
}
