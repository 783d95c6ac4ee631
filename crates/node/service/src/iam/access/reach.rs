//! Whether an identity can read or change anything at a path, through any policy and in any region.
//!
//! Policies are evaluated for concrete ARNs. Secrets that do not exist yet are represented by examples: one for the
//! path as a whole, and one for each pattern inside it that the identity's policies name.

use std::sync::Arc;

use policy::Context;
use state::{LoadedPolicy, PrincipalPolicies, Secret};
use types::{ApiError, ErrorCode, IamPath, Namespace, Principal, SecretName, SessionName, UserName, UserPrincipal};

use super::document::AccessLevel;
use super::identity::Identity;
use super::path::SecretPath;
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::access_analysis::{AccessConditions, Analysis};
use crate::pipeline::authorize::object::secret_arn;
use crate::pipeline::authorize::{Action, Object, RoleObject, SecretObject};
use crate::pipeline::budget::budget_exceeded;

/// Cost of preparing the analysis of one secret.
pub(super) const STEPS_PER_ANALYSIS: u64 = 1 << 12;
/// Cost of skipping a secret, for each pattern that it is compared with.
const STEPS_PER_COMPARISON: u64 = 16;

/// A path in one region.
pub(super) struct Scope<'v> {
    pub(super) namespace: Namespace,
    pub(super) secrets: Vec<&'v Arc<Secret>>,
    /// The ARN of a secret that could be created at the path.
    example: String,
    path: &'v SecretPath,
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
            scopes.push(Self { example: secret_arn(&namespace, &example), namespace, secrets, path });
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
pub(super) struct Reach {
    pub(super) access: AccessConditions,
    /// True if it is limited to some of a folder's secrets.
    pub(super) is_partial: bool,
    /// One of those secrets, if any exists.
    pub(super) example: Option<SecretName>,
}

/// An identity with its policies loaded.
pub(super) struct Holder<'v> {
    pub(super) principal: Principal,
    pub(super) policies: PrincipalPolicies<'v>,
}

impl<'v> Holder<'v> {
    pub(super) fn of_principal(principal: Principal, ctx: &'v RequestContext<'_>) -> Self {
        Self { policies: ctx.state().principal_policies(&principal).unwrap_or_default(), principal }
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
        Ok(Self { principal: Principal::User(member.into()), policies: PrincipalPolicies { identity, boundary: None } })
    }

    /// Returns one way in which the identity has the access, preferably one that covers the whole path.
    pub(super) async fn reach(
        &self,
        ctx: &RequestContext<'_>,
        scopes: &[Scope<'_>],
        level: AccessLevel,
    ) -> Result<Option<Reach>, ApiError> {
        for action in actions(level) {
            for scope in scopes {
                if let Some(access) = self.analyze(ctx, scope, *action, &scope.whole()).await? {
                    return Ok(Some(Reach { access, is_partial: false, example: None }));
                }
            }
        }
        for action in actions(level) {
            for scope in scopes {
                for object in self.candidates(ctx, scope, *action)? {
                    if let Some(access) = self.analyze(ctx, scope, *action, &object).await? {
                        let example = match object {
                            Object::Secret(SecretObject { secret, .. }) => secret.map(|secret| secret.name.clone()),
                            _ => None,
                        };
                        return Ok(Some(Reach { access, is_partial: true, example }));
                    }
                }
                ctx.work.yield_if_needed().await?;
            }
        }
        Ok(None)
    }

    /// Returns the roles of the account that the identity may assume directly.
    pub(super) async fn assumable_roles(&self, caller: &RequestContext<'_>) -> Result<Vec<Identity>, ApiError> {
        let ctx = caller.as_principal(self.principal.clone(), &caller.namespace);
        let analysis = Analysis { ctx: &ctx, policies: &self.policies };
        let mut assumable = Vec::new();
        for role in Vec::from_iter(ctx.state().roles(ctx.namespace.account, None)) {
            let object = Object::Role(RoleObject { arn: role.arn().into(), role: Some(role) });
            if analysis.on(Action::AssumeRole, &object).is_some() && self.principal.unique_id() != Some(role.id) {
                assumable.extend(Identity::with_id(ctx.state(), role.id));
            }
            ctx.work.steps.take(STEPS_PER_ANALYSIS);
            ctx.work.yield_if_needed().await?;
        }
        Ok(assumable)
    }

    async fn analyze(
        &self,
        caller: &RequestContext<'_>,
        scope: &Scope<'_>,
        action: Action,
        object: &Object<'_>,
    ) -> Result<Option<AccessConditions>, ApiError> {
        caller.work.steps.take(STEPS_PER_ANALYSIS);
        caller.work.yield_if_needed().await?;
        let ctx = caller.as_principal(self.principal.clone(), &scope.namespace);
        Ok(Analysis { ctx: &ctx, policies: &self.policies }.with_keys(caller, action, object))
    }

    /// Returns the secrets and examples inside a folder on which a policy could allow `action`.
    fn candidates<'s>(
        &self,
        ctx: &RequestContext<'_>,
        scope: &Scope<'s>,
        action: Action,
    ) -> Result<Vec<Object<'s>>, ApiError> {
        if !scope.path.is_folder() {
            return Ok(Vec::new());
        }
        let parent = format!("arn:aws:secretsmanager:{}:{}:", scope.namespace.region, scope.namespace.account);
        let mut patterns = Vec::new();
        for LoadedPolicy { policy, .. } in &self.policies.identity {
            let tails = policy::allowed_resources(&ctx.work.steps, policy, action.name(), &parent, &Context::new());
            patterns.extend(tails.map_err(|_| budget_exceeded())?.iter().map(|tail| format!("{parent}{tail}")));
        }
        let folder = secret_arn(&scope.namespace, scope.path.as_str());
        let mut prefixes: Vec<_> = patterns.iter().filter_map(|pattern| pattern.split(['*', '?']).next()).collect();
        prefixes.retain(|prefix| prefix.starts_with(&folder) || folder.starts_with(prefix));
        ctx.work.steps.take(STEPS_PER_COMPARISON * (prefixes.len() as u64 + 1) * scope.secrets.len() as u64);
        if ctx.work.steps.is_exhausted() {
            return Err(budget_exceeded());
        }
        let is_candidate = |secret: &&Arc<Secret>| {
            prefixes.iter().any(|prefix| secret.arn.as_str().starts_with(prefix))
                || ctx.state().resource_policy(secret).is_some()
        };
        let inside = patterns.iter().filter(|pattern| pattern.starts_with(&folder));
        let examples = inside.map(|pattern| missing(pattern.replace(['*', '?'], "~")));
        Ok(scope.secrets.iter().copied().filter(is_candidate).map(existing).chain(examples).collect())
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
