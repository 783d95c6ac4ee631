//! The trail of a node on its disk.
//!
//! A node without its trail serves no request whose record must be durable. It looks for space, or for a disk that
//! works, every second, and goes on by itself. So does a node whose keyring lacks the barrier term that seals its
//! trail, until the cluster has given it the term. Files that are damaged are set aside and kept. A log loses only its
//! damaged entries. A new chain begins then: the numbers of its records are higher than any before, so no record is
//! taken for another.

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
use crate::record::decode::record_of;
use crate::record::event_id::event_id;
use crate::record::schema as pb;
use crate::record::{Kind, Record, Value};
use crate::replication::copies::{Contradiction, Parcel, RecentParcels, Source, opened};
use crate::retention::enforce::{Report, Round};
use crate::retention::fair_share::Owner;
use crate::retention::retained::is_damage;
use crate::search::query::{Located, Page, Place, Search};
use crate::search::scan::Finding;
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::files::{Archived, Fault, OpenError, ReadError, Reader, Store, set_aside, sync};
use crate::store::run::{Facts, Head, message};
use crate::store::salvage::rescue;
use crate::trail::before_rejoin::FormerTrail;
use crate::trail::{Ticket, Trail, TrailFuture, Unavailable};
use crate::verify::chain::{Anchor, Expected, cutoff, verify};
use crate::verify::gaps::GAP_ACTION;
use crate::write::group_commit::{Committer, REQUEST_TIME, reason};
use crate::write::witness::{LEFT_OVER, Receipt, Witness};

/// Steps by which the keeper's thread is less important than others.
const NICE: i32 = 10;
/// Pause between two looks of the keeper.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The part of the log that stays when the rest goes to the archive.
const KEPT_SHARE: u64 = 4;
/// Pause between two looks whether the last requests have ended.
const END_PAUSE: Duration = Duration::from_millis(10);
/// Concurrent searches, shared by account. Each keeps a CPU busy until it ends.
const SEARCHES: PoolLimits = PoolLimits { capacity: 4, share_percent: 75, waiters: 1_024 };
/// Time that a search gives to the records before it.
const FLUSH_TIME: Duration = Duration::from_secs(1);
/// Time that a backup waits for the newest records of the other members.
const COPY_ROUND_TIMEOUT: Duration = Duration::from_secs(15);

/// Sizes of a trail, and what its own records need.
#[derive(Clone, Debug)]
pub struct TrailOptions {
    /// Bytes of a segment of the log. Two are always there.
    pub segment_bytes: u64,
    /// Bytes of the log beyond which its older records go to the archive.
    pub log_bytes: u64,
    /// Bytes of archived records beyond which those of the largest owners are evicted.
    pub archive_bytes: u64,
    /// Days for which records are kept.
    pub days: u32,
    /// Region of records about the trail itself.
    pub region: String,
    /// The clock of the node.
    pub now: fn() -> Timestamp,
}

/// Figures of a trail, for monitoring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrailFigures {
    /// Records of this node that were written since its start.
    pub written: u64,
    /// Records of this node that wait for its disk.
    pub waiting: u64,
    /// Bytes of all files, with the copies of other nodes' records.
    pub disk_bytes: u64,
    /// Records that were evicted for lack of space and would otherwise still be kept. Survives restarts.
    pub evicted: u64,
}

/// The audit trail of a node. Dropping it writes what waits.
#[derive(Debug)]
pub struct NodeTrail {
    inner: Arc<Inner>,
    keeper: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Inner {
    dir: PathBuf,
    node: NodeId,
    cluster: Arc<Barrier>,
    options: TrailOptions,
    catalog: Arc<Catalog>,
    committer: Arc<Committer>,
    store: RwLock<Option<Arc<Store>>>,
    /// True once the log was lost or could not be opened: it is tried again when there is space for it.
    needs_space: AtomicBool,
    /// Searches of the whole cluster's trail have the key `None`.
    searches: FairPool<Option<AccountId>>,
    /// First records of the damaged runs that the log names.
    passed: Mutex<BTreeSet<u64>>,
    /// Records for peers, as they were packed lately.
    parcels: RecentParcels,
    witness: Witness,
    /// The cluster's members, sent at the start of each round of copying. `None` before the first round.
    members: watch::Sender<Option<BTreeSet<NodeId>>>,
    /// The next entry of the log at the last look of the keeper.
    seen: AtomicU64,
    is_closing: Mutex<bool>,
    closing: Condvar,
}

impl NodeTrail {
    /// Opens the trail of a node in a directory of its own, or makes an empty one. Where that fails, the trail says why
    /// when a record is added, and is opened as soon as that is possible.
    ///
    /// # Errors
    /// The system has no thread to give.
    pub fn open(dir: PathBuf, node: NodeId, cluster: Arc<Barrier>, options: TrailOptions) -> io::Result<Self> {
        let inner = Arc::new(Inner::new(dir, node, cluster, options));
        inner.try_open();
        let keeping = Arc::clone(&inner);
        let keeper = thread::Builder::new().name("audit-keeper".to_owned()).spawn(move || keeping.keep())?;
        Ok(Self { inner, keeper: Some(keeper) })
    }

    /// Learns how many requests the node has under way, so that records which are about to come are written together.
    pub fn heed(&self, under_way: Arc<AtomicUsize>) {
        self.inner.committer.heed(under_way);
    }

    /// Has answers wait for the beginnings of their requests instead of their ends, whenever `may_begin` allows it.
    /// Programs of level 1 do not open a log with beginnings.
    pub fn write_beginnings(&self, may_begin: impl Fn() -> bool + Send + Sync + 'static) {
        self.inner.committer.write_beginnings(Box::new(may_begin));
    }

    /// A note for another member, with the requests that have begun here lately. They need not wait for the disk once
    /// the receipt is confirmed.
    pub fn note(&self) -> Option<(Bytes, Receipt)> {
        self.inner.committer.note(&self.inner.cluster)
    }

    /// A note without requests, by which a witness forgets the earlier ones that the disk has by now.
    pub fn empty_note(&self) -> Bytes {
        self.inner.committer.mark().note(&self.inner.cluster, self.inner.node, &[])
    }

    /// Takes the note of another member. Returns true if this node will record the requests in it, should that member
    /// fail to.
    pub fn witness(&self, node: NodeId, note: &[u8]) -> bool {
        self.inner.witness.hold(node, note, &self.inner.cluster, &self.inner.committer)
    }

    /// Takes no more notes, because the node stops. Returns true if some are still held.
    pub fn refuse_notes(&self) -> bool {
        self.inner.witness.close();
        self.inner.witness.has_notes()
    }

    /// Gives the log the requests of all notes that are held, so that the next start records them. It blocks.
    pub fn write_notes(&self) {
        if let Some(store) = self.inner.store() {
            self.inner.look_at_notes(&store, Instant::now() + LEFT_OVER);
        }
    }

    /// Does what the keeper would do for the notes of other members after some time.
    #[cfg(test)]
    pub(crate) fn look_at_notes_after(&self, time: Duration) {
        self.inner.look_at_notes(&self.inner.store().unwrap(), Instant::now() + time);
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

    /// Moves the whole log to the archive, which has no beginnings. Programs of level 1 can open the trail afterwards,
    /// if beginnings were not allowed any more when this was called.
    ///
    /// # Errors
    /// The trail is not open, or cannot be written.
    pub async fn forget_beginnings(&self) -> io::Result<()> {
        let (inner, committer) = (&self.inner, &self.inner.committer);
        // The keeper takes a look to find that a request has no end, and the service another to record it.
        let until = Instant::now() + REQUEST_TIME + 2 * LOOK_EVERY;
        let is_busy = || committer.has_begun() || inner.witness.has_notes() || inner.needs_beginnings();
        while is_busy() && Instant::now() < until {
            tokio::time::sleep(END_PAUSE).await;
        }
        committer.flush().durable().await.map_err(io::Error::other)?;
        let inner = Arc::clone(&self.inner);
        tasks::blocking(move || inner.archive_all()).await.map_err(io::Error::other)?
    }

    /// The end of all records that were added before, also of those whose tickets were dropped.
    pub fn flush(&self) -> Ticket {
        self.inner.committer.flush()
    }

    /// The cluster's barrier term that the trail needs, after it was brought up to the newest one.
    ///
    /// # Errors
    /// The trail is not open, or the file of its terms cannot be written.
    pub fn renew_terms(&self) -> io::Result<u32> {
        self.inner.store_or_why().map_err(io::Error::other)?.terms.renew().map_err(io::Error::other)
    }

    /// Returns the directory of the trail.
    pub fn dir(&self) -> &Path {
        &self.inner.dir
    }

    /// The node.
    pub fn node(&self) -> NodeId {
        self.inner.node
    }

    /// End of this node's chain, as far as it is durable.
    pub fn head(&self) -> Option<Head> {
        self.inner.catalog.head(self.inner.node)
    }

    /// Records of all nodes that come after the known ones, for a peer; some of them if they are many. They are packed
    /// for a peer that keeps them so, see [`Self::keeps_packed`]. It blocks.
    ///
    /// # Errors
    /// The trail cannot be read.
    pub fn parcels_after(&self, known: &BTreeMap<NodeId, u64>, packed: bool) -> Result<Vec<Parcel>, Unavailable> {
        let (inner, store) = (&self.inner, self.inner.store_or_why()?);
        let own = (inner.node, inner.committer.recent());
        let source =
            Source { store: &store, catalog: &inner.catalog, cluster: &inner.cluster, made: &inner.parcels, own };
        Ok(source.parcels_after(known, packed, inner.expiry()))
    }

    /// Tells whether the copies of other nodes' records may stay packed: like beginnings, builds of level 1 cannot read
    /// them.
    pub fn keeps_packed(&self) -> bool {
        self.inner.committer.has_beginnings()
    }

    /// Announces that a round of copying from these members starts, and that the previous round is over.
    pub fn begin_copy_round(&self, members: BTreeSet<NodeId>) {
        self.inner.members.send_replace(Some(members));
    }

    /// Opens the trail that a former node of this cluster has left in `dir`. It blocks.
    ///
    /// # Errors
    /// The files cannot be opened or decrypted.
    pub fn open_former(&self, dir: &Path) -> io::Result<FormerTrail> {
        let TrailOptions { now, days, .. } = self.inner.options;
        FormerTrail::open(dir, Arc::clone(&self.inner.cluster), cutoff(now(), days))
    }

    /// Takes the records of other nodes that a peer has given.
    ///
    /// # Errors
    /// The records contradict what was copied before, or cannot be read yet. What cannot be written is asked for again.
    pub fn take(&self, parcels: &[Parcel]) -> Result<Ticket, Contradiction> {
        let inner = &self.inner;
        let runs = opened(&inner.cluster, inner.node, inner.catalog.heads(), parcels)?;
        Ok(if runs.is_empty() { Ticket::ended(Ok(())) } else { inner.committer.add_copies(runs) })
    }

    /// This node's own records after a number, oldest first: those of the next run that is not damaged. It blocks.
    ///
    /// # Errors
    /// The trail cannot be read now.
    pub fn own_after(&self, sequence: u64) -> Result<Vec<Located>, Unavailable> {
        self.inner.own_after(sequence)
    }

    /// The figures of this moment. It looks at each file.
    pub fn figures(&self) -> TrailFigures {
        let committer = &self.inner.committer;
        let disk_bytes = bytes_in(&self.inner.dir);
        let evicted = self.inner.store().map_or(0, |store| store.evictions.records());
        TrailFigures { written: committer.written(), waiting: committer.waiting(), disk_bytes, evicted }
    }

    /// The number of this node's own records after a number.
    pub fn own_count_after(&self, sequence: u64) -> u64 {
        self.inner.catalog.count_after(self.inner.node, sequence)
    }

    /// Follows the chains of all nodes, and compares them with anchors. It blocks, for minutes where the trail is long.
    ///
    /// # Errors
    /// The trail cannot be read.
    pub fn verify(&self, anchors: &[Anchor]) -> Result<Vec<TrailChain>, Unavailable> {
        let (inner, store) = (&self.inner, self.inner.store_or_why()?);
        let members = inner.members.borrow().clone();
        // A member answers for the end of its own chain.
        let may_lag = |anchor: &Anchor| members.as_ref().is_none_or(|members| members.contains(&anchor.node));
        let cutoff = cutoff((inner.options.now)(), inner.options.days);
        let expected = Expected { this: inner.node, anchors, cutoff, may_lag: &may_lag };
        verify(&store, &inner.catalog, &expected, &mut |_| Ok(())).map_err(|error| unreadable(&error))
    }

    /// Does the same for a copy of a trail's directory, with the terms of its cluster, and returns also the node that
    /// the copy is of. The records go to `extract` in the clear, in the form that `deploy/audit-format.md` describes.
    /// The retention period of `days` is counted back from the newest record in the copy.
    ///
    /// # Errors
    /// The reason why the files cannot be opened, and those of `extract`.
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

    /// Batches that were written.
    #[cfg(test)]
    pub(crate) fn batches(&self) -> u64 {
        self.inner.store().and_then(|store| store.log.state().last).map_or(0, |last| last.index + 1)
    }

    #[cfg(test)]
    pub(crate) fn search_slots(&self) -> &FairPool<Option<AccountId>> {
        &self.inner.searches
    }

    /// Tells whether the log has beginnings of requests.
    #[cfg(test)]
    pub(crate) fn logs_beginnings(&self) -> bool {
        let store = self.inner.store().unwrap();
        let entries = store.log.read(store.first()..store.next(), usize::MAX).unwrap();
        entries.iter().any(|entry| crate::write::intents::are_in(&entry.id))
    }

    /// Bytes of the archive.
    pub fn archive_bytes(&self) -> u64 {
        self.inner.store().map_or(0, |store| store.archive.bytes())
    }

    /// Records in the archive.
    pub fn archived(&self) -> u64 {
        self.inner.catalog.archived()
    }
}

/// Time by which the records of other nodes may lag behind the newest record in a copy of a trail.
const COPY_LAG: Duration = Duration::from_mins(1);

impl Trail for NodeTrail {
    fn ready(&self) -> Result<(), Unavailable> {
        self.inner.committer.ready()
    }

    fn add(&self, record: Record) -> Ticket {
        self.inner.committer.add(&record)
    }

    fn has_beginnings(&self) -> bool {
        self.inner.committer.has_beginnings()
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

    fn hasten(&self) {
        self.inner.committer.hasten();
    }

    fn take_unfinished(&self) -> Vec<Record> {
        self.inner.committer.take_unfinished()
    }

    fn ends(&self) -> BTreeMap<NodeId, u64> {
        self.inner.catalog.heads().into_iter().map(|(node, head)| (node, head.sequence)).collect()
    }

    fn each_after(&self, node: NodeId, after: u64, to: &mut dyn FnMut(&Located) -> bool) -> Result<u64, Unavailable> {
        self.inner.each_after(node, after, to)
    }

    fn find<'a>(&'a self, search: &'a Search) -> TrailFuture<'a, Page> {
        let (inner, search) = (Arc::clone(&self.inner), search.clone());
        Box::pin(async move {
            // So that a client finds its own requests. The trail can be searched without its newest records, too.
            let _newest = tokio::time::timeout(FLUSH_TIME, inner.committer.flush().durable()).await;
            let turn = inner.searches.acquire(search.account).await;
            let turn = turn.map_err(|_| Unavailable("too many searches are waiting".to_owned()))?;
            let find = move || {
                // A search goes on when its caller has left, and has its turn until then.
                let _turn = turn;
                inner.find(&search)
            };
            let found = tasks::blocking(find).await;
            found.unwrap_or_else(|_| Err(Unavailable("the search was cut off".to_owned())))
        })
    }

    fn export(&self) -> TrailFuture<'_, ExportSource> {
        let inner = &self.inner;
        Box::pin(async move {
            let mut rounds = inner.members.subscribe();
            let has_peers = rounds.borrow().as_ref().is_some_and(|members| members.len() > 1);
            // The round in progress may have passed a member already.
            let whole_round = async { rounds.changed().await.is_ok() && rounds.changed().await.is_ok() };
            if has_peers && tokio::time::timeout(COPY_ROUND_TIMEOUT, whole_round).await != Ok(true) {
                tracing::warn!("a member responds slowly, so its newest audit records are left to the next backup");
            }
            inner.committer.flush().durable().await?;
            Ok(ExportSource {
                store: Arc::downgrade(&inner.store_or_why()?),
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
            // A panic there has been reported.
            let _ended = keeper.join();
        }
        self.inner.committer.close();
        self.inner.store.write().unwrap_or_else(PoisonError::into_inner).take();
    }
}

impl Inner {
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
            passed: Mutex::default(),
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

    fn store_or_why(&self) -> Result<Arc<Store>, Unavailable> {
        let why = || self.committer.unavailable().unwrap_or_else(|| Unavailable("the node stops".to_owned()));
        self.store().ok_or_else(why)
    }

    /// Looks after the trail until it is closed.
    fn keep(&self) {
        // Older records can wait for their archive while requests need the processor.
        if let Err(error) = rustix::process::nice(NICE) {
            tracing::debug!(%error, "the keeper of the audit trail has the usual priority");
        }
        let mut is_closing = self.is_closing.lock().unwrap_or_else(PoisonError::into_inner);
        while !*is_closing {
            (is_closing, _) = self.closing.wait_timeout(is_closing, LOOK_EVERY).unwrap_or_else(PoisonError::into_inner);
            if !*is_closing {
                drop(is_closing);
                self.look();
                is_closing = self.is_closing.lock().unwrap_or_else(PoisonError::into_inner);
            }
        }
    }

    fn look(&self) {
        if self.committer.unavailable().is_some() {
            self.try_open();
            return;
        }
        let refused = self.committer.take_refused();
        if refused > 0 {
            self.tell_of_gap(refused);
        }
        let Some(store) = self.store() else { return };
        if let Err(error) = store.terms.renew() {
            tracing::warn!(error = &error as &dyn std::error::Error, "the audit trail keeps an older barrier term");
        }
        self.look_at_notes(&store, Instant::now());
        if let Err(error) = self.archive(&store) {
            tracing::warn!(error = error_line(&error), "older records of the audit trail stay in its log");
        }
        if let Err(error) = self.apply_retention(&store) {
            tracing::warn!(%error, "the oldest records of the audit trail cannot be deleted");
        }
    }

    /// Moves the older part of a long log to the archive. Entries that the last look has not seen stay: they may have
    /// the beginnings of requests that are under way.
    fn archive(&self, store: &Store) -> io::Result<()> {
        let seen = self.seen.swap(store.next(), Ordering::Relaxed);
        while store.log.state().bytes > self.options.log_bytes && !self.needs_beginnings() {
            let (first, end) = (store.first(), store.next());
            if !self.archive_some(store, seen.min(end - (end - first) / KEPT_SHARE))? {
                break;
            }
        }
        Ok(())
    }

    /// Tells whether beginnings in the log may still become records.
    fn needs_beginnings(&self) -> bool {
        // In the order in which a request passes from one to the other.
        self.witness.misses_ends() || self.committer.has_unfinished()
    }

    fn look_at_notes(&self, store: &Store, now: Instant) {
        self.witness.look(now, &self.cluster, store, &self.catalog, &self.committer);
    }

    /// Moves everything that the log has now to the archive.
    fn archive_all(&self) -> io::Result<()> {
        let store = self.store_or_why().map_err(io::Error::other)?;
        let end = store.next();
        while self.archive_some(&store, end)? {}
        sync(&store.log)
    }

    /// Moves the oldest entries before `end` to the archive, as many as a file takes. Returns false if there are none.
    fn archive_some(&self, store: &Store, end: Index) -> io::Result<bool> {
        match store.archive(self.node, &self.catalog, end)? {
            Archived::Nothing => return Ok(false),
            Archived::Entries => {}
            Archived::Damaged(records) => self.tell_of_gap(records),
        }
        Ok(true)
    }

    /// Returns a function that tells whether records of a time are kept no longer.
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
            tracing::warn!(?owner, records, "the audit trail is full, and records were evicted before they expired");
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
            ("evictedRecords".to_owned(), Value::Whole(i64::try_from(records).unwrap_or(i64::MAX))),
            ("recordsOf".to_owned(), Value::Text(caused_by)),
        ];
        record
    }

    /// Returns a record about the trail itself.
    fn event(&self, action: &str) -> Record {
        let record = Record::new((self.options.now)(), Kind::Service, action.to_owned());
        Record { region: self.options.region.clone(), ..record }
    }

    /// Opens the files, or notes why they cannot be opened.
    fn try_open(&self) {
        let mut is_new = false;
        let result = self.open_store().or_else(|error| {
            let aside = match error.fault() {
                None => return Err(error),
                Some(Fault::Log) => self.rescue()?,
                Some(Fault::All) => {
                    is_new = true;
                    set_aside(&self.dir)?
                }
            };
            let (error, aside) = (error_line(&error), aside.display());
            tracing::error!(error, %aside, "files of the audit trail were damaged, and are kept there");
            self.open_store()
        });
        match result {
            Ok((refused, has_lost_log)) if refused > 0 || is_new || has_lost_log => self.tell_of_gap(refused),
            Ok(_) => {}
            Err(error) => {
                let (line, term) = (error_line(&error), error.awaited_term());
                let why = match term {
                    Some(term) => Unavailable(format!(
                        "its audit trail waits for barrier term {term}, which its keyring does not have"
                    )),
                    None => reason(&error.into()),
                };
                // Files that wait for a term are whole, and take no more space.
                self.needs_space.fetch_or(term.is_none(), Ordering::Relaxed);
                if self.committer.unavailable().as_ref() != Some(&why) {
                    tracing::error!(error = line, "the audit trail cannot be opened");
                }
                self.committer.stay_unavailable(why);
            }
        }
    }

    /// Makes a new log of what can still be read of a damaged one. Returns the folder where that is kept.
    fn rescue(&self) -> Result<PathBuf, OpenError> {
        let end = |missing| (self.new_chain(), self.gap(missing));
        let cluster = Arc::clone(&self.cluster);
        rescue(&self.dir, self.node, cluster, self.options.segment_bytes, &self.catalog, end)
    }

    /// Records that others are missing.
    fn tell_of_gap(&self, missing: u64) {
        tracing::warn!(missing, "the audit trail goes on with a gap");
        // Nobody waits for that record.
        drop(self.committer.add(&self.gap(missing)));
    }

    /// Opens the files. Returns how many records were refused while there was no trail, and whether the log was lost.
    fn open_store(&self) -> Result<(u64, bool), OpenError> {
        // A log that has failed holds the lock of its directory.
        if self.store.write().unwrap_or_else(PoisonError::into_inner).take().is_some() {
            self.needs_space.store(true, Ordering::Relaxed);
        }
        let segment_bytes = self.options.segment_bytes;
        // A start goes on in the segment that is there.
        if self.needs_space.load(Ordering::Relaxed) {
            must_have_space(&self.dir, 2 * segment_bytes)?;
        }
        let cluster = Arc::clone(&self.cluster);
        let (mut store, next) = Store::open(&self.dir, self.node, cluster, segment_bytes, &self.catalog)?;
        let unfinished = std::mem::take(&mut store.unfinished);
        let has_lost_log = store.has_lost_log;
        // The numbers after the archive's may be those of lost records, which other nodes have.
        let head = self.catalog.head(self.node).filter(|_| !has_lost_log).unwrap_or_else(|| self.new_chain());
        let (appender, terms) = (store.log.appender(), Arc::clone(&store.terms));
        let refused = self.committer.resume(appender, terms, head, next, unfinished);
        *self.store.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(store));
        Ok((refused, has_lost_log))
    }

    /// Head of a chain whose numbers are higher than any before.
    fn new_chain(&self) -> Head {
        Head::new_chain((self.options.now)(), self.catalog.head(self.node))
    }

    /// The record that so many others are missing: they were refused because nothing could be recorded, or are damaged.
    fn gap(&self, missing: u64) -> Record {
        Record { count: missing.max(1), ..self.event(GAP_ACTION) }
    }

    fn each_after(
        &self,
        node: NodeId,
        mut last: u64,
        to: &mut dyn FnMut(&Located) -> bool,
    ) -> Result<u64, Unavailable> {
        let store = self.store_or_why()?;
        let mut reader = Reader::new(&store);
        loop {
            let pass = |facts: &Facts, error: &ReadError| self.pass(facts, error);
            let run = match self.parcels.run_after(&self.cluster, node, last) {
                None => reader.readable_after(&self.catalog, node, last, pass).map_err(|error| unreadable(&error))?,
                run => run,
            };
            let Some(run) = run else { return Ok(last) };
            for (sequence, frame) in run.frames().filter(|(sequence, _)| *sequence > last) {
                // A record of another version is passed over.
                let Some(record) = pb::Record::decode(message(frame)).ok().and_then(|record| record_of(record).ok())
                else {
                    continue;
                };
                let place = Place { time: record.time, node: node.0, sequence };
                if !to(&Located { place, event_id: String::new(), record }) {
                    return Ok(sequence);
                }
            }
            last = run.facts.last();
        }
    }

    fn own_after(&self, mut sequence: u64) -> Result<Vec<Located>, Unavailable> {
        let store = self.store_or_why()?;
        let mut reader = Reader::new(&store);
        loop {
            let pass = |facts: &Facts, error: &ReadError| self.pass(facts, error);
            let run = reader.readable_after(&self.catalog, self.node, sequence, pass);
            let Some(run) = run.map_err(|error| unreadable(&error))? else { return Ok(Vec::new()) };
            let locate = |(number, frame): (u64, &[u8])| {
                let record = record_of(pb::Record::decode(message(frame)).ok()?).ok()?;
                let place = Place { time: record.time, node: self.node.0, sequence: number };
                Some(Located { place, event_id: event_id(self.cluster.cluster(), self.node.0, number), record })
            };
            let records: Vec<Located> =
                run.frames().filter(|(number, _)| *number > sequence).filter_map(locate).collect();
            if !records.is_empty() {
                return Ok(records);
            }
            // All of them are of another version.
            sequence = run.facts.last();
        }
    }

    /// Says once that records are damaged: every sink comes to them, and again until there are later ones.
    fn pass(&self, facts: &Facts, error: &ReadError) {
        let (first, last) = (facts.first, facts.last());
        if self.passed.lock().unwrap_or_else(PoisonError::into_inner).insert(first) {
            tracing::error!(error = error_line(error), first, last, "no sink gets records that are damaged");
        }
    }

    fn find(&self, search: &Search) -> Result<Page, Unavailable> {
        let store = self.store_or_why()?;
        let Some(mut finding) = Finding::begin(self.cluster.cluster(), search) else { return Ok(Page::default()) };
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
            // Runs and retained files are read in one order, newest first.
            let (of_run, of_file) = (runs.front().map(|(_, facts)| facts.latest), files.last().map(|file| file.latest));
            let Some(latest) = of_run.max(of_file) else { return Ok(finding.end(None)) };
            if finding.is_complete_without(latest) || has_looked && finding.is_late() {
                return Ok(finding.end(Some(latest)));
            }
            if let Some(file) = files.pop_if(|file| file.latest == latest) {
                if finding.overlaps(file.earliest, file.latest) {
                    has_looked = true;
                    match retained.read(&store.terms.barrier, file.number) {
                        Ok(records) => finding.look_at(records.iter()),
                        Err(error) if is_damage(&error) => tracing::error!(%error, "a retained audit file is damaged"),
                        Err(error) => return Err(unreadable(&error)),
                    }
                }
                continue;
            }
            let Some((slot, facts)) = runs.pop_front() else { continue };
            cursor = (facts.latest, slot);
            let mut may_have = finding.wants(&facts);
            if let Some((file, block)) = slot.block().filter(|_| may_have) {
                let with = blocks.entry(file).or_insert_with(|| store.archive.blocks_with(file, &search.attributes));
                may_have = *with & 1 << (block % 64) != 0;
            }
            if !may_have {
                continue;
            }
            has_looked = true;
            let run = match reader.read(slot, &facts) {
                // It has just been moved to the archive.
                Ok(None) => reader.after(&self.catalog, facts.node, facts.first - 1),
                run => run,
            };
            match run {
                Ok(Some(run)) => finding.look(&run),
                Ok(None) => {}
                // Damaged records are lost, and `audit verify` names them. Any other error may be temporary.
                Err(error) if error.is_damage() => {
                    tracing::error!(error = error_line(&error), "a part of the audit trail is left out");
                }
                Err(error) => return Err(unreadable(&error)),
            }
        }
    }
}

/// Refuses a disk that has fewer bytes left.
fn must_have_space(dir: &Path, needed: u64) -> Result<(), OpenError> {
    let exists = |path: &&Path| path.exists();
    let Some(there) = dir.ancestors().find(exists) else { return Ok(()) };
    let space = rustix::fs::statvfs(there).map_err(|error| OpenError::Io(there.to_owned(), error.into()))?;
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    if free < needed { Err(OpenError::Space { free, needed }) } else { Ok(()) }
}

/// Bytes of the files in a folder. One that is gone meanwhile has none.
fn bytes_in(dir: &Path) -> u64 {
    let bytes = |entry: DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_in(&entry.path()),
        // A segment that is set aside can have two names.
        Ok(metadata) => metadata.len() / metadata.nlink().max(1),
        Err(_) => 0,
    };
    fs::read_dir(dir).into_iter().flatten().flatten().map(bytes).sum()
}

fn unreadable(error: &(dyn std::error::Error + 'static)) -> Unavailable {
    tracing::error!(error = error_line(error), "the audit trail cannot be read");
    Unavailable("its audit trail cannot be read".to_owned())
}

/// An error with its causes, in one line.
fn error_line(error: &(dyn std::error::Error + 'static)) -> String {
    let (mut line, mut cause) = (error.to_string(), error.source());
    while let Some(error) = cause {
        line += &format!(": {error}");
        cause = error.source();
    }
    line
}
