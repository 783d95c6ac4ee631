//! Collects the declarations in a trail. Each log entry is read once, and the archive only where its index has one.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::{Mutex, RwLock};
use types::NodeId;

use crate::forks::Fork;
use crate::gaps::declaration::{ACTION_PREFIX, ACTIONS, Declaration, service_record};
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::files::{ReadError, Reader, Store};
use crate::store::index_terms::Kind;
use crate::store::run::{RunSummary, message};

#[derive(Debug, Default)]
pub(crate) struct Declarations {
    /// Held during a scan.
    cursor: Mutex<Cursor>,
    /// Keyed by the author and the sequence number of the record.
    found: RwLock<BTreeMap<(NodeId, u64), Vec<Declaration>>>,
    /// Keyed like `found`.
    forks: RwLock<BTreeMap<(NodeId, u64), Fork>>,
}

#[derive(Debug, Default)]
struct Cursor {
    next_entry: Index,
    next_file: u32,
}

impl Declarations {
    /// Returns the declarations about a chain as of the last scan, oldest first.
    pub(crate) fn about(&self, node: NodeId) -> Vec<Declaration> {
        let mut about: Vec<_> = self.found.read().values().flatten().filter(|it| it.node == node).cloned().collect();
        about.sort_by_key(|declaration| declaration.time);
        about
    }

    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        self.found.read().values().flatten().map(|declaration| declaration.node).collect()
    }

    /// Returns the recoveries and restores as of the last scan, oldest first.
    pub(crate) fn forks(&self) -> Vec<Fork> {
        let mut forks: Vec<_> = self.forks.read().values().cloned().collect();
        forks.sort_by_key(|fork| fork.at);
        forks
    }

    fn add(&self, author: NodeId, sequence: u64, message: &[u8]) {
        let Some(record) = service_record(message) else { return };
        if let Some(fork) = Fork::of_record(author, &record) {
            self.forks.write().insert((author, sequence), fork);
        }
        let declarations = Declaration::of_record(author, &record);
        if !declarations.is_empty() {
            self.found.write().insert((author, sequence), declarations);
        }
    }

    fn read(&self, reader: &mut Reader<'_>, slot: Slot, facts: &RunSummary) -> Result<(), ReadError> {
        match reader.read(slot, facts) {
            Ok(Some(run)) => run.frames().for_each(|(sequence, frame)| self.add(facts.node, sequence, message(frame))),
            Err(error) if !error.is_damage() => return Err(error),
            // Archived and repaired records reappear in a later file.
            Ok(None) | Err(_) => {}
        }
        Ok(())
    }
}

impl Store {
    /// Reads the declarations that were stored since the last call. Blocks on disk I/O.
    pub(crate) fn scan_declarations(&self, catalog: &Catalog) -> Result<(), ReadError> {
        let declarations = &self.declarations;
        let mut cursor = declarations.cursor.lock();
        let mut reader = Reader::new(self);
        // Records move from the log to the archive to the eviction list, so this order cannot miss one.
        for (index, facts) in catalog.entries_from(cursor.next_entry) {
            declarations.read(&mut reader, Slot::Entry(index), &facts)?;
            cursor.next_entry = index + 1;
        }
        let events = [ACTIONS.map(|action| (Kind::EventName, action.trim_start_matches(ACTION_PREFIX).into())).into()];
        while let Some(file) = self.archive.first_from(cursor.next_file) {
            let candidates = self.archive.blocks_with(file, &events);
            for (block, facts) in (0..u64::BITS).zip(self.archive.blocks(file)) {
                if candidates & 1 << block != 0 {
                    declarations.read(&mut reader, Slot::Block { file, block }, &facts)?;
                }
            }
            cursor.next_file = file + 1;
        }
        for saved in self.evictions.declarations() {
            declarations.add(NodeId(saved.node), saved.sequence, &saved.message);
        }
        Ok(())
    }
}
