//! Every acknowledged write is on every node, and no rejected write is on any.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use types::format::counted;

use super::{Finding, gaps, node_list, time};
use crate::workload::Version;

const MIN_WRITES: usize = 20;

#[derive(Debug, Default)]
pub(crate) struct Observed {
    pub(crate) writes: Vec<Write>,
    /// For each node, the versions that it has of each secret after all writes have completed.
    pub(crate) stored: BTreeMap<u64, Result<BTreeMap<String, BTreeSet<Version>>, String>>,
}

/// A request to add a version to a secret that is never deleted.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) secret: String,
    pub(crate) version: Version,
    /// The node that received the request.
    pub(crate) node: u64,
    /// When the client received the result.
    pub(crate) at: Duration,
    pub(crate) outcome: WriteOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    Acknowledged,
    Rejected,
    Unknown,
}

pub(super) fn check(observed: &Observed, nodes: &[u64]) -> Finding {
    let lost = observed.contradictions(WriteOutcome::Acknowledged);
    let applied = observed.contradictions(WriteOutcome::Rejected);
    let acknowledged = observed.writes.iter().filter(|write| write.outcome == WriteOutcome::Acknowledged).count();
    let unread = gaps(&observed.stored, nodes);
    if !lost.is_empty() {
        Finding::violated(format!("lost {} of {acknowledged} acknowledged writes", lost.len())).with(lost).with(applied)
    } else if !applied.is_empty() {
        Finding::violated(format!("{} took effect", counted(applied.len(), "rejected write"))).with(applied)
    } else if !unread.is_empty() {
        Finding::inconclusive("the writes could not be read back from every node").with(unread)
    } else if acknowledged < MIN_WRITES {
        Finding::inconclusive(format!("only {acknowledged} writes were acknowledged, and {MIN_WRITES} are needed"))
    } else {
        let nodes = node_list(nodes.iter().copied());
        Finding::held(format!(
            "all {acknowledged} acknowledged new versions of never-deleted secrets are on {nodes}; the \
             linearizability check covers the other writes"
        ))
    }
}

impl Observed {
    /// Describes the writes with a definite `outcome` that some node's state contradicts.
    fn contradictions(&self, outcome: WriteOutcome) -> Vec<String> {
        let must_exist = outcome == WriteOutcome::Acknowledged;
        let (result, state) = if must_exist { ("acknowledged", "is missing") } else { ("rejected", "exists") };
        let describe = |write: &Write| {
            let contradicts = |stored: &BTreeMap<String, BTreeSet<Version>>| {
                stored.get(&write.secret).is_some_and(|versions| versions.contains(&write.version)) != must_exist
            };
            let nodes = self.stored.iter().filter(|(_, stored)| stored.as_ref().is_ok_and(contradicts));
            let nodes: Vec<u64> = nodes.map(|(node, _)| *node).collect();
            let Write { secret, version: Version(version), node, at, .. } = write;
            (!nodes.is_empty()).then(|| {
                let at = time(*at);
                let nodes = node_list(nodes);
                format!("version {version} of {secret}, sent to node {node} and {result} at {at}, {state} on {nodes}")
            })
        };
        self.writes.iter().filter(|write| write.outcome == outcome).filter_map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Verdict;

    const REJECTED: u64 = 100;
    const UNKNOWN: u64 = 101;

    /// Checks 30 acknowledged writes after `change` has been applied to the versions on node 2.
    fn check_after(change: impl FnOnce(&mut BTreeSet<Version>) -> bool) -> Finding {
        let write = |number, outcome| Write {
            secret: "s".into(),
            version: Version(number),
            node: 1,
            at: Duration::ZERO,
            outcome,
        };
        let mut writes: Vec<Write> = (0..30).map(|number| write(number, WriteOutcome::Acknowledged)).collect();
        writes.extend([write(REJECTED, WriteOutcome::Rejected), write(UNKNOWN, WriteOutcome::Unknown)]);
        let mut versions = [(); 2].map(|()| (0..30).map(Version).collect::<BTreeSet<_>>());
        change(&mut versions[1]);
        let stored = (1..).zip(versions).map(|(node, versions)| (node, Ok([("s".to_owned(), versions)].into())));
        check(&Observed { writes, stored: stored.collect() }, &[1, 2])
    }

    #[test]
    fn unknown_write_may_or_may_not_exist() {
        assert_eq!(check_after(|_| true).verdict, Verdict::Held);
        assert_eq!(check_after(|versions| versions.insert(Version(UNKNOWN))).verdict, Verdict::Held);
    }

    #[test]
    fn write_missing_on_one_node_is_a_violation() {
        let finding = check_after(|versions| versions.remove(&Version(7)));
        assert_eq!(finding.verdict, Verdict::Violated);
        assert_eq!(
            finding.evidence,
            ["version 7 of s, sent to node 1 and acknowledged at 0.000 s, is missing on node 2"]
        );
    }

    #[test]
    fn applied_rejection_is_a_violation() {
        assert_eq!(check_after(|versions| versions.insert(Version(REJECTED))).verdict, Verdict::Violated);
    }

    #[test]
    fn unreadable_node_is_inconclusive() {
        let observed = Observed { stored: [(1, Err("timed out".to_owned()))].into(), ..Observed::default() };
        let finding = check(&observed, &[1]);
        assert_eq!((finding.verdict, finding.evidence), (Verdict::Inconclusive, vec!["node 1: timed out".to_owned()]));
    }
}
