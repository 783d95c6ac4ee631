//! The index of secrets by ARN, which also speeds up lookups by name.

use std::iter;

use imbl::OrdSet;
use types::names::ARN_SUFFIX_CHARS;
use types::{Namespace, SecretArn, SecretName};

use crate::secrets::secret::SecretUid;

/// The half of a hash that does not depend on the ARN's suffix.
const NAME_BITS: u64 = u64::MAX << 32;

/// Finds secrets by a hash of their ARN, so that an entry takes two words and a search follows no pointer to a string.
///
/// Every ARN ends in a suffix that the server chose at random, so callers can provoke collisions only in
/// [`NAME_BITS`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ArnIndex(OrdSet<Entry>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    hash: u64,
    uid: SecretUid,
}

impl Entry {
    pub(crate) fn new(arn: &SecretArn, uid: SecretUid) -> Self {
        // `arn:aws:secretsmanager:REGION:ACCOUNT:secret:NAME-SUFFIX`
        let bytes = arn.as_str().as_bytes();
        let mut parts = bytes.splitn(7, |byte| *byte == b':');
        let region = parts.nth(3).unwrap_or_default();
        let account = parts.next().and_then(|digits| str::from_utf8(digits).ok()?.parse().ok()).unwrap_or(0);
        let rest = parts.nth(1).unwrap_or_default();
        let name = &rest[..rest.len().saturating_sub(1 + ARN_SUFFIX_CHARS)];
        Self { hash: (hash_name(account, region, name) & NAME_BITS) | (hash(0, bytes) >> 32), uid }
    }
}

fn hash_name(account: u64, region: &[u8], name: &[u8]) -> u64 {
    hash(hash(account, region), name)
}

fn hash(seed: u64, bytes: &[u8]) -> u64 {
    let mix = |hash: u64, word: u64| (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (words, rest) = bytes.as_chunks();
    let words = words.iter().map(|word| u64::from_le_bytes(*word)).chain(rest.iter().map(|byte| u64::from(*byte)));
    words.fold(seed, mix)
}

impl ArnIndex {
    /// Builds the index in bulk. If two secrets share an ARN, fails with the UID of the later one.
    pub(crate) fn from_entries(
        mut entries: Vec<Entry>,
        have_same_arn: impl Fn(SecretUid, SecretUid) -> bool,
    ) -> Result<Self, SecretUid> {
        entries.sort_unstable();
        for colliding in entries.chunk_by(|one, next| one.hash == next.hash) {
            for (at, entry) in colliding.iter().enumerate() {
                if colliding[..at].iter().any(|earlier| have_same_arn(earlier.uid, entry.uid)) {
                    return Err(entry.uid);
                }
            }
        }
        Ok(Self(entries.into_iter().collect()))
    }

    /// Returns the secrets that may have this ARN. The caller must compare it.
    pub(crate) fn candidates(&self, arn: &SecretArn) -> impl Iterator<Item = SecretUid> {
        let mut from = Entry::new(arn, SecretUid(0));
        iter::from_fn(move || {
            let found = self.0.get_next(&from).filter(|found| found.hash == from.hash)?.uid;
            from.uid = SecretUid(found.0.checked_add(1)?);
            Some(found)
        })
    }

    /// Returns the secret that most likely has this name. The caller must compare the name, and search elsewhere if it
    /// differs. There is only one guess, so names that were chosen to collide cannot make a lookup slow.
    pub(crate) fn guess_by_name(&self, namespace: &Namespace, name: &SecretName) -> Option<SecretUid> {
        let hash =
            hash_name(namespace.account.number(), namespace.region.as_str().as_bytes(), name.as_str().as_bytes())
                & NAME_BITS;
        let found = self.0.get_next(&Entry { hash, uid: SecretUid(0) })?;
        (found.hash & NAME_BITS == hash).then_some(found.uid)
    }

    pub(crate) fn insert(&mut self, arn: &SecretArn, uid: SecretUid) {
        self.0.insert(Entry::new(arn, uid));
    }

    pub(crate) fn remove(&mut self, arn: &SecretArn, uid: SecretUid) {
        self.0.remove(&Entry::new(arn, uid));
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use types::{AccountId, Region};

    use super::*;

    fn candidates(index: &ArnIndex, arn: &SecretArn) -> Vec<u64> {
        index.candidates(arn).map(|uid| uid.0).collect()
    }

    #[test]
    fn secrets_with_the_same_hash_are_all_candidates() {
        let [one, two, short] = ["arn:one-a1b2c3d4", "arn:two-a1b2c3d4", "c3d4"].map(SecretArn::from_stored);
        let mut index = ArnIndex::default();
        for (arn, uid) in [(&one, 0), (&two, 1), (&one, 2)] {
            index.insert(arn, SecretUid(uid));
        }
        assert_eq!([&one, &two, &short].map(|arn| candidates(&index, arn)), [vec![0, 2], vec![1], vec![]]);
        index.remove(&one, SecretUid(0));
        assert_eq!((candidates(&index, &one), index.len()), (vec![2], 2));
    }

    #[test]
    fn names_are_guessed_without_their_suffix() {
        let namespaces = [(1, "us-east-1"), (2, "us-east-1"), (1, "eu-west-1")].map(|(account, region)| Namespace {
            account: AccountId::from_number(account).unwrap(),
            region: Region::parse(region).unwrap(),
        });
        let name = |number: u64| SecretName::parse(&format!("prod/{number}")).unwrap();
        let secrets = || (0..300).map(|uid| (name(uid / 3), SecretUid(uid))).zip(namespaces.iter().cycle());
        let mut index = ArnIndex::default();
        for ((name, uid), namespace) in secrets() {
            index.insert(&SecretArn::new(namespace, &name, &format!("{:06}", uid.0)), uid);
        }

        for ((name, uid), namespace) in secrets() {
            assert_eq!(index.guess_by_name(namespace, &name), Some(uid));
        }
        assert_eq!(index.guess_by_name(&namespaces[0], &name(100)), None);
    }

    #[test]
    fn bulk_build_matches_individual_inserts() {
        let arns = ["arn:one-a1b2c3d4", "arn:two-a1b2c3d4", "arn:three-00000000", "c3d4"].map(SecretArn::from_stored);
        let entries = || arns.iter().zip(1..).map(|(arn, uid)| Entry::new(arn, SecretUid(uid)));
        let mut one_by_one = ArnIndex::default();
        arns.iter().zip(1..).for_each(|(arn, uid)| one_by_one.insert(arn, SecretUid(uid)));
        assert_eq!(ArnIndex::from_entries(entries().collect(), |_, _| true), Ok(one_by_one));
        let twice = || entries().chain([Entry::new(&arns[0], SecretUid(9))]).collect();
        assert_eq!(ArnIndex::from_entries(twice(), |_, _| true), Err(SecretUid(9)));
        assert!(ArnIndex::from_entries(twice(), |_, _| false).is_ok());
    }
}
