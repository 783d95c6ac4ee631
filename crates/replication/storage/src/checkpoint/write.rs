//! Writes a state into a new sled database.
//!
//! A sled entry costs about 18 us regardless of its size, so records are grouped into encrypted *packs* of one kind.
//! Each pack may be [compressed](super::compression), and is authenticated together with its key. The *head* is written
//! last, and holds the digest of all packs and the number of records, so a database with a missing or substituted pack
//! fails to load.

use std::path::Path;

use key_service::{Barrier, SealedKind};
use state::{RecordKey, State};
use types::limits;

use super::compression::PackCompressor;
use super::engine::{Engine, catch_engine_panic};
use super::fsync::{self, TreeSummary};
use super::marker::Marker;
use super::pack_key::{HEAD, PackKey, PackSetDigest};
use super::{Damage, StateStoreError};
use crate::codec::{CheckpointHead, begin_pack, encode_head, encode_record, push_entry};
use crate::head::Head;

/// What [`write()`] has produced.
pub(super) struct Written {
    pub(super) contents: TreeSummary,
    /// The bytes that compression has saved.
    pub(super) saved_bytes: u64,
}

/// Durably writes the directory that `marker` will name, and closes it. A failed attempt frees its space.
pub(super) fn write(
    store: &Path,
    marker: Marker,
    barrier: &Barrier,
    contents: Option<(&State, Head)>,
) -> Result<Written, StateStoreError> {
    let path = marker.files.directory(store);
    // Detect a full or failing disk before sled does, because sled never releases its resources after a failed write.
    fsync::remove_tree(&path)
        .and_then(|()| fsync::probe(store))
        .and_then(|()| fsync::create_directory(&path))
        .map_err(StateStoreError::io("write to", store))?;
    let written = catch_engine_panic("write a checkpoint", || {
        let checkpoint = marker.checkpoint;
        let mut writer = Writer::new(Engine::new(path.clone()), barrier, checkpoint);
        let (state, head) = contents.unzip();
        let records = state.map_or(Ok(0), |state| writer.write_records(state, &path))?;
        let packs = writer.digest.to_bytes();
        let head = CheckpointHead { checkpoint, base: checkpoint, records, packed: records, packs, head };
        writer.engine.insert(HEAD, barrier.seal(SealedKind::CheckpointHead, HEAD, &encode_head(&head)))?;
        writer.engine.finish()?;
        let contents = fsync::summarize_tree(&path, |_| {}).map_err(StateStoreError::io("read", &path))?;
        Ok(Written { contents, saved_bytes: writer.saved_bytes })
    });
    if written.is_err()
        && let Err(error) = fsync::remove_tree(&path)
    {
        tracing::warn!(%error, path = %path.display(), "cannot remove the files of a failed checkpoint");
    }
    written
}

struct Writer<'a> {
    engine: Engine,
    barrier: &'a Barrier,
    checkpoint: u64,
    digest: PackSetDigest,
    /// Encrypted packs that the engine does not have yet.
    batch: Vec<(PackKey, Vec<u8>)>,
    batch_bytes: usize,
    last_written: Option<PackKey>,
    saved_bytes: u64,
}

impl<'a> Writer<'a> {
    fn new(engine: Engine, barrier: &'a Barrier, checkpoint: u64) -> Self {
        let digest = PackSetDigest::default();
        Self {
            engine,
            barrier,
            checkpoint,
            digest,
            batch: Vec::new(),
            batch_bytes: 0,
            last_written: None,
            saved_bytes: 0,
        }
    }

    /// Returns the number of records.
    fn write_records(&mut self, state: &State, path: &Path) -> Result<u64, StateStoreError> {
        let failed = |error| StateStoreError::io("compress a pack for", path)(error);
        let mut compressor = PackCompressor::new(state.level()).map_err(failed)?;
        let mut records = state.records().map(|(key, record)| (key, encode_record(&record))).peekable();
        let mut previous = None;
        let mut total = 0;
        while let Some(first) = records.peek().map(|(key, _)| *key) {
            let mut pack = begin_pack();
            pack.reserve(limits::CHECKPOINT_PACK_BYTES);
            for count in 0..limits::CHECKPOINT_PACK_RECORDS {
                let fits = |(key, record): &(RecordKey, Vec<u8>)| {
                    count == 0 || (key.kind == first.kind && pack.len() + record.len() <= limits::CHECKPOINT_PACK_BYTES)
                };
                let Some((key, record)) = records.next_if(fits) else { break };
                // Such a checkpoint could not be loaded.
                if previous.replace(key) >= Some(key) {
                    return Err(StateStoreError::OutOfOrder(key));
                }
                push_entry(&mut pack, key, Some(record));
                total += 1;
            }
            let compressed = compressor.compress(first.kind, &pack).map_err(failed)?;
            let stored = compressed.as_ref().unwrap_or(&pack);
            self.saved_bytes += (pack.len() - stored.len()) as u64;
            self.add_pack(first, stored);
            if self.batch_bytes >= limits::CHECKPOINT_BATCH_BYTES {
                self.write_batch()?;
                // One large sync at the end would delay the log's syncs.
                self.engine.make_durable()?;
                self.engine.trim();
            }
        }
        self.write_batch()?;
        Ok(total)
    }

    fn add_pack(&mut self, first: RecordKey, pack: &[u8]) {
        let key = PackKey { checkpoint: self.checkpoint, first };
        let encoded = key.encode();
        let sealed = self.barrier.seal(SealedKind::StateRecord, &encoded, pack);
        self.digest.add(&encoded, &sealed);
        self.batch_bytes += sealed.len();
        self.batch.push((key, sealed));
    }

    /// Writes the batch's keys first and its values second. sled splits nodes as keys are inserted and rewrites both
    /// halves each time, so splitting while the values are empty writes a quarter of the bytes.
    fn write_batch(&mut self) -> Result<(), StateStoreError> {
        self.engine.ensure_space(std::mem::take(&mut self.batch_bytes))?;
        // When sled reopens, it silently discards everything after the first write that it cannot read.
        if let Some(last) = self.last_written
            && self.engine.get(&last.encode())?.is_none_or(|sealed| sealed.is_empty())
        {
            return Err(Damage::PackDigestMismatch.into());
        }
        for (key, _) in &self.batch {
            self.engine.insert(&key.encode(), Vec::new())?;
        }
        for (key, sealed) in self.batch.drain(..) {
            self.engine.insert(&key.encode(), sealed)?;
            self.last_written = Some(key);
        }
        Ok(())
    }
}
