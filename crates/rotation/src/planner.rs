//! The planner: it chooses the rotations to take up at a moment.
//!
//! The moment of a rotation is computed too. The number of the secret and the start of the window give a place in the
//! first quarter of the window, the same on every node. The rest of the window is left for further tries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use types::Timestamp;

use crate::schedule::{Schedule, Window};

/// Rotations begin in the first part of their window, one in so many, so that the rest is left for further tries.
const SPREAD_OVER: u64 = 4;

/// The queue in which a rotation waits.
///
/// Rotations that were interrupted halfway go on at once. The other queues take turns, so that none keeps another
/// waiting for ever: neither the tries of a thousand secrets whose database is away, nor windows that may not begin
/// while the clocks differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Turn {
    /// The service behind the secret may have the new value, while applications get the old one. Nothing has failed: a
    /// former leader was at it, or a person wants it rolled back.
    Interrupted,
    /// The same after a failure.
    HalfDone,
    /// A rotation that a person has asked for, and that has changed nothing yet.
    AskedFor,
    /// A rotation whose window has come.
    #[default]
    Scheduled,
}

impl Turn {
    /// Number of other queues that are served before this one, if the last turn was that of `last`.
    const fn after(self, last: Self) -> u8 {
        match self {
            Self::Interrupted => 0,
            _ => 1 + (self as u8 + 2 - last as u8) % 3,
        }
    }
}

/// The progress of a secret's last rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// There is nothing to go on with.
    Ended,
    /// The rotation has failed at that moment, and the next window takes it up again.
    Failed(Timestamp),
    /// The rotation is under way, or has to go on though it has failed. Its next step is not tried before that moment.
    UnderWay(Turn, Timestamp),
}

/// The facts about a secret that a planner needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The schedule; absent if the secret does not rotate by itself.
    pub schedule: Option<Arc<Schedule>>,
    /// The moment that its windows are counted from.
    pub counted_from: Timestamp,
    /// Of its last rotation.
    pub progress: Progress,
    /// The rotator, whose steps at once are bounded.
    pub rotator: Arc<str>,
}

/// Limits on the rotations at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// By all rotators together.
    pub at_once: usize,
    /// Rotations that may be taken up now, besides those that were interrupted.
    pub taken_up: usize,
}

/// A rotation that is to be taken up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Task {
    /// The number of the secret.
    pub secret: u64,
    /// The window that it begins in; absent when it goes on.
    pub window: Option<Window>,
}

/// Secrets of one rotator that have the same turn.
type Queue = (Turn, Arc<str>);

/// All secrets that rotate. What was planned counts as running until [`Planner::finished`] is told of it.
///
/// A turn costs as much as it plans, however many secrets are known.
#[derive(Debug, Default)]
pub struct Planner {
    entries: BTreeMap<u64, Entry>,
    /// For each turn and rotator, the moments at which to look at its secrets. They are never too late, but may be too
    /// early.
    waiting: BTreeMap<Queue, BTreeSet<(Timestamp, u64)>>,
    /// The place of each secret there.
    places: BTreeMap<u64, (Queue, Timestamp)>,
    /// The queue that had the last turn.
    last: Turn,
    /// With the rotator that carries them out.
    running: BTreeMap<u64, Arc<str>>,
    busy: BTreeMap<Arc<str>, usize>,
}

impl Planner {
    /// Takes note of what is now known of a secret; nothing if it rotates no more.
    pub fn set(&mut self, secret: u64, entry: Option<Entry>, now: Timestamp) {
        match entry {
            Some(entry) => self.entries.insert(secret, entry),
            None => self.entries.remove(&secret),
        };
        self.place(secret, now);
    }

    /// Returns the rotations to take up now. `at_once` says how many secrets a rotator may be busy with.
    pub fn plan(&mut self, now: Timestamp, bounds: Bounds, at_once: impl Fn(&str) -> usize) -> Vec<Task> {
        let mut tasks = Vec::new();
        let mut room = bounds.taken_up;
        while self.running.len() < bounds.at_once {
            let Some((turn, moment, secret)) = self.next_due_in_turn(now, &at_once) else { break };
            if turn != Turn::Interrupted && room == 0 {
                break;
            }
            match self.entries.get(&secret).and_then(|entry| due(secret, entry, now)) {
                Some((_, at, window)) if at <= now => {
                    self.unplace(secret);
                    self.start(secret);
                    tasks.push(Task { secret, window });
                    if turn != Turn::Interrupted {
                        self.last = turn;
                        room -= 1;
                    }
                }
                // A window has passed meanwhile.
                _ => {
                    self.place(secret, now);
                    debug_assert!(
                        self.places.get(&secret).is_none_or(|(_, at)| *at > moment),
                        "a plan comes to no end"
                    );
                }
            }
        }
        tasks
    }

    /// Takes note that the rotation of a secret is not running any more.
    pub fn finished(&mut self, secret: u64, now: Timestamp) {
        let Some(rotator) = self.running.remove(&secret) else { return };
        if let Some(count) = self.busy.get_mut(&rotator) {
            *count -= 1;
            if *count == 0 {
                self.busy.remove(&rotator);
            }
        }
        self.place(secret, now);
    }

    /// Returns whether another rotation is due for which there would be room.
    pub fn has_more(&self, now: Timestamp, bounds: Bounds, at_once: impl Fn(&str) -> usize) -> bool {
        self.running.len() < bounds.at_once && self.next_due_in_turn(now, at_once).is_some()
    }

    /// The next secret whose rotator has room: of the queue whose turn it is, the one that has waited longest.
    fn next_due_in_turn(&self, now: Timestamp, at_once: impl Fn(&str) -> usize) -> Option<(Turn, Timestamp, u64)> {
        let has_room = |rotator: &str| self.busy.get(rotator).copied().unwrap_or(0) < at_once(rotator).max(1);
        let firsts = self.waiting.iter().filter_map(|(queue, waiting)| Some((queue, *waiting.first()?)));
        let due = firsts.filter(|((_, rotator), (at, _))| *at <= now && has_room(rotator));
        due.map(|((turn, _), (at, secret))| (*turn, at, secret))
            .min_by_key(|(turn, at, secret)| (turn.after(self.last), *at, *secret))
    }

    fn start(&mut self, secret: u64) {
        let Some(entry) = self.entries.get(&secret) else { return };
        *self.busy.entry(entry.rotator.clone()).or_default() += 1;
        self.running.insert(secret, entry.rotator.clone());
    }

    /// Puts a secret into its queue, unless its rotation is running.
    fn place(&mut self, secret: u64, now: Timestamp) {
        self.unplace(secret);
        let Some(entry) = self.entries.get(&secret).filter(|_| !self.running.contains_key(&secret)) else { return };
        let Some((turn, at, _)) = due(secret, entry, now) else { return };
        let queue = (turn, entry.rotator.clone());
        self.waiting.entry(queue.clone()).or_default().insert((at, secret));
        self.places.insert(secret, (queue, at));
    }

    fn unplace(&mut self, secret: u64) {
        let Some((queue, at)) = self.places.remove(&secret) else { return };
        let Some(waiting) = self.waiting.get_mut(&queue) else { return };
        waiting.remove(&(at, secret));
        if waiting.is_empty() {
            self.waiting.remove(&queue);
        }
    }
}

/// The moment at which a secret is to be taken up, its queue, and the window in which its rotation begins.
fn due(secret: u64, entry: &Entry, now: Timestamp) -> Option<(Turn, Timestamp, Option<Window>)> {
    let failed = match entry.progress {
        Progress::UnderWay(turn, not_before) => return Some((turn, not_before, None)),
        Progress::Failed(at) => Some(at),
        Progress::Ended => None,
    };
    let window = entry.schedule.as_ref()?.open_window(entry.counted_from, failed, now)?;
    Some((Turn::Scheduled, moment_in(secret, window), Some(window)))
}

/// The moment of a window at which a secret's rotation begins: the same on every node, and another for every secret.
fn moment_in(secret: u64, window: Window) -> Timestamp {
    let (start, end) = (window.start.as_millis(), window.end.as_millis());
    let room = (end.saturating_sub(start) / SPREAD_OVER).max(1);
    Timestamp::from_millis(start + mixed(secret ^ start.rotate_left(32)) % room)
}

/// The output function of SplitMix64 (Steele, Lea, Flood 2014): neighbours come to lie anywhere.
const fn mixed(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// The pauses between the tries of a failed step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retries {
    /// The pause before each further try. After the last one, the rotation has failed.
    pub pauses: Vec<Duration>,
}

impl Default for Retries {
    fn default() -> Self {
        Self { pauses: [1, 5, 25].map(|minutes| Duration::from_secs(minutes * 60)).to_vec() }
    }
}

impl Retries {
    /// The moment of the next try of a step that had failed so often before, and has failed again; `None` after the
    /// last one, or when the window ends before.
    pub fn next_try(&self, failures_before: u32, now: Timestamp, until: Option<Timestamp>) -> Option<Timestamp> {
        let pause = self.pauses.get(usize::try_from(failures_before).ok()?)?;
        let pause_ms = u64::try_from(pause.as_millis()).ok()?;
        let at = Timestamp::from_millis(now.as_millis().checked_add(pause_ms)?);
        Some(at).filter(|at| until.is_none_or(|until| *at < until))
    }
}

#[cfg(test)]
mod tests;
