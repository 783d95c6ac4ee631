//! An in-memory audit trail for tests.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use types::NodeId;

use crate::query::{LocatedRecord, Page, RecordPosition, Search};
use crate::record::Record;
use crate::trail::{Trail, TrailFuture};
use crate::unavailable::Unavailable;
use crate::write::ticket::Ticket;

/// Maximum number of records. The oldest are dropped first.
const MAX_RECORDS: usize = 4_096;

/// A trail that is not persisted.
#[derive(Debug, Default)]
pub struct MemoryTrail {
    records: Mutex<VecDeque<LocatedRecord>>,
}

impl MemoryTrail {
    /// Returns all records, oldest first.
    pub fn records(&self) -> Vec<LocatedRecord> {
        self.records.lock().iter().cloned().collect()
    }
}

impl Trail for MemoryTrail {
    fn add(&self, record: Record) -> Ticket {
        let mut records = self.records.lock();
        let sequence = records.back().map_or(0, |last| last.position.sequence) + 1;
        let event_id = format!("00000000-0000-4000-8000-{sequence:012x}");
        if records.len() == MAX_RECORDS {
            records.pop_front();
        }
        records.push_back(LocatedRecord {
            position: RecordPosition { time: record.time, node: 1, sequence },
            event_id,
            record,
        });
        Ticket::completed(Ok(()))
    }

    fn last_sequences(&self) -> BTreeMap<NodeId, u64> {
        self.records().last().map(|last| (NodeId(last.position.node), last.position.sequence)).into_iter().collect()
    }

    fn each_after(
        &self,
        _: NodeId,
        after: u64,
        to: &mut dyn FnMut(&LocatedRecord) -> bool,
    ) -> Result<u64, Unavailable> {
        let mut last = after;
        self.records().iter().filter(|located| located.position.sequence > after).all(|located| {
            last = located.position.sequence;
            to(located)
        });
        Ok(last)
    }

    fn find<'a>(&'a self, search: &'a Search) -> TrailFuture<'a, Page> {
        let mut found = self.records();
        found.retain(|located| search.matches(located));
        found.sort_by_key(|located| std::cmp::Reverse(located.position));
        let has_more = found.len() > search.limit;
        found.truncate(search.limit);
        let next = found.last().filter(|_| has_more).map(|last| last.position);
        Box::pin(async move { Ok(Page { records: found, next, skipped: Vec::new() }) })
    }
}
