//! Keeps the comparison from revealing values.
//!
//! Someone who may write a secret but not read it could store a guess, and ask whether it matches another version. For a
//! caller who may not read the versions, they are therefore compared only if none can be such a guess. That decision never
//! depends on a value.

use std::sync::Arc;

use state::{Current, Secret, Version};

use super::{is_same_version, target_of, versions};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::access_analysis::{Analysis, Callers};
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Object, SecretObject, also_allowed};
use crate::secrets::encryption;
use crate::secrets::validate::GetSecretValueRequest;

/// Cost of deciding about one version.
const STEPS_PER_VERSION: u64 = 1 << 13;

/// Returns whether GetSecretValue would return the version to the caller.
pub(super) fn may_read(secret: &Secret, version: &Version, ctx: &RequestContext<'_>) -> bool {
    ctx.work.steps.take(STEPS_PER_VERSION);
    let ctx = &ctx.in_region(&secret.namespace.region);
    let read =
        GetSecretValueRequest { secret: target_of(secret), version_id: Some(version.id.clone()), version_stage: None };
    optional(ctx, || {
        also_allowed(ctx, Action::GetSecretValue, &read).is_ok()
            && encryption::may_decrypt_version(secret, version, ctx).is_ok()
    })
}

/// Returns whether the version's author has no need to guess the secret's value.
pub(super) fn is_from_reader(secret: &Arc<Secret>, version: &Version, ctx: &RequestContext<'_>) -> bool {
    ctx.work.steps.take(STEPS_PER_VERSION);
    if !version.is_from_client() {
        return true;
    }
    let Some(author) = ctx.state().author_of(version, secret.namespace.account) else { return false };
    // The caller's session can have fewer permissions than its user or role.
    if author.unique_id().is_some() && author.unique_id() == ctx.principal.unique_id() {
        return false;
    }
    let policies = ctx.state().principal_policies(&author).unwrap_or_default();
    let callers = Callers::behind(&author);
    let as_author = ctx.as_principal(author, &secret.namespace);
    let object = Object::Secret(SecretObject { arn: secret.arn.as_str().into(), secret: Some(secret), policy: None });
    let analysis = Analysis { ctx: &as_author, policies: &policies, callers };
    analysis.with_keys(ctx, Action::GetSecretValue, &object).is_some_and(|access| access.conditions.is_empty())
}

/// Returns whether the version has been current, and only newer ones since. It has then replaced whatever it could have
/// been a guess at.
pub(super) fn has_replaced_older_values(secret: &Secret, version: &Version) -> bool {
    let Some(own) = versions(secret).find(|own| is_same_version(own, version)) else { return false };
    let timeline = secret.timeline();
    let Some(start) = timeline.iter().position(|period| period.current == Current::Version(own.part)) else {
        return false;
    };
    timeline[start..].iter().all(|period| match period.current {
        Current::Version(part) => part >= own.part,
        Current::NoValue | Current::Deleted => true,
        Current::Unknown => false,
    })
}
