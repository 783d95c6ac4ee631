//! IAM groups and group membership.

use state::{Applied, Group, IdentityChange, IdentityRefusal, NewGroup};
use std::sync::Arc;
use types::ApiError;

use super::errors::refusal;
use super::messages::{
    AddUserToGroupInput, CreateGroupInput, CreateGroupOutput, DeleteGroupInput, GetGroupInput, GetGroupOutput,
    GroupDescription, ListGroupsForUserInput, ListGroupsInput, ListGroupsOutput, RemoveUserFromGroupInput,
    UpdateGroupInput,
};
use super::pagination::{Listing, page, page_from};
use super::validate::{
    Entity, IdentityRequest, ListByPathParams, Membership, NewGroupParams, Page, RenamedGroup, add_user_to_group,
    create_group, delete_group, get_group, list_groups, list_groups_for_user, no_such, remove_user_from_group,
    update_group,
};
use super::{applied, authorize_rename, change, describe, group, id_of, user};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Plan, Read, RequestContext, Write};

use_case! {
    /// Creates a group.
    CreateGroup(CreateGroupInput => IdentityRequest<NewGroupParams>) -> CreateGroupOutput = create_group;
    /// Returns a group and its members.
    GetGroup(GetGroupInput => IdentityRequest<Page>) -> GetGroupOutput = get_group;
    /// Lists the groups of the account.
    ListGroups(ListGroupsInput => IdentityRequest<ListByPathParams>) -> ListGroupsOutput = list_groups;
    /// Lists the groups of a user.
    ListGroupsForUser(ListGroupsForUserInput => IdentityRequest<Page>) -> ListGroupsOutput = list_groups_for_user;
}

changes! {
    type Change = IdentityChange;

    /// Changes a group's name or path.
    UpdateGroup(UpdateGroupInput => IdentityRequest<RenamedGroup>) -> () = update_group, change = |request, ctx| {
        let Entity::Group(name) = &request.entity else { return Err(no_such("group", "")) };
        let group = group(ctx, name)?;
        let name = request.name.clone();
        let path = request.path.clone();
        let future = Entity::NewGroup(path.clone().unwrap_or_else(|| group.path.clone()), name.clone().unwrap_or_else(|| group.name.clone()));
        authorize_rename(ctx, Action::UpdateGroup, &future, &[])?;
        Ok(IdentityChange::UpdateGroup { group: group.id, name, path })
    };
    /// Deletes a group that has no members or policies.
    DeleteGroup(DeleteGroupInput => IdentityRequest<()>) -> () = delete_group, change = |request, ctx| {
        id_of(&request.entity, ctx).map(IdentityChange::DeleteGroup)
    };
    /// Adds a user to a group.
    AddUserToGroup(AddUserToGroupInput => IdentityRequest<Membership>) -> () = add_user_to_group,
        change = |request, ctx| {
            let group = id_of(&request.entity, ctx)?;
            Ok(IdentityChange::AddUserToGroup { user: user(ctx, &request.user)?.id, group })
        };
    /// Removes a user from a group.
    RemoveUserFromGroup(RemoveUserFromGroupInput => IdentityRequest<Membership>) -> () = remove_user_from_group,
        change = |request, ctx| {
            let group = id_of(&request.entity, ctx)?;
            Ok(IdentityChange::RemoveUserFromGroup { user: user(ctx, &request.user)?.id, group })
        };
}

impl Write for CreateGroup {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let new = NewGroup { id: request.id, name: request.name.clone(), path: request.path.clone() };
        Ok(change(ctx, IdentityChange::CreateGroup(new)))
    }

    fn output(done: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let group = GroupDescription {
            path: request.path.as_str().to_owned(),
            group_name: request.name.clone(),
            group_id: request.id,
            arn: request.entity.future_arn(ctx.namespace.account)?,
            create_date: applied(&done)?.at,
        };
        Some(CreateGroupOutput { group })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

impl Read for GetGroup {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let Entity::Group(name) = &request.entity else { return Err(no_such("group", "")) };
        let group = group(ctx, name)?;
        let listing = Listing { action: Action::GetGroup, of: &[group.id.as_str()] };
        let (users, marker) = page_from(ctx, &listing, &request, |after| {
            ctx.state().members(group, after).map(|user| (user.name.folded().as_ref().to_owned(), user))
        })?;
        let users = users.into_iter().map(|user| describe::listed_user(user)).collect();
        Ok(GetGroupOutput { group: describe::group(group), users, marker })
    }
}

impl Read for ListGroups {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let listing = Listing { action: Action::ListGroups, of: &[&request.path_prefix] };
        let (groups, marker) = page_from(ctx, &listing, &request.page, |after| {
            let groups = ctx.state().groups(ctx.namespace.account, after);
            groups.filter(|group| group.path.as_str().starts_with(&request.path_prefix)).map(by_name)
        })?;
        Ok(ListGroupsOutput { groups: groups.into_iter().map(|group| describe::group(group)).collect(), marker })
    }
}

impl Read for ListGroupsForUser {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let Entity::User(name) = &request.entity else { return Err(no_such("user", "")) };
        let user = user(ctx, name)?;
        let listing = Listing { action: Action::ListGroupsForUser, of: &[user.id.as_str()] };
        let mut groups: Vec<_> = user.groups.iter().filter_map(|id| ctx.state().group(id)).map(by_name).collect();
        groups.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        let (groups, marker) = page(ctx, &listing, &request, groups.into_iter())?;
        Ok(ListGroupsOutput { groups: groups.into_iter().map(|group| describe::group(group)).collect(), marker })
    }
}

fn by_name(group: &Arc<Group>) -> (String, &Arc<Group>) {
    (group.name.folded().as_ref().to_owned(), group)
}
