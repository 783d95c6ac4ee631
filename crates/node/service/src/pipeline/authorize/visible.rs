//! The secrets that a listing may show: all of them, or those that the caller may describe.
//!
//! A caller must not find other names by varying a prefix and watching the work limit or the response time. The work is
//! therefore planned from the caller's own policies, which divide all names into three kinds of ranges:
//!
//! * **Allowed throughout**, such as a granted folder. The listing visits names in order, and stops when it has enough.
//! * **Denied throughout**, such as a folder with a Deny. The listing never looks at it.
//! * **Mixed**, because a statement depends on tags or has an inner wildcard. If the prefix touches such a range, all of
//!   it is authorized, however narrow the prefix is.
//!
//! An index adds the secrets that their resource policies share with the caller. A secret's resource policy is
//! evaluated when the listing reaches it, and never counts towards the work limit, because it is not the caller's.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use policy::{Kind, Policy};
use state::{Secret, SecretUid};
use types::{ApiError, SecretName};

use super::discovery::{GrantedPrefixes, STEPS_PER_DECISION, name_prefix, parent_arn};
use super::name_ranges::{NameRange, NameSet, Names};
use super::object::secret_arn;
use super::shared_secrets::shared_names;
use super::{Action, Object, SecretObject, condition_keys, decide};
use crate::pipeline::RequestContext;
use crate::pipeline::budget::budget_exceeded;

/// Cost of visiting a name, or of looking up its secret.
const STEPS_PER_VISIT: u64 = 64;
/// Cost of turning a tag into condition keys.
const STEPS_PER_TAG: u64 = 256;
/// Cost of one byte of a resource policy, which may have to be parsed, or adapted to a replica's region.
const STEPS_PER_POLICY_BYTE: u64 = 32;

/// Stands in for a secret's resource policy, so that only the caller's own policies decide.
static NEUTRAL_POLICY: LazyLock<Option<Arc<Policy>>> = LazyLock::new(|| {
    let text = r#"{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "kms:Decrypt", "Resource": "*"}}"#;
    Policy::parse(text, Kind::Resource).ok().map(Arc::new)
});

/// The secrets under one prefix that the caller may see.
pub(crate) struct Visible<'a> {
    ctx: &'a RequestContext<'a>,
    /// The context for work that depends on secrets which the caller may not see.
    unmetered: RequestContext<'a>,
    /// Contains every visible secret. Any other secret in it has a resource policy.
    candidates: NameSet,
    is_limited: bool,
}

impl<'a> Visible<'a> {
    /// Selects the secrets under `prefix`. Unless `accessible_only` is set, the caller must be allowed to list them all.
    ///
    /// # Errors
    /// Any error from [`RequestBudget::yield_if_needed`](crate::pipeline::budget::RequestBudget::yield_if_needed).
    pub(crate) async fn new(
        ctx: &'a RequestContext<'a>,
        prefix: &str,
        accessible_only: bool,
    ) -> Result<Self, ApiError> {
        let unmetered = RequestContext { work: ctx.work.unmetered(), ..ctx.clone() };
        let wanted = NameRange::prefix(prefix);
        let mut candidates = NameSet::new(vec![wanted.clone()]);
        if accessible_only {
            let (mut ranges, is_covered) = allowed_ranges(ctx, &wanted).await?;
            if !is_covered {
                ranges.extend(Box::pin(shared_ranges(&unmetered, prefix)).await?);
            }
            candidates = NameSet::new(ranges);
        }
        Ok(Self { ctx, unmetered, candidates, is_limited: accessible_only })
    }

    /// Returns the names in `range` that may be visible. Reveal one only after [`Self::secret`] has returned its secret.
    pub(crate) fn candidates(&self, range: NameRange) -> Names<'a, '_> {
        match self.ctx.state().namespace(&self.ctx.namespace) {
            Some(index) => self.candidates.names(index, range),
            None => Box::new(std::iter::empty()),
        }
    }

    /// Returns the secret of one of the [candidates](Self::candidates), if it is visible.
    ///
    /// # Errors
    /// See [`Self::new`].
    pub(crate) async fn secret(&self, uid: SecretUid) -> Result<Option<&'a Arc<Secret>>, ApiError> {
        let Some(secret) = self.ctx.state().secret(uid) else { return Ok(None) };
        if self.policy_bytes(secret) > 0 && !may_describe(&self.unmetered, secret).await? {
            return Ok(None);
        }
        self.ctx.work.steps.take(STEPS_PER_VISIT);
        self.ctx.work.yield_if_needed().await?;
        Ok(Some(secret))
    }

    /// Returns the size of the resource policy that [`Self::secret`] evaluates for a secret.
    pub(crate) fn policy_bytes(&self, secret: &Secret) -> usize {
        if self.is_limited { self.ctx.state().resource_policy(secret).map_or(0, |text| text.len()) } else { 0 }
    }

    /// Yields to other requests if necessary. Call it once for each candidate.
    ///
    /// # Errors
    /// ServiceUnavailable after the deadline.
    pub(crate) async fn pace(&self) -> Result<(), ApiError> {
        self.unmetered.work.steps.take(STEPS_PER_VISIT);
        self.unmetered.work.yield_if_needed().await
    }
}

/// Returns ranges that contain the `wanted` secrets which the caller's own policies allow, and no secret that they
/// deny. Also returns whether they allow every possible name.
async fn allowed_ranges(ctx: &RequestContext<'_>, wanted: &NameRange) -> Result<(Vec<NameRange>, bool), ApiError> {
    let granted = GrantedPrefixes::of(ctx).await?.ranges();
    let (uniform, mixed) = statement_ranges(ctx).await?;
    let everything = NameRange::prefix("");
    let mut bounds = BTreeSet::new();
    for range in granted.iter().chain(&uniform).chain(&mixed).chain([&everything]) {
        bounds.extend([range.start.clone(), range.end.clone()]);
    }
    let bounds = Vec::from_iter(bounds);
    let granted = NameSet::new(granted);
    let mixed = NameSet::new(mixed);

    let mut allowed = Vec::new();
    let mut is_covered = true;
    for [start, end] in bounds.array_windows() {
        let part = NameRange { start: start.clone(), end: end.clone() };
        if !part.overlaps(wanted) {
            continue;
        }
        if !granted.contains(start) {
            is_covered = false;
        } else if mixed.contains(start) {
            is_covered = false;
            allowed.extend(authorize_each(ctx, &part).await?);
        } else if is_range_allowed(ctx, &part).await? {
            allowed.push(part);
        } else {
            is_covered = false;
        }
    }
    Ok((allowed, is_covered))
}

/// Decides a uniform range by its lower bound, so that the work does not depend on which secrets exist.
async fn is_range_allowed(ctx: &RequestContext<'_>, range: &NameRange) -> Result<bool, ApiError> {
    let arn = secret_arn(&ctx.namespace, &range.start).into();
    is_allowed(ctx, SecretObject { arn, secret: None, policy: None }).await
}

/// Returns the ranges that a statement in the caller's policies treats uniformly, and those that it does not.
async fn statement_ranges(ctx: &RequestContext<'_>) -> Result<(Vec<NameRange>, Vec<NameRange>), ApiError> {
    let own = ctx.state().principal_policies(&ctx.principal).unwrap_or_default();
    let of_session = ctx.session.as_ref().and_then(|session| session.policies(ctx.state())).unwrap_or_default();
    let parent = parent_arn(ctx);
    let action = Action::DescribeSecret.name();
    let mut uniform = Vec::new();
    let mut mixed = Vec::new();
    for loaded in own.identity.iter().chain(&own.boundary).chain(&of_session) {
        ctx.work.steps.take(STEPS_PER_DECISION);
        let context = condition_keys::of(ctx, &Object::Any);
        let is_secret_key = condition_keys::describes_secret;
        let prefixes =
            policy::resource_prefixes(&ctx.work.steps, &loaded.policy, action, &parent, &context, is_secret_key);
        for prefix in prefixes.map_err(|_| budget_exceeded())? {
            let Some(text) = name_prefix(&prefix.text) else { continue };
            let ranges = if prefix.is_uniform { &mut uniform } else { &mut mixed };
            ranges.push(NameRange::prefix(text));
            mixed.extend(NameRange::stems(text));
        }
        ctx.work.yield_if_needed().await?;
    }
    Ok((uniform, mixed))
}

/// Returns the secrets in `range` that the caller's own policies allow.
async fn authorize_each(ctx: &RequestContext<'_>, range: &NameRange) -> Result<Vec<NameRange>, ApiError> {
    let mut allowed = Vec::new();
    let Some(index) = ctx.state().namespace(&ctx.namespace) else { return Ok(allowed) };
    for (name, uid) in range.names(index) {
        let Some(secret) = ctx.state().secret(*uid) else { continue };
        let policy = NEUTRAL_POLICY.as_ref();
        if is_allowed(ctx, SecretObject { arn: secret.arn.as_str().into(), secret: Some(secret), policy }).await? {
            allowed.push(NameRange::exact(name.as_str()));
        }
    }
    Ok(allowed)
}

/// Returns secrets with a resource policy, among them all under `prefix` that it shares with the caller.
async fn shared_ranges(ctx: &RequestContext<'_>, prefix: &str) -> Result<Vec<NameRange>, ApiError> {
    let mut shared = Vec::new();
    let Some(caller) = ctx.principal.unique_id() else { return Ok(shared) };
    for name in shared_names(ctx, Some(caller), prefix).await? {
        if secret_with_policy(ctx, &name).await?.is_some() {
            shared.push(NameRange::exact(&name));
        }
    }
    // The conditions of a policy that is open to anyone exclude most callers, so the prefix must not limit this work.
    for name in shared_names(ctx, None, "").await? {
        if let Some(secret) = secret_with_policy(ctx, &name).await?
            && may_describe(ctx, secret).await?
        {
            shared.push(NameRange::exact(&name));
        }
    }
    Ok(shared)
}

/// The index also has other regions' names, which here may belong to a secret that nobody has shared.
async fn secret_with_policy<'c>(ctx: &'c RequestContext<'_>, name: &str) -> Result<Option<&'c Arc<Secret>>, ApiError> {
    ctx.work.steps.take(STEPS_PER_VISIT);
    ctx.work.yield_if_needed().await?;
    let secret = SecretName::parse(name).ok().and_then(|name| ctx.state().secret_named(&ctx.namespace, &name));
    Ok(secret.filter(|secret| ctx.state().resource_policy(secret).is_some()))
}

async fn may_describe(ctx: &RequestContext<'_>, secret: &Arc<Secret>) -> Result<bool, ApiError> {
    let policy_bytes = ctx.state().resource_policy(secret).map_or(0, |text| text.len() as u64);
    ctx.work.steps.take(STEPS_PER_POLICY_BYTE * policy_bytes);
    is_allowed(ctx, SecretObject { arn: secret.arn.as_str().into(), secret: Some(secret), policy: None }).await
}

/// A decision that exceeds its own budget counts as a denial, because an error would reveal the secret.
async fn is_allowed(ctx: &RequestContext<'_>, object: SecretObject<'_>) -> Result<bool, ApiError> {
    let tags = object.secret.and_then(|secret| secret.tags.as_deref()).unwrap_or_default().len() as u64;
    ctx.work.steps.take(STEPS_PER_DECISION + STEPS_PER_TAG * tags);
    let is_allowed = decide(ctx, Action::DescribeSecret, &Object::Secret(object), None, &|_| ()).is_ok();
    ctx.work.yield_if_needed().await?;
    Ok(is_allowed)
}
