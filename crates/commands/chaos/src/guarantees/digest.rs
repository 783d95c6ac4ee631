//! Nodes that have applied the same log entries have the same state.
//!
//! The log of a busy cluster never stands still, so the members need not all report the same index at once. It is enough
//! that a chain of comparisons at equal indexes connects them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, node_list};

#[derive(Debug, Default)]
pub(crate) struct Observed {
    pub(crate) members: BTreeSet<u64>,
    /// The hexadecimal digest of each node, by log index.
    pub(crate) digests: BTreeMap<u64, BTreeMap<u64, String>>,
    /// Why a digest could not be obtained.
    pub(crate) obstacle: Option<String>,
}

pub(super) fn check(observed: &Observed) -> Finding {
    if let Some((index, digests)) = observed.divergence() {
        return Finding::violated(format!("the nodes have different states at log index {index}"))
            .with(digests.iter().map(|(node, digest)| format!("node {node} has the digest {digest}")));
    }
    match &observed.obstacle {
        _ if observed.is_conclusive() => {
            Finding::held(format!("the digests of {} match", node_list(observed.members.iter().copied())))
        }
        Some(obstacle) => Finding::inconclusive(format!("not checked: {obstacle}")),
        None => Finding::inconclusive("the nodes did not report digests for the same log index"),
    }
}

impl Observed {
    pub(crate) fn is_conclusive(&self) -> bool {
        self.divergence().is_some() || self.are_all_compared()
    }

    fn divergence(&self) -> Option<(&u64, &BTreeMap<u64, String>)> {
        self.digests.iter().find(|(_, digests)| digests.values().collect::<BTreeSet<_>>().len() > 1)
    }

    fn are_all_compared(&self) -> bool {
        let mut connected: BTreeSet<u64> = self.members.first().copied().into_iter().collect();
        for _ in &self.members {
            for digests in self.digests.values() {
                if digests.keys().any(|node| connected.contains(node)) {
                    connected.extend(digests.keys());
                }
            }
        }
        !self.digests.is_empty() && connected.is_superset(&self.members)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Verdict;

    /// Each report is a log index, a node and its digest.
    fn verdict(reports: &[(u64, u64, &str)]) -> Verdict {
        let mut observed = Observed { members: [1, 2, 3].into(), ..Observed::default() };
        for (index, node, digest) in reports {
            observed.digests.entry(*index).or_default().insert(*node, (*digest).to_owned());
        }
        check(&observed).verdict
    }

    #[test]
    fn digests_are_compared_only_at_equal_indexes() {
        assert_eq!(verdict(&[(5, 1, "a"), (5, 2, "a"), (5, 3, "a")]), Verdict::Held);
        assert_eq!(verdict(&[(5, 2, "a"), (5, 3, "a"), (6, 1, "b"), (6, 2, "b")]), Verdict::Held);
        assert_eq!(verdict(&[(5, 1, "a"), (5, 2, "a"), (6, 3, "b")]), Verdict::Inconclusive);
        assert_eq!(verdict(&[(5, 1, "a"), (5, 2, "b")]), Verdict::Violated);
    }
}
