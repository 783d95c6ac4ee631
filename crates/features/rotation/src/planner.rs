//! The rotation planner, which decides which rotations to start at a given time.
//!
//! Start times are computed rather than stored. A hash of the secret's ID and the window's start selects a point in the
//! first quarter of the window, identically on every node. The rest of the window is left for retries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use types::Timestamp;

use crate::schedule::{Schedule, Window};

/// Rotations start in the first `1 / SPREAD_OVER` of their window, leaving the rest for retries.
const SPREAD_OVER: u64 = 4;

/// The queue in which a rotation waits.
///
/// Interrupted rotations resume immediately. The other queues are served round-robin so that none can starve another.
/// Otherwise a queue could monopolize the planner with retries for a thousand secrets whose database is down, or with
/// windows that cannot start because of clock skew.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum QueueClass {
    /// The target service may already have the new value while applications still get the old one. No step has failed:
    /// a former leader was running the rotation, or a user requested a rollback.
    Interrupted,
    /// Like `Interrupted`, but after a failure.
    PartiallyApplied,
    /// A rotation that a user requested and that has not changed anything yet.
    Requested,
    /// A rotation whose window has opened.
    #[default]
    Scheduled,
}

impl QueueClass {
    /// Returns this queue's round-robin rank, given the queue that was served last. Lower ranks are served first.
    const fn rank_after(self, last: Self) -> u8 {
        match self {
            Self::Interrupted => 0,
            _ => 1 + (self as u8 + 2 - last as u8) % 3,
        }
    }
}

/// The status of a secret's latest rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// There is nothing to resume.
    Idle,
    /// The rotation failed at this time and is retried in the next window.
    Failed(Timestamp),
    /// The rotation is in progress, or must continue despite a failure. Its next step does not run before this time.
    InProgress(QueueClass, Timestamp),
}

/// The planner's view of a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// `None` if the secret does not rotate automatically.
    pub schedule: Option<Arc<Schedule>>,
    /// The reference time for computing the secret's windows.
    pub counted_from: Timestamp,
    pub progress: Progress,
    /// The rotator whose concurrency limit applies.
    pub rotator: Arc<str>,
}

/// Limits on concurrent rotations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConcurrencyLimits {
    /// Maximum number of running rotations, across all rotators.
    pub at_once: usize,
    /// Maximum number of rotations to start now, not counting interrupted ones.
    pub starts: usize,
}

/// A rotation to start or resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Task {
    pub secret: u64,
    /// The window in which the rotation starts, or `None` if it is being resumed.
    pub window: Option<Window>,
}

/// Identifies a queue by class and rotator.
type Queue = (QueueClass, Arc<str>);

/// Tracks all rotating secrets. A planned rotation counts as running until [`Planner::finished`] is called for it.
///
/// The cost of planning depends on the number of rotations planned, not on the number of secrets.
#[derive(Debug, Default)]
pub struct Planner {
    entries: BTreeMap<u64, Entry>,
    /// For each queue, the times at which to check its secrets. These times may be too early, but never too late.
    waiting: BTreeMap<Queue, BTreeSet<(Timestamp, u64)>>,
    /// Each secret's position in `waiting`.
    positions: BTreeMap<u64, (Queue, Timestamp)>,
    /// The queue class that was served last.
    last: QueueClass,
    /// Running rotations, with their rotators.
    running: BTreeMap<u64, Arc<str>>,
    busy: BTreeMap<Arc<str>, usize>,
}

impl Planner {
    /// Updates a secret's entry. `None` removes a secret that no longer rotates.
    pub fn set(&mut self, secret: u64, entry: Option<Entry>, now: Timestamp) {
        match entry {
            Some(entry) => self.entries.insert(secret, entry),
            None => self.entries.remove(&secret),
        };
        self.enqueue(secret, now);
    }

    /// Returns the rotations to start now. `at_once` returns a rotator's concurrency limit.
    pub fn plan(&mut self, now: Timestamp, bounds: ConcurrencyLimits, at_once: impl Fn(&str) -> usize) -> Vec<Task> {
        let mut tasks = Vec::new();
        let mut remaining = bounds.starts;
        while self.running.len() < bounds.at_once {
            let Some((turn, moment, secret)) = self.next_runnable(now, &at_once) else { break };
            if turn != QueueClass::Interrupted && remaining == 0 {
                break;
            }
            match self.entries.get(&secret).and_then(|entry| due(secret, entry, now)) {
                Some((_, at, window)) if at <= now => {
                    self.dequeue(secret);
                    self.start(secret);
                    tasks.push(Task { secret, window });
                    if turn != QueueClass::Interrupted {
                        self.last = turn;
                        remaining -= 1;
                    }
                }
                // The window has passed since the secret was queued.
                _ => {
                    self.enqueue(secret, now);
                    debug_assert!(
                        self.positions.get(&secret).is_none_or(|(_, at)| *at > moment),
                        "planning made no progress"
                    );
                }
            }
        }
        tasks
    }

    /// Records that a secret's rotation is no longer running.
    pub fn finished(&mut self, secret: u64, now: Timestamp) {
        let Some(rotator) = self.running.remove(&secret) else { return };
        if let Some(count) = self.busy.get_mut(&rotator) {
            *count -= 1;
            if *count == 0 {
                self.busy.remove(&rotator);
            }
        }
        self.enqueue(secret, now);
    }

    /// Returns whether another rotation is due and within the concurrency limits.
    pub fn has_more(&self, now: Timestamp, bounds: ConcurrencyLimits, at_once: impl Fn(&str) -> usize) -> bool {
        self.running.len() < bounds.at_once && self.next_runnable(now, at_once).is_some()
    }

    /// Returns the next due secret whose rotator has capacity: the longest-waiting one in the next queue to be served.
    fn next_runnable(&self, now: Timestamp, at_once: impl Fn(&str) -> usize) -> Option<(QueueClass, Timestamp, u64)> {
        let has_capacity = |rotator: &str| self.busy.get(rotator).copied().unwrap_or(0) < at_once(rotator).max(1);
        let firsts = self.waiting.iter().filter_map(|(queue, waiting)| Some((queue, *waiting.first()?)));
        let due = firsts.filter(|((_, rotator), (at, _))| *at <= now && has_capacity(rotator));
        due.map(|((turn, _), (at, secret))| (*turn, at, secret))
            .min_by_key(|(turn, at, secret)| (turn.rank_after(self.last), *at, *secret))
    }

    fn start(&mut self, secret: u64) {
        let Some(entry) = self.entries.get(&secret) else { return };
        *self.busy.entry(entry.rotator.clone()).or_default() += 1;
        self.running.insert(secret, entry.rotator.clone());
    }

    /// Queues a secret, unless its rotation is running.
    fn enqueue(&mut self, secret: u64, now: Timestamp) {
        self.dequeue(secret);
        let Some(entry) = self.entries.get(&secret).filter(|_| !self.running.contains_key(&secret)) else { return };
        let Some((turn, at, _)) = due(secret, entry, now) else { return };
        let queue = (turn, entry.rotator.clone());
        self.waiting.entry(queue.clone()).or_default().insert((at, secret));
        self.positions.insert(secret, (queue, at));
    }

    fn dequeue(&mut self, secret: u64) {
        let Some((queue, at)) = self.positions.remove(&secret) else { return };
        let Some(waiting) = self.waiting.get_mut(&queue) else { return };
        waiting.remove(&(at, secret));
        if waiting.is_empty() {
            self.waiting.remove(&queue);
        }
    }
}

/// Returns a secret's queue, the time at which it is due, and the window in which its rotation starts.
fn due(secret: u64, entry: &Entry, now: Timestamp) -> Option<(QueueClass, Timestamp, Option<Window>)> {
    let failed = match entry.progress {
        Progress::InProgress(turn, not_before) => return Some((turn, not_before, None)),
        Progress::Failed(at) => Some(at),
        Progress::Idle => None,
    };
    let window = entry.schedule.as_ref()?.open_window(entry.counted_from, failed, now)?;
    Some((QueueClass::Scheduled, start_time_in(secret, window), Some(window)))
}

/// Returns a secret's start time within a window. It differs between secrets but is the same on every node.
fn start_time_in(secret: u64, window: Window) -> Timestamp {
    let start = window.start.as_millis();
    let end = window.end.as_millis();
    let span = (end.saturating_sub(start) / SPREAD_OVER).max(1);
    Timestamp::from_millis(start + splitmix64(secret ^ start.rotate_left(32)) % span)
}

/// The output function of SplitMix64 (Steele, Lea, Flood 2014), which scatters consecutive inputs.
const fn splitmix64(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// The backoff schedule for a failed step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retries {
    /// The delay before each retry. The rotation fails once the retries are exhausted.
    pub pauses: Vec<Duration>,
}

impl Default for Retries {
    fn default() -> Self {
        Self { pauses: [1, 5, 25].map(|minutes| Duration::from_secs(minutes * 60)).to_vec() }
    }
}

impl Retries {
    /// Returns when to retry a step that has just failed, after `failures_before` earlier failures. Returns `None` if
    /// the retries are exhausted or the window closes first.
    pub fn next_retry(&self, failures_before: u32, now: Timestamp, until: Option<Timestamp>) -> Option<Timestamp> {
        let pause = self.pauses.get(usize::try_from(failures_before).ok()?)?;
        let pause_ms = u64::try_from(pause.as_millis()).ok()?;
        let at = Timestamp::from_millis(now.as_millis().checked_add(pause_ms)?);
        Some(at).filter(|at| until.is_none_or(|until| *at < until))
    }
}

#[cfg(test)]
mod tests;
