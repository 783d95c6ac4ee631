//! Whether an identity can read or change anything at a path, through any policy and in any region.
//!
//! Policies are evaluated for concrete ARNs. Secrets that do not exist yet are represented by examples: one for the
//! path as a whole, and one for each pattern inside it that the identity's policies name. Existing secrets are
//! represented by one of each [class](super::classes).

use std::sync::Arc;

use policy::Context;
use state::{LoadedPolicy, PrincipalPolicies, Secret};
use types::{
    ApiError, ErrorCode, IamPath, Namespace, Principal, SecretName, SessionName, Timestamp, UserName, UserPrincipal,
    limits,
};

use super::classes::{Classes, Representative};
use super::document::AccessLevel;
use super::identity::Identity;
use super::path::SecretPath;
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::access_analysis::{AccessConditions, Analysis, Callers};
use crate::pipeline::authorize::object::secret_arn;
use crate::pipeline::authorize::{Action, Object, RoleObject, SecretObject};
use crate::pipeline::budget::budget_exceeded;

/// Cost of preparing the analysis of one secret.
pub(super) const STEPS_PER_ANALYSIS: u64 = 1 << 12;
/// Cost of skipping a secret, for each pattern that it is compared with.
const STEPS_PER_COMPARISON: u64 = 16;
/// The part of a request's budget that searching inside folders leaves to the other identities.
const RESERVED_STEPS: u64 = limits::REQUEST_STEPS / 4;

/// A path in one region.
pub(super) struct Scope<'v> {
    pub(super) namespace: Namespace,
    pub(super) secrets: Vec<&'v Arc<Secret>>,
    /// The ARN of a secret that could be created at the path.
    example: String,
    path: &'v SecretPath,
    has_resource_policies: bool,
    /// Computed when an identity first needs it.
    classes: Option<Classes<'v>>,
}

impl<'v> Scope<'v> {
    pub(super) fn in_all_regions(path: &'v SecretPath, ctx: &'v RequestContext<'_>) -> Vec<Self> {
        // No real name has a tilde, so only a wildcard matches these.
        let example = format!("{path}{}-~~~~~~", if path.is_folder() { "~" } else { "" });
        let mut scopes = Vec::new();
        for region in ctx.regions().iter() {
            let namespace = Namespace { account: ctx.namespace.account, region: region.clone() };
            let secrets = path.secrets(ctx.state(), &namespace);
            ctx.work.steps.take(STEPS_PER_COMPARISON * secrets.len() as u64);
            let has_resource_policies = secrets.iter().any(|secret| ctx.state().resource_policy(secret).is_some());
            let example = secret_arn(&namespace, &example);
            scopes.push(Self { namespace, secrets, example, path, has_resource_policies, classes: None });
        }
        // An existing secret is judged as it is, with its own policy and key.
        if !path.is_folder() && scopes.iter().any(|scope| !scope.secrets.is_empty()) {
            scopes.retain(|scope| !scope.secrets.is_empty());
        }
        scopes
    }

    /// Returns the resource that stands for the whole path.
    pub(super) fn whole(&self) -> Object<'_> {
        match self.secrets.first() {
            Some(secret) if !self.path.is_folder() => existing(secret),
            _ => missing(self.example.clone()),
        }
    }
}

/// The access that an identity has to a path.
#[derive(Clone)]
pub(super) struct Reach {
    pub(super) access: AccessConditions,
    /// True if it is limited to some of a folder's secrets.
    pub(super) is_partial: bool,
    /// One of those secrets, if any exists.
    pub(super) example: Option<SecretName>,
}

impl Reach {
    /// Returns whether this access is known to include all of `other`.
    pub(super) fn is_as_wide_as(&self, other: &Self) -> bool {
        let is_same_part = other.is_partial && self.example.is_some() && self.example == other.example;
        (!self.is_partial || is_same_part) && self.access.conditions == other.access.conditions
    }
}

/// An identity with its policies loaded.
pub(super) struct Holder<'v> {
    pub(super) principal: Principal,
    pub(super) policies: PrincipalPolicies<'v>,
    callers: Callers,
    /// The time for date conditions, if it is not the present.
    time: Option<Timestamp>,
}

impl<'v> Holder<'v> {
    pub(super) fn of_principal(principal: Principal, ctx: &'v RequestContext<'_>) -> Self {
        Self {
            policies: ctx.state().principal_policies(&principal).unwrap_or_default(),
            callers: Callers::behind(&principal),
            principal,
            time: None,
        }
    }

    /// Returns the identity as it will be at `time`, if no policy changes.
    pub(super) fn at(self, time: Timestamp) -> Self {
        Self { time: Some(time), ..self }
    }

    /// A group is analyzed as a member who has no other policies.
    pub(super) fn of(identity: &Identity, ctx: &'v RequestContext<'_>) -> Result<Self, ApiError> {
        let state = ctx.state();
        let id = identity.id;
        if let Some(user) = state.user(&id) {
            return Ok(Self::of_principal(user.principal(), ctx));
        }
        if let Some(role) = state.role(&id) {
            let session = SessionName::parse(id.as_str()).map_err(|_| ErrorCode::InternalService)?;
            return Ok(Self::of_principal(role.session(session), ctx));
        }
        let permissions = state.permissions(&id).ok_or(ErrorCode::NoSuchEntity)?;
        let mut identity: Vec<LoadedPolicy<'_>> = Vec::new();
        permissions.collect(state, &mut identity);
        let name = UserName::parse(id.as_str()).map_err(|_| ErrorCode::InternalService)?;
        let member = UserPrincipal { account: ctx.namespace.account, id, path: IamPath::root(), name };
        let policies = PrincipalPolicies { identity, boundary: None };
        Ok(Self { principal: Principal::User(member.into()), policies, callers: Callers::AnyMember, time: None })
    }

    /// `ctx` must be the context of the identity's principal.
    pub(super) const fn analysis<'a>(&'a self, ctx: &'a RequestContext<'a>) -> Analysis<'a> {
        Analysis { ctx, policies: &self.policies, callers: self.callers }
    }

    /// Returns one way in which the identity has the access, preferably one that covers the whole path.
    pub(super) async fn reach(
        &self,
        ctx: &RequestContext<'_>,
        scopes: &mut [Scope<'_>],
        level: AccessLevel,
    ) -> Result<Option<Reach>, ApiError> {
        for action in actions(level) {
            for scope in scopes.iter() {
                if let Some(access) = self.analyze(ctx, &scope.namespace, *action, &scope.whole()).await? {
                    return Ok(Some(Reach { access, is_partial: false, example: None }));
                }
            }
        }
        for scope in scopes.iter_mut().filter(|scope| scope.path.is_folder()) {
            if let Some(reach) = self.reach_inside(ctx, scope, level).await? {
                return Ok(Some(reach));
            }
        }
        Ok(None)
    }

    /// Searches a folder for a secret, existing or not, to which the identity has the access.
    async fn reach_inside(
        &self,
        ctx: &RequestContext<'_>,
        scope: &mut Scope<'_>,
        level: AccessLevel,
    ) -> Result<Option<Reach>, ApiError> {
        let folder = secret_arn(&scope.namespace, scope.path.as_str());
        let is_over_limit = || ctx.work.steps.left() < RESERVED_STEPS;
        let not_analyzed = || Reach { access: AccessConditions::not_analyzed(), is_partial: true, example: None };
        let mut representatives = None;
        for action in actions(level) {
            let patterns = self.allowed_patterns(ctx, &scope.namespace, *action)?;
            let mut prefixes: Vec<_> = patterns.iter().filter_map(|pattern| pattern.split(['*', '?']).next()).collect();
            prefixes.retain(|prefix| prefix.starts_with(&folder) || folder.starts_with(prefix));
            let may_reach = !scope.secrets.is_empty() && (scope.has_resource_policies || !prefixes.is_empty());
            if may_reach && representatives.is_none() {
                if is_over_limit() {
                    return Ok(Some(not_analyzed()));
                }
                representatives = Some(self.representatives(ctx, scope).await?);
            }
            for Representative { secret, may_admit } in representatives.iter().flatten() {
                ctx.work.steps.take(STEPS_PER_COMPARISON * (prefixes.len() as u64 + 1));
                if is_over_limit() {
                    return Ok(Some(not_analyzed()));
                }
                let is_candidate = *may_admit || prefixes.iter().any(|prefix| secret.arn.as_str().starts_with(prefix));
                if is_candidate
                    && let Some(access) = self.analyze(ctx, &scope.namespace, *action, &existing(secret)).await?
                {
                    return Ok(Some(Reach { access, is_partial: true, example: Some(secret.name.clone()) }));
                }
                ctx.work.yield_if_needed().await?;
            }
            for pattern in patterns.iter().filter(|pattern| pattern.starts_with(&folder)) {
                let example = missing(pattern.replace(['*', '?'], "~"));
                if let Some(access) = self.analyze(ctx, &scope.namespace, *action, &example).await? {
                    return Ok(Some(Reach { access, is_partial: true, example: None }));
                }
            }
            ctx.work.yield_if_needed().await?;
        }
        Ok(None)
    }

    /// Returns the conditions under which the identity may assume a role.
    pub(super) fn assumption(&self, caller: &RequestContext<'_>, role: &Identity) -> Option<AccessConditions> {
        caller.work.steps.take(STEPS_PER_ANALYSIS);
        let role = caller.state().role(&role.id)?;
        let ctx = self.context(caller, &caller.namespace);
        self.analysis(&ctx)
            .on(Action::AssumeRole, &Object::Role(RoleObject { arn: role.arn().into(), role: Some(role) }))
    }

    fn context<'c>(&self, caller: &'c RequestContext<'_>, namespace: &Namespace) -> RequestContext<'c> {
        let mut ctx = caller.as_principal(self.principal.clone(), namespace);
        ctx.now = self.time.unwrap_or(caller.now);
        ctx
    }

    pub(super) async fn analyze(
        &self,
        caller: &RequestContext<'_>,
        namespace: &Namespace,
        action: Action,
        object: &Object<'_>,
    ) -> Result<Option<AccessConditions>, ApiError> {
        caller.work.steps.take(STEPS_PER_ANALYSIS);
        caller.work.yield_if_needed().await?;
        let ctx = self.context(caller, namespace);
        Ok(self.analysis(&ctx).with_keys(caller, action, object))
    }

    /// Returns patterns that cover every ARN on which the identity's own policies could allow `action`.
    fn allowed_patterns(
        &self,
        ctx: &RequestContext<'_>,
        namespace: &Namespace,
        action: Action,
    ) -> Result<Vec<String>, ApiError> {
        let parent = format!("arn:aws:secretsmanager:{}:{}:", namespace.region, namespace.account);
        let mut patterns = Vec::new();
        for LoadedPolicy { policy, .. } in &self.policies.identity {
            let tails = policy::allowed_resources(&ctx.work.steps, policy, action.name(), &parent, &Context::new());
            patterns.extend(tails.map_err(|_| budget_exceeded())?.iter().map(|tail| format!("{parent}{tail}")));
        }
        Ok(patterns)
    }

    async fn representatives<'s>(
        &self,
        caller: &RequestContext<'_>,
        scope: &mut Scope<'s>,
    ) -> Result<Vec<Representative<'s>>, ApiError> {
        let ctx = self.context(caller, &scope.namespace);
        let distinctions = self.analysis(&ctx).distinctions().map_err(|_| budget_exceeded())?;
        let classes = match &mut scope.classes {
            Some(classes) => classes,
            empty => empty.insert(Classes::new(&scope.secrets, caller).await?),
        };
        classes.representatives(self.principal.unique_id(), distinctions, caller).await
    }
}

/// Returns the actions of which any one amounts to the access.
pub(super) const fn actions(level: AccessLevel) -> &'static [Action] {
    match level {
        AccessLevel::Read => &[Action::GetSecretValue],
        AccessLevel::Write => {
            &[Action::PutSecretValue, Action::UpdateSecret, Action::UpdateSecretVersionStage, Action::DeleteSecret]
        }
    }
}

pub(super) fn existing(secret: &Arc<Secret>) -> Object<'_> {
    Object::Secret(SecretObject { arn: secret.arn.as_str().into(), secret: Some(secret), policy: None })
}

fn missing<'v>(arn: String) -> Object<'v> {
    Object::Secret(SecretObject { arn: arn.into(), secret: None, policy: None })
}
