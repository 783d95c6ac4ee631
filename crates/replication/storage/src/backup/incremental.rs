//! Incremental backups, which contain only the records that differ from a full backup.
//!
//! An incremental backup is cumulative: it has all changes since its full backup, not just those since the previous
//! incremental one. A restore therefore needs at most two files, and losing or damaging one incremental backup does not
//! affect later ones.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;

use state::{Change, Record, RecordKey, State};

/// Records that differ from a full backup. `None` marks a deleted record.
pub(super) type Changes = BTreeMap<RecordKey, Option<Record>>;

/// The state captured by a full backup, used as the base for incremental backups. It shares the memory of unchanged
/// records with later states.
#[derive(Clone)]
pub struct FullBackup {
    /// Log index of the state.
    pub index: u64,
    pub state: State,
}

impl FullBackup {
    /// Returns whether `later` can be saved as an incremental backup on top of this one. Both files must decrypt with
    /// the same keys and be readable by the same releases.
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

/// Applies an incremental backup's changes to the records of a full backup and emits the result in key order.
pub(super) struct Merge<F> {
    pub(super) changes: Changes,
    pub(super) each: F,
}

impl<F: FnMut(RecordKey, Record) -> ControlFlow<()>> Merge<F> {
    /// Processes the next record of the full backup.
    pub(super) fn push_base_record(&mut self, key: RecordKey, record: Record) -> ControlFlow<()> {
        self.emit_changes(|changed| changed < key)?;
        // Skip a changed record. The next call emits its new version.
        if self.changes.contains_key(&key) { ControlFlow::Continue(()) } else { (self.each)(key, record) }
    }

    /// Emits the changes that sort after the last record of the full backup.
    pub(super) fn finish(mut self) -> ControlFlow<()> {
        self.emit_changes(|_| true)
    }

    fn emit_changes(&mut self, is_due: impl Fn(RecordKey) -> bool) -> ControlFlow<()> {
        while let Some(first) = self.changes.first_entry().filter(|first| is_due(*first.key())) {
            if let (key, Some(record)) = first.remove_entry() {
                (self.each)(key, record)?;
            }
        }
        ControlFlow::Continue(())
    }
}
