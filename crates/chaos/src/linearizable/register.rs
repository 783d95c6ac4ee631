//! The sequential model of a secret: a register that is either empty or holds the current version.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Operation, Outcome, Request};

/// The number of the current version, or `None` if the secret does not exist.
pub(super) type State = Option<u32>;

/// An operation with the interval in which it takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) invoked: u64,
    /// `None` if the operation may take effect at any later time, or never.
    pub(super) completed: Option<u64>,
    pub(super) step: Step,
}

/// An operation's effect on the state, together with its observed result. Variants with `If` in their name have an
/// unknown outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Create(u32),
    CreateIfAbsent(u32),
    Put(u32),
    PutIfPresent(u32),
    Swap { from: u32, to: u32 },
    SwapIfCurrent { from: u32, to: u32 },
    Delete,
    IsAbsent,
    IsPresent,
    Is(u32),
    IsOtherThan(u32),
}

impl Step {
    /// Returns the next state, or `None` if the observed result is impossible in `state`.
    pub(super) fn apply(self, state: State) -> Option<State> {
        match self {
            Self::Create(version) => state.is_none().then_some(Some(version)),
            Self::CreateIfAbsent(version) => Some(Some(state.unwrap_or(version))),
            Self::Put(version) => state.map(|_| Some(version)),
            Self::PutIfPresent(version) => Some(state.map(|_| version)),
            Self::Swap { from, to } => (state == Some(from)).then_some(Some(to)),
            Self::SwapIfCurrent { from, to } => Some(if state == Some(from) { Some(to) } else { state }),
            Self::Delete => Some(None),
            Self::IsAbsent => state.is_none().then_some(state),
            Self::IsPresent => state.is_some().then_some(state),
            Self::Is(version) => (state == Some(version)).then_some(state),
            Self::IsOtherThan(version) => state.is_some_and(|current| current != version).then_some(state),
        }
    }

    /// Returns the version that must be current for the observed result to be possible.
    pub(super) fn required_version(self) -> Option<u32> {
        match self {
            Self::Is(version) | Self::Swap { from: version, .. } => Some(version),
            _ => None,
        }
    }

    /// Returns the version that this step makes current if it takes effect.
    pub(super) fn written_version(self) -> Option<u32> {
        match self {
            Self::Create(version)
            | Self::CreateIfAbsent(version)
            | Self::Put(version)
            | Self::PutIfPresent(version) => Some(version),
            Self::Swap { to, .. } | Self::SwapIfCurrent { to, .. } => Some(to),
            Self::Delete | Self::IsAbsent | Self::IsPresent | Self::Is(_) | Self::IsOtherThan(_) => None,
        }
    }

    /// Returns whether the step never changes the state.
    pub(super) fn is_read_only(self) -> bool {
        matches!(self, Self::IsAbsent | Self::IsPresent | Self::Is(_) | Self::IsOtherThan(_))
    }
}

/// Returns the operations that constrain the order, each with its interval.
///
/// # Correctness
/// Requests that were rejected regardless of the state, and gets that received no response, impose no constraint.
/// Consider a write that has an unknown outcome and is the only operation that can make its version current:
/// * If a completed operation observed the version, the write took effect before that completion.
/// * If no other operation mentions the version, the write can be treated as never sent. No client saw its version as
///   current, so any valid order remains valid without it. There are two exceptions: the write is a create, or a later
///   swap failed because another version was current, and that version might have been this write's.
///
/// An acknowledged write also took effect before the first completion that observed it. Deletes and swaps with an
/// unknown outcome keep an open-ended interval, because the states that they produce can also arise in other ways.
pub(super) fn events(operations: &[Operation]) -> Vec<Event> {
    let mut numbers = VersionNumbers::default();
    let sightings = Observations::of(operations);
    operations.iter().filter_map(|operation| event(operation, &sightings, &mut numbers)).collect()
}

fn event(operation: &Operation, sightings: &Observations<'_>, numbers: &mut VersionNumbers) -> Option<Event> {
    let invoked = operation.invoked.tick;
    let answered = operation.completed.filter(|_| operation.outcome != Outcome::Unknown).map(|moment| moment.tick);
    let sooner = |version: &str| answered.min(sightings.first_after(version, invoked).or(answered));
    let at = |completed, step| Some(Event { invoked, completed, step });
    match (&operation.request, &operation.outcome) {
        (_, Outcome::Refused(_)) | (Request::Get, Outcome::Unknown) => None,
        (Request::Create(version), Outcome::Unknown) => {
            let number = numbers.of(version);
            match sightings.first_after(version, invoked) {
                Some(seen) => at(Some(seen), Step::Create(number)),
                None => at(None, Step::CreateIfAbsent(number)),
            }
        }
        (Request::Put(version), Outcome::Unknown) => {
            let number = numbers.of(version);
            match sightings.first_after(version, invoked) {
                Some(seen) => at(Some(seen), Step::Put(number)),
                None if sightings.can_omit(version, invoked) => None,
                None => at(None, Step::PutIfPresent(number)),
            }
        }
        (Request::Swap { from, to }, Outcome::Unknown) => {
            at(None, Step::SwapIfCurrent { from: numbers.of(from), to: numbers.of(to) })
        }
        (Request::Delete, Outcome::Unknown) => at(None, Step::Delete),
        (Request::Create(version), Outcome::Done) => at(sooner(version), Step::Create(numbers.of(version))),
        (Request::Put(version), Outcome::Done) => at(sooner(version), Step::Put(numbers.of(version))),
        (Request::Swap { from, to }, Outcome::Done) => {
            at(answered, Step::Swap { from: numbers.of(from), to: numbers.of(to) })
        }
        (Request::Delete, Outcome::Done) => at(answered, Step::Delete),
        (_, Outcome::Found(version)) => at(answered, Step::Is(numbers.of(version))),
        (_, Outcome::Absent) => at(answered, Step::IsAbsent),
        (_, Outcome::Exists) => at(answered, Step::IsPresent),
        (Request::Swap { from, .. }, Outcome::NotCurrent) => at(answered, Step::IsOtherThan(numbers.of(from))),
        // The result does not fit the request, so no state can produce it.
        (Request::Get, Outcome::Done) | (_, Outcome::NotCurrent) => {
            at(answered, Step::Is(VersionNumbers::NEVER_WRITTEN))
        }
    }
}

/// Which versions were observed, and when.
#[derive(Debug, Default)]
struct Observations<'a> {
    /// For each version, the completion ticks of the operations that observed it.
    seen: BTreeMap<&'a str, Vec<u64>>,
    /// Versions mentioned by any operation other than the write that creates them.
    named: BTreeSet<&'a str>,
    /// Versions that a swap makes current. A read of such a version may have observed the swap rather than the original
    /// write.
    restored: BTreeSet<&'a str>,
    /// The completion tick of the last swap that failed because another version was current.
    last_not_current: Option<u64>,
}

impl<'a> Observations<'a> {
    fn of(operations: &'a [Operation]) -> Self {
        let mut all = Self::default();
        for operation in operations {
            let completed = operation.completed.map(|moment| moment.tick);
            if let Request::Swap { from, to } = &operation.request {
                all.named.extend([from.as_str(), to.as_str()]);
                all.restored.insert(to);
            }
            match (&operation.request, &operation.outcome, completed) {
                (_, Outcome::Found(version), Some(completed)) => {
                    all.named.insert(version);
                    all.seen.entry(version).or_default().push(completed);
                }
                (Request::Swap { from, .. }, Outcome::Done, Some(completed)) => {
                    all.seen.entry(from).or_default().push(completed);
                }
                (_, Outcome::NotCurrent, completed) => all.last_not_current = all.last_not_current.max(completed),
                _ => {}
            }
        }
        all
    }

    /// Returns the tick of the first observation of `version`, provided that it comes after the write's invocation. An
    /// earlier observation is a violation, which the search detects.
    fn first_after(&self, version: &str, invoked: u64) -> Option<u64> {
        if self.restored.contains(version) {
            return None;
        }
        self.seen.get(version)?.iter().copied().min().filter(|seen| *seen > invoked)
    }

    /// Returns whether a put that was never observed can be omitted.
    fn can_omit(&self, version: &str, invoked: u64) -> bool {
        !self.named.contains(version) && self.last_not_current.is_none_or(|said| said < invoked)
    }
}

/// Interns version IDs as numbers.
#[derive(Debug, Default)]
struct VersionNumbers(BTreeMap<String, u32>);

impl VersionNumbers {
    const NEVER_WRITTEN: u32 = u32::MAX;

    fn of(&mut self, version: &str) -> u32 {
        let next = u32::try_from(self.0.len()).unwrap_or(Self::NEVER_WRITTEN);
        *self.0.entry(version.to_owned()).or_insert(next)
    }
}
