//! Increments: backups that have only the records which differ from a full backup.
//!
//! Each increment has all changes since its full backup, and not only those since the increment before. So a state
//! takes two files at most, and a file that is lost or damaged spoils no later increment.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;

use state::{Change, Record, RecordKey, State};

/// Records that differ from a full backup; `None` for one that is gone.
pub(super) type Changes = BTreeMap<RecordKey, Option<Record>>;

/// The state of a full backup, which increments are made against. It shares its memory with later states, as far as
/// they are equal.
#[derive(Clone)]
pub struct FullBackup {
    /// The log index of the state.
    pub index: u64,
    /// The state.
    pub state: State,
}

impl FullBackup {
    /// Tells whether a later state can be saved as an increment. Both files must open with the same keys, and be
    /// readable by the same releases.
    pub fn can_be_followed_by(&self, later: &State) -> bool {
        later.keyring() == self.state.keyring() && later.level() == self.state.level()
    }

    pub(super) fn changes_until(&self, later: &State) -> Changes {
        let entry = |change| match change {
            Change::Add(key, record) | Change::Update(key, record) => (key, Some(record)),
            Change::Remove(key) => (key, None),
        };
        later.changes_since(&self.state).map(entry).collect()
    }
}

impl fmt::Debug for FullBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FullBackup(at {})", self.index)
    }
}

/// Shows the records of a full backup as an increment has changed them, in the order of their keys.
pub(super) struct Merge<F> {
    pub(super) changes: Changes,
    pub(super) each: F,
}

impl<F: FnMut(RecordKey, Record) -> ControlFlow<()>> Merge<F> {
    /// Takes the next record of the full backup.
    pub(super) fn take(&mut self, key: RecordKey, record: Record) -> ControlFlow<()> {
        self.show_changes(|changed| changed < key)?;
        // A changed record is left out here; the next call shows its new form.
        if self.changes.contains_key(&key) { ControlFlow::Continue(()) } else { (self.each)(key, record) }
    }

    /// Shows the changes behind the last record of the full backup.
    pub(super) fn finish(mut self) -> ControlFlow<()> {
        self.show_changes(|_| true)
    }

    fn show_changes(&mut self, is_due: impl Fn(RecordKey) -> bool) -> ControlFlow<()> {
        while let Some(first) = self.changes.first_entry().filter(|first| is_due(*first.key())) {
            if let (key, Some(record)) = first.remove_entry() {
                (self.each)(key, record)?;
            }
        }
        ControlFlow::Continue(())
    }
}
