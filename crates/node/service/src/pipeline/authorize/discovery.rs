//! Predicts from a caller's policies where its secrets are, for callers that may not list all of them.

use std::collections::BTreeMap;

use policy::Policy;
use types::{ApiError, Principal};

use super::capability::{Parameter, is_capable_on_example};
use super::name_ranges::{NameRange, NameSet};
use super::shared_secrets::shared_names;
use super::{Action, Object, condition_keys, decide};
use crate::pipeline::RequestContext;
use crate::pipeline::budget::budget_exceeded;

/// Cost of preparing a decision, excluding the secret's tags. The evaluation is charged separately.
pub(super) const STEPS_PER_DECISION: u64 = 1 << 12;
/// Maximum number of patterns that [`allowed_names`] examines for each action.
const MAX_PATTERNS: usize = 64;
/// The length of the random suffix of a secret's ARN.
const SUFFIX_CHARS: usize = 6;

/// A pattern of secret names on which the caller's policies allow reading or describing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AllowedNames {
    /// A name, which may contain the wildcards `*` and `?`.
    pub pattern: String,
    /// Whether the caller may describe these secrets, and can therefore find them in a search.
    pub is_describable: bool,
}

/// The name prefixes on which the caller's identity policies can allow describing a secret.
pub(crate) struct GrantedPrefixes(Vec<String>);

impl GrantedPrefixes {
    pub(crate) async fn of(ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        if matches!(ctx.principal, Principal::Root(_)) {
            return Ok(Self(vec![String::new()]));
        }
        let mut prefixes = Vec::new();
        for loaded in ctx.state().principal_policies(&ctx.principal).unwrap_or_default().identity {
            for pattern in allowed_resources(ctx, &loaded.policy, Action::DescribeSecret)? {
                prefixes.extend(pattern.split(['*', '?']).next().and_then(name_prefix).map(str::to_owned));
            }
            ctx.work.yield_if_needed().await?;
        }
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier.as_str()));
        Ok(Self(prefixes))
    }

    /// Returns whether they can cover a name with this prefix, whichever secrets exist.
    pub(crate) fn overlaps(&self, prefix: &str) -> bool {
        self.0.iter().any(|granted| granted.starts_with(prefix) || prefix.starts_with(granted.as_str()))
    }

    /// Returns an upper bound on the names under `prefixes` that the caller may describe. Only an identity policy or the
    /// secret's own policy can allow that.
    pub(crate) async fn candidates(&self, prefixes: &[String], ctx: &RequestContext<'_>) -> Result<NameSet, ApiError> {
        let mut ranges = self.ranges();
        let granted = NameSet::new(ranges.clone());
        for prefix in prefixes {
            if granted.covers(&NameRange::prefix(prefix)) {
                continue;
            }
            for grantee in [ctx.principal.unique_id(), None] {
                for name in shared_names(ctx, grantee, prefix).await? {
                    ranges.push(NameRange::exact(&name));
                }
            }
            // Prefixes can repeat, so merge the ranges before they add up.
            ranges = NameSet::new(ranges).into_ranges();
            tokio::task::yield_now().await;
        }
        Ok(NameSet::new(ranges))
    }

    pub(super) fn ranges(&self) -> Vec<NameRange> {
        self.0.iter().flat_map(|prefix| NameRange::stems(prefix).chain([NameRange::prefix(prefix)])).collect()
    }
}

/// Returns whether the caller may search its own secrets, which only an explicit Deny of `ListSecrets` prevents.
pub(crate) fn may_search(ctx: &RequestContext<'_>) -> bool {
    decide(ctx, Action::ListSecrets, &Object::Any, None, &|_| ()).err().is_none_or(|denied| denied.is_implicit())
}

/// Predicts which names the caller can use, from its own policies alone. Patterns that match every name are omitted.
pub(crate) fn allowed_names(ctx: &RequestContext<'_>) -> Vec<AllowedNames> {
    let caller_policies = ctx.state().principal_policies(&ctx.principal).unwrap_or_default();
    let of_session = ctx.session.as_ref().and_then(|session| session.policies(ctx.state())).unwrap_or_default();
    let parent = parent_arn(ctx);
    let mut found = BTreeMap::new();
    for action in [Action::GetSecretValue, Action::DescribeSecret] {
        let policies = caller_policies.identity.iter().chain(&caller_policies.boundary).chain(&of_session);
        let patterns = policies.map_while(|loaded| allowed_resources(ctx, &loaded.policy, action).ok()).flatten();
        for resource in patterns.take(MAX_PATTERNS) {
            let Some(pattern) = name_pattern(&resource) else { continue };
            if is_capable_on_example(
                ctx,
                action,
                format!("{parent}{}", resource.replace(['*', '?'], "x")),
                Parameter::Any,
            ) {
                found.insert(pattern.to_owned(), action == Action::DescribeSecret);
            }
        }
    }
    found.into_iter().map(|(pattern, is_describable)| AllowedNames { pattern, is_describable }).collect()
}

/// Converts a prefix of the last part of an ARN into one of what follows `secret:`, unless no secret's ARN has it.
pub(super) fn name_prefix(resource: &str) -> Option<&str> {
    resource.strip_prefix("secret:").or("secret:".starts_with(resource).then_some(""))
}

fn allowed_resources(ctx: &RequestContext<'_>, policy: &Policy, action: Action) -> Result<Vec<String>, ApiError> {
    ctx.work.steps.take(STEPS_PER_DECISION);
    let context = condition_keys::of(ctx, &Object::Any);
    policy::allowed_resources(&ctx.work.steps, policy, action.name(), &parent_arn(ctx), &context)
        .map_err(|_| budget_exceeded())
}

pub(super) fn parent_arn(ctx: &RequestContext<'_>) -> String {
    format!("arn:aws:secretsmanager:{}:{}:", ctx.namespace.region, ctx.namespace.account)
}

/// Converts a pattern for the last part of an ARN into one for names. Returns `None` if it does not narrow them down.
fn name_pattern(resource: &str) -> Option<&str> {
    let pattern = resource.strip_prefix("secret:").filter(|pattern| *pattern != "*")?;
    let is_suffix = |suffix: &str| suffix.len() == SUFFIX_CHARS && !suffix.contains(['*', '/']);
    Some(pattern.rsplit_once('-').filter(|(_, suffix)| is_suffix(suffix)).map_or(pattern, |(name, _)| name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_patterns_omit_the_arn_suffix() {
        for (resource, expected) in [
            ("secret:app/*", Some("app/*")),
            ("secret:my-app/d*", Some("my-app/d*")),
            ("secret:db-??????", Some("db")),
            ("secret:my-db-AbCdEf", Some("my-db")),
            ("secret:*", None),
            ("*", None),
        ] {
            assert_eq!(name_pattern(resource), expected, "{resource}");
        }
    }
}
