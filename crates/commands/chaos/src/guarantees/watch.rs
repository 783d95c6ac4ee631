//! A watcher may skip intermediate changes, but it ends up with the current version of every secret.

use std::collections::{BTreeMap, BTreeSet};

use types::format::counted;

use super::{Finding, gaps};
use crate::workload::Version;

/// A watcher's view next to the actual state. Both map secret names to current versions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Comparison {
    pub(crate) seen: BTreeMap<String, Version>,
    pub(crate) current: BTreeMap<String, Version>,
    /// The number of changes that the watcher received.
    pub(crate) changes: usize,
    /// True if the node reported the stream as complete while `current` stayed the same.
    pub(crate) is_confirmed: bool,
}

impl Comparison {
    /// Returns the names of the secrets on which the watcher is wrong.
    pub(crate) fn differences(&self) -> BTreeSet<&str> {
        let names = self.seen.keys().chain(self.current.keys());
        names.filter(|name| self.seen.get(*name) != self.current.get(*name)).map(String::as_str).collect()
    }

    fn describe_differences(&self, node: u64) -> Vec<String> {
        let state = |version: Option<&Version>| match version {
            Some(Version(number)) => format!("at version {number}"),
            None => "absent".to_owned(),
        };
        let describe = |name: &str| {
            let current = state(self.current.get(name));
            let seen = state(self.seen.get(name));
            format!("{name} is {current}, but {seen} for the watcher on node {node}")
        };
        self.differences().into_iter().map(describe).collect()
    }
}

pub(super) fn check(watchers: &BTreeMap<u64, Result<Comparison, String>>, nodes: &[u64]) -> Finding {
    let comparisons = || watchers.iter().filter_map(|(node, result)| Some((*node, result.as_ref().ok()?)));
    let differences = |is_confirmed: bool| -> Vec<String> {
        let selected = comparisons().filter(|(_, comparison)| comparison.is_confirmed == is_confirmed);
        selected.flat_map(|(node, comparison)| comparison.describe_differences(node)).collect()
    };
    let missed = differences(true);
    let pending = differences(false);
    let failed = gaps(watchers, nodes);
    let changes: usize = comparisons().map(|(_, comparison)| comparison.changes).sum();
    if !missed.is_empty() {
        Finding::violated(format!("watchers missed {}", counted(missed.len(), "final change"))).with(missed)
    } else if !failed.is_empty() {
        Finding::inconclusive("not checked on every node").with(failed)
    } else if !pending.is_empty() {
        Finding::inconclusive("a watcher is behind, and its node has not reported the stream as complete").with(pending)
    } else if changes == 0 {
        Finding::inconclusive("there were no changes to watch")
    } else {
        Finding::held(format!("{} received {changes} changes and the final state", counted(nodes.len(), "watcher")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Verdict;

    fn verdict(seen: &[(&str, u64)], is_confirmed: bool) -> Verdict {
        let versions =
            |pairs: &[(&str, u64)]| pairs.iter().map(|(name, number)| ((*name).to_owned(), Version(*number))).collect();
        let comparison = Comparison { seen: versions(seen), current: versions(&[("a", 2)]), changes: 5, is_confirmed };
        check(&[(1, Ok(comparison))].into(), &[1]).verdict
    }

    #[test]
    fn missed_write_creation_or_deletion_is_a_violation() {
        assert_eq!(verdict(&[("a", 2)], false), Verdict::Held);
        for seen in [&[("a", 1)][..], &[], &[("a", 2), ("deleted", 1)]] {
            assert_eq!(verdict(seen, true), Verdict::Violated, "{seen:?}");
        }
    }

    #[test]
    fn lagging_stream_is_inconclusive() {
        assert_eq!(verdict(&[("a", 1)], false), Verdict::Inconclusive);
    }
}
