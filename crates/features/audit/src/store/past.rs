//! Writes a long past into a new trail, much faster than a node could record it. Benchmarks use this to age a cluster.

use std::path::Path;
use std::sync::{Arc, mpsc};
use std::{io, thread};

use key_service::Barrier;
use types::NodeId;

use crate::record::Record;
use crate::store::catalog::Catalog;
use crate::store::files::{Store, append_durably};
use crate::store::replay::ReplayMode;
use crate::store::run::{Head, Run, push_record};

/// The number of records that a busy node archives at a time.
const FILE_RECORDS: u64 = 22_000;
/// The number of records in the log: not quite enough to be archived or summarized.
const LOG_RECORDS: u64 = 18_000;
/// The number of records in a log entry. At a few hundred requests per second, batches are small.
const ENTRY_RECORDS: u64 = 4;
const LOG_SEGMENT_BYTES: u64 = 8 << 20;

/// A source of records in chronological order.
pub trait Past {
    fn next_record(&mut self) -> &Record;
}

/// Creates a trail in `dir` whose only chain holds `records` records of `past`. Returns the number and the size of
/// the archived records. Blocks.
pub fn write_past(
    dir: &Path,
    node: NodeId,
    cluster: Arc<Barrier>,
    records: u64,
    past: &mut dyn Past,
) -> io::Result<(u64, u64)> {
    let catalog = Catalog::default();
    let (store, _) = Store::open(dir, node, cluster, LOG_SEGMENT_BYTES, &catalog, ReplayMode::Full)?;
    let mut chain = Chain { node, past, head: None, frames: Vec::new() };
    let logged = records.min(LOG_RECORDS);
    thread::scope(|scope| {
        let (sender, files) = mpsc::sync_channel::<Vec<Run>>(2);
        let archiver = scope.spawn(|| files.into_iter().try_for_each(|runs| store.archive_runs(&catalog, runs)));
        // Sending fails only if the archiver has, and its error is returned below.
        let _sent = batches(records - logged, FILE_RECORDS).try_for_each(|count| sender.send(chain.extend(count)));
        drop(sender);
        archiver.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    let runs = batches(logged, ENTRY_RECORDS).flat_map(|count| chain.extend(count));
    let entries = (store.next()..).zip(runs).map(|(index, run)| run.entry(&store.terms.barrier, index));
    append_durably(&store.log, entries.collect())?;
    Ok((records - logged, store.archive.bytes()))
}

/// Splits `total` into counts of at most `size`.
fn batches(total: u64, size: u64) -> impl Iterator<Item = u64> {
    (0..total.div_ceil(size)).map(move |batch| size.min(total - batch * size))
}

struct Chain<'a> {
    node: NodeId,
    past: &'a mut dyn Past,
    head: Option<Head>,
    frames: Vec<u8>,
}

impl Chain<'_> {
    fn extend(&mut self, count: u64) -> Vec<Run> {
        self.frames.clear();
        for _ in 0..count {
            let record = self.past.next_record();
            self.head.get_or_insert_with(|| Head::new_chain(record.time, None));
            push_record(&mut self.frames, record);
        }
        let Some(head) = self.head else { return Vec::new() };
        let runs = Run::from_frames(self.node, head, &self.frames);
        self.head = Some(runs.last().map_or(head, |(_, after)| *after));
        runs.into_iter().map(|(run, _)| run).collect()
    }
}
