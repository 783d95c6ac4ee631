//! Ranges of secret names, and sets of such ranges.

use std::cmp::Ordering;
use std::ops::Bound::{Excluded, Included};

use equivalent::{Comparable, Equivalent};
use state::{NamespaceIndex, SecretUid};
use types::SecretName;
use types::names::ARN_SUFFIX_CHARS;

/// Entries of the name index, in order.
pub(crate) type Names<'a, 'i> = Box<dyn DoubleEndedIterator<Item = (&'a SecretName, &'a SecretUid)> + Send + 'i>;

/// The names from `start` up to, but not including, `end`. The bounds need not be valid names.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NameRange {
    pub(crate) start: String,
    pub(crate) end: String,
}

impl NameRange {
    pub(crate) fn prefix(prefix: &str) -> Self {
        let mut end = prefix.trim_end_matches(char::MAX).to_owned();
        let successor = end.pop().and_then(|last| (last..=char::MAX).nth(1));
        end.push(successor.unwrap_or(char::MAX));
        Self { start: prefix.to_owned(), end }
    }

    pub(crate) fn exact(name: &str) -> Self {
        Self { start: name.to_owned(), end: format!("{name}\0") }
    }

    /// Returns the names that are shorter than `prefix`, but whose ARN can continue with it because of its suffix.
    pub(super) fn stems(prefix: &str) -> impl Iterator<Item = Self> {
        let hyphens = prefix.rmatch_indices('-').map(|(position, _)| position);
        let in_suffix = hyphens.take_while(move |position| {
            let suffix = &prefix[position + 1..];
            suffix.len() <= ARN_SUFFIX_CHARS && !suffix.contains('/')
        });
        in_suffix.map(move |position| Self::exact(&prefix[..position]))
    }

    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.start < other.end && other.start < self.end
    }

    pub(super) fn names<'a>(&self, index: &'a NamespaceIndex) -> Names<'a, 'a> {
        between(index, &self.start, &self.end)
    }
}

/// Disjoint ranges, in order.
pub(crate) struct NameSet(Vec<NameRange>);

impl NameSet {
    /// Returns the union of `ranges`.
    pub(crate) fn new(mut ranges: Vec<NameRange>) -> Self {
        ranges.sort_unstable();
        ranges.dedup_by(|later, earlier| {
            let is_joined = later.start <= earlier.end;
            if is_joined && later.end > earlier.end {
                std::mem::swap(&mut later.end, &mut earlier.end);
            }
            is_joined
        });
        Self(ranges)
    }

    pub(super) fn into_ranges(self) -> Vec<NameRange> {
        self.0
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.ending_after(name).first().is_some_and(|range| range.start.as_str() <= name)
    }

    pub(super) fn covers(&self, other: &NameRange) -> bool {
        self.ending_after(&other.start)
            .first()
            .is_some_and(|range| range.start <= other.start && other.end <= range.end)
    }

    /// Returns the entries of `index` that are in both this set and `within`. It visits no others.
    pub(crate) fn names<'a: 'i, 'i>(&'i self, index: &'a NamespaceIndex, within: NameRange) -> Names<'a, 'i> {
        let ranges = self.ending_after(&within.start);
        let ranges = &ranges[..ranges.partition_point(|range| range.start < within.end)];
        Box::new(ranges.iter().flat_map(move |range| {
            let start = range.start.as_str().max(&within.start);
            let end = range.end.as_str().min(&within.end);
            between(index, start, end)
        }))
    }

    fn ending_after(&self, name: &str) -> &[NameRange] {
        &self.0[self.0.partition_point(|range| range.end.as_str() <= name)..]
    }
}

fn between<'a>(index: &'a NamespaceIndex, start: &str, end: &str) -> Names<'a, 'a> {
    if start >= end {
        return Box::new(std::iter::empty());
    }
    Box::new(index.by_name.range::<_, Position<'_>>((Included(Position(start)), Excluded(Position(end)))))
}

/// Lets any text be a bound in the name index.
struct Position<'a>(&'a str);

impl Equivalent<SecretName> for Position<'_> {
    fn equivalent(&self, name: &SecretName) -> bool {
        self.0 == name.as_str()
    }
}

impl Comparable<SecretName> for Position<'_> {
    fn compare(&self, name: &SecretName) -> Ordering {
        self.0.cmp(name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_yields_its_names_in_both_directions() {
        let mut index = NamespaceIndex::default();
        for (number, name) in (0..).zip(["a", "a.", "a/", "a/b", "a/z", "a0", "b", "b/c", "c"]) {
            index.by_name.insert(SecretName::parse(name).unwrap(), SecretUid(number));
        }
        let set = NameSet::new(vec![NameRange::exact("b"), NameRange::prefix("a/b"), NameRange::prefix("a/")]);
        for (prefix, expected) in [("", "a/ a/b a/z b"), ("a/z", "a/z"), ("b/", ""), ("ä", ""), ("\u{10FFFF}", "")] {
            let names = || set.names(&index, NameRange::prefix(prefix)).map(|(name, _)| name.as_str());
            assert_eq!(Vec::from_iter(names()).join(" "), expected);
            assert!(names().rev().eq(expected.split_whitespace().rev()), "{prefix}");
        }
    }

    #[test]
    fn stems_are_the_names_that_a_suffix_can_extend() {
        for (prefix, expected) in [("db-", "db"), ("my-db-Ab", "my-db my"), ("my-app/", ""), ("db-AbCdEfG", "")] {
            let stems: Vec<_> = NameRange::stems(prefix).map(|range| range.start).collect();
            assert_eq!(stems.join(" "), expected);
        }
    }
}
