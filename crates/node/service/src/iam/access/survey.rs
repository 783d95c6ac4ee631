//! Who has access, directly or by assuming roles, and until when.
//!
//! This one analysis serves `access list`, `access revoke`, `policy who` and the console.

use std::collections::VecDeque;

use types::{ApiError, Principal, Timestamp, limits};

use super::document::AccessLevel;
use super::identity::{Identity, Kind};
use super::reach::{Holder, Reach, Scope};
use super::trust::{Candidate, Trust};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::access_analysis::AccessConditions;
use crate::pipeline::authorize::{Action, Object};

/// The part of a request's budget that following roles leaves to the rest of the analysis.
const RESERVED_STEPS: u64 = limits::REQUEST_STEPS / 2;
/// Cost of comparing two ways.
const STEPS_PER_WAY: u64 = 64;
/// Stands for the conditions of a trust policy, which the caller may not be allowed to read.
const MAY_ASSUME: &str = "the conditions for assuming the role are met";

pub(super) enum Question<'a, 'v> {
    Path(&'a mut [Scope<'v>], AccessLevel),
    /// An action on a secret in the request's region.
    Secret(Action, &'a Object<'v>),
}

/// One way in which an identity has the access.
#[derive(Clone)]
pub(super) struct Way {
    pub(super) reach: Reach,
    /// The roles to assume, in order. `reach` is that of the last one: a session outlives the permission to start it.
    pub(super) through: Vec<Identity>,
}

impl Way {
    pub(super) const fn direct(reach: Reach) -> Self {
        Self { reach, through: Vec::new() }
    }

    pub(super) fn role_names(&self) -> Vec<String> {
        self.through.iter().map(Identity::to_string).collect()
    }

    /// Returns whether `other` adds nothing to this way.
    fn covers(&self, other: &Self) -> bool {
        let (own, theirs) = (&self.reach, &other.reach);
        let origin = |way: &Self| way.through.last().map(|role| role.id);
        let is_same_part = theirs.is_partial
            && own.example == theirs.example
            && (own.example.is_some() || origin(self) == origin(other));
        let lasts = own.access.expiration.is_none_or(|end| theirs.access.expiration.is_some_and(|other| other <= end));
        (!own.is_partial || is_same_part)
            && lasts
            && own.access.conditions.iter().all(|condition| theirs.access.conditions.contains(condition))
    }
}

/// Returns the ways of each identity, direct ones first. `None` stands for root. Only roles among `identities` are followed.
pub(super) async fn survey(
    ctx: &RequestContext<'_>,
    mut question: Question<'_, '_>,
    identities: &[Option<Identity>],
) -> Result<Vec<Vec<Way>>, ApiError> {
    let mut ways = Vec::new();
    let mut pending = VecDeque::new();
    let mut candidates = Vec::new();
    for (position, identity) in identities.iter().enumerate() {
        let direct = direct_ways(ctx, &mut question, identity.as_ref()).await?;
        if let Some(identity) = identity {
            if identity.kind == Kind::Role {
                pending.extend(direct.iter().map(|way| (identity, way.clone())));
            }
            candidates.push((position, identity, Candidate::new(identity, &Holder::of(identity, ctx)?, ctx)));
        }
        ways.push(direct);
    }

    while let Some((role, mut way)) = pending.pop_front() {
        way.through.insert(0, role.clone());
        let trust = Trust::of(role, ctx);
        for &(position, identity, ref candidate) in &candidates {
            ctx.work.yield_if_needed().await?;
            if !trust.may_admit(candidate, ctx) {
                continue;
            }
            let known = &mut ways[position];
            ctx.work.steps.take(STEPS_PER_WAY * (known.len() as u64 + 1));
            if way.through.iter().any(|role| role.id == identity.id) || known.iter().any(|known| known.covers(&way)) {
                continue;
            }
            if ctx.work.steps.left() < RESERVED_STEPS {
                // Anyone could be at the start of a chain of roles that has not been followed.
                let unknown = Way::direct(Reach { access: AccessConditions::not_analyzed(), ..way.reach });
                for &(position, ..) in &candidates {
                    if ways[position].is_empty() {
                        ways[position].push(unknown.clone());
                    }
                }
                return Ok(ways);
            }
            let Some(assumption) = Holder::of(identity, ctx)?.assumption(ctx, role) else { continue };
            let mut found = way.clone();
            let conditions = &mut found.reach.access.conditions;
            if !assumption.conditions.is_empty() && !conditions.iter().any(|condition| condition == MAY_ASSUME) {
                conditions.push(MAY_ASSUME.to_owned());
            }
            if !known.iter().any(|known| known.covers(&found)) {
                pending.extend((identity.kind == Kind::Role).then(|| (identity, found.clone())));
                known.push(found);
            }
        }
    }
    Ok(ways)
}

/// Returns the identity, and then the roles that it can assume, directly or through other roles.
pub(super) async fn with_assumable_roles(
    ctx: &RequestContext<'_>,
    identity: &Identity,
) -> Result<Vec<Option<Identity>>, ApiError> {
    let state = ctx.state();
    let roles = state.roles(ctx.namespace.account, None).filter(|role| role.id != identity.id);
    let mut others = Vec::new();
    for role in Vec::from_iter(roles.filter_map(|role| Identity::with_id(state, role.id))) {
        others.push((Trust::of(&role, ctx), role));
        ctx.work.yield_if_needed().await?;
    }
    let mut found = Vec::new();
    let mut pending = VecDeque::from([identity.clone()]);
    while let Some(next) = pending.pop_front() {
        let holder = Holder::of(&next, ctx)?;
        let candidate = Candidate::new(&next, &holder, ctx);
        for (trust, role) in std::mem::take(&mut others) {
            if trust.may_admit(&candidate, ctx) && holder.assumption(ctx, &role).is_some() {
                pending.push_back(role);
            } else {
                others.push((trust, role));
            }
            ctx.work.yield_if_needed().await?;
        }
        found.push(Some(next));
    }
    Ok(found)
}

async fn direct_ways(
    ctx: &RequestContext<'_>,
    question: &mut Question<'_, '_>,
    identity: Option<&Identity>,
) -> Result<Vec<Way>, ApiError> {
    let mut ways = Vec::new();
    let mut time = ctx.now;
    let Some(mut reach) = reach_at(ctx, question, identity, time).await? else { return Ok(ways) };
    // The end of one statement is the end of the access only if no other takes its place.
    while let Some(end) = reach.access.expiration.filter(|end| *end > time)
        && let Some(later) = reach_at(ctx, question, identity, end).await?
    {
        if !later.is_as_wide_as(&reach) {
            ways.push(Way::direct(reach));
        }
        reach = later;
        time = end;
    }
    ways.push(Way::direct(reach));
    Ok(ways)
}

async fn reach_at(
    ctx: &RequestContext<'_>,
    question: &mut Question<'_, '_>,
    identity: Option<&Identity>,
    time: Timestamp,
) -> Result<Option<Reach>, ApiError> {
    let holder = match identity {
        Some(identity) => Holder::of(identity, ctx)?,
        None => Holder::of_principal(Principal::Root(ctx.namespace.account), ctx),
    };
    let holder = holder.at(time);
    match question {
        Question::Path(scopes, level) => holder.reach(ctx, scopes, *level).await,
        Question::Secret(action, object) => {
            let access = holder.analyze(ctx, &ctx.namespace, *action, object).await?;
            Ok(access.map(|access| Reach { access, is_partial: false, example: None }))
        }
    }
}
