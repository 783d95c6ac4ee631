//! The summary file: a snapshot of the log's part of the catalog, which saves a start from decrypting the whole log.
//!
//! The summary is only a cache. It is ignored if it cannot be decrypted, or if the log no longer has the exact entry at
//! which the summary ends, for example because the log was archived, replaced or truncated.
//!
//! The file consists of [`HEADER`] and a protobuf message, which is encrypted with the trail's key.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::sync::atomic::Ordering;

use key_service::{OpenError, SealedKind};
use prost::Message;
use sha2::{Digest, Sha256};
use storage::log::LogStore;
use types::{NodeId, Timestamp};

use crate::record::schema as pb;
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::files::Store;
use crate::store::run::{Head, RunSummary};

pub(crate) const FILE: &str = "summary";
/// Magic number and format version. It is also the associated data, which distinguishes a summary from an archive's
/// table.
const HEADER: &[u8; 12] = b"conclas\n\x01\0\0\0";
/// Maximum file size accepted on read: several times the summary of a full log with one record per entry.
const MAX_FILE_BYTES: u64 = 64 << 20;

#[derive(Message)]
#[prost(skip_debug)]
struct Summary {
    /// The runs in the log, oldest first.
    #[prost(message, repeated, tag = "1")]
    runs: Vec<LoggedRun>,
    /// SHA-256 hash of the last run's log entry. Every entry has a random nonce, so no other log has the same entry.
    #[prost(bytes = "vec", tag = "2")]
    last_entry_hash: Vec<u8>,
    /// The chain heads after the last run.
    #[prost(message, repeated, tag = "3")]
    heads: Vec<pb::ChainEnd>,
    /// The log index at which replay starts. Every intent before it has a durable final record.
    #[prost(uint64, tag = "4")]
    replay_from: Index,
}

/// A [`RunSummary`] and its log index.
#[derive(Message)]
struct LoggedRun {
    #[prost(uint64, tag = "1")]
    index: Index,
    #[prost(uint64, tag = "2")]
    node: u64,
    #[prost(uint64, tag = "3")]
    first: u64,
    #[prost(uint64, tag = "4")]
    count: u64,
    #[prost(uint64, tag = "5")]
    earliest_ms: u64,
    /// Time between the earliest and the latest record.
    #[prost(uint64, tag = "6")]
    span_ms: u64,
}

/// The reason why a summary is ignored.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error("it cannot be read: {0}")]
    Io(#[from] io::Error),
    #[error("it cannot be decrypted: {0}")]
    Open(#[from] OpenError),
    #[error("it is malformed")]
    Malformed,
    #[error("the log no longer has the entry at which it ends")]
    Stale,
}

/// Durably deletes the summary in `dir`, if there is one.
pub(crate) fn remove(dir: &Path) -> io::Result<()> {
    match fs::remove_file(dir.join(FILE)) {
        Ok(()) => File::open(dir)?.sync_all(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

impl Store {
    /// Counts the records in the log that the summary does not cover.
    pub(crate) fn unsummarized_records(&self, catalog: &Catalog) -> u64 {
        catalog.count_from_entry(self.summary_end.load(Ordering::Relaxed))
    }

    /// Replaces the summary. Every intent before `replay_from` must have a durable final record. Returns false if the
    /// log has no runs.
    pub(crate) fn write_summary(&self, catalog: &Catalog, replay_from: Index) -> io::Result<bool> {
        let (runs, heads) = catalog.log_snapshot();
        let Some(&(last, _)) = runs.last() else { return Ok(false) };
        let Some(last_entry_hash) = self.entry_hash(last)? else { return Ok(false) };
        let chain_end = |(node, head): (NodeId, Head)| pb::ChainEnd {
            node: node.0,
            sequence: head.sequence,
            hash: head.hash.into(),
        };
        let summary = Summary {
            runs: runs.iter().map(|(index, facts)| LoggedRun::new(*index, facts)).collect(),
            last_entry_hash,
            heads: heads.into_iter().map(chain_end).collect(),
            // The hash vouches only for the entries up to the last run.
            replay_from: replay_from.min(last + 1),
        };
        let bytes =
            self.terms.barrier.seal_with_prefix(HEADER, SealedKind::AuditTable, HEADER, &summary.encode_to_vec());
        // Advance even if the write fails, so that a full disk is not retried every second.
        self.summary_end.store(last + 1, Ordering::Relaxed);
        atomic_file::replace(&self.dir.join(FILE), &bytes)?;
        Ok(true)
    }

    /// Adds the summarized runs to the catalog, and returns the index at which replay must start. Returns `None` and
    /// changes nothing if there is no usable summary.
    pub(super) fn load_summary(&self, catalog: &Catalog) -> Option<Index> {
        match self.try_load_summary(catalog) {
            Ok(replay_from) => Some(replay_from),
            Err(Unusable::Io(error)) if error.kind() == io::ErrorKind::NotFound => None,
            Err(reason) => {
                tracing::info!(%reason, "ignoring the summary of the audit log; reading the whole log");
                None
            }
        }
    }

    fn try_load_summary(&self, catalog: &Catalog) -> Result<Index, Unusable> {
        let summary = self.read_summary()?;
        let first = self.first();
        let last = summary.runs.last().ok_or(Unusable::Malformed)?.index;
        if self.entry_hash(last)?.is_none_or(|hash| hash != summary.last_entry_hash) {
            return Err(Unusable::Stale);
        }
        let head = |end: &pb::ChainEnd| {
            Some((end.node, Head { sequence: end.sequence, hash: end.hash.as_slice().try_into().ok()? }))
        };
        let heads: BTreeMap<u64, Head> = summary.heads.iter().filter_map(head).collect();
        if !summary.runs.iter().all(|run| heads.contains_key(&run.node)) {
            return Err(Unusable::Malformed);
        }
        // The oldest runs may have been archived since the summary was written.
        for run in summary.runs.iter().filter(|run| run.index >= first) {
            catalog.add(Slot::Entry(run.index), run.facts(), heads[&run.node]);
        }
        self.summary_end.store(last + 1, Ordering::Relaxed);
        Ok(summary.replay_from.clamp(first, last + 1))
    }

    fn read_summary(&self) -> Result<Summary, Unusable> {
        let mut bytes = Vec::new();
        File::open(self.dir.join(FILE))?.take(MAX_FILE_BYTES).read_to_end(&mut bytes)?;
        let sealed = bytes.strip_prefix(HEADER).ok_or(Unusable::Malformed)?;
        let message = self.terms.barrier.open(SealedKind::AuditTable, HEADER, sealed)?;
        Summary::decode(message.as_slice()).map_err(|_| Unusable::Malformed)
    }

    /// Returns the hash of an entry's payload, or `None` if the log does not have the entry.
    fn entry_hash(&self, index: Index) -> io::Result<Option<Vec<u8>>> {
        if !(self.first()..self.next()).contains(&index) {
            return Ok(None);
        }
        let entries = self.log.read(index..index + 1, usize::MAX)?;
        Ok(entries.first().map(|entry| Sha256::digest(entry.payload.bytes()).to_vec()))
    }
}

impl LoggedRun {
    fn new(index: Index, facts: &RunSummary) -> Self {
        let RunSummary { node, first, count, earliest, latest } = *facts;
        let earliest_ms = earliest.as_millis();
        let span_ms = latest.as_millis().wrapping_sub(earliest.as_millis());
        Self { index, node: node.0, first, count, earliest_ms, span_ms }
    }

    fn facts(&self) -> RunSummary {
        let [earliest, latest] =
            [self.earliest_ms, self.earliest_ms.wrapping_add(self.span_ms)].map(Timestamp::from_millis);
        RunSummary { node: NodeId(self.node), first: self.first, count: self.count, earliest, latest }
    }
}
