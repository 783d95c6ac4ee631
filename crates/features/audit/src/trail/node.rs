//! A node's on-disk audit trail.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirEntry};
use std::io;
use std::ops::{ControlFlow, RangeInclusive};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use key_service::Barrier;
use parking_lot::{Mutex, RwLock};
#[cfg(test)]
use storage::log::LogStore;
use storage::space::Reserve;
use tasks::Supervisor;
use types::{AccountId, NodeId, Timestamp};

use crate::backup::ExportSource;
use crate::gaps::Gap;
use crate::query::{LocatedRecord, Page, Search};
use crate::record::Record;
use crate::replication::copies::{Parcel, ParcelSource};
use crate::retention::forecast::Growth;
use crate::store::run::Head;
use crate::trail::before_rejoin::FormerTrail;
use crate::trail::completeness::ALL_TIME;
use crate::trail::read::unreadable;
use crate::trail::shared::TrailCore;
use crate::trail::space::UnrecordedEvictions;
use crate::trail::{Trail, TrailFuture};
use crate::unavailable::Unavailable;
use crate::verify::chain::cutoff;
use crate::write::ticket::Ticket;
use crate::write::witness::{NOTE_STALE_AFTER, Receipt};

/// How long a search waits for earlier records to become durable.
const SEARCH_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a backup waits for the newest records of the other members.
const COPY_ROUND_TIMEOUT: Duration = Duration::from_secs(15);

/// Size limits and settings of a trail.
#[derive(Clone, Debug)]
pub struct TrailOptions {
    /// Size of a log segment. Two segments always exist.
    pub segment_bytes: u64,
    /// Log size above which older records are archived.
    pub log_bytes: u64,
    /// Archive size above which the largest owners' records are evicted, unless the disk holds less.
    pub archive_bytes: u64,
    /// Retention period in days.
    pub days: u32,
    /// Region used in records about the trail itself.
    pub region: String,
    pub now: fn() -> Timestamp,
    /// The clock by which records expire, if it is not `now`. It must never be ahead of `now`.
    pub retention_now: Option<fn() -> Timestamp>,
    /// Receives a panic of the maintenance thread.
    pub supervisor: Supervisor,
    /// The free space that the archive leaves on its disk.
    pub reserve: Reserve,
}

/// The [`TrailOptions`] that can change while a trail is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionLimits {
    pub days: u32,
    pub archive_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrailMetrics {
    /// This node's records written since startup.
    pub written: u64,
    /// This node's records that are not yet durable.
    pub waiting: u64,
    /// Total size of all files, including copies of other nodes' records.
    pub disk_bytes: u64,
    /// Number of records that were evicted for lack of space and would otherwise still be kept. The count persists
    /// across restarts.
    pub evicted: u64,
}

/// The audit trail of a node. Dropping it flushes pending records.
#[derive(Debug)]
pub struct NodeTrail {
    pub(super) inner: Arc<TrailCore>,
    maintenance: Option<JoinHandle<()>>,
    /// Why new requests should be rejected although the log still accepts records.
    stalled: RwLock<Option<Unavailable>>,
    /// The nodes whose records have contradicted this node's copies since it started.
    contradicted: Mutex<BTreeSet<NodeId>>,
    /// The reason why each former trail could not be merged.
    failed_merges: Mutex<BTreeMap<PathBuf, String>>,
}

impl NodeTrail {
    /// Opens or creates a node's trail in a dedicated directory. If that fails, the trail rejects records with the
    /// reason and keeps retrying in the background.
    ///
    /// # Errors
    /// Fails only if the maintenance thread cannot be spawned.
    pub fn open(dir: PathBuf, node: NodeId, cluster: Arc<Barrier>, options: TrailOptions) -> io::Result<Self> {
        let trail = Self::open_without_deleting(dir, node, cluster, options)?;
        trail.enforce_retention(trail.inner.retention());
        Ok(trail)
    }

    /// Like [`Self::open`], but deletes records only for lack of disk space until [`Self::enforce_retention`] is called.
    pub fn open_without_deleting(
        dir: PathBuf,
        node: NodeId,
        cluster: Arc<Barrier>,
        options: TrailOptions,
    ) -> io::Result<Self> {
        let spawner = options.supervisor.critical();
        let inner = Arc::new(TrailCore::new(dir, node, cluster, options));
        inner.try_open();
        let keeping = Arc::clone(&inner);
        let maintenance = spawner.spawn_thread("audit-keeper", move || keeping.run_maintenance())?;
        Ok(Self {
            inner,
            maintenance: Some(maintenance),
            stalled: RwLock::default(),
            contradicted: Mutex::default(),
            failed_merges: Mutex::default(),
        })
    }

    /// Deletes records according to `limits` from now on.
    pub fn enforce_retention(&self, limits: RetentionLimits) {
        self.inner.maintenance.enforce_retention(limits);
    }

    /// Adds the `AuditEviction` records for evictions that preceded the opening of the trail.
    pub fn record_evictions(&self, evictions: &UnrecordedEvictions) {
        self.inner.maintenance.record_later(evictions);
    }

    /// Returns the limits in effect, or `None` before [`Self::enforce_retention`].
    pub fn retention_limits(&self) -> Option<RetentionLimits> {
        self.inner.maintenance.enforced_retention()
    }

    /// Returns the limits in effect, and the archive size that their retention period needs at the recent rate. Returns
    /// `None` if it is too early to tell. Blocks during an eviction.
    pub fn forecast(&self) -> Option<(RetentionLimits, u64)> {
        let limits = self.retention_limits()?;
        let store = self.inner.store()?;
        let mut growth = Growth::until((self.inner.options.now)());
        store.archive.each_block_size(|block, bytes| growth.add(block.latest, bytes));
        let stored = store.archive.bytes() + store.retained().bytes();
        Some((limits, growth.needed_bytes(stored, RetentionLimits { archive_bytes: self.capacity(), ..limits })?))
    }

    /// Sets the gauge of in-flight requests, so that records that are about to arrive can share a batch.
    pub fn set_load_gauge(&self, in_flight: Arc<AtomicUsize>) {
        self.inner.committer.set_load_gauge(in_flight);
    }

    /// Writes a summary now, however few records are new. Returns whether it was written.
    #[cfg(test)]
    pub(crate) async fn summarize(&self) -> bool {
        let inner = Arc::clone(&self.inner);
        tasks::blocking(move || inner.summarize(&inner.store().unwrap())).await.unwrap().unwrap()
    }

    /// Stores the dictionary that is due, and deletes unused ones.
    #[cfg(test)]
    pub(crate) fn update_dictionaries(&self) {
        self.inner.store().unwrap().update_dictionaries().unwrap();
    }

    /// Returns the total size of the log's entries.
    #[cfg(test)]
    pub(crate) fn log_bytes(&self) -> u64 {
        self.inner.store().unwrap().log.state().bytes
    }

    /// Runs a whole pass of the scrub.
    #[cfg(test)]
    pub(crate) async fn scrub(&self) {
        let inner = Arc::clone(&self.inner);
        let store = self.inner.store().unwrap();
        let pass = move || {
            store.archive.sizes().into_keys().try_for_each(|file| inner.scrub_archive(&store, file))?;
            inner.scrub_log(&store)
        };
        tasks::blocking(pass).await.unwrap().unwrap();
    }

    /// Blocks the log thread, like a hung disk, until the returned sender is dropped.
    #[cfg(test)]
    pub(crate) fn stall_log(&self) -> std::sync::mpsc::Sender<()> {
        let (resume, resumed) = std::sync::mpsc::channel();
        self.inner.store().unwrap().log.append(Vec::new(), Box::new(move |_| _ = resumed.recv()));
        resume
    }

    /// Archives the log entries before `end`.
    #[cfg(test)]
    pub(crate) fn archive_before(&self, end: u64) {
        let store = self.inner.store().unwrap();
        store.archive(self.inner.node, &self.inner.catalog, end, u64::MAX).unwrap();
        crate::store::files::sync(&store.log).unwrap();
        assert_eq!(store.first(), end);
    }

    /// Returns the number of log entries that were decrypted to open the trail.
    #[cfg(test)]
    pub(crate) fn replayed_entries(&self) -> Option<u64> {
        self.inner.store().map(|store| store.replayed_entries)
    }

    /// Returns a witness note with this node's recent intents. Once the receipt is confirmed, the corresponding
    /// requests do not need to wait for the disk.
    pub fn note(&self) -> Option<(Bytes, Receipt)> {
        self.inner.committer.note(&self.inner.cluster)
    }

    /// Returns a note without intents, which lets a witness discard earlier notes whose batches are now durable.
    pub fn empty_note(&self) -> Bytes {
        self.inner.committer.mark().note(&self.inner.cluster, self.inner.node, &[])
    }

    /// Accepts a note from another member. Returns true if this node will record the note's requests should that member
    /// fail to record them.
    pub fn witness(&self, node: NodeId, note: &[u8]) -> bool {
        self.inner.witness.hold(node, note, &self.inner.cluster, &self.inner.committer)
    }

    /// Stops accepting notes before shutdown. Returns whether any notes are still held.
    pub fn stop_witnessing(&self) -> bool {
        self.inner.witness.close();
        self.inner.witness.has_notes()
    }

    /// Writes the intents from all held notes to the log, so that they are recorded on the next start. Blocks on disk
    /// I/O.
    pub fn persist_notes(&self) {
        if let Some(store) = self.inner.store() {
            self.inner.process_notes(&store, Instant::now() + NOTE_STALE_AFTER);
        }
    }

    /// Processes the held notes as the maintenance thread would after `time` has passed.
    #[cfg(test)]
    pub(crate) fn process_notes_after(&self, time: Duration) {
        self.inner.process_notes(&self.inner.store().unwrap(), Instant::now() + time);
    }

    /// Archives the whole log and runs retention until the trail is within its capacity.
    #[cfg(test)]
    pub(crate) async fn settle(&self) {
        let inner = &self.inner;
        let store = self.inner.store().unwrap();
        self.flush().durable().await.unwrap();
        inner.archive_all().unwrap();
        loop {
            inner.apply_retention(&store).unwrap();
            self.flush().durable().await.unwrap();
            if store.archive.bytes() + store.retained().bytes() <= inner.retention().archive_bytes {
                return;
            }
        }
    }

    /// Archives the whole log now.
    ///
    /// # Errors
    /// Fails if the trail is not open or cannot be written.
    pub async fn archive_all(&self) -> io::Result<()> {
        self.inner.committer.flush().durable().await.map_err(io::Error::other)?;
        let inner = Arc::clone(&self.inner);
        tasks::blocking(move || inner.archive_all()).await.map_err(io::Error::other)?
    }

    /// Returns a ticket that completes when all previously added records are durable, including those whose tickets
    /// were dropped.
    pub fn flush(&self) -> Ticket {
        self.inner.committer.flush()
    }

    /// Rewraps the trail's keys under the cluster's active barrier term if necessary. Returns the barrier term that the
    /// trail depends on.
    ///
    /// # Errors
    /// Fails if the trail is not open or its key file cannot be written.
    pub fn rewrap_keys(&self) -> io::Result<u32> {
        self.inner.require_store().map_err(io::Error::other)?.terms.renew().map_err(io::Error::other)
    }

    pub fn reserve(&self) -> &Reserve {
        &self.inner.options.reserve
    }

    pub fn dir(&self) -> &Path {
        &self.inner.dir
    }

    pub fn node(&self) -> NodeId {
        self.inner.node
    }

    /// Returns the durable head of this node's chain.
    pub fn head(&self) -> Option<Head> {
        self.inner.catalog.head(self.inner.node)
    }

    /// Returns each node's next records after the sequence numbers in `known`, up to a size limit, for replication to a
    /// peer. Blocks on disk I/O.
    pub fn parcels_after(&self, known: &BTreeMap<NodeId, u64>) -> Result<Vec<Parcel>, Unavailable> {
        let inner = &self.inner;
        let store = self.inner.require_store()?;
        let own = (inner.node, inner.committer.recent());
        let source = ParcelSource {
            store: &store,
            catalog: &inner.catalog,
            cluster: &inner.cluster,
            recent_parcels: &inner.parcels,
            own,
            // The peer gets a hole, which another member may be able to fill.
            on_damage: &|run, error| {
                inner.log_damaged_run(run, error);
                ControlFlow::Continue(())
            },
        };
        source.parcels_after(known, inner.expiry()).map_err(|error| unreadable(&error))
    }

    /// Opens the trail that a former node of this cluster left in `dir`, with that node's barrier keys if they differ from
    /// the cluster's. Blocks on disk I/O.
    pub fn open_former(&self, dir: &Path, keys: Option<Barrier>) -> io::Result<FormerTrail> {
        let inner = &self.inner;
        let keys = keys.map_or_else(|| Arc::clone(&inner.cluster), Arc::new);
        FormerTrail::open(dir, keys, Arc::clone(&inner.cluster), cutoff((inner.options.now)(), inner.retention().days))
    }

    pub fn report_failed_merge(&self, dir: PathBuf, reason: String) {
        self.failed_merges.lock().insert(dir, reason);
    }

    /// Returns the former trails that could not be merged since the start, with the reasons.
    pub fn failed_merges(&self) -> BTreeMap<PathBuf, String> {
        self.failed_merges.lock().clone()
    }

    /// Takes over the requests that were in flight when a former node stopped. They may have returned a value, and
    /// their intents are the only evidence. The ticket completes when this node's log holds the intents.
    ///
    /// # Errors
    /// Fails if the log cannot accept intents.
    pub fn adopt_unfinished(&self, former: &FormerTrail) -> io::Result<Ticket> {
        let unfinished = former.unfinished();
        if !unfinished.is_empty() && !self.inner.committer.adopt(unfinished) {
            return Err(io::Error::other("its unfinished requests cannot be recorded"));
        }
        Ok(self.flush())
    }

    pub(super) fn report_contradiction(&self, node: NodeId) {
        self.contradicted.lock().insert(node);
    }

    /// Returns the nodes whose records have contradicted this node's copies since it started.
    pub fn contradicted_chains(&self) -> BTreeSet<NodeId> {
        self.contradicted.lock().clone()
    }

    /// Makes [`Trail::ready`] fail with `reason` until it is cleared. Records are still accepted.
    pub fn set_stalled(&self, reason: Option<Unavailable>) {
        *self.stalled.write() = reason;
    }

    /// Returns whether the trail rejects records. Unlike [`Trail::ready`], this ignores [`Self::set_stalled`].
    pub fn has_failed(&self) -> bool {
        self.inner.committer.ready().is_err()
    }

    /// Starts a sync of the log without adding a record.
    pub fn probe_disk(&self) {
        self.inner.committer.probe_disk();
    }

    /// Returns a node's records after `sequence` from the next undamaged run, oldest first. Blocks on disk I/O.
    pub fn records_after(&self, node: NodeId, sequence: u64) -> Result<Vec<LocatedRecord>, Unavailable> {
        self.inner.records_after(node, sequence)
    }

    /// Returns the current metrics. This reads the metadata of every file.
    pub fn metrics(&self) -> TrailMetrics {
        let committer = &self.inner.committer;
        let disk_bytes = bytes_in(&self.inner.dir);
        let evicted = self.inner.store().map_or(0, |store| store.evictions.records());
        TrailMetrics { written: committer.written(), waiting: committer.waiting(), disk_bytes, evicted }
    }

    /// Counts this node's records since startup.
    pub fn written(&self) -> u64 {
        self.inner.committer.written()
    }

    /// Counts this node's records after `sequence`.
    pub fn own_count_after(&self, sequence: u64) -> u64 {
        self.inner.catalog.count_after(self.inner.node, sequence)
    }

    /// Returns the number of log entries written so far.
    #[cfg(test)]
    pub(crate) fn batches(&self) -> u64 {
        self.inner.store().and_then(|store| store.log.state().last).map_or(0, |last| last.index + 1)
    }

    #[cfg(test)]
    pub(crate) fn search_slots(&self) -> &tasks::FairPool<Option<AccountId>> {
        &self.inner.searches
    }

    /// Returns whether the log contains intent entries.
    #[cfg(test)]
    pub(crate) fn log_has_intents(&self) -> bool {
        let store = self.inner.store().unwrap();
        let entries = store.log.read(store.first()..store.next(), usize::MAX).unwrap();
        let open = |entry| crate::store::entry::open(&store.terms.barrier, &store.dictionaries, entry).unwrap();
        entries.iter().any(|entry| !open(entry).intents.is_empty())
    }

    pub fn archive_bytes(&self) -> u64 {
        self.inner.store().map_or(0, |store| store.archive.bytes())
    }

    pub fn archived(&self) -> u64 {
        self.inner.catalog.archived()
    }
}

impl Trail for NodeTrail {
    fn ready(&self) -> Result<(), Unavailable> {
        self.inner.committer.ready()?;
        self.stalled.read().clone().map_or(Ok(()), Err)
    }

    fn is_congested(&self) -> bool {
        self.inner.is_congested()
    }

    fn add(&self, record: Record) -> Ticket {
        self.inner.committer.add(&record)
    }

    fn begin(&self, intent: &Record) -> Option<Ticket> {
        Some(self.inner.committer.begin(intent))
    }

    fn end(&self, record: &Record, intent: &Ticket) -> Ticket {
        self.inner.committer.end_request(record, intent)
    }

    fn withdraw(&self, request_id: &str, intent: &Ticket) {
        self.inner.committer.withdraw(request_id, intent);
    }

    fn flush_soon(&self) {
        self.inner.committer.flush_soon();
    }

    fn take_unfinished(&self) -> Vec<Record> {
        self.inner.committer.take_unfinished()
    }

    fn last_sequences(&self) -> BTreeMap<NodeId, u64> {
        self.inner.catalog.heads().into_iter().map(|(node, head)| (node, head.sequence)).collect()
    }

    fn each_after(
        &self,
        node: NodeId,
        after: u64,
        to: &mut dyn FnMut(&LocatedRecord) -> bool,
    ) -> Result<u64, Unavailable> {
        self.inner.each_after(node, after, to)
    }

    fn find<'a>(&'a self, search: &'a Search) -> TrailFuture<'a, Page> {
        let inner = Arc::clone(&self.inner);
        let search = search.clone();
        Box::pin(async move {
            // Flush first, so that a client can find its own requests. If the flush fails, search without the newest
            // records.
            let _newest = tokio::time::timeout(SEARCH_FLUSH_TIMEOUT, inner.committer.flush().durable()).await;
            let turn = inner.searches.acquire(search.account).await;
            let turn = turn.map_err(|_| Unavailable("too many searches are waiting".to_owned()))?;
            // Dropping this future closes the channel.
            let (caller, _waiting) = tokio::sync::oneshot::channel::<()>();
            let find = move || {
                let _turn = turn;
                inner.find(&search, || caller.is_closed())
            };
            let found = tasks::blocking(find).await;
            found.unwrap_or_else(|_| Err(Unavailable("the search was aborted".to_owned())))
        })
    }

    fn covered_days(&self) -> u64 {
        self.inner.covered_days()
    }

    fn gaps(&self, account: Option<AccountId>, period: RangeInclusive<Timestamp>) -> TrailFuture<'_, Vec<Gap>> {
        Box::pin(self.wait_for_copies(account, period))
    }

    fn export(&self) -> TrailFuture<'_, ExportSource> {
        let inner = &self.inner;
        Box::pin(async move {
            let has_peers = inner.completeness.members().is_some_and(|members| members.len() > 1);
            if has_peers && tokio::time::timeout(COPY_ROUND_TIMEOUT, self.next_copy_round()).await.is_err() {
                tracing::warn!("a member is responding slowly; its newest audit records will be in the next backup");
            }
            // Records that no member has cannot be exported later either.
            self.gaps(None, ALL_TIME).await?;
            inner.committer.flush().durable().await?;
            Ok(ExportSource {
                store: Arc::downgrade(&inner.require_store()?),
                catalog: Arc::clone(&inner.catalog),
                heads: inner.catalog.heads(),
                cluster_term: inner.cluster.active_term(),
                days: inner.retention().days,
                capacity: self.capacity(),
                now: inner.retention_now(),
            })
        })
    }
}

impl Drop for NodeTrail {
    fn drop(&mut self) {
        self.inner.maintenance.stop();
        if let Some(maintenance) = self.maintenance.take() {
            // A panic in that thread has already been reported.
            let _ended = maintenance.join();
        }
        self.inner.committer.close();
        self.inner.close_store();
    }
}

/// Returns the total size of the files under `dir`. Files that are deleted concurrently count as empty.
fn bytes_in(dir: &Path) -> u64 {
    let bytes = |entry: DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path()),
        // A quarantined segment may have two hard links.
        Ok(metadata) => metadata.len() / metadata.nlink().max(1),
        Err(_) => 0,
    };
    fs::read_dir(dir).into_iter().flatten().flatten().map(bytes).sum()
}
