//! IAM operations on roles.

use std::sync::Arc;

use policy::{Kind, Policy};
use state::{Applied, IdentityChange, IdentityRefusal, NewRole};
use types::{ApiError, ErrorCode, limits};

use super::errors::refusal;
use super::messages::{
    CreateRoleInput, DeleteRoleInput, GetRoleInput, GetRoleOutput, ListRolesInput, ListRolesOutput, RoleDescription,
    RoleOutput, UpdateAssumeRolePolicyInput, UpdateRoleDescriptionInput, UpdateRoleInput, UpdateRoleOutput,
};
use super::pagination::{Listing, page_with_byte_limit};
use super::validate::{
    Entity, IdentityRequest, ListByPathParams, NewRoleParams, UpdateRoleParams, create_role, delete_role, get_role,
    list_roles, no_such, update_assume_role_policy, update_role, update_role_description,
};
use super::{applied, change, describe, id_of, open_trust, policy_ref, role};
use crate::pipeline::authorize::{Action, Authorized, may_tag};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Plan, Read, RequestContext, Write};

use_case! {
    CreateRole(CreateRoleInput => IdentityRequest<NewRoleParams>) -> RoleOutput = create_role;
    GetRole(GetRoleInput => IdentityRequest<()>) -> GetRoleOutput = get_role;
    ListRoles(ListRolesInput => IdentityRequest<ListByPathParams>) -> ListRolesOutput = list_roles;
    /// Updates a role's description or maximum session duration.
    UpdateRole(UpdateRoleInput => IdentityRequest<UpdateRoleParams>) -> UpdateRoleOutput = update_role;
    /// Updates a role's description and returns the role.
    UpdateRoleDescription(UpdateRoleDescriptionInput => IdentityRequest<UpdateRoleParams>) -> RoleOutput
        = update_role_description;
}

changes! {
    type Change = IdentityChange;

    /// Deletes a role. Its policies and other dependent resources must be removed first.
    DeleteRole(DeleteRoleInput => IdentityRequest<()>) -> () = delete_role, change = |request, ctx| {
        id_of(&request.entity, ctx).map(IdentityChange::DeleteRole)
    };
    /// Replaces a role's trust policy.
    UpdateAssumeRolePolicy(UpdateAssumeRolePolicyInput => IdentityRequest<Arc<str>>) -> () = update_assume_role_policy,
        change = |request, ctx| {
            let role = id_of(&request.entity, ctx)?;
            check_trust_policy(request, &request.entity, ctx)?;
            Ok(IdentityChange::UpdateTrustPolicy { role, document: (**request).clone() })
        };
}

/// Rejects a new trust policy that names a deleted user or role, or that admits strangers.
///
/// The state machine does not repeat this check, so roles that are already stored keep working.
fn check_trust_policy(trust: &str, role: &Entity, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let malformed = |text: String| ApiError::new(ErrorCode::MalformedPolicyDocument, text);
    let policy = Policy::parse(trust, Kind::Trust).map_err(|error| malformed(error.to_string()))?;
    if let Some(id) = ctx.state().unknown_principal_id(&policy) {
        return Err(malformed(format!("Invalid principal in policy: \"AWS\":\"{id}\"")));
    }
    // The state machine enforces this quota too. It takes precedence over the work limit of the analysis below.
    if trust.chars().filter(|c| !c.is_ascii_whitespace()).count() > limits::TRUST_POLICY_CHARS {
        return Err(refusal(IdentityRefusal::TrustPolicyTooLong, role));
    }
    open_trust::check_policy(&policy, ctx)
}

impl Write for CreateRole {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        may_tag(ctx, Action::TagRole, &request.tags, &**request)?;
        check_trust_policy(&request.trust, &request.entity, ctx)?;
        let boundary = request.boundary.as_ref().map(|arn| policy_ref(ctx, arn)).transpose()?;
        let new = NewRole {
            id: request.id,
            name: request.name.clone(),
            path: request.path.clone(),
            trust: request.trust.clone(),
            description: request.description.clone(),
            max_session_secs: request.max_session_secs,
            boundary,
            tags: request.tags.clone(),
        };
        Ok(change(ctx, IdentityChange::CreateRole(new)))
    }

    fn output(done: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let role = RoleDescription {
            path: request.path.as_str().to_owned(),
            role_name: request.name.clone(),
            role_id: request.id,
            arn: request.entity.future_arn(ctx.namespace.account)?,
            create_date: applied(&done)?.at,
            assume_role_policy_document: request.trust.clone(),
            description: request.description.clone(),
            max_session_duration: request.max_session_secs,
            permissions_boundary: request.boundary.clone(),
            tags: request.tags.clone(),
        };
        Some(RoleOutput { role })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

fn updated<T>(request: &IdentityRequest<UpdateRoleParams>, ctx: &RequestContext<'_>) -> Result<Plan<T>, ApiError> {
    let role = id_of(&request.entity, ctx)?;
    let description = request.description.clone();
    let max_session_secs = request.max_session_secs;
    Ok(change(ctx, IdentityChange::UpdateRole { role, description, max_session_secs }))
}

impl Write for UpdateRole {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        updated(request, ctx)
    }

    fn output(done: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        applied(&done).map(|_| UpdateRoleOutput)
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

impl Write for UpdateRoleDescription {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        updated(request, ctx)
    }

    /// `ctx` holds the state used to plan the change. `apply` rejects the change if the role has been modified since
    /// then.
    fn output(done: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        applied(&done)?;
        let described = described(&request.entity, ctx).ok()?;
        let description = request.description.clone().filter(|text| !text.is_empty());
        Some(RoleOutput { role: RoleDescription { description, ..described } })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

fn described(entity: &Entity, ctx: &RequestContext<'_>) -> Result<RoleDescription, ApiError> {
    let Entity::Role(name) = entity else { return Err(no_such("role", "")) };
    role(ctx, name).map(|role| describe::role(role, ctx))
}

impl Read for GetRole {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        described(&request.entity, ctx).map(|role| GetRoleOutput { role })
    }
}

impl Read for ListRoles {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let listing = Listing { action: Action::ListRoles, of: &[&request.path_prefix] };
        // Trust policies may be long.
        let (roles, marker) = page_with_byte_limit(
            ctx,
            &listing,
            &request.page,
            |role| api::size(role),
            |after| {
                let roles = ctx.state().roles(ctx.namespace.account, after);
                let roles = roles.filter(|role| role.path.as_str().starts_with(&request.path_prefix));
                roles.map(|role| (role.name.folded().as_ref().to_owned(), describe::listed_role(role, ctx)))
            },
        )?;
        Ok(ListRolesOutput { roles, marker })
    }
}
