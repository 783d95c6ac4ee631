//! A linearizability checker. It looks for a linearization point between each operation's invocation and completion,
//! such that the resulting sequence behaves like a single copy of the secret.
//!
//! Secrets are independent objects and linearizability is compositional (Herlihy and Wing), so each secret's history is
//! checked separately. The Wing and Gong search tries each operation that could come next and backtracks when none
//! fits. Following Lowe, it skips combinations of linearized operations and state that it has already visited.
//!
//! An operation with an unknown outcome may take effect at any time after its invocation, or never. Many of these would
//! make the search slow, so a preprocessing step drops the irrelevant ones and bounds the rest.
//!
//! Operations that span several secrets, such as ListSecrets, are out of scope.

mod register;
mod search;
mod shrink;

#[cfg(test)]
mod tests;

use std::fmt;

use crate::history::{History, Operation};
use search::Search;

/// The search budget for one secret's history. It amounts to a few seconds of CPU time.
const MAX_STEPS: u64 = 4_000_000;

/// Statistics of a successful check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckStats {
    /// Number of secrets.
    pub keys: usize,
    /// Total number of operations.
    pub operations: usize,
    /// The largest number of operations on one secret.
    pub most: usize,
}

/// Why a history did not pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The history is not linearizable.
    Violation(Violation),
    /// The search exceeded its budget without a verdict.
    Undecided {
        key: String,
        /// Number of operations on the secret.
        operations: usize,
    },
}

/// A part of a secret's history that is not linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub key: String,
    /// Number of operations in the secret's full history.
    pub of: usize,
    /// Number of other secrets with a violation.
    pub others: usize,
    /// The operations up to the first impossible completion, without irrelevant reads.
    pub operations: Vec<Operation>,
}

/// Checks the history of every secret.
///
/// # Errors
/// Returns the shortest violation or, if there is none, the first secret whose check was inconclusive.
pub fn check(history: &History) -> Result<CheckStats, Failure> {
    let mut checked = CheckStats::default();
    let mut violated = Vec::new();
    let mut undecided = None;
    for (key, operations) in history.by_key() {
        checked.keys += 1;
        checked.operations += operations.len();
        checked.most = checked.most.max(operations.len());
        match decide(&operations) {
            Verdict::Linearizable => {}
            Verdict::Violated => violated.push((key, operations)),
            Verdict::Undecided => {
                let unknown = Failure::Undecided { key: key.to_owned(), operations: operations.len() };
                undecided.get_or_insert(unknown);
            }
        }
    }
    let others = violated.len().saturating_sub(1);
    let shortest = violated.into_iter().map(|(key, operations)| {
        let of = operations.len();
        Violation { key: key.to_owned(), of, others, operations: shrink::shortest(operations) }
    });
    match shortest.min_by_key(|violation| violation.operations.len()) {
        Some(violation) => Err(Failure::Violation(violation)),
        None => undecided.map_or(Ok(checked), Err),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Linearizable,
    Violated,
    Undecided,
}

/// Checks the history of one secret.
fn decide(operations: &[Operation]) -> Verdict {
    Search::new(register::events(operations)).run(MAX_STEPS)
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Violation(violation) => violation.fmt(f),
            Self::Undecided { key, operations } => {
                write!(f, "UNDECIDED: the search over {operations} operations on {key} exceeded its budget")
            }
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, of, others, operations } = self;
        let shown = operations.len();
        writeln!(
            f,
            "NOT LINEARIZABLE: {key}; {shown} of its {of} operations, with times in seconds since the start of the \
             run"
        )?;
        operations.iter().try_for_each(|operation| writeln!(f, "{operation}"))?;
        write!(f, "no ordering of these operations explains the results; {others} other secrets also have violations")
    }
}

impl std::error::Error for Failure {}
