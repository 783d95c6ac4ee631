//! Authorization of watches: what a watcher may see in a given state.
//!
//! `DescribeSecret` shows a secret with its metadata. `GetSecretValue` alone shows what polling it would: the secret is
//! visible while its current value is readable, and only to a caller that knows its name.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use state::{Secret, SecretUid};
use types::{ApiError, ErrorCode, Namespace, Principal, SecretArn, SecretId, SecretName, StagingLabel, Timestamp};

use super::request::WatchRequest;
use crate::pipeline::authorize::discovery::{GrantedPrefixes, may_search};
use crate::pipeline::authorize::name_ranges::{NameRange, NameSet};
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Object, Target, authorize, must_be_allowed};
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::resource_id::SecretTarget;
use crate::pipeline::{Pipeline, RequestContext};
use crate::secrets::messages::{SecretDescription, SecretUsage};
use crate::secrets::validate::{DescribeSecretRequest, GetSecretValueRequest};
use crate::secrets::{authorize_delegated_use, key_of_current, keys_unchanged_since};

/// What a watcher may see of a secret.
pub(super) enum SecretVisibility {
    /// The secret does not exist.
    Missing,
    /// The watcher may neither describe nor read it.
    Denied(Arc<Secret>),
    /// The secret is scheduled for deletion, so it is reported as gone.
    Scheduled(Arc<Secret>),
    /// The secret exists and is visible.
    Shown(Arc<Secret>, Access),
}

/// A watcher's access to a visible secret. Any change in it is reported.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    MetadataOnly,
    /// Holds a hash of the labels that the watcher may read and of their versions, so that other changes go unreported.
    ValueOnly(u64),
    Full,
}

impl Access {
    pub(super) const fn is_readable(self) -> bool {
        !matches!(self, Self::MetadataOnly)
    }
}

/// Which names a watch's prefixes may reveal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PrefixScope {
    /// The caller may list secrets, or the request has no prefixes.
    All,
    /// Only the secrets that the caller may describe.
    Accessible,
}

/// Builds the watcher's request context for a state. The caller is authenticated again each time, because its session,
/// access key or certificate may have expired or been revoked.
///
/// # Errors
/// Authentication errors, or ServiceUnavailable if the node is being sealed.
pub(super) fn view_of<'a, R: Replicated>(
    pipeline: &'a Pipeline<R>,
    caller: &'a Caller,
    published: Arc<consensus::Published>,
) -> Result<RequestContext<'a>, ApiError> {
    if (pipeline.is_sealed)() {
        return Err(ApiError::SEALED);
    }
    let authenticated =
        pipeline.authenticator.authenticate(&caller.credential, &published.state, pipeline.clock.latest())?;
    let first = || published.state.cluster().map(|cluster| cluster.account);
    let account = authenticated.principal.account().or_else(first).ok_or(ErrorCode::ServiceUnavailable)?;
    let namespace = Namespace { account, region: caller.region.clone() };
    let mut ctx = pipeline.system_view(caller, published, namespace);
    ctx.principal = authenticated.principal;
    ctx.session = authenticated.session;
    Ok(ctx)
}

/// Fails with AccessDenied if the request has prefixes and a policy explicitly denies listing secrets.
pub(super) fn prefix_scope(request: &WatchRequest, ctx: &RequestContext<'_>) -> Result<PrefixScope, ApiError> {
    if request.prefixes.is_empty() {
        return Ok(PrefixScope::All);
    }
    match optional(ctx, || must_be_allowed(ctx, Action::ListSecrets, &Object::Any, None)) {
        Ok(_) => Ok(PrefixScope::All),
        Err(_) if may_search(ctx) => Ok(PrefixScope::Accessible),
        Err(error) => Err(error),
    }
}

/// Returns the names to which the prefixes are limited.
///
/// # Errors
/// AccessDenied for a prefix outside the caller's policies, which would otherwise look like an empty folder.
pub(super) async fn authorize_prefixes(request: &WatchRequest, ctx: &RequestContext<'_>) -> Result<NameSet, ApiError> {
    if prefix_scope(request, ctx)? == PrefixScope::All {
        return Ok(NameSet::new(vec![NameRange::prefix("")]));
    }
    let granted = GrantedPrefixes::of(ctx).await?;
    for prefix in &request.prefixes {
        let name = SecretName::parse(prefix).ok();
        let named = name.as_ref().and_then(|name| ctx.state().secret_named(&ctx.namespace, name));
        if !granted.overlaps(prefix) && !named.is_some_and(|secret| may_get(secret, None, ctx)) {
            must_be_allowed(ctx, Action::ListSecrets, &Object::Any, name.as_ref().map(SecretName::as_str))?;
        }
        ctx.work.yield_if_needed().await?;
    }
    Box::pin(granted.candidates(&request.prefixes, ctx)).await
}

/// Returns whether the caller may learn what has happened to the watched secrets since an earlier index. That history
/// is metadata, and includes the names of deleted secrets.
pub(super) async fn may_resume(request: &WatchRequest, ctx: &RequestContext<'_>) -> Result<bool, ApiError> {
    for target in request.targets.iter().filter(|target| !matches!(target.secret.id, SecretId::Unresolvable)) {
        if !may_describe(target, ctx) {
            return Ok(false);
        }
        ctx.work.yield_if_needed().await?;
    }
    Ok(prefix_scope(request, ctx)? == PrefixScope::All)
}

/// Returns whether the caller may describe a secret that it specified. This is decided before checking whether the
/// secret exists.
fn may_describe(target: &DescribeSecretRequest, ctx: &RequestContext<'_>) -> bool {
    let cross_account = ctx.cross_account(Action::DescribeSecret, target);
    authorize(cross_account.as_ref().unwrap_or(ctx), Action::DescribeSecret, target, &mut None).is_ok()
}

/// Determines what the watcher may see of a secret.
pub(super) async fn visibility_of(
    request: &WatchRequest,
    scope: PrefixScope,
    uid: SecretUid,
    ctx: &RequestContext<'_>,
) -> Result<SecretVisibility, ApiError> {
    let Some(secret) = ctx.state().secret(uid).filter(|secret| request.matches_secret(secret, &ctx.namespace)).cloned()
    else {
        return Ok(SecretVisibility::Missing);
    };
    let is_describable = is_describable(&secret, ctx);
    let knows_name = scope == PrefixScope::All || request.spells_out(&secret);
    let is_allowed = is_describable || knows_name && may_get(&secret, None, ctx);
    if !is_allowed {
        return Ok(SecretVisibility::Denied(secret));
    }
    if secret.is_scheduled_for_deletion() {
        return Ok(SecretVisibility::Scheduled(secret));
    }
    let access = match (is_describable, may_read(&secret, ctx)) {
        (true, true) => Access::Full,
        (true, false) => Access::MetadataOnly,
        (false, true) => Access::ValueOnly(hash_readable_labels(&secret, ctx).await?),
        (false, false) => return Ok(SecretVisibility::Denied(secret)),
    };
    Ok(SecretVisibility::Shown(secret, access))
}

/// Describes a secret with only the fields that reading its current value returns. Released clients require the two
/// dates, so they are the Unix epoch.
pub(super) fn describe_current_value(secret: &Secret) -> SecretDescription {
    let current = secret.version_with_label(&StagingLabel::Current);
    SecretDescription {
        arn: secret.arn.clone(),
        name: secret.name.clone(),
        version_ids_to_stages: current.into_iter().map(|id| (id.clone(), secret.stages_of(id))).collect(),
        created_date: Timestamp::default(),
        last_changed_date: Timestamp::default(),
        description: None,
        kms_key_id: None,
        tags: None,
        last_accessed_date: None,
        deleted_date: None,
        primary_region: None,
        statuses: Vec::new(),
        value_date: None,
        replication_status: Vec::new(),
        rotation: None,
        usage: SecretUsage::default(),
    }
}

/// Covers more than `AWSCURRENT`, because clients also cache values by other labels.
async fn hash_readable_labels(secret: &Secret, ctx: &RequestContext<'_>) -> Result<u64, ApiError> {
    let current = secret.version_with_label(&StagingLabel::Current);
    let mut labels: Vec<_> = secret.labels.iter().collect();
    labels.sort_unstable_by_key(|(label, _)| label.as_str());
    let mut hasher = DefaultHasher::new();
    for (label, id) in labels {
        ctx.work.yield_if_needed().await?;
        let has_value = secret.version(id).is_some_and(|entry| entry.version.value.is_some());
        if Some(id) == current || has_value && may_get(secret, Some(label), ctx) {
            (label.as_str(), id.as_str()).hash(&mut hasher);
        }
    }
    Ok(hasher.finish())
}

fn is_describable(secret: &Secret, ctx: &RequestContext<'_>) -> bool {
    let request = DescribeSecretRequest { secret: target(&secret.arn) };
    is_allowed_on_existing(Action::DescribeSecret, &request, &request.secret, ctx)
}

/// Returns whether the policies allow `GetSecretValue`, regardless of the secret's key.
fn may_get(secret: &Secret, label: Option<&StagingLabel>, ctx: &RequestContext<'_>) -> bool {
    let request =
        GetSecretValueRequest { secret: target(&secret.arn), version_id: None, version_stage: label.cloned() };
    is_allowed_on_existing(Action::GetSecretValue, &request, &request.secret, ctx)
}

fn is_allowed_on_existing(
    action: Action,
    request: &impl Target,
    secret: &SecretTarget,
    ctx: &RequestContext<'_>,
) -> bool {
    let cross_account = ctx.cross_account(action, request);
    let here = cross_account.as_ref().unwrap_or(ctx);
    // If the caller is denied access to another account's secret, the lookup runs in the caller's own account and finds
    // nothing.
    authorize(here, action, request, &mut None).is_ok() && here.secret(secret).is_ok()
}

fn may_read(secret: &Arc<Secret>, ctx: &RequestContext<'_>) -> bool {
    if !key_of_current(secret, ctx.state()).is_some_and(|key| key.is_enabled()) {
        return false;
    }
    let request = GetSecretValueRequest { secret: target(&secret.arn), version_id: None, version_stage: None };
    let cross_account = ctx.cross_account(Action::GetSecretValue, &request);
    let here = cross_account.as_ref().unwrap_or(ctx);
    authorize_delegated_use(Action::GetSecretValue, &request, Some(secret.as_ref()), here).is_ok()
}

/// Returns whether everything that determines the watcher's access to a secret is unchanged since a log index.
pub(super) fn has_same_access(secret: &Arc<Secret>, ctx: &RequestContext<'_>, since: u64) -> bool {
    has_same_principal(&ctx.principal, ctx, since)
        && ctx.state().access_unchanged_since(secret, &ctx.principal, since)
        && keys_unchanged_since(secret, ctx.state(), since)
}

/// Returns whether a KMS grant could allow reading the secret's current value.
pub(super) fn may_have_grant(secret: &Secret, ctx: &RequestContext<'_>) -> bool {
    key_of_current(secret, ctx.state()).is_some_and(|key| ctx.state().grant_count(&key.id) > 0)
}

fn has_same_principal(principal: &Principal, ctx: &RequestContext<'_>, since: u64) -> bool {
    !ctx.session_depends_on_tags() && ctx.state().principal_unchanged_since(principal, since)
}

pub(super) fn target(arn: &SecretArn) -> SecretTarget {
    SecretTarget { given: arn.as_str().to_owned(), id: SecretId::Arn(arn.clone()) }
}
