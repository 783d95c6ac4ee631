//! Tables of state records, which are stored individually.
//!
//! A [`Stored`] type defines its key and checks its own invariants. The `records!` list assigns its kind and its field
//! in the state. Snapshots, diffs between states, loading and invariant checks are all derived from these two
//! definitions.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use crate::cluster::level::Level;
use crate::invariants::BrokenInvariant;
use crate::state::State;
use crate::store::diff::Change;
use crate::store::record::{Record, RecordKey, RecordKind};

/// A boxed iterator, typically over records or changes of one kind.
pub(crate) type BoxedIter<'a, T> = Box<dyn Iterator<Item = T> + Send + 'a>;

/// The result of checking a record. The error completes a sentence whose subject is the record.
pub(crate) type Check = Result<(), &'static str>;

/// Fails with `reason` unless `holds` is true.
pub(crate) const fn ensure(holds: bool, reason: &'static str) -> Check {
    if holds { Ok(()) } else { Err(reason) }
}

/// Implemented by the `records!` macro for every type that it lists.
pub(crate) trait HasRecordKind: Sized {
    const KIND: RecordKind;

    fn record(this: &Arc<Self>) -> Record;
}

/// A type that is stored as state records.
pub(crate) trait Stored: HasRecordKind + Clone + Eq + fmt::Debug + Send + Sync + 'static {
    /// The record's key in its table, or `()` for a singleton.
    type Key: Ord + Clone + fmt::Debug + Send + Sync + 'static;

    /// Whether key order matches record number order. If not, the records must be sorted whenever the whole table is
    /// written.
    const IN_ORDER: bool = false;

    fn key(&self) -> Self::Key;

    /// Returns the number that identifies the record on disk, or 0 for a singleton.
    fn number(&self) -> u64 {
        0
    }

    /// Returns the level that the record requires. A revert below it is refused while the record exists.
    ///
    /// Some records from levels up to 7 return the first level although they are newer, because the reverts of
    /// their time discarded them. Those levels are frozen.
    fn level(&self) -> Level;

    fn check(&self, _state: &State) -> Check {
        Ok(())
    }
}

/// A container for all records of one kind.
pub(crate) trait Rows<R> {
    /// Returns all records, ordered by record number.
    fn records(&self) -> BoxedIter<'static, (RecordKey, Record)>;

    /// Returns the changes that turn `earlier` into `self`.
    fn changes_since<'a>(&'a self, earlier: &'a Self) -> BoxedIter<'a, Change>;

    /// Returns the keys of the records that require a level above `level`.
    fn above(&self, level: Level) -> Vec<RecordKey>;

    /// Inserts a persisted record. Returns `false` if its key was already in use.
    fn load(&mut self, record: Arc<R>) -> bool;

    fn check(&self, state: &State) -> Result<(), BrokenInvariant>;
}

/// A persistent map holding one record type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Table<R: Stored>(OrdMap<R::Key, Arc<R>>);

impl<R: Stored> Table<R> {
    /// Inserts a record and returns the one it replaces, if any.
    pub(crate) fn put(&mut self, record: impl Into<Arc<R>>) -> Option<Arc<R>> {
        let record = record.into();
        self.0.insert(record.key(), record)
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<Arc<R>>
    where
        R::Key: Borrow<Q>,
    {
        self.0.remove(key)
    }

    /// Removes the records that `keep` rejects.
    pub(crate) fn retain(&mut self, keep: impl Fn(&R) -> bool) {
        let removed: Vec<R::Key> = self.0.values().filter(|record| !keep(record)).map(|record| record.key()).collect();
        for key in &removed {
            self.0.remove(key);
        }
    }
}

impl<R: Stored> Default for Table<R> {
    fn default() -> Self {
        Self(OrdMap::new())
    }
}

/// Gives read-only access to the map. Inserts go through [`Table::put`], so that each record is stored under its own
/// key.
impl<R: Stored> Deref for Table<R> {
    type Target = OrdMap<R::Key, Arc<R>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<R: Stored> Rows<R> for Table<R> {
    fn records(&self) -> BoxedIter<'static, (RecordKey, Record)> {
        if R::IN_ORDER {
            return Box::new(self.0.clone().into_iter().map(|(_, record)| keyed_record(&record)));
        }
        sorted(self.values().map(keyed_record).collect())
    }

    fn changes_since<'a>(&'a self, earlier: &'a Self) -> BoxedIter<'a, Change> {
        changes(Box::new(earlier.diff(self).map(|item| match item {
            DiffItem::Add(_, new) => (None, Some(keyed_record(new))),
            DiffItem::Update { old: (_, old), new: (_, new) } => (Some(key_of(old)), Some(keyed_record(new))),
            DiffItem::Remove(_, old) => (Some(key_of(old)), None),
        })))
    }

    fn above(&self, level: Level) -> Vec<RecordKey> {
        self.values().filter(|record| record.level() > level).map(key_of).collect()
    }

    fn load(&mut self, record: Arc<R>) -> bool {
        self.put(record).is_none()
    }

    fn check(&self, state: &State) -> Result<(), BrokenInvariant> {
        self.values().try_for_each(|record| check(record, state))
    }
}

/// A singleton record.
impl<R: Stored> Rows<R> for Option<Arc<R>> {
    fn records(&self) -> BoxedIter<'static, (RecordKey, Record)> {
        Box::new(self.as_ref().map(keyed_record).into_iter())
    }

    fn changes_since<'a>(&'a self, earlier: &'a Self) -> BoxedIter<'a, Change> {
        let step = (self != earlier).then(|| (earlier.as_ref().map(key_of), self.as_ref().map(keyed_record)));
        changes(Box::new(step.into_iter()))
    }

    fn above(&self, level: Level) -> Vec<RecordKey> {
        self.iter().filter(|record| record.level() > level).map(key_of).collect()
    }

    fn load(&mut self, record: Arc<R>) -> bool {
        self.replace(record).is_none()
    }

    fn check(&self, state: &State) -> Result<(), BrokenInvariant> {
        self.iter().try_for_each(|record| check(record, state))
    }
}

fn key_of<R: Stored>(record: &Arc<R>) -> RecordKey {
    RecordKey::numbered(R::KIND, record.number())
}

fn keyed_record<R: Stored>(record: &Arc<R>) -> (RecordKey, Record) {
    (key_of(record), R::record(record))
}

fn check<R: Stored>(record: &Arc<R>, state: &State) -> Result<(), BrokenInvariant> {
    record.check(state).map_err(|why| BrokenInvariant { key: key_of(record), why })
}

fn sorted(mut records: Vec<(RecordKey, Record)>) -> BoxedIter<'static, (RecordKey, Record)> {
    records.sort_unstable_by_key(|(key, _)| *key);
    Box::new(records.into_iter())
}

/// The old and new record under one table key. Their record numbers may differ.
type RowDiff = (Option<RecordKey>, Option<(RecordKey, Record)>);

/// Converts each difference into one change, or into a removal and an addition if the record number changed.
fn changes(steps: BoxedIter<'_, RowDiff>) -> BoxedIter<'_, Change> {
    Box::new(steps.flat_map(|(old, new)| {
        let is_same = old.is_some() && old == new.as_ref().map(|(key, _)| *key);
        let gone = old.filter(|_| !is_same).map(Change::Remove);
        let put = new.map(|(key, record)| if is_same { Change::Update(key, record) } else { Change::Add(key, record) });
        gone.into_iter().chain(put)
    }))
}
