//! The sequential model: every operation is a condition on the register's value, and optionally a new value.

use std::collections::HashMap;

use crate::history::{Operation, Outcome, Request, Value};

/// An interned value.
pub(super) type State = u32;

pub(super) const NULL: State = 0;
/// Stands for all values that no remaining operation mentions, which are therefore interchangeable.
pub(super) const UNMENTIONED: State = 1;
/// Never the register's value.
const IMPOSSIBLE: State = 2;

/// The condition under which an operation can produce its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Guard {
    Any,
    Is(State),
    Neither(State, State),
}

/// An operation, reduced to what constrains the order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Event {
    /// The position in the key's operations.
    pub(super) operation: usize,
    pub(super) invoked: u64,
    /// `None` if the event may take effect at any later time.
    pub(super) completed: Option<u64>,
    /// False if the event may also never take effect. Such an event has an effect.
    pub(super) is_required: bool,
    pub(super) guard: Guard,
    pub(super) effect: Option<State>,
}

/// The events of one key.
#[derive(Clone, Debug)]
pub(super) struct Problem {
    /// Ordered by completion, with open-ended events last.
    pub(super) events: Vec<Event>,
    /// False if the register may start with any value, because earlier events were cut off.
    pub(super) starts_null: bool,
}

impl Guard {
    pub(super) const NOT_NULL: Self = Self::Neither(NULL, NULL);

    pub(super) fn accepts(self, state: State) -> bool {
        match self {
            Self::Any => true,
            Self::Is(value) => state == value,
            Self::Neither(first, second) => state != first && state != second,
        }
    }

    /// Returns the values that the guard compares with.
    pub(super) fn values(self) -> impl Iterator<Item = State> {
        let values = match self {
            Self::Any => [NULL, NULL],
            Self::Is(value) => [value, NULL],
            Self::Neither(first, second) => [first, second],
        };
        values.into_iter().filter(|value| ![NULL, IMPOSSIBLE].contains(value))
    }
}

impl Event {
    /// Returns the last tick at which the event can take effect.
    pub(super) fn deadline(&self) -> u64 {
        self.completed.unwrap_or(u64::MAX)
    }
}

impl Problem {
    pub(super) fn of(operations: &[&Operation]) -> Self {
        let mut states = States::default();
        let events = operations.iter().enumerate().filter_map(|(position, operation)| {
            let (guard, effect) = states.model(operation)?;
            let completed = operation.completed.filter(|_| operation.outcome.is_definite()).map(|time| time.tick);
            let invoked = operation.invoked.tick;
            let is_required = completed.is_some();
            let event = Event { operation: position, invoked, completed, is_required, guard, effect };
            (is_required || effect.is_some()).then_some(event)
        });
        let mut events: Vec<Event> = events.collect();
        events.sort_by_key(Event::deadline);
        Self { events, starts_null: true }
    }
}

/// Interns values.
#[derive(Debug, Default)]
struct States<'a>(HashMap<&'a Value, State>);

impl<'a> States<'a> {
    /// Returns an operation's guard and effect, or `None` if it constrains nothing.
    fn model(&mut self, operation: &'a Operation) -> Option<(Guard, Option<State>)> {
        Some(match (&operation.request, &operation.outcome) {
            (_, Outcome::Failed(_)) | (Request::Read, Outcome::Unknown) => return None,
            (Request::Read, Outcome::Found(value)) => (Guard::Is(self.of(value)), None),
            (Request::Write(new), Outcome::Done | Outcome::Unknown) => (Guard::Any, Some(self.of(new))),
            (Request::Update(new), Outcome::Done | Outcome::Unknown) => (Guard::NOT_NULL, Some(self.of(new))),
            (Request::Cas { expected, new }, Outcome::Done | Outcome::Unknown) => {
                (Guard::Is(self.of(expected)), (expected != new).then(|| self.of(new)))
            }
            (Request::Update(_), Outcome::Mismatch { exists: None | Some(false) }) => (Guard::Is(NULL), None),
            (Request::Cas { expected, .. }, Outcome::Mismatch { exists }) => match (self.of(expected), exists) {
                (expected, None) => (Guard::Neither(expected, expected), None),
                (expected, Some(true)) => (Guard::Neither(NULL, expected), None),
                (NULL, Some(false)) => (Guard::Is(IMPOSSIBLE), None),
                (_, Some(false)) => (Guard::Is(NULL), None),
            },
            // The result does not fit the request, so no state can produce it.
            _ => (Guard::Is(IMPOSSIBLE), None),
        })
    }

    fn of(&mut self, value: &'a Value) -> State {
        if value.is_null() {
            return NULL;
        }
        // A history with more distinct values does not fit in memory.
        let next = State::try_from(self.0.len()).unwrap_or(State::MAX).saturating_add(IMPOSSIBLE + 1);
        *self.0.entry(value).or_insert(next)
    }
}
