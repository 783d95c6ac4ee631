//! Grants: permissions to use a key that stand beside its policy. A grant is never changed.
//!
//! A grant names its grantee by ARN. A user or role gets a new record number with each new name, so a grant that is
//! older than the name belongs to an earlier holder of the name. A rename leaves the grants to the old name behind.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use types::{AccountId, KeyId, Namespace, Principal, Region, Timestamp, UniqueId};

use super::grant_index::GrantUses;
use super::refusal::KeyRefusal;
use crate::cluster::quotas::Quota;
use crate::iam::is_of_another;
use crate::invariants::BrokenInvariant;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::multimap::merged;
use crate::store::record::{RecordKey, RecordKind};
use crate::store::table::{Check, Stored, Table, ensure};

/// The id of a grant, drawn by the proposer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GrantId(pub [u8; 32]);

impl GrantId {
    /// Reads the 64 hexadecimal digits that [`Display`](fmt::Display) writes.
    pub fn parse(text: &str) -> Option<Self> {
        let digit = |byte: &u8| match byte {
            b'0'..=b'9' => Some(byte - b'0'),
            b'a'..=b'f' => Some(byte - b'a' + 10),
            _ => None,
        };
        let digits: Vec<u8> = text.as_bytes().iter().map(digit).collect::<Option<_>>()?;
        let (pairs, []) = digits.as_chunks::<2>() else { return None };
        let bytes: Vec<u8> = pairs.iter().map(|[high, low]| high << 4 | low).collect();
        bytes.try_into().ok().map(Self)
    }
}

impl fmt::Display for GrantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for GrantId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "GrantId({self})")
    }
}

macro_rules! operations {
    ($($(#[$doc:meta])* $name:ident = $number:literal),+ $(,)?) => {
        /// Operations that a grant on a symmetric key for encryption may permit. The numbers stand on disk.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum GrantOperation {
            $($(#[$doc])* $name = $number,)+
        }

        impl GrantOperation {
            /// All of them.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// The name in the API.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)+ }
            }

            /// The operation of that name in the API.
            pub fn parse(text: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|operation| operation.name() == text)
            }
        }
    };
}

operations! {
    /// Decrypt.
    Decrypt = 1,
    /// Encrypt.
    Encrypt = 2,
    /// GenerateDataKey.
    GenerateDataKey = 3,
    /// GenerateDataKeyWithoutPlaintext.
    GenerateDataKeyWithoutPlaintext = 4,
    /// ReEncrypt, of what the key has encrypted.
    ReEncryptFrom = 5,
    /// ReEncrypt, to the key.
    ReEncryptTo = 6,
    /// CreateGrant, with the same permissions or fewer.
    CreateGrant = 7,
    /// RetireGrant.
    RetireGrant = 8,
    /// DescribeKey.
    DescribeKey = 9,
    /// GenerateDataKeyPair.
    GenerateDataKeyPair = 10,
    /// GenerateDataKeyPairWithoutPlaintext.
    GenerateDataKeyPairWithoutPlaintext = 11,
}

/// Conditions on the encryption context of an operation.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GrantConstraints {
    /// Pairs that the context must contain.
    pub subset: Option<BTreeMap<Arc<str>, Arc<str>>>,
    /// Pairs that the context must consist of.
    pub equals: Option<BTreeMap<Arc<str>, Arc<str>>>,
}

impl GrantConstraints {
    /// Returns whether the constraints let an operation pass. They do not limit operations that take no encryption
    /// context. For all others, a missing context counts as empty.
    pub fn allow(&self, operation: GrantOperation, context: Option<&BTreeMap<String, String>>) -> bool {
        if matches!(operation, GrantOperation::CreateGrant | GrantOperation::RetireGrant | GrantOperation::DescribeKey)
        {
            return true;
        }
        let none = BTreeMap::new();
        let context = context.unwrap_or(&none);
        let has = |(key, value): (&Arc<str>, &Arc<str>)| context.get(&**key).is_some_and(|given| **given == **value);
        let subset_holds = self.subset.as_ref().is_none_or(|pairs| pairs.iter().all(has));
        let equals_holds =
            self.equals.as_ref().is_none_or(|pairs| pairs.len() == context.len() && pairs.iter().all(has));
        subset_holds && equals_holds
    }
}

/// Terms of a grant.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GrantTerms {
    /// Name of the grant. A second grant with the same name and terms is not made.
    pub name: Option<Arc<str>>,
    /// Principal that gets the permission.
    pub grantee: Arc<str>,
    /// Principal that may retire the grant.
    pub retiring: Option<Arc<str>>,
    /// Permitted operations, sorted, each once.
    pub operations: Vec<GrantOperation>,
    /// Conditions on the encryption context.
    pub constraints: GrantConstraints,
}

/// A grant that is to be made.
#[derive(Clone, PartialEq, Eq)]
pub struct NewGrant {
    /// Drawn by the proposer; one that is taken means Conflict.
    pub id: GrantId,
    /// Terms of the grant.
    pub terms: Arc<GrantTerms>,
    /// True if the grant keeps the ids of its principals. It keeps none in commands of the first release, which must
    /// come to the same result again.
    pub keeps_principals: bool,
}

/// A grant of a key.
#[derive(Clone, PartialEq, Eq)]
pub struct Grant {
    /// The record's number; grants are listed in this order.
    pub uid: u64,
    /// Unique among the grants of the key.
    pub id: GrantId,
    /// The key.
    pub key: KeyId,
    /// Terms of the grant.
    pub terms: Arc<GrantTerms>,
    /// Principal that made the grant.
    pub issuer: Principal,
    /// Time when the grant was made.
    pub created: Timestamp,
    /// The ARNs of the key's account in the terms, with the ids that they stood for when the grant was made.
    pub principals: Vec<(Arc<str>, UniqueId)>,
}

debug_as_name!(Grant, NewGrant, GrantTerms, GrantConstraints);

/// Place where a key is found: one region of its account, or all regions.
pub(crate) type Place = (AccountId, Option<Region>);

/// All grants, with their indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Grants {
    pub(crate) by_uid: Table<Grant>,
    by_key: OrdMap<KeyId, OfKey>,
    /// Numbers of grants by the places of their keys, each with the principal that may retire the grant.
    by_retiring: OrdMap<Place, OrdSet<(Arc<str>, u64)>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct OfKey {
    place: Place,
    by_id: OrdMap<GrantId, u64>,
    in_order: OrdSet<u64>,
    by_grantee: OrdSet<(Arc<str>, u64)>,
    /// Grants with names, by their terms: the same grant is not made twice.
    named: OrdMap<Arc<GrantTerms>, u64>,
    uses: GrantUses,
}

impl Grants {
    fn of_id(&self, key: &KeyId, id: &GrantId) -> Option<&Arc<Grant>> {
        self.by_uid.get(self.by_key.get(key)?.by_id.get(id)?)
    }

    /// The grant with the same name and terms.
    fn same_as(&self, key: &KeyId, terms: &GrantTerms) -> Option<&Arc<Grant>> {
        terms.name.as_ref()?;
        self.by_uid.get(self.by_key.get(key)?.named.get(terms)?)
    }

    pub(crate) fn count_of(&self, key: &KeyId) -> usize {
        self.by_key.get(key).map_or(0, |grants| grants.in_order.len())
    }

    /// The grants of a key by the uses that they permit.
    pub(super) fn uses_of(&self, key: &KeyId) -> Option<&GrantUses> {
        self.by_key.get(key).map(|grants| &grants.uses)
    }

    /// Adds a grant of a key that is found at `place`.
    fn put(&mut self, grant: Grant, place: &Place) {
        self.enter(&grant, place);
        self.by_uid.put(grant);
    }

    fn enter(&mut self, grant: &Grant, place: &Place) {
        let of_key = self.by_key.entry(grant.key).or_insert_with(|| OfKey::new(place.clone()));
        of_key.by_id.insert(grant.id, grant.uid);
        of_key.in_order.insert(grant.uid);
        of_key.by_grantee.insert((grant.terms.grantee.clone(), grant.uid));
        of_key.uses.insert(grant);
        if grant.terms.name.is_some() {
            of_key.named.insert(grant.terms.clone(), grant.uid);
        }
        if let Some(retiring) = &grant.terms.retiring {
            self.by_retiring.entry(place.clone()).or_default().insert((retiring.clone(), grant.uid));
        }
    }

    fn remove(&mut self, grant: &Grant) {
        self.by_uid.remove(&grant.uid);
        let Some(of_key) = self.by_key.get_mut(&grant.key) else { return };
        of_key.by_id.remove(&grant.id);
        of_key.in_order.remove(&grant.uid);
        of_key.by_grantee.remove(&(grant.terms.grantee.clone(), grant.uid));
        of_key.uses.remove(grant);
        if grant.terms.name.is_some() {
            of_key.named.remove(&grant.terms);
        }
        let retirable = self.by_retiring.get_mut(&of_key.place);
        if let (Some(retirable), Some(retiring)) = (retirable, &grant.terms.retiring) {
            retirable.remove(&(retiring.clone(), grant.uid));
            if retirable.is_empty() {
                self.by_retiring.remove(&of_key.place);
            }
        }
        if of_key.in_order.is_empty() {
            self.by_key.remove(&grant.key);
        }
    }

    /// Returns whether the indexes hold exactly these grants.
    pub(crate) fn are_found(&self) -> bool {
        let is_found = |(uid, grant): (&u64, &Arc<Grant>)| {
            let retiring = grant.terms.retiring.as_ref();
            let same = self.same_as(&grant.key, &grant.terms);
            let of_key = self.by_key.get(&grant.key);
            let is_retirable = |retiring: &Arc<str>| {
                let there = of_key.and_then(|of_key| self.by_retiring.get(&of_key.place));
                there.is_some_and(|there| there.contains(&(retiring.clone(), *uid)))
            };
            grant.uid == *uid
                && of_key.is_some_and(|of_key| of_key.in_order.contains(uid))
                && of_key.is_some_and(|of_key| of_key.by_grantee.contains(&(grant.terms.grantee.clone(), *uid)))
                && self.of_id(&grant.key, &grant.id).is_some_and(|found| found.uid == *uid)
                && same.map(|found| found.uid) == grant.terms.name.as_ref().map(|_| *uid)
                && retiring.is_none_or(is_retirable)
        };
        let mut uses = OrdMap::<KeyId, GrantUses>::new();
        self.by_uid.values().for_each(|grant| uses.entry(grant.key).or_default().insert(grant));
        let count = |of: fn(&OfKey) -> usize| self.by_key.values().map(of).sum::<usize>();
        let grants = || self.by_uid.values().map(|grant| &grant.terms);
        self.by_uid.iter().all(is_found)
            && count(|of_key| of_key.by_id.len()) == self.by_uid.len()
            && count(|of_key| of_key.in_order.len()) == self.by_uid.len()
            && count(|of_key| of_key.by_grantee.len()) == self.by_uid.len()
            && count(|of_key| of_key.named.len()) == grants().filter(|terms| terms.name.is_some()).count()
            && self.by_retiring.values().map(OrdSet::len).sum::<usize>()
                == grants().filter(|terms| terms.retiring.is_some()).count()
            && self.by_key.iter().all(|(key, of_key)| uses.get(key) == Some(&of_key.uses))
            && self.by_key.values().all(|of_key| !of_key.in_order.is_empty())
            && self.by_retiring.values().all(|there| !there.is_empty())
    }
}

impl OfKey {
    fn new(place: Place) -> Self {
        let (by_id, in_order, by_grantee, named, uses) = Default::default();
        Self { place, by_id, in_order, by_grantee, named, uses }
    }
}

/// Numbers above `after` that an index holds with `text`.
fn behind<'a>(
    entries: Option<&'a OrdSet<(Arc<str>, u64)>>,
    text: &str,
    after: Option<u64>,
) -> impl Iterator<Item = u64> + use<'a> {
    let text: Arc<str> = text.into();
    let first = match after {
        None => Bound::Included((text.clone(), 0)),
        Some(uid) => Bound::Excluded((text.clone(), uid)),
    };
    let range = (first, Bound::Included((text, u64::MAX)));
    entries.map(|entries| entries.range(range)).into_iter().flatten().map(|(_, uid)| *uid)
}

impl State {
    /// The grant of a key that has that id.
    pub fn grant(&self, key: &KeyId, id: &GrantId) -> Option<&Arc<Grant>> {
        self.keys.grants.of_id(key, id)
    }

    /// The grants of a key whose numbers are above one, in the order in which they were made.
    pub fn grants_of(&self, key: &KeyId, after: Option<u64>) -> impl Iterator<Item = &Arc<Grant>> + use<'_> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let uids = self.keys.grants.by_key.get(key).map(|grants| grants.in_order.range(range));
        uids.into_iter().flatten().filter_map(|uid| self.keys.grants.by_uid.get(uid))
    }

    /// The same grants, but only those of one grantee.
    pub fn grants_of_grantee<'a>(
        &'a self,
        key: &KeyId,
        grantee: &str,
        after: Option<u64>,
    ) -> impl Iterator<Item = &'a Arc<Grant>> + use<'a> {
        let of_key = self.keys.grants.by_key.get(key).map(|of_key| &of_key.by_grantee);
        behind(of_key, grantee, after).filter_map(|uid| self.keys.grants.by_uid.get(&uid))
    }

    /// Number of a key's grants.
    pub fn grant_count(&self, key: &KeyId) -> usize {
        self.keys.grants.count_of(key)
    }

    /// The grants of all keys of an account that are found in a region which a principal may retire, of numbers above
    /// one, in the order in which they were made.
    pub fn retirable_grants<'a>(
        &'a self,
        namespace: &Namespace,
        principal: &str,
        after: Option<u64>,
    ) -> impl Iterator<Item = &'a Arc<Grant>> + use<'a> {
        let there = |region| {
            let retirable = self.keys.grants.by_retiring.get(&(namespace.account, region));
            behind(retirable, principal, after)
        };
        let uids = merged(there(Some(namespace.region.clone())), there(None));
        let grants = uids.filter_map(|uid| self.keys.grants.by_uid.get(&uid));
        // Grants of a destroyed key wait for their end.
        grants.filter(|grant| self.keys.by_id.contains_key(&grant.key))
    }

    /// Destroyed keys that have left grants behind. The grants are removed in steps.
    pub fn gone_keys_with_grants(&self) -> impl Iterator<Item = KeyId> {
        self.keys.left_grants.iter().copied()
    }

    /// CreateGrant on a key that may have grants.
    pub(super) fn create_grant(&mut self, issuer: &Principal, key: KeyId, new: NewGrant) -> Outcome {
        let NewGrant { id, terms, keeps_principals } = new;
        if let Some(same) = self.keys.grants.same_as(&key, &terms).cloned() {
            if !self.is_of_a_namesake(&same) {
                return Ok(Applied::Granted { key, grant: same.id });
            }
            // The grant was for a namesake, and can no longer be used.
            self.keys.grants.remove(&same);
        }
        if self.keys.grants.count_of(&key) >= self.quota(Quota::GrantsPerKey) {
            return Err(KeyRefusal::GrantQuota.into());
        }
        if self.grant(&key, &id).is_some() {
            // The proposer draws another id.
            return Err(Refusal::Conflict);
        }
        let place = self.keys.by_id.get(&key).map(|key| key.place()).ok_or(Refusal::Conflict)?;
        let arns = [Some(&terms.grantee), terms.retiring.as_ref()].into_iter().flatten();
        let own = arns.filter(|arn| keeps_principals && !is_of_another(arn, place.0));
        let principals = own.filter_map(|arn| Some((arn.clone(), self.id_of_arn(arn)?))).collect();
        let (uid, created) = (self.draw_uid(), self.time);
        let grant = Grant { uid, id, key, terms, issuer: issuer.clone(), created, principals };
        self.keys.grants.put(grant, &place);
        Ok(Applied::Granted { key, grant: id })
    }

    /// Returns whether the user or role that a grant names is younger than the grant. Then the grant was made for a
    /// former user or role of that name.
    fn is_of_a_namesake(&self, grant: &Grant) -> bool {
        self.number_of_arn(&grant.terms.grantee).is_some_and(|uid| uid > grant.uid)
    }

    /// The number of the record of the user or the role that an ARN names. A new name has a new number.
    pub(crate) fn number_of_arn(&self, arn: &str) -> Option<u64> {
        let id = self.id_of_arn(arn)?;
        self.user(&id).map(|user| user.uid).or_else(|| self.role(&id).map(|role| role.uid))
    }

    /// Takes a grant from its key; `None` if it is not there.
    pub(super) fn end_grant(&mut self, key: &KeyId, id: &GrantId) -> Option<Arc<Grant>> {
        let grant = self.grant(key, id)?.clone();
        self.keys.grants.remove(&grant);
        Some(grant)
    }

    /// Ends grants of a key that is gone, so many at most, and says how many. What is left is known for it.
    pub(super) fn drop_grants_of(&mut self, key: &KeyId, at_most: usize) -> usize {
        let grants: Vec<_> = self.grants_of(key, None).take(at_most).cloned().collect();
        grants.iter().for_each(|grant| self.keys.grants.remove(grant));
        if self.keys.grants.count_of(key) > 0 {
            self.keys.left_grants.insert(*key);
        } else {
            self.keys.left_grants.remove(key);
        }
        grants.len()
    }

    /// Lets grants be found that were loaded, in a state whose keys are all there.
    ///
    /// # Errors
    /// A grant of no key.
    pub(crate) fn index_grants(&mut self) -> Result<(), BrokenInvariant> {
        for grant in self.keys.grants.by_uid.clone().values() {
            let place = match (self.keys.by_id.get(&grant.key), self.destroyed_key(&grant.key)) {
                (Some(key), _) => key.place(),
                (None, Some(gone)) => {
                    let place = (gone.account, gone.region.clone());
                    self.keys.left_grants.insert(grant.key);
                    place
                }
                (None, None) => {
                    let key = RecordKey::numbered(RecordKind::Grant, grant.uid);
                    return Err(BrokenInvariant { key, why: "is of no key" });
                }
            };
            self.keys.grants.enter(grant, &place);
        }
        Ok(())
    }
}

impl Stored for Grant {
    type Key = u64;
    const IN_ORDER: bool = true;

    fn key(&self) -> u64 {
        self.uid
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn check(&self, state: &State) -> Check {
        let is_left = state.keys.left_grants.contains(&self.key) && state.destroyed_key(&self.key).is_some();
        ensure(state.keys.by_id.contains_key(&self.key) != is_left, "is of no key")?;
        let is_sorted = self.terms.operations.is_sorted_by(|one, next| one < next);
        ensure(is_sorted, "has permissions that are not sorted or not unique")?;
        ensure(self.created <= state.time, "is of the future")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_read_as_it_is_written() {
        let id = GrantId(std::array::from_fn(|at| u8::try_from(at * 7 % 256).unwrap()));
        assert_eq!(GrantId::parse(&id.to_string()), Some(id));
        for wrong in ["", &id.to_string()[1..], &id.to_string().to_uppercase(), &format!("{id}00"), &"g".repeat(64)] {
            assert_eq!(GrantId::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn operations_have_one_name_and_one_number_each() {
        for (place, operation) in GrantOperation::ALL.iter().enumerate() {
            assert_eq!(GrantOperation::parse(operation.name()), Some(*operation));
            assert_eq!(*operation as usize, place + 1);
        }
        assert_eq!(GrantOperation::parse("Sign"), None);
    }
}
