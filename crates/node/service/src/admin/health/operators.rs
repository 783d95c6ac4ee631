//! Finds out whether someone other than root can authenticate and operate the cluster.

use std::sync::Arc;

use state::{BuiltInPolicy, Owner, PolicyRef, Role, State, User};
use types::{AccountId, Principal, SessionName, UniqueId};

use crate::pipeline::RequestContext;
use crate::pipeline::authorize::access_analysis::{Analysis, Callers};
use crate::pipeline::authorize::{Action, Object, RoleObject};
use crate::sts::web_identity::trusted_providers;

const POLICIES: [BuiltInPolicy; 2] = [BuiltInPolicy::ConclaveOperator, BuiltInPolicy::AdministratorAccess];
/// A diagnosis and a repair, which a Deny or a permissions boundary may have taken away.
const ACTIONS: [Action; 2] = [Action::DescribeCluster, Action::RemoveNode];

/// `ctx` must be in the first account, because only that can administer the cluster. Returns `None` if the policies are
/// too complex to analyze. Conditions that a caller can meet, such as MFA or a source address, count as met.
pub(crate) fn has_operator(ctx: &RequestContext<'_>) -> Option<bool> {
    let state = ctx.state();
    let account = ctx.namespace.account;
    let holders =
        || POLICIES.into_iter().flat_map(|policy| state.attached_to(PolicyRef::BuiltIn(policy), account, None));
    let mut users = holders().flat_map(|id| users(state, id));
    let mut roles = holders().filter_map(|id| state.role(&id));
    let is_found = users.any(|user| has_credential(state, user) && may_operate(ctx, &user.principal()))
        || roles.any(|role| is_operator_role(ctx, role));
    // An analysis that runs out of steps allows everything.
    (!ctx.work.steps.is_exhausted()).then_some(is_found)
}

/// Returns the user with this ID, or the members of the group.
fn users(state: &State, id: UniqueId) -> impl Iterator<Item = &Arc<User>> {
    let members = state.group(&id).into_iter().flat_map(|group| state.members(group, None));
    state.user(&id).into_iter().chain(members)
}

fn has_credential(state: &State, user: &User) -> bool {
    state.login_profile(&user.id).is_some()
        || state.bindings_of(&user.id).next().is_some()
        || state.access_keys_of(&Owner::User(user.id)).any(|key| key.active)
}

fn is_operator_role(ctx: &RequestContext<'_>, role: &Role) -> bool {
    let Ok(session) = SessionName::parse("operator") else { return false };
    may_operate(ctx, &role.session(session)) && can_be_assumed(ctx, role)
}

fn can_be_assumed(ctx: &RequestContext<'_>, role: &Role) -> bool {
    let state = ctx.state();
    let arn = role.arn();
    let may_assume = |user: &User| {
        let principal = user.principal();
        is_allowed(ctx, &principal, Action::AssumeRole, &Object::Role(RoleObject::of(&arn, ctx)))
    };
    state.bindings_of(&role.id).next().is_some()
        || trusted_providers(role).iter().any(|arn| is_registered(state, role.account, arn))
        || state.users(role.account, None).any(|user| has_credential(state, user) && may_assume(user))
}

fn is_registered(state: &State, account: AccountId, arn: &str) -> bool {
    state.oidc_provider(arn).is_some_and(|provider| provider.account == account)
}

fn may_operate(ctx: &RequestContext<'_>, principal: &Principal) -> bool {
    ACTIONS.into_iter().all(|action| is_allowed(ctx, principal, action, &Object::Any))
}

fn is_allowed(ctx: &RequestContext<'_>, principal: &Principal, action: Action, object: &Object<'_>) -> bool {
    let policies = ctx.state().principal_policies(principal).unwrap_or_default();
    let ctx = &ctx.as_principal(principal.clone(), &ctx.namespace);
    let analysis = Analysis { ctx, policies: &policies, callers: Callers::Itself };
    analysis.on(action, object).is_some()
}
