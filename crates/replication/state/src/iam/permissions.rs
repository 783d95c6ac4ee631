//! The inline and attached policies of a user, group or role.

use std::sync::Arc;

use policy::{Named, Policy};
use types::{PolicyName, UniqueId};

use super::built_in_policies::BuiltInPolicy;
use super::policy_document::Document;
use crate::cluster::level::Level;
use crate::state::State;

/// A reference to a managed policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PolicyRef {
    /// A customer managed policy.
    Customer(UniqueId),
    BuiltIn(BuiltInPolicy),
}

impl PolicyRef {
    /// Returns the first level at which a command, a record or a session may refer to the policy.
    pub const fn level(self) -> Level {
        match self {
            Self::Customer(_) => Level::FIRST,
            Self::BuiltIn(policy) => policy.level(),
        }
    }
}

/// A policy that is embedded in a single identity.
#[derive(Clone, PartialEq, Eq)]
pub struct InlinePolicy {
    /// Unique within the identity.
    pub name: PolicyName,
    pub document: Document,
}

#[derive(Clone, Default, PartialEq, Eq)]
pub struct Permissions {
    /// In attachment order, without duplicates.
    pub attached: Vec<PolicyRef>,
    /// Sorted by name, without duplicates.
    pub inline: Vec<InlinePolicy>,
}

debug_as_name!(InlinePolicy, Permissions);

impl Permissions {
    pub fn inline_named(&self, name: &PolicyName) -> Option<&InlinePolicy> {
        let index = self.inline.binary_search_by(|policy| policy.name.cmp(name)).ok()?;
        self.inline.get(index)
    }

    /// Returns the level that an identity with these policies and this permissions boundary requires.
    pub(super) fn level(&self, boundary: Option<PolicyRef>) -> Level {
        self.attached.iter().copied().chain(boundary).map(PolicyRef::level).max().unwrap_or(Level::FIRST)
    }

    /// Adds an inline policy, replacing any with the same name.
    pub(super) fn put_inline(&mut self, policy: InlinePolicy) {
        match self.inline.binary_search_by(|known| known.name.cmp(&policy.name)) {
            Ok(index) => {
                if let Some(known) = self.inline.get_mut(index) {
                    *known = policy;
                }
            }
            Err(index) => self.inline.insert(index, policy),
        }
    }

    /// Returns the total size of the inline policies, in non-whitespace characters and in bytes.
    pub(super) fn inline_size(&self) -> (usize, usize) {
        let sizes = self.inline.iter().map(|policy| (policy.document.chars(), policy.document.text().len()));
        sizes.fold((0, 0), |(chars, bytes), (c, b)| (chars + c, bytes + b))
    }

    /// Appends all inline and attached policies to `into`.
    pub fn collect<'a>(&'a self, state: &'a State, into: &mut Vec<LoadedPolicy<'a>>) {
        into.extend(self.inline.iter().map(|inline| load_policy(inline.name.as_str(), &inline.document)));
        into.extend(self.attached.iter().filter_map(|attached| state.load_managed_policy(*attached)));
    }
}

/// A parsed policy and the name used for it in authorization decisions. Keeps the policy in memory while it is
/// evaluated.
#[derive(Clone, Debug)]
pub struct LoadedPolicy<'a> {
    /// The policy's name or ARN.
    pub name: &'a str,
    pub policy: Arc<Policy>,
}

impl LoadedPolicy<'_> {
    /// Borrows the policy for evaluation.
    pub fn named(&self) -> Named<'_> {
        Named { name: self.name, policy: &self.policy }
    }
}

fn load_policy<'a>(name: &'a str, document: &'a Document) -> LoadedPolicy<'a> {
    LoadedPolicy { name, policy: document.parsed() }
}

impl State {
    /// Returns the default version of a managed policy, parsed and named by its ARN.
    pub fn load_managed_policy(&self, policy: PolicyRef) -> Option<LoadedPolicy<'_>> {
        match policy {
            PolicyRef::BuiltIn(policy) => {
                Some(LoadedPolicy { name: policy.arn(), policy: self.built_in_version(policy).policy.clone() })
            }
            PolicyRef::Customer(id) => {
                let policy = self.managed_policy(&id)?;
                Some(load_policy(policy.arn(), &policy.default_version()?.document))
            }
        }
    }

    /// Returns `true` if the managed policy exists and has a default version.
    pub(super) fn has_managed_policy(&self, policy: PolicyRef) -> bool {
        match policy {
            PolicyRef::BuiltIn(_) => true,
            PolicyRef::Customer(id) => {
                self.managed_policy(&id).is_some_and(|policy| policy.default_version().is_some())
            }
        }
    }

    /// Resolves a managed policy ARN.
    pub fn policy_ref(&self, arn: &str) -> Option<PolicyRef> {
        if let Some(name) = arn.strip_prefix(BuiltInPolicy::ARN_PREFIX) {
            return BuiltInPolicy::named(name).map(PolicyRef::BuiltIn);
        }
        let (account, tail) = super::lookup::split_iam_arn(arn)?;
        let (path, name) = super::lookup::path_and_name(tail, "policy")?;
        let policy = self.managed_policy_named(account, &PolicyName::parse(name).ok()?)?;
        (policy.path.as_str() == path).then_some(PolicyRef::Customer(policy.id))
    }

    /// Returns the ARN of a managed policy, or `None` if the policy does not exist.
    pub fn policy_arn(&self, policy: PolicyRef) -> Option<Arc<str>> {
        match policy {
            PolicyRef::BuiltIn(policy) => Some(policy.arn().into()),
            PolicyRef::Customer(id) => Some(self.managed_policy(&id)?.arn().into()),
        }
    }
}
