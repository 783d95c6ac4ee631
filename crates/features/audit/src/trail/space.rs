//! Fits the trail to its disk: measures what it has and needs, and frees space before a node starts.
//!
//! Records need space twice while they move from the log to the archive. If they arrive faster than a small disk can turn
//! them over, the trail is *congested*, and responses are delayed until the log has been archived.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use key_service::Barrier;
use parking_lot::{Mutex, RwLock};
use storage::log::{LogStore, has_next_segment};
use storage::space::{Budget, Space};
use types::NodeId;

use crate::retention::disk::{DiskLimit, Measurement};
use crate::retention::enforce::{Files, Report, Round};
use crate::store::archive::Archive;
use crate::store::catalog::Catalog;
use crate::store::eviction_log::Evictions;
use crate::store::files::{ARCHIVE, LOG, RETAINED, Store, sync};
use crate::store::keys::TrailKeys;
use crate::store::retained::Retained;
use crate::store::usage::Owner;
use crate::trail::node::NodeTrail;
use crate::trail::shared::TrailCore;

/// The log may take 1/N of the space that is available to it, which leaves room for its archive file and the next records.
const LOG_DIVISOR: u64 = 3;
/// A log that is limited to less than this can fill up between two ordinary maintenance passes.
const TIGHT_LOG_BYTES: u64 = 64 << 20;
/// With less free space, archive files would be too small to be worth their overhead.
const MIN_ARCHIVING_BYTES: u64 = 512 << 10;
/// A log that may grow this much cannot fill up before the disk is measured again.
const AMPLE_LOG_BYTES: u64 = 1 << 30;

/// The size of the archive, and the size that its disk has room for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveSize {
    pub stored: u64,
    pub fitting: u64,
}

/// Evictions that have no `AuditEviction` record yet. Pass them to [`NodeTrail::record_evictions`].
#[derive(Clone, Debug, Default)]
pub struct UnrecordedEvictions(pub(super) BTreeMap<Owner, u64>);

impl UnrecordedEvictions {
    pub(super) fn add(&mut self, evicted: &BTreeMap<Owner, u64>) {
        for (owner, records) in evicted {
            *self.0.entry(*owner).or_default() += records;
        }
    }
}

/// What the trail knows about its disk.
#[derive(Debug, Default)]
pub(super) struct DiskState {
    /// The limit, and the time of its latest measurement.
    limit: Mutex<Option<(DiskLimit, Instant)>>,
    /// The directories of the logs and the checkpoint, and their sizes.
    node_dirs: Mutex<Vec<(PathBuf, u64)>>,
    size: Mutex<Option<ArchiveSize>>,
    /// The free space that the Raft log and the checkpoint need now.
    needed_by_node: AtomicU64,
    /// The log size above which the trail is congested. Zero until the disk has been measured.
    log_limit: AtomicU64,
    /// True if waiting would not help, because the log cannot be archived.
    is_archiving_blocked: AtomicBool,
}

impl DiskState {
    pub(super) fn is_tight(&self) -> bool {
        self.log_limit.load(Ordering::Relaxed) < TIGHT_LOG_BYTES
    }

    fn measure_node_dirs(&self) -> u64 {
        let mut dirs = self.node_dirs.lock();
        for (dir, bytes) in dirs.iter_mut() {
            // The measurement fails if a checkpoint replaces the files meanwhile.
            *bytes = storage::tree_bytes(dir).unwrap_or(*bytes);
        }
        dirs.iter().map(|(_, bytes)| bytes).sum()
    }

    pub(super) fn set_archiving_blocked(&self, is_blocked: bool) {
        self.is_archiving_blocked.store(is_blocked, Ordering::Relaxed);
    }
}

/// What the disk allows in one round of retention.
#[derive(Clone, Copy, Debug)]
pub(super) struct Allowance {
    pub(super) capacity: u64,
    pub(super) is_urgent: bool,
}

impl NodeTrail {
    /// Names the node's other directories. The trail evicts as many records as their growth requires.
    pub fn yield_to(&self, dirs: impl IntoIterator<Item = PathBuf>) {
        let mut limit = self.inner.disk.limit.lock();
        let dirs = dirs.into_iter().chain([self.inner.dir.join(LOG)]);
        *self.inner.disk.node_dirs.lock() = dirs.map(|dir| (dir, 0)).collect();
        // Their present size is not growth.
        *limit = None;
    }

    /// Sets the free space that the node's other files need now. The trail evicts records to provide it.
    pub fn leave_free(&self, bytes: u64) {
        self.inner.disk.needed_by_node.store(bytes, Ordering::Relaxed);
    }

    /// Returns the latest measurement, unless the disk does not report its size.
    pub fn archive_size(&self) -> Option<ArchiveSize> {
        *self.inner.disk.size.lock()
    }

    /// Returns the size that the archive can reach within its limit and its disk.
    pub(super) fn capacity(&self) -> u64 {
        let on_disk = self.archive_size().map_or(u64::MAX, |size| size.fitting.max(size.stored));
        self.inner.retention().archive_bytes.min(on_disk)
    }
}

impl TrailCore {
    /// Measures the disk. One that does not report its size sets no limit.
    pub(super) fn disk_allowance(&self, store: &Store, files: &Files<'_>) -> Allowance {
        let mut state = self.disk.limit.lock();
        let node = self.disk.measure_node_dirs();
        let Ok(Budget { free, reserve, .. }) = self.options.reserve.budget(&self.dir) else {
            self.disk.log_limit.store(u64::MAX, Ordering::Relaxed);
            return Allowance { capacity: u64::MAX, is_urgent: false };
        };
        let log_limit = (free + store.log.state().bytes) / LOG_DIVISOR;
        self.disk.log_limit.store(log_limit, Ordering::Relaxed);
        let needed = self.needed_bytes(store) + self.disk.needed_by_node.load(Ordering::Relaxed);
        store.log.leave_free(needed);
        let disk = Measurement { stored: files.bytes(), node, free, reserve, needed };
        *self.disk.size.lock() = Some(ArchiveSize { stored: disk.stored, fitting: disk.fitting() });

        let (limit, measured_at) = state.get_or_insert_with(|| (DiskLimit::new(disk), Instant::now()));
        let elapsed = std::mem::replace(measured_at, Instant::now()).elapsed();
        Allowance { capacity: limit.capacity(disk, elapsed), is_urgent: free < needed }
    }

    pub(super) fn is_congested(&self) -> bool {
        // Every request asks, so a disk with ample space avoids the log's lock.
        if self.disk.log_limit.load(Ordering::Relaxed) >= AMPLE_LOG_BYTES {
            return false;
        }
        // Archiving starts only above `log_bytes`.
        let lowest_limit = self.options.log_bytes.saturating_add(self.options.log_bytes / 4);
        let limit = self.disk.log_limit.load(Ordering::Relaxed).max(lowest_limit);
        self.store().is_some_and(|store| store.log.state().bytes > limit)
            && !self.disk.is_archiving_blocked.load(Ordering::Relaxed)
    }

    /// Returns the free space that reopening a failed log requires: its current segment and the next.
    pub(super) const fn bytes_to_reopen(&self) -> u64 {
        2 * self.options.segment_bytes
    }

    /// Returns the free space that the trail's own next writes need.
    fn needed_bytes(&self, store: &Store) -> u64 {
        if self.committer.unavailable().is_some() {
            return self.bytes_to_reopen();
        }
        let next_segment = if has_next_segment(&self.dir.join(LOG)) { 0 } else { self.options.segment_bytes };
        // An archive file is written before its records leave the log.
        let is_due = store.uncompressed_log_bytes() > self.options.log_bytes;
        next_segment + if is_due { self.options.log_bytes } else { 0 }
    }

    /// Returns how much of the log may go into the next archive file. A log that is larger than the free space is thus
    /// archived in steps, each of which frees space for the next.
    pub(super) fn archive_file_limit(&self, store: &Store) -> io::Result<u64> {
        if self.disk.is_tight() {
            // This completes the purge of the previous step.
            sync(&store.log)?;
        }
        match Space::of(&self.dir) {
            Ok(Space { free, .. }) if free < MIN_ARCHIVING_BYTES => Err(io::ErrorKind::StorageFull.into()),
            Ok(Space { free, .. }) => Ok(free / 2),
            Err(_) => Ok(u64::MAX),
        }
    }
}

/// Evicts records from the closed trail in `dir`, so that the largest attainable one of `targets` is free in addition to
/// the space for its own next segment. If none is attainable, nothing is evicted. Leaves its log alone. Blocks.
///
/// # Errors
/// Fails if the trail's files cannot be opened or deleted.
pub fn make_room(
    dir: &Path,
    node: NodeId,
    cluster: Arc<Barrier>,
    targets: &[u64],
    segment_bytes: u64,
) -> io::Result<UnrecordedEvictions> {
    let mut unrecorded = UnrecordedEvictions::default();
    let next_segment = if has_next_segment(&dir.join(LOG)) { 0 } else { segment_bytes };
    let targets = || targets.iter().map(|target| target + next_segment);
    let free = Space::of(dir)?.free;
    if targets().all(|target| target <= free) || !dir.join(TrailKeys::FILE).try_exists()? {
        return Ok(unrecorded);
    }
    let keys = TrailKeys::open(dir, node, cluster).map_err(io::Error::other)?;
    let barrier = &keys.barrier;
    let archive = Archive::open(&dir.join(ARCHIVE), barrier)?;
    let retained = RwLock::new(Retained::open(&dir.join(RETAINED), barrier)?);
    let evictions = Evictions::open(dir, barrier)?;
    let catalog = Catalog::default();
    archive.load_catalog(&catalog);
    let measured = Mutex::default();
    let files = Files {
        barrier,
        archive: &archive,
        retained: &retained,
        evictions: &evictions,
        catalog: &catalog,
        measured: &measured,
    };

    let Some(target) = targets().filter(|target| *target <= free + files.bytes()).max() else { return Ok(unrecorded) };
    loop {
        // Files occupy whole blocks, so only the file system knows how much an eviction has freed.
        let missing = target.saturating_sub(Space::of(dir)?.free);
        if missing == 0 {
            return Ok(unrecorded);
        }
        let capacity = files.bytes().saturating_sub(missing);
        let mut report = Report::default();
        Round { files, node, capacity, is_urgent: true, is_expired: &|_| false }.run(&mut report)?;
        if report.evicted.is_empty() {
            return Ok(unrecorded);
        }
        unrecorded.add(&report.evicted);
    }
}
