//! Parsing of KMS grant operations.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use state::{GrantConstraints, GrantId, GrantOperation, GrantSettings};
use types::{ApiError, ErrorCode, Namespace, limits};

use super::{AcceptedKeyIds, Page, take_context, take_grant_tokens, take_key_id, take_page, unsupported};
use crate::kms::messages::{
    CreateGrantInput, GrantConstraintsInput, ListGrantsInput, ListRetirableGrantsInput, RetireGrantInput,
    RevokeGrantInput,
};
use crate::pipeline::resource_id::KeyTarget;
use crate::pipeline::validate::{Constraints, Pattern};

const NO_SERVICES: &str = "Grants for AWS services are not supported.";
const NO_GRANTEE: &str = "A GranteePrincipal is required.";
const NO_RETIRING: &str = "A RetiringPrincipal is required.";
const TOKEN_OR_GRANT: &str = "Specify either a GrantToken, or both a KeyId and a GrantId.";
const NO_SUCH_TOKEN: &str = "The grant token is not valid.";
const PRINCIPAL: Pattern = Pattern {
    shown: r"^[\w+=,.@:/-]+$",
    matches: |text| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_+=,.@:/-".contains(&b)),
};
const SERVICE: Pattern = Pattern {
    shown: r"^([A-Za-z0-9\-]+)\.([A-Za-z0-9\-]+)(\.[A-Za-z0-9\-]+)+$",
    matches: |text| {
        let is_part = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        text.split('.').count() >= 3 && text.split('.').all(is_part)
    },
};
const NAME: Pattern = Pattern {
    shown: r"^[a-zA-Z0-9:/_-]+$",
    matches: |text| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b":/_-".contains(&b)),
};
/// The grant operations in AWS's model. `None` marks those that apply only to unsupported key types.
const OPERATIONS: &[(&str, Option<GrantOperation>)] = &[
    ("Decrypt", Some(GrantOperation::Decrypt)),
    ("Encrypt", Some(GrantOperation::Encrypt)),
    ("GenerateDataKey", Some(GrantOperation::GenerateDataKey)),
    ("GenerateDataKeyWithoutPlaintext", Some(GrantOperation::GenerateDataKeyWithoutPlaintext)),
    ("ReEncryptFrom", Some(GrantOperation::ReEncryptFrom)),
    ("ReEncryptTo", Some(GrantOperation::ReEncryptTo)),
    ("Sign", Some(GrantOperation::Sign)),
    ("Verify", Some(GrantOperation::Verify)),
    ("GetPublicKey", Some(GrantOperation::GetPublicKey)),
    ("CreateGrant", Some(GrantOperation::CreateGrant)),
    ("RetireGrant", Some(GrantOperation::RetireGrant)),
    ("DescribeKey", Some(GrantOperation::DescribeKey)),
    ("GenerateDataKeyPair", Some(GrantOperation::GenerateDataKeyPair)),
    ("GenerateDataKeyPairWithoutPlaintext", Some(GrantOperation::GenerateDataKeyPairWithoutPlaintext)),
    ("GenerateMac", Some(GrantOperation::GenerateMac)),
    ("VerifyMac", Some(GrantOperation::VerifyMac)),
    ("DeriveSharedSecret", None),
    ("Encapsulate", None),
    ("Decapsulate", None),
];

#[derive(Debug)]
pub(crate) struct CreateGrantRequest {
    pub(crate) key: KeyTarget,
    pub(crate) terms: Arc<GrantSettings>,
    pub(crate) dry_run: bool,
}

#[derive(Debug)]
pub(crate) struct ListGrantsRequest {
    pub(crate) key: KeyTarget,
    /// If set, lists only this grant. `Err` if the ID is malformed.
    pub(crate) grant: Option<Result<GrantId, ApiError>>,
    /// If set, lists only this grantee's grants.
    pub(crate) grantee: Option<Arc<str>>,
    /// Whether to list only grants to an AWS service. Such grants never exist.
    pub(crate) of_service: bool,
    pub(crate) page: Page,
}

#[derive(Debug)]
pub(crate) struct RevokeGrantRequest {
    pub(crate) key: KeyTarget,
    /// `Err` if the ID is malformed. The error is reported only if the key exists.
    pub(crate) grant: Result<GrantId, ApiError>,
    pub(crate) dry_run: bool,
}

/// How RetireGrant identifies its grant.
pub(crate) enum RetiredGrant {
    Token(String),
    /// By key and grant ID.
    Named {
        key: KeyTarget,
        /// `Err` if the ID is malformed.
        grant: Result<GrantId, ApiError>,
    },
}

impl fmt::Debug for RetiredGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Token(_) => f.write_str("Token"),
            Self::Named { key, grant } => f.debug_struct("Named").field("key", key).field("grant", grant).finish(),
        }
    }
}

#[derive(Debug)]
pub(crate) struct RetireGrantRequest {
    pub(crate) grant: RetiredGrant,
    pub(crate) dry_run: bool,
}

#[derive(Debug)]
pub(crate) struct ListRetirableGrantsRequest {
    /// `None` for a service principal, which cannot retire any grants.
    pub(crate) retiring: Option<Arc<str>>,
    pub(crate) page: Page,
}

pub(crate) fn create_grant(input: CreateGrantInput, namespace: &Namespace) -> Result<CreateGrantRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let grantee = take_principal(&mut constraints, "granteePrincipal", input.grantee_principal);
    let retiring = take_principal(&mut constraints, "retiringPrincipal", input.retiring_principal);
    let operations = take_operations(&mut constraints, input.operations);
    let of_source = input.constraints.as_ref().is_some_and(|given| given.source_arn.is_some());
    let conditions = take_constraints(&mut constraints, input.constraints);
    take_grant_tokens(&mut constraints, input.grant_tokens.as_deref());
    let name = constraints.text("name", input.name, 1..=limits::GRANT_NAME_CHARS);
    if let Some(name) = name.as_deref() {
        constraints.pattern("name", name, &NAME);
    }
    let service = take_service(&mut constraints, "granteeServicePrincipal", input.grantee_service_principal);
    let other = take_service(&mut constraints, "retiringServicePrincipal", input.retiring_service_principal);
    constraints.finish()?;

    let key = KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?;
    if service.is_some() || other.is_some() || of_source {
        return Err(unsupported(NO_SERVICES));
    }
    let grantee = grantee.ok_or(ApiError::new(ErrorCode::Validation, NO_GRANTEE))?;
    must_be_principal(&grantee)?;
    retiring.as_deref().map_or(Ok(()), must_be_principal)?;
    let operations = operations.into_iter().collect::<Option<Vec<_>>>().ok_or_else(|| {
        ApiError::new(ErrorCode::Validation, "Grants for key agreement and key encapsulation are not supported.")
    })?;
    let settings = GrantSettings {
        name: name.map(Into::into),
        grantee,
        retiring,
        operations: sorted(operations),
        constraints: conditions,
    };
    Ok(CreateGrantRequest { key, terms: Arc::new(settings), dry_run: input.dry_run.unwrap_or(false) })
}

pub(crate) fn list_grants(input: ListGrantsInput, namespace: &Namespace) -> Result<ListGrantsRequest, ApiError> {
    let mut constraints = Constraints::default();
    let page = take_page(&mut constraints, input.limit, limits::DEFAULT_ALIAS_PAGE_ENTRIES, input.marker);
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let grant = input.grant_id.map(|grant| take_grant_id(&mut constraints, Some(grant)));
    let grantee = take_principal(&mut constraints, "granteePrincipal", input.grantee_principal);
    let service = take_service(&mut constraints, "granteeServicePrincipal", input.grantee_service_principal);
    constraints.finish()?;
    Ok(ListGrantsRequest {
        key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?,
        grant: grant.as_deref().map(grant_id),
        grantee,
        of_service: service.is_some(),
        page,
    })
}

pub(crate) fn revoke_grant(input: RevokeGrantInput, namespace: &Namespace) -> Result<RevokeGrantRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let grant = take_grant_id(&mut constraints, input.grant_id);
    constraints.finish()?;
    let key = KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?;
    Ok(RevokeGrantRequest { key, grant: grant_id(&grant), dry_run: input.dry_run.unwrap_or(false) })
}

pub(crate) fn retire_grant(input: RetireGrantInput, namespace: &Namespace) -> Result<RetireGrantRequest, ApiError> {
    let mut constraints = Constraints::default();
    constraints.sensitive(
        "grantToken",
        input.grant_token.as_ref().map(|token| token.chars().count()),
        1..=limits::GRANT_TOKEN_CHARS,
    );
    let key_id = input.key_id.map(|key_id| take_key_id(&mut constraints, "keyId", Some(key_id)));
    let grant = input.grant_id.map(|grant| take_grant_id(&mut constraints, Some(grant)));
    constraints.finish()?;
    let grant = match (input.grant_token, key_id, grant) {
        (Some(token), None, None) => RetiredGrant::Token(token),
        (None, Some(key_id), Some(grant)) => {
            if !key_id.starts_with("arn:") {
                return Err(ApiError::new(ErrorCode::NotFound, format!("Invalid arn {key_id}")));
            }
            RetiredGrant::Named {
                key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?,
                grant: grant_id(&grant),
            }
        }
        _ => return Err(ApiError::new(ErrorCode::Validation, TOKEN_OR_GRANT)),
    };
    Ok(RetireGrantRequest { grant, dry_run: input.dry_run.unwrap_or(false) })
}

pub(crate) fn list_retirable_grants(input: ListRetirableGrantsInput) -> Result<ListRetirableGrantsRequest, ApiError> {
    let mut constraints = Constraints::default();
    let page = take_page(&mut constraints, input.limit, limits::DEFAULT_ALIAS_PAGE_ENTRIES, input.marker);
    let retiring = take_principal(&mut constraints, "retiringPrincipal", input.retiring_principal);
    let service = take_service(&mut constraints, "retiringServicePrincipal", input.retiring_service_principal);
    constraints.finish()?;
    if retiring.is_none() && service.is_none() {
        return Err(ApiError::new(ErrorCode::Validation, NO_RETIRING));
    }
    Ok(ListRetirableGrantsRequest { retiring, page })
}

pub(crate) fn no_such_token() -> ApiError {
    ApiError::new(ErrorCode::InvalidGrantToken, NO_SUCH_TOKEN)
}

fn take_principal(constraints: &mut Constraints, path: &str, given: Option<String>) -> Option<Arc<str>> {
    let principal = constraints.text(path, given, 1..=limits::GRANT_PRINCIPAL_CHARS)?;
    constraints.pattern(path, &principal, &PRINCIPAL);
    Some(principal.into())
}

fn take_service(constraints: &mut Constraints, path: &str, given: Option<String>) -> Option<String> {
    let service = constraints.text(path, given, 1..=limits::SERVICE_PRINCIPAL_CHARS)?;
    constraints.pattern(path, &service, &SERVICE);
    Some(service)
}

fn take_grant_id(constraints: &mut Constraints, given: Option<String>) -> String {
    constraints.required("grantId", given, 1..=limits::GRANT_ID_CHARS)
}

/// Extracts the operations. `None` stands for an operation on an unsupported key type.
fn take_operations(constraints: &mut Constraints, given: Option<Vec<String>>) -> Vec<Option<GrantOperation>> {
    let Some(given) = given else {
        constraints.null("operations");
        return Vec::new();
    };
    constraints.list_length("operations", Some(given.len()), 1..=OPERATIONS.len());
    let known = given.iter().take(OPERATIONS.len()).enumerate().filter_map(|(position, name)| {
        constraints.one_of(&format!("operations.{}.member", position + 1), Some(name), OPERATIONS)
    });
    known.collect()
}

fn take_constraints(constraints: &mut Constraints, given: Option<GrantConstraintsInput>) -> GrantConstraints {
    let Some(given) = given else { return GrantConstraints::default() };
    let mut take = |member: &str, pairs: Option<BTreeMap<String, String>>| {
        let path = format!("constraints.{member}");
        let context = pairs.map(|pairs| take_context(constraints, &path, Some(pairs)))?;
        check_constraint_size(constraints, &path, &context.pairs);
        Some(context.pairs.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into())).collect())
    };
    GrantConstraints {
        subset: take("encryptionContextSubset", given.encryption_context_subset),
        equals: take("encryptionContextEquals", given.encryption_context_equals),
    }
}

/// Enforces the size limits on a grant constraint. AWS documents these limits but does not include them in its API
/// model.
fn check_constraint_size(constraints: &mut Constraints, path: &str, pairs: &BTreeMap<String, String>) {
    let max = limits::GRANT_CONSTRAINT_PAIRS;
    if pairs.len() > max {
        constraints.sensitive_violation(path, &format!("Member must have length less than or equal to {max}"));
    }
    let max = limits::GRANT_CONSTRAINT_CHARS;
    if pairs.iter().any(|(key, value)| key.chars().count() > max || value.chars().count() > max) {
        constraints
            .sensitive_violation(path, &format!("Map keys and values must have length less than or equal to {max}"));
    }
}

/// Parses a grant ID. A malformed ID is reported as "not found".
fn grant_id(text: &str) -> Result<GrantId, ApiError> {
    GrantId::parse(text).ok_or_else(|| no_grant(text))
}

pub(crate) fn no_grant(id: impl fmt::Display) -> ApiError {
    ApiError::new(ErrorCode::NotFound, format!("Grant ID {id} not found"))
}

/// Checks that a principal is an ARN or an account ID.
fn must_be_principal(text: &str) -> Result<(), ApiError> {
    let is_account = text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit());
    let mut parts = text.splitn(6, ':');
    let is_arn = match std::array::from_fn(|_| parts.next().unwrap_or_default()) {
        ["arn", "aws", "iam" | "sts", "", account, name] => {
            account.len() == 12 && account.bytes().all(|byte| byte.is_ascii_digit()) && !name.is_empty()
        }
        _ => false,
    };
    if is_account || is_arn {
        Ok(())
    } else {
        Err(ApiError::new(ErrorCode::InvalidArn, format!("ARN is not valid: {text}")))
    }
}

fn sorted(mut operations: Vec<GrantOperation>) -> Vec<GrantOperation> {
    operations.sort_unstable();
    operations.dedup();
    operations
}
