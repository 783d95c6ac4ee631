//! Parsing of resource policy operations for secrets.

use std::sync::Arc;

use policy::{Kind, Malformed, Policy};
use types::{ApiError, ErrorCode, Namespace, limits};

use super::listing::{take_max_results, take_next_token};
use crate::pipeline::resource_id::{SecretTarget, take_secret_id, target};
use crate::pipeline::validate::{Constraints, Pattern};
use crate::secrets::messages::{
    DEFAULT_POLICY_NAME, DeleteResourcePolicyInput, GetResourcePolicyInput, ListResourcePoliciesInput,
    PutResourcePolicyInput, ValidateResourcePolicyInput,
};

const TOO_LONG: &str = "ResourcePolicy exceeds size limit.";

const POLICY_NAME: Pattern = Pattern {
    shown: r"[0-9A-Za-z\-\_]+",
    matches: |text| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_'),
};

/// A parsed policy with its original text.
#[derive(Debug)]
pub(crate) struct ParsedPolicy {
    pub(crate) text: Arc<str>,
    pub(crate) policy: Policy,
}

#[derive(Debug)]
pub(crate) struct PutResourcePolicyRequest {
    pub(crate) secret: SecretTarget,
    /// Whether the policy name is `default`, the only valid one.
    pub(crate) is_default: bool,
    /// A parse error is deferred, so that errors about the secret are reported first.
    pub(crate) policy: Result<ParsedPolicy, ApiError>,
    pub(crate) block_public_policy: bool,
}

#[derive(Debug)]
pub(crate) struct GetResourcePolicyRequest {
    pub(crate) secret: SecretTarget,
    /// Whether the policy name is `default`, the only valid one.
    pub(crate) is_default: bool,
}

#[derive(Debug)]
pub(crate) struct DeleteResourcePolicyRequest {
    pub(crate) secret: SecretTarget,
    /// Whether the policy name is `default`, the only valid one.
    pub(crate) is_default: bool,
}

#[derive(Debug)]
pub(crate) struct ValidateResourcePolicyRequest {
    pub(crate) secret: Option<SecretTarget>,
    /// A parse error is deferred, as for PutResourcePolicy.
    pub(crate) policy: Result<ParsedPolicy, ApiError>,
}

#[derive(Debug)]
pub(crate) struct ListResourcePoliciesRequest {
    pub(crate) secret: SecretTarget,
    /// Whether the request has a NextToken.
    pub(crate) is_later_page: bool,
}

pub(crate) fn put_resource_policy(
    input: PutResourcePolicyInput,
    namespace: &Namespace,
) -> Result<PutResourcePolicyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    let text = constraints.required("resourcePolicy", input.resource_policy, 1..=usize::MAX);
    let is_default = take_policy_name(&mut constraints, input.policy_name.as_deref());
    constraints.finish()?;
    if text.chars().count() > limits::RESOURCE_POLICY_CHARS {
        return Err(ApiError::new(ErrorCode::InvalidParameter, TOO_LONG));
    }
    Ok(PutResourcePolicyRequest {
        secret: target(secret_id, namespace)?,
        is_default,
        policy: parse_resource_policy(text),
        block_public_policy: input.block_public_policy.unwrap_or(false),
    })
}

pub(crate) fn get_resource_policy(
    input: GetResourcePolicyInput,
    namespace: &Namespace,
) -> Result<GetResourcePolicyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    let is_default = take_policy_name(&mut constraints, input.policy_name.as_deref());
    constraints.finish()?;
    Ok(GetResourcePolicyRequest { secret: target(secret_id, namespace)?, is_default })
}

pub(crate) fn delete_resource_policy(
    input: DeleteResourcePolicyInput,
    namespace: &Namespace,
) -> Result<DeleteResourcePolicyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    let is_default = take_policy_name(&mut constraints, input.policy_name.as_deref());
    constraints.finish()?;
    Ok(DeleteResourcePolicyRequest { secret: target(secret_id, namespace)?, is_default })
}

pub(crate) fn validate_resource_policy(
    input: ValidateResourcePolicyInput,
    namespace: &Namespace,
) -> Result<ValidateResourcePolicyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = constraints.text("secretId", input.secret_id, 1..=limits::SECRET_ID_CHARS);
    let text = constraints.required("resourcePolicy", input.resource_policy, 1..=limits::RESOURCE_POLICY_CHARS);
    constraints.finish()?;
    let secret = secret_id.map(|secret_id| target(secret_id, namespace)).transpose()?;
    Ok(ValidateResourcePolicyRequest { secret, policy: parse_resource_policy(text) })
}

pub(crate) fn list_resource_policies(
    input: ListResourcePoliciesInput,
    namespace: &Namespace,
) -> Result<ListResourcePoliciesRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    // The result fits on a page of any size.
    let _max_results = take_max_results(&mut constraints, input.max_results, limits::PAGE_ENTRIES);
    let next_token = take_next_token(&mut constraints, input.next_token);
    constraints.finish()?;
    Ok(ListResourcePoliciesRequest { secret: target(secret_id, namespace)?, is_later_page: next_token.is_some() })
}

/// Validates the policy name and returns whether it is `default` or omitted.
fn take_policy_name(constraints: &mut Constraints, given: Option<&str>) -> bool {
    let Some(name) = given else { return true };
    constraints.text("policyName", given.map(str::to_owned), 1..=limits::POLICY_NAME_CHARS);
    constraints.pattern("policyName", name, &POLICY_NAME);
    name == DEFAULT_POLICY_NAME
}

fn parse_resource_policy(text: String) -> Result<ParsedPolicy, ApiError> {
    let policy = Policy::parse(&text, Kind::Resource).map_err(|error| malformed(&error))?;
    Ok(ParsedPolicy { text: text.into(), policy })
}

/// Builds the error for a malformed policy: AWS's wording, followed by the problem and its location. Clients match on
/// AWS's message about principals.
pub(crate) fn malformed(error: &Malformed) -> ApiError {
    let message = match error.is_principal {
        true => format!("This resource policy contains an {error}."),
        false => format!("This resource policy contains a syntax error. Details: {error}."),
    };
    ApiError::new(ErrorCode::MalformedPolicyDocument, message)
}
