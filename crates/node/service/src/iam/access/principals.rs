//! The ListAllowedPrincipals operation, and what it shares with ListPathAccess.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::console::ListAllowedPrincipalsInput;
use api::responses;
use policy::{Kind, Policy};
use serde_json::Value;
use types::{AccountId, ApiError, Namespace, Principal, limits};

use super::identity::{self, Identity};
use super::survey::{Question, survey};
use crate::pipeline::authorize::access_analysis::{AccessConditions, cross_account_conditions};
use crate::pipeline::authorize::{Action, Authorized, Object, SecretObject, also_allowed, must_be_allowed};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::resource_id::secret_target;
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};
use crate::secrets::access::action;
use crate::secrets::backup_targets::no_policy;
use crate::secrets::history::SecretQuery;
use crate::secrets::validate::malformed;

/// Cost of loading the policies and condition keys of one principal.
const STEPS_PER_PRINCIPAL: u64 = 1 << 14;
/// Total size of the conditions in a response. Later principals are listed without theirs.
const CONDITION_BYTES: usize = 1 << 20;
const OMITTED: &str = "the request meets conditions that do not fit in this response";

use_case! {
    /// Lists the principals that may perform an action on a secret, under its current policy or a draft.
    ListAllowedPrincipals(ListAllowedPrincipalsInput => AllowedPrincipalsQuery) -> Principals = parse_principals_query,
        action = SimulatePrincipalPolicy;
}

pub(crate) struct AllowedPrincipalsQuery {
    of: SecretQuery,
    action: Action,
    /// A policy to evaluate instead of the secret's own. An empty string means no policy.
    draft: Option<String>,
}

no_resource!(AllowedPrincipalsQuery);

fn parse_principals_query(
    input: ListAllowedPrincipalsInput,
    home: &Namespace,
) -> Result<AllowedPrincipalsQuery, ApiError> {
    let mut constraints = Constraints::default();
    let draft = constraints.text("resourcePolicy", input.resource_policy, 0..=limits::RESOURCE_POLICY_CHARS);
    constraints.finish()?;
    let action = input.action_name.as_deref().map_or(Ok(Action::GetSecretValue), action)?;
    Ok(AllowedPrincipalsQuery { of: SecretQuery { secret: secret_target(input.secret_id, home)? }, action, draft })
}

impl Read for ListAllowedPrincipals {
    async fn act(
        question: Authorized<'_, AllowedPrincipalsQuery>,
        ctx: &RequestContext<'_>,
    ) -> Result<Principals, ApiError> {
        // The response quotes the secret's policy.
        also_allowed(ctx, Action::GetResourcePolicy, &question.of)?;
        let state = ctx.state();
        let account = ctx.namespace.account;
        let secret = ctx.secret(&question.of.secret)?;
        let stored = || state.displayed_resource_policy(secret).map(|text| text.to_string());
        let text = question.draft.clone().or_else(stored).filter(|text| !text.trim().is_empty());
        let written = text
            .as_deref()
            .map(|text| Policy::parse(text, Kind::Resource))
            .transpose()
            .map_err(|error| malformed(&error))?;
        let draft = question.draft.as_ref().map(|_| written.clone().map_or_else(no_policy, Ok)).transpose()?;
        let draft = draft.map(|draft| Arc::new(draft.resolve(|arn| state.id_of_arn(arn))));
        let object =
            Object::Secret(SecretObject { policy: draft.as_ref(), ..SecretObject::of(&question.of.secret, ctx) });

        let is_principal = |identity: &Identity| identity.kind != identity::Kind::Group;
        let own = own_account(ctx).into_iter().filter(|(_, identity)| identity.as_ref().is_none_or(is_principal));
        let (arns, identities): (Vec<_>, Vec<_>) = own.unzip();
        let ways = survey(ctx, Question::Secret(question.action, &object), &identities).await?;
        let mut allowed = Vec::new();
        let mut budget = ConditionBudget::default();
        let mut fit = |mut conditions| {
            budget.fit(&mut conditions);
            conditions
        };
        for ((arn, identity), ways) in arns.into_iter().zip(identities).zip(ways) {
            let (kind, name) = identity.map_or_else(|| ("root", "root".to_owned()), |it| (it.kind.name(), it.name));
            for way in ways {
                may_simulate(ctx, &arn)?;
                let through_roles = way.role_names();
                let conditions = fit(way.reach.access);
                allowed.push(Allowed { arn: arn.clone(), kind, name: name.clone(), conditions, through_roles });
            }
            ctx.work.yield_if_needed().await?;
        }
        let Some((policy, text)) = written.zip(text) else { return Ok(Principals(allowed)) };
        for (name, arn) in foreign_principals(&text, account) {
            if let Some(conditions) = cross_account_conditions(ctx, question.action, (&object, &policy), &arn) {
                let arn = if name == "*" { name.clone() } else { arn };
                let conditions = fit(conditions);
                allowed.push(Allowed { arn, kind: "other account", name, conditions, through_roles: Vec::new() });
            }
            ctx.work.steps.take(STEPS_PER_PRINCIPAL);
            ctx.work.yield_if_needed().await?;
        }
        Ok(Principals(allowed))
    }
}

/// The bytes of conditions that a response has so far.
#[derive(Default)]
pub(super) struct ConditionBudget(usize);

impl ConditionBudget {
    /// Replaces the conditions with a short note if the response has no space for them.
    pub(super) fn fit(&mut self, access: &mut AccessConditions) {
        self.0 += access.conditions.iter().map(String::len).sum::<usize>();
        if self.0 > CONDITION_BYTES && !access.conditions.is_empty() {
            access.conditions = vec![OMITTED.to_owned()];
        }
    }
}

/// Checks that the caller may simulate the policies of a listed principal. A denial fails the whole request, because a
/// list with omissions would understate who has access.
pub(super) fn may_simulate(ctx: &RequestContext<'_>, arn: &str) -> Result<(), ApiError> {
    let state = ctx.state();
    let tags = state.id_of_arn(arn).and_then(|id| {
        state.user(&id).map(|user| user.tags.as_slice()).or_else(|| state.role(&id).map(|role| role.tags.as_slice()))
    });
    let object = Object::Named { arn: arn.into(), tags: tags.unwrap_or_default() };
    must_be_allowed(ctx, Action::SimulatePrincipalPolicy, &object, None).map(drop)
}

/// Returns the principals outside `account` that a policy could admit, each as written and as an ARN. `*` is represented
/// by an account ID that does not exist.
pub(super) fn foreign_principals(text: &str, account: AccountId) -> BTreeSet<(String, String)> {
    fn each(value: &Value) -> &[Value] {
        value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
    }
    let document: Value = serde_json::from_str(text).unwrap_or_default();
    let mut names = Vec::new();
    for statement in each(&document["Statement"]) {
        // `NotPrincipal` exempts its principals from a Deny, and extends an Allow to everyone else.
        let is_for_all_others = statement["Effect"] == "Allow" && !statement["NotPrincipal"].is_null();
        names.extend(is_for_all_others.then_some("*"));
        for element in [&statement["Principal"], &statement["NotPrincipal"]] {
            names.extend(each(element.get("AWS").unwrap_or(element)).iter().filter_map(Value::as_str));
        }
    }
    let found = |name: &str| {
        let owner = if name == "*" { "000000000000" } else { name.split(':').nth(4).unwrap_or(name) };
        let owner = owner.parse().ok().filter(|owner| *owner != account)?;
        let arn = if name.starts_with("arn:") { name.to_owned() } else { Principal::Root(owner).arn() };
        Some((name.to_owned(), arn))
    };
    names.into_iter().filter_map(found).collect()
}

/// Returns root, which has no [`Identity`], and every group, user and role, each with its ARN.
pub(super) fn own_account(ctx: &RequestContext<'_>) -> Vec<(String, Option<Identity>)> {
    let state = ctx.state();
    let account = ctx.namespace.account;
    let groups = state.groups(account, None).map(|group| (group.arn(), group.id));
    let users = state.users(account, None).map(|user| (user.arn(), user.id));
    let roles = state.roles(account, None).map(|role| (role.arn(), role.id));
    let identities = groups.chain(users).chain(roles).map(|(arn, id)| (arn, Identity::with_id(state, id)));
    [(Principal::Root(account).arn(), None)].into_iter().chain(identities).collect()
}

pub(crate) struct Principals(Vec<Allowed>);

#[cfg(test)]
impl Principals {
    pub(crate) fn conditions_of(self, arn: &str) -> Option<Vec<String>> {
        self.0.into_iter().find(|allowed| allowed.arn == arn).map(|allowed| allowed.conditions.conditions)
    }
}

struct Allowed {
    arn: String,
    kind: &'static str,
    name: String,
    conditions: AccessConditions,
    through_roles: Vec<String>,
}

responses! {
    Principals: |principals| {
        "Principals": principals.0,
    }
    Allowed: |allowed| {
        "Arn": allowed.arn,
        "Kind": allowed.kind,
        "Name": allowed.name,
        "Conditions": allowed.conditions.conditions,
        "Reason": allowed.conditions.reason,
        "Expiration": allowed.conditions.expiration,
        "ThroughRoles": allowed.through_roles,
    }
}
