//! Group commit: records wait for the batch before theirs, and are written and synced together.
//!
//! ```text
//! begin    request's thread    the beginning of a request goes into the open batch
//! hasten   barrier, request    the open batch goes to the log: somebody waits for it, or soon will
//! add      request's thread    the record of the end goes into the open batch, and nobody waits for it
//! ended    log's thread        the batch is on disk: its requests are woken, and the next batch goes to the log
//! ```
//!
//! There is one batch on its way at a time. Its callback gives the log the next one, so that no thread has to be woken
//! for that. Copies of other nodes' records go with the next batch, too. The barrier hastens nothing if reads rely on a
//! witness.
//!
//! # Batches under load
//! A sync costs as much processor time as half a read. So a batch goes at once only if few requests are under way, or
//! if most of them wait for it. Otherwise it waits for more, at most until [`GAP`] after the beginning of the batch
//! before. A batch that nobody waits for has [`LINGER`]: it mostly goes with the beginnings of the next requests.

use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use key_service::Barrier;
use storage::log::Appender;
use types::{NodeId, limits};

use crate::record::Record;
use crate::record::encode;
use crate::replication::copies::Copied;
use crate::replication::recent_runs::RecentRuns;
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::keys::OwnTerms;
use crate::store::run::{Facts, Head, RUN_BYTES, Run, pieces, push_frame, push_record};
use crate::trail::{Ticket, Unavailable};
use crate::write::completion::{Fate, Promise};
use crate::write::intents::{self, Unfinished};
use crate::write::witness::{Mark, NOTE_BYTES, Receipt};

/// Longest time from the beginning of one batch to that of the next while somebody waits.
const GAP: Duration = Duration::from_millis(3);
/// The same while nobody does. A crash loses that much. Every request that had an answer has its beginning on the disk,
/// or with a witness.
const LINGER: Duration = Duration::from_millis(40);
/// Requests under way from which on a batch waits for more of them.
const CROWD: usize = 8;
/// Longest time for which a request is under way, with some for the record of its end.
pub(crate) const REQUEST_TIME: Duration = limits::REQUEST_DEADLINE.saturating_add(Duration::from_secs(2));
/// Bytes of records that wait for the disk. Beyond them the disk is too slow for the node.
const OPEN_BYTES: usize = 8 << 20;

/// Records that wait for their turn.
#[derive(Default)]
struct Batch {
    frames: Vec<u8>,
    count: usize,
    /// Requests that have begun, as frames.
    beginnings: Vec<u8>,
    /// Ends of those frames whose requests have their records in this batch too. The log does without them.
    ended: Vec<usize>,
    /// Beginnings of other nodes, as frames. They go into no note.
    witnessed: Vec<u8>,
    /// Runs of other nodes.
    copies: Vec<Copied>,
    /// Requests that wait for this batch, or soon will.
    awaited: usize,
    promise: Promise,
}

impl Batch {
    /// An empty batch with room for twice the frames of this one, so that requests seldom have to make more.
    fn next(&self) -> Self {
        let room = |frames: &[u8]| Vec::with_capacity((2 * frames.len()).min(RUN_BYTES));
        Self { frames: room(&self.frames), beginnings: room(&self.beginnings), ..Self::default() }
    }

    const fn is_empty(&self) -> bool {
        self.frames.is_empty() && self.beginnings.is_empty() && self.witnessed.is_empty() && self.copies.is_empty()
    }
}

/// The log as far as batches need it.
struct Tail {
    appender: Appender,
    terms: Arc<OwnTerms>,
    /// End of this node's chain, and the entry after the last one, with the batch that is on its way.
    head: Head,
    next: Index,
}

struct State {
    open: Batch,
    /// Place of the open batch, for witnesses.
    mark: Mark,
    /// The log, or the reason why there is none.
    log: Result<Tail, Unavailable>,
    /// Fate of the batch that is on its way, also while the log's thread gathers the next one.
    on_way: Option<Arc<Fate>>,
    /// Own records in that batch.
    on_way_count: u64,
    /// Longest time for which the log's thread waits for records, if it does.
    gathers_for: Option<Duration>,
    /// True if somebody waits for the open batch now.
    is_urgent: bool,
    /// True once no records come any more.
    is_closing: bool,
    /// Requests that have begun and not ended.
    begun: usize,
    /// Records that were refused, and that no record tells of yet.
    refused: u64,
    /// Requests that had begun when the log was opened, or on a peer, and that no record tells of yet.
    unfinished: Unfinished,
    /// Time when the log has failed last.
    failed: Option<Instant>,
}

impl State {
    /// The reason why no record is taken now, if there is one.
    fn refusal(&self) -> Option<Unavailable> {
        match &self.log {
            Err(why) => Some(why.clone()),
            Ok(_) if self.open.frames.len() + self.open.beginnings.len() >= OPEN_BYTES => {
                Some(Unavailable("its disk is too slow".to_owned()))
            }
            Ok(_) => None,
        }
    }
}

/// The way of records into the log.
pub(crate) struct Committer {
    node: NodeId,
    catalog: Arc<Catalog>,
    state: Mutex<State>,
    enough: Condvar,
    /// Requests that this node has under way.
    under_way: OnceLock<Arc<AtomicUsize>>,
    /// Tells whether beginnings may be written now.
    may_begin: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    /// Own records that are on disk since the start.
    written: AtomicU64,
    /// The last of them.
    recent: RecentRuns,
}

/// A batch that was given to the log.
struct Written {
    began: Instant,
    runs: Vec<(Index, Facts, Head)>,
    /// Own ones among them.
    own: Vec<(Run, Head)>,
    /// As in [`Tail`], after the batch.
    head: Head,
    next: Index,
    promise: Promise,
}

impl Committer {
    pub(crate) fn new(node: NodeId, catalog: Arc<Catalog>, why: Unavailable) -> Self {
        let state = State {
            open: Batch::default(),
            mark: Mark::new(),
            log: Err(why),
            on_way: None,
            on_way_count: 0,
            gathers_for: None,
            is_urgent: false,
            is_closing: false,
            begun: 0,
            refused: 0,
            unfinished: Unfinished::default(),
            failed: None,
        };
        let (state, enough) = (Mutex::new(state), Condvar::new());
        let (under_way, may_begin) = (OnceLock::new(), OnceLock::new());
        let (written, recent) = (AtomicU64::new(0), RecentRuns::default());
        Self { node, catalog, state, enough, under_way, may_begin, written, recent }
    }

    /// Learns where the number of requests under way stands.
    pub(crate) fn heed(&self, under_way: Arc<AtomicUsize>) {
        // There is one service in a node.
        let _first = self.under_way.set(under_way);
    }

    /// Learns when beginnings may be written.
    pub(crate) fn write_beginnings(&self, may_begin: Box<dyn Fn() -> bool + Send + Sync>) {
        // There is one state in a node.
        let _first = self.may_begin.set(may_begin);
    }

    /// Tells whether beginnings are written now.
    pub(crate) fn has_beginnings(&self) -> bool {
        self.may_begin.get().is_some_and(|may_begin| may_begin())
    }

    /// Tells whether a request has begun and not ended.
    pub(crate) fn has_begun(&self) -> bool {
        self.lock().begun > 0
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Goes on with a log that was opened. Returns how many records were refused while there was none.
    pub(crate) fn resume(
        &self,
        appender: Appender,
        terms: Arc<OwnTerms>,
        head: Head,
        next: Index,
        unfinished: Unfinished,
    ) -> u64 {
        let mut state = self.lock();
        state.log = Ok(Tail { appender, terms, head, next });
        state.unfinished.extend(unfinished);
        std::mem::take(&mut state.refused)
    }

    /// Tells whether records are taken now.
    pub(crate) fn ready(&self) -> Result<(), Unavailable> {
        self.lock().refusal().map_or(Ok(()), Err)
    }

    /// Takes the number of records that were refused because the disk was too slow, once one can be written about them.
    pub(crate) fn take_refused(&self) -> u64 {
        let mut state = self.lock();
        if state.refusal().is_some() { 0 } else { std::mem::take(&mut state.refused) }
    }

    /// Takes the requests that had begun when the log was opened and have no record, once none of them can end any
    /// more.
    pub(crate) fn take_unfinished(&self) -> Vec<Record> {
        let mut state = self.lock();
        // A log that was opened again has the beginnings of requests that are still under way here.
        let may_end = state.failed.is_some_and(|at| at.elapsed() < REQUEST_TIME);
        if may_end || state.refusal().is_some() {
            return Vec::new();
        }
        let unfinished = std::mem::take(&mut state.unfinished);
        drop(state);
        unfinished.into_records()
    }

    /// Tells whether there are such requests.
    pub(crate) fn has_unfinished(&self) -> bool {
        !self.lock().unfinished.is_empty()
    }

    /// The newest runs of this node, in the clear.
    pub(crate) const fn recent(&self) -> &RecentRuns {
        &self.recent
    }

    /// Own records that were written since the start.
    pub(crate) fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    /// Own records that are not on disk yet.
    pub(crate) fn waiting(&self) -> u64 {
        let state = self.lock();
        state.on_way_count + state.open.count as u64
    }

    /// The reason why there is no log, if there is none.
    pub(crate) fn unavailable(&self) -> Option<Unavailable> {
        self.lock().log.as_ref().err().cloned()
    }

    /// Notes why the log cannot be opened again.
    pub(crate) fn stay_unavailable(&self, why: Unavailable) {
        let mut state = self.lock();
        if state.log.is_err() {
            state.log = Err(why);
        }
    }

    /// Gives the log what there is, and lets its thread wait for nothing more.
    pub(crate) fn close(self: &Arc<Self>) {
        let mut state = self.lock();
        state.is_closing = true;
        if state.on_way.is_none() && !state.open.is_empty() {
            self.send(state);
        } else {
            drop(state);
            self.enough.notify_one();
        }
    }

    /// Adds the beginning of a request, if beginnings are written now. It goes to the log when that is hastened.
    pub(crate) fn begin(self: &Arc<Self>, beginning: &Record) -> Option<Ticket> {
        let mut state = self.lock();
        // Under the lock: once they are not written any more, a flush comes after the last of them.
        if !self.has_beginnings() {
            return None;
        }
        state.begun += 1;
        if let Some(why) = state.refusal() {
            return Some(Ticket::ended(Err(why)));
        }
        push_record(&mut state.open.beginnings, beginning);
        state.open.awaited += 1;
        Some(Ticket::of_beginning(state.open.promise.fate(), Arc::clone(self), state.open.beginnings.len()))
    }

    /// Place of the open batch.
    pub(crate) fn mark(&self) -> Mark {
        self.lock().mark
    }

    /// A note for a witness, with the beginnings of the open batch that none holds yet.
    pub(crate) fn note(&self, cluster: &Barrier) -> Option<(Bytes, Receipt)> {
        let state = self.lock();
        let (fate, beginnings) = (state.open.promise.fate(), &state.open.beginnings);
        let frames = beginnings.get(fate.witnessed()..).filter(|frames| frames.len() <= NOTE_BYTES)?;
        let (mark, frames, end) = (state.mark, frames.to_vec(), beginnings.len());
        drop(state);
        Some((mark.note(cluster, self.node, &frames), Receipt { fate, end }))
    }

    /// Adds frames with beginnings that this node has witnessed, or that take them back. Returns true if they are taken.
    pub(crate) fn add_witnessed(self: &Arc<Self>, frames: &[u8]) -> bool {
        let state = self.lock();
        let is_taken = !frames.is_empty() && self.has_beginnings() && state.refusal().is_none();
        if is_taken {
            drop(self.submit(state, 0, |open| open.witnessed.extend_from_slice(frames)));
        }
        is_taken
    }

    /// Adds requests that this node has witnessed, and whose ends will not come.
    pub(crate) fn add_unfinished(&self, requests: Unfinished) {
        self.lock().unfinished.extend(requests);
    }

    /// Takes a beginning back, whose request gets no record of its own.
    pub(crate) fn withdraw(&self, request_id: &str) {
        let mut state = self.lock();
        state.begun = state.begun.saturating_sub(1);
        if state.refusal().is_none() {
            state.unfinished.end_of(request_id);
            push_frame(&mut state.open.beginnings, |bytes| encode::withdrawal(bytes, request_id));
        }
    }

    /// Adds a record.
    pub(crate) fn add(self: &Arc<Self>, record: &Record) -> Ticket {
        self.add_own(self.lock(), record)
    }

    /// Adds the record of a request that had begun here.
    pub(crate) fn end_request(self: &Arc<Self>, record: &Record, beginning: &Ticket) -> Ticket {
        let mut state = self.lock();
        // Also if the record is refused.
        state.begun = state.begun.saturating_sub(1);
        if state.refusal().is_none() {
            state.unfinished.end_of(&record.request_id);
            let end = beginning.end_in(&state.open.promise);
            state.open.ended.extend(end);
        }
        self.add_own(state, record)
    }

    fn add_own(self: &Arc<Self>, state: MutexGuard<'_, State>, record: &Record) -> Ticket {
        self.submit(state, 1, |open| {
            push_record(&mut open.frames, record);
            open.count += 1;
        })
    }

    /// Adds records of other nodes that continue their chains.
    pub(crate) fn add_copies(self: &Arc<Self>, copies: Vec<Copied>) -> Ticket {
        self.submit(self.lock(), 0, |open| open.copies.extend(copies))
    }

    /// Waits for all records that were added before.
    pub(crate) fn flush(self: &Arc<Self>) -> Ticket {
        let state = self.lock();
        match &state.on_way {
            _ if !state.open.is_empty() => self.ticket(&state.open.promise),
            Some(on_way) => Ticket::waiting(Arc::clone(on_way), Arc::clone(self)),
            None => Ticket::ended(state.log.as_ref().map(|_| ()).map_err(Clone::clone)),
        }
    }

    /// Gives the requests that have begun to the log as soon as the batch before them is on disk.
    pub(crate) fn hasten(self: &Arc<Self>) {
        let state = self.lock();
        if state.open.awaited > 0 {
            self.urge(state);
        }
    }

    /// Does the same for a batch that a request waits for now, if the log does not have it yet.
    pub(crate) fn hasten_for(self: &Arc<Self>, fate: &Arc<Fate>) {
        let mut state = self.lock();
        if state.open.promise.is_of(fate) {
            state.open.awaited += 1;
            self.urge(state);
        }
    }

    fn urge(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        state.is_urgent = true;
        if state.on_way.is_none() {
            self.send(state);
        } else if state.gathers_for.is_some_and(|time| time > GAP || self.has_enough(&state)) {
            // The thread is woken once.
            state.gathers_for = None;
            drop(state);
            self.enough.notify_one();
        }
    }

    fn ticket(self: &Arc<Self>, promise: &Promise) -> Ticket {
        Ticket::waiting(promise.fate(), Arc::clone(self))
    }

    fn submit(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        records: u64,
        change: impl FnOnce(&mut Batch),
    ) -> Ticket {
        if let Some(why) = state.refusal() {
            state.refused += records;
            return Ticket::ended(Err(why));
        }
        change(&mut state.open);
        let ticket = self.ticket(&state.open.promise);
        if state.on_way.is_none() {
            self.send(state);
        }
        ticket
    }

    /// Tells whether the open batch need not wait for more.
    fn has_enough(&self, state: &State) -> bool {
        let under_way = self.under_way.get().map_or(0, |count| count.load(Ordering::Relaxed));
        let (begun, awaited) = (state.begun, state.open.awaited);
        // Requests without a beginning come when they end.
        let to_come = under_way.saturating_sub(begun);
        to_come <= awaited && (begun < CROWD || 2 * awaited >= begun)
    }

    /// Gives the open batch to the log.
    fn send(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        let began = Instant::now();
        let Ok(Tail { appender, terms, mut head, mut next }) = state.log.as_ref().map(Tail::share) else {
            state.on_way = None;
            return;
        };
        let next_batch = state.open.next();
        let Batch { frames, count, beginnings, ended, witnessed, copies, promise, .. } =
            std::mem::replace(&mut state.open, next_batch);
        state.mark.open += 1;
        state.is_urgent = false;
        state.on_way_count = count as u64;
        state.on_way = Some(promise.fate());
        // The chain goes on here alone, as long as a batch is on its way.
        drop(state);
        let own = Run::cut(self.node, head, &frames);
        head = own.last().map_or(head, |(_, after)| *after);
        let mut entries = Vec::with_capacity(own.len() + copies.len() + 1);
        let mut runs = Vec::with_capacity(entries.capacity());
        // Before the records, whose ends take beginnings back when the log is read.
        for piece in pieces(&intents::without(beginnings, ended)).chain(pieces(&witnessed)) {
            entries.push(intents::entry(&terms.barrier, self.node, next, piece));
            next += 1;
        }
        for (run, after) in &own {
            entries.push(run.entry(&terms.barrier, next));
            runs.push((next, run.facts, *after));
            next += 1;
        }
        for copied in &copies {
            entries.push(copied.entry(&terms.barrier, next));
            runs.push((next, copied.facts(), copied.after()));
            next += 1;
        }
        let written = Written { began, runs, own, head, next, promise };
        let committer = Arc::clone(self);
        appender.append(entries, Box::new(move |result| committer.ended(result, written)));
    }

    /// Takes notice of the end of a batch, on the log's thread.
    fn ended(self: Arc<Self>, result: io::Result<()>, batch: Written) {
        if let Err(error) = result {
            self.fail(&error, batch.promise);
            return;
        }
        for (index, facts, after) in batch.runs {
            self.catalog.add(Slot::Entry(index), facts, after);
            if facts.node == self.node {
                self.written.fetch_add(facts.count, Ordering::Relaxed);
            }
        }
        batch.promise.keep(Ok(()));
        self.recent.add(batch.own);
        let mut state = self.lock();
        state.on_way_count = 0;
        state.mark.durable_before = state.mark.open;
        if let Ok(tail) = &mut state.log {
            (tail.head, tail.next) = (batch.head, batch.next);
        }
        state = self.gather(state, batch.began);
        if state.open.is_empty() {
            state.on_way = None;
        } else {
            self.send(state);
        }
    }

    /// Waits until the open batch has enough records, or has waited long enough after the batch before.
    fn gather<'a>(&self, mut state: MutexGuard<'a, State>, began: Instant) -> MutexGuard<'a, State> {
        while !(state.is_closing || state.is_urgent && self.has_enough(&state)) {
            // The shorter time comes first in any case, so the first request that waits need not wake this thread.
            let passed = began.elapsed();
            let time = if state.is_urgent || passed < GAP { GAP } else { LINGER };
            if passed >= time {
                break;
            }
            state.gathers_for = Some(time);
            (state, _) = self.enough.wait_timeout(state, time - passed).unwrap_or_else(PoisonError::into_inner);
            state.gathers_for = None;
        }
        state
    }

    /// Refuses what waits, and all records until the log is opened again.
    fn fail(&self, error: &io::Error, promise: Promise) {
        tracing::error!(error = error as &dyn std::error::Error, "the audit trail cannot be written");
        let why = reason(error);
        let mut state = self.lock();
        let open = std::mem::take(&mut state.open);
        state.log = Err(why.clone());
        state.mark = Mark::new();
        state.failed = Some(Instant::now());
        state.on_way = None;
        state.is_urgent = false;
        state.refused += std::mem::take(&mut state.on_way_count) + open.count as u64;
        drop(state);
        promise.keep(Err(why.clone()));
        open.promise.keep(Err(why));
    }
}

impl Tail {
    fn share(&self) -> Self {
        let Self { appender, terms, head, next } = self;
        Self { appender: appender.clone(), terms: Arc::clone(terms), head: *head, next: *next }
    }
}

/// The reason as clients may know it: no paths of this machine.
pub(crate) fn reason(error: &io::Error) -> Unavailable {
    let why = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "the disk of its audit trail is full",
        _ => "its audit trail cannot be written",
    };
    Unavailable(why.to_owned())
}

impl std::fmt::Debug for Committer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Committer({})", self.node)
    }
}
