//! Incremental export: adds a node's new records, and its copies of other nodes' records, to a series.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use prost::Message;
use types::{NodeId, Timestamp};

use super::format::{BackupFile, Chunk, End, Listed, PackedRun, Series};
use crate::replication::copies::{RecordSpan, read_after};
use crate::store::catalog::Catalog;
use crate::store::compressed_run::Packed;
use crate::store::files::{Reader, Store};
use crate::store::retained::{Records, is_damage};
use crate::store::run::{Head, time};

/// Size at which a segment is full.
const SEGMENT_BYTES: usize = 8 << 20;
/// New records stay in the manifest until they reach this size. This bounds the number of segments when backups are
/// frequent.
const TAIL_BYTES: usize = 256 << 10;
/// A series is replaced once its size exceeds this multiple of the trail's capacity, because by then it contains
/// evicted records.
const CAPACITY_FACTOR: u64 = 2;

/// A node's trail at the start of an export.
#[derive(Debug)]
pub struct ExportSource {
    /// A weak reference, because a failed store can be reopened only after it is dropped.
    pub(crate) store: Weak<Store>,
    pub(crate) catalog: Arc<Catalog>,
    /// Records after these chain heads are left for the next export.
    pub(crate) heads: BTreeMap<NodeId, Head>,
    pub(crate) cluster_term: u32,
    pub(crate) days: u32,
    pub(crate) capacity: u64,
    pub(crate) now: Timestamp,
}

/// An export in progress. The series is valid between any two calls, so a failed export can be resumed.
#[derive(Debug)]
pub struct Export {
    source: ExportSource,
    series: Series,
    /// The most recently returned segment, held until it is stored.
    pending: Option<Listed>,
    faults: Vec<String>,
}

impl ExportSource {
    /// Returns whether a series has outgrown the trail, and should be replaced with a new one.
    pub fn is_outgrown_by(&self, series: &Series) -> bool {
        let bytes: u64 = series.content.segments.iter().map(|segment| segment.bytes).sum();
        bytes > self.capacity.saturating_mul(CAPACITY_FACTOR)
    }
}

impl Export {
    /// Starts an export of the records that are missing from `series`.
    pub fn new(source: ExportSource, mut series: Series) -> Self {
        series.renew_keys(source.cluster_term);
        series.content.days = source.days;
        Self { source, series, pending: None, faults: Vec::new() }
    }

    /// Reads records and returns the next segment to store, or `None` if the remaining records belong in the manifest.
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the trail cannot be read. Damaged records are skipped and reported by [`Self::finish`] instead.
    pub fn next_segment(&mut self) -> io::Result<Option<BackupFile>> {
        let store = self.source.store.upgrade().ok_or_else(|| io::Error::other("the audit trail was closed"))?;
        let mut reader = Reader::new(&store);
        while self.series.content.tail.encoded_len() < SEGMENT_BYTES {
            match self.next_node() {
                Some(node) => self.add_run(&mut reader, node)?,
                None if self.series.skipped.is_empty() => break,
                None => self.add_retained(&store)?,
            }
        }
        if self.series.content.tail.encoded_len() < TAIL_BYTES {
            return Ok(None);
        }
        let (listed, file) = self.series.seal_tail();
        self.pending = Some(listed);
        Ok(Some(file))
    }

    /// Records that the last segment is durable in the destination.
    pub fn segment_stored(&mut self) {
        if let Some(listed) = self.pending.take() {
            self.series.content.segments.push(listed);
            self.series.content.tail = Chunk::default();
        }
    }

    /// Returns whether all records have been read.
    pub fn has_read_all(&self) -> bool {
        self.next_node().is_none() && self.series.skipped.is_empty()
    }

    /// Returns the series, and a description of each part of the trail that could not be copied.
    pub fn finish(self) -> (Series, Vec<String>) {
        (self.series, self.faults)
    }

    fn copied(&self, node: NodeId) -> u64 {
        self.series.content.ends.get(&node.0).map_or(0, |end| end.sequence)
    }

    /// Returns the node with the oldest uncopied record, so that segments expire in order.
    fn next_node(&self) -> Option<NodeId> {
        let behind = self.source.heads.iter().filter(|(node, head)| self.copied(**node) < head.sequence);
        let next = behind.filter_map(|(node, _)| self.source.catalog.after(*node, self.copied(*node)));
        next.min_by_key(|(_, facts)| facts.earliest).map(|(_, facts)| facts.node)
    }

    fn add_run(&mut self, reader: &mut Reader<'_>, node: NodeId) -> io::Result<()> {
        let copied = self.copied(node);
        let Some((_, next)) = self.source.catalog.after(node, copied) else { return Ok(()) };
        if next.first > copied + 1 {
            self.series.skipped.push((node.0, copied + 1, next.first - 1));
        }
        let unread = End { sequence: next.last(), hash: Vec::new() };
        if next.latest.plus_days(self.source.days) < self.source.now {
            self.series.content.ends.insert(node.0, unread);
            return Ok(());
        }
        match read_after(reader, &self.source.catalog, node, copied) {
            Ok(Some(run)) => self.push(run)?,
            // Retention has just deleted the run.
            Ok(None) => {}
            Err(error) if error.is_damage() => {
                self.faults.push(format!("records {} to {} of node {node} are damaged", next.first, next.last()));
                self.series.content.ends.insert(node.0, unread);
            }
            Err(error) => return Err(io::Error::other(error)),
        }
        Ok(())
    }

    fn push(&mut self, RecordSpan { facts, before, after, frames }: RecordSpan) -> io::Result<()> {
        let node = facts.node;
        let content = &mut self.series.content;
        let previous = content.ends.get(&node.0).filter(|end| end.sequence == before.sequence && !end.hash.is_empty());
        if previous.is_some_and(|end| end.hash != before.hash) {
            // Stop copying this chain, to preserve the earlier copy as evidence.
            self.faults.push(format!("record {} of node {node} contradicts the records copied earlier", facts.first));
            self.source.heads.remove(&node);
            return Ok(());
        }
        let packed = Packed::of(facts, before, after, &frames)?.into_bytes();
        content.tail.runs.push(PackedRun { node: node.0, first: facts.first, packed });
        content.tail.latest_ms = content.tail.latest_ms.max(facts.latest.as_millis());
        content.ends.insert(node.0, End { sequence: after.sequence, hash: after.hash.to_vec() });
        Ok(())
    }

    /// Searches the next retained file for records that were evicted from their chain before an export reached them,
    /// and copies those records.
    fn add_retained(&mut self, store: &Store) -> io::Result<()> {
        let retained = store.retained();
        let Some(file) = retained.files().find(|file| file.number > self.series.retained_file) else {
            // The skipped records may be in a file that could not be opened.
            let unreadable = store.archive.unreadable().into_iter().chain(retained.damaged.iter().cloned());
            self.faults.extend(unreadable.map(|name| format!("the file {name} cannot be read")));
            self.series.skipped.clear();
            self.series.retained_file = 0;
            return Ok(());
        };
        self.series.retained_file = file.number;
        let all = match retained.read(&store.terms.barrier, file.number) {
            Err(error) if is_damage(&error) => {
                self.faults.push(format!("retained file {} is damaged", file.number));
                return Ok(());
            }
            all => all?,
        };
        let mut wanted = Records::default();
        let tail = &mut self.series.content.tail;
        for (node, sequence, message) in all.iter() {
            let covers = |(of, first, last): &(u64, u64, u64)| *of == node.0 && (*first..=*last).contains(&sequence);
            if self.series.skipped.iter().any(covers) {
                wanted.push(node, sequence, message);
                tail.latest_ms = tail.latest_ms.max(time(message).as_millis());
            }
        }
        if wanted.bytes() > 0 {
            tail.retained.push(wanted.compress()?);
        }
        Ok(())
    }
}
