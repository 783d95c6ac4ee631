//! A checkpoint store backed by sled.
//!
//! # Directory layout
//! `marker` records the format, the cluster, the last checkpoint and the engine's directory. `lock` is held while the
//! store is open. The engine's files are in `sled/`, or in `sled-N/` after a rewrite.
//!
//! # Writing a checkpoint
//! Checkpoints are numbered consecutively and consist of *packs*. A pack holds the new values or deletions of some
//! records. Writing takes three steps:
//!
//! 1. Write the packs under the checkpoint's number: the changed records for an incremental checkpoint, all records for
//!    a full one. No existing data is read or overwritten. Packs are synced in batches.
//! 2. Replace the head with a single atomic write, and sync it.
//! 3. Durably write the checkpoint's number to the marker.
//!
//! The head identifies the checkpoint and its `base`, the last full checkpoint. A record's value is its newest entry
//! between the base and the head. A crash before the head is durable therefore leaves the old checkpoint plus some
//! newer packs, which are deleted on open. A later crash leaves the new checkpoint.
//!
//! # Full checkpoints
//! A full checkpoint goes into a new directory, because sled reuses space but never releases it. The marker then points
//! to the new directory, and the old one is deleted. Opening the store deletes any engine directory that the marker
//! does not refer to. Only a store's first checkpoint is written in place.
//!
//! # Space bounds
//! Superseded entries stay in their packs until the next full checkpoint. A full checkpoint is due when the previous
//! checkpoint left more than `CHECKPOINT_ENTRIES_PER_RECORD` entries per live record and more than
//! `CHECKPOINT_SPARE_ENTRIES` in total, or when `INCREMENTAL_CHECKPOINTS` checkpoints have followed the base. With r
//! records, loading therefore reads at most max(2r, 65,536) entries, plus the entries of one incremental checkpoint.
//! Full checkpoints are separated by at least r changes (r/2 if most changes are deletions) or by 63 checkpoints.
//!
//! An idle cluster may not take another checkpoint for a long time. An incremental checkpoint is therefore rewritten in
//! full immediately if it leaves more than `DEAD_ENTRIES_PER_RECORD` entries per record and the files exceed
//! `STATE_FILES_SPARE_BYTES`.
//!
//! # Integrity checks
//! Each pack is authenticated together with its key, which contains the checkpoint number and the first record, so a
//! pack cannot be replaced with a different or older pack. The packs of a checkpoint must not overlap. The head stores
//! the digest of all packs since the base, their entry count and the resulting record count, so a store with a missing
//! or substituted pack fails to open. A store also fails to open if its head is older than its marker, which is the
//! symptom of corruption in sled's log.
//!
//! # Memory
//! The engine is closed to free its memory, and reopened for the next checkpoint. If its files then no longer end with
//! the expected head, the checkpoint is written in full to a new directory.
//!
//! # Limitations
//! sled reuses space as soon as it believes that the replacement data is on disk, which is after `sync_file_range`.
//! Each batch is therefore fsynced before the next one starts. A power failure *during* a batch can still destroy the
//! engine's files, including the last checkpoint, if the disk reorders writes or the file system has not yet recorded
//! that the file grew. A running node therefore keeps two copies, in a [`super::MirroredStateStore`].
//!
//! # Why packs
//! A sled entry costs about 18 us of CPU time regardless of its size, and one put changes four records. Records are
//! therefore grouped into 16 KiB packs. A batch writes its keys before its values, because sled's node splits would
//! otherwise write everything four times.

use std::fmt;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use key_service::{Barrier, SealedKind, record_term};
use parking_lot::Mutex;
use state::{Change, Record, RecordKey, RecordKind, State};
use types::limits;

use super::engine::{DirectoryLock, Engine, MemoryLimits, catch_engine_panic};
use super::load::load;
use super::marker::{EngineGeneration, Marker, engine_directories};
use super::pack_key::{HEAD, PackKey, PackSetDigest, pack_range, stale_pack_ranges, unused_ranges};
use super::pack_writer::{PackWriter, SealedPack};
use super::{Damage, LoadedCheckpoint, RetainedData, StateStore, StateStoreError, fsync};
use crate::codec::{CheckpointHead, decode_head, encode_head};
use crate::head::Head;
use crate::repairs::{self, Component};

/// A state store backed by sled.
pub struct SledStateStore {
    writer: Mutex<Writer>,
    // Declared after the writer, so that the engine's files are closed before the lock is released.
    _lock: DirectoryLock,
}

/// The steps of a checkpoint. Tests hook into them to inspect or copy the files and to inject failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A batch of packs is durable.
    Batch,
    /// All packs are durable, but the head has not been replaced.
    Packs,
    /// The head is replaced but not durable.
    Head,
    /// The head is durable.
    Committed,
    /// The marker records the checkpoint.
    Marked,
    /// The files that a full checkpoint replaced have been deleted.
    Swept,
}

#[cfg(test)]
pub(super) type Probe = Box<dyn FnMut(Step) -> Result<(), StateStoreError> + Send>;

/// One copy of the checkpoint. Its owner holds the directory lock.
pub(super) struct Writer {
    directory: PathBuf,
    engine: Engine,
    barrier: Arc<Barrier>,
    pub(super) current: CheckpointHead,
    files: EngineGeneration,
    /// The oldest barrier key term that encrypts any pack.
    oldest_term: u32,
    /// The counters record of the last checkpoint's state. It is always the state's first record.
    counters: Option<(RecordKey, Record)>,
    bounds: Bounds,
    failed: bool,
    #[cfg(test)]
    probe: Option<Probe>,
}

/// Limits that tests can lower.
struct Bounds {
    batch_bytes: usize,
    spare_entries: u64,
    spare_bytes: u64,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            batch_bytes: limits::CHECKPOINT_BATCH_BYTES,
            spare_entries: limits::CHECKPOINT_SPARE_ENTRIES,
            spare_bytes: limits::STATE_FILES_SPARE_BYTES,
        }
    }
}

impl SledStateStore {
    /// Opens or creates the store in `directory` and loads its checkpoint.
    ///
    /// # Errors
    /// Fails if the directory is in use, unreadable, damaged, or belongs to another cluster. A damaged store keeps
    /// failing on later attempts, because the marker survives even if sled discards the data it cannot read.
    pub fn open(directory: &Path, barrier: Arc<Barrier>) -> Result<(Self, Option<LoadedCheckpoint>), StateStoreError> {
        Self::open_with(directory, barrier, MemoryLimits::default())
    }

    pub(super) fn open_with(
        directory: &Path,
        barrier: Arc<Barrier>,
        memory: MemoryLimits,
    ) -> Result<(Self, Option<LoadedCheckpoint>), StateStoreError> {
        fsync::create_directory(directory).map_err(StateStoreError::io("create", directory))?;
        let lock = DirectoryLock::acquire(directory)?;
        let (writer, loaded) = Writer::open(directory, barrier, memory)?;
        Ok((Self { writer: Mutex::new(writer), _lock: lock }, loaded))
    }

    #[cfg(test)]
    pub(super) fn set_probe(&self, probe: Probe) {
        self.writer.lock().probe = Some(probe);
    }

    #[cfg(test)]
    pub(super) fn set_batch_bytes(&self, bytes: usize) {
        self.writer.lock().bounds.batch_bytes = bytes;
    }

    #[cfg(test)]
    pub(super) fn set_spare_entries(&self, entries: u64) {
        self.writer.lock().bounds.spare_entries = entries;
    }

    #[cfg(test)]
    pub(super) fn set_spare_bytes(&self, bytes: u64) {
        self.writer.lock().bounds.spare_bytes = bytes;
    }

    /// Returns all keys and values in the engine.
    #[cfg(test)]
    pub(super) fn raw(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let engine = &mut self.writer.lock().engine;
        let keys = engine.keys((Bound::Unbounded, Bound::Unbounded)).unwrap();
        keys.into_iter().map(|key| (key.clone(), engine.get(&key).unwrap().unwrap().to_vec())).collect()
    }

    #[cfg(test)]
    pub(super) fn is_engine_open(&self) -> bool {
        self.writer.lock().engine.is_open()
    }

    /// Writes raw engine entries. `None` deletes a key.
    #[cfg(test)]
    pub(super) fn apply_raw(&self, changes: Vec<(Vec<u8>, Option<Vec<u8>>)>) {
        let mut writer = self.writer.lock();
        for (key, value) in changes {
            match value {
                Some(value) => writer.engine.insert(&key, value).unwrap(),
                None => writer.engine.remove(&key).unwrap(),
            }
        }
    }

    /// Overwrites the head with a modified one.
    #[cfg(test)]
    pub(super) fn rewrite_head(&self, change: impl FnOnce(&mut CheckpointHead)) {
        let writer = &mut *self.writer.lock();
        change(&mut writer.current);
        write_head(&mut writer.engine, &writer.barrier, &writer.current).unwrap();
    }

    #[cfg(test)]
    pub(super) fn current(&self) -> CheckpointHead {
        self.writer.lock().current.clone()
    }
}

impl StateStore for SledStateStore {
    fn checkpoint(&self, previous: Option<&State>, next: &State, head: Head) -> Result<(), StateStoreError> {
        let mut writer = self.writer.lock();
        if writer.failed {
            return Err(StateStoreError::Failed);
        }
        let written = catch_engine_panic("write a checkpoint", || writer.checkpoint(previous, next, head));
        writer.failed = written.is_err();
        written
    }

    fn rewrite(&self, state: &State, head: Head) -> Result<(), StateStoreError> {
        let mut writer = self.writer.lock();
        if writer.failed {
            return Err(StateStoreError::Failed);
        }
        // A rewrite that was queued behind a newer checkpoint would otherwise roll it back.
        writer.ensure_base_matches(state)?;
        writer.write_new_generation(state, head)
    }

    fn retained_data(&self) -> RetainedData {
        self.writer.lock().retained_data()
    }

    fn record_count(&self) -> u64 {
        self.writer.lock().current.records
    }
}

impl fmt::Debug for SledStateStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SledStateStore")
    }
}

impl Writer {
    pub(super) fn open(
        directory: &Path,
        barrier: Arc<Barrier>,
        memory: MemoryLimits,
    ) -> Result<(Self, Option<LoadedCheckpoint>), StateStoreError> {
        let cluster = barrier.cluster();
        let marker = Marker::read(directory)?;
        if marker.is_some_and(|marker| marker.cluster != cluster) {
            return Err(StateStoreError::WrongCluster(directory.to_owned()));
        }
        let files = marker.map(|marker| marker.files).unwrap_or_default();
        let engines = engine_directories(directory).map_err(StateStoreError::io("list", directory))?;
        if marker.is_none() && engines.iter().any(|path| *path != files.directory(directory)) {
            return Err(Damage::NoMarker.into());
        }
        let mut engine = Engine::open(files.directory(directory), memory)?;
        let (current, state, oldest_term) = catch_engine_panic("read its files", || {
            let current = match (read_head(&mut engine, &barrier)?, marker) {
                (Some(current), Some(Marker { checkpoint: taken, .. })) if current.checkpoint < taken => {
                    return Err(Damage::RolledBack { taken, found: current.checkpoint }.into());
                }
                (Some(current), Some(_)) => current,
                (Some(current), None) if current.checkpoint == 0 => current,
                (Some(_), None) => return Err(Damage::NoMarker.into()),
                (None, Some(_)) => return Err(Damage::NoHead.into()),
                (None, None) => create(&mut engine, &barrier)?,
            };
            let new_marker = Marker { cluster, checkpoint: current.checkpoint, files };
            if marker != Some(new_marker) {
                // The head that was just read may not be durable yet.
                engine.make_durable()?;
                new_marker.write(directory)?;
            }
            // Loading closes the engine, so do all other reads first.
            reject_stray_keys(&mut engine)?;
            let (stale, head_term) = (stale_packs(&mut engine, &current)?, term_of_head(&mut engine)?);
            let (state, oldest_term) = load(&mut engine, &barrier, &current)?;
            sweep(&mut engine, &stale)?;
            Ok((current, state, oldest_term.min(head_term)))
        })?;
        files.remove_others(directory).map_err(StateStoreError::io("clear", directory))?;
        let counters = state.records().next();
        let loaded = current.head.clone().map(|head| LoadedCheckpoint { head, state });
        let writer = Self {
            directory: directory.to_owned(),
            engine,
            barrier,
            current,
            files,
            oldest_term,
            counters,
            bounds: Bounds::default(),
            failed: false,
            #[cfg(test)]
            probe: None,
        };
        Ok((writer, loaded))
    }

    /// Returns a closed writer for the copy in `directory`, which should hold the same checkpoint as this one.
    pub(super) fn for_copy(&self, directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            engine: Engine::closed(self.files.directory(directory), self.engine.limits),
            barrier: self.barrier.clone(),
            current: self.current.clone(),
            files: self.files,
            oldest_term: self.oldest_term,
            counters: None,
            bounds: Bounds::default(),
            failed: false,
            #[cfg(test)]
            probe: None,
        }
    }

    /// Checks that the files hold the expected checkpoint, and adopts their pack digest. The digests of two copies
    /// differ, because their packs are encrypted separately.
    pub(super) fn adopt_head(&mut self) -> Result<(), StateStoreError> {
        let found = read_head(&mut self.engine, &self.barrier)?.ok_or(Damage::NoHead)?;
        self.current.packs = found.packs;
        if found != self.current {
            return Err(Damage::RolledBack { taken: self.current.checkpoint, found: found.checkpoint }.into());
        }
        Ok(())
    }

    /// Compares all packs with the head's digest, without building a state.
    pub(super) fn verify(mut self) -> Result<(), StateStoreError> {
        self.adopt_head()?;
        reject_stray_keys(&mut self.engine)?;
        let mut digest = PackSetDigest::default();
        let (mut start, end) = (pack_range(self.current.base).0, pack_range(self.current.checkpoint).1);
        while let Some((key, sealed)) = self.engine.first((start, end.clone()))? {
            digest.add(&key, &sealed);
            start = Bound::Excluded(key.to_vec());
            self.engine.trim();
        }
        if digest.to_bytes() == self.current.packs { self.close() } else { Err(Damage::PackDigestMismatch.into()) }
    }

    /// Closes the engine. Its files are then durable, and do not change until the next access.
    pub(super) fn close(&mut self) -> Result<(), StateStoreError> {
        self.engine.close_durably()
    }

    pub(super) fn marker(&self) -> Marker {
        Marker { cluster: self.barrier.cluster(), checkpoint: self.current.checkpoint, files: self.files }
    }

    pub(super) const fn retained_data(&self) -> RetainedData {
        RetainedData { oldest_term: self.oldest_term, from: self.files.from }
    }

    pub(super) fn checkpoint(
        &mut self,
        previous: Option<&State>,
        next: &State,
        head: Head,
    ) -> Result<(), StateStoreError> {
        if let Some(previous) = previous {
            self.ensure_base_matches(previous)?;
        }
        let previous = previous.filter(|_| !self.is_full_checkpoint_due());
        if (previous.is_some() || self.current.head.is_none()) && !self.reopen() {
            self.write_new_generation(next, head)?;
            repairs::record(Component::Checkpoint, "replaced an unreadable checkpoint with the state in memory");
            return Ok(());
        }
        if previous.is_none() && self.current.head.is_some() {
            return self.write_new_generation(next, head);
        }
        // The active barrier key term never decreases.
        let oldest_term = if previous.is_some() { self.oldest_term } else { self.barrier.active_term() };
        let new = self.write_packs(previous, next, head.clone())?;
        self.set_current(new, next, oldest_term);
        self.step(Step::Committed)?;
        self.write_marker()?;
        if self.is_mostly_dead() { self.shrink(next, head) } else { Ok(()) }
    }

    /// Reopens the engine if it was closed, and returns whether it still has the last checkpoint.
    fn reopen(&mut self) -> bool {
        if self.engine.is_open() {
            return true;
        }
        let found = catch_engine_panic("read its files", || read_head(&mut self.engine, &self.barrier));
        match found {
            Ok(head) if head.as_ref() == Some(&self.current) => return true,
            Ok(_) => tracing::warn!("the state store has lost its last checkpoint; writing a full checkpoint"),
            Err(error) => tracing::warn!(%error, "cannot reopen the state store; writing a full checkpoint"),
        }
        false
    }

    /// Rewrites the last checkpoint to reclaim space. On error, the error is logged and the old files stay in use. The
    /// error is returned only if it left the store in the failed state.
    fn shrink(&mut self, state: &State, head: Head) -> Result<(), StateStoreError> {
        match self.write_new_generation(state, head) {
            Err(error) if !self.failed => {
                tracing::warn!(%error, "failed to compact the state store; its files remain larger than necessary");
                Ok(())
            }
            result => result,
        }
    }

    /// Durably writes the packs and head of the next checkpoint. This commits the checkpoint, unless the marker refers
    /// to a different engine directory.
    pub(super) fn write_packs(
        &mut self,
        previous: Option<&State>,
        next: &State,
        head: Head,
    ) -> Result<CheckpointHead, StateStoreError> {
        let mut new = CheckpointHead { checkpoint: self.current.checkpoint + 1, head: Some(head), ..self.current };
        let mut set = PackSetDigest::from_bytes(&new.packs);
        if previous.is_none() {
            (new.base, new.records, new.packed, set) = (new.checkpoint, 0, 0, PackSetDigest::default());
        }
        let mut packs = Packs::new(self, new.checkpoint);
        match previous {
            Some(previous) => new.records = packs.write_changes(previous, next, new.records)?,
            None => new.records = packs.write_all(next)?,
        }
        let (written, packed) = packs.finish()?;
        set.add_all(written);
        new.packed += packed;
        new.packs = set.to_bytes();
        self.step(Step::Packs)?;

        write_head(&mut self.engine, &self.barrier, &new)?;
        self.step(Step::Head)?;
        self.engine.make_durable()?;
        self.engine.release();
        Ok(new)
    }

    /// Records `new`, a checkpoint of `state`, as the current one.
    fn set_current(&mut self, new: CheckpointHead, state: &State, oldest_term: u32) {
        (self.current, self.counters, self.oldest_term) = (new, state.records().next(), oldest_term);
    }

    fn write_marker(&mut self) -> Result<(), StateStoreError> {
        self.marker().write(&self.directory)?;
        self.step(Step::Marked)
    }

    /// Writes a full checkpoint into a new directory and deletes the old one. After an error, either the old files are
    /// still in use or the store is marked as failed.
    pub(super) fn write_new_generation(&mut self, state: &State, head: Head) -> Result<(), StateStoreError> {
        let files = EngineGeneration { number: self.files.number + 1, from: head.last.index };
        let (path, oldest_term) = (files.directory(&self.directory), self.barrier.active_term());
        if path.exists() {
            fsync::remove_tree(&path).map_err(StateStoreError::io("remove", &path))?;
        }
        fsync::create_directory(&path).map_err(StateStoreError::io("create", &path))?;
        let engine = Engine::open(path.clone(), self.engine.limits)?;
        let old = std::mem::replace(&mut self.engine, engine);
        let new = match catch_engine_panic("rewrite its files", || self.write_packs(None, state, head)) {
            Ok(new) => new,
            Err(error) => {
                // Nothing refers to the new files yet.
                drop(std::mem::replace(&mut self.engine, old));
                if let Err(error) = fsync::remove_tree(&path) {
                    tracing::warn!(%error, path = %path.display(), "cannot remove the files of a failed rewrite");
                }
                return Err(error);
            }
        };
        self.failed = true;
        self.set_current(new, state, oldest_term);
        // From here on the marker may refer to the new files, so a retry must not reuse their directory.
        self.files = files;
        self.step(Step::Committed)?;
        self.write_marker()?;
        drop(old);
        files.remove_others(&self.directory).map_err(StateStoreError::io("clear", &self.directory))?;
        self.step(Step::Swept)?;
        self.failed = false;
        Ok(())
    }

    /// Returns whether the next checkpoint must be a full one, because the packs hold too many superseded entries or
    /// span too many checkpoints.
    fn is_full_checkpoint_due(&self) -> bool {
        let CheckpointHead { checkpoint, base, records, packed, .. } = self.current;
        let entries = records.saturating_mul(limits::CHECKPOINT_ENTRIES_PER_RECORD).max(self.bounds.spare_entries);
        packed > entries || checkpoint - base >= limits::INCREMENTAL_CHECKPOINTS
    }

    /// Returns whether the files consist almost entirely of deleted or superseded entries.
    fn is_mostly_dead(&self) -> bool {
        let CheckpointHead { records, packed, .. } = self.current;
        if packed <= records.saturating_mul(limits::DEAD_ENTRIES_PER_RECORD) {
            return false;
        }
        match fsync::disk_usage(&self.files.directory(&self.directory)) {
            Ok(bytes) => bytes > self.bounds.spare_bytes,
            Err(error) => {
                tracing::warn!(%error, "cannot determine the size of the state store");
                false
            }
        }
    }

    /// Checks that `previous` is the state of the last checkpoint by comparing the counters record. Every significant
    /// command changes the counters, so states with different histories are very unlikely to match.
    fn ensure_base_matches(&self, previous: &State) -> Result<(), StateStoreError> {
        if self.current.head.is_some() && previous.records().next() == self.counters {
            return Ok(());
        }
        Err(StateStoreError::BaseMismatch(RecordKey { kind: RecordKind::Counters, id: 0, part: 0 }))
    }

    #[cfg(test)]
    fn step(&mut self, step: Step) -> Result<(), StateStoreError> {
        self.probe.as_mut().map_or(Ok(()), |probe| probe(step))
    }

    #[cfg(not(test))]
    const fn step(&self, _step: Step) -> Result<(), StateStoreError> {
        Ok(())
    }
}

/// Writes a checkpoint's packs to the engine in batches.
struct Packs<'a> {
    writer: &'a mut Writer,
    packs: PackWriter,
    /// Packs not yet written to the engine.
    batch: Vec<SealedPack>,
    batch_bytes: usize,
}

impl<'a> Packs<'a> {
    fn new(writer: &'a mut Writer, checkpoint: u64) -> Self {
        let packs = PackWriter::new(writer.barrier.clone(), checkpoint);
        Self { writer, packs, batch: Vec::new(), batch_bytes: 0 }
    }

    /// Writes all records of `state` and returns their count.
    fn write_all(&mut self, state: &State) -> Result<u64, StateStoreError> {
        let mut records = 0;
        for (key, record) in state.records() {
            self.push(key, Some(&record))?;
            records += 1;
        }
        Ok(records)
    }

    /// Writes the changes from `previous` to `next`. `records` is the number of records in `previous`. Returns the new
    /// record count.
    fn write_changes(&mut self, previous: &State, next: &State, mut records: u64) -> Result<u64, StateStoreError> {
        // Entries that arrive out of key order. Buffering them is cheap: there are few, and they share memory with the
        // state.
        let mut later = Vec::new();
        for change in next.changes_since(previous) {
            let (key, record) = match change {
                Change::Add(key, record) => {
                    records += 1;
                    (key, Some(record))
                }
                Change::Update(key, record) => (key, Some(record)),
                Change::Remove(key) => {
                    records = records.checked_sub(1).ok_or(StateStoreError::BaseMismatch(key))?;
                    (key, None)
                }
            };
            match key.kind {
                RecordKind::Secret | RecordKind::Version | RecordKind::Proposal => self.push(key, record.as_ref())?,
                _ => later.push((key, record)),
            }
        }
        later.sort_unstable_by_key(|(key, _)| *key);
        for (key, record) in later {
            self.push(key, record.as_ref())?;
        }
        Ok(records)
    }

    fn push(&mut self, key: RecordKey, record: Option<&Record>) -> Result<(), StateStoreError> {
        self.packs.push(key, record)?.map_or(Ok(()), |pack| self.write(pack))
    }

    fn write(&mut self, pack: SealedPack) -> Result<(), StateStoreError> {
        self.batch_bytes += pack.sealed.len();
        self.batch.push(pack);
        if self.batch_bytes < self.writer.bounds.batch_bytes {
            return Ok(());
        }
        self.write_batch()
    }

    /// Writes the batch's keys first and its values second. sled splits nodes as keys are inserted and rewrites both
    /// halves each time, so splitting while the values are empty writes a quarter of the bytes.
    fn write_batch(&mut self) -> Result<(), StateStoreError> {
        // Every earlier batch is durable.
        self.writer.engine.trim();
        self.writer.engine.ensure_space(std::mem::take(&mut self.batch_bytes))?;
        self.batch.sort_unstable_by_key(|pack| pack.key);
        for pack in &self.batch {
            self.writer.engine.insert(&pack.key.encode(), Vec::new())?;
        }
        for pack in self.batch.drain(..) {
            self.writer.engine.insert(&pack.key.encode(), pack.sealed)?;
        }
        self.writer.engine.make_durable()?;
        self.writer.step(Step::Batch)
    }

    /// Writes the remaining packs. Returns the digest of all packs written and their entry count.
    fn finish(mut self) -> Result<(PackSetDigest, u64), StateStoreError> {
        while let Some(pack) = self.packs.finish_one() {
            self.write(pack)?;
        }
        self.write_batch()?;
        Ok((self.packs.set, self.packs.packed))
    }
}

/// Writes the head of an empty store, so that if the head is later found to be missing, that indicates data loss.
fn create(engine: &mut Engine, barrier: &Barrier) -> Result<CheckpointHead, StateStoreError> {
    if engine.first((Bound::Unbounded, Bound::Unbounded))?.is_some() {
        return Err(Damage::NoHead.into());
    }
    let packs = PackSetDigest::default().to_bytes();
    let head = CheckpointHead { checkpoint: 0, base: 0, records: 0, packed: 0, packs, head: None };
    write_head(engine, barrier, &head)?;
    Ok(head)
}

/// Replaces the head. The write is not durable yet.
fn write_head(engine: &mut Engine, barrier: &Barrier, head: &CheckpointHead) -> Result<(), StateStoreError> {
    engine.insert(HEAD, barrier.seal(SealedKind::CheckpointHead, HEAD, &encode_head(head)))
}

fn read_head(engine: &mut Engine, barrier: &Barrier) -> Result<Option<CheckpointHead>, StateStoreError> {
    let Some(sealed) = engine.get(HEAD)? else { return Ok(None) };
    let mut opened = barrier.open(SealedKind::CheckpointHead, HEAD, &sealed).map_err(Damage::OpenHead)?;
    let head = decode_head(std::mem::take(&mut *opened).into()).map_err(Damage::DecodeHead)?;
    Ok(Some(head))
}

fn term_of_head(engine: &mut Engine) -> Result<u32, StateStoreError> {
    let sealed = engine.get(HEAD)?.ok_or(Damage::NoHead)?;
    Ok(record_term(&sealed).unwrap_or(0))
}

fn reject_stray_keys(engine: &mut Engine) -> Result<(), StateStoreError> {
    for keys in unused_ranges() {
        if let Some((key, _)) = engine.first(keys)? {
            return Err(Damage::StrayKey(key.len()).into());
        }
    }
    Ok(())
}

/// Returns the packs that are not part of the current checkpoint.
fn stale_packs(engine: &mut Engine, head: &CheckpointHead) -> Result<Vec<PackKey>, StateStoreError> {
    let mut packs = Vec::new();
    for keys in stale_pack_ranges(head.base, head.checkpoint) {
        for key in engine.keys(keys)? {
            packs.push(PackKey::decode(&key).ok_or(Damage::StrayKey(key.len()))?);
        }
    }
    Ok(packs)
}

/// Durably deletes packs.
fn sweep(engine: &mut Engine, packs: &[PackKey]) -> Result<(), StateStoreError> {
    if packs.is_empty() {
        return Ok(());
    }
    for pack in packs {
        engine.remove(&pack.encode())?;
    }
    engine.make_durable()?;
    engine.release();
    Ok(())
}
