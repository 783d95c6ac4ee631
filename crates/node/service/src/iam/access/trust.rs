//! A cheap upper bound on who can assume a role.
//!
//! Analyzing every identity for every role would exceed a request's work limit at an ordinary site. Most roles trust
//! only an identity provider or a few principals, however, so most pairs need no analysis.

use std::collections::BTreeSet;

use types::UniqueId;

use super::identity::Identity;
use super::reach::{Holder, STEPS_PER_ANALYSIS};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::Action;

/// Cost of comparing a candidate with a trust policy.
const STEPS_PER_CANDIDATE: u64 = 16;

/// An identity that may want to assume a role.
pub(super) struct Candidate {
    id: UniqueId,
    /// Whether its own policies may allow it to assume some role.
    has_permission: bool,
}

impl Candidate {
    pub(super) fn new(identity: &Identity, holder: &Holder<'_>, ctx: &RequestContext<'_>) -> Self {
        // A policy that is too complex to search may allow anything.
        let has_permission = (holder.policies.identity.iter())
            .any(|loaded| loaded.policy.has_allow_for_any(&ctx.work.steps, &[Action::AssumeRole]).unwrap_or(true));
        Self { id: identity.id, has_permission }
    }
}

/// The principals in the Allow statements of a role's trust policy.
#[derive(Default)]
pub(super) struct Trust {
    has_anyone: bool,
    ids: BTreeSet<String>,
    /// Whether it names an account, and so leaves the decision to an identity's own policies.
    delegates: bool,
}

impl Trust {
    pub(super) fn of(role: &Identity, ctx: &RequestContext<'_>) -> Self {
        ctx.work.steps.take(STEPS_PER_ANALYSIS);
        let Some(role) = ctx.state().role(&role.id) else { return Self::default() };
        let policy = role.trust.parsed();
        let grantees = policy.grantees(Action::AssumeRole);
        let ids = grantees.ids.into_iter().map(str::to_owned).collect();
        Self { has_anyone: grantees.has_anyone, ids, delegates: grantees.delegates }
    }

    /// Returns false only if `candidate` can never assume the role.
    pub(super) fn may_admit(&self, candidate: &Candidate, ctx: &RequestContext<'_>) -> bool {
        ctx.work.steps.take(STEPS_PER_CANDIDATE);
        self.has_anyone || self.ids.contains(candidate.id.as_str()) || (self.delegates && candidate.has_permission)
    }
}
