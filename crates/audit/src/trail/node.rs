//! A node's on-disk audit trail and its maintenance thread.
//!
//! While the trail is unavailable, the node rejects requests whose records must be durable. It tries to reopen the
//! trail every second, and recovers automatically once the disk has space or works again, or once the cluster has
//! supplied a missing barrier term.
//!
//! Damaged files are quarantined, not deleted, and a log loses only its damaged entries. The node then starts a new
//! chain with higher sequence numbers than any used before, so that no number identifies two records.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::fs::{self, DirEntry};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError, RwLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;
use key_service::Barrier;
use prost::Message;
use storage::log::LogStore;
use tasks::{FairPool, PoolLimits};
use tokio::sync::watch;
use types::{AccountId, NodeId, Timestamp, TrailChain};

use crate::backup::ExportSource;
use crate::record::decode::decode_record;
use crate::record::event_id::event_id;
use crate::record::schema as pb;
use crate::record::{Kind, Record, Value};
use crate::replication::copies::{Parcel, ParcelError, ParcelSource, RecentParcels, open_parcels};
use crate::retention::enforce::{Report, Round};
use crate::retention::fair_share::Owner;
use crate::retention::retained::is_damage;
use crate::search::query::{LocatedRecord, Page, RecordPosition, Search};
use crate::search::scan::PageScan;
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::files::{Archived, DamageScope, OpenError, ReadError, Reader, Store, quarantine_all, sync};
use crate::store::run::{Head, RunSummary, message};
use crate::store::salvage::rescue;
use crate::trail::before_rejoin::FormerTrail;
use crate::trail::{Ticket, Trail, TrailFuture, Unavailable};
use crate::verify::chain::{Anchor, Expected, cutoff, verify};
use crate::verify::gaps::GAP_ACTION;
use crate::write::group_commit::{Committer, MAX_REQUEST_TIME, unavailable_reason};
use crate::write::witness::{NOTE_STALE_AFTER, Receipt, Witness};

/// Nice value increment for the maintenance thread.
const NICE: i32 = 10;
/// Interval between maintenance passes.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);
/// When the log is archived, the newest 1/N of its entries stay in it.
const LOG_KEEP_DIVISOR: u64 = 4;
/// Polling interval while waiting for in-flight requests to complete.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Limits on concurrent searches, which are shared fairly among accounts. Each search keeps a CPU busy until it
/// finishes.
const SEARCHES: PoolLimits = PoolLimits { capacity: 4, share_percent: 75, waiters: 1_024 };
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
    /// Archive size above which the largest owners' records are evicted.
    pub archive_bytes: u64,
    /// Retention period in days.
    pub days: u32,
    /// Region used in records about the trail itself.
    pub region: String,
    pub now: fn() -> Timestamp,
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
    inner: Arc<TrailCore>,
    keeper: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct TrailCore {
    dir: PathBuf,
    node: NodeId,
    cluster: Arc<Barrier>,
    options: TrailOptions,
    catalog: Arc<Catalog>,
    committer: Arc<Committer>,
    store: RwLock<Option<Arc<Store>>>,
    /// True once the log has failed or could not be opened. Reopening then requires enough free space.
    needs_space: AtomicBool,
    /// Concurrency limit for searches. Cluster-wide searches use the key `None`.
    searches: FairPool<Option<AccountId>>,
    logged_damage: LoggedDamage,
    /// Cache of the parcels recently built for peers.
    parcels: RecentParcels,
    witness: Witness,
    /// The cluster's members, published at the start of each replication round. `None` before the first round.
    members: watch::Sender<Option<BTreeSet<NodeId>>>,
    /// The next log index as of the previous maintenance pass.
    seen: AtomicU64,
    is_closing: Mutex<bool>,
    closing: Condvar,
}

impl NodeTrail {
    /// Opens or creates a node's trail in a dedicated directory. If that fails, the trail rejects records with the
    /// reason and keeps retrying in the background.
    ///
    /// # Errors
    /// Fails only if the maintenance thread cannot be spawned.
    pub fn open(dir: PathBuf, node: NodeId, cluster: Arc<Barrier>, options: TrailOptions) -> io::Result<Self> {
        let inner = Arc::new(TrailCore::new(dir, node, cluster, options));
        inner.try_open();
        let keeping = Arc::clone(&inner);
        let keeper = thread::Builder::new().name("audit-keeper".to_owned()).spawn(move || keeping.run_maintenance())?;
        Ok(Self { inner, keeper: Some(keeper) })
    }

    /// Sets the gauge of in-flight requests, so that records that are about to arrive can share a batch.
    pub fn set_load_gauge(&self, in_flight: Arc<AtomicUsize>) {
        self.inner.committer.set_load_gauge(in_flight);
    }

    /// Lets responses wait for their intent instead of their final record, whenever `may_begin` returns true. Binaries
    /// at cluster version 1 cannot open a log that contains intents.
    pub fn enable_intents(&self, may_begin: impl Fn() -> bool + Send + Sync + 'static) {
        self.inner.committer.enable_intents(Box::new(may_begin));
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
        let (inner, store) = (&self.inner, self.inner.store().unwrap());
        self.flush().durable().await.unwrap();
        inner.archive_all().unwrap();
        loop {
            inner.apply_retention(&store).unwrap();
            self.flush().durable().await.unwrap();
            if store.archive.bytes() + store.retained().bytes() <= inner.options.archive_bytes {
                return;
            }
        }
    }

    /// Archives the whole log, which drops its intents. If intents were disabled before the call, binaries at cluster
    /// version 1 can open the trail afterwards.
    ///
    /// # Errors
    /// Fails if the trail is not open or cannot be written.
    pub async fn purge_intents(&self) -> io::Result<()> {
        let (inner, committer) = (&self.inner, &self.inner.committer);
        // Allow one maintenance pass to detect an unfinished request, and another for the service to record it.
        let until = Instant::now() + MAX_REQUEST_TIME + 2 * MAINTENANCE_INTERVAL;
        let is_busy = || committer.has_open_intents() || inner.witness.has_notes() || inner.needs_intents();
        while is_busy() && Instant::now() < until {
            tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
        }
        committer.flush().durable().await.map_err(io::Error::other)?;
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
    /// peer. If `packed` is set, they are compressed; see [`Self::accepts_packed`]. Blocks on disk I/O.
    pub fn parcels_after(&self, known: &BTreeMap<NodeId, u64>, packed: bool) -> Result<Vec<Parcel>, Unavailable> {
        let (inner, store) = (&self.inner, self.inner.require_store()?);
        let own = (inner.node, inner.committer.recent());
        let source =
            ParcelSource { store: &store, catalog: &inner.catalog, cluster: &inner.cluster, made: &inner.parcels, own };
        Ok(source.parcels_after(known, packed, inner.expiry()))
    }

    /// Returns whether copies of other nodes' records may be stored compressed. As with intents, binaries at cluster
    /// version 1 cannot read compressed copies.
    pub fn accepts_packed(&self) -> bool {
        self.inner.committer.intents_enabled()
    }

    /// Signals that the previous replication round is over and that a new one starts with these members.
    pub fn begin_copy_round(&self, members: BTreeSet<NodeId>) {
        self.inner.members.send_replace(Some(members));
    }

    /// Opens the trail that a former node of this cluster left in `dir`. Blocks on disk I/O.
    pub fn open_former(&self, dir: &Path) -> io::Result<FormerTrail> {
        let TrailOptions { now, days, .. } = self.inner.options;
        FormerTrail::open(dir, Arc::clone(&self.inner.cluster), cutoff(now(), days))
    }

    /// Takes over the requests that were in flight when a former node stopped. They may have returned a value, and
    /// their intents are the only evidence. The ticket completes when this node's log holds the intents.
    ///
    /// # Errors
    /// Fails if the log cannot accept intents.
    pub fn adopt_unfinished(&self, former: &FormerTrail) -> io::Result<Ticket> {
        let (committer, unfinished) = (&self.inner.committer, former.unfinished());
        if !unfinished.is_empty() && !committer.add_witnessed(&unfinished.frames()) {
            return Err(io::Error::other("its unfinished requests cannot be recorded"));
        }
        committer.add_unfinished(unfinished.clone());
        Ok(self.flush())
    }

    /// Stores other nodes' records that were received from a peer. Records that cannot be written are requested again.
    ///
    /// # Errors
    /// Fails if the records contradict earlier copies or cannot be decrypted yet.
    pub fn import_parcels(&self, parcels: &[Parcel]) -> Result<Ticket, ParcelError> {
        let inner = &self.inner;
        let runs = open_parcels(&inner.cluster, inner.node, inner.catalog.heads(), parcels)?;
        Ok(if runs.is_empty() { Ticket::completed(Ok(())) } else { inner.committer.add_copies(runs) })
    }

    /// Returns this node's records after `sequence` from the next undamaged run, oldest first. Blocks on disk I/O.
    pub fn own_after(&self, sequence: u64) -> Result<Vec<LocatedRecord>, Unavailable> {
        self.inner.own_after(sequence)
    }

    /// Returns the current metrics. This reads the metadata of every file.
    pub fn metrics(&self) -> TrailMetrics {
        let committer = &self.inner.committer;
        let disk_bytes = bytes_in(&self.inner.dir);
        let evicted = self.inner.store().map_or(0, |store| store.evictions.records());
        TrailMetrics { written: committer.written(), waiting: committer.waiting(), disk_bytes, evicted }
    }

    /// Counts this node's records after `sequence`.
    pub fn own_count_after(&self, sequence: u64) -> u64 {
        self.inner.catalog.count_after(self.inner.node, sequence)
    }

    /// Verifies the hash chains of all nodes against `anchors`. Blocks, for minutes if the trail is long.
    pub fn verify(&self, anchors: &[Anchor]) -> Result<Vec<TrailChain>, Unavailable> {
        let (inner, store) = (&self.inner, self.inner.require_store()?);
        let members = inner.members.borrow().clone();
        // A current member is responsible for verifying the end of its own chain.
        let may_lag = |anchor: &Anchor| members.as_ref().is_none_or(|members| members.contains(&anchor.node));
        let cutoff = cutoff((inner.options.now)(), inner.options.days);
        let expected = Expected { this: inner.node, anchors, cutoff, may_lag: &may_lag };
        verify(&store, &inner.catalog, &expected, &mut |_| Ok(())).map_err(|error| unreadable(&error))
    }

    /// Like [`Self::verify`], for an offline copy of a trail directory. Also returns the node that the copy belongs to.
    ///
    /// The decrypted records are written to `extract`, in the audit format described in the manual. The retention
    /// period of `days` is counted back from the newest record in the copy.
    ///
    /// # Errors
    /// Fails if the files cannot be opened or `extract` cannot be written.
    pub fn verify_copy(
        dir: &Path,
        cluster: Arc<Barrier>,
        anchors: &[Anchor],
        days: u32,
        extract: &mut dyn Write,
    ) -> io::Result<(NodeId, Vec<TrailChain>)> {
        let catalog = Catalog::default();
        let (node, store) = Store::open_existing(dir, cluster, &catalog)?;
        let newest = catalog.latest();
        let may_lag = |anchor: &Anchor| catalog.head(anchor.node).is_some() && anchor.time.plus(COPY_LAG) >= newest;
        let expected = Expected { this: node, anchors, cutoff: cutoff(newest, days), may_lag: &may_lag };
        let chains = verify(&store, &catalog, &expected, &mut |run| {
            extract.write_all(&run.facts.node.0.to_le_bytes())?;
            extract.write_all(&run.facts.first.to_le_bytes())?;
            extract.write_all(&(run.frame_bytes().len() as u64).to_le_bytes())?;
            extract.write_all(run.bytes())
        })?;
        Ok((node, chains))
    }

    /// Returns the number of log entries written so far.
    #[cfg(test)]
    pub(crate) fn batches(&self) -> u64 {
        self.inner.store().and_then(|store| store.log.state().last).map_or(0, |last| last.index + 1)
    }

    #[cfg(test)]
    pub(crate) fn search_slots(&self) -> &FairPool<Option<AccountId>> {
        &self.inner.searches
    }

    /// Returns whether the log contains intent entries.
    #[cfg(test)]
    pub(crate) fn log_has_intents(&self) -> bool {
        let store = self.inner.store().unwrap();
        let entries = store.log.read(store.first()..store.next(), usize::MAX).unwrap();
        entries.iter().any(|entry| crate::write::intents::is_intent_entry(&entry.id))
    }

    pub fn archive_bytes(&self) -> u64 {
        self.inner.store().map_or(0, |store| store.archive.bytes())
    }

    pub fn archived(&self) -> u64 {
        self.inner.catalog.archived()
    }
}

/// How far other nodes' records may lag behind the newest record in an offline copy of a trail.
const COPY_LAG: Duration = Duration::from_mins(1);

impl Trail for NodeTrail {
    fn ready(&self) -> Result<(), Unavailable> {
        self.inner.committer.ready()
    }

    fn add(&self, record: Record) -> Ticket {
        self.inner.committer.add(&record)
    }

    fn intents_enabled(&self) -> bool {
        self.inner.committer.intents_enabled()
    }

    fn begin(&self, beginning: &Record) -> Option<Ticket> {
        self.inner.committer.begin(beginning)
    }

    fn end(&self, record: &Record, beginning: &Ticket) -> Ticket {
        self.inner.committer.end_request(record, beginning)
    }

    fn withdraw(&self, request_id: &str) {
        self.inner.committer.withdraw(request_id);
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
        let (inner, search) = (Arc::clone(&self.inner), search.clone());
        Box::pin(async move {
            // Flush first, so that a client can find its own requests. If the flush fails, search without the newest
            // records.
            let _newest = tokio::time::timeout(SEARCH_FLUSH_TIMEOUT, inner.committer.flush().durable()).await;
            let turn = inner.searches.acquire(search.account).await;
            let turn = turn.map_err(|_| Unavailable("too many searches are waiting".to_owned()))?;
            let find = move || {
                // A search keeps running if its caller goes away, so it holds the permit until it finishes.
                let _turn = turn;
                inner.find(&search)
            };
            let found = tasks::blocking(find).await;
            found.unwrap_or_else(|_| Err(Unavailable("the search was aborted".to_owned())))
        })
    }

    fn export(&self) -> TrailFuture<'_, ExportSource> {
        let inner = &self.inner;
        Box::pin(async move {
            let mut rounds = inner.members.subscribe();
            let has_peers = rounds.borrow().as_ref().is_some_and(|members| members.len() > 1);
            // The round in progress may already have polled a member, so wait for a complete round.
            let whole_round = async { rounds.changed().await.is_ok() && rounds.changed().await.is_ok() };
            if has_peers && tokio::time::timeout(COPY_ROUND_TIMEOUT, whole_round).await != Ok(true) {
                tracing::warn!("a member is responding slowly; its newest audit records will be in the next backup");
            }
            inner.committer.flush().durable().await?;
            Ok(ExportSource {
                store: Arc::downgrade(&inner.require_store()?),
                catalog: Arc::clone(&inner.catalog),
                heads: inner.catalog.heads(),
                cluster_term: inner.cluster.active_term(),
                days: inner.options.days,
                capacity: inner.options.archive_bytes,
                now: (inner.options.now)(),
            })
        })
    }
}

impl Drop for NodeTrail {
    fn drop(&mut self) {
        *self.inner.is_closing.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.inner.closing.notify_all();
        if let Some(keeper) = self.keeper.take() {
            // A panic in that thread has already been reported.
            let _ended = keeper.join();
        }
        self.inner.committer.close();
        self.inner.store.write().unwrap_or_else(PoisonError::into_inner).take();
    }
}

impl TrailCore {
    fn new(dir: PathBuf, node: NodeId, cluster: Arc<Barrier>, options: TrailOptions) -> Self {
        let catalog = Arc::<Catalog>::default();
        let closed = Unavailable("its audit trail is not open yet".to_owned());
        let committer = Arc::new(Committer::new(node, Arc::clone(&catalog), closed));
        Self {
            dir,
            node,
            cluster,
            options,
            catalog,
            committer,
            store: RwLock::default(),
            needs_space: AtomicBool::new(false),
            searches: FairPool::new(SEARCHES),
            logged_damage: LoggedDamage::default(),
            parcels: RecentParcels::default(),
            witness: Witness::default(),
            members: watch::Sender::new(None),
            seen: AtomicU64::new(0),
            is_closing: Mutex::default(),
            closing: Condvar::new(),
        }
    }

    fn store(&self) -> Option<Arc<Store>> {
        self.store.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn require_store(&self) -> Result<Arc<Store>, Unavailable> {
        let reason =
            || self.committer.unavailable().unwrap_or_else(|| Unavailable("the node is shutting down".to_owned()));
        self.store().ok_or_else(reason)
    }

    /// Runs maintenance passes until the trail is closed.
    fn run_maintenance(&self) {
        // Serving requests takes priority over archiving.
        if let Err(error) = rustix::process::nice(NICE) {
            tracing::debug!(%error, "cannot lower the priority of the audit maintenance thread");
        }
        let mut is_closing = self.is_closing.lock().unwrap_or_else(PoisonError::into_inner);
        while !*is_closing {
            (is_closing, _) =
                self.closing.wait_timeout(is_closing, MAINTENANCE_INTERVAL).unwrap_or_else(PoisonError::into_inner);
            if !*is_closing {
                drop(is_closing);
                self.maintain();
                is_closing = self.is_closing.lock().unwrap_or_else(PoisonError::into_inner);
            }
        }
    }

    fn maintain(&self) {
        if self.committer.unavailable().is_some() {
            self.try_open();
            return;
        }
        let rejected = self.committer.take_rejected();
        if rejected > 0 {
            self.record_gap(rejected);
        }
        let Some(store) = self.store() else { return };
        if let Err(error) = store.terms.renew() {
            tracing::warn!(
                error = &error as &dyn std::error::Error,
                "cannot rewrap the audit trail keys under the active barrier term"
            );
        }
        self.process_notes(&store, Instant::now());
        if let Err(error) = self.archive(&store) {
            tracing::warn!(error = error_line(&error), "cannot archive audit records; they remain in the log");
        }
        if let Err(error) = self.apply_retention(&store) {
            tracing::warn!(%error, "cannot delete the oldest audit records");
        }
    }

    /// Archives the older part of the log if the log is too large. Entries added since the previous maintenance pass
    /// are not archived, because they may contain the intents of in-flight requests.
    fn archive(&self, store: &Store) -> io::Result<()> {
        let seen = self.seen.swap(store.next(), Ordering::Relaxed);
        while store.log.state().bytes > self.options.log_bytes && !self.needs_intents() {
            let (first, end) = (store.first(), store.next());
            if !self.archive_some(store, seen.min(end - (end - first) / LOG_KEEP_DIVISOR))? {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether intents in the log may still have to be turned into records.
    fn needs_intents(&self) -> bool {
        // Check in this order, because an intent moves from the witness to the committer.
        self.witness.has_unresolved() || self.committer.has_unfinished()
    }

    fn process_notes(&self, store: &Store, now: Instant) {
        self.witness.process_stale_notes(now, &self.cluster, store, &self.catalog, &self.committer);
    }

    /// Archives everything currently in the log.
    fn archive_all(&self) -> io::Result<()> {
        let store = self.require_store().map_err(io::Error::other)?;
        let end = store.next();
        while self.archive_some(&store, end)? {}
        sync(&store.log)
    }

    /// Archives the oldest entries before `end`, up to one file's worth. Returns false if there are none.
    fn archive_some(&self, store: &Store, end: Index) -> io::Result<bool> {
        match store.archive(self.node, &self.catalog, end)? {
            Archived::Nothing => return Ok(false),
            Archived::Entries => {}
            Archived::Damaged(records) => self.record_gap(records),
        }
        Ok(true)
    }

    /// Returns a predicate for whether a record time is past the retention period.
    fn expiry(&self) -> impl Fn(Timestamp) -> bool + use<> {
        let (days, now) = (self.options.days, (self.options.now)());
        move |time| time.plus_days(days) < now
    }

    /// Deletes expired records and, if the trail is full, evicts others. Evictions are themselves recorded.
    fn apply_retention(&self, store: &Store) -> io::Result<()> {
        let (capacity, is_expired) = (self.options.archive_bytes, self.expiry());
        let round = Round { store, catalog: &self.catalog, node: self.node, capacity, is_expired: &is_expired };
        let mut report = Report::default();
        let mut retention = store.retention.lock().unwrap_or_else(PoisonError::into_inner);
        let result = retention.run(&round, &mut report);
        if report.needs_record && report.evicted.is_empty() {
            drop(self.committer.add(&self.event("conclave:AuditTrailFull")));
        }
        for (owner, records) in report.evicted {
            tracing::warn!(?owner, records, "the audit trail is full; evicted records before they expired");
            drop(self.committer.add(&self.eviction(owner, records)));
        }
        result
    }

    /// Returns the record of an eviction, which the affected account can see.
    fn eviction(&self, owner: Owner, records: u64) -> Record {
        let mut record = self.event("conclave:AuditEviction");
        let caused_by = match owner {
            Owner::Unauthenticated => "unauthenticated".to_owned(),
            Owner::Cluster => "cluster".to_owned(),
            Owner::Account { account, caller } => {
                record.account = AccountId::from_number(account);
                format!("{caller:012}")
            }
        };
        record.details = vec![
            ("evictedRecords".to_owned(), Value::Integer(i64::try_from(records).unwrap_or(i64::MAX))),
            ("recordsOf".to_owned(), Value::Text(caused_by)),
        ];
        record
    }

    /// Returns a record about the trail itself.
    fn event(&self, action: &str) -> Record {
        let record = Record::new((self.options.now)(), Kind::Service, action.to_owned());
        Record { region: self.options.region.clone(), ..record }
    }

    /// Opens the files, recovering from damage if necessary. On failure, stores the reason.
    fn try_open(&self) {
        let mut is_new = false;
        let result = self.open_store().or_else(|error| {
            let aside = match error.damage_scope() {
                None => return Err(error),
                Some(DamageScope::Log) => self.rescue()?,
                Some(DamageScope::All) => {
                    is_new = true;
                    quarantine_all(&self.dir)?
                }
            };
            let (error, aside) = (error_line(&error), aside.display());
            tracing::error!(error, %aside, "quarantined damaged audit trail files");
            self.open_store()
        });
        match result {
            Ok((refused, has_lost_log)) if refused > 0 || is_new || has_lost_log => self.record_gap(refused),
            Ok(_) => {}
            Err(error) => {
                let (line, term) = (error_line(&error), error.missing_term());
                let reason = match term {
                    Some(term) => Unavailable(format!(
                        "its audit trail is waiting for barrier term {term}, which is missing from its keyring"
                    )),
                    None => unavailable_reason(&error.into()),
                };
                // If only a barrier term is missing, the files are intact and need no extra space.
                self.needs_space.fetch_or(term.is_none(), Ordering::Relaxed);
                if self.committer.unavailable().as_ref() != Some(&reason) {
                    tracing::error!(error = line, "cannot open the audit trail");
                }
                self.committer.set_unavailable_reason(reason);
            }
        }
    }

    /// Rebuilds a damaged log from its readable entries. Returns the directory where the damaged log is quarantined.
    fn rescue(&self) -> Result<PathBuf, OpenError> {
        let end = |missing| (self.new_chain(), self.gap(missing));
        let cluster = Arc::clone(&self.cluster);
        rescue(&self.dir, self.node, cluster, self.options.segment_bytes, &self.catalog, end)
    }

    /// Adds an `AuditGap` record for `missing` lost records.
    fn record_gap(&self, missing: u64) {
        tracing::warn!(missing, "the audit trail has a gap");
        // Nothing waits for this record.
        drop(self.committer.add(&self.gap(missing)));
    }

    /// Opens the files. Returns the number of records rejected while the trail was unavailable, and whether the log was
    /// lost.
    fn open_store(&self) -> Result<(u64, bool), OpenError> {
        // Drop a failed log first, because it holds the directory lock.
        if self.store.write().unwrap_or_else(PoisonError::into_inner).take().is_some() {
            self.needs_space.store(true, Ordering::Relaxed);
        }
        let segment_bytes = self.options.segment_bytes;
        // A normal start continues in the existing segment and needs no free space.
        if self.needs_space.load(Ordering::Relaxed) {
            ensure_free_space(&self.dir, 2 * segment_bytes)?;
        }
        let cluster = Arc::clone(&self.cluster);
        let (mut store, next) = Store::open(&self.dir, self.node, cluster, segment_bytes, &self.catalog)?;
        let unfinished = std::mem::take(&mut store.unfinished);
        let has_lost_log = store.has_lost_log;
        // If the log was lost, the sequence numbers after the archive may have been used for records that peers still
        // have.
        let head = self.catalog.head(self.node).filter(|_| !has_lost_log).unwrap_or_else(|| self.new_chain());
        let (appender, terms) = (store.log.appender(), Arc::clone(&store.terms));
        let rejected = self.committer.resume(appender, terms, head, next, unfinished);
        *self.store.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(store));
        Ok((rejected, has_lost_log))
    }

    /// Returns the head of a new chain whose sequence numbers exceed all earlier ones.
    fn new_chain(&self) -> Head {
        Head::new_chain((self.options.now)(), self.catalog.head(self.node))
    }

    /// Builds an `AuditGap` record for `missing` records that are damaged or were rejected while the trail was
    /// unavailable.
    fn gap(&self, missing: u64) -> Record {
        Record { count: missing.max(1), ..self.event(GAP_ACTION) }
    }

    fn each_after(
        &self,
        node: NodeId,
        mut last: u64,
        to: &mut dyn FnMut(&LocatedRecord) -> bool,
    ) -> Result<u64, Unavailable> {
        let store = self.require_store()?;
        let mut reader = Reader::new(&store);
        loop {
            let pass = |facts: &RunSummary, error: &ReadError| self.log_damaged_run(facts, error);
            let run = match self.parcels.run_after(&self.cluster, node, last) {
                None => reader.readable_after(&self.catalog, node, last, pass).map_err(|error| unreadable(&error))?,
                run => run,
            };
            let Some(run) = run else { return Ok(last) };
            for (sequence, frame) in run.frames().filter(|(sequence, _)| *sequence > last) {
                // Skip records that this release cannot decode.
                let Some(record) =
                    pb::Record::decode(message(frame)).ok().and_then(|record| decode_record(record).ok())
                else {
                    continue;
                };
                let place = RecordPosition { time: record.time, node: node.0, sequence };
                if !to(&LocatedRecord { place, event_id: String::new(), record }) {
                    return Ok(sequence);
                }
            }
            last = run.facts.last();
        }
    }

    fn own_after(&self, mut sequence: u64) -> Result<Vec<LocatedRecord>, Unavailable> {
        let store = self.require_store()?;
        let mut reader = Reader::new(&store);
        loop {
            let pass = |facts: &RunSummary, error: &ReadError| self.log_damaged_run(facts, error);
            let run = reader.readable_after(&self.catalog, self.node, sequence, pass);
            let Some(run) = run.map_err(|error| unreadable(&error))? else { return Ok(Vec::new()) };
            let locate = |(number, frame): (u64, &[u8])| {
                let record = decode_record(pb::Record::decode(message(frame)).ok()?).ok()?;
                let place = RecordPosition { time: record.time, node: self.node.0, sequence: number };
                Some(LocatedRecord { place, event_id: event_id(self.cluster.cluster(), self.node.0, number), record })
            };
            let records: Vec<LocatedRecord> =
                run.frames().filter(|(number, _)| *number > sequence).filter_map(locate).collect();
            if !records.is_empty() {
                return Ok(records);
            }
            // None of the run's records could be decoded.
            sequence = run.facts.last();
        }
    }

    /// Logs a damaged run only once. Every sink encounters the run, and keeps encountering it until later records
    /// exist.
    fn log_damaged_run(&self, facts: &RunSummary, error: &ReadError) {
        let (first, last) = (facts.first, facts.last());
        if self.logged_damage.insert(facts) {
            tracing::error!(
                error = error_line(error),
                node = %facts.node,
                first,
                last,
                "skipping damaged audit records; sinks will not receive them"
            );
        }
    }

    fn find(&self, search: &Search) -> Result<Page, Unavailable> {
        let store = self.require_store()?;
        let Some(mut finding) = PageScan::begin(self.cluster.cluster(), search) else { return Ok(Page::default()) };
        let (mut reader, mut blocks) = (Reader::new(&store), HashMap::new());
        let retained = store.retained();
        let mut files: Vec<_> = retained.files().collect();
        files.sort_unstable_by_key(|file| file.latest);
        let mut cursor = (Timestamp::from_millis(u64::MAX), Slot::Entry(Index::MAX));
        let (mut runs, mut has_looked) = (VecDeque::new(), false);
        loop {
            if runs.is_empty() {
                runs = VecDeque::from(self.catalog.before(cursor));
            }
            // Merge runs and retained files, newest first.
            let (of_run, of_file) = (runs.front().map(|(_, facts)| facts.latest), files.last().map(|file| file.latest));
            let Some(latest) = of_run.max(of_file) else { return Ok(finding.finish(None)) };
            if finding.is_complete_without(latest) || has_looked && finding.is_timed_out() {
                return Ok(finding.finish(Some(latest)));
            }
            if let Some(file) = files.pop_if(|file| file.latest == latest) {
                if finding.overlaps(file.earliest, file.latest) {
                    has_looked = true;
                    match retained.read(&store.terms.barrier, file.number) {
                        Ok(records) => finding.scan_records(records.iter()),
                        Err(error) if is_damage(&error) => tracing::error!(%error, "a retained audit file is damaged"),
                        Err(error) => return Err(unreadable(&error)),
                    }
                }
                continue;
            }
            let Some((slot, facts)) = runs.pop_front() else { continue };
            cursor = (facts.latest, slot);
            let mut may_have = finding.may_match(&facts);
            if let Some((file, block)) = slot.block().filter(|_| may_have) {
                let with = blocks.entry(file).or_insert_with(|| store.archive.blocks_with(file, &search.attributes));
                may_have = *with & 1 << (block % 64) != 0;
            }
            if !may_have {
                continue;
            }
            has_looked = true;
            let run = match reader.read(slot, &facts) {
                // The run has just been archived.
                Ok(None) => reader.after(&self.catalog, facts.node, facts.first - 1),
                run => run,
            };
            match run {
                Ok(Some(run)) => finding.scan_run(&run),
                Ok(None) => {}
                // Damaged records are lost, and `audit verify` reports them. Any other error may be transient.
                Err(error) if error.is_damage() => {
                    tracing::error!(error = error_line(&error), "skipping damaged audit records in a search");
                }
                Err(error) => return Err(unreadable(&error)),
            }
        }
    }
}

/// The damaged runs that have already been logged, by node and first sequence number.
#[derive(Debug, Default)]
struct LoggedDamage(Mutex<BTreeSet<(NodeId, u64)>>);

impl LoggedDamage {
    /// Returns whether the run has not been logged before.
    fn insert(&self, run: &RunSummary) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert((run.node, run.first))
    }
}

/// Fails if the file system of `dir` has fewer than `needed` bytes free.
fn ensure_free_space(dir: &Path, needed: u64) -> Result<(), OpenError> {
    let exists = |path: &&Path| path.exists();
    let Some(there) = dir.ancestors().find(exists) else { return Ok(()) };
    let space = rustix::fs::statvfs(there).map_err(|error| OpenError::Io(there.to_owned(), error.into()))?;
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    if free < needed { Err(OpenError::Space { free, needed }) } else { Ok(()) }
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

fn unreadable(error: &(dyn std::error::Error + 'static)) -> Unavailable {
    tracing::error!(error = error_line(error), "cannot read the audit trail");
    Unavailable("its audit trail cannot be read".to_owned())
}

/// Formats an error and its causes on one line.
fn error_line(error: &(dyn std::error::Error + 'static)) -> String {
    let (mut line, mut cause) = (error.to_string(), error.source());
    while let Some(error) = cause {
        line += &format!(": {error}");
        cause = error.source();
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_runs_are_logged_once_per_node() {
        let time = Timestamp::from_millis(0);
        let run = |node| RunSummary { node: NodeId(node), first: 1, count: 1, earliest: time, latest: time };
        let logged = LoggedDamage::default();
        assert_eq!([1, 2, 1, 2].map(|node| logged.insert(&run(node))), [true, true, false, false]);
    }
}
