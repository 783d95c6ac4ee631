//! The passwords that a database may still accept.
//!
//! With alternating users, the previous password works until the next rotation or its retirement. A version's password is therefore dead
//! only once one of those has set another one for the same database user.

use std::collections::BTreeMap;

use state::{Current, RotationResult, RotationTask, Secret, Version};
use types::{ApiError, StagingLabel, Timestamp};

use super::contents::{Contents, Login};
use super::{comparison, versions};
use crate::pipeline::RequestContext;

pub(super) struct AcceptedLogin<'v> {
    pub(super) version: &'v Version,
    pub(super) login: Login,
    /// False if a later version, which no rotation has applied, names another password for the user.
    pub(super) is_certain: bool,
    /// How many rotations it takes to replace the password, or 0 if none will.
    pub(super) rotations: u32,
    /// True for the inactive user's password, which a retirement replaces.
    pub(super) is_retirable: bool,
}

/// Returns nothing unless the secret is a login that rotates or has alternating users. Returns `None` if a version
/// cannot be examined.
pub(super) async fn accepted<'v>(
    secret: &'v Secret,
    current: Option<&Login>,
    ctx: &RequestContext<'_>,
) -> Result<Option<Vec<AcceptedLogin<'v>>>, ApiError> {
    let mut accepted = Vec::new();
    let Some(current) = current else { return Ok(Some(accepted)) };
    let alternate = diff::Part::new(rotators::alternate_user(&current.user));
    let rotates = secret.rotation.is_some();
    let retirement = ctx.state().retirement(secret.uid);
    let periods = current_periods(secret);
    let mut candidates: Vec<_> = versions(secret).collect();
    let last_use = |version: &Version| periods.get(&version.part).map_or(version.created, |(_, last)| *last);
    candidates.sort_by_key(|version| std::cmp::Reverse((last_use(version), version.part)));

    // When each user's password was last set. A rollback makes a version current again without setting it.
    let mut set_at: [Option<Timestamp>; 2] = [None; 2];
    for version in candidates {
        ctx.work.yield_if_needed().await?;
        if !comparison::has_budget(ctx) {
            return Ok(None);
        }
        let Some(contents) = Contents::open(secret, version, ctx) else {
            // An old, destroyed key is no obstacle once the users in use have newer passwords.
            let in_use = &set_at[..=usize::from(current.is_alternating)];
            if in_use.iter().all(|set| *set > Some(last_use(version))) {
                continue;
            }
            return Ok(None);
        };
        let Some(login) = contents.login else { continue };
        let slot = [&current.user, &alternate].iter().position(|user| **user == login.user);
        if slot == Some(1) && retirement.is_some_and(|it| it.version == version.id) {
            set_at[1] = set_at[1].max(retirement.and_then(|it| it.retired));
        }
        let is_tracked = login.is_alternating || slot.is_some() && (rotates || current.is_alternating);
        if !is_tracked || slot.is_some_and(|slot| set_at[slot] > Some(last_use(version))) {
            continue;
        }
        if let Some(slot) = slot
            && let Some((first, _)) = periods.get(&version.part)
            && (!rotates || is_rotated(version, secret, ctx))
        {
            set_at[slot] = set_at[slot].max(Some(*first));
        }
        let is_replaced = |later: &AcceptedLogin<'_>| later.login.user == login.user;
        let is_certain = slot.is_some() && !accepted.iter().any(is_replaced);
        let is_pending = !periods.contains_key(&version.part)
            && secret.version_with_label(&StagingLabel::Pending) == Some(&version.id);
        let cycle = if current.is_alternating { 2 } else { u32::from(rotates) };
        let rotations = match slot {
            _ if is_pending && cycle > 0 => cycle + 1,
            Some(0) => cycle,
            Some(_) => u32::from(current.is_alternating),
            None => 0,
        };
        let is_retirable = rotates && current.is_alternating && slot == Some(1) && !is_pending;
        accepted.push(AcceptedLogin { version, login, is_certain, rotations, is_retirable });
    }
    Ok(Some(accepted))
}

/// Returns whether a rotation created the version.
fn is_rotated(version: &Version, secret: &Secret, ctx: &RequestContext<'_>) -> bool {
    let state = ctx.state();
    let mut jobs = state.past_rotations(secret.uid).iter().chain(state.rotation_job(secret.uid).map(AsRef::as_ref));
    // A rotation function writes under its own identity.
    !version.is_from_client()
        || jobs.any(|job| {
            let has_succeeded = matches!(job.ended, Some((_, RotationResult::Succeeded)));
            job.task == RotationTask::Rotate && job.token == version.id && has_succeeded
        })
}

/// Returns when each version first and last became current, by its part number.
fn current_periods(secret: &Secret) -> BTreeMap<u64, (Timestamp, Timestamp)> {
    let mut periods = BTreeMap::new();
    for period in secret.timeline() {
        if let Current::Version(part) = period.current {
            periods.entry(part).or_insert((period.start, period.start)).1 = period.start;
        }
    }
    periods
}
