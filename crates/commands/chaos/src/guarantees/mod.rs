//! The checks of the advertised guarantees. Each is a pure function from observations to a verdict.
//!
//! A check reports a violation only if no timing and no late effect of a request with an unknown outcome can explain
//! the observations. It reports that a guarantee held only if it has seen enough to be able to fail.

pub(crate) mod audit;
pub(crate) mod availability;
pub(crate) mod dates;
pub(crate) mod digest;
pub(crate) mod durability;
pub(crate) mod health;
pub(crate) mod progress;
pub(crate) mod recovery;
pub(crate) mod revocation;
pub(crate) mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use types::format::counted;

use self::revocation::Mechanism;
use crate::history::History;
use crate::report::{Guarantee, LeaderChange, Verdict};

/// The number of operations with a definite result below which a history proves nothing.
const MIN_OPERATIONS: usize = 100;
/// The number of observations that a verdict lists.
const MAX_EVIDENCE: usize = 10;

/// A guarantee that a run checks. The manual shows these descriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Check {
    /// At the end, every node lists every version whose write was acknowledged, and none whose write was rejected. One
    /// version of each secret is also read back. Label moves and deletions are left to `linearizability`.
    Durability,
    /// All reads, writes, conditional writes and deletions of each secret fit one sequential order that agrees with
    /// real time.
    Linearizability,
    /// A policy is granted and revoked in rounds. No node allows a request that was sent after the revocation was
    /// acknowledged. A denial counts only if the same node allowed the same request just before.
    Revocation,
    /// The same, for a KMS key that is enabled and disabled.
    DisabledKey,
    /// Every value that a client received has an audit record with the same request ID, even if the node was killed. If
    /// `corrupt` damages a node's `audit/`, its records of the last five seconds may have had no copy. They are exempt
    /// only if a search reports them as a [gap](reference/audit.md#incomplete-results).
    Audit,
    /// A watcher on each node resumes after interruptions, and ends up with the current version of every secret.
    Watch,
    /// All nodes report the same state digest for the same log index.
    Digest,
    /// After the last fault, every node serves a write and a read within 60 seconds. In `chaos run`, no node may have
    /// panicked or exited without a cause in its disk.
    Progress,
    /// Every node returns with no more help than a restart. After damage outside `log/`, `state/` and `audit/`, a node
    /// may refuse instead; it is then replaced, and the verdict says so.
    Recovery,
    /// The creation date of every acknowledged version is within two minutes of the time of its write, even if a clock
    /// was wrong.
    Dates,
    /// Within 30 seconds, `cluster health` on another node names a node whose disk is slow, hung or failing, or whose
    /// clock is wrong, and blames no healthy node.
    Health,
    /// While a tolerated fault is in place, every healthy node acknowledges a write and serves a read.
    Availability,
}

/// Everything that a run saw, except for the history.
#[derive(Debug, Default)]
pub(crate) struct Observations {
    /// The nodes at the end of the run. Empty if the run was interrupted before the final inspection.
    pub(crate) nodes: Vec<u64>,
    pub(crate) durability: durability::Observed,
    pub(crate) permission: revocation::Observed,
    pub(crate) key: revocation::Observed,
    pub(crate) audit: audit::Observed,
    pub(crate) watchers: BTreeMap<u64, Result<watch::Comparison, String>>,
    pub(crate) digests: digest::Observed,
    pub(crate) progress: progress::Observed,
    pub(crate) recovery: recovery::Observed,
    pub(crate) dates: dates::Observed,
    pub(crate) diagnoses: Vec<health::Diagnosis>,
    pub(crate) probes: Vec<availability::Probe>,
    pub(crate) unexpected: UnexpectedErrors,
    pub(crate) leaders: Vec<LeaderChange>,
}

/// Errors that no fault explains, such as a denied permission. They mean that the workload did not run as designed.
#[derive(Debug, Default)]
pub(crate) struct UnexpectedErrors {
    count: usize,
    examples: BTreeSet<String>,
}

/// A verdict that does not name its guarantee yet.
#[derive(Debug, PartialEq, Eq)]
struct Finding {
    verdict: Verdict,
    summary: String,
    evidence: Vec<String>,
}

impl Check {
    pub const ALL: [Self; 12] = [
        Self::Durability,
        Self::Linearizability,
        Self::Revocation,
        Self::DisabledKey,
        Self::Audit,
        Self::Watch,
        Self::Digest,
        Self::Progress,
        Self::Recovery,
        Self::Dates,
        Self::Health,
        Self::Availability,
    ];

    /// Returns the checks of `chaos verify`. The others need to know the faults, or to share a clock with the cluster.
    pub fn for_existing_cluster() -> impl Iterator<Item = Self> {
        Self::ALL
            .into_iter()
            .filter(|check| !matches!(check, Self::Recovery | Self::Dates | Self::Health | Self::Availability))
    }

    /// Returns the stable name that reports use.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Durability => "durability",
            Self::Linearizability => "linearizability",
            Self::Revocation => "revocation",
            Self::DisabledKey => "disabled-key",
            Self::Audit => "audit",
            Self::Watch => "watch",
            Self::Digest => "digest",
            Self::Progress => "progress",
            Self::Recovery => "recovery",
            Self::Dates => "dates",
            Self::Health => "health",
            Self::Availability => "availability",
        }
    }

    pub const fn title(self) -> &'static str {
        match self {
            Self::Durability => "No acknowledged write is lost",
            Self::Linearizability => "Reads and writes are linearizable",
            Self::Revocation => "A revoked permission stops working at once",
            Self::DisabledKey => "A disabled key stops working at once",
            Self::Audit => "Every returned value has an audit record",
            Self::Watch => "Watchers miss no final change",
            Self::Digest => "All nodes end with the same state",
            Self::Progress => "The cluster makes progress again",
            Self::Recovery => "Nodes return unaided",
            Self::Dates => "Dates stay near real time",
            Self::Health => "The health check names the sick node",
            Self::Availability => "The healthy nodes serve during a fault",
        }
    }
}

impl Observations {
    pub(crate) fn revocation(&mut self, mechanism: Mechanism) -> &mut revocation::Observed {
        match mechanism {
            Mechanism::Permission => &mut self.permission,
            Mechanism::Key => &mut self.key,
        }
    }

    /// Returns false if a check has nothing to judge, because the faults that it is about did not occur.
    pub(crate) fn exercises(&self, check: Check) -> bool {
        let recovery::Observed { faults, failures, obstacles, .. } = &self.recovery;
        match check {
            Check::Recovery => *faults > 0 || !failures.is_empty() || !obstacles.is_empty(),
            Check::Dates => dates::check(&self.dates, &self.durability.writes).verdict != Verdict::Inconclusive,
            Check::Health => !self.diagnoses.is_empty(),
            Check::Availability => !self.probes.is_empty(),
            _ => true,
        }
    }

    /// Returns the verdict on one guarantee. Checking linearizability can take seconds of CPU time.
    pub(crate) fn judge(&self, check: Check, history: &History) -> Guarantee {
        let finding = match check {
            Check::Linearizability => return self.judge_history(history),
            Check::Durability => durability::check(&self.durability, &self.nodes),
            Check::Revocation => revocation::check(&self.permission, Mechanism::Permission, &self.nodes),
            Check::DisabledKey => revocation::check(&self.key, Mechanism::Key, &self.nodes),
            Check::Audit => audit::check(&self.audit),
            Check::Watch => watch::check(&self.watchers, &self.nodes),
            Check::Digest => digest::check(&self.digests),
            Check::Progress => progress::check(&self.progress),
            Check::Recovery => recovery::check(&self.recovery, &self.progress),
            Check::Dates => dates::check(&self.dates, &self.durability.writes),
            Check::Health => health::check(&self.diagnoses),
            Check::Availability => availability::check(&self.probes),
        };
        match finding.verdict {
            Verdict::Held | Verdict::Inconclusive if self.nodes.is_empty() => {
                Finding::inconclusive("not checked: the run was interrupted").into_guarantee(check)
            }
            _ => finding.into_guarantee(check),
        }
    }

    fn judge_history(&self, history: &History) -> Guarantee {
        let guarantee = Guarantee::linearizability(history);
        let definite = history.tally().definite();
        let finding = match self.unexpected.count {
            _ if guarantee.verdict != Verdict::Held => return guarantee,
            0 if definite >= MIN_OPERATIONS => return guarantee,
            0 => {
                Finding::inconclusive(format!("only {definite} operations succeeded, and {MIN_OPERATIONS} are needed"))
            }
            errors => Finding::inconclusive(format!("{} failed with an unexpected error", counted(errors, "request")))
                .with(self.unexpected.examples.iter().cloned()),
        };
        finding.into_guarantee(Check::Linearizability)
    }
}

impl UnexpectedErrors {
    pub(crate) fn add(&mut self, error: String) {
        self.count += 1;
        if self.examples.len() < MAX_EVIDENCE {
            self.examples.insert(error);
        }
    }
}

impl Finding {
    fn held(summary: impl Into<String>) -> Self {
        Self { verdict: Verdict::Held, summary: summary.into(), evidence: Vec::new() }
    }

    fn inconclusive(summary: impl Into<String>) -> Self {
        Self { verdict: Verdict::Inconclusive, ..Self::held(summary) }
    }

    fn violated(summary: impl Into<String>) -> Self {
        Self { verdict: Verdict::Violated, ..Self::held(summary) }
    }

    /// Adds the first observations as evidence, and counts the rest.
    fn with(mut self, observations: impl IntoIterator<Item = String>) -> Self {
        let mut observations = observations.into_iter();
        self.evidence.extend(observations.by_ref().take(MAX_EVIDENCE));
        self.evidence
            .extend(Some(observations.count()).filter(|rest| *rest > 0).map(|rest| format!("and {rest} more")));
        self
    }

    fn into_guarantee(self, check: Check) -> Guarantee {
        Guarantee { evidence: self.evidence, ..Guarantee::new(check.name(), check.title(), self.verdict, self.summary) }
    }
}

/// Returns why each of `nodes` has no successful result.
fn gaps<T>(results: &BTreeMap<u64, Result<T, String>>, nodes: &[u64]) -> Vec<String> {
    let gap = |node: &u64| match results.get(node) {
        Some(Ok(_)) => None,
        Some(Err(error)) => Some(format!("node {node}: {error}")),
        None => Some(format!("node {node} was not inspected")),
    };
    nodes.iter().filter_map(gap).collect()
}

/// Formats a time since the start of the run.
fn time(at: Duration) -> String {
    format!("{:.3} s", at.as_secs_f64())
}

/// Formats node IDs in ascending order and without duplicates, as in `nodes 1, 3`.
pub(crate) fn node_list(ids: impl IntoIterator<Item = u64>) -> String {
    types::format::node_list(BTreeSet::from_iter(ids))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Outcome, Recorder, Request, Value};

    fn reads(number: usize) -> History {
        let recorder = Recorder::default();
        let mut client = recorder.client("node 1");
        for _ in 0..number {
            let invocation = client.invoke("a", Request::Read);
            client.complete(invocation, Outcome::Found(Value::null()));
        }
        recorder.finish()
    }

    #[test]
    fn nothing_holds_without_observations() {
        for nodes in [vec![], vec![1, 2, 3]] {
            let observations = Observations { nodes, ..Observations::default() };
            for check in Check::ALL {
                let guarantee = observations.judge(check, &History::default());
                assert_eq!((guarantee.name.as_str(), guarantee.verdict), (check.name(), Verdict::Inconclusive));
            }
        }
    }

    #[test]
    fn history_needs_enough_operations_and_no_unexpected_errors() {
        let mut observations = Observations::default();
        assert_eq!(observations.judge_history(&reads(MIN_OPERATIONS)).verdict, Verdict::Held);
        assert_eq!(observations.judge_history(&reads(MIN_OPERATIONS - 1)).verdict, Verdict::Inconclusive);
        observations.unexpected.add("AccessDeniedException".to_owned());
        assert_eq!(observations.judge_history(&reads(MIN_OPERATIONS)).verdict, Verdict::Inconclusive);
    }
}
