//! Record-level diffs between two states, for incremental backups.

use std::cmp::Ordering;
use std::iter;
use std::sync::Arc;

use imbl::ordmap::DiffItem;

use crate::secrets::secret::{Secret, SecretUid, VersionEntry};
use crate::state::State;
use crate::store::record::{Record, RecordKey, RecordKind};
use crate::store::table::BoxedIter;

/// A difference in one record between two states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Add(RecordKey, Record),
    Update(RecordKey, Record),
    Remove(RecordKey),
}

impl Change {
    fn add((key, record): (RecordKey, Record)) -> Self {
        Self::Add(key, record)
    }

    fn update((key, record): (RecordKey, Record)) -> Self {
        Self::Update(key, record)
    }
}

impl State {
    /// Returns the changes that turn the records of `earlier` into those of this state. Each key appears at most once,
    /// and the order is the same on every node.
    ///
    /// Secrets, versions and proposal results are each in key order.
    ///
    /// This works for any two states. If one was derived from the other by `apply`, the cost is proportional to the
    /// difference, because shared data is skipped by pointer comparison.
    pub fn changes_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = Change> + Send + use<'a> {
        RecordKind::all().flat_map(move |kind| self.changes_of(earlier, kind))
    }

    fn changes_of<'a>(&'a self, earlier: &'a Self, kind: RecordKind) -> BoxedIter<'a, Change> {
        match kind {
            RecordKind::Counters => {
                let counters = Some(self.counters()).filter(|counters| *counters != earlier.counters());
                Box::new(counters.map(Change::update).into_iter())
            }
            // Also yields the changes to each secret's versions.
            RecordKind::Secret => Box::new(earlier.secrets.diff(&self.secrets).flat_map(secret_changes)),
            _ => self.row_changes(earlier, kind),
        }
    }
}

fn secret_changes(item: DiffItem<'_, '_, SecretUid, Arc<Secret>>) -> Vec<Change> {
    match item {
        DiffItem::Add(_, new) => {
            let versions = new.versions.iter().map(|entry| Change::add(version_record(new, entry)));
            iter::once(Change::add(Record::secret(new))).chain(versions).collect()
        }
        DiffItem::Remove(_, old) => {
            let secret = RecordKey::numbered(RecordKind::Secret, old.uid.0);
            let versions = old.versions.iter().map(|entry| version_removal(old, entry));
            iter::once(Change::Remove(secret)).chain(versions).collect()
        }
        DiffItem::Update { old: (_, old), new: (_, new) } => {
            // Rewrapping a version leaves the secret's own record unchanged.
            let is_same = || Record::secret(old) == Record::secret(new);
            let has_changed = old.last_changed != new.last_changed || !is_same();
            let mut changes: Vec<_> = has_changed.then(|| Change::update(Record::secret(new))).into_iter().collect();
            version_changes(old, new, &mut changes);
            changes
        }
    }
}

/// Diffs the version lists of a secret before and after a change. Both lists are sorted by part number.
fn version_changes(old: &Secret, new: &Secret, changes: &mut Vec<Change>) {
    let mut olds = old.versions.iter().peekable();
    let mut news = new.versions.iter().peekable();
    loop {
        let order = match (olds.peek(), news.peek()) {
            (None, None) => return,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(old), Some(new)) => old.version.part.cmp(&new.version.part),
        };
        let gone = olds.next_if(|_| order.is_le());
        let kept = news.next_if(|_| order.is_ge());
        match (gone, kept) {
            (Some(gone), None) => changes.push(version_removal(old, gone)),
            (None, Some(kept)) => changes.push(Change::add(version_record(new, kept))),
            (Some(was), Some(is)) if was.version != is.version => {
                changes.push(Change::update(version_record(new, is)));
            }
            _ => {}
        }
    }
}

fn version_record(secret: &Secret, entry: &VersionEntry) -> (RecordKey, Record) {
    Record::version(secret.uid, &entry.version)
}

fn version_removal(secret: &Secret, entry: &VersionEntry) -> Change {
    Change::Remove(RecordKey::of_version(secret.uid, entry.version.part))
}
