//! Witnesses: a read need not wait for a disk if another member holds its beginning.
//!
//! Every read sends a message to another member in any case, for its read index. With `durable = "two-machines"` the
//! beginnings of the open batch go with that message, as a *note*. Each note also tells which batches are on the
//! sender's disk by now. Heartbeats and their answers tell the same. So a witness mostly forgets a note after some
//! milliseconds, and never opens it.
//!
//! A note is left over if its sender has stopped or is cut off, or the leader has changed. After a second the witness
//! opens it and looks for the ends of its requests in the copies of the sender's records. The witness writes the other
//! requests to its own log, as if they had begun there. If no end comes in the time that a request may take, they are
//! unfinished requests of the witness.
//!
//! A note is three little-endian numbers of eight bytes, see [`Mark`], and frames that the cluster's barrier seals.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use key_service::{Barrier, SealedKind, record_term};
use types::{NodeId, Timestamp};

use crate::record::encode;
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::files::{Reader, Store};
use crate::store::run::{Damaged, place, push_frame};
use crate::write::completion::Fate;
use crate::write::group_commit::{Committer, REQUEST_TIME};
use crate::write::intents::Unfinished;

/// Bytes of the frames of a note. Reads with longer beginnings wait for the disk.
pub(crate) const NOTE_BYTES: usize = 256 << 10;
/// Bytes of all notes that a witness holds.
const HELD_BYTES: usize = 16 << 20;
/// Time after which a note is left over. The ends of its requests are copied by then, if their node runs.
pub(crate) const LEFT_OVER: Duration = Duration::from_secs(1);
const MARK_BYTES: usize = 24;

/// Place of a node's open batch among its others.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    /// A random number, drawn anew whenever batches may have been lost.
    series: u64,
    /// Number of the open batch.
    pub(crate) open: u64,
    /// Number of the first batch of the series that is not on the disk.
    pub(crate) durable_before: u64,
}

impl Mark {
    /// The first batch of a new series.
    pub(crate) fn new() -> Self {
        Self { series: u64::from_le_bytes(key_service::random()), open: 0, durable_before: 0 }
    }

    /// The note with these frames of the open batch.
    pub(crate) fn note(self, cluster: &Barrier, node: NodeId, frames: &[u8]) -> Bytes {
        let mark = [self.series, self.open, self.durable_before].map(u64::to_le_bytes);
        match frames {
            [] => Bytes::copy_from_slice(mark.as_flattened()),
            _ => cluster
                .seal_behind(mark.as_flattened(), SealedKind::AuditBeginnings, &place(node, self.open), frames)
                .into(),
        }
    }

    /// Splits a note into its mark and its sealed frames.
    fn of(note: &[u8]) -> Option<(Self, &[u8])> {
        let (mark, sealed) = note.split_first_chunk::<MARK_BYTES>()?;
        let ([series, open, durable_before], _) = mark.as_chunks::<8>() else { return None };
        let [series, open, durable_before] = [*series, *open, *durable_before].map(u64::from_le_bytes);
        Some((Self { series, open, durable_before }, sealed))
    }
}

/// The requests that wait for a witness to confirm a note.
#[derive(Debug)]
pub struct Receipt {
    pub(crate) fate: Arc<Fate>,
    /// End of the note in the beginnings of its batch.
    pub(crate) end: usize,
}

impl Receipt {
    /// Lets the requests be answered: a witness holds the note.
    pub fn confirm(self) {
        self.fate.witness(self.end);
    }
}

/// The notes of other members.
#[derive(Debug, Default)]
pub(crate) struct Witness {
    /// Oldest first.
    notes: Mutex<VecDeque<Note>>,
    /// True once the node stops.
    is_closed: AtomicBool,
    missing: Mutex<Vec<Missing>>,
}

#[derive(Debug)]
struct Note {
    node: NodeId,
    mark: Mark,
    sealed: Vec<u8>,
    came: Instant,
}

/// Requests of another member that have no end here.
#[derive(Debug)]
struct Missing {
    node: NodeId,
    requests: Unfinished,
    /// Time of the earliest of them, by the clock of their node.
    earliest: Timestamp,
    came: Instant,
    /// True once the log of the witness has taken them.
    is_written: bool,
}

impl Witness {
    fn notes(&self) -> MutexGuard<'_, VecDeque<Note>> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn missing(&self) -> MutexGuard<'_, Vec<Missing>> {
        self.missing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells whether a note is held.
    pub(crate) fn has_notes(&self) -> bool {
        !self.notes().is_empty()
    }

    /// Tells whether the end of a request is waited for.
    pub(crate) fn misses_ends(&self) -> bool {
        !self.missing().is_empty()
    }

    /// Holds no more notes from now on.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    /// Forgets the notes of a member whose batches are on its disk, and takes its new note. Returns false if that is not
    /// held: the requests in it wait for the member's disk then.
    pub(crate) fn hold(&self, node: NodeId, note: &[u8], cluster: &Barrier, log: &Committer) -> bool {
        let Some((mark, sealed)) = Mark::of(note) else { return false };
        let can_open = record_term(sealed).is_some_and(|term| term <= cluster.active_term());
        let can_record = can_open && log.has_beginnings() && log.ready().is_ok();
        let mut notes = self.notes();
        notes.retain(|held| {
            held.node != node || held.mark.series != mark.series || held.mark.open >= mark.durable_before
        });
        let has_room = || notes.iter().map(|held| held.sealed.len()).sum::<usize>() + sealed.len() <= HELD_BYTES;
        let is_held = can_record && !self.is_closed.load(Ordering::Relaxed) && has_room();
        if is_held {
            notes.push_back(Note { node, mark, sealed: sealed.to_vec(), came: Instant::now() });
        }
        is_held
    }

    /// Looks after the notes that are left over at that time.
    pub(crate) fn look(&self, now: Instant, cluster: &Barrier, store: &Store, catalog: &Catalog, log: &Arc<Committer>) {
        let mut missing = self.missing();
        missing.extend(self.left_over(now, cluster));
        missing.retain_mut(|missing| {
            let ended = missing.take_ended(store, catalog);
            if missing.is_written {
                let mut frames = Vec::new();
                ended.iter().for_each(|id| _ = push_frame(&mut frames, |bytes| encode::withdrawal(bytes, id)));
                log.add_witnessed(&frames);
            } else {
                missing.is_written = log.add_witnessed(&missing.requests.frames());
            }
            if now >= missing.came + REQUEST_TIME && !missing.requests.is_empty() {
                tracing::warn!(node = %missing.node, "this node records requests that a peer has begun and not ended");
                log.add_unfinished(std::mem::take(&mut missing.requests));
            }
            !missing.requests.is_empty()
        });
    }

    /// Takes the notes that are left over, and opens them.
    fn left_over(&self, now: Instant, cluster: &Barrier) -> Vec<Missing> {
        let mut notes = self.notes();
        let count = notes.partition_point(|note| now >= note.came + LEFT_OVER);
        let left_over: Vec<Note> = notes.drain(..count).collect();
        drop(notes);
        let mut missing: Vec<Missing> = Vec::new();
        for Note { node, mark, sealed, came } in left_over {
            let at = missing.iter().position(|missing| missing.node == node).unwrap_or_else(|| {
                let (requests, earliest) = (Unfinished::default(), Timestamp::ZERO);
                missing.push(Missing { node, requests, earliest, came, is_written: false });
                missing.len() - 1
            });
            missing[at].came = came;
            let frames = cluster.open(SealedKind::AuditBeginnings, &place(node, mark.open), &sealed);
            if let Err(error) = frames.map_err(Damaged::from).and_then(|frames| missing[at].requests.read(&frames)) {
                tracing::error!(%node, %error, "requests that a peer has begun cannot be read");
            }
        }
        missing.iter_mut().for_each(|missing| missing.earliest = missing.requests.earliest());
        missing
    }
}

impl Missing {
    /// Takes out the requests whose ends are in the copies by now, and returns their ids.
    fn take_ended(&mut self, store: &Store, catalog: &Catalog) -> Vec<String> {
        let (mut reader, mut ended) = (Reader::new(store), Vec::new());
        let mut cursor = (Timestamp::from_millis(u64::MAX), Slot::Entry(Index::MAX));
        loop {
            let runs = catalog.before(cursor);
            if runs.is_empty() {
                return ended;
            }
            for (slot, facts) in runs {
                if facts.latest < self.earliest || self.requests.is_empty() {
                    return ended;
                }
                cursor = (facts.latest, slot);
                // A run that cannot be read costs a second record of a request.
                if facts.node == self.node
                    && let Ok(Some(run)) = reader.read(slot, &facts)
                {
                    ended.extend(self.requests.end(&run));
                }
            }
        }
    }
}
