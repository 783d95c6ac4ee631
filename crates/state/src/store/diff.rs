//! Differences between the records of two states, which an incremental checkpoint writes.

use std::cmp::Ordering;
use std::iter;
use std::sync::Arc;

use imbl::ordmap::DiffItem;

use crate::secrets::secret::{Secret, SecretUid, VersionEntry};
use crate::state::State;
use crate::store::record::{Record, RecordKey, RecordKind};
use crate::store::table::Each;

/// One difference between two states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The record is new.
    Add(RecordKey, Record),
    /// The record was there and is another one now.
    Update(RecordKey, Record),
    /// The record is gone.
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
    /// The changes that turn the records of `earlier` into those of this state, each key at most once, in the same
    /// order on every node.
    ///
    /// Secrets, versions and results of proposals come in the order of their keys, each kind for itself.
    ///
    /// It holds for any two states. The cost is that of the difference when one was made from the other by
    /// `apply`: what they share is skipped by address.
    pub fn changes_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = Change> + Send + use<'a> {
        RecordKind::all().flat_map(move |kind| self.changes_of(earlier, kind))
    }

    fn changes_of<'a>(&'a self, earlier: &'a Self, kind: RecordKind) -> Each<'a, Change> {
        match kind {
            RecordKind::Counters => {
                let counters = Some(self.counters()).filter(|counters| *counters != earlier.counters());
                Box::new(counters.map(Change::update).into_iter())
            }
            // With those of their versions.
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
            // A version that was wrapped anew leaves the rest of its secret as it was.
            let is_same = || Record::secret(old) == Record::secret(new);
            let has_changed = old.last_changed != new.last_changed || !is_same();
            let mut changes: Vec<_> = has_changed.then(|| Change::update(Record::secret(new))).into_iter().collect();
            version_changes(old, new, &mut changes);
            changes
        }
    }
}

/// Merges the versions of two states of one secret, both in the order of their parts.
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
