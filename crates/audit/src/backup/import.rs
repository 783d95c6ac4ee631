//! Restores a series: determines which records are missing and writes the first node's trail.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use key_service::Barrier;
use types::{NodeId, Timestamp};

use super::format::{Chunk, FileError};
use crate::record::Record;
use crate::replication::compressed_run::Packed;
use crate::replication::copies::CopiedRun;
use crate::retention::retained::Records;
use crate::store::catalog::{Catalog, Slot};
use crate::store::files::{Archived, Store, append_durably};
use crate::store::replay::ReplayMode;
use crate::store::run::{Head, Run, push_record};
use crate::verify::chain::Anchor;
use crate::verify::gaps::MissingRange;

/// Segment size of the restored log.
const LOG_SEGMENT_BYTES: u64 = 1 << 20;
/// Number of log records that triggers archiving: about one full archive file.
const ARCHIVE_RECORDS: u64 = 100_000;

/// The records that a restore recovers.
#[derive(Debug, Default)]
pub struct Inventory {
    records: u64,
    /// The first and the last sequence number of each node.
    spans: BTreeMap<NodeId, (u64, u64)>,
    holes: Vec<MissingRange>,
    has_skipped: bool,
}

impl Inventory {
    /// Decodes the next chunk and counts its records.
    ///
    /// # Errors
    /// Fails if the chunk is malformed, and leaves the inventory unchanged.
    pub fn add(&mut self, chunk: &Chunk) -> Result<(), FileError> {
        let (runs, retained) = (runs(chunk)?, retained(chunk)?);
        runs.iter().try_for_each(|run| run.unpack().map(drop)).map_err(|_| FileError::Malformed)?;
        self.records += retained.iter().map(|records| records.iter().count() as u64).sum::<u64>();
        for Packed { facts, before, .. } in runs {
            let previous = self.spans.get(&facts.node).map(|(_, last)| *last);
            let may_lack_start = self.has_skipped && !before.begins_chain();
            if previous.map_or(may_lack_start, |last| last < before.sequence) {
                let first = previous.unwrap_or(0) + 1;
                self.holes.push(MissingRange { node: facts.node, first, last: Some(before.sequence) });
            }
            self.spans.entry(facts.node).or_insert((facts.first, 0)).1 = facts.last();
            self.records += facts.count;
        }
        Ok(())
    }

    /// Records that the next segment was skipped.
    pub const fn skip(&mut self) {
        self.has_skipped = true;
    }

    pub const fn records(&self) -> u64 {
        self.records
    }

    /// Returns the lost ranges: holes in a chain, anchored records that are absent, and everything that `members` wrote
    /// after their last copied record. The anchors must be within the retention period.
    pub fn missing(&self, anchors: &[Anchor], members: impl IntoIterator<Item = NodeId>) -> Vec<MissingRange> {
        let span = |node| self.spans.get(&node).copied().unwrap_or_default();
        let mut missing: BTreeSet<MissingRange> = self.holes.iter().copied().collect();
        let rest_of = |node| MissingRange { node, first: span(node).1 + 1, last: None };
        missing.extend(members.into_iter().map(rest_of));
        for &Anchor { node, head, .. } in anchors {
            let (first, last) = span(node);
            if head.sequence < first {
                missing.insert(MissingRange { node, first: 1, last: Some(first - 1) });
            } else if head.sequence > last {
                missing.insert(rest_of(node));
            }
        }
        missing.into_iter().collect()
    }
}

/// Writes the trail of a restored cluster's first node. All methods block.
#[derive(Debug)]
pub struct RestoredTrail {
    node: NodeId,
    store: Store,
    catalog: Catalog,
    unarchived: u64,
}

impl RestoredTrail {
    /// Creates an empty trail in `dir`.
    pub fn create(dir: &Path, node: NodeId, cluster: Arc<Barrier>) -> io::Result<Self> {
        let catalog = Catalog::default();
        let (store, _) = Store::open(dir, node, cluster, LOG_SEGMENT_BYTES, &catalog, ReplayMode::Full)?;
        Ok(Self { node, store, catalog, unarchived: 0 })
    }

    /// Adds the records of the next chunk.
    ///
    /// # Errors
    /// Fails if the chunk is malformed or contains records of this node, or if a write fails.
    pub fn add(&mut self, chunk: &Chunk) -> io::Result<()> {
        let runs = runs(chunk).map_err(io::Error::other)?;
        if runs.iter().any(|run| run.facts.node == self.node) {
            return Err(io::Error::other(format!("the backup already contains audit records from node {}", self.node)));
        }
        self.append(runs.into_iter().map(CopiedRun::Packed))?;
        for records in retained(chunk).map_err(io::Error::other)? {
            let mut files = self.store.retained.write();
            files.write(&self.store.terms.barrier, &records)?;
        }
        if self.unarchived >= ARCHIVE_RECORDS { self.archive() } else { Ok(()) }
    }

    /// Starts the node's own chain with `records` and makes everything durable.
    pub fn finish(mut self, records: &[Record], now: Timestamp) -> io::Result<()> {
        self.archive()?;
        let mut frames = Vec::new();
        records.iter().for_each(|record| push_record(&mut frames, record));
        let runs = Run::from_frames(self.node, Head::new_chain(now, None), &frames);
        self.append(runs.into_iter().map(|(run, after)| CopiedRun::Run(run, after)))
    }

    fn append(&mut self, runs: impl Iterator<Item = CopiedRun>) -> io::Result<()> {
        let mut entries = Vec::new();
        for (index, run) in (self.store.next()..).zip(runs) {
            entries.push(run.entry(&self.store.terms.barrier, index));
            self.catalog.add(Slot::Entry(index), run.facts(), run.after());
            self.unarchived += run.facts().count;
        }
        append_durably(&self.store.log, entries)
    }

    fn archive(&mut self) -> io::Result<()> {
        self.unarchived = 0;
        loop {
            match self.store.archive(self.node, &self.catalog, self.store.next())? {
                Archived::Nothing => return Ok(()),
                Archived::Entries => {}
                Archived::Damaged(_) => return Err(io::Error::other("restored audit records cannot be read back")),
            }
        }
    }
}

fn runs(chunk: &Chunk) -> Result<Vec<Packed>, FileError> {
    let runs = chunk.runs.iter().map(|run| Packed::read(NodeId(run.node), run.first, run.packed.clone()));
    runs.collect::<Result<_, _>>().map_err(|_| FileError::Malformed)
}

fn retained(chunk: &Chunk) -> Result<Vec<Records>, FileError> {
    let bodies = chunk.retained.iter().map(|body| Records::decompress(body));
    bodies.collect::<Result<_, _>>().map_err(|_| FileError::Malformed)
}
