//! Parsing of operations on managed policies: versions, attachments and permissions boundaries.

use std::sync::Arc;

use policy::{Kind, Version};
use types::{ApiError, ErrorCode, IamPath, IdentityKind, Namespace, PolicyName, Tag, UniqueId};

use super::groups::{group, take_group};
use super::roles::{role, take_role};
use super::target::{Entity, IdentityRequest};
use super::users::{take_user, user};
use super::{
    Constraints, DESCRIPTION_CHARS, Page, is_arn, path, policy_name, random_id_bytes, read_document, tags, take_arn,
    take_document, take_name, take_page, take_path_prefix,
};
use crate::iam::messages::{
    AttachGroupPolicyInput, AttachRolePolicyInput, AttachUserPolicyInput, CreatePolicyInput, CreatePolicyVersionInput,
    DeletePolicyInput, DeletePolicyVersionInput, DeleteRolePermissionsBoundaryInput,
    DeleteUserPermissionsBoundaryInput, DetachGroupPolicyInput, DetachRolePolicyInput, DetachUserPolicyInput,
    GetPolicyInput, GetPolicyVersionInput, ListAttachedGroupPoliciesInput, ListAttachedRolePoliciesInput,
    ListAttachedUserPoliciesInput, ListEntitiesForPolicyInput, ListPoliciesInput, ListPolicyVersionsInput,
    PutRolePermissionsBoundaryInput, PutUserPermissionsBoundaryInput, SetDefaultPolicyVersionInput,
};
use crate::pipeline::validate::Pattern;

const OLD_VERSION: &str = "Policy document must be version 2012-10-17 or greater.";
const NO_ARN: &str = "Invalid ARN:  Could not be parsed!";

/// A managed policy's path allows the same characters as its name.
const POLICY_PATH: Pattern = Pattern { shown: r"((/[A-Za-z0-9\.,\+@=_-]+)*)/", matches: is_policy_path };
const VERSION: Pattern = Pattern { shown: r"v[1-9][0-9]*(\.[A-Za-z0-9-]*)?", matches: is_version };

fn is_policy_path(text: &str) -> bool {
    let is_part = |part: &str| !part.is_empty() && super::has_only_name_chars(part);
    text == "/"
        || text
            .strip_prefix('/')
            .and_then(|text| text.strip_suffix('/'))
            .is_some_and(|text| text.split('/').all(is_part))
}

fn is_version(text: &str) -> bool {
    let Some(rest) = text.strip_prefix('v') else { return false };
    let (number, suffix) = rest.split_once('.').unwrap_or((rest, ""));
    number.starts_with(|c: char| ('1'..='9').contains(&c))
        && number.bytes().all(|byte| byte.is_ascii_digit())
        && suffix.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

#[derive(Debug)]
pub(crate) struct NewPolicyParams {
    pub(crate) id: UniqueId,
    pub(crate) name: PolicyName,
    pub(crate) path: IamPath,
    pub(crate) description: Option<Arc<str>>,
    pub(crate) document: Arc<str>,
    pub(crate) tags: Vec<Tag>,
}

#[derive(Debug)]
pub(crate) struct NewVersion {
    pub(crate) document: Arc<str>,
    pub(crate) set_default: bool,
}

#[derive(Debug)]
pub(crate) struct PolicyVersionParams {
    /// The version ID as given in the request.
    pub(crate) given: String,
    /// `None` if the ID cannot be parsed as a version number.
    pub(crate) number: Option<u32>,
}

/// The parameters of ListPolicies.
#[derive(Debug)]
pub(crate) struct ListPoliciesParams {
    pub(crate) page: Page,
    pub(crate) path_prefix: String,
    pub(crate) built_in: bool,
    pub(crate) customer: bool,
    pub(crate) only_attached: bool,
    pub(crate) usage: Option<Usage>,
}

/// Whether a policy is attached to an identity or is its permissions boundary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    Permissions,
    Boundary,
}

/// The parameters of ListEntitiesForPolicy.
#[derive(Debug)]
pub(crate) struct ListEntitiesParams {
    pub(crate) page: Page,
    pub(crate) path_prefix: String,
    /// Restricts the listing to one kind of identity.
    pub(crate) kind: Option<IdentityKind>,
    pub(crate) usage: Option<Usage>,
}

/// The parameters for listing the policies attached to an identity.
#[derive(Debug)]
pub(crate) struct ListAttachmentsParams {
    pub(crate) page: Page,
    pub(crate) path_prefix: String,
}

/// A managed policy to attach to or detach from an identity.
#[derive(Debug)]
pub(crate) struct AttachmentParams {
    pub(crate) policy_arn: String,
    pub(crate) usage: Usage,
}

const USAGES: &[(&str, Usage)] = &[("PermissionsPolicy", Usage::Permissions), ("PermissionsBoundary", Usage::Boundary)];

pub(crate) fn create_policy(
    input: CreatePolicyInput,
    _: &Namespace,
) -> Result<IdentityRequest<NewPolicyParams>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_name(&mut constraints, "policyName", input.policy_name, 1..=128);
    if let Some(path) = &input.path {
        constraints.text("path", Some(path.clone()), 1..=512);
        constraints.pattern("path", path, &POLICY_PATH);
    }
    let text = take_document(&mut constraints, "policyDocument", input.policy_document);
    constraints.text("description", input.description.clone(), DESCRIPTION_CHARS);
    let tags = tags::take(&mut constraints, Some(input.tags.unwrap_or_default()));
    constraints.finish()?;
    tags::check(&tags)?;
    let name = policy_name(&name)?;
    let path = path(input.path.as_ref())?;
    let entity = Entity::NewPolicy(path.clone(), name.clone());
    let params = NewPolicyParams {
        id: UniqueId::new(IdentityKind::Policy, random_id_bytes()),
        document: managed_document(text)?,
        description: input.description.filter(|text| !text.is_empty()).map(Arc::from),
        name,
        path,
        tags,
    };
    Ok(IdentityRequest::new(entity, params))
}

/// Validates a managed policy. AWS requires policy language version 2012-10-17, which supports policy variables.
fn managed_document(text: String) -> Result<Arc<str>, ApiError> {
    let (text, policy) = read_document(text, Kind::Identity)?;
    match policy.version() {
        Version::V2012 => Ok(text),
        Version::V2008 => Err(ApiError::new(ErrorCode::MalformedPolicyDocument, OLD_VERSION)),
    }
}

macro_rules! parse_policy_requests {
    ($($function:ident($input:ty);)+) => {$(
        #[doc = concat!("Parses ", stringify!($function), ".")]
        pub(crate) fn $function(input: $input, _: &Namespace) -> Result<IdentityRequest<()>, ApiError> {
            let mut constraints = Constraints::default();
            let arn = take_policy(&mut constraints, input.policy_arn);
            constraints.finish()?;
            Ok(IdentityRequest::new(policy(&arn), ()))
        }
    )+};
}

parse_policy_requests! {
    get_policy(GetPolicyInput);
    delete_policy(DeletePolicyInput);
}

macro_rules! parse_policy_version_requests {
    ($($function:ident($input:ty);)+) => {$(
        #[doc = concat!("Parses ", stringify!($function), ".")]
        pub(crate) fn $function(input: $input, _: &Namespace) -> Result<IdentityRequest<PolicyVersionParams>, ApiError> {
            let mut constraints = Constraints::default();
            let arn = take_policy(&mut constraints, input.policy_arn);
            match &input.version_id {
                Some(version) => constraints.pattern("versionId", version, &VERSION),
                None => constraints.null("versionId"),
            }
            constraints.finish()?;
            let given = input.version_id.unwrap_or_default();
            let number = given.strip_prefix('v').and_then(|number| number.parse().ok());
            Ok(IdentityRequest::new(policy(&arn), PolicyVersionParams { given, number }))
        }
    )+};
}

parse_policy_version_requests! {
    get_policy_version(GetPolicyVersionInput);
    delete_policy_version(DeletePolicyVersionInput);
    set_default_policy_version(SetDefaultPolicyVersionInput);
}

pub(crate) fn list_policies(
    input: ListPoliciesInput,
    _: &Namespace,
) -> Result<IdentityRequest<ListPoliciesParams>, ApiError> {
    let mut constraints = Constraints::default();
    let scopes = [("All", (true, true)), ("AWS", (true, false)), ("Local", (false, true))];
    let scope = constraints.one_of("scope", input.scope.as_deref(), &scopes);
    let path_prefix = take_policy_path_prefix(&mut constraints, input.path_prefix);
    let usage = constraints.one_of("policyUsageFilter", input.policy_usage_filter.as_deref(), USAGES);
    let page = take_page(&mut constraints, input.max_items, input.marker);
    constraints.finish()?;
    let (built_in, customer) = scope.unwrap_or((true, true));
    let only_attached = input.only_attached.unwrap_or(false);
    let params = ListPoliciesParams { page, path_prefix, built_in, customer, only_attached, usage };
    Ok(IdentityRequest::new(Entity::Account, params))
}

fn take_policy_path_prefix(constraints: &mut Constraints, given: Option<String>) -> String {
    if let Some(prefix) = &given {
        constraints.text("pathPrefix", Some(prefix.clone()), 1..=512);
        constraints.pattern("pathPrefix", prefix, &POLICY_PATH);
    }
    given.unwrap_or_else(|| "/".to_owned())
}

pub(crate) fn create_policy_version(
    input: CreatePolicyVersionInput,
    _: &Namespace,
) -> Result<IdentityRequest<NewVersion>, ApiError> {
    let mut constraints = Constraints::default();
    let arn = take_policy(&mut constraints, input.policy_arn);
    let text = take_document(&mut constraints, "policyDocument", input.policy_document);
    constraints.finish()?;
    let set_default = input.set_as_default.unwrap_or(false);
    Ok(IdentityRequest::new(policy(&arn), NewVersion { document: managed_document(text)?, set_default }))
}

pub(crate) fn list_policy_versions(
    input: ListPolicyVersionsInput,
    _: &Namespace,
) -> Result<IdentityRequest<Page>, ApiError> {
    let mut constraints = Constraints::default();
    let arn = take_policy(&mut constraints, input.policy_arn);
    let page = take_page(&mut constraints, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(policy(&arn), page))
}

pub(crate) fn list_entities_for_policy(
    input: ListEntitiesForPolicyInput,
    _: &Namespace,
) -> Result<IdentityRequest<ListEntitiesParams>, ApiError> {
    /// AWS's entity types. Policies are never attached to the last two, so they match nothing.
    const KINDS: &[(&str, IdentityKind)] = &[
        ("User", IdentityKind::User),
        ("Role", IdentityKind::Role),
        ("Group", IdentityKind::Group),
        ("LocalManagedPolicy", IdentityKind::Policy),
        ("AWSManagedPolicy", IdentityKind::Policy),
    ];
    let mut constraints = Constraints::default();
    let arn = take_policy(&mut constraints, input.policy_arn);
    let kind = constraints.one_of("entityFilter", input.entity_filter.as_deref(), KINDS);
    let path_prefix = take_path_prefix(&mut constraints, input.path_prefix);
    let usage = constraints.one_of("policyUsageFilter", input.policy_usage_filter.as_deref(), USAGES);
    let page = take_page(&mut constraints, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(policy(&arn), ListEntitiesParams { page, path_prefix, kind, usage }))
}

macro_rules! parse_attachment_requests {
    ($($take:ident, $entity:ident, $named:ident, $member:ident, $usage:ident: $($function:ident($input:ty)),+;)+) => {$($(
        #[doc = concat!("Parses ", stringify!($function), ".")]
        pub(crate) fn $function(input: $input, _: &Namespace) -> Result<IdentityRequest<AttachmentParams>, ApiError> {
            let mut constraints = Constraints::default();
            let owner = $take(&mut constraints, input.$named);
            let policy_arn = $member(&mut constraints, input.$member);
            constraints.finish()?;
            if !is_arn(&policy_arn) {
                return Err(ApiError::new(ErrorCode::Validation, NO_ARN));
            }
            Ok(IdentityRequest::new($entity(&owner)?, AttachmentParams { policy_arn, usage: Usage::$usage }))
        }
    )+)+};
}

fn policy_arn(constraints: &mut Constraints, given: Option<String>) -> String {
    take_policy(constraints, given)
}

fn permissions_boundary(constraints: &mut Constraints, given: Option<String>) -> String {
    take_arn(constraints, "permissionsBoundary", given)
}

parse_attachment_requests! {
    take_user, user, user_name, policy_arn, Permissions: attach_user_policy(AttachUserPolicyInput),
        detach_user_policy(DetachUserPolicyInput);
    take_group, group, group_name, policy_arn, Permissions: attach_group_policy(AttachGroupPolicyInput),
        detach_group_policy(DetachGroupPolicyInput);
    take_role, role, role_name, policy_arn, Permissions: attach_role_policy(AttachRolePolicyInput),
        detach_role_policy(DetachRolePolicyInput);
    take_user, user, user_name, permissions_boundary, Boundary:
        put_user_permissions_boundary(PutUserPermissionsBoundaryInput);
    take_role, role, role_name, permissions_boundary, Boundary:
        put_role_permissions_boundary(PutRolePermissionsBoundaryInput);
}

macro_rules! parse_list_attached_requests {
    ($($take:ident, $entity:ident, $named:ident: $list:ident($input:ty);)+) => {$(
        #[doc = concat!("Parses ", stringify!($list), ".")]
        pub(crate) fn $list(input: $input, _: &Namespace) -> Result<IdentityRequest<ListAttachmentsParams>, ApiError> {
            let mut constraints = Constraints::default();
            let owner = $take(&mut constraints, input.$named);
            let path_prefix = take_policy_path_prefix(&mut constraints, input.path_prefix);
            let page = take_page(&mut constraints, input.max_items, input.marker);
            constraints.finish()?;
            Ok(IdentityRequest::new($entity(&owner)?, ListAttachmentsParams { page, path_prefix }))
        }
    )+};
}

parse_list_attached_requests! {
    take_user, user, user_name: list_attached_user_policies(ListAttachedUserPoliciesInput);
    take_group, group, group_name: list_attached_group_policies(ListAttachedGroupPoliciesInput);
    take_role, role, role_name: list_attached_role_policies(ListAttachedRolePoliciesInput);
}

pub(crate) fn delete_user_permissions_boundary(
    input: DeleteUserPermissionsBoundaryInput,
    _: &Namespace,
) -> Result<IdentityRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user(&mut constraints, input.user_name);
    constraints.finish()?;
    Ok(IdentityRequest::new(user(&name)?, ()))
}

pub(crate) fn delete_role_permissions_boundary(
    input: DeleteRolePermissionsBoundaryInput,
    _: &Namespace,
) -> Result<IdentityRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_role(&mut constraints, input.role_name);
    constraints.finish()?;
    Ok(IdentityRequest::new(role(&name)?, ()))
}

pub(crate) fn no_such_version(arn: &str, version: &str) -> ApiError {
    let text = format!("Policy {arn} version {version} does not exist or is not attachable.");
    ApiError::new(ErrorCode::NoSuchEntity, text)
}

pub(super) fn take_policy(constraints: &mut Constraints, given: Option<String>) -> String {
    take_arn(constraints, "policyArn", given)
}

pub(super) fn policy(arn: &str) -> Entity {
    Entity::Policy(arn.to_owned())
}
