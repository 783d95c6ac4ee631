//! Tables of records: what the state keeps one by one, and a checkpoint writes one by one.
//!
//! A type that is [`Stored`] names the key of its records and checks its invariants. The list in `record.rs` names its
//! kind and its place in the state. The rest follows from these two: the records of a snapshot, the changes between two
//! states, loading and the invariants.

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

/// Records or changes of one kind, one after the other.
pub(crate) type Each<'a, T> = Box<dyn Iterator<Item = T> + Send + 'a>;

/// The result of a check of a record: what is wrong, as the end of a sentence that begins with the record.
pub(crate) type Check = Result<(), &'static str>;

/// Fails with `why` unless a condition holds.
pub(crate) const fn ensure(holds: bool, why: &'static str) -> Check {
    if holds { Ok(()) } else { Err(why) }
}

/// A type of the list in `record.rs`, which writes this implementation.
pub(crate) trait Listed: Sized {
    const KIND: RecordKind;

    fn record(this: &Arc<Self>) -> Record;
}

/// A type whose values are records.
pub(crate) trait Stored: Listed + Clone + Eq + fmt::Debug + Send + Sync + 'static {
    /// The key of a record in its table; `()` for a kind of which there is one at most.
    type Key: Ord + Clone + fmt::Debug + Send + Sync + 'static;

    /// True if keys are in the order of the numbers. Otherwise each writing of all records sorts them.
    const IN_ORDER: bool = false;

    /// The record's key.
    fn key(&self) -> Self::Key;

    /// The number that names the record on disk; 0 for a kind of which there is one at most.
    fn number(&self) -> u64 {
        0
    }

    /// The lowest level at which the state may have the record. A type or a member that came with a later level says so
    /// here.
    fn level(&self) -> Level {
        Level::FIRST
    }

    /// Checks the invariants of the record.
    fn check(&self, _state: &State) -> Check {
        Ok(())
    }
}

/// The place of all records of a kind in the state.
pub(crate) trait Rows<R> {
    /// All records in the order of their numbers.
    fn records(&self) -> Each<'static, (RecordKey, Record)>;

    /// The changes that lead from the records of `earlier` to these.
    fn changes_since<'a>(&'a self, earlier: &'a Self) -> Each<'a, Change>;

    /// The keys of the records that need a higher level.
    fn above(&self, level: Level) -> Vec<RecordKey>;

    /// Adds a record that was stored; false if its key is taken.
    fn load(&mut self, record: Arc<R>) -> bool;

    /// Checks all records.
    fn check(&self, state: &State) -> Result<(), BrokenInvariant>;
}

/// Records of a kind by their keys, in a persistent map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Table<R: Stored>(OrdMap<R::Key, Arc<R>>);

impl<R: Stored> Table<R> {
    /// Adds a record, or puts it in the place of the one with the same key, which is returned.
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
}

impl<R: Stored> Default for Table<R> {
    fn default() -> Self {
        Self(OrdMap::new())
    }
}

/// Reads go to the map; writes only through [`Table::put`], so that each record stands under its own key.
impl<R: Stored> Deref for Table<R> {
    type Target = OrdMap<R::Key, Arc<R>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<R: Stored> Rows<R> for Table<R> {
    fn records(&self) -> Each<'static, (RecordKey, Record)> {
        if R::IN_ORDER {
            return Box::new(self.0.clone().into_iter().map(|(_, record)| named(&record)));
        }
        sorted(self.values().map(named).collect())
    }

    fn changes_since<'a>(&'a self, earlier: &'a Self) -> Each<'a, Change> {
        changes(Box::new(earlier.diff(self).map(|item| match item {
            DiffItem::Add(_, new) => (None, Some(named(new))),
            DiffItem::Update { old: (_, old), new: (_, new) } => (Some(key_of(old)), Some(named(new))),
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

/// The only record of its kind, if it is there.
impl<R: Stored> Rows<R> for Option<Arc<R>> {
    fn records(&self) -> Each<'static, (RecordKey, Record)> {
        Box::new(self.as_ref().map(named).into_iter())
    }

    fn changes_since<'a>(&'a self, earlier: &'a Self) -> Each<'a, Change> {
        let step = (self != earlier).then(|| (earlier.as_ref().map(key_of), self.as_ref().map(named)));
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

fn named<R: Stored>(record: &Arc<R>) -> (RecordKey, Record) {
    (key_of(record), R::record(record))
}

fn check<R: Stored>(record: &Arc<R>, state: &State) -> Result<(), BrokenInvariant> {
    record.check(state).map_err(|why| BrokenInvariant { key: key_of(record), why })
}

fn sorted(mut records: Vec<(RecordKey, Record)>) -> Each<'static, (RecordKey, Record)> {
    records.sort_unstable_by_key(|(key, _)| *key);
    Box::new(records.into_iter())
}

/// The old record and the new one under the same key of a table. The new one may have another number.
type Step = (Option<RecordKey>, Option<(RecordKey, Record)>);

/// Turns each step into its changes: one, or a removal and an addition if the number has changed.
fn changes(steps: Each<'_, Step>) -> Each<'_, Change> {
    Box::new(steps.flat_map(|(old, new)| {
        let is_same = old.is_some() && old == new.as_ref().map(|(key, _)| *key);
        let gone = old.filter(|_| !is_same).map(Change::Remove);
        let put = new.map(|(key, record)| if is_same { Change::Update(key, record) } else { Change::Add(key, record) });
        gone.into_iter().chain(put)
    }))
}
