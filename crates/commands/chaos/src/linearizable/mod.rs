//! A linearizability checker. It looks for an instant between each operation's invocation and completion, such that the
//! operations in that order behave like a single copy of the register.
//!
//! Linearizability is compositional (Herlihy and Wing), so each key is checked separately. The search sweeps over a
//! key's history once, and tracks the situations that the events so far allow. The problem is NP-complete when values
//! repeat, so there can be too many of them. The search then approximates in two ways, and each can prove one verdict:
//! if it succeeds although it discarded situations, the history is linearizable, and if it fails although it merged
//! situations into more permissive ones, the history is not. Otherwise it tries again with a larger limit.
//!
//! Operations that span several keys, such as `ListSecrets`, are out of scope.

mod frontier;
mod register;
mod search;
mod shrink;
mod violation;

#[cfg(test)]
mod tests;

use std::fmt;

use crate::history::{History, Operation, Value};
use frontier::{Budget, Exhausted, Limit, Overflow};
use register::Problem;
use search::Sweep;
use types::format::counted;

pub use violation::{Role, Step, Violation};

/// The limits on the number of tracked situations, in the order in which they are tried.
const WIDTHS: [usize; 5] = [32, 128, 512, 4_096, 32_768];
/// The search budget for a history of any length, in the units of [`Budget`].
const BASE_BUDGET: u64 = 3_000_000_000;
/// The additional budget for each operation.
const BUDGET_PER_OPERATION: u64 = 8_000;
/// The budget for shrinking violations.
const SHRINK_BUDGET: u64 = 1_500_000_000;
/// The number of violations that are shrunk in order to report the shortest.
const SHRUNK_VIOLATIONS: usize = 8;

/// Statistics of a successful check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckStats {
    pub keys: usize,
    /// Only those with a definite result. Failed operations and unknown outcomes fit any order.
    pub operations: usize,
}

/// Why a history did not pass.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The history is not linearizable.
    #[error("{0}")]
    Violation(Box<Violation>),
    /// The search exceeded its budget without a verdict.
    #[error(
        "The search exceeded its budget on key {key}, which has {operations} operations. Record a history with fewer \
         concurrent operations per key, or with unique values."
    )]
    Undecided { key: Value, operations: usize },
    #[error("The history has no operations, so there is nothing to check.")]
    Empty,
}

/// Checks the history of every key.
///
/// # Errors
/// Returns the shortest violation or, if there is none, the reason why the check is inconclusive.
pub fn check(history: &History) -> Result<CheckStats, Failure> {
    check_within(history, Budget::new(BASE_BUDGET + BUDGET_PER_OPERATION * history.operations.len() as u64))
}

fn check_within(history: &History, mut budget: Budget) -> Result<CheckStats, Failure> {
    if history.operations.is_empty() {
        return Err(Failure::Empty);
    }
    let mut undecided: Vec<Vec<&Operation>> = history.by_key().into_values().collect();
    let stats = CheckStats { keys: undecided.len(), operations: history.tally().definite() };
    let mut violated = Vec::new();
    // Every key gets a cheap attempt before a hard one can use up the budget.
    for limit in attempts() {
        for operations in std::mem::take(&mut undecided) {
            match decide(&Problem::of(&operations), limit, &mut budget) {
                Ok(Verdict::Linearizable) => {}
                Ok(Verdict::Violated { tick }) => violated.push((tick, operations)),
                Ok(Verdict::Undecided) | Err(Exhausted) => undecided.push(operations),
            }
        }
        if !violated.is_empty() {
            break;
        }
    }
    match (shortest_violation(violated, history.is_untimed), undecided.first()) {
        (Some(violation), _) => Err(Failure::Violation(Box::new(violation))),
        (None, Some(hard)) => Err(Failure::Undecided { key: hard[0].key.clone(), operations: hard.len() }),
        (None, None) => Ok(stats),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Linearizable,
    /// No order explains the history up to the completion at `tick`.
    Violated {
        tick: u64,
    },
    Undecided,
}

/// Returns the searches to try, cheapest first.
fn attempts() -> impl Iterator<Item = Limit> {
    let both = |width| [Overflow::Discard, Overflow::Merge].map(|overflow| Limit { width, overflow });
    [Limit { width: WIDTHS[0], overflow: Overflow::Greedy }].into_iter().chain(WIDTHS.into_iter().flat_map(both))
}

fn decide(problem: &Problem, limit: Limit, budget: &mut Budget) -> Result<Verdict, Exhausted> {
    let Sweep { failed_at, is_exact } = search::sweep(problem, limit, budget)?;
    Ok(match failed_at {
        None if is_exact || limit.overflow != Overflow::Merge => Verdict::Linearizable,
        Some(tick) if is_exact || limit.overflow == Overflow::Merge => Verdict::Violated { tick },
        _ => Verdict::Undecided,
    })
}

/// Shrinks the earliest violations, and returns the shortest result.
fn shortest_violation(mut violated: Vec<(u64, Vec<&Operation>)>, is_untimed: bool) -> Option<Violation> {
    let other_keys = violated.len().checked_sub(1)?;
    violated.sort_by_key(|(tick, _)| *tick);
    let mut budget = Budget::new(SHRINK_BUDGET);
    let shrunk = violated.iter().take(SHRUNK_VIOLATIONS);
    let shrunk = shrunk.filter_map(|(tick, operations)| Violation::find(operations, *tick, is_untimed, &mut budget));
    shrunk.min_by_key(|violation| violation.steps.len()).map(|violation| Violation { other_keys, ..violation })
}

impl fmt::Display for CheckStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operations = counted(self.operations, "operation");
        write!(f, "A valid order exists for {operations} with a definite result, on {}.", counted(self.keys, "key"))
    }
}
