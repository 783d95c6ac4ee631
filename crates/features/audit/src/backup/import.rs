//! Restores a series: determines which records are missing and writes the first node's trail.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use key_service::Barrier;
use types::{NodeId, Timestamp};

use super::format::{Chunk, FileError, PackedRun};
use crate::gaps::declaration::MissingRange;
use crate::record::Record;
use crate::replication::copies::rest_of;
use crate::store::catalog::Catalog;
use crate::store::compressed_run::Packed;
use crate::store::files::{Store, append_durably};
use crate::store::replay::ReplayMode;
use crate::store::retained::Records;
use crate::store::run::{Damaged, Head, Run, push_record};
use crate::verify::chain::Anchor;

/// Segment size of the restored log.
const LOG_SEGMENT_BYTES: u64 = 1 << 20;
/// Uncompressed size of the records in one archive file.
const ARCHIVE_BYTES: usize = 48 << 20;

/// A chunk that could not be imported completely.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The import can continue after [`Inventory::skip`].
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Write(#[from] io::Error),
}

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
    /// Decodes the next chunk, counts its records, and adds them to `trail` if there is one.
    pub fn add(&mut self, chunk: &Chunk, mut trail: Option<&mut RestoredTrail>) -> Result<(), ImportError> {
        for packed in &chunk.runs {
            let Some(run) = self.new_records(packed).map_err(|_| FileError::Malformed)? else { continue };
            self.count(&run);
            if let Some(trail) = &mut trail {
                trail.add(run)?;
            }
        }
        for body in &chunk.retained {
            let records = Records::decompress(body).map_err(|_| FileError::Malformed)?;
            self.records += records.iter().count() as u64;
            if let Some(trail) = &trail {
                trail.store.retained.write().write(&trail.store.terms.barrier, &records)?;
            }
        }
        Ok(())
    }

    /// Unpacks a run without the records that were already added. A series repeats inherited records if the cluster
    /// has recovered them from an old disk.
    fn new_records(&self, packed: &PackedRun) -> Result<Option<Run>, Damaged> {
        let node = NodeId(packed.node);
        let run = Packed::read(node, packed.first, packed.packed.clone())?.unpack()?;
        match self.spans.get(&node) {
            Some(&(_, last)) if last >= run.facts.last() => Ok(None),
            Some(&(_, last)) if last >= run.facts.first => {
                let (before, rest) = rest_of(&run, last);
                Run::parse(node, last + 1, Run::bytes_of(before, rest)).map(Some)
            }
            _ => Ok(Some(run)),
        }
    }

    fn count(&mut self, run: &Run) {
        let facts = run.facts;
        let before = run.before();
        let previous = self.spans.get(&facts.node).map(|(_, last)| *last);
        let may_lack_start = self.has_skipped && !before.begins_chain();
        if previous.map_or(may_lack_start, |last| last < before.sequence) {
            let first = previous.unwrap_or(0) + 1;
            self.holes.push(MissingRange { node: facts.node, first, last: Some(before.sequence) });
        }
        self.spans.entry(facts.node).or_insert((facts.first, 0)).1 = facts.last();
        self.records += facts.count;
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
    unarchived: Vec<Run>,
    unarchived_bytes: usize,
}

impl RestoredTrail {
    /// Creates an empty trail in `dir`.
    pub fn create(dir: &Path, node: NodeId, cluster: Arc<Barrier>) -> io::Result<Self> {
        let catalog = Catalog::default();
        let (store, _) = Store::open(dir, node, cluster, LOG_SEGMENT_BYTES, &catalog, ReplayMode::Full)?;
        Ok(Self { node, store, catalog, unarchived: Vec::new(), unarchived_bytes: 0 })
    }

    /// Starts the node's own chain with `records` and makes everything durable.
    pub fn finish(mut self, records: &[Record], now: Timestamp) -> io::Result<()> {
        self.archive()?;
        let mut frames = Vec::new();
        for record in records.iter() {
            push_record(&mut frames, record);
        }
        let runs = Run::from_frames(self.node, Head::new_chain(now, None), &frames);
        let entries =
            (self.store.next()..).zip(runs).map(|(index, (run, _))| run.entry(&self.store.terms.barrier, index));
        append_durably(&self.store.log, entries.collect())
    }

    fn add(&mut self, run: Run) -> io::Result<()> {
        if run.facts.node == self.node {
            return Err(io::Error::other(format!("the backup already contains audit records from node {}", self.node)));
        }
        self.unarchived_bytes += run.bytes().len();
        self.unarchived.push(run);
        if self.unarchived_bytes >= ARCHIVE_BYTES { self.archive() } else { Ok(()) }
    }

    fn archive(&mut self) -> io::Result<()> {
        self.unarchived_bytes = 0;
        self.store.archive_runs(&self.catalog, self.unarchived.drain(..))
    }
}
