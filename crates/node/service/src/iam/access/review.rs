//! Checks whether a grant or a revocation has had the effect that the administrator expects.

use std::collections::{BTreeMap, BTreeSet};

use types::ApiError;

use super::document::{AccessLevel, Terms};
use super::identity::{Identity, Kind};
use super::path::SecretPath;
use super::reach::{Holder, Reach, STEPS_PER_ANALYSIS, Scope, existing};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::access_analysis::Analysis;
use crate::pipeline::authorize::{Action, KeyObject, Object, must_be_allowed};

/// The number of keys that the warnings about one path name.
const KEYS_PER_PATH: usize = 10;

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
        warnings.extend(Obstacles::find(ctx, &holder, &scopes, level).await?.describe(identity, path));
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

/// Returns warnings about the access that the identity has in other ways.
pub(super) async fn after_revocation(
    ctx: &RequestContext<'_>,
    identity: &Identity,
    paths: &BTreeSet<SecretPath>,
) -> Result<Vec<String>, ApiError> {
    let holder = Holder::of(identity, ctx)?;
    let roles = holder.assumable_roles(ctx).await?;
    let mut warnings = Vec::new();
    for path in paths {
        let mut scopes = Scope::in_all_regions(path, ctx);
        for level in AccessLevel::ALL {
            if let Some(reach) = holder.reach(ctx, &mut scopes, level).await? {
                warnings.push(format!("{identity} still has {}.", describe(&reach, level, path, ctx)));
                continue;
            }
            for role in &roles {
                if let Some(reach) = Holder::of(role, ctx)?.reach(ctx, &mut scopes, level).await? {
                    let access = describe(&reach, level, path, ctx);
                    warnings.push(format!("{identity} can still assume {role}, which has {access}."));
                    break;
                }
            }
        }
    }
    Ok(warnings)
}

/// Returns whether warnings may reveal which secrets exist.
fn may_list(ctx: &RequestContext<'_>) -> bool {
    must_be_allowed(ctx, Action::ListSecrets, &Object::Any, None).is_ok()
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
    /// The actions that each key does not allow, by the key's ARN.
    keys: BTreeMap<String, BTreeSet<&'static str>>,
}

impl Obstacles {
    async fn find(
        caller: &RequestContext<'_>,
        holder: &Holder<'_>,
        scopes: &[Scope<'_>],
        level: AccessLevel,
    ) -> Result<Self, ApiError> {
        let mut obstacles = Self::default();
        for scope in scopes {
            let ctx = caller.as_principal(holder.principal.clone(), &scope.namespace);
            let analysis = holder.analysis(&ctx);
            for secret in &scope.secrets {
                obstacles.check(&analysis, Action::GetSecretValue, &existing(secret));
                if level == AccessLevel::Write {
                    obstacles.check(&analysis, Action::PutSecretValue, &existing(secret));
                }
                ctx.work.steps.take(STEPS_PER_ANALYSIS);
                ctx.work.yield_if_needed().await?;
            }
        }
        Ok(obstacles)
    }

    fn check(&mut self, analysis: &Analysis<'_>, action: Action, secret: &Object<'_>) {
        if analysis.on(action, secret).is_none() {
            self.is_denied = true;
            return;
        }
        for used in analysis.customer_keys(action, secret).filter(|used| analysis.on_key(used).is_none()) {
            let arn = KeyObject::found(used.key, analysis.ctx).arn;
            self.keys.entry(arn).or_default().insert(used.action.name());
        }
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
