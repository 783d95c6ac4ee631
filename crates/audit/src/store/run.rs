//! Runs: records of one node that follow each other, as they are chained and sealed.
//!
//! A record is a *frame*: its length as four little-endian bytes, and its message. The chain of a node goes from frame to
//! frame: `hash(n) = SHA-256(hash(n-1) | frame n)`. A run is the hash before its first frame, and the frames; so each run
//! can be checked on its own, and continues the one before it.

use bytes::Bytes;
use key_service::{Barrier, OpenError, SealedKind};
use sha2::{Digest, Sha256};
use storage::log::{LogEntry, LogId, Payload};
use types::{NodeId, Timestamp};

use crate::record::encode;
use crate::record::{Record, Value};
use crate::replication::compressed_run::Packed;

/// Bytes of frames after which a run ends.
pub(crate) const RUN_BYTES: usize = 64 << 10;
/// Bytes of one record. Members of the request and the answer are left out of a longer one.
pub(crate) const RECORD_BYTES: usize = 64 << 10;
/// Objects of a record that had to be made shorter.
const OBJECTS_KEPT: usize = 8;
const LENGTH_BYTES: usize = 4;
pub(crate) const HASH_BYTES: usize = 32;
/// Tag of the first field of a record, its time.
const TIME_TAG: u8 = 0x08;
/// A new chain begins at the number of seconds since the epoch, times this.
const NUMBERS_PER_SECOND: u64 = 1 << 20;

/// End of a node's chain: the number of its last record, and the hash over all of it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Head {
    /// Number of the record.
    pub sequence: u64,
    /// Hash of the record and, by that, of all before it.
    pub hash: [u8; HASH_BYTES],
}

impl std::fmt::Debug for Head {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Head({}, {:02x?}..)", self.sequence, &self.hash[..4])
    }
}

impl Head {
    /// The head of a chain whose first record has the next number.
    pub(crate) const fn before_first(sequence: u64) -> Self {
        Self { sequence, hash: [0; HASH_BYTES] }
    }

    /// Returns the head of a new chain, whose numbers are higher than any that were used before `now` or after `known`.
    pub(crate) fn new_chain(now: Timestamp, known: Option<Self>) -> Self {
        let known = known.map_or(0, |head| head.sequence + NUMBERS_PER_SECOND);
        Self::before_first((now.as_millis() / 1_000).saturating_mul(NUMBERS_PER_SECOND).max(known))
    }

    /// Tells whether the next record is the first one of a chain.
    pub(crate) fn begins_chain(self) -> bool {
        self.hash == [0; HASH_BYTES]
    }

    /// The head after one more frame.
    pub(crate) fn after(self, frame: &[u8]) -> Self {
        let hash = Sha256::new().chain_update(self.hash).chain_update(frame).finalize().into();
        Self { sequence: self.sequence + 1, hash }
    }
}

/// Appends a record as a frame. One that is too long loses members, and says so.
pub(crate) fn push_record(frames: &mut Vec<u8>, record: &Record) {
    let start = frames.len();
    if push_frame(frames, |bytes| encode::record(bytes, record)) <= RECORD_BYTES {
        return;
    }
    // The parameters say what was changed, so they are dropped last.
    let mut short = shortened(record);
    frames.truncate(start);
    if push_frame(frames, |bytes| encode::record(bytes, &short)) > RECORD_BYTES {
        frames.truncate(start);
        // The texts that are left have bounds of their own.
        short.parameters.clear();
        push_frame(frames, |bytes| encode::record(bytes, &short));
    }
}

/// Appends a frame, whose message `write` appends. Returns the bytes of the message.
pub(crate) fn push_frame(frames: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) -> usize {
    frames.extend_from_slice(&[0; LENGTH_BYTES]);
    let start = frames.len();
    write(frames);
    let length = frames.len() - start;
    frames[start - LENGTH_BYTES..start].copy_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes());
    length
}

fn shortened(record: &Record) -> Record {
    let details = vec![("omitted".to_owned(), Value::Flag(true))];
    let mut short = Record { response: Vec::new(), details, ..record.clone() };
    short.resources.truncate(OBJECTS_KEPT);
    short
}

/// The frames in `bytes`, each with its length in front. Bytes that are no frame end them.
pub(crate) fn frames(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = u32::from_le_bytes(*bytes.first_chunk::<LENGTH_BYTES>()?);
        let end = usize::try_from(length).ok()?.checked_add(LENGTH_BYTES)?;
        let (frame, rest) = bytes.split_at_checked(end)?;
        bytes = rest;
        Some(frame)
    })
}

/// Cuts frames into pieces, each of which ends with the frame that brings it to [`RUN_BYTES`].
pub(crate) fn pieces(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let mut end = 0;
        for frame in frames(rest) {
            end += frame.len();
            if end >= RUN_BYTES {
                break;
            }
        }
        let (piece, later) = rest.split_at(end);
        rest = later;
        (!piece.is_empty()).then_some(piece)
    })
}

/// The message in a frame.
pub(crate) fn message(frame: &[u8]) -> &[u8] {
    frame.get(LENGTH_BYTES..).unwrap_or_default()
}

/// Time of the record in a message, without reading the rest of it.
pub(crate) fn time(message: &[u8]) -> Timestamp {
    // A time of zero is not written.
    let [TIME_TAG, rest @ ..] = message else { return Timestamp::ZERO };
    let mut rest = rest;
    Timestamp::from_millis(prost::encoding::decode_varint(&mut rest).unwrap_or(0))
}

/// Facts about a run that are known without opening it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Facts {
    pub(crate) node: NodeId,
    /// Number of its first record.
    pub(crate) first: u64,
    pub(crate) count: u64,
    pub(crate) earliest: Timestamp,
    pub(crate) latest: Timestamp,
}

impl Facts {
    /// The facts of this run and the one behind it, as if they were one.
    pub(crate) fn with(self, next: &Self) -> Self {
        Self {
            count: self.count + next.count,
            earliest: self.earliest.min(next.earliest),
            latest: self.latest.max(next.latest),
            ..self
        }
    }

    /// Number of the last record.
    pub(crate) const fn last(&self) -> u64 {
        self.first + self.count.saturating_sub(1)
    }
}

/// A run in the clear.
pub(crate) struct Run {
    pub(crate) facts: Facts,
    /// Hash before the first frame, and the frames. They hold no secret, and so they are not wiped.
    bytes: Vec<u8>,
}

impl Run {
    /// Reads a run whose first record has a number.
    pub(crate) fn parse(node: NodeId, first: u64, bytes: Vec<u8>) -> Result<Self, Damaged> {
        let frames_bytes = bytes.get(HASH_BYTES..).ok_or(Damaged::Malformed)?;
        let (mut count, mut length) = (0, 0);
        let (mut earliest, mut latest) = (Timestamp::from_millis(u64::MAX), Timestamp::ZERO);
        for frame in frames(frames_bytes) {
            (count, length) = (count + 1, length + frame.len());
            let time = time(message(frame));
            (earliest, latest) = (earliest.min(time), latest.max(time));
        }
        if count == 0 || length != frames_bytes.len() || first == 0 || first.checked_add(count).is_none() {
            return Err(Damaged::Malformed);
        }
        Ok(Self { facts: Facts { node, first, count, earliest, latest }, bytes })
    }

    /// Cuts frames into runs that follow `head`, with the head after each.
    pub(crate) fn cut(node: NodeId, mut head: Head, all: &[u8]) -> Vec<(Self, Head)> {
        let mut runs = Vec::with_capacity(all.len() / RUN_BYTES + 1);
        for piece in pieces(all) {
            let Ok(run) = Self::parse(node, head.sequence + 1, Self::bytes_of(head, piece)) else { break };
            head = frames(piece).fold(head, Head::after);
            runs.push((run, head));
        }
        runs
    }

    /// The bytes of a run that follows `head`.
    pub(crate) fn bytes_of(head: Head, frames: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HASH_BYTES + frames.len());
        bytes.extend_from_slice(&head.hash);
        bytes.extend_from_slice(frames);
        bytes
    }

    /// Head of the chain before the run, as the run has it.
    pub(crate) fn before(&self) -> Head {
        Head { sequence: self.facts.first - 1, hash: self.bytes.first_chunk().copied().unwrap_or_default() }
    }

    /// Head of the chain after the run.
    pub(crate) fn after(&self) -> Head {
        frames(self.frame_bytes()).fold(self.before(), Head::after)
    }

    /// Hash before the first frame, and the frames.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The frames, one after the other.
    pub(crate) fn frame_bytes(&self) -> &[u8] {
        self.bytes.get(HASH_BYTES..).unwrap_or_default()
    }

    /// The frames with their numbers.
    pub(crate) fn frames(&self) -> impl Iterator<Item = (u64, &[u8])> {
        (self.facts.first..).zip(frames(self.frame_bytes()))
    }

    /// Opens a run that was sealed for its place, and unpacks it if it is packed.
    pub(crate) fn open(barrier: &Barrier, node: NodeId, first: u64, sealed: &[u8]) -> Result<Self, Damaged> {
        let bytes = open(barrier, node, first, sealed)?;
        if Packed::is_in(&bytes) { Packed::read(node, first, bytes)?.unpack() } else { Self::parse(node, first, bytes) }
    }

    /// The entry of the log for the run.
    pub(crate) fn entry(&self, barrier: &Barrier, index: u64) -> LogEntry {
        // The number of the first record takes the place of Raft's term: it is known without opening the entry.
        let id = LogId { term: self.facts.first, leader: self.facts.node, index };
        LogEntry { id, payload: Payload::Command(self.seal(barrier)) }
    }

    /// Seals the run for its place.
    pub(crate) fn seal(&self, barrier: &Barrier) -> Bytes {
        barrier.seal(SealedKind::AuditRun, &place(self.facts.node, self.facts.first), &self.bytes).into()
    }
}

impl std::fmt::Debug for Run {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Run({:?})", self.facts)
    }
}

/// Fault of a run that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Damaged {
    #[error("records cannot be opened")]
    Open(#[from] OpenError),
    #[error("records do not have the form of a run")]
    Malformed,
    #[error("records cannot be unpacked")]
    Packed,
}

/// Opens the bytes of a run, packed or not, that were sealed for its place.
pub(crate) fn open(barrier: &Barrier, node: NodeId, first: u64, sealed: &[u8]) -> Result<Vec<u8>, Damaged> {
    Ok(std::mem::take(&mut *barrier.open(SealedKind::AuditRun, &place(node, first), sealed)?))
}

/// Place of a run, to which its ciphertext is bound.
pub(crate) fn place(node: NodeId, first: u64) -> [u8; 16] {
    let mut place = [0; 16];
    place[..8].copy_from_slice(&node.0.to_le_bytes());
    place[8..].copy_from_slice(&first.to_le_bytes());
    place
}
