//! The index of secrets by ARN.

use std::iter;

use imbl::OrdSet;
use types::SecretArn;

use crate::secrets::secret::SecretUid;

/// Finds secrets by a hash of their ARN, so that an entry takes two words and a search follows no pointer to a string.
///
/// Every ARN ends in a suffix that the server chose at random, so callers cannot provoke collisions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ArnIndex(OrdSet<Entry>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    hash: u64,
    uid: SecretUid,
}

impl Entry {
    pub(crate) fn new(arn: &SecretArn, uid: SecretUid) -> Self {
        let mix = |hash: u64, word: u64| (hash.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let (words, rest) = arn.as_str().as_bytes().as_chunks();
        let words = words.iter().map(|word| u64::from_le_bytes(*word)).chain(rest.iter().map(|byte| u64::from(*byte)));
        Self { hash: words.fold(0, mix), uid }
    }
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
