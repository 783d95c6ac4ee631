//! IAM operations on managed policies and their versions.

use state::{Applied, IdentityChange, IdentityRefusal, NewPolicy, PolicyRef};
use types::ApiError;

use super::errors::refusal;
use super::messages::{
    CreatePolicyInput, CreatePolicyVersionInput, DeletePolicyInput, DeletePolicyVersionInput, GetPolicyInput,
    GetPolicyVersionInput, ListPoliciesInput, ListPoliciesOutput, ListPolicyVersionsInput, ListPolicyVersionsOutput,
    PolicyDescription, PolicyOutput, PolicyVersionDescription, PolicyVersionOutput, SetDefaultPolicyVersionInput,
};
use super::pagination::{Listing, page, page_from};
use super::validate::{
    Entity, IdentityRequest, ListPoliciesParams, NewPolicyParams, NewVersion, Page, PolicyVersionParams, Usage,
    create_policy, create_policy_version, delete_policy, delete_policy_version, get_policy, get_policy_version,
    list_policies, list_policy_versions, no_such_version, set_default_policy_version,
};
use super::{applied, change, describe, id_of, note, own_policy, policy_ref};
use crate::pipeline::authorize::{Action, Authorized, may_tag};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

use_case! {
    CreatePolicy(CreatePolicyInput => IdentityRequest<NewPolicyParams>) -> PolicyOutput = create_policy;
    GetPolicy(GetPolicyInput => IdentityRequest<()>) -> PolicyOutput = get_policy;
    /// Lists the account's customer managed policies and the built-in policies.
    ListPolicies(ListPoliciesInput => IdentityRequest<ListPoliciesParams>) -> ListPoliciesOutput = list_policies;
    CreatePolicyVersion(CreatePolicyVersionInput => IdentityRequest<NewVersion>) -> PolicyVersionOutput
        = create_policy_version;
    GetPolicyVersion(GetPolicyVersionInput => IdentityRequest<PolicyVersionParams>) -> PolicyVersionOutput
        = get_policy_version;
    /// Lists the versions of a managed policy, newest first.
    ListPolicyVersions(ListPolicyVersionsInput => IdentityRequest<Page>) -> ListPolicyVersionsOutput
        = list_policy_versions;
}

changes! {
    type Change = IdentityChange;

    /// Deletes a managed policy. It must not be attached to any identity.
    DeletePolicy(DeletePolicyInput => IdentityRequest<()>) -> () = delete_policy, change = |request, ctx| {
        id_of(&request.entity, ctx).map(IdentityChange::DeletePolicy)
    };
    /// Deletes a non-default version of a managed policy.
    DeletePolicyVersion(DeletePolicyVersionInput => IdentityRequest<PolicyVersionParams>) -> () = delete_policy_version,
        change = |request, ctx| {
            let (policy, version) = version_of(request, ctx)?;
            Ok(IdentityChange::DeletePolicyVersion { policy, version })
        };
    SetDefaultPolicyVersion(SetDefaultPolicyVersionInput => IdentityRequest<PolicyVersionParams>) -> ()
        = set_default_policy_version, change = |request, ctx| {
            let (policy, version) = version_of(request, ctx)?;
            Ok(IdentityChange::SetDefaultPolicyVersion { policy, version })
        };
}

impl Write for CreatePolicy {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        may_tag(ctx, Action::TagPolicy, &request.tags, &**request)?;
        let new = NewPolicy {
            id: request.id,
            name: request.name.clone(),
            path: request.path.clone(),
            description: request.description.clone(),
            document: request.document.clone(),
            tags: request.tags.clone(),
        };
        Ok(change(ctx, IdentityChange::CreatePolicy(new)))
    }

    fn output(done: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let applied = applied(&done)?;
        let policy = PolicyDescription {
            policy_name: request.name.as_str().to_owned(),
            policy_id: request.id.as_str().to_owned(),
            arn: request.entity.future_arn(ctx.namespace.account)?,
            path: request.path.as_str().to_owned(),
            default_version_id: describe::version_id(applied.version?),
            attachment_count: 0,
            permissions_boundary_usage_count: 0,
            description: request.description.clone(),
            create_date: applied.at,
            update_date: applied.at,
            tags: request.tags.clone(),
        };
        Some(PolicyOutput { policy })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

impl Write for CreatePolicyVersion {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        new_version(request, ctx).map(|new| change(ctx, new))
    }

    fn output(done: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let applied = applied(&done)?;
        note(Self::ACTION, &new_version(request, ctx).ok()?, ctx);
        let policy_version = PolicyVersionDescription {
            document: None,
            version_id: describe::version_id(applied.version?),
            is_default_version: request.set_default,
            create_date: applied.at,
        };
        Some(PolicyVersionOutput { policy_version })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

impl Read for GetPolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let arn = arn(&request.entity);
        let policy = match policy_ref(ctx, arn)? {
            PolicyRef::BuiltIn(policy) => describe::built_in_policy(policy, ctx),
            PolicyRef::Customer(_) => describe::policy(own_policy(ctx, arn)?, ctx),
        };
        Ok(PolicyOutput { policy })
    }
}

impl Read for ListPolicies {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let params: &ListPoliciesParams = &request;
        let scope = format!("{}{}{}{:?}", params.built_in, params.customer, params.only_attached, params.usage);
        let listing = Listing { action: Action::ListPolicies, of: &[&scope, &params.path_prefix] };
        let state = ctx.state();
        let account = ctx.namespace.account;
        let mut built_in: Vec<_> = state::BuiltInPolicy::ALL.iter().filter(|_| params.built_in).collect();
        built_in.sort_unstable_by_key(|policy| policy.name().to_ascii_lowercase());
        let built_in = built_in
            .into_iter()
            .map(|policy| (format!("1{}", policy.name().to_ascii_lowercase()), PolicyRef::BuiltIn(*policy), "/"));
        let is_listed = |(_, policy, path): &(String, PolicyRef, &str)| {
            let attached = || state.attachment_count(*policy, account) > 0;
            let bounds = || state.boundary_count(*policy, account) > 0;
            let has_usage = match params.usage {
                None => true,
                Some(Usage::Permissions) => attached(),
                Some(Usage::Boundary) => bounds(),
            };
            path.starts_with(&params.path_prefix) && has_usage && (!params.only_attached || attached())
        };
        let (policies, marker) = page_from(ctx, &listing, &params.page, |after| {
            // Built-in policies come last.
            let has_customers = params.customer && after.is_none_or(|key| key.starts_with('0'));
            let customer = state.managed_policies(account, after.and_then(|key| key.strip_prefix('0')));
            let customer = customer.take(if has_customers { usize::MAX } else { 0 }).map(|policy| {
                (format!("0{}", policy.name.folded()), PolicyRef::Customer(policy.id), policy.path.as_str())
            });
            customer.chain(built_in).filter(is_listed).map(|(key, policy, _)| (key, policy))
        })?;
        let described = policies.into_iter().filter_map(|policy| match policy {
            PolicyRef::BuiltIn(policy) => {
                Some(PolicyDescription { description: None, ..describe::built_in_policy(policy, ctx) })
            }
            PolicyRef::Customer(id) => {
                ctx.state().managed_policy(&id).map(|policy| describe::listed_policy(policy, ctx))
            }
        });
        Ok(ListPoliciesOutput { policies: described.collect(), marker })
    }
}

impl Read for GetPolicyVersion {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let versions = versions(arn(&request.entity), ctx)?;
        let found = versions.into_iter().find(|(number, _)| Some(*number) == request.number);
        let found = found.ok_or_else(|| no_such_version(arn(&request.entity), &request.given))?;
        Ok(PolicyVersionOutput { policy_version: found.1 })
    }
}

impl Read for ListPolicyVersions {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let arn = arn(&request.entity);
        let mut versions = versions(arn, ctx)?;
        versions.sort_unstable_by_key(|(number, _)| std::cmp::Reverse(*number));
        let listing = Listing { action: Action::ListPolicyVersions, of: &[arn] };
        let entries = versions.into_iter().map(|(number, version)| {
            let version = PolicyVersionDescription { document: None, ..version };
            // Pagination needs ascending keys, but versions are listed in descending order.
            (format!("{:010}", u32::MAX - number), version)
        });
        let (versions, marker) = page(ctx, &listing, &request, entries)?;
        Ok(ListPolicyVersionsOutput { versions, marker })
    }
}

fn versions(arn: &str, ctx: &RequestContext<'_>) -> Result<Vec<(u32, PolicyVersionDescription)>, ApiError> {
    Ok(match policy_ref(ctx, arn)? {
        PolicyRef::BuiltIn(policy) => vec![describe::built_in_version(policy, ctx)],
        PolicyRef::Customer(_) => {
            let policy = own_policy(ctx, arn)?;
            policy.versions.iter().map(|version| (version.number, describe::version(policy, version))).collect()
        }
    })
}

fn new_version(request: &IdentityRequest<NewVersion>, ctx: &RequestContext<'_>) -> Result<IdentityChange, ApiError> {
    let policy = id_of(&request.entity, ctx)?;
    let document = request.document.clone();
    let set_default = request.set_default;
    Ok(IdentityChange::CreatePolicyVersion { policy, document, set_default })
}

/// Resolves the policy ID and version number. If the version does not exist, the error includes its ID.
fn version_of(
    request: &IdentityRequest<PolicyVersionParams>,
    ctx: &RequestContext<'_>,
) -> Result<(types::UniqueId, u32), ApiError> {
    let arn = arn(&request.entity);
    let policy = own_policy(ctx, arn)?;
    let version = request.number.filter(|number| policy.version(*number).is_some());
    version.map(|version| (policy.id, version)).ok_or_else(|| no_such_version(arn, &request.given))
}

/// Returns the policy ARN, or an empty string if `entity` is not a policy.
pub(super) fn arn(entity: &Entity) -> &str {
    match entity {
        Entity::Policy(arn) => arn,
        _ => "",
    }
}
