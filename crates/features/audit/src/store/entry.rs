//! The entries of the audit log.
//!
//! The Raft term field of an entry holds the sequence number of its first record, or zero if it has none. A plain entry
//! holds either intents or a run. An entry whose term also has [`COMPRESSED`] can hold both, so that a small batch pays
//! for one frame and one ciphertext. Its plaintext is the number of its dictionary or zero, the length of its intents
//! (little-endian `u32` each), and the intents and the run as one zstd frame.

use bytes::{Buf, BufMut};
use key_service::{Barrier, SealedKind};
use storage::log::{LogEntry, LogId, Payload};
use types::NodeId;

use crate::store::catalog::Index;
use crate::store::compression::Compression;
use crate::store::dictionaries::Dictionaries;
use crate::store::run::{Damaged, Run, associated_data};

/// Sequence numbers are far too small to have this bit.
const COMPRESSED: u64 = 1 << 63;
const NO_RUN: u64 = 0;

/// A decrypted entry. Its intents precede its run.
#[derive(Default)]
pub(crate) struct Content {
    /// Intent frames.
    pub(crate) intents: Vec<u8>,
    pub(crate) run: Option<Run>,
}

pub(crate) const fn has_run(id: &LogId) -> bool {
    id.term & !COMPRESSED != NO_RUN
}

/// Returns an empty placeholder for a lost entry.
pub(crate) const fn blank(node: NodeId, index: Index) -> LogEntry {
    LogEntry { id: LogId { term: NO_RUN, leader: node, index }, payload: Payload::Blank }
}

pub(crate) fn open(barrier: &Barrier, dictionaries: &Dictionaries, entry: &LogEntry) -> Result<Content, Damaged> {
    let LogId { term, leader: node, index } = entry.id;
    let sealed = entry.payload.bytes();
    match term {
        NO_RUN if entry.payload == Payload::Blank => Ok(Content::default()),
        NO_RUN => {
            let mut intents = barrier.open(SealedKind::AuditIntents, &associated_data(node, index), sealed)?;
            Ok(Content { intents: std::mem::take(&mut *intents), run: None })
        }
        1..COMPRESSED => Ok(Content { intents: Vec::new(), run: Some(Run::open(barrier, node, term, sealed)?) }),
        COMPRESSED.. => {
            let plain = barrier.open(SealedKind::AuditRun, &binding(entry.id), sealed)?;
            let mut rest = plain.as_slice();
            let dictionary = rest.try_get_u32_le().map_err(|_| Damaged::Malformed)?;
            let intent_bytes = rest.try_get_u32_le().map_err(|_| Damaged::Malformed)? as usize;
            let mut bytes = dictionaries.decompress(dictionary, rest)?;
            if intent_bytes > bytes.len() {
                return Err(Damaged::Malformed);
            }
            let intents = bytes.drain(..intent_bytes).collect();
            let run = has_run(&entry.id).then(|| Run::parse(node, term & !COMPRESSED, bytes)).transpose()?;
            Ok(Content { intents, run })
        }
    }
}

/// Returns the associated data of a compressed entry. Its length differs from that of a plain run's.
fn binding(id: LogId) -> Vec<u8> {
    [&associated_data(id.leader, id.term)[..], &id.index.to_le_bytes()].concat()
}

/// Builds the entries of one batch.
pub(crate) struct Entries<'a> {
    barrier: &'a Barrier,
    compression: &'a Compression,
    node: NodeId,
    first: Index,
    entries: Vec<LogEntry>,
    /// Intents that are held back, because they can share the entry of a run that follows.
    intents: &'a [u8],
}

impl<'a> Entries<'a> {
    pub(crate) const fn new(barrier: &'a Barrier, compression: &'a Compression, node: NodeId, first: Index) -> Self {
        Self { barrier, compression, node, first, entries: Vec::new(), intents: &[] }
    }

    pub(crate) fn add_intents(&mut self, frames: &'a [u8]) {
        self.push(None);
        self.intents = frames;
    }

    /// Adds one of this node's runs, and returns its index.
    pub(crate) fn add_run(&mut self, run: &Run) -> Index {
        self.push(Some(run));
        self.next() - 1
    }

    /// Adds the entry that `seal` builds for an index, and returns that index.
    pub(crate) fn add_sealed(&mut self, seal: impl FnOnce(Index) -> LogEntry) -> Index {
        self.push(None);
        let index = self.next();
        self.entries.push(seal(index));
        index
    }

    /// Returns the entries, and the index after them.
    pub(crate) fn finish(mut self) -> (Vec<LogEntry>, Index) {
        self.push(None);
        let next = self.next();
        (self.entries, next)
    }

    const fn next(&self) -> Index {
        self.first + self.entries.len() as u64
    }

    /// Writes the intents that were held back, and `run`.
    fn push(&mut self, run: Option<&Run>) {
        let intents = std::mem::take(&mut self.intents);
        if intents.is_empty() && run.is_none() {
            return;
        }
        if let Some(entry) = self.compressed(intents, run) {
            return self.entries.push(entry);
        }
        if !intents.is_empty() {
            let id = LogId { term: NO_RUN, leader: self.node, index: self.next() };
            let sealed = self.barrier.seal(SealedKind::AuditIntents, &associated_data(self.node, id.index), intents);
            self.entries.push(LogEntry { id, payload: Payload::Command(sealed.into()) });
        }
        if let Some(run) = run {
            self.entries.push(run.entry(self.barrier, self.next()));
        }
    }

    fn compressed(&self, intents: &[u8], run: Option<&Run>) -> Option<LogEntry> {
        let term = COMPRESSED | run.map_or(NO_RUN, |run| run.facts.first);
        let id = LogId { term, leader: self.node, index: self.next() };
        let (dictionary, frame) = self.compression.compress(id.index, [intents, run.map_or(&[], Run::bytes)])?;
        let mut plain = Vec::with_capacity(2 * size_of::<u32>() + frame.len());
        plain.put_u32_le(dictionary);
        plain.put_u32_le(u32::try_from(intents.len()).ok()?);
        plain.put_slice(&frame);
        let sealed = self.barrier.seal(SealedKind::AuditRun, &binding(id), &plain);
        Some(LogEntry { id, payload: Payload::Command(sealed.into()) })
    }
}
