//! Parsing of IAM operations on users, groups, roles and policies.
//!
//! Errors are reported in AWS's order: all field constraints together, then cross-field rules such as those for tags,
//! then policy documents. Checks that depend on the state run later, in the use cases. IDs and access keys are
//! generated here, so that they stay the same when a request is planned again.

pub(crate) mod access_keys;
mod certificates;
mod condition_keys;
mod explain;
mod groups;
mod inline_policies;
mod login_profiles;
mod managed_policies;
mod mfa_devices;
mod oidc_providers;
mod revoke_sessions;
mod roles;
mod simulate;
mod stubs;
pub(crate) mod tags;
mod target;
mod users;

use std::sync::Arc;

use policy::{Kind, Policy};
use types::{ApiError, ErrorCode, GroupName, IamPath, PolicyName, RoleName, UserName, limits};

use crate::pipeline::validate::{Constraints, Pattern};

pub(crate) use access_keys::{
    AccessKeyParams, NewAccessKey, create_access_key, delete_access_key, generate_secret_access_key,
    get_access_key_last_used, list_access_keys, no_such_key, update_access_key,
};
pub(crate) use certificates::{BoundCertificate, bind_certificate, list_certificate_bindings, unbind_certificate};
pub(crate) use condition_keys::RequestConditionKeys;
pub(crate) use explain::{ExplainParams, ExplainedResource, explain_decision};
pub(crate) use groups::{
    Membership, NewGroupParams, RenamedGroup, add_user_to_group, create_group, delete_group, get_group, list_groups,
    list_groups_for_user, remove_user_from_group, update_group,
};
pub(crate) use inline_policies::{
    InlinePolicyParams, PutInlinePolicyParams, delete_group_policy, delete_role_policy, delete_user_policy,
    get_group_policy, get_role_policy, get_user_policy, list_group_policies, list_role_policies, list_user_policies,
    put_group_policy, put_role_policy, put_user_policy,
};
pub(crate) use login_profiles::{PasswordParams, on_login_profile};
pub(crate) use managed_policies::{
    AttachmentParams, ListAttachmentsParams, ListEntitiesParams, ListPoliciesParams, NewPolicyParams, NewVersion,
    PolicyVersionParams, Usage, attach_group_policy, attach_role_policy, attach_user_policy, create_policy,
    create_policy_version, delete_policy, delete_policy_version, delete_role_permissions_boundary,
    delete_user_permissions_boundary, detach_group_policy, detach_role_policy, detach_user_policy, get_policy,
    get_policy_version, list_attached_group_policies, list_attached_role_policies, list_attached_user_policies,
    list_entities_for_policy, list_policies, list_policy_versions, no_such_version, put_role_permissions_boundary,
    put_user_permissions_boundary, set_default_policy_version,
};
pub(crate) use mfa_devices::{
    ListMfaDevicesParams, MfaDeviceSerial, NewMfaDeviceParams, TwoCodes, create_virtual_mfa_device,
    deactivate_mfa_device, delete_virtual_mfa_device, enable_mfa_device, list_mfa_device_tags, list_mfa_devices,
    list_virtual_mfa_devices, no_such_device, resync_mfa_device, tag_mfa_device, untag_mfa_device,
};
pub(crate) use oidc_providers::{
    ApiServerParams, ClientId, KeySource, NewProviderParams, SsoParams, SubjectName, Thumbprints,
    add_client_id_to_open_id_connect_provider, check_open_id_connect_provider_keys, create_open_id_connect_provider,
    delete_open_id_connect_provider, get_open_id_connect_provider, list_open_id_connect_provider_tags,
    list_open_id_connect_providers, no_such_provider, remove_client_id_from_open_id_connect_provider,
    revoke_subject_sessions, tag_open_id_connect_provider, untag_open_id_connect_provider,
    update_open_id_connect_provider_keys, update_open_id_connect_provider_sign_in,
    update_open_id_connect_provider_thumbprint, update_open_id_connect_provider_token_review,
};
pub(crate) use revoke_sessions::{revoke_role_sessions, revoke_user_sessions};
pub(crate) use roles::{
    NewRoleParams, UpdateRoleParams, create_role, delete_role, get_role, list_roles, update_assume_role_policy,
    update_role, update_role_description,
};
pub(crate) use simulate::{
    ContextKeysParams, SimulationParams, get_account_summary, get_context_keys_for_custom_policy,
    get_context_keys_for_principal_policy, parse_simulated_policy, simulate_custom_policy, simulate_principal_policy,
};
pub(crate) use stubs::{AbsentResourceParams, absent_resource};
pub(crate) use tags::{
    list_policy_tags, list_role_tags, list_user_tags, tag_policy, tag_role, tag_user, untag_policy, untag_role,
    untag_user,
};
pub(crate) use target::{Entity, IdentityRequest};
pub(crate) use users::{
    NewUserParams, RenamedUser, create_user, delete_user, get_user, list_users, update_user, user_target,
};

/// The allowed range and the default of a role's maximum session duration, in seconds.
const SESSION_SECS: std::ops::RangeInclusive<i64> = 3_600..=43_200;
const DEFAULT_SESSION_SECS: u32 = 3_600;
pub(crate) const ARN_CHARS: std::ops::RangeInclusive<usize> = 20..=2_048;
/// The allowed length of a user name in a request. This is longer than the limit for creating a user.
const USER_NAME_CHARS: std::ops::RangeInclusive<usize> = 1..=128;
const DOCUMENT_CHARS: std::ops::RangeInclusive<usize> = 1..=131_072;
const DESCRIPTION_CHARS: std::ops::RangeInclusive<usize> = 0..=1_000;
const MARKER_CHARS: std::ops::RangeInclusive<usize> = 1..=320;
const PAGE_ENTRIES: std::ops::RangeInclusive<i64> = 1..=1_000;
const DEFAULT_PAGE_ENTRIES: usize = 100;

const NAME: Pattern = Pattern { shown: r"[\w+=,.@-]+", matches: has_only_name_chars };
const PATH: Pattern =
    Pattern { shown: r"(\u002F)|(\u002F[\u0021-\u007E]+\u002F)", matches: |text| IamPath::parse(text).is_ok() };
const PATH_PREFIX: Pattern = Pattern {
    shown: r"\u002F[\u0021-\u007F]*",
    matches: |text| text.starts_with('/') && text.chars().all(|c| ('\u{21}'..='\u{7f}').contains(&c)),
};
pub(crate) const DOCUMENT: Pattern = Pattern {
    shown: r"[\u0009\u000A\u000D\u0020-\u00FF]+",
    matches: |text| text.chars().all(|c| matches!(c, '\t' | '\n' | '\r' | '\u{20}'..='\u{ff}')),
};
const DESCRIPTION: Pattern = Pattern {
    shown: r"[\u0009\u000A\u000D\u0020-\u007E\u00A1-\u00FF]*",
    matches: |text| text.chars().all(|c| matches!(c, '\t' | '\n' | '\r' | '\u{20}'..='\u{7e}' | '\u{a1}'..='\u{ff}')),
};
const MARKER: Pattern =
    Pattern { shown: r"[\u0020-\u00FF]+", matches: |text| text.chars().all(|c| ('\u{20}'..='\u{ff}').contains(&c)) };

pub(crate) fn has_only_name_chars(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+=,.@-".contains(&byte))
}

/// Pagination parameters.
#[derive(Debug)]
pub(crate) struct Page {
    /// 1 to 1,000.
    pub(crate) limit: usize,
    /// The marker returned with the previous page.
    pub(crate) marker: Option<String>,
}

/// Pagination parameters with a path prefix filter.
#[derive(Debug)]
pub(crate) struct ListByPathParams {
    pub(crate) page: Page,
    pub(crate) path_prefix: String,
}

pub(super) fn take_page(constraints: &mut Constraints, max_items: Option<i64>, marker: Option<String>) -> Page {
    let limit = constraints.number("maxItems", max_items, PAGE_ENTRIES);
    if let Some(marker) = &marker {
        constraints.text("marker", Some(marker.clone()), MARKER_CHARS);
        constraints.pattern("marker", marker, &MARKER);
    }
    Page { limit: limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(DEFAULT_PAGE_ENTRIES), marker }
}

fn take_list_by_path(
    constraints: &mut Constraints,
    path_prefix: Option<String>,
    max_items: Option<i64>,
    marker: Option<String>,
) -> ListByPathParams {
    ListByPathParams {
        path_prefix: take_path_prefix(constraints, path_prefix),
        page: take_page(constraints, max_items, marker),
    }
}

fn take_path_prefix(constraints: &mut Constraints, path_prefix: Option<String>) -> String {
    if let Some(prefix) = &path_prefix {
        constraints.text("pathPrefix", Some(prefix.clone()), 1..=512);
        constraints.pattern("pathPrefix", prefix, &PATH_PREFIX);
    }
    path_prefix.unwrap_or_else(|| "/".to_owned())
}

/// Checks the length and pattern of a required name, and returns it unparsed.
fn take_name(
    constraints: &mut Constraints,
    member: &str,
    given: Option<String>,
    chars: std::ops::RangeInclusive<usize>,
) -> String {
    let name = constraints.required(member, given, chars);
    if !name.is_empty() {
        constraints.pattern(member, &name, &NAME);
    }
    name
}

fn take_path(constraints: &mut Constraints, member: &str, given: Option<&String>) {
    if let Some(path) = given {
        constraints.text(member, Some(path.clone()), 1..=512);
        constraints.pattern(member, path, &PATH);
    }
}

fn take_arn(constraints: &mut Constraints, member: &str, given: Option<String>) -> String {
    constraints.required(member, given, ARN_CHARS)
}

/// Returns whether a string has all the components of an ARN. The region and account may be empty.
pub(crate) fn is_arn(text: &str) -> bool {
    let mut parts = text.splitn(6, ':');
    let ["arn", partition, service, _, _, resource] = std::array::from_fn(|_| parts.next().unwrap_or_default()) else {
        return false;
    };
    [partition, service, resource].iter().all(|part| !part.is_empty())
}

fn take_document(constraints: &mut Constraints, member: &str, given: Option<String>) -> String {
    let document = constraints.required(member, given, DOCUMENT_CHARS);
    constraints.pattern(member, &document, &DOCUMENT);
    document
}

fn take_description(constraints: &mut Constraints, given: Option<&String>) {
    if let Some(description) = given {
        constraints.text("description", Some(description.clone()), DESCRIPTION_CHARS);
        constraints.pattern("description", description, &DESCRIPTION);
    }
}

macro_rules! name_parsers {
    ($($function:ident = $name:ident, $what:literal;)+) => {
        $(
            /// Parses the name of an existing identity. An invalid name is reported as "not found".
            fn $function(name: &str) -> Result<$name, ApiError> {
                $name::parse(name).map_err(|_| no_such($what, name))
            }
        )+
    };
}

name_parsers! {
    user_name = UserName, "user";
    group_name = GroupName, "group";
    role_name = RoleName, "role";
}

pub(crate) fn no_such(kind: &str, name: impl std::fmt::Display) -> ApiError {
    ApiError::new(ErrorCode::NoSuchEntity, format!("The {kind} with name {name} cannot be found."))
}

pub(crate) fn no_such_policy(arn: &str) -> ApiError {
    ApiError::new(ErrorCode::NoSuchEntity, format!("Policy {arn} does not exist or is not attachable."))
}

/// Parses the name of a new entity, after its constraints have been checked.
fn new_name<N, E>(name: &str, parse: impl FnOnce(&str) -> Result<N, E>) -> Result<N, ApiError> {
    parse(name).map_err(|_| ApiError::new(ErrorCode::InvalidInput, "The specified value for a name is invalid."))
}

pub(crate) fn no_such_certificate(uri: &str) -> ApiError {
    ApiError::new(ErrorCode::NoSuchEntity, format!("The client certificate {uri} is not bound."))
}

fn policy_name(name: &str) -> Result<PolicyName, ApiError> {
    new_name(name, PolicyName::parse)
}

fn path(given: Option<&String>) -> Result<IamPath, ApiError> {
    given.map_or_else(|| Ok(IamPath::root()), |path| new_name(path, IamPath::parse))
}

/// Validates a policy document and returns its text unchanged.
fn document(text: String, kind: Kind) -> Result<Arc<str>, ApiError> {
    read_document(text, kind).map(|(text, _)| text)
}

/// Parses a policy document and returns both the text and the policy.
fn read_document(text: String, kind: Kind) -> Result<(Arc<str>, Policy), ApiError> {
    if text.len() > limits::IAM_POLICY_BYTES {
        let max = limits::IAM_POLICY_BYTES;
        return Err(ApiError::new(
            ErrorCode::LimitExceeded,
            format!("The policy exceeds the maximum size of {max} bytes."),
        ));
    }
    match Policy::parse(&text, kind) {
        Ok(policy) => Ok((text.into(), policy)),
        Err(malformed) => Err(ApiError::new(
            ErrorCode::MalformedPolicyDocument,
            format!(
                "Syntax errors in policy: {} (line {}, column {}).",
                malformed.what, malformed.line, malformed.column
            ),
        )),
    }
}

/// Returns random bytes for a unique ID.
fn random_id_bytes() -> [u8; 17] {
    key_service::random()
}
