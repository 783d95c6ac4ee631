//! An index of a key's grants by the uses that they permit.
//!
//! A principal may have tens of thousands of grants on one key, each for a different encryption context. Grants are
//! therefore grouped by everything that can be derived from a request: the grantee and the constraint to satisfy. A
//! lookup searches only the few groups that could permit the request.
//!
//! The pairs of a subset constraint cannot be derived directly from the request's context, so they are matched one at a
//! time. Every prefix of such a constraint has its own group, and the search only descends into prefixes that exist.
//!
//! Groups are identified by hash, so each candidate grant is checked against the request itself.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use imbl::OrdSet;
use types::{KeyId, Steps};

use super::grant::{Grant, GrantConstraints, GrantOperation, GrantSettings};
use crate::state::State;
use crate::store::table::Table;

/// The cost of one index lookup, in evaluation steps.
const STEPS_PER_LOOKUP: u64 = 256;

/// A use of a key that a grant may permit.
#[derive(Clone, Copy, Debug)]
pub struct GrantUse<'a> {
    pub operation: GrantOperation,
    /// The encryption context. `None` counts as empty.
    pub context: Option<&'a BTreeMap<String, String>>,
    /// For `CreateGrant`, the new grant. It must not permit more than the grant that authorizes it.
    pub granting: Option<&'a GrantSettings>,
}

impl GrantUse<'_> {
    /// Returns `true` if a grant with `settings` permits this use.
    pub fn is_permitted_by(&self, settings: &GrantSettings) -> bool {
        let gives_no_more = |new: &GrantSettings| {
            let is_free = settings.constraints == GrantConstraints::default();
            (is_free || new.constraints == settings.constraints)
                && new.operations.iter().all(|operation| settings.operations.contains(operation))
        };
        settings.operations.contains(&self.operation)
            && settings.constraints.allow(self.operation, self.context)
            && self.granting.is_none_or(gives_no_more)
    }

    /// Returns the bit mask of the operations that a grant must permit.
    fn operations(&self) -> u32 {
        bits(&[self.operation]) | self.granting.map_or(0, |new| bits(&new.operations))
    }
}

const fn has_context(operation: GrantOperation) -> bool {
    !matches!(operation, GrantOperation::CreateGrant | GrantOperation::RetireGrant | GrantOperation::DescribeKey)
}

/// Returns a bit mask of `operations`, indexed by discriminant.
fn bits(operations: &[GrantOperation]) -> u32 {
    operations.iter().fold(0, |bits, operation| bits | 1 << (*operation as u8))
}

/// A key-value pair of an encryption context.
type Pair<'a> = (&'a str, &'a str);

fn pairs(of: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<Pair<'_>> {
    of.iter().map(|(key, value)| (&**key, &**value)).collect()
}

/// A group of a principal's grants.
#[derive(Clone, Copy, Hash)]
enum Group<'a> {
    /// Grants for operations that take no encryption context.
    WithoutContext,
    /// Grants that permit `CreateGrant`, by their constraints.
    CreateGrant(&'a GrantConstraints),
    /// Grants that accept any context.
    Unconstrained,
    /// Grants that require exactly this context.
    Equals(&'a [Pair<'a>]),
    /// Grants that accept any context containing these pairs.
    Subset(&'a [Pair<'a>]),
    /// Grants whose subset constraint has these pairs as a proper prefix.
    Prefix(&'a [Pair<'a>]),
}

impl Group<'_> {
    /// Returns the group's hash, which is stable for the lifetime of the process.
    fn of(self, grantee: &str) -> u64 {
        let mut hasher = DefaultHasher::new();
        (grantee, self).hash(&mut hasher);
        hasher.finish()
    }
}

/// A set of (group hash, operation mask, grant UID) entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GrantUses(OrdSet<(u64, u32, u64)>);

impl GrantUses {
    pub(super) fn insert(&mut self, grant: &Grant) {
        for group in groups(&grant.terms) {
            self.0.insert((group, bits(&grant.terms.operations), grant.uid));
        }
    }

    pub(super) fn remove(&mut self, grant: &Grant) {
        for group in groups(&grant.terms) {
            self.0.remove(&(group, bits(&grant.terms.operations), grant.uid));
        }
    }
}

/// Returns the groups that a grant with `settings` belongs to.
fn groups(settings: &GrantSettings) -> Vec<u64> {
    let GrantSettings { grantee, operations, constraints, .. } = settings;
    let mut groups = Vec::new();
    let mut add = |group: Group<'_>| groups.push(group.of(grantee));
    if operations.iter().any(|operation| !has_context(*operation)) {
        add(Group::WithoutContext);
    }
    if operations.contains(&GrantOperation::CreateGrant) {
        add(Group::CreateGrant(constraints));
    }
    if !operations.iter().any(|operation| has_context(*operation)) {
        return groups;
    }
    match (constraints.subset.as_ref().filter(|pairs| !pairs.is_empty()), &constraints.equals) {
        (None, None) => add(Group::Unconstrained),
        (subset, Some(equals)) => {
            // If `equals` does not include `subset`, no context satisfies both.
            if subset.is_none_or(|subset| subset.iter().all(|(key, value)| equals.get(key) == Some(value))) {
                add(Group::Equals(&pairs(equals)));
            }
        }
        (Some(subset), None) => {
            let pairs = pairs(subset);
            add(Group::Subset(&pairs));
            (0..pairs.len()).filter_map(|length| pairs.get(..length)).for_each(|started| add(Group::Prefix(started)));
        }
    }
    groups
}

/// A search for a grant that permits a use.
struct Search<'s, 'u> {
    uses: &'s OrdSet<(u64, u32, u64)>,
    grants: &'s Table<Grant>,
    grantee: &'u str,
    wanted: &'u GrantUse<'u>,
    /// The lowest grant UID to consider.
    first: u64,
    steps: &'u Steps,
}

impl<'s> Search<'s, '_> {
    fn run(&self) -> Option<&'s Arc<Grant>> {
        match (self.wanted.operation, self.wanted.granting) {
            (GrantOperation::CreateGrant, Some(new)) => {
                let free = GrantConstraints::default();
                self.of(Group::CreateGrant(&free)).or_else(|| self.of(Group::CreateGrant(&new.constraints)))
            }
            (operation, _) if !has_context(operation) => self.of(Group::WithoutContext),
            _ => {
                let context = self.wanted.context.into_iter().flatten();
                let context: Vec<Pair<'_>> = context.map(|(key, value)| (key.as_str(), value.as_str())).collect();
                let of_one = || self.of(Group::Equals(&context));
                self.of(Group::Unconstrained).or_else(of_one).or_else(|| self.find_subset(&mut Vec::new(), &context))
            }
        }
    }

    /// Searches one group.
    fn of(&self, group: Group<'_>) -> Option<&'s Arc<Grant>> {
        let group = group.of(self.grantee);
        let needed = self.wanted.operations();
        let mut operations = needed;
        let mut first = self.first;
        while let Some((_, found, uid)) = self.seek(group, operations, first) {
            if found != operations {
                // This is the first entry with a different operation mask. Its UID may be below `self.first`.
                operations = found;
                first = self.first;
            }
            if found & needed != needed {
                operations = found.checked_add(1)?;
            } else if uid >= self.first {
                let grant = self.grants.get(&uid)?;
                if *grant.terms.grantee == *self.grantee && self.wanted.is_permitted_by(&grant.terms) {
                    return Some(grant);
                }
                // Hash collision with another group.
                first = uid.checked_add(1)?;
            }
        }
        None
    }

    /// Searches for a subset constraint that consists of `started` followed by some of `pairs`.
    fn find_subset<'c>(&self, started: &mut Vec<Pair<'c>>, pairs: &[Pair<'c>]) -> Option<&'s Arc<Grant>> {
        self.seek(Group::Prefix(started).of(self.grantee), 0, 0)?;
        for (index, pair) in pairs.iter().enumerate() {
            started.push(*pair);
            let rest = pairs.get(index + 1..).unwrap_or_default();
            let found = self.of(Group::Subset(started)).or_else(|| self.find_subset(started, rest));
            started.pop();
            if found.is_some() {
                return found;
            }
        }
        None
    }

    /// Returns the first entry of `group` at or after the given position. Returns `None` if there is none or the step
    /// budget is exhausted.
    fn seek(&self, group: u64, operations: u32, uid: u64) -> Option<(u64, u32, u64)> {
        self.steps.take(STEPS_PER_LOOKUP);
        let next = self.uses.range((group, operations, uid)..).next().copied();
        next.filter(|(of, ..)| *of == group && !self.steps.is_exhausted())
    }
}

impl State {
    /// Finds a grant on `key` that allows `grantee` to perform the `wanted` use, considering only UIDs greater than
    /// `after`. Returns `None` if there is no such grant or the step budget runs out first.
    pub fn permitting_grant(
        &self,
        key: &KeyId,
        grantee: &str,
        wanted: &GrantUse<'_>,
        after: Option<u64>,
        steps: &Steps,
    ) -> Option<&Arc<Grant>> {
        let uses = &self.keys.grants.uses_of(key)?.0;
        let first = after.map_or(0, |after| after.saturating_add(1));
        Search { uses, grants: &self.keys.grants.by_uid, grantee, wanted, first, steps }.run()
    }
}
