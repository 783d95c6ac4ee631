//! Group commit for the audit log. Records accumulate while the previous batch is written, and then share one sync.
//!
//! A request passes through these steps:
//!
//! 1. The request's thread adds an intent to the open batch.
//! 2. The read barrier or the request asks for a flush, because the batch has a waiter or will have one soon. The read
//!    barrier skips this if reads rely on a witness.
//! 3. The request's thread adds the final record to the open batch, without waiting for it to be written.
//! 4. Once a batch is durable, the log thread wakes its waiters and submits the next batch.
//!
//! At most one batch is in flight. Its completion callback submits the next one, which saves a thread wakeup. Copies of
//! other nodes' records are also written with the next batch.
//!
//! # Locking
//! Steps 1 and 3 each take the lock once, to copy a frame that is already encoded. Hashing and encryption happen after
//! the batch has been detached, without the lock.
//!
//! # Batching under load
//! A sync costs about half the CPU time of a read. A batch is therefore submitted immediately only if few requests are
//! in flight or most of them are waiting for it. Otherwise it collects more records, until at most
//! [`MAX_BATCH_INTERVAL`] after the start of the previous batch. A batch without waiters is held for up to [`LINGER`],
//! and is usually written together with the intents of the next requests. These decisions depend only on request
//! counts, so they work in the same way with any number of worker threads.

use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use key_service::Barrier;
use parking_lot::{Condvar, Mutex, MutexGuard};
use storage::log::Appender;
use types::{NodeId, limits};

use crate::record::Record;
use crate::record::encode;
use crate::replication::copies::CopiedRun;
use crate::replication::recent_runs::RecentRuns;
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::compression::Compression;
use crate::store::entry::Entries;
use crate::store::files::Store;
use crate::store::head_file::HeadFile;
use crate::store::intents::{self, IntentPosition, OpenIntents, PendingIntents};
use crate::store::keys::TrailKeys;
use crate::store::run::{Head, RUN_BYTES, Run, RunSummary, chunk_frames, push_frame, to_frame};
use crate::unavailable::Unavailable;
use crate::write::completion::{Completer, Completion};
use crate::write::ticket::Ticket;
use crate::write::witness::{BatchMark, MAX_NOTE_BYTES, Receipt};

/// Maximum interval between the starts of two batches while a request is waiting.
const MAX_BATCH_INTERVAL: Duration = Duration::from_millis(3);
/// Maximum interval between batches without waiters. A crash can lose the records from this interval, but the intent of
/// every request that received a response is on disk or held by a witness.
pub(crate) const LINGER: Duration = Duration::from_millis(40);
/// Number of in-flight requests at which a batch starts waiting for more requests to join it.
const HIGH_LOAD_REQUESTS: usize = 8;
/// Maximum duration of a request, plus a margin for writing its final record.
pub(crate) const MAX_REQUEST_TIME: Duration = limits::REQUEST_DEADLINE.saturating_add(Duration::from_secs(2));
/// Maximum bytes waiting for the disk. Beyond this, the disk is considered too slow and records are rejected.
const MAX_PENDING_BYTES: usize = 8 << 20;
/// Polling interval while waiting for the in-flight batch of a suspended log.
const SUSPEND_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Records waiting to be written together.
#[derive(Default)]
struct Batch {
    frames: Vec<u8>,
    count: usize,
    /// The head that the frames follow, if they do not continue the chain.
    restart: Option<Head>,
    /// Intent frames.
    intents: Vec<u8>,
    /// End offsets of the intents whose final records are in this batch too. These intents are not written.
    ended: Vec<usize>,
    /// Intent frames of other nodes. They are never included in witness notes.
    witnessed: Vec<u8>,
    /// Runs copied from other nodes.
    copies: Vec<CopiedRun>,
    /// Number of requests that are waiting for this batch or soon will be.
    awaited: usize,
    completer: Completer,
}

impl Batch {
    /// Returns an empty batch with twice the capacity that this batch's frames need, so that requests rarely
    /// reallocate.
    fn next(&self) -> Self {
        let capacity = |frames: &[u8]| Vec::with_capacity((2 * frames.len()).min(RUN_BYTES));
        Self { frames: capacity(&self.frames), intents: capacity(&self.intents), ..Self::default() }
    }

    const fn is_empty(&self) -> bool {
        self.frames.is_empty() && self.intents.is_empty() && self.witnessed.is_empty() && self.copies.is_empty()
    }
}

/// The append position of the log, and the handles needed to write there.
struct Tail {
    appender: Appender,
    terms: Arc<TrailKeys>,
    compression: Arc<Compression>,
    /// This node's chain head and the next log index. Both advance when a batch completes.
    head: Head,
    next: Index,
}

struct State {
    open: Batch,
    /// Position of the open batch, for witnesses.
    mark: BatchMark,
    /// The log, or the reason why it is unavailable.
    log: Result<Tail, Unavailable>,
    /// Completion of the in-flight batch. It stays set while the log thread collects the next batch.
    in_flight_batch: Option<Arc<Completion>>,
    /// Number of this node's records in the in-flight batch.
    in_flight_records: u64,
    /// The log thread's current timeout, if it is waiting for more records.
    gathers_for: Option<Duration>,
    /// True if a request is waiting for the open batch.
    is_urgent: bool,
    /// True once no more records will arrive.
    is_closing: bool,
    /// Number of requests with an intent but no final record.
    begun: usize,
    open_intents: OpenIntents,
    /// Number of rejected records not yet reported in a gap record.
    refused: u64,
    /// Intents that have no audit record yet. They were either found when the log was opened or witnessed for a peer.
    unfinished: PendingIntents,
    /// The unfinished intents that were handed to the service, until it adds their records.
    taken: PendingIntents,
    /// Time of the last log failure.
    failed: Option<Instant>,
}

impl State {
    /// Returns the reason why records are currently rejected, if any.
    fn rejection(&self) -> Option<Unavailable> {
        match &self.log {
            Err(reason) => Some(reason.clone()),
            Ok(_) if self.open.frames.len() + self.open.intents.len() >= MAX_PENDING_BYTES => {
                Some(Unavailable("its disk is too slow".to_owned()))
            }
            Ok(_) => None,
        }
    }

    /// Notes that a request has ended. Returns whether its final record or withdrawal can be written. If not, its
    /// intent stays open, so that the next start finds it.
    fn end_intent(&mut self, request_id: &str, intent_ticket: &Ticket) -> bool {
        self.begun = self.begun.saturating_sub(1);
        if self.rejection().is_some() {
            return false;
        }
        self.unfinished.resolve(request_id);
        if let Some(intent) = intent_ticket.intent() {
            self.open_intents.remove(intent.earliest_index);
        }
        true
    }

    /// Rejects records until the log is reopened. Returns the completer of the open batch, which is discarded.
    fn stop(&mut self, reason: Unavailable) -> Completer {
        let open = std::mem::take(&mut self.open);
        self.log = Err(reason);
        self.mark = BatchMark::new();
        self.failed = Some(Instant::now());
        self.is_urgent = false;
        self.refused += open.count as u64;
        open.completer
    }
}

/// Batches audit records and appends them to the log.
pub(crate) struct Committer {
    node: NodeId,
    catalog: Arc<Catalog>,
    head_file: Arc<HeadFile>,
    state: Mutex<State>,
    enough: Condvar,
    /// Gauge of this node's in-flight requests.
    load_gauge: OnceLock<Arc<AtomicUsize>>,
    /// Number of this node's records made durable since startup.
    written: AtomicU64,
    /// This node's most recent durable records.
    recent: RecentRuns,
}

/// A batch that has been submitted to the log.
struct InFlightBatch {
    began: Instant,
    runs: Vec<(Index, RunSummary, Head)>,
    /// The runs that belong to this node.
    own: Vec<(Run, Head)>,
    /// The values for [`Tail`] after this batch.
    head: Head,
    next: Index,
    completer: Completer,
}

impl Committer {
    pub(crate) fn new(node: NodeId, catalog: Arc<Catalog>, head_file: Arc<HeadFile>, reason: Unavailable) -> Self {
        let state = State {
            open: Batch::default(),
            mark: BatchMark::new(),
            log: Err(reason),
            in_flight_batch: None,
            in_flight_records: 0,
            gathers_for: None,
            is_urgent: false,
            is_closing: false,
            begun: 0,
            open_intents: OpenIntents::default(),
            refused: 0,
            unfinished: PendingIntents::default(),
            taken: PendingIntents::default(),
            failed: None,
        };
        let state = Mutex::new(state);
        let enough = Condvar::new();
        let load_gauge = OnceLock::new();
        let written = AtomicU64::new(0);
        let recent = RecentRuns::default();
        Self { node, catalog, head_file, state, enough, load_gauge, written, recent }
    }

    /// Sets the gauge of in-flight requests that drives batching.
    pub(crate) fn set_load_gauge(&self, in_flight: Arc<AtomicUsize>) {
        // A node has only one service, so this is set once.
        let _first = self.load_gauge.set(in_flight);
    }

    /// Resumes writing to a newly opened log. Returns the number of records rejected while it was unavailable.
    pub(crate) fn resume(&self, store: &Store, head: Head, next: Index, unfinished: PendingIntents) -> u64 {
        let mut state = self.state.lock();
        let terms = Arc::clone(&store.terms);
        let compression = Arc::clone(&store.compression);
        state.log = Ok(Tail { appender: store.log.appender(), terms, compression, head, next });
        state.unfinished.extend(unfinished);
        std::mem::take(&mut state.refused)
    }

    /// Checks that the log is currently accepting records.
    pub(crate) fn ready(&self) -> Result<(), Unavailable> {
        self.state.lock().rejection().map_or(Ok(()), Err)
    }

    /// Returns and resets the count of records rejected because of a slow disk. Returns 0 until a gap record can be
    /// written.
    pub(crate) fn take_rejected(&self) -> u64 {
        let mut state = self.state.lock();
        if state.rejection().is_some() { 0 } else { std::mem::take(&mut state.refused) }
    }

    /// Removes and returns the intents that never got a final record, once none of their requests can still complete.
    pub(crate) fn take_unfinished(&self) -> Vec<Record> {
        let mut state = self.state.lock();
        // A reopened log may contain the intents of requests that are still in flight on this node.
        let may_end = state.failed.is_some_and(|at| at.elapsed() < MAX_REQUEST_TIME);
        if may_end || state.rejection().is_some() {
            return Vec::new();
        }
        let (records, intents) = std::mem::take(&mut state.unfinished).into_records();
        state.taken.extend(intents);
        records
    }

    /// Returns whether any interrupted request still lacks a record.
    pub(crate) fn has_unfinished(&self) -> bool {
        let state = self.state.lock();
        !state.unfinished.is_empty() || !state.taken.is_empty()
    }

    /// Returns a log index at or before the intents of all in-flight requests. Ignores the log entries before `first`,
    /// which have been purged. Returns `None` if the log is unavailable.
    pub(crate) fn oldest_open_intent(&self, first: Index) -> Option<Index> {
        let mut state = self.state.lock();
        let next = state.log.as_ref().ok()?.next;
        state.open_intents.expire(first);
        Some(state.open_intents.oldest().map_or(next, |index| index.max(first).min(next)))
    }

    /// Returns this node's most recent runs, in plaintext.
    pub(crate) const fn recent(&self) -> &RecentRuns {
        &self.recent
    }

    /// Returns the number of this node's records written since startup.
    pub(crate) fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    /// Returns the number of this node's records that are not yet durable.
    pub(crate) fn waiting(&self) -> u64 {
        let state = self.state.lock();
        state.in_flight_records + state.open.count as u64
    }

    /// Returns the reason why the log is unavailable, if it is.
    pub(crate) fn unavailable(&self) -> Option<Unavailable> {
        self.state.lock().log.as_ref().err().cloned()
    }

    /// Records why the log could not be reopened.
    pub(crate) fn set_unavailable_reason(&self, reason: Unavailable) {
        let mut state = self.state.lock();
        if state.log.is_err() {
            state.log = Err(reason);
        }
    }

    /// Rejects records until the log is reopened, as after a write failure. Blocks until no batch is in flight.
    pub(crate) fn suspend(&self, reason: Unavailable) {
        let open = self.state.lock().stop(reason.clone());
        open.complete(Err(reason));
        while self.state.lock().in_flight_batch.is_some() {
            std::thread::sleep(SUSPEND_POLL_INTERVAL);
        }
    }

    /// Submits any pending records and stops the log thread from waiting for more.
    pub(crate) fn close(self: &Arc<Self>) {
        let mut state = self.state.lock();
        state.is_closing = true;
        if state.in_flight_batch.is_none() && !state.open.is_empty() {
            self.send(state);
        } else {
            drop(state);
            self.enough.notify_one();
        }
    }

    /// Adds an intent to the open batch without triggering a flush.
    pub(crate) fn begin(self: &Arc<Self>, intent: &Record) -> Ticket {
        let frame = to_frame(intent);
        let mut state = self.state.lock();
        state.begun += 1;
        if let Some(reason) = state.rejection() {
            return Ticket::completed(Err(reason));
        }
        state.open.intents.extend_from_slice(&frame);
        state.open.awaited += 1;
        let earliest_index = state.log.as_ref().map_or(0, |tail| tail.next);
        state.open_intents.insert(earliest_index);
        let completion = state.open.completer.completion();
        let end = state.open.intents.len();
        drop(state);
        Ticket::for_intent(completion, Arc::clone(self), IntentPosition { end, earliest_index })
    }

    /// Returns the position of the open batch.
    pub(crate) fn mark(&self) -> BatchMark {
        self.state.lock().mark
    }

    /// Builds a witness note from the intents in the open batch that no witness holds yet.
    pub(crate) fn note(&self, cluster: &Barrier) -> Option<(Bytes, Receipt)> {
        let state = self.state.lock();
        let completion = state.open.completer.completion();
        let intents = &state.open.intents;
        let frames = intents.get(completion.witnessed()..).filter(|frames| frames.len() <= MAX_NOTE_BYTES)?;
        let mark = state.mark;
        let frames = frames.to_vec();
        let end = intents.len();
        drop(state);
        Some((mark.note(cluster, self.node, &frames), Receipt { completion, end }))
    }

    /// Adds frames with witnessed intents or their withdrawals. Returns whether they were accepted.
    pub(crate) fn add_witnessed(self: &Arc<Self>, frames: &[u8]) -> bool {
        let state = self.state.lock();
        let is_taken = !frames.is_empty() && state.rejection().is_none();
        if is_taken {
            drop(self.submit(state, 0, |open| open.witnessed.extend_from_slice(frames)));
        }
        is_taken
    }

    /// Logs the intents of a former node and treats them as unfinished. Returns whether they were accepted.
    pub(crate) fn adopt(self: &Arc<Self>, requests: &PendingIntents) -> bool {
        let frames = requests.frames();
        let mut state = self.state.lock();
        if state.rejection().is_some() {
            return false;
        }
        // Do both under one lock, so that no summary is written between the two steps.
        state.unfinished.extend(requests.clone());
        drop(self.submit(state, 0, |open| open.witnessed.extend_from_slice(&frames)));
        true
    }

    /// Adds witnessed intents whose final records will never arrive.
    pub(crate) fn add_unfinished(&self, requests: PendingIntents) {
        self.state.lock().unfinished.extend(requests);
    }

    /// Withdraws the intent of a request that will not get its own record.
    pub(crate) fn withdraw(&self, request_id: &str, intent: &Ticket) {
        let mut frame = Vec::new();
        push_frame(&mut frame, |bytes| encode::withdrawal(bytes, request_id));
        let mut state = self.state.lock();
        if state.end_intent(request_id, intent) {
            state.open.intents.extend_from_slice(&frame);
        }
    }

    pub(crate) fn add(self: &Arc<Self>, record: &Record) -> Ticket {
        let frame = to_frame(record);
        let mut state = self.state.lock();
        if let Some(intent) = state.taken.split_off(&record.request_id) {
            if let Some(reason) = state.rejection() {
                // The service takes the intent again later, so this record does not count towards a gap.
                state.unfinished.extend(intent);
                return Ticket::completed(Err(reason));
            }
            // If the log was reopened in the meantime, the replay found the intent again.
            state.unfinished.resolve(&record.request_id);
        }
        self.add_own(state, &frame)
    }

    /// Adds the final record of a request whose intent was logged on this node.
    pub(crate) fn end_request(self: &Arc<Self>, record: &Record, intent: &Ticket) -> Ticket {
        let frame = to_frame(record);
        let mut state = self.state.lock();
        if state.end_intent(&record.request_id, intent) {
            let end = intent.intent_end_in(&state.open.completer);
            state.open.ended.extend(end);
        }
        self.add_own(state, &frame)
    }

    fn add_own(self: &Arc<Self>, state: MutexGuard<'_, State>, frame: &[u8]) -> Ticket {
        self.submit(state, 1, |open| {
            open.frames.extend_from_slice(frame);
            open.count += 1;
        })
    }

    /// Continues this node's chain at `head`, and adds the record that reports the gap.
    pub(crate) fn restart_chain(self: &Arc<Self>, head: Head, gap: &Record) -> Ticket {
        let frame = to_frame(gap);
        self.submit(self.state.lock(), 1, |open| {
            open.restart = Some(head);
            open.frames.extend_from_slice(&frame);
            open.count += 1;
        })
    }

    /// Causes a sync without adding a record, by withdrawing an intent that does not exist.
    pub(crate) fn probe_disk(self: &Arc<Self>) {
        let mut frame = Vec::new();
        push_frame(&mut frame, |bytes| encode::withdrawal(bytes, "probe"));
        if self.state.lock().open.is_empty() {
            self.add_witnessed(&frame);
        }
    }

    /// Adds runs that continue other nodes' chains.
    pub(crate) fn add_copies(self: &Arc<Self>, copies: Vec<CopiedRun>) -> Ticket {
        self.submit(self.state.lock(), 0, |open| open.copies.extend(copies))
    }

    /// Returns a ticket that completes when all previously added records are durable.
    pub(crate) fn flush(self: &Arc<Self>) -> Ticket {
        let state = self.state.lock();
        match &state.in_flight_batch {
            _ if !state.open.is_empty() => self.ticket(&state.open.completer),
            Some(in_flight_batch) => Ticket::waiting(Arc::clone(in_flight_batch), Arc::clone(self)),
            None => Ticket::completed(state.log.as_ref().map(|_| ()).map_err(Clone::clone)),
        }
    }

    /// Submits pending intents as soon as the previous batch is durable.
    pub(crate) fn flush_soon(self: &Arc<Self>) {
        let state = self.state.lock();
        if state.open.awaited > 0 {
            self.expedite(state);
        }
    }

    /// Like [`Self::flush_soon`], for a batch that has just gained a waiter. Does nothing if the batch was already
    /// submitted.
    pub(crate) fn flush_soon_for(self: &Arc<Self>, outcome: &Arc<Completion>) {
        // This is the usual case for a read, because its read barrier has already asked for a flush.
        if outcome.is_submitted() {
            return;
        }
        let mut state = self.state.lock();
        if state.open.completer.completes(outcome) {
            state.open.awaited += 1;
            self.expedite(state);
        }
    }

    fn expedite(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        state.is_urgent = true;
        if state.in_flight_batch.is_none() {
            self.send(state);
        } else if state.gathers_for.is_some_and(|time| time > MAX_BATCH_INTERVAL || self.is_batch_ready(&state)) {
            // Wake the log thread only once.
            state.gathers_for = None;
            drop(state);
            self.enough.notify_one();
        }
    }

    fn ticket(self: &Arc<Self>, completer: &Completer) -> Ticket {
        Ticket::waiting(completer.completion(), Arc::clone(self))
    }

    fn submit(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        records: u64,
        change: impl FnOnce(&mut Batch),
    ) -> Ticket {
        if let Some(reason) = state.rejection() {
            state.refused += records;
            return Ticket::completed(Err(reason));
        }
        change(&mut state.open);
        let ticket = self.ticket(&state.open.completer);
        if state.in_flight_batch.is_none() {
            self.send(state);
        }
        ticket
    }

    /// Returns whether the open batch should be submitted without waiting for more records.
    fn is_batch_ready(&self, state: &State) -> bool {
        let in_flight = self.load_gauge.get().map_or(0, |count| count.load(Ordering::Relaxed));
        let started = state.begun;
        let awaited = state.open.awaited;
        // Requests without an intent join a batch only when they complete.
        let to_come = in_flight.saturating_sub(started);
        to_come <= awaited && (started < HIGH_LOAD_REQUESTS || 2 * awaited >= started)
    }

    /// Submits the open batch to the log.
    fn send(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        let began = Instant::now();
        let Ok(Tail { appender, terms, compression, mut head, next }) = state.log.as_ref().map(Tail::share) else {
            state.in_flight_batch = None;
            return;
        };
        let next_batch = state.open.next();
        let Batch { frames, count, restart, intents, ended, witnessed, copies, completer, .. } =
            std::mem::replace(&mut state.open, next_batch);
        state.mark.open += 1;
        state.is_urgent = false;
        state.in_flight_records = count as u64;
        state.in_flight_batch = Some(completer.completion());
        // Safe to unlock: nothing else extends the chain while a batch is in flight.
        drop(state);
        completer.mark_submitted();
        let own = Run::from_frames(self.node, restart.unwrap_or(head), &frames);
        head = own.last().map_or(head, |(_, after)| *after);
        let intents = intents::without_resolved(intents, ended);
        let mut entries = Entries::new(&terms.barrier, &compression, self.node, next);
        let mut runs = Vec::with_capacity(own.len() + copies.len());
        // Write the intents first, because on replay a final record resolves only an intent that precedes it.
        for chunk in chunk_frames(&intents).chain(chunk_frames(&witnessed)) {
            entries.add_intents(chunk);
        }
        for (run, after) in &own {
            runs.push((entries.add_run(run), run.facts, *after));
        }
        for copied in &copies {
            runs.push((
                entries.add_sealed(|index| copied.entry(&terms.barrier, index)),
                copied.facts(),
                copied.after(),
            ));
        }
        let (entries, next) = entries.finish();
        let written = InFlightBatch { began, runs, own, head, next, completer };
        let committer = Arc::clone(self);
        appender.append(entries, Box::new(move |result| committer.on_batch_written(result, written)));
    }

    /// Handles the completion of a batch. Runs on the log thread.
    fn on_batch_written(self: Arc<Self>, result: io::Result<()>, batch: InFlightBatch) {
        if let Err(error) = result {
            self.fail(&error, batch.completer);
            return;
        }
        for (index, facts, after) in batch.runs {
            self.catalog.add(Slot::Entry(index), facts, after);
            if facts.node == self.node {
                self.written.fetch_add(facts.count, Ordering::Relaxed);
            }
        }
        batch.completer.complete(Ok(()));
        if !batch.own.is_empty() {
            self.head_file.set(batch.head);
        }
        self.recent.add(batch.own);
        let mut state = self.state.lock();
        state.in_flight_records = 0;
        state.mark.durable_before = state.mark.open;
        if let Ok(tail) = &mut state.log {
            let written = tail.next..batch.next;
            tail.head = batch.head;
            tail.next = batch.next;
            state.open_intents.on_batch_written(written);
        }
        state = self.wait_for_batch(state, batch.began);
        if state.open.is_empty() {
            state.in_flight_batch = None;
        } else {
            self.send(state);
        }
    }

    /// Waits until the open batch is ready or the interval since the previous batch has elapsed.
    fn wait_for_batch<'a>(&self, mut state: MutexGuard<'a, State>, began: Instant) -> MutexGuard<'a, State> {
        while !(state.is_closing || state.is_urgent && self.is_batch_ready(&state)) {
            // Always start with the shorter timeout, so that the first waiter does not have to wake this thread.
            let passed = began.elapsed();
            let time = if state.is_urgent || passed < MAX_BATCH_INTERVAL { MAX_BATCH_INTERVAL } else { LINGER };
            if passed >= time {
                break;
            }
            state.gathers_for = Some(time);
            self.enough.wait_for(&mut state, time - passed);
            state.gathers_for = None;
        }
        state
    }

    /// Fails all waiters and rejects records until the log is reopened.
    fn fail(&self, error: &io::Error, completer: Completer) {
        tracing::error!(
            error = error as &dyn std::error::Error,
            "cannot write the audit trail; this node rejects requests until a retry succeeds: check its disk"
        );
        let reason = unavailable_reason(error);
        let mut state = self.state.lock();
        let open = state.stop(reason.clone());
        state.in_flight_batch = None;
        state.refused += std::mem::take(&mut state.in_flight_records);
        drop(state);
        completer.complete(Err(reason.clone()));
        open.complete(Err(reason));
    }
}

impl Tail {
    fn share(&self) -> Self {
        let Self { appender, terms, compression, head, next } = self;
        Self {
            appender: appender.clone(),
            terms: Arc::clone(terms),
            compression: Arc::clone(compression),
            head: *head,
            next: *next,
        }
    }
}

/// Converts an I/O error to a reason that is safe to show clients: it contains no local paths.
pub(crate) fn unavailable_reason(error: &io::Error) -> Unavailable {
    let reason = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "its audit trail disk is full",
        _ => "its audit trail cannot be written",
    };
    Unavailable(reason.to_owned())
}

impl std::fmt::Debug for Committer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Committer({})", self.node)
    }
}
