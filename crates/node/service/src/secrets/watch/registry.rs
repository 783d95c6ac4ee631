//! Tracks a node's watchers and, for each watcher, the secrets that changed since its last check.
//!
//! A watcher has a set of marked (dirty) secrets instead of an event queue. A slow watcher therefore builds up no
//! backlog, and gets one event per secret no matter how often that secret changed.
//!
//! # Correctness
//! The marks and the state that they refer to change together, under one lock. A watcher that has processed all its
//! marks against that state is therefore up to date as of the state's log index.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use consensus::Published;
use parking_lot::{Mutex, MutexGuard};
use state::{Secret, SecretUid, State};
use tokio::sync::Notify;
use types::{ApiError, ErrorCode, Namespace, Principal, SecretName, limits};

use super::capacity::{Capacity, MarkBytes, Reservation, WatchUsage};

const PRINCIPAL_LIMIT_REACHED: &str = "The caller has reached the per-principal limit of watches on this node. Close \
                                       unused watches, or try another node.";
/// Marks are charged in batches of this many. A watch's fixed cost covers the first batch.
const MARKS_PER_CHARGE: usize = 64;
/// Memory used by one mark in its set, in bytes.
const MARK_BYTES: usize = 16;

/// The secrets that a watcher subscribes to.
#[derive(Debug)]
pub(super) enum Topic {
    /// Any secret with this name, including one that is recreated.
    Name(SecretName),
    /// Secrets whose names start with this prefix.
    Prefix(String),
}

/// All watchers of a node.
pub(crate) struct Watchers(Mutex<Inner>);

struct Inner {
    /// The state that all marks refer to.
    followed: Arc<Published>,
    /// Whether a task is following the node's state. It exits when the last watcher leaves.
    is_followed: bool,
    last_number: u64,
    watchers: BTreeMap<u64, Watcher>,
    topics: HashMap<Namespace, Topics>,
    /// Number of watches per principal.
    shares: HashMap<String, usize>,
    capacity: Capacity,
    /// Number of read barriers that the followed state has passed.
    barriers: u64,
    /// Log index of a read barrier that this node has passed but the followed state has not yet reached.
    awaited: Option<u64>,
}

struct Watcher {
    marks: Marks,
    mark_bytes: MarkBytes,
    /// The value of [`Inner::barriers`] when the watcher last took its marks.
    barriers: u64,
    wake: Arc<Notify>,
}

/// Index of watchers by topic, for one account and region.
#[derive(Default)]
struct Topics {
    names: HashMap<SecretName, BTreeSet<u64>>,
    prefixes: HashMap<String, BTreeSet<u64>>,
    /// Number of prefixes of each length.
    lengths: BTreeMap<usize, usize>,
}

/// The secrets that a watcher must recheck.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Marks {
    /// Secrets that have changed.
    pub(super) secrets: BTreeSet<SecretUid>,
    /// Whether the watcher must recheck everything, because permissions changed or there were too many changes.
    pub(super) all: bool,
}

/// A watcher's marks and the state that they refer to.
pub(super) struct MarkedState {
    pub(super) state: Arc<Published>,
    pub(super) marks: Marks,
    /// Whether the state has passed a read barrier since the marks were last taken.
    pub(super) is_confirmed: bool,
}

/// A watcher's registration. Dropping it unregisters the watcher.
pub(super) struct WatcherRegistration {
    watchers: Arc<Watchers>,
    number: u64,
    topics: Vec<(Namespace, Topic)>,
    share: String,
    pub(super) reservation: Reservation,
    wake: Arc<Notify>,
}

impl Default for Watchers {
    fn default() -> Self {
        Self(Mutex::new(Inner {
            followed: empty_state(),
            is_followed: false,
            last_number: 0,
            watchers: BTreeMap::new(),
            topics: HashMap::new(),
            shares: HashMap::new(),
            capacity: Capacity::default(),
            barriers: 0,
            awaited: None,
        }))
    }
}

impl Watchers {
    /// Registers a watcher with everything marked, and returns whether the caller must start the task that follows the
    /// state. `state` is the node's local state, and `bytes` is the memory that the watch holds for its request.
    ///
    /// # Errors
    /// Throttling if the principal has too many watches or they use too much memory, and ServiceUnavailable if the
    /// account has too many watches.
    pub(super) fn join(
        self: &Arc<Self>,
        state: Arc<Published>,
        principal: &Principal,
        topics: Vec<(Namespace, Topic)>,
        bytes: usize,
    ) -> Result<(WatcherRegistration, bool), ApiError> {
        let share = quota_key(principal);
        let mut inner = self.lock();
        if inner.shares.get(&share).is_some_and(|watches| *watches >= limits::WATCHES_PER_PRINCIPAL) {
            return Err(ApiError::new(ErrorCode::Throttling, PRINCIPAL_LIMIT_REACHED));
        }
        let (reservation, mark_bytes) = inner.capacity.reserve(principal, bytes)?;
        let is_first = !std::mem::replace(&mut inner.is_followed, true);
        if is_first {
            inner.followed = state;
        }
        *inner.shares.entry(share.clone()).or_default() += 1;
        inner.last_number += 1;
        let number = inner.last_number;
        let barriers = inner.barriers;
        let wake = Arc::new(Notify::new());
        let marks = Marks { all: true, ..Marks::default() };
        inner.watchers.insert(number, Watcher { marks, mark_bytes, barriers, wake: wake.clone() });
        for (namespace, topic) in &topics {
            inner.topics.entry(namespace.clone()).or_default().add(topic, number);
        }
        drop(inner);
        Ok((WatcherRegistration { watchers: self.clone(), number, topics, share, reservation, wake }, is_first))
    }

    pub(super) fn usage(&self) -> WatchUsage {
        let inner = self.lock();
        inner.capacity.usage(inner.shares.values().copied().max().unwrap_or(0))
    }

    /// Returns the state that the marks refer to.
    pub(super) fn followed(&self) -> Arc<Published> {
        self.lock().followed.clone()
    }

    /// Returns whether any watchers remain. If not, stops following and drops the followed state, which would otherwise
    /// keep replaced and deleted data in memory.
    pub(super) fn keep_following(&self) -> bool {
        let mut inner = self.lock();
        inner.is_followed = !inner.watchers.is_empty();
        if !inner.is_followed {
            inner.followed = empty_state();
        }
        inner.is_followed
    }

    /// Advances to a newer state and marks the secrets that changed. `None` marks everything.
    pub(super) fn mark(&self, state: Arc<Published>, changed: Option<&[Arc<Secret>]>) {
        let mut inner = self.lock();
        inner.followed = state;
        match changed {
            Some(changed) => changed.iter().for_each(|secret| inner.mark(secret)),
            None => inner.mark_all(),
        }
        inner.confirm();
    }

    /// Makes every watcher recheck everything.
    pub(super) fn mark_all(&self) {
        self.lock().mark_all();
    }

    /// Records that this node passed a read barrier at `index`.
    pub(super) fn confirm(&self, index: u64) {
        let mut inner = self.lock();
        inner.awaited = Some(index);
        inner.confirm();
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock()
    }
}

impl Inner {
    fn mark(&mut self, secret: &Secret) {
        let Some(topics) = self.topics.get(&secret.namespace) else { return };
        for number in topics.watchers_of(&secret.name) {
            if let Some(watcher) = self.watchers.get_mut(number) {
                watcher.mark(secret.uid);
            }
        }
    }

    fn mark_all(&mut self) {
        self.watchers.values_mut().for_each(Watcher::mark_all);
    }

    fn confirm(&mut self) {
        if self.awaited.take_if(|index| *index <= self.followed.applied_index).is_some() {
            self.barriers += 1;
            self.watchers.values().for_each(|watcher| watcher.wake.notify_one());
        }
    }
}

impl Watcher {
    /// Marks a secret. If there is no memory for the mark, marks everything instead, which needs no memory.
    fn mark(&mut self, uid: SecretUid) {
        if !self.marks.all && self.marks.secrets.insert(uid) {
            let count = self.marks.secrets.len();
            let is_charged =
                !count.is_multiple_of(MARKS_PER_CHARGE) || self.mark_bytes.grow(MARKS_PER_CHARGE * MARK_BYTES).is_ok();
            if count > limits::WATCH_PENDING_CHANGES || !is_charged {
                return self.mark_all();
            }
        }
        self.wake.notify_one();
    }

    fn mark_all(&mut self) {
        self.take_marks();
        self.marks.all = true;
        self.wake.notify_one();
    }

    fn take_marks(&mut self) -> Marks {
        self.mark_bytes.shrink(usize::MAX);
        std::mem::take(&mut self.marks)
    }
}

impl Topics {
    fn add(&mut self, topic: &Topic, number: u64) {
        match topic {
            Topic::Name(name) => {
                self.names.entry(name.clone()).or_default().insert(number);
            }
            Topic::Prefix(prefix) => {
                let watchers = self.prefixes.entry(prefix.clone()).or_default();
                if watchers.is_empty() {
                    *self.lengths.entry(prefix.len()).or_default() += 1;
                }
                watchers.insert(number);
            }
        }
    }

    fn remove(&mut self, topic: &Topic, number: u64) {
        match topic {
            Topic::Name(name) => {
                if let Some(watchers) = self.names.get_mut(name) {
                    watchers.remove(&number);
                    if watchers.is_empty() {
                        self.names.remove(name);
                    }
                }
            }
            Topic::Prefix(prefix) => {
                let Some(watchers) = self.prefixes.get_mut(prefix) else { return };
                watchers.remove(&number);
                if watchers.is_empty() {
                    self.prefixes.remove(prefix);
                    if let Some(count) = self.lengths.get_mut(&prefix.len()) {
                        *count -= 1;
                        self.lengths.retain(|_, count| *count > 0);
                    }
                }
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.names.is_empty() && self.prefixes.is_empty()
    }

    /// Returns the watchers that match a name, possibly with duplicates.
    fn watchers_of(&self, name: &SecretName) -> impl Iterator<Item = &u64> {
        let text = name.as_str();
        let prefixes = self.lengths.keys().map_while(|length| text.get(..*length));
        let by_prefix = prefixes.filter_map(|prefix| self.prefixes.get(prefix));
        self.names.get(name).into_iter().chain(by_prefix).flatten()
    }
}

impl WatcherRegistration {
    /// Takes the marks that accumulated since the last call, with the state that they refer to.
    pub(super) fn take(&self) -> MarkedState {
        let mut inner = self.watchers.lock();
        let state = inner.followed.clone();
        let barriers = inner.barriers;
        let Some(watcher) = inner.watchers.get_mut(&self.number) else {
            return MarkedState { state, marks: Marks::default(), is_confirmed: false };
        };
        let is_confirmed = std::mem::replace(&mut watcher.barriers, barriers) != barriers;
        MarkedState { state, marks: watcher.take_marks(), is_confirmed }
    }

    /// Returns the state that the marks refer to.
    pub(super) fn followed(&self) -> Arc<Published> {
        self.watchers.followed()
    }

    /// Waits for a new mark or a read barrier confirmation.
    pub(super) async fn notified(&self) {
        self.wake.notified().await;
    }
}

impl Drop for WatcherRegistration {
    fn drop(&mut self) {
        let mut inner = self.watchers.lock();
        inner.watchers.remove(&self.number);
        for (namespace, topic) in &self.topics {
            if let Some(topics) = inner.topics.get_mut(namespace) {
                topics.remove(topic, self.number);
                if topics.is_empty() {
                    inner.topics.remove(namespace);
                }
            }
        }
        if let Some(watches) = inner.shares.get_mut(&self.share) {
            *watches -= 1;
            if *watches == 0 {
                inner.shares.remove(&self.share);
            }
        }
    }
}

/// Returns the placeholder state used while there are no watchers.
fn empty_state() -> Arc<Published> {
    Arc::new(Published::new(State::default(), 0))
}

/// Returns the key under which a principal's watches are counted. Sessions count toward their role, because callers
/// choose their own session names.
pub(crate) fn quota_key(principal: &Principal) -> String {
    match principal {
        Principal::Session(session) => session.role.as_str().to_owned(),
        _ => principal.arn(),
    }
}

#[cfg(test)]
mod tests;
