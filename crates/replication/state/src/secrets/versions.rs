//! A secret's version list, with structural sharing between copies.
//!
//! A put creates a new `Secret` while readers still hold the old one. With a flat list, each put would increment and
//! later decrement the reference count of every version. Those counts are not in the CPU cache, and the misses would
//! dominate the cost of a put.

use std::ops::Index;
use std::sync::Arc;
use std::{mem, slice};

use types::VersionId;

use crate::secrets::secret::VersionEntry;

/// The number of versions in a full block.
const BLOCK: usize = 8;

/// A secret's versions in creation order.
#[derive(Clone)]
pub struct Versions(Storage);

#[derive(Clone)]
enum Storage {
    /// Saves an allocation for a secret whose value has never changed.
    One(VersionEntry),
    List(List),
}

#[derive(Clone, Default)]
struct List {
    /// All but the newest versions, shared between copies. A block is never empty. Most secrets have no blocks.
    blocks: Option<Arc<Vec<Arc<[VersionEntry]>>>>,
    /// Always has fewer than [`BLOCK`] entries, and no spare capacity.
    newest: Box<[VersionEntry]>,
}

impl Versions {
    pub fn len(&self) -> usize {
        self.parts().map(<[_]>::len).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.blocks().is_empty() && self.newest().is_empty()
    }

    /// Iterates from oldest to newest.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &VersionEntry> + Clone {
        self.blocks().iter().flat_map(|block| block.iter()).chain(self.newest())
    }

    /// Returns the newest version.
    pub fn last(&self) -> Option<&VersionEntry> {
        self.iter().next_back()
    }

    /// Returns the version at index `at`, counting from the oldest.
    pub fn get(&self, mut at: usize) -> Option<&VersionEntry> {
        for part in self.parts() {
            match at.checked_sub(part.len()) {
                None => return part.get(at),
                Some(rest) => at = rest,
            }
        }
        None
    }

    pub fn find_by_id(&self, id: &VersionId) -> Option<&VersionEntry> {
        let mark = VersionEntry::id_suffix(id);
        self.iter().rev().find(|entry| entry.mark == mark && entry.version.id == *id)
    }

    /// Returns the version with this part number.
    pub fn find_by_part(&self, part: u64) -> Option<&VersionEntry> {
        let entries = self.parts().find(|entries| reaches(entries, part))?;
        let at = entries.binary_search_by_key(&part, |entry| entry.version.part).ok()?;
        entries.get(at)
    }

    pub(crate) fn push(&mut self, entry: VersionEntry) {
        if self.is_empty() {
            self.0 = Storage::One(entry);
            return;
        }
        match &mut self.0 {
            Storage::One(first) => self.0 = Storage::List(List { blocks: None, newest: [first.clone(), entry].into() }),
            Storage::List(list) => list.push(entry),
        }
    }

    /// Replaces the version that has the same part number.
    pub(crate) fn replace(&mut self, entry: VersionEntry) {
        match &mut self.0 {
            Storage::One(only) if only.version.part == entry.version.part => *only = entry,
            Storage::One(_) => {}
            Storage::List(list) => list.replace(entry),
        }
    }

    /// Retains the versions that match `keep`. Unaffected blocks stay shared.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&VersionEntry) -> bool) {
        match &mut self.0 {
            Storage::One(only) if keep(only) => {}
            Storage::One(_) => *self = Self::default(),
            Storage::List(list) => list.retain(keep),
        }
    }

    fn blocks(&self) -> &[Arc<[VersionEntry]>] {
        match &self.0 {
            Storage::List(List { blocks: Some(blocks), .. }) => blocks,
            _ => &[],
        }
    }

    fn newest(&self) -> &[VersionEntry] {
        match &self.0 {
            Storage::One(only) => slice::from_ref(only),
            Storage::List(list) => &list.newest,
        }
    }

    fn parts(&self) -> impl Iterator<Item = &[VersionEntry]> {
        self.blocks().iter().map(|block| &**block).chain([self.newest()])
    }
}

impl Default for Versions {
    fn default() -> Self {
        Self(Storage::List(List::default()))
    }
}

impl List {
    fn push(&mut self, entry: VersionEntry) {
        let mut newest = mem::take(&mut self.newest).into_vec();
        newest.reserve_exact(1);
        newest.push(entry);
        if newest.len() == BLOCK {
            Arc::make_mut(self.blocks.get_or_insert_default()).push(newest.into());
        } else {
            self.newest = newest.into();
        }
    }

    fn replace(&mut self, entry: VersionEntry) {
        let part = entry.version.part;
        let is_it = |entry: &VersionEntry| entry.version.part == part;
        if let Some(slot) = self.newest.iter_mut().find(|entry| is_it(entry)) {
            *slot = entry;
        } else if let Some(block) = self.blocks.iter_mut().flat_map(Arc::make_mut).find(|block| reaches(block, part))
            && let Some(slot) = Arc::make_mut(block).iter_mut().find(|entry| is_it(entry))
        {
            *slot = entry;
        }
    }

    fn retain(&mut self, mut keep: impl FnMut(&VersionEntry) -> bool) {
        let mut blocks = self.blocks.take().map(Arc::unwrap_or_clone).unwrap_or_default();
        blocks.retain_mut(|block| {
            let kept: Vec<_> = block.iter().map(&mut keep).collect();
            if kept.contains(&false) {
                *block = block.iter().zip(kept).filter(|(_, kept)| *kept).map(|(entry, _)| entry.clone()).collect();
            }
            !block.is_empty()
        });
        self.blocks = (!blocks.is_empty()).then(|| Arc::new(blocks));
        self.newest = mem::take(&mut self.newest).into_iter().filter(keep).collect();
    }
}

/// Returns whether `part` falls within or before `entries`, which are sorted by part number.
fn reaches(entries: &[VersionEntry], part: u64) -> bool {
    entries.last().is_some_and(|last| last.version.part >= part)
}

/// Equality ignores block boundaries, which depend on past removals.
impl PartialEq for Versions {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Versions {}

impl Index<usize> for Versions {
    type Output = VersionEntry;

    fn index(&self, at: usize) -> &VersionEntry {
        self.get(at).expect("version index is in bounds")
    }
}

impl FromIterator<VersionEntry> for Versions {
    fn from_iter<I: IntoIterator<Item = VersionEntry>>(entries: I) -> Self {
        let mut versions = Self::default();
        for entry in entries {
            versions.push(entry);
        }
        versions
    }
}

#[cfg(test)]
mod tests {
    use types::Timestamp;

    use super::*;
    use crate::secrets::secret::Version;

    fn entry(part: u64) -> VersionEntry {
        let id = VersionId::parse(&format!("{part:032}")).unwrap();
        VersionEntry::new(
            Arc::new(Version { part, id, created: Timestamp::ZERO, value: None, sealed_under: None, author: None }),
            None,
        )
    }

    fn parts(versions: &Versions) -> Vec<u64> {
        versions.iter().map(|entry| entry.version.part).collect()
    }

    #[test]
    fn lookup_by_index_id_and_part() {
        for count in 0..=3 * BLOCK as u64 + 1 {
            let versions: Versions = (0..count).map(|part| entry(2 * part)).collect();
            assert_eq!((versions.len() as u64, versions.is_empty()), (count, count == 0));
            assert_eq!(versions.last().map(|last| last.version.part), count.checked_sub(1).map(|last| 2 * last));
            for index in 0..=count {
                let expected = (index < count).then(|| entry(2 * index));
                assert!(versions.get(usize::try_from(index).unwrap()) == expected.as_ref());
                assert!(versions.find_by_id(&entry(2 * index).version.id) == expected.as_ref());
                assert!(versions.find_by_part(2 * index) == expected.as_ref());
                assert!(versions.find_by_part(2 * index + 1).is_none());
            }
        }
    }

    #[test]
    fn ids_with_same_suffix_are_distinct() {
        let entry = |part, start: &str| {
            let id = VersionId::parse(&format!("{start}{:032}", 0)).unwrap();
            VersionEntry::new(
                Arc::new(Version { part, id, created: Timestamp::ZERO, value: None, sealed_under: None, author: None }),
                None,
            )
        };
        let versions: Versions = [entry(0, "a"), entry(1, "b")].into_iter().collect();
        assert_eq!(versions.find_by_id(&entry(9, "a").version.id).unwrap().version.part, 0);
        assert_eq!(versions.find_by_id(&entry(9, "b").version.id).unwrap().version.part, 1);
        assert!(versions.find_by_id(&entry(9, "c").version.id).is_none());
    }

    #[test]
    fn clones_are_independent() {
        let before: Versions = (0..20).map(entry).collect();
        for part in 0..20 {
            let mut after = before.clone();
            let dated = VersionEntry { last_accessed: Some(Timestamp::from_millis(1)), ..entry(part) };
            after.replace(dated.clone());
            assert!(after.find_by_part(part) == Some(&dated) && parts(&after) == parts(&before));
            assert!(before.iter().all(|entry| entry.last_accessed.is_none()));
        }
        let mut after = before.clone();
        after.push(entry(20));
        after.retain(|entry| entry.version.part >= 10);
        assert_eq!(parts(&before), (0..20).collect::<Vec<_>>());
        assert_eq!(parts(&after), (10..=20).collect::<Vec<_>>());
    }

    #[test]
    fn equality_ignores_block_boundaries() {
        let mut cut: Versions = (0..30).map(entry).collect();
        cut.retain(|entry| entry.version.part % 3 == 0);
        let created: Versions = (0..30).step_by(3).map(entry).collect();
        // Versions compare by content.
        assert!(cut == created && cut.blocks().len() != created.blocks().len());
        assert!(created != (0..30).step_by(2).map(entry).collect());
    }
}
