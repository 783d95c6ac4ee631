//! The sweep over one key's invocations and completions.
//!
//! Writes are linearized as late as possible: only when some event completes, and only until that event has taken
//! effect. Memory use therefore depends on the concurrency, and not on the length of the history.
//!
//! # Correctness
//! These rules skip some orders, but never all of the valid ones:
//! * An event that changes nothing is linearized as soon as its guard holds. A later position is never better.
//! * Of several identical writes, the one that completes first is used first, and open-ended ones are used last.
//! * Of the open-ended writes of a value, the one with the strictest guard is used first.
//! * An optional write is used only if some event needs it, because any order stays valid without it otherwise.

use std::collections::{BTreeMap, BTreeSet};

use super::frontier::{Budget, Class, Debt, Exhausted, Frontier, Limit, Overflow, Situation, keep_common};
use super::register::{Event, Guard, NULL, Problem, State, UNMENTIONED};

/// The cost of visiting an invocation or completion.
const EVENT_COST: usize = 60;
/// The cost of considering a write.
const CANDIDATE_COST: usize = 10;

#[derive(Clone, Copy, Debug)]
pub(super) struct Sweep {
    /// The tick of the first completion that no situation could explain.
    pub(super) failed_at: Option<u64>,
    /// False if the limit was reached.
    pub(super) is_exact: bool,
}

pub(super) fn sweep(problem: &Problem, limit: Limit, budget: &mut Budget) -> Result<Sweep, Exhausted> {
    let events = &problem.events;
    let mut search = Search::new(problem, limit);
    budget.spend(EVENT_COST * events.len() + search.last_mention.len())?;
    let mut invocations: Vec<usize> = (0..events.len()).collect();
    invocations.sort_by_key(|event| events[*event].invoked);
    let mut invocations = invocations.into_iter().peekable();
    for (event, tick) in events.iter().map_while(|event| event.completed).enumerate() {
        search.now = tick;
        while let Some(invoked) = invocations.next_if(|next| events[*next].invoked <= tick) {
            budget.spend(search.situations.len() * (CANDIDATE_COST + search.writes.len()))?;
            search.invoke(invoked);
        }
        search.complete(event, budget)?;
        if search.situations.is_empty() {
            return Ok(Sweep { failed_at: Some(tick), is_exact: search.is_exact });
        }
    }
    Ok(Sweep { failed_at: None, is_exact: search.is_exact })
}

/// A write that could take effect next.
#[derive(Clone, Copy, Debug)]
struct Move {
    guard: Guard,
    value: State,
    /// The debt that the write incurs.
    debt: Debt,
}

#[derive(Debug)]
struct Search<'a> {
    events: &'a [Event],
    limit: Limit,
    is_exact: bool,
    /// The tick of the completion that is being processed.
    now: u64,
    /// For each value, the last tick at which a guard can compare with it.
    last_mention: Vec<u64>,
    /// The writes in flight, with the earliest completion first. Open-ended events are in `open` instead.
    writes: Vec<usize>,
    /// The number of open-ended events of each class, without those that every situation has used.
    open: BTreeMap<Class, usize>,
    situations: Vec<Situation>,
}

impl<'a> Search<'a> {
    fn new(problem: &'a Problem, limit: Limit) -> Self {
        let mut last_mention = vec![u64::MAX];
        for event in &problem.events {
            for value in event.guard.values() {
                last_mention.resize(last_mention.len().max(value as usize + 1), 0);
                last_mention[value as usize] = event.deadline();
            }
        }
        let situation = |state| Situation { state, debts: Vec::new(), idle_since: None };
        let situations = initial_states(problem).into_iter().map(situation).collect();
        let writes = Vec::new();
        let open = BTreeMap::new();
        Self { events: &problem.events, limit, is_exact: true, now: 0, last_mention, writes, open, situations }
    }

    /// Returns [`UNMENTIONED`] if no guard compares with `value` any more.
    fn canonical(&self, value: State) -> State {
        if self.last_mention.get(value as usize).is_some_and(|last| *last >= self.now) { value } else { UNMENTIONED }
    }

    fn effect(&self, event: usize) -> Option<State> {
        self.events[event].effect.map(|value| self.canonical(value))
    }

    /// Returns whether `event` can be linearized in `state` without changing it.
    fn fits(&self, event: usize, state: State) -> bool {
        self.events[event].guard.accepts(state) && self.effect(event).is_none_or(|value| value == state)
    }

    fn invoke(&mut self, event: usize) {
        let Event { guard, completed, is_required, .. } = self.events[event];
        match (self.effect(event), completed) {
            (Some(value), None) => *self.open.entry((guard, value)).or_default() += 1,
            (Some(_), Some(_)) => self.writes.insert(self.writes.partition_point(|other| *other < event), event),
            (None, _) => {}
        }
        for position in 0..self.situations.len() {
            if is_required && !self.fits(event, self.situations[position].state) {
                self.situations[position].add(Debt::Pending(event));
            }
        }
    }

    /// Replaces the situations with their continuations in which `event` is no longer pending.
    fn complete(&mut self, event: usize, budget: &mut Budget) -> Result<(), Exhausted> {
        let is_write = self.events[event].effect.is_some();
        let mut finished = Vec::new();
        let mut level = Vec::new();
        for mut situation in std::mem::take(&mut self.situations) {
            situation.idle_since = None;
            if situation.has(Debt::Pending(event)) {
                level.push(situation);
            } else {
                // An optional write can still take effect now.
                if is_write && !situation.remove(Debt::Spent(event)) {
                    level.push(situation.clone());
                }
                finished.push(situation);
            }
        }
        finished.append(&mut self.explore(event, level, budget)?);
        self.writes.retain(|write| *write != event);
        self.now += 1;
        let mut frontier = Frontier::default();
        for situation in finished {
            frontier.insert(Situation { state: self.canonical(situation.state), ..situation }, budget)?;
        }
        self.situations = frontier.into_situations();
        self.is_exact &= self.limit.apply(&mut self.situations);
        self.events[event].guard.values().for_each(|value| self.retire(value));
        self.commit_used();
        Ok(())
    }

    /// Searches breadth-first for the sequences of writes after which `event` has taken effect.
    fn explore(
        &mut self,
        event: usize,
        mut level: Vec<Situation>,
        budget: &mut Budget,
    ) -> Result<Vec<Situation>, Exhausted> {
        let is_write = self.events[event].effect.is_some();
        let mut finished = Frontier::default();
        let mut seen = Frontier::default();
        for situation in &level {
            seen.insert(situation.clone(), budget)?;
        }
        while !level.is_empty() {
            for situation in std::mem::take(&mut level) {
                for write in self.moves(&situation, event, budget)? {
                    let mut next = self.apply(&situation, write);
                    if if is_write { next.remove(Debt::Spent(event)) } else { !next.has(Debt::Pending(event)) } {
                        finished.insert(next, budget)?;
                    } else if seen.insert(next.clone(), budget)? {
                        level.push(next);
                    }
                }
            }
            if self.limit.overflow == Overflow::Greedy && !finished.is_empty() {
                self.is_exact &= level.iter().all(|situation| situation.idle_since.is_none());
                level.retain(|situation| situation.idle_since.is_none());
            }
            self.is_exact &= self.limit.apply(&mut level);
        }
        Ok(finished.into_situations())
    }

    /// Returns the writes that are worth trying next while `target` completes.
    fn moves(&self, situation: &Situation, target: usize, budget: &mut Budget) -> Result<Vec<Move>, Exhausted> {
        let state = situation.state;
        let mut moves: Vec<Move> = Vec::new();
        let mut considered = self.writes.len();
        // The guard and value of each move so far, and whether it is pending.
        let mut tried: Vec<(Guard, State, bool)> = Vec::new();
        for &event in &self.writes {
            let guard = self.events[event].guard;
            let debt = Debt::Spent(event);
            let Some(value) = self.effect(event).filter(|_| guard.accepts(state) && !situation.has(debt)) else {
                continue;
            };
            let is_pending = situation.has(Debt::Pending(event));
            if event == target && situation.pending().all(|pending| pending == target) {
                return Ok(vec![Move { guard, value, debt }]);
            }
            if (event == target || is_pending || self.is_needed(situation, value))
                && !tried.contains(&(guard, value, is_pending))
            {
                tried.push((guard, value, is_pending));
                moves.push(Move { guard, value, debt });
            }
        }
        let in_flight = moves.len();
        for guard in [Guard::Is(state), Guard::NOT_NULL, Guard::Any].into_iter().filter(|guard| guard.accepts(state)) {
            for (&class, &count) in self.open.range((guard, 0)..=(guard, State::MAX)) {
                considered += 1;
                let value = self.canonical(class.1);
                let debt = Debt::Used(class);
                if self.is_needed(situation, value)
                    && situation.count(debt) < count
                    && !moves[..in_flight].iter().any(|other| (other.guard, other.value) == (guard, value))
                    && !moves[in_flight..].iter().any(|other| other.value == value)
                {
                    moves.push(Move { guard, value, debt });
                }
            }
        }
        budget.spend(considered * (CANDIDATE_COST + situation.debts.len() + self.writes.len() + moves.len()))?;
        moves.retain(|write| situation.idle_since.is_none_or(|before| !write.guard.accepts(before)));
        Ok(moves)
    }

    /// Returns whether changing the state to `value` could enable an event that cannot take effect now.
    fn is_needed(&self, situation: &Situation, value: State) -> bool {
        let enables = |guard: Guard| guard.accepts(value) && !guard.accepts(situation.state);
        let has_open = |guard: Guard| self.open.range((guard, 0)..=(guard, State::MAX)).next().is_some();
        situation.pending().chain(self.writes.iter().copied()).any(|event| enables(self.events[event].guard))
            || [Guard::Is(value), Guard::NOT_NULL].into_iter().any(|guard| enables(guard) && has_open(guard))
    }

    /// Returns the situation after `write`.
    fn apply(&self, before: &Situation, write: Move) -> Situation {
        let is_settled = |event: usize| {
            // Other writes can be placed directly before this one, where nothing observes them. They must not disable
            // each other, so a write that falsifies its own guard does not qualify.
            let guard = self.events[event].guard;
            let is_hidden = guard.accepts(before.state)
                && self.effect(event).is_some_and(|value| guard.accepts(value) && write.guard.accepts(value));
            Debt::Spent(event) == write.debt || is_hidden || self.fits(event, write.value)
        };
        let mut debts = Vec::with_capacity(before.debts.len() + 1);
        debts.extend(before.debts.iter().filter(|debt| !debt.as_pending().is_some_and(is_settled)));
        let idle_since = (debts.len() == before.debts.len()).then_some(before.state);
        let mut after = Situation { state: write.value, debts, idle_since };
        after.add(write.debt);
        after
    }

    /// Pools the open-ended writes of `value` with other unmentioned ones, once no guard compares with it any more.
    fn retire(&mut self, value: State) {
        if self.canonical(value) == value {
            return;
        }
        for guard in [Guard::Any, Guard::NOT_NULL] {
            let Some(count) = self.open.remove(&(guard, value)) else { continue };
            *self.open.entry((guard, UNMENTIONED)).or_default() += count;
            for situation in &mut self.situations {
                while situation.remove(Debt::Used((guard, value))) {
                    situation.add(Debt::Used((guard, UNMENTIONED)));
                }
            }
        }
    }

    /// Forgets the open-ended events that every situation has used, which keeps the situations small.
    fn commit_used(&mut self) {
        let Some((first, others)) = self.situations.split_first() else { return };
        let mut common: Vec<Debt> = first.debts.iter().copied().filter(|debt| debt.as_used().is_some()).collect();
        for other in others.iter() {
            keep_common(&mut common, &other.debts);
        }
        for class in common.into_iter().filter_map(Debt::as_used) {
            for situation in &mut self.situations {
                situation.remove(Debt::Used(class));
            }
            if let Some(count) = self.open.remove(&class).filter(|count| *count > 1) {
                self.open.insert(class, count - 1);
            }
        }
    }
}

/// Returns the values that the register can start with, as far as the events can tell them apart.
fn initial_states(problem: &Problem) -> BTreeSet<State> {
    if problem.starts_null {
        return BTreeSet::from([NULL]);
    }
    let first_write = problem.events.iter().find(|event| event.is_required && event.effect.is_some());
    let overwritten = first_write.map_or(u64::MAX, Event::deadline);
    let early = problem.events.iter().filter(|event| event.invoked <= overwritten);
    early.flat_map(|event| event.guard.values()).chain([NULL, UNMENTIONED]).collect()
}
