//! The index of a key's grants by the uses that they permit.
//!
//! A principal may have tens of thousands of grants on a key, each for another encryption context. So grants are put
//! into groups, by all that a use can be asked for: the principal, and the constraint that the use has to meet. A use
//! looks into the few groups that would permit it.
//!
//! The pairs of a constraint that only have to be in the context cannot be guessed from it. They are found one by one:
//! for each beginning of such a constraint there is a group too, and the search goes on only where there is one.
//!
//! A group is known by a hash. A grant that is found is compared with the use itself.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use imbl::OrdSet;
use types::{KeyId, Steps};

use super::grant::{Grant, GrantConstraints, GrantOperation, GrantTerms};
use crate::state::State;
use crate::store::table::Table;

/// Steps of one look at the index.
const STEPS_PER_LOOK: u64 = 256;

/// A use of a key that a grant may permit.
#[derive(Clone, Copy, Debug)]
pub struct GrantUse<'a> {
    /// The operation.
    pub operation: GrantOperation,
    /// The encryption context; a missing one counts as empty.
    pub context: Option<&'a BTreeMap<String, String>>,
    /// Terms of the grant that is to be made, which may permit no more than the one by which it is made.
    pub granting: Option<&'a GrantTerms>,
}

impl GrantUse<'_> {
    /// Returns whether a grant of these terms permits the use.
    pub fn is_permitted_by(&self, terms: &GrantTerms) -> bool {
        let gives_no_more = |new: &GrantTerms| {
            let is_free = terms.constraints == GrantConstraints::default();
            (is_free || new.constraints == terms.constraints)
                && new.operations.iter().all(|operation| terms.operations.contains(operation))
        };
        terms.operations.contains(&self.operation)
            && terms.constraints.allow(self.operation, self.context)
            && self.granting.is_none_or(gives_no_more)
    }

    /// The operations that a grant must permit.
    fn operations(&self) -> u16 {
        bits(&[self.operation]) | self.granting.map_or(0, |new| bits(&new.operations))
    }
}

const fn has_context(operation: GrantOperation) -> bool {
    !matches!(operation, GrantOperation::CreateGrant | GrantOperation::RetireGrant | GrantOperation::DescribeKey)
}

/// Operations as bits, at the places of their numbers.
fn bits(operations: &[GrantOperation]) -> u16 {
    operations.iter().fold(0, |bits, operation| bits | 1 << (*operation as u8))
}

/// A pair of an encryption context.
type Pair<'a> = (&'a str, &'a str);

fn pairs(of: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<Pair<'_>> {
    of.iter().map(|(key, value)| (&**key, &**value)).collect()
}

/// A group of a principal's grants.
#[derive(Clone, Copy, Hash)]
enum Group<'a> {
    /// Grants of operations that have no encryption context.
    WithoutContext,
    /// Grants by which others may be made, by their constraints.
    Making(&'a GrantConstraints),
    /// Grants that are good for every context.
    Free,
    /// Grants for one context.
    Equals(&'a [Pair<'a>]),
    /// Grants for every context that has these pairs.
    Subset(&'a [Pair<'a>]),
    /// Grants for contexts that have these pairs and others behind them.
    Begins(&'a [Pair<'a>]),
}

impl Group<'_> {
    /// The same number for the same group, for as long as the process runs.
    fn of(self, grantee: &str) -> u64 {
        let mut hasher = DefaultHasher::new();
        (grantee, self).hash(&mut hasher);
        hasher.finish()
    }
}

/// Groups with their grants: the number of the group, the grant's operations, and its own number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GrantUses(OrdSet<(u64, u16, u64)>);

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

/// The groups that a grant of these terms is in.
fn groups(terms: &GrantTerms) -> Vec<u64> {
    let GrantTerms { grantee, operations, constraints, .. } = terms;
    let mut groups = Vec::new();
    let mut add = |group: Group<'_>| groups.push(group.of(grantee));
    if operations.iter().any(|operation| !has_context(*operation)) {
        add(Group::WithoutContext);
    }
    if operations.contains(&GrantOperation::CreateGrant) {
        add(Group::Making(constraints));
    }
    if !operations.iter().any(|operation| has_context(*operation)) {
        return groups;
    }
    match (constraints.subset.as_ref().filter(|pairs| !pairs.is_empty()), &constraints.equals) {
        (None, None) => add(Group::Free),
        (subset, Some(equals)) => {
            // Otherwise no context meets both.
            if subset.is_none_or(|subset| subset.iter().all(|(key, value)| equals.get(key) == Some(value))) {
                add(Group::Equals(&pairs(equals)));
            }
        }
        (Some(subset), None) => {
            let pairs = pairs(subset);
            add(Group::Subset(&pairs));
            (0..pairs.len()).filter_map(|length| pairs.get(..length)).for_each(|begun| add(Group::Begins(begun)));
        }
    }
    groups
}

/// One search for a grant.
struct Search<'s, 'u> {
    uses: &'s OrdSet<(u64, u16, u64)>,
    grants: &'s Table<Grant>,
    grantee: &'u str,
    wanted: &'u GrantUse<'u>,
    /// The lowest number that counts.
    first: u64,
    steps: &'u Steps,
}

impl<'s> Search<'s, '_> {
    fn run(&self) -> Option<&'s Arc<Grant>> {
        match (self.wanted.operation, self.wanted.granting) {
            (GrantOperation::CreateGrant, Some(new)) => {
                let free = GrantConstraints::default();
                self.of(Group::Making(&free)).or_else(|| self.of(Group::Making(&new.constraints)))
            }
            (operation, _) if !has_context(operation) => self.of(Group::WithoutContext),
            _ => {
                let context = self.wanted.context.into_iter().flatten();
                let context: Vec<Pair<'_>> = context.map(|(key, value)| (key.as_str(), value.as_str())).collect();
                let of_one = || self.of(Group::Equals(&context));
                self.of(Group::Free).or_else(of_one).or_else(|| self.of_parts(&mut Vec::new(), &context))
            }
        }
    }

    /// A grant of a group.
    fn of(&self, group: Group<'_>) -> Option<&'s Arc<Grant>> {
        let (group, needed) = (group.of(self.grantee), self.wanted.operations());
        let (mut operations, mut first) = (needed, self.first);
        while let Some((_, found, uid)) = self.look(group, operations, first) {
            if found != operations {
                // The first grant with other operations. Its number may be too low.
                (operations, first) = (found, self.first);
            }
            if found & needed != needed {
                operations = found.checked_add(1)?;
            } else if uid >= self.first {
                let grant = self.grants.get(&uid)?;
                if *grant.terms.grantee == *self.grantee && self.wanted.is_permitted_by(&grant.terms) {
                    return Some(grant);
                }
                // Another group has the same hash.
                first = uid.checked_add(1)?;
            }
        }
        None
    }

    /// A grant for some of the pairs, which all come behind those in `begun`.
    fn of_parts<'c>(&self, begun: &mut Vec<Pair<'c>>, pairs: &[Pair<'c>]) -> Option<&'s Arc<Grant>> {
        self.look(Group::Begins(begun).of(self.grantee), 0, 0)?;
        for (place, pair) in pairs.iter().enumerate() {
            begun.push(*pair);
            let rest = pairs.get(place + 1..).unwrap_or_default();
            let found = self.of(Group::Subset(begun)).or_else(|| self.of_parts(begun, rest));
            begun.pop();
            if found.is_some() {
                return found;
            }
        }
        None
    }

    /// The next entry of a group, from one on; `None` also when the steps are spent.
    fn look(&self, group: u64, operations: u16, uid: u64) -> Option<(u64, u16, u64)> {
        self.steps.take(STEPS_PER_LOOK);
        let next = self.uses.range((group, operations, uid)..).next().copied();
        next.filter(|(of, ..)| *of == group && !self.steps.are_spent())
    }
}

impl State {
    /// A grant of a key that permits a principal a use. Only grants with a number above `after` count. `None` also when
    /// the steps do not suffice to find one.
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
