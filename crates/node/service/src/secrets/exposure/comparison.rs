//! Compares the versions that someone has seen with the live values of one secret.

use std::collections::BTreeSet;
use std::sync::Arc;

use state::{Secret, Version};
use types::{ApiError, StagingLabel, VersionId, limits};

use super::contents::{Contents, PASSWORD};
use super::logins::{self, AcceptedLogin};
use super::{Finding, Knowledge, Liveness, guesses, is_same_version, versions};
use crate::pipeline::RequestContext;

/// How many keys a finding names.
const MAX_KEYS: usize = 20;
/// The size of a comparison of two values, which cannot be interrupted.
const MAX_COMPARISON_BYTES: u64 = 1 << 23;

const UNKNOWN_VERSION: &str = "it is unknown which version was seen";
const LOST_VERSION: &str = "a version that was seen is no longer stored";
const UNCONFIRMED: &str = "no rotation has replaced the known password";
const NOT_COMPARABLE: &str = "its key is unusable, or its versions are too large to compare";
const MAY_BE_GUESS: &str = "only someone who may read it can compare these versions";

/// `ctx` must be in the secret's region.
pub(super) async fn compare(
    secret: &Arc<Secret>,
    knowledge: &Knowledge<'_>,
    ctx: &RequestContext<'_>,
) -> Result<Finding, ApiError> {
    let live = live_versions(secret, ctx);
    let mut finding = Finding::of(Liveness::Changed);
    for sighting in &knowledge.sightings {
        if live.iter().any(|version| is_same_version(version, sighting.version)) {
            finding.add_reason((!sighting.is_certain).then_some(UNKNOWN_VERSION));
            finding.is_retirable |= retiring_version(secret, ctx) == Some(&sighting.version.id);
        }
    }
    if let Some(obstacle) = compare_values(secret, &live, knowledge, &mut finding, ctx).await? {
        finding.add_reason(Some(obstacle));
    }
    let rotator = secret.rotation.as_ref().and_then(|it| ctx.state().rotator(&secret.namespace, &it.function));
    let current = secret.version_with_label(&StagingLabel::Current);
    if rotator.is_some_and(|rotator| rotator.settings.kind.always_retires())
        && knowledge.sightings.iter().any(|sighting| Some(&sighting.version.id) == current)
    {
        // The first rotation leaves the credential valid, and the second retires it at the latest.
        finding.rotations_remaining = finding.rotations_remaining.max(2);
    }
    Ok(finding)
}

/// Returns whether the request can afford more work on one secret.
pub(super) fn has_budget(ctx: &RequestContext<'_>) -> bool {
    ctx.work.steps.left() > limits::REQUEST_STEPS / 8
}

/// Returns the current version, and then those that may become current, may have been set on the target service or
/// await their retirement.
fn live_versions<'v>(secret: &'v Secret, ctx: &RequestContext<'_>) -> Vec<&'v Version> {
    let labelled = [StagingLabel::Current, StagingLabel::Pending].map(|label| secret.version_with_label(&label));
    let job = ctx.state().rotation_job(secret.uid).filter(|job| job.may_be_set_on_target(secret));
    let ids = labelled.into_iter().flatten().chain(job.map(|job| &job.token)).chain(retiring_version(secret, ctx));
    ids.filter_map(|id| versions(secret).find(|version| version.id == *id)).collect()
}

fn retiring_version<'v>(secret: &Secret, ctx: &'v RequestContext<'_>) -> Option<&'v VersionId> {
    ctx.state().retirement(secret.uid).filter(|retirement| retirement.is_scheduled()).map(|it| &it.version)
}

/// Adds what the values show to `finding`. Returns the obstacle if that is not everything.
async fn compare_values(
    secret: &Arc<Secret>,
    live: &[&Version],
    knowledge: &Knowledge<'_>,
    finding: &mut Finding,
    ctx: &RequestContext<'_>,
) -> Result<Option<&'static str>, ApiError> {
    let values: Option<Vec<_>> = live.iter().map(|version| Contents::open(secret, version, ctx)).collect();
    let Some(values) = values else { return Ok(Some(NOT_COMPARABLE)) };
    let current_login = values.first().and_then(|current| current.login.as_ref());
    let Some(logins) = logins::accepted(secret, current_login, ctx).await? else { return Ok(Some(NOT_COMPARABLE)) };

    let mut may_read = live.iter().all(|version| guesses::may_read(secret, version, ctx));
    let mut has_no_guess = live.iter().all(|version| guesses::is_from_reader(secret, version, ctx));
    let mut older: Vec<_> = knowledge.sightings.iter().map(|sighting| (sighting.secret, sighting.version)).collect();
    older.extend(logins.iter().map(|accepted| (secret, accepted.version)));
    for (owner, version) in older {
        may_read = may_read && guesses::may_read(owner, version, ctx);
        has_no_guess = has_no_guess
            && (guesses::has_replaced_older_values(secret, version) || guesses::is_from_reader(secret, version, ctx));
        ctx.work.yield_if_needed().await?;
    }
    if !may_read && !has_no_guess {
        return Ok(Some(MAY_BE_GUESS));
    }

    let mut obstacle = (knowledge.has_lost_version && !is_generated(live, &values, &logins)).then_some(LOST_VERSION);
    let mut keys = BTreeSet::new();
    for sighting in &knowledge.sightings {
        ctx.work.yield_if_needed().await?;
        let seen = has_budget(ctx).then(|| Contents::open(sighting.secret, sighting.version, ctx));
        let Some(seen) = seen.flatten() else {
            obstacle = Some(NOT_COMPARABLE);
            continue;
        };
        let doubt = (!sighting.is_certain).then_some(UNKNOWN_VERSION);
        for (version, value) in live.iter().zip(&values) {
            match known_keys(value, &seen, ctx) {
                None => obstacle = Some(NOT_COMPARABLE),
                Some(known) if known.is_empty() => {}
                Some(known) => {
                    finding.add_reason(doubt);
                    // A part that the current value still has is not revoked with the previous one.
                    let is_retiring = retiring_version(secret, ctx) == Some(&version.id);
                    finding.is_retirable |= is_retiring && !known.is_subset(&keys);
                    keys.extend(known);
                }
            }
        }
        let password = seen.login.as_ref().map(|login| &login.password);
        for accepted in logins.iter().filter(|accepted| Some(&accepted.login.password) == password) {
            finding.add_reason(doubt.or((!accepted.is_certain).then_some(UNCONFIRMED)));
            finding.rotations_remaining = finding.rotations_remaining.max(accepted.rotations);
            finding.is_retirable |= accepted.is_retirable;
            keys.insert(PASSWORD);
        }
    }
    // The names of the keys are part of the value.
    if may_read {
        finding.known_keys = keys.into_iter().filter(|key| !key.is_empty()).take(MAX_KEYS).map(str::to_owned).collect();
    }
    Ok(obstacle)
}

/// Returns the keys of `live` that `seen` gives away, or `None` if the values are too large. A value without keys has the
/// empty one.
fn known_keys<'a>(live: &'a Contents, seen: &Contents, ctx: &RequestContext<'_>) -> Option<BTreeSet<&'a str>> {
    if live.is_identical_to(seen) {
        return Some(live.fragments.keys().chain([""]).collect());
    }
    let bytes = live.fragments.comparison_bytes(&seen.fragments);
    (bytes <= MAX_COMPARISON_BYTES).then(|| {
        ctx.work.steps.take(bytes);
        live.fragments.known_from(&seen.fragments)
    })
}

/// Returns whether all that is live are passwords that a built-in rotator has generated. The oldest versions are evicted
/// first, so none that is gone can have held them.
fn is_generated(live: &[&Version], values: &[Contents], logins: &[AcceptedLogin<'_>]) -> bool {
    let mut versions = live.iter().copied().chain(logins.iter().map(|accepted| accepted.version));
    !logins.is_empty()
        && values.iter().all(|value| value.fragments.keys().all(|key| key == PASSWORD))
        && versions.all(|version| version.author.is_some() && !version.is_from_client())
}
