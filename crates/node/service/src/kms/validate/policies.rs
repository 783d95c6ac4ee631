//! Parsing of KMS key policy operations.

use std::sync::Arc;

use policy::{Kind, Malformed, Policy};
use types::{ApiError, ErrorCode, Namespace, limits};

use super::{AcceptedKeyIds, Page, take_key_id, take_page};
use crate::kms::messages::{GetKeyPolicyInput, ListKeyPoliciesInput, PutKeyPolicyInput};
use crate::pipeline::resource_id::KeyTarget;
use crate::pipeline::validate::{Constraints, Pattern};

/// The only valid key policy name.
const DEFAULT_NAME: &str = "default";
const POLICY_NAME: Pattern = Pattern {
    shown: r"[\w]+",
    matches: |text| !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_'),
};
const POLICY: Pattern = Pattern {
    shown: r"[\u0009\u000A\u000D\u0020-\u00FF]+",
    matches: |text| {
        !text.is_empty() && text.chars().all(|c| "\t\n\r".contains(c) || ('\u{20}'..='\u{ff}').contains(&c))
    },
};

/// A parsed policy with its original text.
#[derive(Debug)]
pub(crate) struct ParsedPolicy {
    pub(crate) text: Arc<str>,
    pub(crate) policy: Policy,
}

#[derive(Debug)]
pub(crate) struct PutKeyPolicyRequest {
    pub(crate) key: KeyTarget,
    /// A parse error is deferred, so that errors about the key are reported first.
    pub(crate) policy: Result<ParsedPolicy, ApiError>,
    pub(crate) bypass_lockout_check: bool,
}

#[derive(Debug)]
pub(crate) struct GetKeyPolicyRequest {
    pub(crate) key: KeyTarget,
    /// Whether the policy name is `default`, the only valid one.
    pub(crate) is_default: bool,
}

#[derive(Debug)]
pub(crate) struct ListKeyPoliciesRequest {
    pub(crate) key: KeyTarget,
    pub(crate) page: Page,
}

pub(crate) fn put_key_policy(input: PutKeyPolicyInput, namespace: &Namespace) -> Result<PutKeyPolicyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let is_default = take_policy_name(&mut constraints, input.policy_name.as_deref());
    let text = take_policy(&mut constraints, input.policy);
    constraints.finish()?;
    let key = KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?;
    if !is_default {
        return Err(super::unsupported("A key has only one policy. PolicyName must be default."));
    }
    let bypass_lockout_check = input.bypass_policy_lockout_safety_check.unwrap_or(false);
    Ok(PutKeyPolicyRequest { key, policy: parse_key_policy(text), bypass_lockout_check })
}

pub(crate) fn get_key_policy(input: GetKeyPolicyInput, namespace: &Namespace) -> Result<GetKeyPolicyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let is_default = take_policy_name(&mut constraints, input.policy_name.as_deref());
    constraints.finish()?;
    Ok(GetKeyPolicyRequest { key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?, is_default })
}

pub(crate) fn list_key_policies(
    input: ListKeyPoliciesInput,
    namespace: &Namespace,
) -> Result<ListKeyPoliciesRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let page = take_page(&mut constraints, input.limit, limits::DEFAULT_KEY_PAGE_ENTRIES, input.marker);
    constraints.finish()?;
    Ok(ListKeyPoliciesRequest { key: KeyTarget::parse_accepting(key_id, namespace, AcceptedKeyIds::IdOrArn)?, page })
}

/// Extracts the text of a required policy. Errors do not quote it in full, because it may be long.
pub(super) fn take_policy(constraints: &mut Constraints, given: Option<String>) -> String {
    let is_given = given.is_some();
    let text = constraints.required("policy", given, 1..=limits::KEY_POLICY_CHARS);
    if is_given {
        constraints.pattern("policy", &text, &POLICY);
    }
    text
}

/// Validates the policy name and returns whether it is `default` or omitted.
fn take_policy_name(constraints: &mut Constraints, given: Option<&str>) -> bool {
    let Some(name) = given else { return true };
    constraints.text("policyName", given.map(str::to_owned), 1..=limits::KEY_POLICY_NAME_CHARS);
    constraints.pattern("policyName", name, &POLICY_NAME);
    name == DEFAULT_NAME
}

/// Parses a key policy.
///
/// # Errors
/// LimitExceeded if it is too large to store, or MalformedPolicyDocument if its syntax is invalid.
pub(super) fn parse_key_policy(text: String) -> Result<ParsedPolicy, ApiError> {
    if text.len() > limits::KEY_POLICY_BYTES {
        let max = limits::KEY_POLICY_BYTES;
        return Err(ApiError::new(
            ErrorCode::LimitExceeded,
            format!("The key policy exceeds the maximum size of {max} bytes."),
        ));
    }
    let policy = Policy::parse(&text, Kind::Resource).map_err(|error| malformed(&error))?;
    Ok(ParsedPolicy { text: text.into(), policy })
}

/// Builds the error for a malformed key policy. The message starts with AWS's wording, because clients match on the
/// text about invalid principals.
pub(crate) fn malformed(error: &Malformed) -> ApiError {
    let message = match error.is_principal {
        true => format!("Policy contains a statement with one or more invalid principals. Details: {error}."),
        false => format!("The policy has invalid syntax. Details: {error}."),
    };
    ApiError::new(ErrorCode::MalformedPolicyDocument, message)
}
