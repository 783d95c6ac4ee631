//! Parsing of operations on a single secret.

use state::{DeleteMode, ExpectedCurrent};
use types::{ApiError, ErrorCode, Namespace, Plaintext, SecretName, StagingLabel, VersionId, limits};

use super::replication::take_replicas;
use super::requests::{
    CreateSecretRequest, DeleteSecretRequest, DescribeSecretRequest, GetSecretValueRequest, PutSecretValueRequest,
    TagResourceRequest, UntagResourceRequest, UpdateSecretRequest, UpdateSecretVersionStageRequest,
};
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::resource_id::{invalid_name, take_secret_id, target};
use crate::pipeline::validate::{Constraints, Pattern, tags};
use crate::secrets::messages::{
    CreateSecretInput, DeleteSecretInput, DescribeSecretInput, GetSecretValueInput, PutSecretValueInput,
    TagResourceInput, UntagResourceInput, UpdateSecretInput, UpdateSecretVersionStageInput,
};
use crate::secrets::new_arn;

pub(crate) const NO_TOKEN: &str = "You must provide a ClientRequestToken value. We recommend a UUID-type value.";
const TWO_VALUES: &str = "You can't specify both a binary secret value and a string secret value in the same secret.";
const NO_VALUE: &str = "You must provide either SecretString or SecretBinary.";
const FORCE_WITH_WINDOW: &str = "You can't use ForceDeleteWithoutRecovery in conjunction with RecoveryWindowInDays.";
const TOO_LARGE: &str = "The secure secret must be between 1 and 65536 bytes in size.";
const BAD_WINDOW: &str = "The RecoveryWindowInDays value must be between 7 and 30 days (inclusive).";

const ROTATION_TOKEN_CHARS: std::ops::RangeInclusive<usize> = 36..=256;
const ROTATION_TOKEN: Pattern = Pattern {
    shown: r"^[a-zA-Z0-9\-]+$",
    matches: |text| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-'),
};

pub(crate) fn create_secret(input: CreateSecretInput, namespace: &Namespace) -> Result<CreateSecretRequest, ApiError> {
    let mut constraints = Constraints::default();
    let name = constraints.required("name", input.name, 1..=limits::SECRET_NAME_CHARS);
    let token = take_token(&mut constraints, input.client_request_token.as_deref());
    let description = constraints.text("description", input.description, 0..=limits::DESCRIPTION_CHARS);
    let kms_key_id = constraints.text("kmsKeyId", input.kms_key_id, 0..=limits::KMS_KEY_ID_CHARS);
    check_value_lengths(&mut constraints, input.secret_string.as_ref(), input.secret_binary.as_ref());
    let tags = tags::take(&mut constraints, input.tags);
    let replicas = take_replicas(
        &mut constraints,
        input.add_replica_regions,
        input.force_overwrite_replica_secret,
        input.refuse_failed_replica,
    );
    let primary = constraints.text("crossAccountPrimaryARN", input.cross_account_primary_arn, limits::SECRET_ARN_CHARS);
    constraints.finish()?;

    let name = SecretName::parse_new(&name).map_err(invalid_name)?;
    let token = token.ok_or(ApiError::new(ErrorCode::InvalidRequest, NO_TOKEN))?;
    let value = one_value(input.secret_string, input.secret_binary)?;
    tags::check(&tags)?;
    Ok(CreateSecretRequest {
        arn: new_arn(namespace, &name),
        name,
        token,
        description: description.filter(|text| !text.is_empty()).map(Into::into),
        kms_key_id: kms_key_id.filter(|text| !text.is_empty()),
        value,
        tags,
        replicas,
        of_other_account: primary.is_some(),
    })
}

pub(crate) fn get_secret_value(
    input: GetSecretValueInput,
    namespace: &Namespace,
) -> Result<GetSecretValueRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    let version_id = take_version(&mut constraints, "versionId", input.version_id.as_deref());
    let version_stage = take_stage(&mut constraints, input.version_stage.as_deref());
    constraints.finish()?;
    Ok(GetSecretValueRequest { secret: target(secret_id, namespace)?, version_id, version_stage })
}

pub(crate) fn put_secret_value(
    input: PutSecretValueInput,
    namespace: &Namespace,
) -> Result<PutSecretValueRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    let token = take_token(&mut constraints, input.client_request_token.as_deref());
    check_value_lengths(&mut constraints, input.secret_string.as_ref(), input.secret_binary.as_ref());
    let stages = take_stages(&mut constraints, input.version_stages);
    check_rotation_token(&mut constraints, input.rotation_token.as_ref());
    let expected_current = take_expected(&mut constraints, input.expected_current_version_id.as_deref());
    constraints.finish()?;

    let secret = target(secret_id, namespace)?;
    let token = token.ok_or(ApiError::new(ErrorCode::InvalidRequest, NO_TOKEN))?;
    let value = one_value(input.secret_string, input.secret_binary)
        .and_then(|value| value.ok_or(ApiError::new(ErrorCode::InvalidRequest, NO_VALUE)));
    Ok(PutSecretValueRequest {
        secret,
        token,
        value,
        stages,
        expected_current,
        refuse_if_rotating: input.refuse_if_rotating == Some(true),
    })
}

pub(crate) fn describe_secret(
    input: DescribeSecretInput,
    namespace: &Namespace,
) -> Result<DescribeSecretRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    constraints.finish()?;
    Ok(DescribeSecretRequest { secret: target(secret_id, namespace)? })
}

/// Parses DeleteSecret. An invalid recovery window is rejected even if the secret does not exist.
pub(crate) fn delete_secret(input: DeleteSecretInput, namespace: &Namespace) -> Result<DeleteSecretRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    let expected_current = take_expected(&mut constraints, input.expected_current_version_id.as_deref());
    constraints.finish()?;

    let secret = target(secret_id, namespace)?;
    let force = input.force_delete_without_recovery == Some(true);
    let mode = match input.recovery_window_in_days {
        Some(_) if force => return Err(ApiError::new(ErrorCode::InvalidParameter, FORCE_WITH_WINDOW)),
        None if force => DeleteMode::Force,
        None => DeleteMode::Window { days: limits::DEFAULT_RECOVERY_WINDOW_DAYS },
        Some(days) => DeleteMode::Window { days: window_days(days)? },
    };
    Ok(DeleteSecretRequest { secret, mode, expected_current })
}

pub(crate) fn update_secret(input: UpdateSecretInput, namespace: &Namespace) -> Result<UpdateSecretRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    let token = take_token(&mut constraints, input.client_request_token.as_deref());
    let description = constraints.text("description", input.description, 0..=limits::DESCRIPTION_CHARS);
    let kms_key_id = constraints.text("kmsKeyId", input.kms_key_id, 0..=limits::KMS_KEY_ID_CHARS);
    check_value_lengths(&mut constraints, input.secret_string.as_ref(), input.secret_binary.as_ref());
    let expected_current = take_expected(&mut constraints, input.expected_current_version_id.as_deref());
    constraints.finish()?;

    let secret = target(secret_id, namespace)?;
    let token = token.ok_or(ApiError::new(ErrorCode::InvalidRequest, NO_TOKEN))?;
    let value = one_value(input.secret_string, input.secret_binary);
    Ok(UpdateSecretRequest {
        secret,
        token,
        description: description.map(Into::into),
        kms_key_id,
        value,
        expected_current,
        refuse_if_rotating: input.refuse_if_rotating == Some(true),
    })
}

fn take_expected(constraints: &mut Constraints, id: Option<&str>) -> Option<ExpectedCurrent> {
    if id == Some("") {
        return Some(ExpectedCurrent::NoValue);
    }
    constraints.parsed("expectedCurrentVersionId", id, 32..=64, VersionId::parse).map(ExpectedCurrent::Version)
}

pub(crate) fn update_secret_version_stage(
    input: UpdateSecretVersionStageInput,
    namespace: &Namespace,
) -> Result<UpdateSecretVersionStageRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    if input.version_stage.is_none() {
        constraints.null("versionStage");
    }
    let label = take_stage(&mut constraints, input.version_stage.as_deref());
    let remove_from = take_version(&mut constraints, "removeFromVersionId", input.remove_from_version_id.as_deref());
    let move_to = take_version(&mut constraints, "moveToVersionId", input.move_to_version_id.as_deref());
    constraints.finish()?;

    let secret = target(secret_id, namespace)?;
    // The constraints above guarantee that the field is present.
    let label = label.ok_or(ErrorCode::InternalService)?;
    Ok(UpdateSecretVersionStageRequest {
        secret,
        label,
        remove_from,
        move_to,
        refuse_if_rotating: input.refuse_if_rotating == Some(true),
    })
}

pub(crate) fn tag_resource(input: TagResourceInput, namespace: &Namespace) -> Result<TagResourceRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    if input.tags.is_none() {
        constraints.null("tags");
    }
    let tags = tags::take(&mut constraints, input.tags);
    constraints.finish()?;

    let secret = target(secret_id, namespace)?;
    tags::check(&tags)?;
    Ok(TagResourceRequest { secret, tags })
}

pub(crate) fn untag_resource(
    input: UntagResourceInput,
    namespace: &Namespace,
) -> Result<UntagResourceRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    let keys = tags::take_keys(&mut constraints, input.tag_keys);
    constraints.finish()?;
    Ok(UntagResourceRequest { secret: target(secret_id, namespace)?, keys })
}

pub(crate) fn take_token(constraints: &mut Constraints, given: Option<&str>) -> Option<VersionId> {
    take_version(constraints, "clientRequestToken", given)
}

fn take_version(constraints: &mut Constraints, path: &str, given: Option<&str>) -> Option<VersionId> {
    constraints.parsed(path, given, limits::CLIENT_REQUEST_TOKEN_CHARS, VersionId::parse)
}

fn take_stage(constraints: &mut Constraints, given: Option<&str>) -> Option<StagingLabel> {
    constraints.parsed("versionStage", given, 1..=limits::STAGING_LABEL_CHARS, StagingLabel::parse)
}

fn take_stages(constraints: &mut Constraints, given: Option<Vec<String>>) -> Vec<StagingLabel> {
    let Some(given) = given else { return vec![StagingLabel::Current] };
    constraints.list_length("versionStages", Some(given.len()), 1..=limits::STAGING_LABELS_PER_REQUEST);
    constraints.each("versionStages", &given, 1..=limits::STAGING_LABEL_CHARS, None);
    let mut stages = Vec::new();
    for stage in given.iter().take(limits::STAGING_LABELS_PER_REQUEST).flat_map(|text| StagingLabel::parse(text)) {
        if !stages.contains(&stage) {
            stages.push(stage);
        }
    }
    stages
}

/// Checks value lengths as AWS's model does, which measures strings in characters. [`one_value`] checks a string's size
/// in bytes.
fn check_value_lengths(constraints: &mut Constraints, string: Option<&Plaintext>, binary: Option<&Plaintext>) {
    let allowed = 1..=limits::SECRET_VALUE_BYTES;
    // Count characters by skipping UTF-8 continuation bytes (`10xxxxxx`).
    let characters = |text: &Plaintext| text.expose_secret().iter().filter(|byte| **byte & 0xc0 != 0x80).count();
    constraints.sensitive("secretString", string.map(characters), allowed.clone());
    constraints.sensitive("secretBinary", binary.map(Plaintext::len), allowed);
}

fn check_rotation_token(constraints: &mut Constraints, given: Option<&Plaintext>) {
    let Some(token) = given else { return };
    // Both APIs supply a string. Invalid UTF-8 is treated as empty, which fails the pattern.
    let text = str::from_utf8(token.expose_secret()).unwrap_or_default();
    constraints.sensitive("rotationToken", Some(text.chars().count()), ROTATION_TOKEN_CHARS);
    constraints.sensitive_pattern("rotationToken", text, &ROTATION_TOKEN);
}

fn one_value(string: Option<Plaintext>, binary: Option<Plaintext>) -> Result<Option<SecretValue>, ApiError> {
    match (string, binary) {
        (Some(_), Some(_)) => Err(ApiError::new(ErrorCode::InvalidParameter, TWO_VALUES)),
        (Some(string), None) if string.len() > limits::SECRET_VALUE_BYTES => {
            Err(ApiError::new(ErrorCode::LimitExceeded, TOO_LARGE))
        }
        (Some(string), None) => Ok(Some(SecretValue::String(string))),
        (None, Some(binary)) => Ok(Some(SecretValue::Binary(binary))),
        (None, None) => Ok(None),
    }
}

fn window_days(days: i64) -> Result<u32, ApiError> {
    u32::try_from(days)
        .ok()
        .filter(|_| limits::RECOVERY_WINDOW_DAYS.contains(&days))
        .ok_or(ApiError::new(ErrorCode::InvalidParameter, BAD_WINDOW))
}

#[cfg(test)]
mod tests;
