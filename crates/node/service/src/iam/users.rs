//! IAM operations on users.

use state::{Applied, IdentityChange, IdentityRefusal, NewUser};
use types::{ApiError, Principal, Timestamp};

use super::errors::refusal;
use super::messages::{
    CreateUserInput, CreateUserOutput, DeleteUserInput, GetUserInput, GetUserOutput, ListUsersInput, ListUsersOutput,
    RootDescription, UpdateUserInput, UserDescription,
};
use super::pagination::{Listing, page_from};
use super::validate::{
    Entity, IdentityRequest, ListByPathParams, NewUserParams, RenamedUser, create_user, delete_user, get_user,
    list_users, no_such, update_user,
};
use super::{applied, authorize_rename, caller, change, describe, id_of, policy_ref, user};
use crate::pipeline::authorize::{Action, Authorized, may_tag};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Plan, Read, RequestContext, Write};

use_case! {
    CreateUser(CreateUserInput => IdentityRequest<NewUserParams>) -> CreateUserOutput = create_user;
    /// Returns a user, by default the caller.
    GetUser(GetUserInput => IdentityRequest<()>) -> GetUserOutput = get_user;
    ListUsers(ListUsersInput => IdentityRequest<ListByPathParams>) -> ListUsersOutput = list_users;
}

changes! {
    type Change = IdentityChange;

    /// Changes a user's name or path.
    UpdateUser(UpdateUserInput => IdentityRequest<RenamedUser>) -> () = update_user, change = |request, ctx| {
        let Entity::User(name) = &request.entity else { return Err(no_such("user", "")) };
        let user = user(ctx, name)?;
        let name = request.name.clone();
        let path = request.path.clone();
        let future = Entity::NewUser(path.clone().unwrap_or_else(|| user.path.clone()), name.clone().unwrap_or_else(|| user.name.clone()));
        authorize_rename(ctx, Action::UpdateUser, &future, &user.tags)?;
        Ok(IdentityChange::UpdateUser { user: user.id, name, path })
    };
    /// Deletes a user. Its access keys, policies, group memberships and other dependent resources must be removed
    /// first.
    DeleteUser(DeleteUserInput => IdentityRequest<()>) -> () = delete_user, change = |request, ctx| {
        id_of(&request.entity, ctx).map(IdentityChange::DeleteUser)
    };
}

impl Write for CreateUser {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        may_tag(ctx, Action::TagUser, &request.tags, &**request)?;
        let boundary = request.boundary.as_ref().map(|arn| policy_ref(ctx, arn)).transpose()?;
        let id = request.id;
        let name = request.name.clone();
        let path = request.path.clone();
        let new = NewUser { id, name, path, boundary, tags: request.tags.clone() };
        Ok(change(ctx, IdentityChange::CreateUser(new)))
    }

    fn output(done: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let user = UserDescription {
            path: request.path.as_str().to_owned(),
            user_name: request.name.clone(),
            user_id: request.id,
            arn: request.entity.future_arn(ctx.namespace.account)?,
            create_date: applied(&done)?.at,
            permissions_boundary: request.boundary.clone(),
            tags: request.tags.clone(),
        };
        Some(CreateUserOutput { user })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

impl Read for GetUser {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        if let (Entity::Caller, Principal::Root(account)) = (&request.entity, &ctx.principal) {
            let root = RootDescription {
                user_id: account.to_string(),
                arn: ctx.principal.arn(),
                create_date: ctx
                    .state()
                    .access_keys_of(&state::Owner::Root(*account))
                    .map(|key| key.created)
                    .min()
                    .unwrap_or(Timestamp::ZERO),
            };
            return Ok(GetUserOutput::Root(root));
        }
        let found = match &request.entity {
            Entity::User(name) => user(ctx, name)?,
            _ => caller(ctx)?,
        };
        Ok(GetUserOutput::User(describe::user(found, ctx)))
    }
}

impl Read for ListUsers {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let listing = Listing { action: Action::ListUsers, of: &[&request.path_prefix] };
        let (users, marker) = page_from(ctx, &listing, &request.page, |after| {
            let users = ctx.state().users(ctx.namespace.account, after);
            let users = users.filter(|user| user.path.as_str().starts_with(&request.path_prefix));
            users.map(|user| (user.name.folded().as_ref().to_owned(), user))
        })?;
        Ok(ListUsersOutput { users: users.into_iter().map(|user| describe::listed_user(user)).collect(), marker })
    }
}
