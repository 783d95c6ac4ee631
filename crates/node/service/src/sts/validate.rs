//! Parsing of STS operations.

use std::fmt;
use std::sync::Arc;

use policy::{Kind, Policy};
use types::{AccessKeyId, ApiError, ErrorCode, Namespace, Plaintext, SessionName, Tag, limits};

use super::messages::{
    AssumeRoleInput, AssumeRoleWithWebIdentityInput, GetAccessKeyInfoInput, GetCallerIdentityInput,
    GetSessionTokenInput,
};
use crate::iam::validate::access_keys::{ID, ID_CHARS};
use crate::iam::validate::{ARN_CHARS, DOCUMENT, has_only_name_chars, is_arn, tags};
use crate::pipeline::authorize::web_identity::SessionAttributes;
use crate::pipeline::validate::{Constraints, Pattern};
use crate::secrets::messages::TagInput;

pub(crate) const SERIAL_CHARS: std::ops::RangeInclusive<usize> = 9..=256;
pub(super) const CODE_DIGITS: std::ops::RangeInclusive<usize> = 6..=6;
const SESSION_NAME_CHARS: std::ops::RangeInclusive<usize> = 2..=64;
const EXTERNAL_ID_CHARS: std::ops::RangeInclusive<usize> = 2..=1_224;
const SOURCE_IDENTITY_CHARS: std::ops::RangeInclusive<usize> = 2..=64;

const NAME: Pattern = Pattern { shown: r"[\w+=,.@-]*", matches: has_only_name_chars };
const EXTERNAL_ID: Pattern = Pattern {
    shown: r"[\w+=,.@:\/-]*",
    matches: |text| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+=,.@:/-".contains(&byte)),
};
pub(crate) const SERIAL: Pattern = Pattern {
    shown: r"[\w+=/:,.@-]*",
    matches: |text| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+=/:,.@-".contains(&byte)),
};
pub(super) const CODE: Pattern =
    Pattern { shown: r"[\d]*", matches: |text| text.bytes().all(|byte| byte.is_ascii_digit()) };

/// An MFA code and the serial number of its device.
pub(crate) struct MfaCode {
    pub(crate) serial: Arc<str>,
    pub(crate) code: u32,
}

impl fmt::Debug for MfaCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MfaCode")
    }
}

#[derive(Debug)]
pub(crate) struct CallerIdentityRequest;

#[derive(Debug)]
pub(crate) struct AccessKeyInfoRequest {
    pub(crate) id: AccessKeyId,
}

#[derive(Debug)]
pub(crate) struct SessionTokenRequest {
    pub(crate) seconds: Option<u32>,
    pub(crate) code: Option<MfaCode>,
}

/// Restrictions on the duration and permissions of a role session.
#[derive(Debug)]
pub(crate) struct SessionLimits {
    pub(crate) seconds: Option<u32>,
    /// The inline session policy. Its syntax has been validated.
    pub(crate) policy: Option<Arc<str>>,
    /// The managed session policies.
    pub(crate) policy_arns: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct AssumeRoleRequest {
    pub(crate) role_arn: String,
    pub(crate) session: SessionName,
    pub(crate) limits: SessionLimits,
    /// Keys are unique, ignoring case.
    pub(crate) tags: Vec<Tag>,
    /// A subset of the keys in `tags`.
    pub(crate) transitive: Vec<Arc<str>>,
    pub(crate) external_id: Option<String>,
    pub(crate) code: Option<MfaCode>,
    pub(crate) source_identity: Option<Arc<str>>,
}

/// A parsed AssumeRoleWithWebIdentity request. The token itself is parsed later.
#[derive(Debug)]
pub(crate) struct WebIdentityRequest {
    pub(crate) role_arn: String,
    /// Optional, because the token may supply the session name.
    session: Option<SessionName>,
    pub(crate) limits: SessionLimits,
    pub(crate) token: Plaintext,
}

impl WebIdentityRequest {
    /// Returns the session name, from the request or from the token.
    ///
    /// # Errors
    /// Validation if neither has a name, or if the names differ.
    pub(crate) fn session_name(&self, claimed: Option<&SessionName>) -> Result<SessionName, ApiError> {
        match (self.session.as_ref(), claimed) {
            (Some(given), Some(claimed)) if given != claimed => {
                let text = "RoleSessionName differs from the token's claim https://aws.amazon.com/role_session_name. \
                            Omit it, or pass the same name.";
                Err(ApiError::new(ErrorCode::Validation, text))
            }
            (Some(name), _) | (None, Some(name)) => Ok(name.clone()),
            (None, None) => Err(ApiError::validation(
                "Value null at 'roleSessionName' failed to satisfy constraint: Member must not be null",
            )),
        }
    }
}

impl SessionAttributes {
    /// Validates the attributes using the same rules as AssumeRole.
    ///
    /// # Errors
    /// Validation, InvalidParameter.
    pub(crate) fn parse(
        name: Option<String>,
        source_identity: Option<String>,
        tags: Vec<TagInput>,
        transitive: Vec<String>,
    ) -> Result<Self, ApiError> {
        let mut constraints = Constraints::default();
        let name = name.map(|name| take_session(&mut constraints, Some(name)));
        let tags = take_session_tags(&mut constraints, tags, &transitive);
        take_source_identity(&mut constraints, source_identity.as_deref());
        constraints.finish()?;
        Ok(Self {
            name: name.as_deref().map(session_name).transpose()?,
            source_identity: source_identity.map(Arc::from),
            transitive: check_session_tags(&tags, transitive)?,
            tags,
        })
    }
}

pub(crate) fn get_caller_identity(_: GetCallerIdentityInput, _: &Namespace) -> Result<CallerIdentityRequest, ApiError> {
    Ok(CallerIdentityRequest)
}

pub(crate) fn get_access_key_info(
    input: GetAccessKeyInfoInput,
    _: &Namespace,
) -> Result<AccessKeyInfoRequest, ApiError> {
    let mut constraints = Constraints::default();
    let id = constraints.required("accessKeyId", input.access_key_id, ID_CHARS);
    constraints.pattern("accessKeyId", &id, &ID);
    constraints.finish()?;
    AccessKeyId::parse(&id).map(|id| AccessKeyInfoRequest { id }).ok_or_else(no_such_access_key)
}

/// Builds the GetAccessKeyInfo error for a key that is not in the caller's account.
pub(crate) fn no_such_access_key() -> ApiError {
    ApiError::new(ErrorCode::Validation, "The access key does not belong to this account.")
}

pub(crate) fn get_session_token(input: GetSessionTokenInput, _: &Namespace) -> Result<SessionTokenRequest, ApiError> {
    let mut constraints = Constraints::default();
    let seconds = take_seconds(&mut constraints, input.duration_seconds, limits::USER_SESSION_SECS);
    let code = take_code(&mut constraints, input.serial_number, input.token_code.as_ref());
    constraints.finish()?;
    Ok(SessionTokenRequest { seconds, code: code? })
}

pub(crate) fn assume_role(input: AssumeRoleInput, _: &Namespace) -> Result<AssumeRoleRequest, ApiError> {
    let mut constraints = Constraints::default();
    let role_arn = constraints.required("roleArn", input.role_arn, ARN_CHARS);
    let session = take_session(&mut constraints, input.role_session_name);
    let limits = take_limits(&mut constraints, input.duration_seconds, input.policy, input.policy_arns);
    let transitive = input.transitive_tag_keys.unwrap_or_default();
    let tags = take_session_tags(&mut constraints, input.tags.unwrap_or_default(), &transitive);
    if let Some(id) = &input.external_id {
        constraints.text("externalId", Some(id.clone()), EXTERNAL_ID_CHARS);
        constraints.pattern("externalId", id, &EXTERNAL_ID);
    }
    let code = take_code(&mut constraints, input.serial_number, input.token_code.as_ref());
    take_source_identity(&mut constraints, input.source_identity.as_deref());
    constraints.finish()?;
    if !is_arn(&role_arn) {
        return Err(ApiError::new(ErrorCode::Validation, format!("{role_arn} is invalid")));
    }
    if input.provided_contexts.is_some_and(|contexts| !contexts.is_empty()) {
        return Err(ApiError::new(ErrorCode::Validation, "ProvidedContexts are not supported."));
    }
    let transitive = check_session_tags(&tags, transitive)?;
    Ok(AssumeRoleRequest {
        role_arn,
        session: session_name(&session)?,
        limits: limits.checked()?,
        tags,
        transitive,
        external_id: input.external_id,
        code: code?,
        source_identity: input.source_identity.map(Arc::from),
    })
}

pub(crate) fn assume_role_with_web_identity(
    input: AssumeRoleWithWebIdentityInput,
) -> Result<WebIdentityRequest, ApiError> {
    let mut constraints = Constraints::default();
    let role_arn = constraints.required("roleArn", input.role_arn, ARN_CHARS);
    let session = input.role_session_name.map(|name| take_session(&mut constraints, Some(name)));
    match &input.web_identity_token {
        Some(token) => {
            constraints.sensitive("webIdentityToken", Some(token.len()), limits::IDENTITY_TOKEN_CHARS);
        }
        None => constraints.null("webIdentityToken"),
    }
    let limits = take_limits(&mut constraints, input.duration_seconds, input.policy, input.policy_arns);
    constraints.finish()?;
    if !is_arn(&role_arn) {
        return Err(ApiError::new(ErrorCode::Validation, "Request ARN is invalid"));
    }
    if input.provider_id.is_some() {
        let text = "ProviderId is only for OAuth 2.0 access tokens, which are not supported. Omit it.";
        return Err(ApiError::new(ErrorCode::Validation, text));
    }
    Ok(WebIdentityRequest {
        role_arn,
        session: session.as_deref().map(session_name).transpose()?,
        limits: limits.checked()?,
        token: input.web_identity_token.unwrap_or_else(|| Plaintext::new(Vec::new())),
    })
}

impl SessionLimits {
    /// Rejects a malformed session policy.
    fn checked(self) -> Result<Self, ApiError> {
        if let Some(Err(malformed)) = self.policy.as_deref().map(|text| Policy::parse(text, Kind::Identity)) {
            let text = format!("Syntax errors in policy: {}.", malformed.what);
            return Err(ApiError::new(ErrorCode::MalformedPolicyDocument, text));
        }
        Ok(self)
    }
}

fn take_session_tags(constraints: &mut Constraints, given: Vec<TagInput>, transitive: &[String]) -> Vec<Tag> {
    let tags = tags::take(constraints, Some(given));
    constraints.list_length("transitiveTagKeys", Some(transitive.len()), 0..=limits::TAGS_PER_IDENTITY);
    tags
}

/// Checks the tags as a set, and returns the transitive keys without duplicates.
fn check_session_tags(tags: &[Tag], transitive: Vec<String>) -> Result<Vec<Arc<str>>, ApiError> {
    tags::check(tags).map_err(|error| error.with_code(ErrorCode::InvalidParameter))?;
    let mut keys: Vec<Arc<str>> = Vec::new();
    for key in transitive {
        if !tags.iter().any(|tag| tag.key.eq_ignore_ascii_case(&key)) {
            let text = "The specified transitive tag key must be included in the requested tags.";
            return Err(ApiError::new(ErrorCode::InvalidParameter, text));
        }
        // A repeated key would conflict with itself when the session assumes another role.
        if !keys.iter().any(|known| known.eq_ignore_ascii_case(&key)) {
            keys.push(key.into());
        }
    }
    Ok(keys)
}

fn take_source_identity(constraints: &mut Constraints, given: Option<&str>) {
    if let Some(identity) = given {
        constraints.text("sourceIdentity", Some(identity.to_owned()), SOURCE_IDENTITY_CHARS);
        constraints.pattern("sourceIdentity", identity, &NAME);
    }
}

fn take_limits(
    constraints: &mut Constraints,
    seconds: Option<i64>,
    policy: Option<String>,
    policy_arns: Option<Vec<String>>,
) -> SessionLimits {
    let seconds = take_seconds(constraints, seconds, limits::ROLE_SESSION_SECS);
    if let Some(policy) = &policy {
        constraints.text("policy", Some(policy.clone()), 1..=limits::SESSION_POLICY_CHARS);
        constraints.pattern("policy", policy, &DOCUMENT);
    }
    let policy_arns = policy_arns.unwrap_or_default();
    constraints.list_length("policyArns", Some(policy_arns.len()), 0..=limits::SESSION_POLICY_ARNS);
    for (position, arn) in policy_arns.iter().take(limits::SESSION_POLICY_ARNS).enumerate() {
        constraints.text(&format!("policyArns.{}.member.arn", position + 1), Some(arn.clone()), ARN_CHARS);
    }
    SessionLimits { seconds, policy: policy.map(Arc::from), policy_arns }
}

fn take_seconds(
    constraints: &mut Constraints,
    given: Option<i64>,
    allowed: std::ops::RangeInclusive<i64>,
) -> Option<u32> {
    constraints.number("durationSeconds", given, allowed).and_then(|seconds| u32::try_from(seconds).ok())
}

pub(super) fn take_session(constraints: &mut Constraints, given: Option<String>) -> String {
    let name = constraints.required("roleSessionName", given, SESSION_NAME_CHARS);
    constraints.pattern("roleSessionName", &name, &NAME);
    name
}

pub(super) fn session_name(name: &str) -> Result<SessionName, ApiError> {
    SessionName::parse(name).map_err(|_| ApiError::validation("The specified value for roleSessionName is invalid."))
}

/// Extracts an MFA serial number and code. The caller must check the constraints first, and report the returned error
/// only if they pass.
fn take_code(
    constraints: &mut Constraints,
    serial: Option<String>,
    code: Option<&Plaintext>,
) -> Result<Option<MfaCode>, ApiError> {
    if let Some(serial) = &serial {
        constraints.text("serialNumber", Some(serial.clone()), SERIAL_CHARS);
        constraints.pattern("serialNumber", serial, &SERIAL);
    }
    let code = code.map(|code| take_digits(constraints, "tokenCode", Some(code)));
    match (serial, code) {
        (None, None) => Ok(None),
        (Some(serial), Some(code)) => Ok(Some(MfaCode { serial: serial.into(), code })),
        // Neither is usable without the other, so the error names both.
        _ => {
            let text = "MultiFactorAuthentication failed, must provide both MFA serial number and one time pass code.";
            Err(ApiError::new(ErrorCode::AccessDenied, text))
        }
    }
}

/// Extracts an MFA code. Errors never quote it.
pub(crate) fn take_digits(constraints: &mut Constraints, member: &str, given: Option<&Plaintext>) -> u32 {
    let Some(given) = given else {
        constraints.null(member);
        return 0;
    };
    constraints.sensitive(member, Some(given.len()), CODE_DIGITS);
    let text = str::from_utf8(given.expose_secret()).unwrap_or("?");
    constraints.sensitive_pattern(member, text, &CODE);
    text.parse().unwrap_or_default()
}
