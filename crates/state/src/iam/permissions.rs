//! The policies that a user, a group or a role has.

use std::sync::Arc;

use policy::{Named, Policy};
use types::{PolicyName, UniqueId};

use super::built_in_policies::BuiltInPolicy;
use super::policy_document::Document;
use crate::state::State;

/// A managed policy, of a customer or of the software.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PolicyRef {
    /// One that was made.
    Customer(UniqueId),
    /// One that is always there.
    BuiltIn(BuiltInPolicy),
}

/// A policy that belongs to one identity only.
#[derive(Clone, PartialEq, Eq)]
pub struct InlinePolicy {
    /// Unique in its identity.
    pub name: PolicyName,
    /// The policy.
    pub document: Document,
}

/// Attached and inline policies.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Permissions {
    /// In the order in which they were attached, each once.
    pub attached: Vec<PolicyRef>,
    /// In the order of their names, each once.
    pub inline: Vec<InlinePolicy>,
}

debug_as_name!(InlinePolicy, Permissions);

impl Permissions {
    /// The inline policy of that name.
    pub fn inline_named(&self, name: &PolicyName) -> Option<&InlinePolicy> {
        let place = self.inline.binary_search_by(|policy| policy.name.cmp(name)).ok()?;
        self.inline.get(place)
    }

    /// Adds an inline policy, or replaces the one of its name.
    pub(super) fn put_inline(&mut self, policy: InlinePolicy) {
        match self.inline.binary_search_by(|known| known.name.cmp(&policy.name)) {
            Ok(place) => {
                if let Some(known) = self.inline.get_mut(place) {
                    *known = policy;
                }
            }
            Err(place) => self.inline.insert(place, policy),
        }
    }

    /// Characters of the inline policies, white space apart, and their bytes.
    pub(super) fn inline_size(&self) -> (usize, usize) {
        let sizes = self.inline.iter().map(|policy| (policy.document.chars(), policy.document.text().len()));
        sizes.fold((0, 0), |(chars, bytes), (c, b)| (chars + c, bytes + b))
    }

    /// Adds all of them under the names that decisions show.
    pub(super) fn collect<'a>(&'a self, state: &'a State, into: &mut Vec<HeldPolicy<'a>>) {
        into.extend(self.inline.iter().map(|inline| held(inline.name.as_str(), &inline.document)));
        into.extend(self.attached.iter().filter_map(|attached| state.managed_named(*attached)));
    }
}

/// A parsed policy under the name that decisions show, held while they need it.
#[derive(Clone, Debug)]
pub struct HeldPolicy<'a> {
    /// The name or ARN of the policy.
    pub name: &'a str,
    /// The policy.
    pub policy: Arc<Policy>,
}

impl HeldPolicy<'_> {
    /// The policy for a decision.
    pub fn named(&self) -> Named<'_> {
        Named { name: self.name, policy: &self.policy }
    }
}

fn held<'a>(name: &'a str, document: &'a Document) -> HeldPolicy<'a> {
    HeldPolicy { name, policy: document.parsed() }
}

impl State {
    /// A managed policy, named by its ARN.
    pub fn managed_named(&self, policy: PolicyRef) -> Option<HeldPolicy<'_>> {
        match policy {
            PolicyRef::BuiltIn(policy) => Some(HeldPolicy { name: policy.arn(), policy: policy.policy().clone() }),
            PolicyRef::Customer(id) => {
                let policy = self.managed_policy(&id)?;
                Some(held(policy.arn(), &policy.default_version()?.document))
            }
        }
    }

    /// Returns whether a managed policy is there, with a version in force.
    pub(super) fn has_managed_policy(&self, policy: PolicyRef) -> bool {
        match policy {
            PolicyRef::BuiltIn(_) => true,
            PolicyRef::Customer(id) => {
                self.managed_policy(&id).is_some_and(|policy| policy.default_version().is_some())
            }
        }
    }

    /// The managed policy of that ARN.
    pub fn policy_ref(&self, arn: &str) -> Option<PolicyRef> {
        if let Some(name) = arn.strip_prefix(BuiltInPolicy::ARN_PREFIX) {
            return BuiltInPolicy::named(name).map(PolicyRef::BuiltIn);
        }
        let (account, tail) = super::lookup::of_iam(arn)?;
        let (path, name) = super::lookup::path_and_name(tail, "policy")?;
        let policy = self.managed_policy_named(account, &PolicyName::parse(name).ok()?)?;
        (policy.path.as_str() == path).then_some(PolicyRef::Customer(policy.id))
    }

    /// The ARN of a managed policy that is there.
    pub fn policy_arn(&self, policy: PolicyRef) -> Option<Arc<str>> {
        match policy {
            PolicyRef::BuiltIn(policy) => Some(policy.arn().into()),
            PolicyRef::Customer(id) => Some(self.managed_policy(&id)?.arn().into()),
        }
    }
}
