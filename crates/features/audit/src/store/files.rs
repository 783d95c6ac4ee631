//! The on-disk layout of an audit trail, and reads from it.
//!
//! ```text
//! terms         the keys that encrypt everything else
//! log/          the newest runs, one per entry
//! dictionaries/ what the log's entries are compressed with
//! head          a second copy of the head of this node's chain
//! summary       the catalog of the log, which shortens a start
//! archive/      older runs, compressed
//! retained/     records that survived the eviction of their archive file
//! evictions     the eviction list
//! damaged-N/    quarantine for unreadable files and for log segments with unreadable entries
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, mpsc};

use key_service::Barrier;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use storage::log::{LogEntry, LogError, LogId, LogOptions, LogStore, SegmentLog};
use storage::repairs::{self, Component};
use types::{NodeId, limits};

use crate::store::archive::{Archive, ArchiveError};
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::compression::Compression;
use crate::store::declarations::Declarations;
use crate::store::dictionaries::{self, Dictionaries};
use crate::store::entry;
use crate::store::eviction_log::Evictions;
use crate::store::intents::PendingIntents;
use crate::store::keys::{TrailKeys, TrailKeysError};
use crate::store::replay::{ReplayMode, SkippedEntries};
use crate::store::retained::Retained;
use crate::store::run::{Damaged, Head, Run, RunSummary};
use crate::store::salvage::install_rescued_log;
use crate::store::summary;
use crate::store::usage::Usage;

pub(crate) const LOG: &str = "log";
/// The directory of the archive files.
pub const ARCHIVE: &str = "archive";
pub(crate) const RETAINED: &str = "retained";
/// File extension of a log segment.
const SEGMENT: &str = "log";
/// Number of log entries read at a time.
const READ_BATCH_ENTRIES: Index = 64;
/// Maximum attempts to read a run that is being moved concurrently.
const READ_ATTEMPTS: usize = 100;
/// Size of the in-memory log cache for searches and replication.
const CACHE_BYTES: usize = 4 << 20;
/// Size of the log segment that is created when a trail is opened only for reading.
const IDLE_SEGMENT_BYTES: u64 = 1 << 20;

/// The open files of a trail.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) log: SegmentLog,
    pub(crate) terms: Arc<TrailKeys>,
    pub(crate) dictionaries: Dictionaries,
    pub(crate) compression: Arc<Compression>,
    pub(crate) archive: Archive,
    pub(crate) retained: RwLock<Retained>,
    /// True if a retained file could not be opened.
    pub(crate) has_lost_retained: bool,
    pub(crate) evictions: Evictions,
    pub(crate) declarations: Declarations,
    /// The usage of the archive files that retention has measured. Held while the eviction list changes.
    pub(crate) retention: Mutex<BTreeMap<u32, Usage>>,
    /// True if the log ended before the archive, which means that any records newer than the archive were lost.
    pub(crate) has_lost_log: bool,
    /// This node's intents that had no final record when the store was opened.
    pub(crate) unfinished: PendingIntents,
    /// Number of log entries that were decrypted to open the store.
    pub(crate) replayed_entries: u64,
    /// The entries that still have to be checked because the store was opened from a summary.
    pub(super) skipped: Mutex<Option<SkippedEntries>>,
    /// Index of the first log entry that the summary does not cover.
    pub(super) summary_end: AtomicU64,
    pub(super) dir: PathBuf,
    /// Held while entries are moved from the log to the archive.
    pub(super) archiving: Mutex<()>,
    /// The quarantine directory for segments found damaged since the store was opened.
    aside: Mutex<Option<PathBuf>>,
}

/// The result of one archiving step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Archived {
    /// There was nothing to archive.
    Nothing,
    /// Entries were moved to the archive.
    Entries,
    /// The oldest entry was damaged and has been quarantined. Contains its record count.
    Damaged(u64),
}

/// An error opening the trail's files.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error("cannot open the audit log")]
    Log(#[from] LogError),
    #[error("cannot read the audit log")]
    Read(#[source] io::Error),
    #[error("audit log entry {0} is damaged")]
    Damaged(Index, #[source] Damaged),
    #[error("audit log entry {0} does not match the summary")]
    SummaryMismatch(Index),
    #[error("cannot load the audit trail keys")]
    Terms(#[from] TrailKeysError),
    #[error("cannot access {}", .0.display())]
    Io(PathBuf, #[source] io::Error),
    #[error("the disk has {free} bytes free, but the audit trail needs {needed}")]
    Space { free: u64, needed: u64 },
}

/// The extent of permanent damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DamageScope {
    /// Part of the log is damaged.
    Log,
    /// All files are unreadable because their keys are lost.
    All,
}

impl OpenError {
    /// Returns the extent of the damage, or `None` if the error is not caused by damaged files.
    pub(crate) fn damage_scope(&self) -> Option<DamageScope> {
        match self {
            Self::Log(LogError::Corrupt { .. } | LogError::WrongOwner { .. }) | Self::Damaged(..) => {
                Some(DamageScope::Log)
            }
            Self::Read(error) if error.kind() == io::ErrorKind::InvalidData => Some(DamageScope::Log),
            Self::Terms(TrailKeysError::Open(..) | TrailKeysError::Foreign(_)) => Some(DamageScope::All),
            Self::Terms(TrailKeysError::Io(_, error)) if error.kind() == io::ErrorKind::InvalidData => {
                Some(DamageScope::All)
            }
            _ => None,
        }
    }

    /// Returns the missing barrier term, if that is why the files cannot be opened.
    pub(crate) fn missing_term(&self) -> Option<u32> {
        match self {
            Self::Terms(TrailKeysError::MissingTerm(_, term)) => Some(*term),
            _ => None,
        }
    }
}

impl From<OpenError> for io::Error {
    fn from(error: OpenError) -> Self {
        let kind = match &error {
            OpenError::Space { .. } => io::ErrorKind::StorageFull,
            OpenError::Log(LogError::Io { source, .. }) => source.kind(),
            OpenError::Read(error) | OpenError::Io(_, error) | OpenError::Terms(TrailKeysError::Io(_, error)) => {
                error.kind()
            }
            _ => io::ErrorKind::InvalidData,
        };
        Self::new(kind, error)
    }
}

impl Store {
    /// Opens or creates the files in `dir` and loads them into the catalog. Also returns the next log index.
    pub(crate) fn open(
        dir: &Path,
        node: NodeId,
        cluster: Arc<Barrier>,
        segment_bytes: u64,
        catalog: &Catalog,
        mode: ReplayMode,
    ) -> Result<(Self, Index), OpenError> {
        let failed = |error| OpenError::Io(dir.to_owned(), error);
        DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(failed)?;
        let cluster_id = cluster.cluster();
        let terms = Arc::new(TrailKeys::open(dir, node, cluster)?);
        let sizes = LogOptions { segment_bytes, cache_bytes: CACHE_BYTES, ..LogOptions::default() };
        install_rescued_log(dir).map_err(failed)?;
        let log = SegmentLog::open_with(&dir.join(LOG), cluster_id, node, sizes)?;
        let dictionaries = Dictionaries::open(dir, &terms.barrier).map_err(failed)?;
        let compression = Arc::new(Compression::new(log.state().last.map_or(0, |last| last.index + 1)));
        let archive = Archive::open(&dir.join(ARCHIVE), &terms.barrier).map_err(failed)?;
        let retained = Retained::open(&dir.join(RETAINED), &terms.barrier).map_err(failed)?;
        let evictions = Evictions::open(dir, &terms.barrier).map_err(failed)?;
        catalog.clear();
        let archived = archive.load_catalog(catalog);
        let has_lost_log = log.state().last.map_or(0, |last| last.index + 1) < archived;
        let dir = dir.to_owned();
        let aside = Mutex::default();
        let unfinished = PendingIntents::default();
        let archiving = Mutex::default();
        let retention = Mutex::default();
        let mut store = Self {
            log,
            terms,
            dictionaries,
            compression,
            archive,
            has_lost_retained: !retained.damaged.is_empty(),
            retained: RwLock::new(retained),
            evictions,
            declarations: Declarations::default(),
            retention,
            has_lost_log,
            unfinished,
            replayed_entries: 0,
            skipped: Mutex::default(),
            summary_end: AtomicU64::new(0),
            dir,
            archiving,
            aside,
        };
        if has_lost_log || store.first() < archived {
            // Either the log was lost and must resume after the archive, or a crash prevented archived entries from
            // being purged.
            store.purge(node, archived).map_err(OpenError::Read)?;
        }
        store.replay(node, catalog, mode)?;
        let next = store.next();
        Ok((store, next))
    }

    /// Opens the trail of a node that is not running, and returns that node.
    pub(crate) fn open_existing(
        dir: &Path,
        cluster: Arc<Barrier>,
        catalog: &Catalog,
    ) -> Result<(NodeId, Self), OpenError> {
        let node = TrailKeys::node(dir)?;
        Ok((node, Self::open(dir, node, cluster, IDLE_SEGMENT_BYTES, catalog, ReplayMode::Full)?.0))
    }

    /// Returns the retained files. No eviction runs while the guard is held.
    pub(crate) fn retained(&self) -> RwLockReadGuard<'_, Retained> {
        self.retained.read()
    }

    /// Returns the index of the first log entry, or the next index if the log is empty.
    pub(crate) fn first(&self) -> Index {
        self.log.state().purged.map_or(0, |purged| purged.index + 1)
    }

    /// Returns the index of the next log entry.
    pub(crate) fn next(&self) -> Index {
        self.log.state().last.map_or(0, |last| last.index + 1)
    }

    /// Deletes the entries before `end`. If the log is shorter, it continues at `end`.
    pub(crate) fn purge(&self, node: NodeId, end: Index) -> io::Result<()> {
        self.compression.on_purge(self.first()..self.next(), end);
        match end.checked_sub(1) {
            Some(index) => self.log.purge(LogId { term: 0, leader: node, index }),
            None => Ok(()),
        }
    }

    /// Estimates the size of the log without compression, which decides how long it takes to search and to archive.
    pub(crate) fn uncompressed_log_bytes(&self) -> u64 {
        self.log.state().bytes + self.compression.saved_bytes()
    }

    /// Rewrites the damaged copies of the dictionaries.
    pub(crate) fn restore_dictionaries(&self) -> io::Result<()> {
        if self.dictionaries.restore_files(&self.terms.barrier)? {
            repairs::record(Component::Audit, "rewrote a damaged dictionary of the audit log");
        }
        Ok(())
    }

    /// Stores a new dictionary if one is due, and deletes those that no entry uses.
    pub(crate) fn update_dictionaries(&self) -> io::Result<()> {
        // Otherwise another caller would take a new dictionary for an unused one.
        let _alone = self.archiving.lock();
        let first = self.first();
        for unused in
            self.dictionaries.numbers().into_iter().filter(|number| self.compression.is_unused(*number, first))
        {
            // The purge of its entries must be durable.
            sync(&self.log)?;
            self.dictionaries.delete(unused)?;
        }
        if let Some(content) = self.compression.take_sample()
            && let Some(number) = self.dictionaries.add(&self.terms.barrier, &content)?
        {
            self.compression.switch_to(number, &content)?;
        }
        Ok(())
    }

    /// Moves the oldest entries before `end` into one new archive file, until they exceed `max_bytes`. Archiving stops
    /// at a damaged entry; the next call finds that entry at the start of the log and quarantines it.
    pub(crate) fn archive(&self, node: NodeId, catalog: &Catalog, end: Index, max_bytes: u64) -> io::Result<Archived> {
        let _alone = self.archiving.lock();
        let mut reader = Reader::new(self);
        let mut index = self.first();
        let mut failed = None;
        let mut bytes = 0;
        let next = || {
            while index < end && bytes <= max_bytes {
                match reader.run(index) {
                    Ok(run) => {
                        index += 1;
                        if let Some(run) = run {
                            bytes += run.frame_bytes().len() as u64;
                            return Some((run, index));
                        }
                    }
                    Err(error) => {
                        failed = Some(error);
                        return None;
                    }
                }
            }
            None
        };
        let archived = self.archive.add(&self.terms.barrier, catalog, next)?;
        if archived.is_some() || failed.is_none() && index > self.first() {
            // This also drops the intents after the last run.
            self.purge(node, index)?;
            return Ok(Archived::Entries);
        }
        match failed {
            None => Ok(Archived::Nothing),
            Some(error) if error.is_damage() => {
                let aside = self.quarantine_segments()?;
                let records = catalog.remove_entry(index);
                tracing::error!(
                    error = &error as &dyn std::error::Error,
                    index,
                    records,
                    aside = %aside.display(),
                    "quarantined the segment that contains a damaged audit log entry"
                );
                self.purge(node, index + 1)?;
                Ok(Archived::Damaged(records))
            }
            Some(error) => Err(io::Error::other(error)),
        }
    }

    /// Writes runs that are not in the log to new archive files.
    pub(crate) fn archive_runs(&self, catalog: &Catalog, runs: impl IntoIterator<Item = Run>) -> io::Result<()> {
        let _alone = self.archiving.lock();
        let mut runs = runs.into_iter().fuse();
        while self.archive.add(&self.terms.barrier, catalog, || Some((runs.next()?, 0)))?.is_some() {}
        Ok(())
    }

    pub(crate) fn quarantine_unreadable_archives(&self) -> io::Result<()> {
        if self.archive.unreadable().is_empty() {
            return Ok(());
        }
        self.archive.quarantine_unreadable(&self.quarantine_dir()?)
    }

    /// Returns the directory for files that are found damaged while the store is open, creating it if necessary.
    pub(crate) fn quarantine_dir(&self) -> io::Result<PathBuf> {
        let mut aside = self.aside.lock();
        let kept = match aside.take().filter(|kept| kept.exists()) {
            Some(kept) => kept,
            None => create_quarantine_dir(&self.dir)?,
        };
        Ok(aside.insert(kept).clone())
    }

    /// Hard-links the log segments into a quarantine directory, where they are never deleted. Returns that directory.
    fn quarantine_segments(&self) -> io::Result<PathBuf> {
        let kept = self.quarantine_dir()?;
        link_files(&self.dir, &kept, LOG, &[SEGMENT])?;
        preserve_dictionaries(&self.dir, &kept)?;
        Ok(kept)
    }
}

/// Hard-links the dictionaries into a quarantine directory, because its log cannot be read without them.
pub(super) fn preserve_dictionaries(dir: &Path, aside: &Path) -> io::Result<()> {
    if dir.join(dictionaries::DIR).try_exists()? {
        link_files(dir, aside, dictionaries::DIR, &dictionaries::COPIES)
    } else {
        Ok(())
    }
}

/// Durably hard-links the files with these extensions from a subdirectory of `dir` into the same one of `aside`.
fn link_files(dir: &Path, aside: &Path, subdirectory: &str, extensions: &[&str]) -> io::Result<()> {
    let directory = aside.join(subdirectory);
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    for entry in fs::read_dir(dir.join(subdirectory))? {
        let path = entry?.path();
        let is_wanted = path.extension().is_some_and(|found| extensions.iter().any(|extension| found == *extension));
        let Some(name) = path.file_name().filter(|_| is_wanted) else { continue };
        match fs::hard_link(&path, directory.join(name)) {
            // The file was deleted in the meantime, or already linked for an earlier damaged entry.
            Err(error) if [io::ErrorKind::NotFound, io::ErrorKind::AlreadyExists].contains(&error.kind()) => {}
            linked => linked?,
        }
    }
    [&directory, aside, dir].into_iter().try_for_each(|dir| File::open(dir)?.sync_all())
}

/// Waits until all previous writes to the log are durable.
pub(crate) fn sync(log: &SegmentLog) -> io::Result<()> {
    append_durably(log, Vec::new())
}

/// Appends entries and waits until they are durable.
pub(crate) fn append_durably(log: &SegmentLog, entries: Vec<LogEntry>) -> io::Result<()> {
    let (done, synced) = mpsc::channel();
    log.append(entries, Box::new(move |result| _ = done.send(result)));
    synced.recv().map_err(io::Error::other)?
}

/// Moves all of the trail's files to a new quarantine directory, and returns it.
pub(crate) fn quarantine_all(dir: &Path) -> Result<PathBuf, OpenError> {
    let aside = create_quarantine_dir(dir)?;
    let failed = |error| OpenError::Io(aside.clone(), error);
    for name in [LOG, dictionaries::DIR, summary::FILE, ARCHIVE, RETAINED, Evictions::FILE, TrailKeys::FILE] {
        match fs::rename(dir.join(name), aside.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
            _ => {}
        }
    }
    Ok(aside)
}

/// Creates a quarantine directory for damaged files.
pub(crate) fn create_quarantine_dir(dir: &Path) -> Result<PathBuf, OpenError> {
    let aside = (1..u32::MAX).map(|number| dir.join(format!("damaged-{number}"))).find(|path| !path.exists());
    let aside = aside.unwrap_or_else(|| dir.join("damaged"));
    match DirBuilder::new().mode(0o700).create(&aside) {
        Ok(()) => Ok(aside),
        Err(error) => Err(OpenError::Io(aside, error)),
    }
}

/// An error reading a run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("cannot read the audit log")]
    Log(#[from] io::Error),
    #[error("audit records are damaged")]
    Damaged(#[from] Damaged),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("the stored audit records do not match the catalog")]
    Mismatch,
}

impl ReadError {
    /// Returns whether the records are permanently lost. Any other error may be transient.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::Log(error) | Self::Archive(ArchiveError::Io(_, error)) => {
                [io::ErrorKind::InvalidData, io::ErrorKind::UnexpectedEof].contains(&error.kind())
            }
            Self::Damaged(_) | Self::Archive(ArchiveError::Damaged(..)) | Self::Mismatch => true,
        }
    }
}

/// Reads runs, fetching log entries in batches.
pub(crate) struct Reader<'a> {
    store: &'a Store,
    entries: Vec<LogEntry>,
    /// For each chain, the records that were read and hashed but did not fit into the last parcel.
    pub(crate) read_ahead: BTreeMap<NodeId, VecDeque<(Run, Head)>>,
}

impl<'a> Reader<'a> {
    pub(crate) const fn new(store: &'a Store) -> Self {
        Self { store, entries: Vec::new(), read_ahead: BTreeMap::new() }
    }

    /// Reads a run. Returns `None` if it was concurrently deleted or moved.
    pub(crate) fn read(&mut self, slot: Slot, facts: &RunSummary) -> Result<Option<Run>, ReadError> {
        let run = match slot {
            Slot::Block { file, block } => self.store.archive.read(&self.store.terms.barrier, file, block)?,
            Slot::Entry(index) => match self.run(index) {
                Ok(run) => run,
                Err(ReadError::Log(error)) if error.kind() == io::ErrorKind::NotFound => None,
                Err(error) => return Err(error),
            },
        };
        match run {
            Some(run) if run.facts != *facts => Err(ReadError::Mismatch),
            run => Ok(run),
        }
    }

    /// Reads a node's first run that contains a record after `sequence`, if there is one.
    pub(crate) fn after(&mut self, catalog: &Catalog, node: NodeId, sequence: u64) -> Result<Option<Run>, ReadError> {
        for _ in 0..READ_ATTEMPTS {
            let Some((slot, facts)) = catalog.after(node, sequence) else { return Ok(None) };
            if let Some(run) = self.read(slot, &facts)? {
                return Ok(Some(run));
            }
            // The run was just archived or deleted, so look it up again.
        }
        Err(ReadError::Mismatch)
    }

    /// Like [`Self::after`], but skips damaged runs and reports each to `pass`.
    pub(crate) fn readable_after(
        &mut self,
        catalog: &Catalog,
        node: NodeId,
        mut sequence: u64,
        mut pass: impl FnMut(&RunSummary, &ReadError),
    ) -> Result<Option<Run>, ReadError> {
        loop {
            let Some((_, facts)) = catalog.after(node, sequence) else { return Ok(None) };
            match self.after(catalog, node, sequence) {
                Err(error) if error.is_damage() => pass(&facts, &error),
                run => return run,
            }
            sequence = facts.last();
        }
    }

    /// Reads the run in a log entry. Returns `None` if it holds only intents.
    fn run(&mut self, index: Index) -> Result<Option<Run>, ReadError> {
        let store = self.store;
        let entry = self.entry(index)?;
        if !entry::has_run(&entry.id) {
            return Ok(None);
        }
        Ok(entry::open(&store.terms.barrier, &store.dictionaries, entry)?.run)
    }

    /// Reads an entry and buffers its neighbours.
    fn entry(&mut self, index: Index) -> io::Result<&LogEntry> {
        let at = |entries: &[LogEntry]| entries.binary_search_by_key(&index, |entry| entry.id.index).ok();
        if at(&self.entries).is_none() {
            let from = index - index % READ_BATCH_ENTRIES;
            let together = self.store.log.read(from..from + READ_BATCH_ENTRIES, limits::LOG_READ_BYTES);
            // Ignore errors here, so that one damaged entry does not hide the others.
            self.entries = together.unwrap_or_default();
        }
        if at(&self.entries).is_none() {
            // The batch read hit the size limit before reaching this entry, or included an unreadable entry.
            self.entries = self.store.log.read(index..index + 1, limits::LOG_READ_BYTES)?;
        }
        let found = at(&self.entries).and_then(|at| self.entries.get(at));
        found.ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}
