//! Access analysis for the console: which principals can use a secret, and which actions the caller is denied on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::console::{ExplainOwnAccessInput, ListAllowedPrincipalsInput};
use api::responses;
use policy::{Kind, Policy};
use serde_json::Value;
use types::{AccountId, ApiError, ErrorCode, Namespace, Principal, SessionName, limits};

use super::history::SecretQuery;
use crate::pipeline::authorize::access_analysis::{AccessConditions, Analysis, Callers, cross_account_conditions};
use crate::pipeline::authorize::any_caller::AnyCaller;
use crate::pipeline::authorize::{
    Action, Authorized, Object, SecretObject, also_allowed, may_use_key, must_be_allowed,
};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::resource_id::secret_target;
use crate::pipeline::secret_keys::key_uses;
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};
use crate::secrets::backup_targets::no_policy;
use crate::secrets::targets::CurrentValue;
use crate::secrets::validate::malformed;

const OWN_ACTIONS: usize = 50;
/// Cost of loading the policies and condition keys of one principal.
const STEPS_PER_PRINCIPAL: u64 = 1 << 14;
/// Total size of the conditions in a response. Later principals are listed without theirs.
const CONDITION_BYTES: usize = 1 << 20;
const OMITTED: &str = "the request meets conditions that do not fit in this response";

use_case! {
    /// Lists the principals that may perform an action on a secret, under its current policy or a draft.
    ListAllowedPrincipals(ListAllowedPrincipalsInput => AllowedPrincipalsQuery) -> Principals = parse_principals_query,
        action = SimulatePrincipalPolicy;
    /// Returns the denial messages that the caller would get for the given actions.
    ExplainOwnAccess(ExplainOwnAccessInput => AnyCaller<(SecretQuery, Vec<Action>)>) -> Denials = parse_own_access_query;
}

pub(crate) struct AllowedPrincipalsQuery {
    of: SecretQuery,
    action: Action,
    /// A policy to evaluate instead of the secret's own. An empty string means no policy.
    draft: Option<String>,
}

no_resource!(AllowedPrincipalsQuery);

fn action(name: &str) -> Result<Action, ApiError> {
    let found = Action::from_name(name).filter(|action| action.name().starts_with("secretsmanager:"));
    found.ok_or_else(|| {
        ApiError::new(
            ErrorCode::InvalidInput,
            "The action must be a Secrets Manager action, such as secretsmanager:GetSecretValue.",
        )
    })
}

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

        let root = Principal::Root(account);
        let users =
            state.users(account, None).map(|user| (user.principal(), user.arn(), "user", user.name.to_string()));
        let mut roles = Vec::new();
        for role in state.roles(account, None) {
            let session = SessionName::parse(role.id.as_str()).map_err(|_| ErrorCode::InternalService)?;
            roles.push((role.session(session), role.arn(), "role", role.name.to_string()));
        }
        let own: Vec<_> =
            [(root.clone(), root.arn(), "root", "root".to_owned())].into_iter().chain(users).chain(roles).collect();
        let mut allowed = Vec::new();
        let mut budget = ConditionBudget::default();
        let mut fit = |mut conditions| {
            budget.fit(&mut conditions);
            conditions
        };
        for (principal, arn, kind, name) in own {
            let policies = state.principal_policies(&principal).unwrap_or_default();
            let callers = Callers::behind(&principal);
            let analysis = Analysis { ctx: &ctx.as_principal(principal, &ctx.namespace), policies: &policies, callers };
            let conditions = analysis.with_keys(ctx, question.action, &object);
            if conditions.is_some() {
                may_simulate(ctx, &arn)?;
            }
            allowed.extend(conditions.map(|conditions| Allowed { arn, kind, name, conditions: fit(conditions) }));
            ctx.work.steps.take(STEPS_PER_PRINCIPAL);
            ctx.work.yield_if_needed().await?;
        }
        let Some((policy, text)) = written.zip(text) else { return Ok(Principals(allowed)) };
        for (name, arn) in foreign_principals(&text, account) {
            if let Some(conditions) = cross_account_conditions(ctx, question.action, (&object, &policy), &arn) {
                let arn = if name == "*" { name.clone() } else { arn };
                allowed.push(Allowed { arn, kind: "other account", name, conditions: fit(conditions) });
            }
            ctx.work.steps.take(STEPS_PER_PRINCIPAL);
            ctx.work.yield_if_needed().await?;
        }
        Ok(Principals(allowed))
    }
}

/// The bytes of conditions that a response has so far.
#[derive(Default)]
pub(crate) struct ConditionBudget(usize);

impl ConditionBudget {
    /// Replaces the conditions with a short note if the response has no space for them.
    pub(crate) fn fit(&mut self, access: &mut AccessConditions) {
        self.0 += access.conditions.iter().map(String::len).sum::<usize>();
        if self.0 > CONDITION_BYTES && !access.conditions.is_empty() {
            access.conditions = vec![OMITTED.to_owned()];
        }
    }
}

/// Checks that the caller may simulate the policies of a listed principal. A denial fails the whole request, because a
/// list with omissions would understate who has access.
pub(crate) fn may_simulate(ctx: &RequestContext<'_>, arn: &str) -> Result<(), ApiError> {
    let state = ctx.state();
    let tags = state.id_of_arn(arn).and_then(|id| {
        state.user(&id).map(|user| user.tags.as_slice()).or_else(|| state.role(&id).map(|role| role.tags.as_slice()))
    });
    let object = Object::Named { arn: arn.into(), tags: tags.unwrap_or_default() };
    must_be_allowed(ctx, Action::SimulatePrincipalPolicy, &object, None).map(drop)
}

/// Returns the principals outside `account` that a policy could admit, each as written and as an ARN. `*` is represented
/// by an account ID that does not exist.
pub(crate) fn foreign_principals(text: &str, account: AccountId) -> BTreeSet<(String, String)> {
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

fn parse_own_access_query(
    input: ExplainOwnAccessInput,
    home: &Namespace,
) -> Result<AnyCaller<(SecretQuery, Vec<Action>)>, ApiError> {
    let mut constraints = Constraints::default();
    let names = input.action_names.unwrap_or_default();
    constraints.list_length("actionNames", Some(names.len()), 0..=OWN_ACTIONS);
    constraints.finish()?;
    let parse =
        |name: &String| if name == Action::LookupEvents.name() { Ok(Action::LookupEvents) } else { action(name) };
    let actions = names.iter().map(parse).collect::<Result<_, _>>()?;
    Ok(AnyCaller((SecretQuery { secret: secret_target(input.secret_id, home)? }, actions)))
}

impl Read for ExplainOwnAccess {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Denials, ApiError> {
        let AnyCaller((of, actions)) = &*request;
        let denial = |action: &Action| {
            let decided = match action {
                Action::GetSecretValue => also_allowed(ctx, *action, &CurrentValue::Named(&of.secret)),
                Action::LookupEvents => must_be_allowed(ctx, *action, &Object::Any, None).map(drop),
                _ => also_allowed(ctx, *action, of),
            };
            let decided = decided.and_then(|()| may_use_keys(*action, of, ctx));
            decided.err().map(|error| (action.name().to_owned(), error.message.into_owned()))
        };
        let mut denials = BTreeMap::new();
        for action in actions {
            denials.extend(crate::pipeline::authorize::questions::optional(ctx, || denial(action)));
            ctx.work.yield_if_needed().await?;
        }
        Ok(Denials { by_action: denials, now: ctx.clock.settled() })
    }
}

fn may_use_keys(action: Action, of: &SecretQuery, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let uses = ctx.secret(&of.secret).map(|secret| key_uses(action, secret, ctx.state())).unwrap_or_default();
    uses.into_iter().try_for_each(|used| may_use_key(ctx, used.action, used.key, || used.context))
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
}

#[derive(Debug)]
pub(crate) struct Denials {
    by_action: BTreeMap<String, String>,
    now: types::Timestamp,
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
    }
    Denials: |denials| {
        "Denials": denials.by_action,
        "ClusterDate": denials.now,
    }
}
