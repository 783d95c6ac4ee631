//! Runs: consecutive records of one node, the unit of hash chaining and encryption.
//!
//! A record is stored as a *frame*: its length (little-endian `u32`) followed by its protobuf message. A node's frames
//! form a hash chain: `hash(n) = SHA-256(hash(n-1) | frame n)`. A run consists of the hash before its first frame,
//! followed by the frames. Each run can therefore be checked on its own and linked to its predecessor.

use std::time::Duration;

use bytes::Bytes;
use key_service::{Barrier, BulkSha256, OpenError, SealedKind};
use storage::log::{LogEntry, LogId, Payload};
use types::{NodeId, Timestamp};

use crate::record::encode;
use crate::record::{Record, Value};
use crate::store::compressed_run::Packed;

/// Size at which a run is full.
pub(crate) const RUN_BYTES: usize = 64 << 10;
/// Maximum encoded size of a record. Larger records are truncated by dropping response and request fields.
pub(crate) const MAX_RECORD_BYTES: usize = 64 << 10;
/// Number of resources kept in a truncated record.
const MAX_TRUNCATED_RESOURCES: usize = 8;
/// Buffer size that fits most records without reallocation.
const TYPICAL_FRAME_BYTES: usize = 1 << 10;
const LENGTH_BYTES: usize = 4;
pub(crate) const HASH_BYTES: usize = 32;
/// Protobuf tag of a record's first field, the timestamp.
const TIME_TAG: u8 = 0x08;
/// A new chain's sequence numbers start at the Unix time in seconds multiplied by this factor.
const SEQUENCES_PER_SECOND: u64 = 1 << 20;

/// The head of a node's hash chain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Head {
    /// Sequence number of the last record.
    pub sequence: u64,
    /// Chain hash, which covers the last record and all earlier ones.
    pub hash: [u8; HASH_BYTES],
}

impl std::fmt::Debug for Head {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Head({}, {:02x?}..)", self.sequence, &self.hash[..4])
    }
}

impl Head {
    /// Returns the head of an empty chain whose first record will be `sequence + 1`.
    pub(crate) const fn before_first(sequence: u64) -> Self {
        Self { sequence, hash: [0; HASH_BYTES] }
    }

    /// Returns the head of a new chain. Its sequence numbers are higher than any used before `now`, and higher than any
    /// that may have followed `known`.
    pub(crate) fn new_chain(now: Timestamp, known: Option<Self>) -> Self {
        let known = known.map_or(0, |head| head.sequence + SEQUENCES_PER_SECOND);
        Self::before_first((now.as_millis() / 1_000).saturating_mul(SEQUENCES_PER_SECOND).max(known))
    }

    /// Returns a lower bound for the time of the last record. See [`Self::new_chain`].
    pub(crate) fn earliest_time(self) -> Timestamp {
        Timestamp::from_millis(self.sequence / SEQUENCES_PER_SECOND * 1_000)
    }

    /// Returns whether the next record starts a chain.
    pub(crate) fn begins_chain(self) -> bool {
        self.hash == [0; HASH_BYTES]
    }

    /// Returns the head after appending `frame`.
    pub(crate) fn after(self, frame: &[u8]) -> Self {
        let hash = BulkSha256::digest(&[&self.hash, frame]);
        Self { sequence: self.sequence + 1, hash }
    }
}

/// Encodes a record as a frame, like [`push_record`].
pub(crate) fn to_frame(record: &Record) -> Vec<u8> {
    let mut frame = Vec::with_capacity(TYPICAL_FRAME_BYTES);
    push_record(&mut frame, record);
    frame
}

/// Appends a record as a frame. An oversized record is truncated and marked as `omitted`.
pub(crate) fn push_record(frames: &mut Vec<u8>, record: &Record) {
    let start = frames.len();
    if push_frame(frames, |bytes| encode::record(bytes, record)) <= MAX_RECORD_BYTES {
        return;
    }
    // The parameters describe what was changed, so they are dropped last.
    let mut short = truncate_record(record);
    frames.truncate(start);
    if push_frame(frames, |bytes| encode::record(bytes, &short)) > MAX_RECORD_BYTES {
        frames.truncate(start);
        // The remaining strings have their own size limits.
        short.parameters.clear();
        push_frame(frames, |bytes| encode::record(bytes, &short));
    }
}

/// Appends a frame whose message is produced by `write`. Returns the message length.
pub(crate) fn push_frame(frames: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) -> usize {
    frames.extend_from_slice(&[0; LENGTH_BYTES]);
    let start = frames.len();
    write(frames);
    let length = frames.len() - start;
    frames[start - LENGTH_BYTES..start].copy_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes());
    length
}

fn truncate_record(record: &Record) -> Record {
    let details = vec![("omitted".to_owned(), Value::Bool(true))];
    let mut short = Record { response: Vec::new(), details, ..record.clone() };
    short.resources.truncate(MAX_TRUNCATED_RESOURCES);
    short
}

/// Iterates over the frames in `bytes`, including their length prefixes. Stops at the first incomplete frame.
pub(crate) fn frames(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = u32::from_le_bytes(*bytes.first_chunk::<LENGTH_BYTES>()?);
        let end = usize::try_from(length).ok()?.checked_add(LENGTH_BYTES)?;
        let (frame, rest) = bytes.split_at_checked(end)?;
        bytes = rest;
        Some(frame)
    })
}

/// Splits frames into chunks. A chunk ends with the first frame that makes it reach [`RUN_BYTES`].
pub(crate) fn chunk_frames(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let mut end = 0;
        for frame in frames(rest) {
            end += frame.len();
            if end >= RUN_BYTES {
                break;
            }
        }
        let (chunk, later) = rest.split_at(end);
        rest = later;
        (!chunk.is_empty()).then_some(chunk)
    })
}

/// Strips the length prefix from a frame.
pub(crate) fn message(frame: &[u8]) -> &[u8] {
    frame.get(LENGTH_BYTES..).unwrap_or_default()
}

/// Returns the timestamp of an encoded record without decoding the rest.
pub(crate) fn time(message: &[u8]) -> Timestamp {
    // Protobuf omits a zero timestamp.
    let [TIME_TAG, rest @ ..] = message else { return Timestamp::ZERO };
    let mut rest = rest;
    Timestamp::from_millis(prost::encoding::decode_varint(&mut rest).unwrap_or(0))
}

/// The metadata of a run, available without decrypting it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RunSummary {
    pub(crate) node: NodeId,
    /// Sequence number of the first record.
    pub(crate) first: u64,
    pub(crate) count: u64,
    pub(crate) earliest: Timestamp,
    pub(crate) latest: Timestamp,
}

impl RunSummary {
    /// Returns the combined summary of this run and the one that follows it.
    pub(crate) fn merged_with(self, next: &Self) -> Self {
        Self {
            count: self.count + next.count,
            earliest: self.earliest.min(next.earliest),
            latest: self.latest.max(next.latest),
            ..self
        }
    }

    /// Returns the approximate time at which the run's chain began, according to [`Head::new_chain`]. Returns `None` if the
    /// clock was ahead at that time.
    pub(crate) fn chain_start(&self) -> Option<Timestamp> {
        let start = Timestamp::from_millis(self.first / SEQUENCES_PER_SECOND * 1_000);
        (start <= self.latest.plus(Duration::from_mins(1))).then_some(start)
    }

    /// Returns whether the run starts at a sequence number with which a node's first chain can begin.
    pub(crate) const fn may_begin_chain(&self) -> bool {
        self.first % SEQUENCES_PER_SECOND == 1
    }

    /// Returns the sequence number of the last record.
    pub(crate) const fn last(&self) -> u64 {
        self.first + self.count.saturating_sub(1)
    }
}

/// A plaintext run.
pub(crate) struct Run {
    pub(crate) facts: RunSummary,
    /// The preceding chain hash, followed by the frames. Not zeroized, because records contain no secrets.
    bytes: Vec<u8>,
}

impl Run {
    /// Parses a run that starts at sequence number `first`.
    pub(crate) fn parse(node: NodeId, first: u64, bytes: Vec<u8>) -> Result<Self, Damaged> {
        let frames_bytes = bytes.get(HASH_BYTES..).ok_or(Damaged::Malformed)?;
        let mut count = 0;
        let mut length = 0;
        let mut earliest = Timestamp::from_millis(u64::MAX);
        let mut latest = Timestamp::ZERO;
        for frame in frames(frames_bytes) {
            count += 1;
            length += frame.len();
            let time = time(message(frame));
            earliest = earliest.min(time);
            latest = latest.max(time);
        }
        if count == 0 || length != frames_bytes.len() || first == 0 || first.checked_add(count).is_none() {
            return Err(Damaged::Malformed);
        }
        Ok(Self { facts: RunSummary { node, first, count, earliest, latest }, bytes })
    }

    /// Splits frames into runs that continue the chain at `head`. Returns each run with the head after it.
    pub(crate) fn from_frames(node: NodeId, mut head: Head, all: &[u8]) -> Vec<(Self, Head)> {
        let mut runs = Vec::with_capacity(all.len() / RUN_BYTES + 1);
        for chunk in chunk_frames(all) {
            let Ok(run) = Self::parse(node, head.sequence + 1, Self::bytes_of(head, chunk)) else { break };
            head = frames(chunk).fold(head, Head::after);
            runs.push((run, head));
        }
        runs
    }

    /// Serializes a run that continues the chain at `head`.
    pub(crate) fn bytes_of(head: Head, frames: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HASH_BYTES + frames.len());
        bytes.extend_from_slice(&head.hash);
        bytes.extend_from_slice(frames);
        bytes
    }

    /// Returns the preceding chain head, as stored in the run.
    pub(crate) fn before(&self) -> Head {
        Head { sequence: self.facts.first - 1, hash: self.bytes.first_chunk().copied().unwrap_or_default() }
    }

    /// Computes the chain head after the run.
    pub(crate) fn after(&self) -> Head {
        frames(self.frame_bytes()).fold(self.before(), Head::after)
    }

    /// Returns the records up to and including `sequence`, or `None` if there are none.
    pub(crate) fn through(&self, sequence: u64) -> Option<Self> {
        let frames = self.frames().take_while(|(number, _)| *number <= sequence);
        let end = HASH_BYTES + frames.map(|(_, frame)| frame.len()).sum::<usize>();
        Self::parse(self.facts.node, self.facts.first, self.bytes[..end].to_vec()).ok()
    }

    /// Returns the serialized run: the preceding hash, followed by the frames.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the concatenated frames.
    pub(crate) fn frame_bytes(&self) -> &[u8] {
        self.bytes.get(HASH_BYTES..).unwrap_or_default()
    }

    /// Iterates over the frames with their sequence numbers.
    pub(crate) fn frames(&self) -> impl Iterator<Item = (u64, &[u8])> {
        (self.facts.first..).zip(frames(self.frame_bytes()))
    }

    /// Decrypts a run, and decompresses it if it is packed.
    pub(crate) fn open(barrier: &Barrier, node: NodeId, first: u64, sealed: &[u8]) -> Result<Self, Damaged> {
        let bytes = open(barrier, node, first, sealed)?;
        if Packed::is_packed(&bytes) {
            Packed::read(node, first, bytes)?.unpack()
        } else {
            Self::parse(node, first, bytes)
        }
    }

    /// Encrypts the run as a log entry.
    pub(crate) fn entry(&self, barrier: &Barrier, index: u64) -> LogEntry {
        // The Raft term field holds the first sequence number, so that it is known without decrypting the entry.
        let id = LogId { term: self.facts.first, leader: self.facts.node, index };
        LogEntry { id, payload: Payload::Command(self.seal(barrier)) }
    }

    /// Encrypts the run, bound to its position in the chain.
    pub(crate) fn seal(&self, barrier: &Barrier) -> Bytes {
        barrier.seal(SealedKind::AuditRun, &associated_data(self.facts.node, self.facts.first), &self.bytes).into()
    }
}

impl std::fmt::Debug for Run {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Run({:?})", self.facts)
    }
}

/// The reason why a stored run is unreadable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Damaged {
    #[error("cannot decrypt the records")]
    Open(#[from] OpenError),
    #[error("the records are malformed")]
    Malformed,
    #[error("cannot decompress the records")]
    Packed,
    #[error("the dictionary that the records were compressed with is lost")]
    NoDictionary,
}

/// Decrypts the bytes of a plain or packed run.
pub(crate) fn open(barrier: &Barrier, node: NodeId, first: u64, sealed: &[u8]) -> Result<Vec<u8>, Damaged> {
    Ok(std::mem::take(&mut *barrier.open(SealedKind::AuditRun, &associated_data(node, first), sealed)?))
}

/// Returns the associated data that binds a ciphertext to its position in a node's chain.
pub(crate) fn associated_data(node: NodeId, first: u64) -> [u8; 16] {
    let mut associated = [0; 16];
    associated[..8].copy_from_slice(&node.0.to_le_bytes());
    associated[8..].copy_from_slice(&first.to_le_bytes());
    associated
}
