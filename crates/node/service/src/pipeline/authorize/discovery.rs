//! Finds a caller's own secrets, for callers that may not list all of them.
//!
//! The result reveals only what `DescribeSecret` would. The work depends on no request parameter, so that a caller
//! cannot probe for other names by varying a prefix or a search term and watching the response time or the work limit.

use std::collections::BTreeMap;
use std::sync::Arc;

use policy::Policy;
use state::{Secret, SecretUid};
use types::{ApiError, Principal};

use super::capability::is_capable_on_example;
use super::object::secret_arn;
use super::{Action, Object, SecretObject, condition_keys, decide};
use crate::pipeline::RequestContext;
use crate::pipeline::budget::budget_exceeded;

/// Cost of checking whether any policy could allow access to a secret.
const STEPS_PER_SECRET: u64 = 256;
/// Cost of preparing a decision, excluding the secret's tags. The evaluation is charged separately.
const STEPS_PER_DECISION: u64 = 1 << 12;
/// Cost of turning a tag into condition keys.
const STEPS_PER_TAG: u64 = 256;
/// Cost of one byte of a resource policy, which may have to be parsed, or adapted to a replica's region.
const STEPS_PER_POLICY_BYTE: u64 = 32;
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

/// A cheap upper bound on the secrets that the caller may describe.
pub(crate) struct Candidates {
    prefixes: Vec<String>,
}

impl Candidates {
    pub(crate) async fn of(ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        Ok(Self { prefixes: candidate_prefixes(ctx).await? })
    }

    /// Only an identity policy or the secret's own policy can allow a request.
    pub(crate) fn contains(&self, secret: &Arc<Secret>, ctx: &RequestContext<'_>) -> bool {
        has_prefix(secret.arn.as_str(), &self.prefixes) || ctx.state().resource_policy(secret).is_some()
    }

    /// Returns whether the caller's identity policies can cover a name with this prefix, whichever secrets exist.
    pub(crate) fn overlaps(&self, name_prefix: &str, ctx: &RequestContext<'_>) -> bool {
        let arn = secret_arn(&ctx.namespace, name_prefix);
        has_prefix(&arn, &self.prefixes) || self.prefixes.iter().any(|prefix| prefix.starts_with(&arn))
    }
}

/// Returns the secrets in the request's account and region that the caller may describe, in creation order.
///
/// # Errors
/// Any error from [`RequestBudget::yield_if_needed`](crate::pipeline::budget::RequestBudget::yield_if_needed).
pub(crate) async fn accessible_secrets(ctx: &RequestContext<'_>) -> Result<Vec<SecretUid>, ApiError> {
    let state = ctx.state();
    let mut accessible = Vec::new();
    let candidates = Candidates::of(ctx).await?;
    let Some(index) = state.namespace(&ctx.namespace) else { return Ok(accessible) };
    for secret in index.by_creation.iter().filter_map(|uid| state.secret(*uid)) {
        ctx.work.steps.take(STEPS_PER_SECRET);
        if candidates.contains(secret, ctx) && may_describe(ctx, secret) {
            accessible.push(secret.uid);
        }
        ctx.work.yield_if_needed().await?;
    }
    Ok(accessible)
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
            if is_capable_on_example(ctx, action, format!("{parent}{}", resource.replace(['*', '?'], "x"))) {
                found.insert(pattern.to_owned(), action == Action::DescribeSecret);
            }
        }
    }
    found.into_iter().map(|(pattern, is_describable)| AllowedNames { pattern, is_describable }).collect()
}

/// Returns sorted prefixes of the ARNs that the caller's identity policies can allow it to describe. None of them
/// starts with another.
async fn candidate_prefixes(ctx: &RequestContext<'_>) -> Result<Vec<String>, ApiError> {
    let parent = parent_arn(ctx);
    if matches!(ctx.principal, Principal::Root(_)) {
        return Ok(vec![parent]);
    }
    let mut prefixes = Vec::new();
    for loaded in ctx.state().principal_policies(&ctx.principal).unwrap_or_default().identity {
        for pattern in allowed_resources(ctx, &loaded.policy, Action::DescribeSecret)? {
            prefixes.push(format!("{parent}{}", pattern.split(['*', '?']).next().unwrap_or_default()));
        }
        ctx.work.yield_if_needed().await?;
    }
    prefixes.sort_unstable();
    prefixes.dedup_by(|later, earlier| later.starts_with(earlier.as_str()));
    Ok(prefixes)
}

/// Returns whether `arn` starts with one of the [`candidate_prefixes`].
fn has_prefix(arn: &str, prefixes: &[String]) -> bool {
    let not_after = &prefixes[..prefixes.partition_point(|prefix| prefix.as_str() <= arn)];
    not_after.last().is_some_and(|prefix| arn.starts_with(prefix.as_str()))
}

/// A decision that exceeds its own budget counts as a denial, because an error would reveal the secret.
fn may_describe(ctx: &RequestContext<'_>, secret: &Arc<Secret>) -> bool {
    let tags = secret.tags.iter().flatten().count() as u64;
    let policy_bytes = ctx.state().resource_policy(secret).map_or(0, |text| text.len() as u64);
    ctx.work.steps.take(STEPS_PER_DECISION + STEPS_PER_TAG * tags + STEPS_PER_POLICY_BYTE * policy_bytes);
    let object = Object::Secret(SecretObject { arn: secret.arn.as_str().into(), secret: Some(secret), policy: None });
    decide(ctx, Action::DescribeSecret, &object, None, &|_| ()).is_ok()
}

fn allowed_resources(ctx: &RequestContext<'_>, policy: &Policy, action: Action) -> Result<Vec<String>, ApiError> {
    ctx.work.steps.take(STEPS_PER_DECISION);
    let context = condition_keys::of(ctx, &Object::Any);
    policy::allowed_resources(&ctx.work.steps, policy, action.name(), &parent_arn(ctx), &context)
        .map_err(|_| budget_exceeded())
}

fn parent_arn(ctx: &RequestContext<'_>) -> String {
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
