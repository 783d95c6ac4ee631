//! Audit witnesses: a read need not wait for the disk if another member holds its intent.
//!
//! Every read already sends a message to another member to obtain its read index. With `durable = "two-machines"`, the
//! intents of the open batch are piggybacked on that message as a *note*. Each note also reports which of the sender's
//! batches are now durable, as do heartbeats and their responses. A witness therefore usually discards a note within
//! milliseconds, without decrypting it.
//!
//! A note becomes stale if its sender has stopped or is partitioned, or if the leader has changed. After one second,
//! the witness decrypts the note and searches the records replicated from the sender for the final records of the
//! note's requests. It writes the remaining intents to its own log. If no final record arrives within the maximum
//! request time, the witness treats those intents as its own unfinished requests.
//!
//! A note consists of three little-endian `u64` fields (see [`BatchMark`]), followed by frames encrypted with the
//! cluster's barrier key.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use key_service::{Barrier, SealedKind, record_term};
use parking_lot::{Mutex, MutexGuard};
use types::{NodeId, Timestamp};

use crate::record::encode;
use crate::store::catalog::{Catalog, Index, Slot};
use crate::store::files::{Reader, Store};
use crate::store::intents::PendingIntents;
use crate::store::run::{Damaged, associated_data, push_frame};
use crate::write::completion::Completion;
use crate::write::group_commit::{Committer, MAX_REQUEST_TIME};

/// Maximum size of a note's frames. If the pending intents exceed this size, the corresponding reads wait for the disk.
pub(crate) const MAX_NOTE_BYTES: usize = 256 << 10;
/// Maximum total size of the notes that a witness holds.
const MAX_HELD_BYTES: usize = 16 << 20;
/// Age at which a note is stale. If the sender is running, the final records have been replicated by then.
pub(crate) const NOTE_STALE_AFTER: Duration = Duration::from_secs(1);
const MARK_BYTES: usize = 24;

/// The position of a node's open batch in its sequence of batches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchMark {
    /// A random ID, regenerated whenever batches may have been lost.
    series: u64,
    /// Number of the open batch.
    pub(crate) open: u64,
    /// Number of the first batch in the series that is not durable.
    pub(crate) durable_before: u64,
}

impl BatchMark {
    /// Returns the position of the first batch in a new series.
    pub(crate) fn new() -> Self {
        Self { series: u64::from_le_bytes(key_service::random()), open: 0, durable_before: 0 }
    }

    /// Builds a note that contains the given frames from the open batch.
    pub(crate) fn note(self, cluster: &Barrier, node: NodeId, frames: &[u8]) -> Bytes {
        let mark = [self.series, self.open, self.durable_before].map(u64::to_le_bytes);
        match frames {
            [] => Bytes::copy_from_slice(mark.as_flattened()),
            _ => cluster
                .seal_with_prefix(
                    mark.as_flattened(),
                    SealedKind::AuditIntents,
                    &associated_data(node, self.open),
                    frames,
                )
                .into(),
        }
    }

    /// Splits a note into its mark and its encrypted frames.
    fn of(note: &[u8]) -> Option<(Self, &[u8])> {
        let (mark, sealed) = note.split_first_chunk::<MARK_BYTES>()?;
        let ([series, open, durable_before], _) = mark.as_chunks::<8>() else { return None };
        let [series, open, durable_before] = [*series, *open, *durable_before].map(u64::from_le_bytes);
        Some((Self { series, open, durable_before }, sealed))
    }
}

/// A handle for the requests that are waiting for a witness to confirm a note.
#[derive(Debug)]
pub struct Receipt {
    pub(crate) completion: Arc<Completion>,
    /// The offset in the batch's intents at which the note ends.
    pub(crate) end: usize,
}

impl Receipt {
    /// Records that a witness holds the note, so that its requests can respond without waiting for the disk.
    pub fn confirm(self) {
        self.completion.mark_witnessed(self.end);
    }
}

/// Holds the notes of other members.
#[derive(Debug, Default)]
pub(crate) struct Witness {
    /// Oldest first.
    notes: Mutex<VecDeque<Note>>,
    /// True once the node is shutting down.
    is_closed: AtomicBool,
    missing: Mutex<Vec<UnresolvedIntents>>,
}

#[derive(Debug)]
struct Note {
    node: NodeId,
    mark: BatchMark,
    sealed: Vec<u8>,
    received: Instant,
}

/// Intents of another member whose final records have not been replicated here.
#[derive(Debug)]
struct UnresolvedIntents {
    node: NodeId,
    requests: PendingIntents,
    /// Time of the earliest intent, by the sender's clock.
    earliest: Timestamp,
    received: Instant,
    /// True once the witness's own log has accepted the intents.
    is_written: bool,
}

impl Witness {
    fn notes(&self) -> MutexGuard<'_, VecDeque<Note>> {
        self.notes.lock()
    }

    fn missing(&self) -> MutexGuard<'_, Vec<UnresolvedIntents>> {
        self.missing.lock()
    }

    pub(crate) fn has_notes(&self) -> bool {
        !self.notes().is_empty()
    }

    /// Returns whether any witnessed intent is still waiting for its final record.
    pub(crate) fn has_unresolved(&self) -> bool {
        !self.missing().is_empty()
    }

    /// Stops accepting notes.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    /// Discards a member's notes whose batches are now durable, and stores its new note. Returns false if the note is
    /// not stored, in which case its requests wait for the member's disk.
    pub(crate) fn hold(&self, node: NodeId, note: &[u8], cluster: &Barrier, log: &Committer) -> bool {
        let Some((mark, sealed)) = BatchMark::of(note) else { return false };
        let can_open = record_term(sealed).is_some_and(|term| term <= cluster.active_term());
        let can_record = can_open && log.ready().is_ok();
        let mut notes = self.notes();
        notes.retain(|held| {
            held.node != node || held.mark.series != mark.series || held.mark.open >= mark.durable_before
        });
        let has_capacity =
            || notes.iter().map(|held| held.sealed.len()).sum::<usize>() + sealed.len() <= MAX_HELD_BYTES;
        let is_held = can_record && !self.is_closed.load(Ordering::Relaxed) && has_capacity();
        if is_held {
            notes.push_back(Note { node, mark, sealed: sealed.to_vec(), received: Instant::now() });
        }
        is_held
    }

    /// Processes the notes that are stale at `now`.
    pub(crate) fn process_stale_notes(
        &self,
        now: Instant,
        cluster: &Barrier,
        store: &Store,
        catalog: &Catalog,
        log: &Arc<Committer>,
    ) {
        let mut missing = self.missing();
        missing.extend(self.take_stale(now, cluster));
        missing.retain_mut(|missing| {
            let ended = missing.take_resolved(store, catalog);
            if missing.is_written {
                let mut frames = Vec::new();
                for id in ended.iter() {
                    push_frame(&mut frames, |bytes| encode::withdrawal(bytes, id));
                }
                log.add_witnessed(&frames);
            } else {
                missing.is_written = log.add_witnessed(&missing.requests.frames());
            }
            if now >= missing.received + MAX_REQUEST_TIME && !missing.requests.is_empty() {
                tracing::warn!(node = %missing.node, "recording unfinished requests on behalf of a peer");
                log.add_unfinished(std::mem::take(&mut missing.requests));
            }
            !missing.requests.is_empty()
        });
    }

    /// Removes and decrypts the stale notes.
    fn take_stale(&self, now: Instant, cluster: &Barrier) -> Vec<UnresolvedIntents> {
        let mut notes = self.notes();
        let count = notes.partition_point(|note| now >= note.received + NOTE_STALE_AFTER);
        let left_over: Vec<Note> = notes.drain(..count).collect();
        drop(notes);
        let mut missing: Vec<UnresolvedIntents> = Vec::new();
        for Note { node, mark, sealed, received } in left_over {
            let at = missing.iter().position(|missing| missing.node == node).unwrap_or_else(|| {
                let requests = PendingIntents::default();
                let earliest = Timestamp::ZERO;
                missing.push(UnresolvedIntents { node, requests, earliest, received, is_written: false });
                missing.len() - 1
            });
            missing[at].received = received;
            let frames = cluster.open(SealedKind::AuditIntents, &associated_data(node, mark.open), &sealed);
            if let Err(error) =
                frames.map_err(Damaged::from).and_then(|frames| missing[at].requests.read_frames(&frames))
            {
                tracing::error!(%node, %error, "cannot read a peer's intent records");
            }
        }
        for missing in missing.iter_mut() {
            missing.earliest = missing.requests.earliest();
        }
        missing
    }
}

impl UnresolvedIntents {
    /// Removes the intents whose final records have been replicated, and returns their request IDs.
    fn take_resolved(&mut self, store: &Store, catalog: &Catalog) -> Vec<String> {
        let mut reader = Reader::new(store);
        let mut ended = Vec::new();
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
                // At worst, an unreadable run causes a request to be recorded twice.
                if facts.node == self.node
                    && let Ok(Some(run)) = reader.read(slot, &facts)
                {
                    ended.extend(self.requests.resolve_run(&run));
                }
            }
        }
    }
}
