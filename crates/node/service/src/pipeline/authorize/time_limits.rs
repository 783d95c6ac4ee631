//! Finds out when date conditions can change a decision, although nothing in the state changes.

use policy::Policy;
use state::{Document, EncryptionKey, Secret};
use types::Timestamp;

use crate::pipeline::RequestContext;

/// The date conditions in some policies.
#[derive(Clone, Copy, Default)]
pub(crate) struct TimeLimits {
    /// Whether there are any, past or future.
    pub(crate) exist: bool,
    /// The earliest that is still ahead.
    pub(crate) next: Option<Timestamp>,
}

impl TimeLimits {
    /// Covers the caller's identity policies, boundary and session policies.
    pub(crate) fn of_caller(ctx: &RequestContext<'_>) -> Self {
        let own = ctx.state().principal_policies(&ctx.principal).unwrap_or_default();
        let of_session = ctx.session.as_ref().and_then(|session| session.policies(ctx.state()));
        let mut limits = Self::default();
        for loaded in own.identity.iter().chain(&own.boundary).chain(of_session.iter().flatten()) {
            limits.add(&loaded.policy, ctx.policy_time());
        }
        limits
    }

    /// Adds a secret's resource policy, and the policy of the key that encrypts its current value.
    pub(crate) fn with_secret(
        mut self,
        secret: &Secret,
        key: Option<&EncryptionKey>,
        ctx: &RequestContext<'_>,
    ) -> Self {
        let of_key = key.and_then(|key| key.policy.as_ref()).map(Document::parsed);
        for policy in ctx.state().resource_policy_of(secret).iter().chain(&of_key) {
            self.add(policy, ctx.policy_time());
        }
        self
    }

    fn add(&mut self, policy: &Policy, now: Timestamp) {
        for limit in policy.time_limits() {
            self.exist = true;
            if limit > now && self.next.is_none_or(|next| limit < next) {
                self.next = Some(limit);
            }
        }
    }
}
