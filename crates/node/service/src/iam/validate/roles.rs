//! Parsing of IAM role operations.

use std::sync::Arc;

use policy::Kind;
use types::{ApiError, IamPath, IdentityKind, Namespace, RoleName, Tag, UniqueId};

use super::target::{Entity, IdentityRequest};
use super::{
    Constraints, DEFAULT_SESSION_SECS, ListByPathParams, SESSION_SECS, document, new_name, path, random_id_bytes, tags,
    take_arn, take_description, take_document, take_list_by_path, take_name, take_path,
};
use crate::iam::messages::{
    CreateRoleInput, DeleteRoleInput, GetRoleInput, ListRolesInput, UpdateAssumeRolePolicyInput,
    UpdateRoleDescriptionInput, UpdateRoleInput,
};

#[derive(Debug)]
pub(crate) struct NewRoleParams {
    pub(crate) id: UniqueId,
    pub(crate) name: RoleName,
    pub(crate) path: IamPath,
    pub(crate) trust: Arc<str>,
    pub(crate) description: Option<Arc<str>>,
    pub(crate) max_session_secs: u32,
    /// The ARN of the permissions boundary.
    pub(crate) boundary: Option<String>,
    pub(crate) tags: Vec<Tag>,
}

#[derive(Debug)]
pub(crate) struct UpdateRoleParams {
    /// An empty string removes the description.
    pub(crate) description: Option<Arc<str>>,
    pub(crate) max_session_secs: Option<u32>,
}

pub(crate) fn create_role(input: CreateRoleInput, _: &Namespace) -> Result<IdentityRequest<NewRoleParams>, ApiError> {
    let mut constraints = Constraints::default();
    take_path(&mut constraints, "path", input.path.as_ref());
    let name = take_role(&mut constraints, input.role_name);
    let trust = take_document(&mut constraints, "assumeRolePolicyDocument", input.assume_role_policy_document);
    take_description(&mut constraints, input.description.as_ref());
    let max_session_secs = take_session_secs(&mut constraints, input.max_session_duration);
    let boundary = input.permissions_boundary.map(|arn| take_arn(&mut constraints, "permissionsBoundary", Some(arn)));
    let tags = tags::take(&mut constraints, Some(input.tags.unwrap_or_default()));
    constraints.finish()?;
    tags::check(&tags)?;
    let name = new_name(&name, RoleName::parse)?;
    let path = path(input.path.as_ref())?;
    let params = NewRoleParams {
        id: UniqueId::new(IdentityKind::Role, random_id_bytes()),
        trust: document(trust, Kind::Trust)?,
        description: input.description.filter(|text| !text.is_empty()).map(Arc::from),
        max_session_secs: max_session_secs.unwrap_or(DEFAULT_SESSION_SECS),
        name: name.clone(),
        path: path.clone(),
        boundary,
        tags,
    };
    Ok(IdentityRequest::new(Entity::NewRole(path, name), params))
}

pub(crate) fn get_role(input: GetRoleInput, _: &Namespace) -> Result<IdentityRequest<()>, ApiError> {
    named(input.role_name)
}

pub(crate) fn delete_role(input: DeleteRoleInput, _: &Namespace) -> Result<IdentityRequest<()>, ApiError> {
    named(input.role_name)
}

fn named(name: Option<String>) -> Result<IdentityRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_role(&mut constraints, name);
    constraints.finish()?;
    Ok(IdentityRequest::new(role(&name)?, ()))
}

pub(crate) fn list_roles(input: ListRolesInput, _: &Namespace) -> Result<IdentityRequest<ListByPathParams>, ApiError> {
    let mut constraints = Constraints::default();
    let params = take_list_by_path(&mut constraints, input.path_prefix, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::Account, params))
}

pub(crate) fn update_role(
    input: UpdateRoleInput,
    _: &Namespace,
) -> Result<IdentityRequest<UpdateRoleParams>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_role(&mut constraints, input.role_name);
    take_description(&mut constraints, input.description.as_ref());
    let max_session_secs = take_session_secs(&mut constraints, input.max_session_duration);
    constraints.finish()?;
    let params = UpdateRoleParams { description: input.description.map(Arc::from), max_session_secs };
    Ok(IdentityRequest::new(role(&name)?, params))
}

pub(crate) fn update_role_description(
    input: UpdateRoleDescriptionInput,
    _: &Namespace,
) -> Result<IdentityRequest<UpdateRoleParams>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_role(&mut constraints, input.role_name);
    match &input.description {
        Some(_) => take_description(&mut constraints, input.description.as_ref()),
        None => constraints.null("description"),
    }
    constraints.finish()?;
    let params = UpdateRoleParams { description: input.description.map(Arc::from), max_session_secs: None };
    Ok(IdentityRequest::new(role(&name)?, params))
}

pub(crate) fn update_assume_role_policy(
    input: UpdateAssumeRolePolicyInput,
    _: &Namespace,
) -> Result<IdentityRequest<Arc<str>>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_role(&mut constraints, input.role_name);
    let trust = take_document(&mut constraints, "policyDocument", input.policy_document);
    constraints.finish()?;
    Ok(IdentityRequest::new(role(&name)?, document(trust, Kind::Trust)?))
}

fn take_session_secs(constraints: &mut Constraints, given: Option<i64>) -> Option<u32> {
    constraints.number("maxSessionDuration", given, SESSION_SECS).and_then(|secs| u32::try_from(secs).ok())
}

pub(super) fn take_role(constraints: &mut Constraints, given: Option<String>) -> String {
    take_name(constraints, "roleName", given, 1..=64)
}

pub(super) fn role(name: &str) -> Result<Entity, ApiError> {
    super::role_name(name).map(Entity::Role)
}
