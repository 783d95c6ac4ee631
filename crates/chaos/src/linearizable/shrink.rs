//! Shrinks a violation until it is short enough to read.

use super::{Verdict, decide};
use crate::history::{Operation, Outcome, Request};

/// Returns the shortest non-linearizable prefix of a history, without the read-only operations that do not contribute
/// to the violation.
///
/// Both steps are sound. If a history is linearizable, so is every prefix with its in-flight operations marked unknown,
/// and removing an operation that changes nothing also keeps it linearizable. If a search exceeds its budget, the
/// result is merely longer.
pub(super) fn shortest(operations: Vec<Operation>) -> Vec<Operation> {
    let mut rest = shortest_violating_prefix(&operations).unwrap_or(operations);
    for position in (0..rest.len()).rev() {
        if !is_read_only(&rest[position]) {
            continue;
        }
        let mut without = rest.clone();
        without.remove(position);
        if decide(&without) == Verdict::Violated {
            rest = without;
        }
    }
    rest
}

/// Finds the shortest non-linearizable prefix. Binary search works because every longer prefix is also
/// non-linearizable.
fn shortest_violating_prefix(operations: &[Operation]) -> Option<Vec<Operation>> {
    let mut ends: Vec<u64> = operations.iter().filter_map(|o| o.completed).map(|moment| moment.tick).collect();
    ends.sort_unstable();
    let first = ends.partition_point(|end| decide(&prefix_until(operations, *end)) != Verdict::Violated);
    Some(prefix_until(operations, *ends.get(first)?))
}

/// Returns the history as known at tick `end`.
fn prefix_until(operations: &[Operation], end: u64) -> Vec<Operation> {
    let known = operations.iter().filter(|operation| operation.invoked.tick < end).cloned();
    let known = known.map(|operation| match operation.completed {
        Some(completed) if completed.tick <= end => operation,
        _ => Operation { completed: None, outcome: Outcome::Unknown, ..operation },
    });
    known.collect()
}

fn is_read_only(operation: &Operation) -> bool {
    match (&operation.request, &operation.outcome) {
        (Request::Get, _) | (_, Outcome::Refused(_)) => true,
        (_, outcome) => matches!(outcome, Outcome::Absent | Outcome::Exists | Outcome::NotCurrent),
    }
}
