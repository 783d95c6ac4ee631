//! Parsing of RotateSecret and CancelRotateSecret.

pub(crate) mod rotator;

use std::sync::{Arc, OnceLock};

use rotation::{InvalidSchedule, Schedule};
use state::{RotationRules, RotationSchedule};
use types::{AccountId, ApiError, ErrorCode, Namespace, VersionId, limits};

use super::consumers::Report;
use crate::pipeline::resource_id::{SecretTarget, take_secret_id, target};
use crate::pipeline::validate::{Constraints, Pattern};
use crate::secrets::messages::{
    CancelRotateSecretInput, ExternalSecretRotationMetadataItemInput, RotateSecretInput, RotationRulesInput,
};
use crate::secrets::validate::secret::{NO_TOKEN, take_token};

const TWO_SCHEDULES: &str = "You cannot specify both rotation frequency and schedule expression together.";
const NO_SCHEDULE: &str =
    "You must provide a schedule expression or rotation frequency when using the duration option.";
const EXTERNAL: &str = "ExternalSecretRotationMetadata and ExternalSecretRotationRoleArn apply only to secrets managed by AWS \
     partners, which are not supported.";

const DURATION: Pattern = Pattern {
    shown: "[0-9]+h",
    matches: |text| text.strip_suffix('h').is_some_and(|n| !n.is_empty() && n.bytes().all(|b| b.is_ascii_digit())),
};
const EXPRESSION: Pattern = Pattern {
    shown: r"[0-9A-Za-z\(\)#\?\*\-\/, ]+",
    matches: |text| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"()#?*-/, ".contains(&b)),
};

pub(crate) struct RotateSecretRequest {
    pub(crate) secret: SecretTarget,
    /// The ClientRequestToken.
    pub(crate) token: VersionId,
    /// The rotation function's ARN. Never empty.
    pub(crate) function: Option<Arc<str>>,
    /// An error in the rules is deferred, and reported only if the secret exists.
    pub(crate) rules: Result<Option<RotationRules>, ApiError>,
    /// Whether to start a rotation now.
    pub(crate) immediately: bool,
    pub(crate) retire_after_seconds: Option<u32>,
    /// The secret's consumers, once planning has needed them.
    pub(crate) consumers: Arc<OnceLock<Report>>,
}

#[derive(Debug)]
pub(crate) struct CancelRotateSecretRequest {
    pub(crate) secret: SecretTarget,
}

pub(crate) fn rotate_secret(input: RotateSecretInput, namespace: &Namespace) -> Result<RotateSecretRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    let token = take_token(&mut constraints, input.client_request_token.as_deref());
    let function =
        constraints.text("rotationLambdaARN", input.rotation_lambda_arn, 0..=limits::ROTATION_LAMBDA_ARN_CHARS);
    let rules = input.rotation_rules.map(|rules| take_rules(&mut constraints, rules));
    let metadata = input.external_secret_rotation_metadata;
    metadata.iter().flatten().enumerate().for_each(|(at, item)| check_external(&mut constraints, at, item));
    let role = input.external_secret_rotation_role_arn;
    let is_external = role.is_some() || metadata.is_some_and(|items| !items.is_empty());
    constraints.text("externalSecretRotationRoleArn", role, limits::ROLE_ARN_CHARS);
    let retire_after =
        constraints.number("retireAfterSeconds", input.retire_after_seconds, limits::RETIRE_AFTER_SECONDS);
    constraints.finish()?;

    let secret = target(secret_id, namespace)?;
    let token = token.ok_or(ApiError::new(ErrorCode::InvalidParameter, NO_TOKEN))?;
    let rules = match is_external {
        true => Err(ApiError::new(ErrorCode::InvalidParameter, EXTERNAL)),
        false => rules.map_or(Ok(None), parse_rotation_rules),
    };
    Ok(RotateSecretRequest {
        secret,
        token,
        function: function.filter(|arn| !arn.is_empty()).map(Into::into),
        rules,
        immediately: input.rotate_immediately.unwrap_or(true),
        retire_after_seconds: retire_after.and_then(|seconds| seconds.try_into().ok()),
        consumers: Arc::default(),
    })
}

pub(crate) fn cancel_rotate_secret(
    input: CancelRotateSecretInput,
    namespace: &Namespace,
) -> Result<CancelRotateSecretRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    constraints.finish()?;
    Ok(CancelRotateSecretRequest { secret: target(secret_id, namespace)? })
}

/// Returns whether a string has the form of a Lambda function ARN.
pub(crate) fn is_function_arn(text: &str) -> bool {
    let mut parts = text.splitn(7, ':');
    matches!(
        std::array::from_fn(|_| parts.next().unwrap_or_default()),
        ["arn", _, "lambda", region, account, "function", name]
            if !region.is_empty() && account.parse::<AccountId>().is_ok() && !name.is_empty()
    )
}

/// Builds the schedule for rotation rules. This always succeeds for stored rules.
pub(crate) fn schedule(rules: &RotationRules) -> Result<Schedule, InvalidSchedule> {
    let duration = rules.duration.as_deref();
    match &rules.schedule {
        RotationSchedule::AfterDays(days) => Schedule::after_days(u64::from(*days), duration),
        RotationSchedule::Expression(expression) => Schedule::parse(expression, duration),
    }
}

fn take_rules(constraints: &mut Constraints, rules: RotationRulesInput) -> RotationRulesInput {
    let path = |member| format!("rotationRules.{member}");
    if let Some(duration) = rules.duration.as_deref() {
        constraints.pattern(&path("duration"), duration, &DURATION);
    }
    if let Some(expression) = rules.schedule_expression.as_deref() {
        constraints.pattern(&path("scheduleExpression"), expression, &EXPRESSION);
    }
    RotationRulesInput {
        automatically_after_days: constraints.number(
            &path("automaticallyAfterDays"),
            rules.automatically_after_days,
            limits::AUTOMATICALLY_AFTER_DAYS,
        ),
        duration: constraints.text(&path("duration"), rules.duration, limits::ROTATION_DURATION_CHARS),
        schedule_expression: constraints.text(
            &path("scheduleExpression"),
            rules.schedule_expression,
            1..=limits::SCHEDULE_EXPRESSION_CHARS,
        ),
    }
}

fn check_external(constraints: &mut Constraints, at: usize, item: &ExternalSecretRotationMetadataItemInput) {
    let path = |member| format!("externalSecretRotationMetadata.{}.member.{member}", at + 1);
    constraints.text(&path("key"), item.key.clone(), 1..=limits::EXTERNAL_ROTATION_KEY_CHARS);
    constraints.text(&path("value"), item.value.clone(), 1..=limits::EXTERNAL_ROTATION_VALUE_CHARS);
}

fn parse_rotation_rules(rules: RotationRulesInput) -> Result<Option<RotationRules>, ApiError> {
    let RotationRulesInput { automatically_after_days: days, duration, schedule_expression } = rules;
    let invalid = |message: String| ApiError::new(ErrorCode::InvalidParameter, message);
    let given = match (days, schedule_expression) {
        (Some(_), Some(_)) => return Err(invalid(TWO_SCHEDULES.to_owned())),
        (None, None) if duration.is_some() => return Err(invalid(NO_SCHEDULE.to_owned())),
        (None, None) => return Ok(None),
        // The constraints guarantee that the number is in range.
        (Some(days), None) => RotationSchedule::AfterDays(u32::try_from(days).unwrap_or_default()),
        (None, Some(expression)) => RotationSchedule::Expression(expression.into()),
    };
    let rules = RotationRules { schedule: given, duration: duration.map(Into::into) };
    schedule(&rules).map_err(|error| match error {
        InvalidSchedule::Duration | InvalidSchedule::LongerThanRate | InvalidSchedule::PastMidnight => {
            invalid(error.to_string())
        }
        // AWS's wording, followed by the details.
        _ => invalid(format!("Invalid schedule expression. {error}")),
    })?;
    Ok(Some(rules))
}
