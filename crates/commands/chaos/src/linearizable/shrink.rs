//! Shrinks a violation until it is short enough to read.
//!
//! Deleting arbitrary operations would be unsound: without the write that a read observed, even a correct history is
//! impossible. Every step here is a *relaxation* instead, which keeps a linearizable history linearizable. Whatever is
//! still impossible afterwards was therefore impossible in the original.

use std::collections::BTreeSet;

use super::frontier::{Budget, Limit, Overflow};
use super::register::{Event, Guard, Problem, State};
use super::search;

/// Only failures matter here, and merging never invents one.
const LIMIT: Limit = Limit { width: 128, overflow: Overflow::Merge };

/// A problem without a valid order, and the tick of the completion at which that becomes certain.
#[derive(Debug)]
pub(super) struct Core {
    pub(super) problem: Problem,
    pub(super) tick: u64,
}

/// Shrinks a problem that fails at `tick`. If the budget runs out, the result is merely longer.
pub(super) fn shrink(problem: &Problem, tick: u64, budget: &mut Budget) -> Core {
    let mut core = Core { problem: until(problem, tick), tick };
    core.cut_start(budget);
    core.relax_all(without_guard, budget);
    core.relax_all(as_optional, budget);
    core.cut_start(budget);
    core
}

impl Core {
    /// Adopts `candidate` if it still fails.
    fn adopt(&mut self, candidate: Problem, budget: &mut Budget) -> bool {
        let candidate = without_unneeded_writes(candidate);
        let Some(tick) = search::sweep(&candidate, LIMIT, budget).ok().and_then(|sweep| sweep.failed_at) else {
            return false;
        };
        *self = Self { problem: until(&candidate, tick), tick };
        true
    }

    /// Cuts off as much of the start as possible, trying suffixes of growing length.
    fn cut_start(&mut self, budget: &mut Budget) {
        let required = self.problem.events.iter().filter(|event| event.is_required);
        let mut starts: Vec<u64> = required.map(|event| event.invoked).collect();
        starts.sort_unstable();
        let mut length = 1;
        while let Some(start) = starts.get(starts.len().saturating_sub(length)) {
            if self.adopt(since(&self.problem, *start), budget) || length >= starts.len() {
                return;
            }
            length += length.div_ceil(4);
        }
    }

    /// Applies `relax` to as many events as possible, in batches of decreasing size.
    fn relax_all(&mut self, relax: fn(Event) -> Option<Event>, budget: &mut Budget) {
        let mut size = self.problem.events.len();
        while size > 0 {
            let candidates = self.problem.events.iter().filter(|event| relax(**event) != Some(**event));
            let candidates: Vec<usize> = candidates.map(|event| event.operation).collect();
            for batch in candidates.chunks(size) {
                if budget.spend(self.problem.events.len()).is_err() {
                    return;
                }
                let batch = batch.iter().copied().collect();
                self.adopt(relaxed(&self.problem, &batch, relax), budget);
            }
            size /= 2;
        }
    }
}

/// Applies `relax` to the events of the given operations.
pub(super) fn relaxed(problem: &Problem, operations: &BTreeSet<usize>, relax: fn(Event) -> Option<Event>) -> Problem {
    map_events(problem, |event| if operations.contains(&event.operation) { relax(event) } else { Some(event) })
}

/// Ignores what an event observed.
pub(super) fn without_guard(event: Event) -> Option<Event> {
    event.effect.map(|_| Event { guard: Guard::Any, ..event })
}

/// Allows an event not to take effect.
pub(super) fn as_optional(event: Event) -> Option<Event> {
    event.effect.map(|_| Event { is_required: false, ..event })
}

/// Keeps what happened up to `tick`. Events in flight may take effect later, so they become optional.
pub(super) fn until(problem: &Problem, tick: u64) -> Problem {
    map_events(problem, |event| match event {
        _ if event.invoked > tick => None,
        _ if event.deadline() > tick => as_optional(event),
        _ => Some(event),
    })
}

/// Keeps what happened from `tick` on, starting with any value. Events in flight may have taken effect already, so they
/// become optional.
pub(super) fn since(problem: &Problem, tick: u64) -> Problem {
    let suffix = map_events(problem, |event| match event {
        _ if event.deadline() < tick => None,
        _ if event.invoked < tick => as_optional(event),
        _ => Some(event),
    });
    Problem { starts_null: false, ..suffix }
}

/// Removes the optional writes whose value no guard accepts. In a valid order, only an unconditional write can follow
/// one of them, so the order stays valid without it.
pub(super) fn without_unneeded_writes(problem: Problem) -> Problem {
    let guards = problem.events.iter().map(|event| event.guard).filter(|guard| *guard != Guard::Any);
    let (exact, broad): (BTreeSet<Guard>, BTreeSet<Guard>) = guards.partition(|guard| matches!(guard, Guard::Is(_)));
    let is_needed = |value: State| exact.contains(&Guard::Is(value)) || broad.iter().any(|guard| guard.accepts(value));
    map_events(&problem, |event| (event.is_required || event.effect.is_some_and(is_needed)).then_some(event))
}

fn map_events(problem: &Problem, map: impl Fn(Event) -> Option<Event>) -> Problem {
    Problem { events: problem.events.iter().copied().filter_map(map).collect(), starts_null: problem.starts_null }
}
