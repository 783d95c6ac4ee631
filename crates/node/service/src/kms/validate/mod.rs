//! Parsing of KMS operations.
//!
//! Errors are reported in AWS's order: all field constraints together, then the key identifier, then cross-field rules.
//! Checks that depend on the state run later, in the use cases.

mod aliases;
mod crypto;
mod grants;
mod lifecycle;
mod policies;
mod signing;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::sync::Arc;

use key_service::EncryptionContext;
use types::{AccountId, AliasName, ApiError, ErrorCode, KeyId, Namespace, Tag, limits};

use crate::pipeline::resource_id::{KeyName, KeyTarget, no_alias, not_found};
use crate::pipeline::validate::{Constraints, Pattern};
use crate::secrets::messages::TagInput;

pub(crate) use aliases::{
    AliasRequest, DeleteAliasRequest, ListAliasesRequest, create_alias, delete_alias, list_aliases, update_alias,
};
pub(crate) use crypto::{
    DecryptRequest, EncryptRequest, GenerateDataKeyRequest, GenerateRandomRequest, ReEncryptRequest, decrypt, encrypt,
    generate_data_key, generate_data_key_without_plaintext, generate_random, re_encrypt,
};
pub(crate) use grants::{
    CreateGrantRequest, ListGrantsRequest, ListRetirableGrantsRequest, RetireGrantRequest, RetiredGrant,
    RevokeGrantRequest, create_grant, list_grants, list_retirable_grants, no_grant, no_such_token, retire_grant,
    revoke_grant,
};
pub(crate) use lifecycle::{
    CreateKeyRequest, EnableKeyRotationRequest, ListKeyRotationsRequest, ListKeysRequest, ListResourceTagsRequest,
    ScheduleKeyDeletionRequest, TagKeyRequest, UntagKeyRequest, UpdateKeyDescriptionRequest, cancel_key_deletion,
    count_dependent_secrets, create_key, describe_key, disable_key, disable_key_rotation, enable_key,
    enable_key_rotation, get_key_rotation_status, list_key_rotations, list_keys, list_resource_tags,
    rotate_key_on_demand, schedule_key_deletion, tag_key, untag_key, update_key_description,
};
pub(crate) use policies::{
    GetKeyPolicyRequest, ListKeyPoliciesRequest, ParsedPolicy, PutKeyPolicyRequest, get_key_policy, list_key_policies,
    malformed, put_key_policy,
};
pub(crate) use signing::{
    GenerateMacRequest, Message, SignRequest, VerifyMacRequest, VerifyRequest, generate_mac, get_public_key, sign,
    verify, verify_mac,
};

const RESERVED_TAG_PREFIX: &str = "aws:";
const MARKER: Pattern =
    Pattern { shown: r"[\u0020-\u00FF]*", matches: |text| text.chars().all(|c| ('\u{20}'..='\u{ff}').contains(&c)) };

/// The kinds of key identifier that an operation accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AcceptedKeyIds {
    /// A key ID or key ARN.
    IdOrArn,
    /// Also an alias name or alias ARN.
    All,
}

/// An encryption context, in its original and canonical forms.
pub(crate) struct Context {
    /// The pairs as given in the request, for audit records.
    pub(crate) pairs: Arc<BTreeMap<String, String>>,
    /// The form to which ciphertexts are bound.
    pub(crate) canonical: EncryptionContext,
}

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Context")
    }
}

/// Pagination parameters.
#[derive(Debug)]
pub(crate) struct Page {
    /// 1 to 1,000.
    pub(crate) limit: usize,
    /// The marker returned with the previous page.
    pub(crate) marker: Option<String>,
}

/// A request whose only parameter is a key.
#[derive(Debug)]
pub(crate) struct KeyRequest {
    pub(crate) key: KeyTarget,
}

impl KeyTarget {
    /// Parses a `KeyId` in any of the forms that Secrets Manager requests accept.
    ///
    /// # Errors
    /// NotFound if the value cannot refer to a key in this account and region.
    pub(crate) fn parse(given: String, namespace: &Namespace) -> Result<Self, ApiError> {
        Self::parse_accepting(given, namespace, AcceptedKeyIds::All)
    }

    fn parse_accepting(given: String, namespace: &Namespace, forms: AcceptedKeyIds) -> Result<Self, ApiError> {
        let (name, account) = match given.starts_with("arn:") {
            true => parse_key_arn(&given, namespace, forms)?,
            false => (parse_key_name(&given, namespace, forms)?, namespace.account),
        };
        Ok(Self { given, name, account })
    }
}

fn parse_key_name(given: &str, namespace: &Namespace, forms: AcceptedKeyIds) -> Result<KeyName, ApiError> {
    if given.starts_with("alias/") && forms == AcceptedKeyIds::All {
        return parse_alias_name(given, namespace);
    }
    match key_id(given) {
        Some(id) => Ok(KeyName::Id(id)),
        None => Err(not_found(format!("Invalid keyId '{given}'"))),
    }
}

fn parse_alias_name(name: &str, namespace: &Namespace) -> Result<KeyName, ApiError> {
    AliasName::parse(name).map(KeyName::Alias).map_err(|_| no_alias(namespace, name))
}

/// Parses `arn:aws:kms:REGION:ACCOUNT:key/ID` or `...:alias/NAME`.
fn parse_key_arn(given: &str, namespace: &Namespace, forms: AcceptedKeyIds) -> Result<(KeyName, AccountId), ApiError> {
    let malformed = || match forms {
        AcceptedKeyIds::IdOrArn => ApiError::new(ErrorCode::InvalidArn, format!("Invalid arn '{given}'")),
        // AWS's model has no InvalidArn error for these operations.
        AcceptedKeyIds::All => not_found(format!("Invalid arn '{given}'")),
    };
    let mut parts = given.splitn(6, ':');
    let ["arn", "aws", "kms", region, account, resource] = std::array::from_fn(|_| parts.next().unwrap_or_default())
    else {
        return Err(malformed());
    };
    if region != namespace.region.as_str() {
        return Err(not_found(format!("Invalid arn {region}")));
    }
    let account = account.parse::<AccountId>();
    if let Some(id) = resource.strip_prefix("key/") {
        let found = key_id(id).zip(account.ok());
        let no_key = || not_found(format!("Key '{given}' does not exist"));
        return found.map(|(id, account)| (KeyName::Id(id), account)).ok_or_else(no_key);
    }
    if !resource.starts_with("alias/") || forms == AcceptedKeyIds::IdOrArn {
        return Err(malformed());
    }
    let account = account.map_err(|_| not_found(format!("Alias {given} is not found.")))?;
    let name = parse_alias_name(resource, &Namespace { account, region: namespace.region.clone() })?;
    Ok((name, account))
}

/// Parses a key ID in AWS's hyphenated form.
pub(crate) fn key_id(text: &str) -> Option<KeyId> {
    const HYPHENATED: usize = 36;
    text.parse().ok().filter(|_| text.len() == HYPHENATED)
}

/// Parses the key ID or key ARN in an administrative request. Key IDs are unique across accounts and regions.
pub(crate) fn key_in_any_account(text: &str) -> Result<KeyId, ApiError> {
    let id = text.rsplit_once(":key/").map_or(text, |(_, id)| id);
    key_id(id).ok_or_else(|| ApiError::validation("Specify the key by its ID or ARN."))
}

fn take_key_id(constraints: &mut Constraints, path: &str, given: Option<String>) -> String {
    constraints.required(path, given, 1..=limits::KMS_KEY_ID_CHARS)
}

/// Checks that a field has one of the values in AWS's model, which may include unsupported ones.
fn take_enum(
    constraints: &mut Constraints,
    path: &str,
    given: Option<&str>,
    names: &[&'static str],
) -> Option<&'static str> {
    let given = given?;
    let found = names.iter().copied().find(|name| *name == given);
    if found.is_none() {
        constraints.violation(path, given, &format!("Member must satisfy enum value set: [{}]", names.join(", ")));
    }
    found
}

fn take_page(constraints: &mut Constraints, limit: Option<i64>, default: usize, marker: Option<String>) -> Page {
    let limit = constraints.number("limit", limit, limits::KEY_PAGE_ENTRIES);
    if let Some(marker) = &marker {
        constraints.text("marker", Some(marker.clone()), 1..=limits::MARKER_CHARS);
        constraints.pattern("marker", marker, &MARKER);
    }
    Page { limit: limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(default), marker }
}

/// Extracts an encryption context. Errors never quote any part of it.
fn take_context(constraints: &mut Constraints, path: &str, given: Option<BTreeMap<String, String>>) -> Context {
    let pairs = given.unwrap_or_default();
    if pairs.values().any(String::is_empty) {
        constraints.sensitive_violation(path, "Member must not have empty values");
    }
    let listed: Vec<(&str, &str)> = pairs.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    let canonical = EncryptionContext::new(&listed).unwrap_or_else(|error| {
        constraints.sensitive_violation(path, &format!("Member must be a valid encryption context: {error}"));
        EncryptionContext::default()
    });
    Context { pairs: Arc::new(pairs), canonical }
}

/// Validates grant tokens and then ignores them, because a grant takes effect without its token.
fn take_grant_tokens(constraints: &mut Constraints, given: Option<&[String]>) {
    let Some(given) = given else { return };
    constraints.list_length("grantTokens", Some(given.len()), 0..=limits::GRANT_TOKENS_PER_REQUEST);
    let fits = |token: &String| (1..=limits::GRANT_TOKEN_CHARS).contains(&token.chars().count());
    if !given.iter().all(fits) {
        let max = limits::GRANT_TOKEN_CHARS;
        constraints.sensitive_violation(
            "grantTokens",
            &format!(
                "Member must satisfy constraint: [Member must have length less than or equal to {max}, Member must \
                 have length greater than or equal to 1]"
            ),
        );
    }
}

fn take_tags(constraints: &mut Constraints, input: Option<Vec<TagInput>>) -> Vec<Tag> {
    let mut tags = Vec::new();
    for (position, tag) in input.unwrap_or_default().into_iter().enumerate() {
        let member = format!("tags.{}.member", position + 1);
        let key = constraints.required(&format!("{member}.tagKey"), tag.key, 1..=limits::TAG_KEY_CHARS);
        let value = constraints.required(&format!("{member}.tagValue"), tag.value, 0..=limits::TAG_VALUE_CHARS);
        tags.push(Tag { key: key.into(), value: value.into() });
    }
    tags
}

/// Checks the rules that apply to the tags as a set. The state machine enforces the per-key limit.
fn check_tags(tags: &[Tag]) -> Result<(), ApiError> {
    let invalid = |message: &'static str| Err(ApiError::new(ErrorCode::Tag, message));
    let mut keys = HashSet::new();
    for tag in tags {
        let start = tag.key.get(..RESERVED_TAG_PREFIX.len());
        if start.is_some_and(|start| start.eq_ignore_ascii_case(RESERVED_TAG_PREFIX)) {
            return invalid("Tags beginning with aws: are reserved");
        }
        if !tag.key.chars().chain(tag.value.chars()).all(is_tag_character) {
            return invalid(
                "Tag keys and values can contain only letters, digits, spaces and the characters + - = . _ : / @",
            );
        }
        if !keys.insert(&tag.key) {
            return invalid("Duplicate tag keys");
        }
    }
    if tags.len() > limits::TAGS_PER_REQUEST {
        return invalid("Too many tags");
    }
    Ok(())
}

fn is_tag_character(c: char) -> bool {
    c.is_alphanumeric() || c.is_whitespace() && !c.is_control() || "+-=._:/@".contains(c)
}

fn unsupported(message: impl Into<Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::UnsupportedOperation, message)
}

#[cfg(test)]
mod tests;
