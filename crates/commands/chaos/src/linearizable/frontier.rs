//! The situations that a search tracks, and the limits on their number and cost.

use std::cmp::Ordering;

use super::register::{Guard, State};

/// The maximum number of debts in a frontier, which limits it to about 100 MB.
const MAX_DEBTS: usize = 4_000_000;
/// The cost of creating a situation, and of each of its debts.
const SITUATION_COST: usize = 60;
const DEBT_COST: usize = 6;
/// The part of the width that situations may take up if they differ only in their [`Debt::Used`] entries.
const WIDTH_PER_VARIANT: usize = 32;

/// A limit on the search effort. It counts work rather than time, so verdicts are reproducible. A unit takes a few
/// nanoseconds.
#[derive(Debug)]
pub(super) struct Budget(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Exhausted;

/// How many situations a search tracks, and what it does when there are more.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limit {
    pub(super) width: usize,
    pub(super) overflow: Overflow,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Overflow {
    /// Keep the most promising situations. This can lose a valid order, but never invents one.
    Discard,
    /// Like `Discard`, and also avoid chains of optional writes where a single write is enough.
    Greedy,
    /// Keep only the debts that similar situations share. This can invent a valid order, but never loses one.
    Merge,
}

/// The guard and effect that interchangeable open-ended events share.
pub(super) type Class = (Guard, State);

/// Something that makes the rest of the history harder to explain.
///
/// A write in flight that is neither pending nor spent is *optional*: it can be placed where nothing observes it, such
/// as directly before an earlier write, but it can also still take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Debt {
    /// This event is in flight and has yet to be linearized.
    Pending(usize),
    /// This write is in flight and has taken effect, so it cannot do so again.
    Spent(usize),
    /// One open-ended event of this class has taken effect.
    Used(Class),
}

/// The result of one way to order the events so far.
#[derive(Clone, Debug)]
pub(super) struct Situation {
    pub(super) state: State,
    /// A sorted multiset.
    pub(super) debts: Vec<Debt>,
    /// Set if the last write achieved nothing so far, and holds the state before it. The write is pointless unless the
    /// next one needs it.
    pub(super) idle_since: Option<State>,
}

/// A set of situations, none of which is at least as good as another: same state, and a subset of the debts.
#[derive(Debug, Default)]
pub(super) struct Frontier {
    /// Each situation with its [`Situation::signature`].
    entries: Vec<(u64, Situation)>,
}

impl Budget {
    pub(super) fn new(units: u64) -> Self {
        Self(units)
    }

    pub(super) fn spend(&mut self, units: usize) -> Result<(), Exhausted> {
        self.0 = self.0.saturating_sub(units as u64);
        if self.0 == 0 { Err(Exhausted) } else { Ok(()) }
    }
}

impl Debt {
    pub(super) fn as_pending(self) -> Option<usize> {
        if let Self::Pending(event) = self { Some(event) } else { None }
    }

    pub(super) fn as_used(self) -> Option<Class> {
        if let Self::Used(class) = self { Some(class) } else { None }
    }
}

impl Situation {
    pub(super) fn has(&self, debt: Debt) -> bool {
        self.debts.binary_search(&debt).is_ok()
    }

    pub(super) fn count(&self, debt: Debt) -> usize {
        self.debts.partition_point(|other| *other <= debt) - self.debts.partition_point(|other| *other < debt)
    }

    pub(super) fn add(&mut self, debt: Debt) {
        self.debts.insert(self.debts.partition_point(|other| *other < debt), debt);
    }

    /// Removes one occurrence of `debt`, and returns whether there was one.
    pub(super) fn remove(&mut self, debt: Debt) -> bool {
        self.debts.binary_search(&debt).map(|position| self.debts.remove(position)).is_ok()
    }

    /// Returns the pending events, with the earliest completion first.
    pub(super) fn pending(&self) -> impl Iterator<Item = usize> {
        self.debts.iter().map_while(|debt| debt.as_pending())
    }

    /// Returns the state and the debts of the events in flight.
    fn shape(&self) -> (State, &[Debt]) {
        (self.state, &self.debts[..self.debts.partition_point(|debt| debt.as_used().is_none())])
    }

    /// Returns a Bloom filter of the debts, which rules out most subset tests.
    fn signature(&self) -> u64 {
        let bit = |debt: &Debt| match *debt {
            Debt::Pending(event) => event as u64 * 2,
            Debt::Spent(event) => event as u64 * 2 + 1,
            Debt::Used((Guard::Is(expected), value)) => u64::from(expected) * 7 + u64::from(value),
            Debt::Used((_, value)) => u64::from(value),
        };
        self.debts.iter().fold(0, |signature, debt| signature | 1 << (bit(debt) % 64))
    }

    fn owes_at_most(&self, other: &Self) -> bool {
        let mut others = other.debts.iter();
        self.debts.iter().all(|debt| others.find(|other| *other >= debt) == Some(debt))
    }
}

impl Frontier {
    /// Adds a situation unless a better one is present, and returns whether it was added.
    pub(super) fn insert(&mut self, new: Situation, budget: &mut Budget) -> Result<bool, Exhausted> {
        if self.entries.len() * new.debts.len() > MAX_DEBTS {
            return Err(Exhausted);
        }
        let signature = new.signature();
        let mut cost = SITUATION_COST + DEBT_COST * new.debts.len() + self.entries.len();
        let mut is_at_least = |(better_bits, better): (u64, &Situation), (worse_bits, worse): (u64, &Situation)| {
            better.state == worse.state && better_bits & !worse_bits == 0 && {
                cost += DEBT_COST + worse.debts.len();
                better.owes_at_most(worse)
            }
        };
        let is_useful = !self.entries.iter().any(|(bits, old)| is_at_least((*bits, old), (signature, &new)));
        if is_useful {
            self.entries.retain(|(bits, old)| !is_at_least((signature, &new), (*bits, old)));
            self.entries.push((signature, new));
        }
        budget.spend(cost).map(|()| is_useful)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn into_situations(self) -> Vec<Situation> {
        self.entries.into_iter().map(|(_, situation)| situation).collect()
    }
}

impl Limit {
    /// Reduces `situations` to the limit, and returns whether that changed nothing.
    pub(super) fn apply(self, situations: &mut Vec<Situation>) -> bool {
        let count = situations.len();
        let variants = self.width.div_ceil(WIDTH_PER_VARIANT);
        if count <= variants {
            return true;
        }
        situations.sort_by(|a, b| a.shape().cmp(&b.shape()).then(a.debts.len().cmp(&b.debts.len())));
        self.reduce_runs(situations, variants, |a, b| a.shape() == b.shape());
        if situations.len() > self.width {
            situations.sort_by_key(|situation| {
                let spent = situation.debts.iter().filter(|debt| matches!(debt, Debt::Spent(_))).count();
                (situation.state, situation.debts.len() - spent, spent)
            });
            let states = situations.chunk_by(|a, b| a.state == b.state).count();
            self.reduce_runs(situations, self.width.div_ceil(states), |a, b| a.state == b.state);
        }
        situations.len() == count
    }

    /// Shortens each run of similar situations to `length`.
    fn reduce_runs(self, situations: &mut Vec<Situation>, length: usize, similar: fn(&Situation, &Situation) -> bool) {
        let mut run = 1;
        situations.dedup_by(|next, last| {
            run = if similar(next, last) { run + 1 } else { 1 };
            if run > length && self.overflow == Overflow::Merge {
                keep_common(&mut last.debts, &next.debts);
                last.idle_since = None;
            }
            run > length
        });
    }
}

/// Intersects two sorted multisets.
pub(super) fn keep_common(debts: &mut Vec<Debt>, others: &[Debt]) {
    let mut others = others.iter().peekable();
    debts.retain(|debt| {
        while others.next_if(|other| (*other).cmp(debt) == Ordering::Less).is_some() {}
        others.next_if_eq(&debt).is_some()
    });
}
