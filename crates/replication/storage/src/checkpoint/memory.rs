//! An in-memory state store, for testing code that depends on a store.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use state::{RecordKey, State, StateBuilder};

use super::{Damage, LoadedCheckpoint, RetainedData, StateStore, StateStoreError};
use crate::codec::{decode_record, encode_record};
use crate::head::Head;

/// The simulated disk of a [`MemoryStateStore`]. It outlives the store, and clones share their contents.
#[derive(Clone, Debug, Default)]
pub struct MemoryDisk(Arc<Mutex<Contents>>);

#[derive(Debug, Default)]
struct Contents {
    head: Option<Head>,
    records: BTreeMap<RecordKey, Vec<u8>>,
}

/// A state store that keeps encoded records in memory.
#[derive(Debug)]
pub struct MemoryStateStore {
    disk: MemoryDisk,
}

impl MemoryStateStore {
    /// Opens the store on `disk` and loads its checkpoint.
    ///
    /// # Errors
    /// Fails if the records do not form a valid state.
    pub fn open(disk: &MemoryDisk) -> Result<(Self, Option<LoadedCheckpoint>), StateStoreError> {
        let contents = disk.0.lock();
        let loaded = match contents.head.clone() {
            Some(head) => Some(LoadedCheckpoint { head, state: contents.load()? }),
            None => None,
        };
        drop(contents);
        Ok((Self { disk: disk.clone() }, loaded))
    }
}

impl Contents {
    fn load(&self) -> Result<State, Damage> {
        let mut builder = StateBuilder::default();
        for (key, bytes) in &self.records {
            let record = decode_record(*key, bytes).map_err(|source| Damage::DecodeRecord { key: *key, source })?;
            builder.push(*key, record)?;
        }
        Ok(builder.finish()?)
    }
}

impl StateStore for MemoryStateStore {
    fn checkpoint(&self, state: &State, head: Head) -> Result<(), StateStoreError> {
        let records = state.records().map(|(key, record)| (key, encode_record(&record))).collect();
        *self.disk.0.lock() = Contents { head: Some(head), records };
        Ok(())
    }

    /// This store encrypts nothing and keeps only the last checkpoint.
    fn retained_data(&self) -> RetainedData {
        let contents = self.disk.0.lock();
        RetainedData { oldest_term: u32::MAX, from: contents.head.as_ref().map_or(0, |head| head.last.index) }
    }

    fn checkpoint_bytes(&self) -> u64 {
        self.disk.0.lock().records.values().map(|record| record.len() as u64).sum()
    }
}
