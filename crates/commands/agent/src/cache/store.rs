//! The cache's state and its transitions. Nothing here waits or does I/O.
//!
//! Entries are grouped by the ARN that they resolved to, and watches name those ARNs. A watch has a limited size, so each
//! secret belongs to a *shard*, which has its own watch. A group outlives its entries while programs may hold a
//! value that it served, because only the watch tells the cluster about them.
//!
//! # Correctness
//! A response can arrive after a watch event that supersedes it. Every event therefore advances a logical clock, and a
//! fetch takes a [`Ticket`] before it sends its request. If the secret has changed since the ticket, the response is
//! stored as outdated. If access has been lost since the ticket, the response is discarded.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use client::holdings::Holdings;
use client::moment::Moment;
use client::{Secret, WatchedSecret};
use tokio::time::Instant;
use types::{ErrorCode, limits};

use super::entry::Entry;
use super::item::CURRENT;
use super::served::Served;
use super::{Failure, FailureKind, Item, Key, Limits, Reading, Stats};

/// An entry is evicted if it has not been read for this long, because every refresh counts as a read of the secret.
const IDLE_TTL: Duration = Duration::from_hours(24);
/// An estimate of the memory that an entry uses besides its key and its item.
const ENTRY_OVERHEAD_BYTES: usize = 1_024;

/// The moment at which a fetch started.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    clock: u64,
    sent: Moment,
}

/// What the watch knows about a secret.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Coverage {
    /// The secret waits to be included in the next watch.
    Queued,
    /// A watch is sending its initial state, and has not reported the secret yet.
    Syncing {
        was_watched: bool,
    },
    Watched,
    /// The watch does not report the secret, for example because the agent may read only an older version.
    Unwatched,
}

/// The entries of one secret.
struct Group {
    keys: Vec<Key>,
    shard: usize,
    coverage: Coverage,
    /// Whether the watch last reported the current value as unreadable.
    is_refused: bool,
    /// The clock at the last reported change.
    changed: u64,
    /// The clock at the last reported loss of access.
    revoked: u64,
    served: Served,
}

pub(super) struct Store {
    limits: Limits,
    holdings: Holdings,
    entries: HashMap<Key, Entry>,
    groups: HashMap<Arc<str>, Group>,
    /// The number of secrets in each shard.
    shard_sizes: Vec<usize>,
    /// The shards whose watches must be opened again.
    queued_shards: BTreeSet<usize>,
    /// The size of all entries. It overestimates until the next eviction pass, because dropped items are not deducted.
    bytes: usize,
    clock: u64,
    /// The clock at the last loss of access that no group records.
    revoked: u64,
}

impl Store {
    pub(super) fn new(limits: Limits, holdings: Holdings) -> Self {
        Self {
            limits,
            holdings,
            entries: HashMap::new(),
            groups: HashMap::new(),
            shard_sizes: vec![0; limits.max_entries / limits::WATCHED_IDS + 1],
            queued_shards: BTreeSet::new(),
            bytes: 0,
            clock: 0,
            revoked: 0,
        }
    }

    pub(super) const fn shard_count(&self) -> usize {
        self.shard_sizes.len()
    }

    pub(super) fn take_queued_shards(&mut self) -> BTreeSet<usize> {
        std::mem::take(&mut self.queued_shards)
    }

    /// Returns the item if it can be served without waiting for a fetch.
    pub(super) fn lookup(&mut self, key: &Key, now: Instant) -> Option<Reading> {
        let entry = self.entries.get_mut(key)?;
        entry.last_used = now;
        entry.reading(now, &self.limits).filter(|reading| !reading.is_stale || entry.is_failing())
    }

    /// Returns the response to give if the cluster is unavailable.
    pub(super) fn fallback(&self, key: &Key, now: Instant) -> Option<Result<Reading, Failure>> {
        let entry = self.entries.get(key)?;
        entry.reading(now, &self.limits).map(Ok).or_else(|| entry.denial().cloned().map(Err))
    }

    pub(super) fn is_due(&self, key: &Key, now: Instant) -> bool {
        self.entries.get(key).is_some_and(|entry| entry.is_due(now))
    }

    /// Returns whether it is known that no watch covers the key's secret.
    pub(super) fn is_unwatched(&self, key: &Key) -> bool {
        let group = self.entries.get(key).and_then(|entry| self.groups.get(&entry.arn));
        group.is_some_and(|group| group.coverage == Coverage::Unwatched)
    }

    pub(super) fn record_served(&mut self, secret: &Secret) {
        if let Some(group) = self.groups.get_mut(secret.arn.as_str()) {
            group.served.on_served(&secret.arn, &secret.version_id);
        }
    }

    /// Removes idle entries and expired items, and returns the keys that are due for a fetch.
    pub(super) fn maintain(&mut self, now: Instant) -> Vec<Key> {
        let limits = self.limits;
        self.entries.values_mut().for_each(|entry| entry.expire(now, &limits));
        for key in self.keys_where(|entry| now.duration_since(entry.last_used) >= IDLE_TTL) {
            self.remove(&key);
        }
        self.keys_where(|entry| entry.is_due(now))
    }

    pub(super) fn stats(&self, now: Instant) -> Stats {
        let readings = self.entries.values().filter_map(|entry| entry.reading(now, &self.limits));
        let stale_entries = readings.filter(|reading| reading.is_stale).count();
        let denied_entries = self.entries.values().filter(|entry| entry.denial().is_some()).count();
        Stats { entries: self.entries.len(), stale_entries, denied_entries, bytes: self.measure() }
    }

    fn keys_where(&self, holds: impl Fn(&Entry) -> bool) -> Vec<Key> {
        self.entries.iter().filter(|(_, entry)| holds(entry)).map(|(key, _)| key.clone()).collect()
    }
}

/// Fetches.
impl Store {
    pub(super) fn ticket(&self, now: Instant) -> Ticket {
        Ticket { clock: self.clock, sent: Moment::new(now) }
    }

    /// Stores a response. Returns `None` if it was discarded, and a stale reading if it may already be outdated.
    pub(super) fn insert(&mut self, key: &Key, ticket: Ticket, item: Item, now: Instant) -> Option<Reading> {
        let (changed, revoked) = self.groups.get(item.arn()).map_or((0, 0), |group| (group.changed, group.revoked));
        if revoked.max(self.revoked) > ticket.clock {
            return None;
        }
        let item = Arc::new(item);
        let is_stale = changed > ticket.clock;
        let arn = self.attach(key, item.arn());
        let is_current = |secret: &&Secret| !is_stale && secret.version_stages.iter().any(|label| label == CURRENT);
        if let Some((secret, group)) = item.secret().filter(is_current).zip(self.groups.get_mut(&arn)) {
            group.served.on_current(&arn, &secret.version_id);
        }
        let last_used = self.entries.get(key).map_or(now, |old| old.last_used);
        let mut entry = Entry::new(item.clone(), arn, ticket.sent, last_used, &self.limits);
        if is_stale {
            entry.invalidate(now);
        }
        self.bytes += weight(key, &entry);
        if let Some(old) = self.entries.insert(key.clone(), entry) {
            self.bytes -= weight(key, &old);
        }
        self.evict();
        Some(Reading { item, age: ticket.sent.age(now), is_stale })
    }

    pub(super) fn record_failure(&mut self, key: &Key, failure: &Failure, now: Instant) {
        if failure.kind == FailureKind::Unauthenticated {
            return self.deny_all(failure);
        }
        let Some(entry) = self.entries.get_mut(key) else { return };
        if failure.is_transient() {
            return entry.fail(now);
        }
        let arn = entry.arn.clone();
        let had_item = entry.item().is_some();
        entry.deny(failure.clone());
        // The secret could be created during an outage, so its absence is not remembered.
        let is_missing = failure.error.code == ErrorCode::ResourceNotFound;
        if is_missing {
            self.remove(key);
        }
        if !had_item {
            return;
        }
        // The refusal may also apply to the secret's other entries, so an outage must not fall back to them. Versions
        // and stages, however, disappear in normal operation.
        if is_missing && key.selects_version() {
            self.recheck(&arn, now);
        } else {
            self.revoke(&arn, now);
        }
    }

    /// Adds a key to its secret's group, and returns the group's ARN.
    fn attach(&mut self, key: &Key, arn: &str) -> Arc<str> {
        if self.entries.get(key).is_some_and(|old| *old.arn != *arn) {
            self.remove(key);
        }
        if !self.groups.contains_key(arn) && self.groups.len() >= self.shard_count() * limits::WATCHED_IDS {
            let empty = self.groups.iter().find(|(_, group)| group.keys.is_empty());
            if let Some(empty) = empty.map(|(arn, _)| arn.clone()) {
                self.remove_group(&empty);
            }
        }
        let arn = self.groups.get_key_value(arn).map_or_else(|| arn.into(), |(arn, _)| Arc::clone(arn));
        let group = self.groups.entry(arn.clone()).or_insert_with(|| {
            let shard = self.shard_sizes.iter().position(|size| *size < limits::WATCHED_IDS).unwrap_or_default();
            self.shard_sizes[shard] += 1;
            let served = Served::new(self.holdings.holder());
            Group {
                keys: Vec::new(),
                shard,
                coverage: Coverage::Queued,
                is_refused: false,
                changed: 0,
                revoked: 0,
                served,
            }
        });
        match self.entries.get(key) {
            None => {
                // Only the start of a watch shows whether this read, which was marked `watching`, is covered.
                if group.keys.is_empty() && group.coverage == Coverage::Unwatched {
                    group.coverage = Coverage::Queued;
                }
                group.keys.push(key.clone());
            }
            // Access is back, but the watch has not noticed, so it might not notice another loss either.
            Some(old) if old.denial().is_some() && !group.is_confirmable() => group.coverage = Coverage::Queued,
            Some(_) => {}
        }
        if group.coverage == Coverage::Queued {
            self.queued_shards.insert(group.shard);
        }
        arn
    }

    fn remove(&mut self, key: &Key) {
        let Some(entry) = self.entries.remove(key) else { return };
        self.bytes -= weight(key, &entry);
        let Some(group) = self.groups.get_mut(&entry.arn) else { return };
        group.keys.retain(|other| other != key);
        self.remove_group_if_unused(&entry.arn);
    }

    fn remove_group_if_unused(&mut self, arn: &str) {
        let is_reported = |group: &Group| group.served.is_in_use() && group.coverage != Coverage::Unwatched;
        if self.groups.get(arn).is_some_and(|group| group.keys.is_empty() && !is_reported(group)) {
            self.remove_group(arn);
        }
    }

    fn remove_group(&mut self, arn: &str) {
        let Some(group) = self.groups.remove(arn) else { return };
        self.shard_sizes[group.shard] -= 1;
        self.revoked = self.revoked.max(group.revoked);
        // The cluster lists the agent as a consumer of every secret that a watch names.
        self.queued_shards.insert(group.shard);
    }

    /// Evicts the least recently used entries until the cache is within its limits.
    fn evict(&mut self) {
        if self.bytes > self.limits.max_bytes {
            self.bytes = self.measure();
        }
        while self.entries.len() > self.limits.max_entries || self.bytes > self.limits.max_bytes {
            let Some((oldest, _)) = self.entries.iter().min_by_key(|(_, entry)| entry.last_used) else { return };
            self.remove(&oldest.clone());
        }
    }

    fn measure(&self) -> usize {
        self.entries.iter().map(|(key, entry)| weight(key, entry)).sum()
    }
}

/// Watch events.
impl Store {
    /// Prepares for a watch's initial state, and returns the ARNs to watch.
    pub(super) fn begin_sync(&mut self, shard: usize) -> Vec<Arc<str>> {
        for group in self.groups.values_mut().filter(|group| group.shard == shard) {
            if group.coverage == Coverage::Queued {
                group.coverage = Coverage::Syncing { was_watched: false };
            }
        }
        self.reset(shard);
        self.arns_where(shard, |_| true)
    }

    /// Prepares for the open watch to send its full state again.
    pub(super) fn reset(&mut self, shard: usize) {
        for group in self.groups.values_mut().filter(|group| group.shard == shard) {
            if group.coverage == Coverage::Watched {
                group.coverage = Coverage::Syncing { was_watched: true };
            }
        }
    }

    pub(super) fn changed(&mut self, shard: usize, reported: &WatchedSecret, now: Instant) {
        let group = self.groups.get_mut(reported.secret.arn.as_str());
        let Some(group) = group.filter(|group| group.shard == shard) else { return };
        self.clock += 1;
        let was_refused = std::mem::replace(&mut group.is_refused, reported.is_refused);
        group.coverage = Coverage::Watched;
        group.changed = self.clock;
        if reported.is_refused {
            group.revoked = self.clock;
        }
        for key in &group.keys {
            let Some(entry) = self.entries.get_mut(key) else { continue };
            // A policy may allow a specific version although it denies the request that the watch authorizes.
            if reported.is_refused && key.is_value() && (!was_refused || key.is_authorized_by_watch()) {
                entry.revoke(now);
            } else if !entry.item().is_some_and(|item| item.agrees_with(reported)) {
                entry.invalidate(now);
            }
        }
        group.served.on_current(&reported.secret.arn, &reported.current_version_id);
        self.remove_group_if_unused(&reported.secret.arn);
    }

    /// Handles a secret that was deleted or is no longer visible.
    pub(super) fn gone(&mut self, shard: usize, arn: &str, now: Instant) {
        // A resumed watch repeats this event for the secrets that it has never reported.
        let is_news = |group: &&mut Group| group.shard == shard && group.coverage != Coverage::Unwatched;
        let Some(group) = self.groups.get_mut(arn).filter(is_news) else { return };
        group.coverage = Coverage::Unwatched;
        self.revoke(arn, now);
        self.remove_group_if_unused(arn);
    }

    /// Drops each of a secret's items, including those in flight, and requires a fetch.
    fn revoke(&mut self, arn: &str, now: Instant) {
        let Some(group) = self.groups.get_mut(arn) else { return };
        self.clock += 1;
        group.revoked = self.clock;
        for key in &group.keys {
            if let Some(entry) = self.entries.get_mut(key) {
                entry.revoke(now);
            }
        }
    }

    /// Handles the end of a watch's initial state.
    pub(super) fn synced(&mut self, shard: usize, now: Instant) {
        for arn in self.arns_where(shard, |coverage| coverage == Coverage::Syncing { was_watched: true }) {
            self.gone(shard, &arn, now);
        }
        // Either the agent may not watch these, or it lost access just after reading them. A fetch shows which.
        self.unwatch(shard, |coverage| coverage == Coverage::Syncing { was_watched: false }, now);
        self.confirm(shard, now);
    }

    /// Records that a watch has missed no change.
    pub(super) fn confirm(&mut self, shard: usize, now: Instant) {
        let groups = self.groups.values().filter(|group| group.shard == shard && group.is_confirmable());
        for key in groups.flat_map(|group| &group.keys).filter(|key| key.is_authorized_by_watch()) {
            if let Some(entry) = self.entries.get_mut(key) {
                entry.confirm(now);
            }
        }
    }

    /// Handles a watch that no node serves for now. It resumes by itself.
    pub(super) fn interrupted(&mut self, shard: usize, failure: &Failure, now: Instant) {
        if !failure.is_transient() {
            return self.deny_all(failure);
        }
        for key in self.groups.values().filter(|group| group.shard == shard).flat_map(|group| &group.keys) {
            if let Some(entry) = self.entries.get_mut(key) {
                entry.fail(now);
            }
        }
    }

    /// Handles a watch that the cluster has rejected.
    pub(super) fn rejected(&mut self, shard: usize, failure: &Failure, now: Instant) {
        // Watching by ARN needs no permission, so AccessDenied means that the agent cannot assume its role.
        if failure.error.code == ErrorCode::AccessDenied {
            self.deny_all(failure);
        }
        self.unwatch(shard, |coverage| coverage != Coverage::Unwatched, now);
    }

    fn unwatch(&mut self, shard: usize, selects: impl Fn(Coverage) -> bool, now: Instant) {
        for arn in self.arns_where(shard, selects) {
            self.recheck(&arn, now);
            if let Some(group) = self.groups.get_mut(&arn) {
                group.coverage = Coverage::Unwatched;
            }
        }
    }

    /// Requires a fetch of each of a secret's items.
    fn recheck(&mut self, arn: &str, now: Instant) {
        let Some(group) = self.groups.get_mut(arn) else { return };
        self.clock += 1;
        group.changed = self.clock;
        for key in &group.keys {
            if let Some(entry) = self.entries.get_mut(key).filter(|entry| entry.item().is_some()) {
                entry.invalidate(now);
            }
        }
    }

    pub(super) fn deny_all(&mut self, failure: &Failure) {
        self.clock += 1;
        self.revoked = self.clock;
        self.entries.values_mut().for_each(|entry| entry.deny(failure.clone()));
    }

    fn arns_where(&self, shard: usize, selects: impl Fn(Coverage) -> bool) -> Vec<Arc<str>> {
        let groups = self.groups.iter().filter(|(_, group)| group.shard == shard && selects(group.coverage));
        groups.map(|(arn, _)| arn.clone()).collect()
    }
}

impl Group {
    /// Returns whether the watch vouches for both the current value and the permission to read it.
    fn is_confirmable(&self) -> bool {
        self.coverage == Coverage::Watched && !self.is_refused
    }
}

/// The key is stored in the entry map and in its group.
fn weight(key: &Key, entry: &Entry) -> usize {
    ENTRY_OVERHEAD_BYTES + 2 * key.bytes() + entry.item().map_or(0, |item| item.bytes())
}
