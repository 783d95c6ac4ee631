//! The layers of policies that are evaluated together for a request.

use types::AccountId;

use crate::document::Policy;

/// A policy and the name used for it in decisions.
#[derive(Clone, Copy, Debug)]
pub struct Named<'a> {
    /// The name or ARN of the policy.
    pub name: &'a str,
    pub policy: &'a Policy,
}

/// All policies that apply to one request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Layers<'a> {
    /// Identity-based policies: the inline and attached policies of a user and its groups, or of a role.
    pub identity: &'a [Named<'a>],
    /// The permissions boundary, which caps what the identity-based policies can grant.
    pub boundary: Option<Named<'a>>,
    /// The policies passed when the session was created. `None` if there were none. An empty list allows nothing.
    pub session: Option<&'a [Named<'a>]>,
    /// `None` for a resource that is in the subject's own account and has no policy.
    pub resource: Option<ResourceLayer<'a>>,
    /// Caps what any principal can be granted. An empty list imposes no limit.
    pub guardrails: &'a [Named<'a>],
    /// Whether a key grant allows the subject to perform this operation. Applies only to keys.
    pub granted: bool,
}

impl Layers<'_> {
    /// Returns whether any policy references a condition key. If none does, an empty context gives the same decision.
    pub fn uses_context(&self) -> bool {
        let lists = [self.identity, self.session.unwrap_or_default(), self.guardrails].into_iter().flatten();
        let policies = lists.chain(&self.boundary).chain(self.resource.iter().flat_map(|resource| &resource.policy));
        policies.into_iter().any(|named| named.policy.compiled.uses_context())
    }
}

/// The resource-related inputs to an authorization decision.
#[derive(Clone, Copy, Debug)]
pub struct ResourceLayer<'a> {
    /// The account that owns the resource.
    pub owner: AccountId,
    pub rule: Rule,
    pub policy: Option<Named<'a>>,
}

/// How a resource policy combines with the subject's identity-based policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Within the same account, an Allow in either the resource policy or an identity policy is sufficient.
    Ordinary,
    /// Like an ordinary resource, but a Deny in the topic's policy also applies to the account root.
    Topic,
    /// The key policy must allow the request. Identity-based policies count only to the extent that the key policy
    /// allows the subject's account.
    KeyPolicy,
    /// The trust policy of a role being assumed. It follows the same rule as a key policy.
    Trust,
}
