//! The policies that decide together.

use types::AccountId;

use crate::document::Policy;

/// A policy with the name that a decision gives for it.
#[derive(Clone, Copy, Debug)]
pub struct Named<'a> {
    /// The name or ARN of the policy.
    pub name: &'a str,
    /// The policy.
    pub policy: &'a Policy,
}

/// All policies that are in force for one request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Layers<'a> {
    /// The policies of the subject: a user's own, attached ones and those of all groups; a role's own and attached
    /// ones.
    pub identity: &'a [Named<'a>],
    /// The most that the subject's own policies can grant.
    pub boundary: Option<Named<'a>>,
    /// The policies that were given when the session was made. `None` if none was given; an empty list allows nothing.
    pub session: Option<&'a [Named<'a>]>,
    /// The layer of the resource. `None` for a resource of the subject's own account that has no policy.
    pub resource: Option<ResourceLayer<'a>>,
    /// The guardrails: the most that any principal can be granted. An empty list sets no limit.
    pub guardrails: &'a [Named<'a>],
    /// A grant of the key allows this operation to the subject. Counts for keys only.
    pub granted: bool,
}

impl Layers<'_> {
    /// Returns whether any of the policies asks for a condition key. If none does, a context without keys decides the
    /// same.
    pub fn asks_context(&self) -> bool {
        let lists = [self.identity, self.session.unwrap_or_default(), self.guardrails].into_iter().flatten();
        let policies = lists.chain(&self.boundary).chain(self.resource.iter().flat_map(|resource| &resource.policy));
        policies.into_iter().any(|named| named.policy.compiled.asks_context())
    }
}

/// The say of a resource about its users.
#[derive(Clone, Copy, Debug)]
pub struct ResourceLayer<'a> {
    /// The account that it belongs to.
    pub owner: AccountId,
    /// The relation of the resource's policy to those of the subject.
    pub rule: Rule,
    /// The resource's policy, if it has one.
    pub policy: Option<Named<'a>>,
}

/// The relation of a resource's policy to those of the subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// In its own account either may allow.
    Ordinary,
    /// A topic: like an ordinary resource, but a Deny in its policy also applies to the root of its account.
    Topic,
    /// A key: its policy must allow. The policies of a subject count only as far as the key's policy allows the
    /// subject's account.
    KeyPolicy,
    /// A role that a caller wants to assume: the rule is the same as for keys.
    Trust,
}
