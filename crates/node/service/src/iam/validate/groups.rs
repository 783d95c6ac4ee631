//! Parsing of IAM group and group membership operations.

use types::{ApiError, GroupName, IamPath, IdentityKind, Namespace, UniqueId, UserName};

use super::target::{Entity, IdentityRequest};
use super::users::take_user;
use super::{
    Constraints, ListByPathParams, Page, new_name, path, random_id_bytes, take_list_by_path, take_name, take_page,
    take_path,
};
use crate::iam::messages::{
    AddUserToGroupInput, CreateGroupInput, DeleteGroupInput, GetGroupInput, ListGroupsForUserInput, ListGroupsInput,
    RemoveUserFromGroupInput, UpdateGroupInput,
};

#[derive(Debug)]
pub(crate) struct NewGroupParams {
    pub(crate) id: UniqueId,
    pub(crate) name: GroupName,
    pub(crate) path: IamPath,
}

/// The new name and path of a group.
#[derive(Debug)]
pub(crate) struct RenamedGroup {
    pub(crate) name: Option<GroupName>,
    pub(crate) path: Option<IamPath>,
}

/// The user to add to or remove from a group.
#[derive(Debug)]
pub(crate) struct Membership {
    pub(crate) user: UserName,
}

pub(crate) fn create_group(
    input: CreateGroupInput,
    _: &Namespace,
) -> Result<IdentityRequest<NewGroupParams>, ApiError> {
    let mut constraints = Constraints::default();
    take_path(&mut constraints, "path", input.path.as_ref());
    let name = take_group(&mut constraints, input.group_name);
    constraints.finish()?;
    let name = new_name(&name, GroupName::parse)?;
    let path = path(input.path.as_ref())?;
    let entity = Entity::NewGroup(path.clone(), name.clone());
    Ok(IdentityRequest::new(
        entity,
        NewGroupParams { id: UniqueId::new(IdentityKind::Group, random_id_bytes()), name, path },
    ))
}

pub(crate) fn get_group(input: GetGroupInput, _: &Namespace) -> Result<IdentityRequest<Page>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_group(&mut constraints, input.group_name);
    let page = take_page(&mut constraints, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(group(&name)?, page))
}

pub(crate) fn list_groups(
    input: ListGroupsInput,
    _: &Namespace,
) -> Result<IdentityRequest<ListByPathParams>, ApiError> {
    let mut constraints = Constraints::default();
    let params = take_list_by_path(&mut constraints, input.path_prefix, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::Account, params))
}

pub(crate) fn update_group(input: UpdateGroupInput, _: &Namespace) -> Result<IdentityRequest<RenamedGroup>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_group(&mut constraints, input.group_name);
    take_path(&mut constraints, "newPath", input.new_path.as_ref());
    let new = input.new_group_name.map(|new| take_name(&mut constraints, "newGroupName", Some(new), 1..=128));
    constraints.finish()?;
    let params = RenamedGroup {
        name: new.map(|new| new_name(&new, GroupName::parse)).transpose()?,
        path: input.new_path.as_ref().map(|given| path(Some(given))).transpose()?,
    };
    Ok(IdentityRequest::new(group(&name)?, params))
}

pub(crate) fn delete_group(input: DeleteGroupInput, _: &Namespace) -> Result<IdentityRequest<()>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_group(&mut constraints, input.group_name);
    constraints.finish()?;
    Ok(IdentityRequest::new(group(&name)?, ()))
}

pub(crate) fn add_user_to_group(
    input: AddUserToGroupInput,
    _: &Namespace,
) -> Result<IdentityRequest<Membership>, ApiError> {
    membership(input.group_name, input.user_name)
}

pub(crate) fn remove_user_from_group(
    input: RemoveUserFromGroupInput,
    _: &Namespace,
) -> Result<IdentityRequest<Membership>, ApiError> {
    membership(input.group_name, input.user_name)
}

fn membership(group_name: Option<String>, user: Option<String>) -> Result<IdentityRequest<Membership>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_group(&mut constraints, group_name);
    let user = take_user(&mut constraints, user);
    constraints.finish()?;
    Ok(IdentityRequest::new(group(&name)?, Membership { user: super::user_name(&user)? }))
}

pub(crate) fn list_groups_for_user(
    input: ListGroupsForUserInput,
    _: &Namespace,
) -> Result<IdentityRequest<Page>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user(&mut constraints, input.user_name);
    let page = take_page(&mut constraints, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(super::users::user(&name)?, page))
}

pub(super) fn take_group(constraints: &mut Constraints, given: Option<String>) -> String {
    take_name(constraints, "groupName", given, 1..=128)
}

pub(super) fn group(name: &str) -> Result<Entity, ApiError> {
    super::group_name(name).map(Entity::Group)
}
