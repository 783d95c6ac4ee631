//! When a secret's versions were current, and when they lost their last label.
//!
//! A version's creation date says neither, because labels can move to any version. The history starts with the first
//! change at level 7. Reverts to level 6 dropped it, and the time before such a revert stays unknown.

use std::sync::Arc;

use types::{StagingLabel, Timestamp, VersionId, limits};

use crate::cluster::level::Level;
use crate::secrets::secret::{Secret, Version};
use crate::state::State;

/// The first level that stores a [`LabelHistory`].
pub(crate) const SINCE: Level = Level(7);
/// How many more moves of AWSCURRENT are kept than the secret has versions.
const EXTRA_MOVES: usize = 100;

/// The times at which a secret's labels have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LabelHistory {
    /// The moves of AWSCURRENT, deletions and restores, oldest first and without gaps. Each version was current until
    /// the next entry, and may have been evicted since. Read it through [`Secret::timeline`].
    pub current: Vec<LabelEvent>,
    /// When versions last lost their only label, sorted by part. Entries older than the minimum retention are dropped.
    pub unlabelled: Vec<LabelEvent>,
}

/// A change to the labels of one version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LabelEvent {
    /// The version's [part](Version::part), [`Self::DELETED`] or [`Self::UNKNOWN`].
    pub part: u64,
    pub at: Timestamp,
}

impl LabelEvent {
    /// Takes the place of the current version while the secret is scheduled for deletion.
    pub const DELETED: u64 = u64::MAX;
    /// Starts a period in which changes were dated by a wrong clock. Release 0.7 takes it for an evicted version.
    pub const UNKNOWN: u64 = u64::MAX - 1;
}

impl Secret {
    /// Returns the time from which the minimum retention of an unlabelled version counts.
    pub(crate) fn unused_since(&self, version: &Version) -> Timestamp {
        let events = self.label_history.as_ref().map_or(&[][..], |history| &history.unlabelled);
        events.binary_search_by_key(&version.part, |event| event.part).map_or(version.created, |at| events[at].at)
    }

    /// Returns the moves of AWSCURRENT, deletions and restores, oldest first.
    pub(super) fn current_events(&self) -> Vec<LabelEvent> {
        match self.label_history.as_deref() {
            Some(history) if !history.current.is_empty() => history.current.clone(),
            _ => LabelHistory::start(self).current,
        }
    }

    /// Returns the secret with its events after `now` moved to `now`, or `None` if it has no such event. They happened
    /// at some time after the last event with a plausible date, so that period becomes unknown.
    pub fn without_future_events(&self, now: Timestamp) -> Option<Self> {
        let mut events = self.current_events();
        let first = events.iter().position(|event| event.at > now)?;
        let since = match events[..first].last() {
            Some(last) => last.at.next(),
            None if self.created > now => Timestamp::ZERO,
            None => self.created,
        };
        events.insert(first, LabelEvent { part: LabelEvent::UNKNOWN, at: since });
        for event in &mut events {
            event.at = event.at.min(now);
        }
        let history = LabelHistory { current: events, ..self.label_history.as_deref().cloned().unwrap_or_default() };
        Some(self.clone().with_details(|details| details.label_history = Some(Arc::new(history))))
    }

    fn part_of(&self, id: &VersionId) -> Option<u64> {
        self.version(id).map(|entry| entry.version.part)
    }

    fn current_part(&self) -> Option<u64> {
        self.part_of(self.version_with_label(&StagingLabel::Current)?)
    }

    /// Returns whether changing the secret to `next` would lose something that its history must keep.
    fn needs_history_for(&self, next: &Self) -> bool {
        // Without a history, only `last_changed` shows since when one of several versions has been current.
        let loses_date = self.label_history.is_none() && self.next_part > 1;
        loses_date || self.labels != next.labels || self.deletion.is_some() != next.deletion.is_some()
    }
}

impl State {
    /// Returns `next` with its differences from the stored secret added to its history.
    pub(crate) fn with_label_history(&self, next: Secret) -> Secret {
        let before =
            self.secrets.get(&next.uid).filter(|before| self.level() >= SINCE && before.needs_history_for(&next));
        let Some(before) = before else { return next };
        let mut history = before.label_history.as_deref().cloned().unwrap_or_else(|| LabelHistory::start(before));
        history.record_current(&next, self.time, self.level());
        history.record_unlabelled(before, &next, self.time);
        next.with_details(|details| details.label_history = Some(Arc::new(history)))
    }

    /// Drops the histories if `level` cannot store them.
    pub(crate) fn downgrade_label_histories(&mut self, level: Level) {
        if level >= SINCE {
            return;
        }
        for secret in self.secrets.clone().values().filter(|secret| secret.label_history.is_some()) {
            self.replace(Secret::clone(secret).with_details(|details| details.label_history = None));
        }
    }
}

impl LabelHistory {
    /// Starts with the earliest time at which the current version is known to have been current.
    fn start(secret: &Secret) -> Self {
        let at = secret.first_value_date().filter(|_| secret.next_part == 1).unwrap_or(secret.last_changed);
        let deletion = secret.deletion.map(|deletion| LabelEvent { part: LabelEvent::DELETED, at: deletion.requested });
        let current = secret.current_part().map(|part| LabelEvent { part, at });
        let current = current.filter(|current| deletion.is_none_or(|deletion| current.at < deletion.at));
        Self { current: current.into_iter().chain(deletion).collect(), unlabelled: Vec::new() }
    }

    fn record_current(&mut self, secret: &Secret, now: Timestamp, level: Level) {
        let last = self.current.last().copied();
        let part = if secret.is_scheduled_for_deletion() { Some(LabelEvent::DELETED) } else { secret.current_part() };
        if part.is_none() {
            // A secret without a value was restored. Its creation date says all that there is to know.
            self.current.clear();
        }
        if let Some(part) = part.filter(|part| last.is_none_or(|last| last.part != *part)) {
            // `last_changed` can be slightly ahead of log time.
            let at = last.map_or(now, |last| last.at.max(now));
            self.current.push(LabelEvent { part, at });
        }
        let is_marker = |part| part == LabelEvent::DELETED || part == LabelEvent::UNKNOWN && level >= Level(8);
        let is_evicted = |part| !is_marker(part) && secret.versions.find_by_part(part).is_none();
        let is_obsolete = |event: &&LabelEvent| secret.versions.find_by_part(event.part).is_none();
        let leading = self.current.iter().take_while(is_obsolete).count();
        let evicted = self.current[..leading].iter().rposition(|event| is_evicted(event.part)).map_or(0, |at| at + 1);
        let excess = self.current.len().saturating_sub(secret.versions.len() + EXTRA_MOVES);
        self.current.drain(..evicted.max(excess));
    }

    fn record_unlabelled(&mut self, before: &Secret, next: &Secret, now: Timestamp) {
        self.unlabelled.retain(|event| now.since(event.at) <= limits::MIN_VERSION_RETENTION);
        let unlabelled = before.labels.iter().filter(|(_, id)| !next.is_labelled(id));
        for part in unlabelled.filter_map(|(_, id)| next.part_of(id)) {
            match self.unlabelled.binary_search_by_key(&part, |event| event.part) {
                Ok(index) => self.unlabelled[index].at = now,
                Err(index) => self.unlabelled.insert(index, LabelEvent { part, at: now }),
            }
        }
    }
}
