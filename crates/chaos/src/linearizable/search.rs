//! The backtracking search for a linearization.
//!
//! # Correctness
//! These pruning rules skip some orders, but never all of the valid ones:
//! * A read-only operation that is consistent with the current state can be linearized now, because any valid order
//!   that places it later stays valid if it is moved here. No alternative is tried.
//! * A version is not overwritten while a pending read must observe it and no swap can make it current again.
//! * An open-ended operation that would change nothing can be treated as never taking effect.

use std::collections::{BTreeMap, HashSet};

use super::Verdict;
use super::register::{Event, State};

/// The sentinel node of the circular list.
const HEAD: usize = 0;

/// An event's invocation or completion, in a doubly linked list ordered by time.
#[derive(Clone, Copy, Debug)]
struct Link {
    event: usize,
    is_completion: bool,
    previous: usize,
    next: usize,
}

/// How many pending events require a version, and how many could make it current.
#[derive(Clone, Copy, Debug, Default)]
struct VersionDemand {
    need: usize,
    make: usize,
}

/// An entry of the backtracking stack.
#[derive(Debug)]
struct Choice {
    event: usize,
    before: State,
    /// The remaining candidates for this position, with the best one last.
    others: Vec<usize>,
}

#[derive(Debug)]
pub(super) struct Search {
    events: Vec<Event>,
    /// The invocations and completions of all events that must still be linearized.
    links: Vec<Link>,
    /// The link indexes of each event's invocation and completion. Both are [`HEAD`] for an open-ended event.
    ends: Vec<(usize, usize)>,
    /// Events that may or may not take effect, in invocation order.
    open: Vec<usize>,
    /// A bit set of the linearized events.
    placed: Vec<u64>,
    choices: Vec<Choice>,
    state: State,
    wanted: BTreeMap<u32, VersionDemand>,
    /// The visited configurations: a set of linearized events and the resulting state.
    visited: HashSet<(Box<[u64]>, State)>,
}

impl Search {
    pub(super) fn new(events: Vec<Event>) -> Self {
        let mut moments: Vec<(u64, bool, usize)> = Vec::new();
        let mut open = Vec::new();
        let mut wanted: BTreeMap<u32, VersionDemand> = BTreeMap::new();
        for (number, event) in events.iter().enumerate() {
            match event.completed {
                Some(completed) => moments.extend([(event.invoked, false, number), (completed, true, number)]),
                None => open.push(number),
            }
            if let Some(version) = event.step.required_version() {
                wanted.entry(version).or_default().need += 1;
            }
            if let Some(version) = event.step.written_version() {
                wanted.entry(version).or_default().make += 1;
            }
        }
        moments.sort_unstable();
        open.sort_unstable_by_key(|number| events[*number].invoked);
        let (links, ends) = build_list(&moments, events.len());
        let placed = vec![0; events.len().div_ceil(64)];
        let (choices, visited) = (Vec::new(), HashSet::new());
        Self { events, links, ends, open, placed, choices, state: None, wanted, visited }
    }

    /// Searches for at most `steps` steps.
    pub(super) fn run(mut self, steps: u64) -> Verdict {
        if self.wanted.values().any(|wanted| wanted.need > 0 && wanted.make == 0) {
            return Verdict::Violated;
        }
        let mut candidates = self.candidates();
        // Open-ended events are optional, so the order is complete once all other events are linearized.
        for _ in 0..steps {
            if self.links[HEAD].next == HEAD {
                return Verdict::Linearizable;
            }
            if let Some(event) = candidates.pop() {
                if self.place(event, &mut candidates) {
                    candidates = self.candidates();
                }
            } else if let Some(choice) = self.choices.pop() {
                candidates = self.backtrack(choice);
            } else {
                return Verdict::Violated;
            }
        }
        Verdict::Undecided
    }

    /// Returns the events that may come next, with the best one last. This is a single read-only event if one applies.
    /// Otherwise it is the possible writes, and the write that completes earliest is the best.
    fn candidates(&self) -> Vec<usize> {
        let mut writes = Vec::new();
        let mut link = self.links[HEAD].next;
        // An operation invoked after the earliest pending completion must be ordered after the event with that
        // completion.
        while link != HEAD && !self.links[link].is_completion {
            let event = self.links[link].event;
            if self.events[event].step.apply(self.state).is_some() {
                if self.events[event].step.is_read_only() {
                    return vec![event];
                }
                writes.push(event);
            }
            link = self.links[link].next;
        }
        let until = if link == HEAD { u64::MAX } else { self.completion_tick(self.links[link].event) };
        writes.retain(|event| !self.is_current_version_needed(*event));
        writes.sort_unstable_by_key(|event| std::cmp::Reverse(self.completion_tick(*event)));
        let open = self.open.iter().copied().take_while(|event| self.events[*event].invoked < until);
        let open = open
            .filter(|event| !self.is_placed(*event) && self.events[*event].step.apply(self.state) != Some(self.state));
        let mut candidates: Vec<usize> = open.filter(|event| !self.is_current_version_needed(*event)).collect();
        candidates.reverse();
        candidates.append(&mut writes);
        candidates
    }

    fn completion_tick(&self, event: usize) -> u64 {
        self.events[event].completed.unwrap_or(u64::MAX)
    }

    /// Returns whether an event other than `event` must still observe the current version, and no pending event can
    /// make that version current again.
    fn is_current_version_needed(&self, event: usize) -> bool {
        let Some(current) = self.state else { return false };
        let wanted = self.wanted.get(&current).copied().unwrap_or_default();
        let by_itself = usize::from(self.events[event].step.required_version() == Some(current));
        wanted.need > by_itself && wanted.make == 0
    }

    fn is_placed(&self, event: usize) -> bool {
        self.placed[event / 64] & (1 << (event % 64)) != 0
    }

    /// Linearizes `event` next, unless that leads to a visited configuration.
    fn place(&mut self, event: usize, others: &mut Vec<usize>) -> bool {
        let Some(after) = self.events[event].step.apply(self.state) else { return false };
        self.placed[event / 64] ^= 1 << (event % 64);
        if !self.visited.insert((self.placed.clone().into(), after)) {
            self.placed[event / 64] ^= 1 << (event % 64);
            return false;
        }
        self.choices.push(Choice { event, before: self.state, others: std::mem::take(others) });
        self.state = after;
        self.update_demand(event, |count| *count -= 1);
        let (invoked, completed) = self.ends[event];
        if invoked != HEAD {
            self.unlink(invoked);
            self.unlink(completed);
        }
        true
    }

    /// Undoes the last choice and returns the remaining candidates for its position.
    fn backtrack(&mut self, Choice { event, before, others }: Choice) -> Vec<usize> {
        self.state = before;
        self.placed[event / 64] ^= 1 << (event % 64);
        self.update_demand(event, |count| *count += 1);
        let (invoked, completed) = self.ends[event];
        if invoked != HEAD {
            self.relink(completed);
            self.relink(invoked);
        }
        others
    }

    fn update_demand(&mut self, event: usize, change: fn(&mut usize)) {
        let step = self.events[event].step;
        if let Some(wanted) = step.required_version().and_then(|version| self.wanted.get_mut(&version)) {
            change(&mut wanted.need);
        }
        if let Some(wanted) = step.written_version().and_then(|version| self.wanted.get_mut(&version)) {
            change(&mut wanted.make);
        }
    }

    fn unlink(&mut self, link: usize) {
        let Link { previous, next, .. } = self.links[link];
        self.links[previous].next = next;
        self.links[next].previous = previous;
    }

    /// Reinserts a link. Links must be reinserted in the reverse order of their removal by [`Self::unlink`].
    fn relink(&mut self, link: usize) {
        let Link { previous, next, .. } = self.links[link];
        self.links[previous].next = link;
        self.links[next].previous = link;
    }
}

/// Builds the time-ordered list of invocations and completions, and returns it with each event's two link indexes.
fn build_list(moments: &[(u64, bool, usize)], events: usize) -> (Vec<Link>, Vec<(usize, usize)>) {
    let count = moments.len() + 1;
    let mut links = vec![Link { event: usize::MAX, is_completion: false, previous: count - 1, next: 1 % count }];
    let mut ends = vec![(HEAD, HEAD); events];
    for (position, (_, is_completion, event)) in moments.iter().copied().enumerate() {
        let link = position + 1;
        links.push(Link { event, is_completion, previous: position, next: (link + 1) % count });
        match is_completion {
            true => ends[event].1 = link,
            false => ends[event].0 = link,
        }
    }
    (links, ends)
}
