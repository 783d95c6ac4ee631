//! Checks whether a grant or a revocation has had the effect that the administrator expects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use policy::Policy;
use state::LoadedPolicy;
use types::{ApiError, ErrorCode};

use super::document::{AccessLevel, Terms};
use super::identity::{Identity, Kind};
use super::path::SecretPath;
use super::reach::{Holder, Reach, STEPS_PER_ANALYSIS, Scope, existing};
use super::remedies;
use super::survey::{Question, survey, with_assumable_roles};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::access_analysis::Analysis;
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, KeyObject, Object, must_be_allowed};

/// The number of keys that the warnings about one path name.
const KEYS_PER_PATH: usize = 10;

/// Fails if a path is mistyped, or if, even with the policy `documents`, a key would keep the identity
/// from using each secret at one of the paths.
pub(super) async fn before_grant(
    ctx: &RequestContext<'_>,
    identity: &Identity,
    paths: &BTreeSet<SecretPath>,
    level: AccessLevel,
    documents: &[String],
) -> Result<(), ApiError> {
    let mut holder = Holder::of(identity, ctx)?;
    for text in documents {
        let policy = Policy::parse(text, policy::Kind::Identity).map_err(|_| ErrorCode::InternalService)?;
        holder.policies.identity.push(LoadedPolicy { name: "grant", policy: Arc::new(policy) });
    }
    for path in paths {
        let scopes = Scope::in_all_regions(path, ctx);
        ensure_not_mistyped(ctx, path, &scopes)?;
        let obstacles = Obstacles::find(ctx, &holder, &scopes, level, |found| found.has_unblocked_secret).await?;
        if !obstacles.has_unblocked_secret && !obstacles.keys.is_empty() {
            let message = format!("{} Nothing was granted.", obstacles.describe(identity, path).join(" "));
            return Err(ApiError::new(ErrorCode::InvalidInput, message));
        }
    }
    Ok(())
}

/// Fails if `scopes`, which are those of `path`, have no secrets, but a path that differs only in its slashes has.
pub(super) fn ensure_not_mistyped(
    ctx: &RequestContext<'_>,
    path: &SecretPath,
    scopes: &[Scope<'_>],
) -> Result<(), ApiError> {
    let is_empty = |scopes: &[Scope<'_>]| scopes.iter().all(|scope| scope.secrets.is_empty());
    if is_empty(scopes)
        && may_list(ctx)
        && let Some(meant) = path.lookalikes().find(|other| !is_empty(&Scope::in_all_regions(other, ctx)))
    {
        return Err(ApiError::new(ErrorCode::InvalidInput, format!("No secret is at {path}. Did you mean {meant}?")));
    }
    Ok(())
}

/// Returns warnings about paths that match nothing, policies and keys that block the grant, and access that exceeds it.
pub(super) async fn after_grant(
    ctx: &RequestContext<'_>,
    identity: &Identity,
    paths: &BTreeSet<SecretPath>,
    Terms { level, expiration }: Terms,
) -> Result<Vec<String>, ApiError> {
    let holder = Holder::of(identity, ctx)?;
    let afterwards = expiration.map(|end| Holder::of(identity, ctx).map(|holder| holder.at(end))).transpose()?;
    let mut warnings = Vec::new();
    for path in paths {
        let mut scopes = Scope::in_all_regions(path, ctx);
        if scopes.iter().all(|scope| scope.secrets.is_empty()) && may_list(ctx) {
            let advice = if path.is_folder() { "" } else { " For a folder, add a trailing slash." };
            warnings.push(format!("No secret matches {path} yet.{advice}"));
        }
        warnings.extend(Obstacles::find(ctx, &holder, &scopes, level, |_| false).await?.describe(identity, path));
        if level == AccessLevel::Read
            && let Some(reach) = holder.reach(ctx, &mut scopes, AccessLevel::Write).await?
            && !reach.is_partial
        {
            let also = describe(&reach, AccessLevel::Write, path, ctx);
            warnings.push(format!("A grant never reduces access, and {identity} also has {also}."));
        }
        if let Some(afterwards) = &afterwards
            && let Some(reach) = afterwards.reach(ctx, &mut scopes, level).await?
        {
            let remaining = describe(&reach, level, path, ctx);
            warnings.push(format!("After that time, {identity} still has {remaining}."));
        }
    }
    Ok(warnings)
}

/// Describes the access that the identity has in other ways, and how to end it.
pub(super) async fn after_revocation(
    ctx: &RequestContext<'_>,
    identity: &Identity,
    paths: &BTreeSet<SecretPath>,
    levels: &[AccessLevel],
) -> Result<Vec<String>, ApiError> {
    let identities = with_assumable_roles(ctx, identity).await?;
    let mut warnings = Vec::new();
    for path in paths {
        let mut scopes = Scope::in_all_regions(path, ctx);
        for &level in levels {
            let ways = survey(ctx, Question::Path(&mut scopes, level), &identities).await?;
            let Some(way) = ways.first().and_then(|own| own.first()) else { continue };
            let access = describe(&way.reach, level, path, ctx);
            let holder = way.through.last().unwrap_or(identity);
            let remedy = remedies::describe(ctx, holder, (path, &mut scopes), level).await?;
            warnings.push(match way.role_names().join(" and then ").as_str() {
                "" => format!("{identity} still has {access}. {remedy}"),
                roles => format!(
                    "{identity} can still assume {roles}, which has {access}. {remedy} If the role needs that access, \
                     change its trust policy and revoke its sessions instead."
                ),
            });
        }
    }
    Ok(warnings)
}

/// Returns whether warnings may reveal which secrets exist.
fn may_list(ctx: &RequestContext<'_>) -> bool {
    optional(ctx, || must_be_allowed(ctx, Action::ListSecrets, &Object::Any, None)).is_ok()
}

fn describe(reach: &Reach, level: AccessLevel, path: &SecretPath, ctx: &RequestContext<'_>) -> String {
    let extent = match &reach.example {
        Some(name) if may_list(ctx) => format!("part of {path}, such as {},", name.as_str()),
        _ if reach.is_partial => format!("part of {path}"),
        _ => path.to_string(),
    };
    let conditional = if reach.access.conditions.is_empty() { "" } else { "conditional " };
    format!("{conditional}{} access to {extent} through {}", level.name(), reach.access.reason)
}

/// What keeps an identity from using the existing secrets at a granted path.
#[derive(Default)]
struct Obstacles {
    is_denied: bool,
    /// Whether there is a secret for which no key is an obstacle.
    has_unblocked_secret: bool,
    /// The actions that each key does not allow, by the key's ARN.
    keys: BTreeMap<String, BTreeSet<&'static str>>,
}

impl Obstacles {
    /// Examines the secrets until the findings are `enough`.
    async fn find(
        caller: &RequestContext<'_>,
        holder: &Holder<'_>,
        scopes: &[Scope<'_>],
        level: AccessLevel,
        enough: fn(&Self) -> bool,
    ) -> Result<Self, ApiError> {
        let mut obstacles = Self::default();
        for scope in scopes {
            let ctx = caller.as_principal(holder.principal.clone(), &scope.namespace);
            let analysis = holder.analysis(&ctx);
            for secret in &scope.secrets {
                let mut is_blocked = obstacles.check(&analysis, Action::GetSecretValue, &existing(secret));
                if level == AccessLevel::Write {
                    is_blocked |= obstacles.check(&analysis, Action::PutSecretValue, &existing(secret));
                }
                obstacles.has_unblocked_secret |= !is_blocked;
                if enough(&obstacles) {
                    return Ok(obstacles);
                }
                ctx.work.steps.take(STEPS_PER_ANALYSIS);
                ctx.work.yield_if_needed().await?;
            }
        }
        Ok(obstacles)
    }

    /// Returns whether a key blocks the action.
    fn check(&mut self, analysis: &Analysis<'_>, action: Action, secret: &Object<'_>) -> bool {
        if analysis.on(action, secret).is_none() {
            self.is_denied = true;
            return false;
        }
        let mut is_blocked = false;
        for used in analysis.customer_keys(action, secret).filter(|used| analysis.on_key(used).is_none()) {
            let arn = KeyObject::found(used.key, analysis.ctx).arn;
            self.keys.entry(arn).or_default().insert(used.action.name());
            is_blocked = true;
        }
        is_blocked
    }

    fn describe(self, identity: &Identity, path: &SecretPath) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.is_denied {
            warnings.push(format!(
                "A Deny statement or a permissions boundary limits the access of {identity} to {path}. `conclave policy \
                 explain` shows which."
            ));
        }
        let principal = if identity.kind == Kind::Group { "each member" } else { "this identity" };
        for (key, actions) in self.keys.into_iter().take(KEYS_PER_PATH) {
            let actions = Vec::from_iter(actions).join(" and ");
            warnings.push(format!(
                "{identity} cannot use the key {key}, which encrypts secrets at {path}. The key policy must allow \
                 {actions} for {principal} or for the account, and no other policy may deny it."
            ));
        }
        warnings
    }
}
