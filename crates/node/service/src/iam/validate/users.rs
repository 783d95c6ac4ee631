//! Parsing of IAM user operations.

use types::{ApiError, IamPath, IdentityKind, Namespace, Tag, UniqueId, UserName};

use super::target::{Entity, IdentityRequest};
use super::{
    Constraints, ListByPathParams, USER_NAME_CHARS, new_name, path, random_id_bytes, tags, take_arn, take_name,
    take_path,
};
use crate::iam::messages::{CreateUserInput, DeleteUserInput, GetUserInput, ListUsersInput, UpdateUserInput};

#[derive(Debug)]
pub(crate) struct NewUserParams {
    pub(crate) id: UniqueId,
    pub(crate) name: UserName,
    pub(crate) path: IamPath,
    /// The ARN of the permissions boundary.
    pub(crate) boundary: Option<String>,
    pub(crate) tags: Vec<Tag>,
}

/// The new name and path of a user.
#[derive(Debug)]
pub(crate) struct RenamedUser {
    pub(crate) name: Option<UserName>,
    pub(crate) path: Option<IamPath>,
}

pub(crate) fn create_user(input: CreateUserInput, _: &Namespace) -> Result<IdentityRequest<NewUserParams>, ApiError> {
    let mut constraints = Constraints::default();
    take_path(&mut constraints, "path", input.path.as_ref());
    let name = take_name(&mut constraints, "userName", input.user_name, 1..=64);
    let boundary = input.permissions_boundary.map(|arn| take_arn(&mut constraints, "permissionsBoundary", Some(arn)));
    let tags = tags::take(&mut constraints, Some(input.tags.unwrap_or_default()));
    constraints.finish()?;
    tags::check(&tags)?;
    let name = new_name(&name, UserName::parse)?;
    let path = path(input.path.as_ref())?;
    let entity = Entity::NewUser(path.clone(), name.clone());
    let id = UniqueId::new(IdentityKind::User, random_id_bytes());
    Ok(IdentityRequest::new(entity, NewUserParams { id, name, path, boundary, tags }))
}

pub(crate) fn get_user(input: GetUserInput, _: &Namespace) -> Result<IdentityRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user_or_caller(&mut constraints, input.user_name);
    constraints.finish()?;
    Ok(IdentityRequest::new(user_or_caller(name)?, ()))
}

pub(crate) fn list_users(input: ListUsersInput, _: &Namespace) -> Result<IdentityRequest<ListByPathParams>, ApiError> {
    let mut constraints = Constraints::default();
    let params = super::take_list_by_path(&mut constraints, input.path_prefix, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::Account, params))
}

pub(crate) fn update_user(input: UpdateUserInput, _: &Namespace) -> Result<IdentityRequest<RenamedUser>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user(&mut constraints, input.user_name);
    take_path(&mut constraints, "newPath", input.new_path.as_ref());
    let new = input.new_user_name.map(|new| take_name(&mut constraints, "newUserName", Some(new), 1..=64));
    constraints.finish()?;
    let params = RenamedUser {
        name: new.map(|new| new_name(&new, UserName::parse)).transpose()?,
        path: input.new_path.as_ref().map(|given| path(Some(given))).transpose()?,
    };
    Ok(IdentityRequest::new(user(&name)?, params))
}

pub(crate) fn delete_user(input: DeleteUserInput, _: &Namespace) -> Result<IdentityRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user(&mut constraints, input.user_name);
    constraints.finish()?;
    Ok(IdentityRequest::new(user(&name)?, ()))
}

/// Returns the authorization target of a request about an existing user.
pub(crate) fn user_target(name: &UserName) -> IdentityRequest<()> {
    IdentityRequest::new(Entity::User(name.clone()), ())
}

pub(super) fn take_user(constraints: &mut Constraints, given: Option<String>) -> String {
    take_name(constraints, "userName", given, USER_NAME_CHARS)
}

pub(super) fn take_user_or_caller(constraints: &mut Constraints, given: Option<String>) -> Option<String> {
    given.map(|name| take_user(constraints, Some(name)))
}

pub(super) fn user(name: &str) -> Result<Entity, ApiError> {
    super::user_name(name).map(Entity::User)
}

pub(super) fn user_or_caller(name: Option<String>) -> Result<Entity, ApiError> {
    name.map_or(Ok(Entity::Caller), |name| user(&name))
}
