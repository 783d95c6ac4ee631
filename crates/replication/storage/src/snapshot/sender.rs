//! The snapshot sender, which produces a state's chunks on demand.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use key_service::Barrier;
use prost::Message;
use state::{Level, Record, RecordKey, State};

use super::{ChunkId, ID_BYTES, STREAM_BYTES};
use crate::codec::{InSchema, encode_record};
use crate::digest::StateDigest;
use crate::head::Head;
use crate::schema::snapshot_frame::Kind;
use crate::schema::{self as pb, FORMAT};

/// The chunks of one snapshot, in order. Each call to `next` blocks while it produces one chunk.
pub type Chunks = Box<dyn Iterator<Item = Vec<u8>> + Send>;

/// Records in key order. `None` marks a deleted record and occurs only in incremental backups.
pub(crate) type Entries = Box<dyn Iterator<Item = (RecordKey, Option<Record>)> + Send>;

/// Creates snapshots for peers.
pub trait SnapshotSource: Send + Sync {
    /// Returns the encrypted chunks of `state`, each at most [`types::limits::SNAPSHOT_CHUNK_BYTES`]. The first one
    /// carries `head`.
    fn chunks(self: Arc<Self>, head: Head, state: State) -> Chunks;
}

impl SnapshotSource for Barrier {
    fn chunks(self: Arc<Self>, head: Head, state: State) -> Chunks {
        chunks_of(self, key_service::random(), head, state.level(), entries_of(&state))
    }
}

/// Returns the chunks of a snapshot. `id` must be random and used for this snapshot only.
pub(crate) fn chunks_of(barrier: Arc<Barrier>, id: [u8; ID_BYTES], head: Head, level: Level, left: Entries) -> Chunks {
    Box::new(Sender {
        barrier,
        chunk_id: ChunkId { id, number: 0 },
        head: Some(head),
        level,
        records: Records { left, stream: BytesMut::new(), count: 0 },
        digest: Some(StateDigest::default()),
    })
}

pub(crate) fn entries_of(state: &State) -> Entries {
    Box::new(state.records().map(|(key, record)| (key, Some(record))))
}

struct Sender {
    barrier: Arc<Barrier>,
    chunk_id: ChunkId,
    /// `None` once the header has been emitted.
    head: Option<Head>,
    level: Level,
    records: Records,
    /// `None` once the trailer has been emitted.
    digest: Option<StateDigest>,
}

impl Sender {
    fn next_frame(&mut self) -> Option<Kind> {
        if let Some(head) = self.head.take() {
            return Some(Kind::Header(pb::SnapshotHeader {
                format: FORMAT,
                cluster: Bytes::copy_from_slice(&self.barrier.cluster().0),
                head: head.to_schema(),
                level: self.level.to_schema(),
            }));
        }
        let mut digest = self.digest.take()?;
        if let Some(bytes) = self.records.next_part(&mut digest) {
            self.digest = Some(digest);
            return Some(Kind::Records(bytes));
        }
        Some(Kind::Trailer(pb::SnapshotTrailer {
            chunks: self.chunk_id.number + 1,
            records: self.records.count,
            digest: Bytes::copy_from_slice(&digest.finish()),
        }))
    }
}

impl Iterator for Sender {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        let frame = pb::SnapshotFrame { kind: Some(self.next_frame()?) };
        let chunk = self.chunk_id.seal(&self.barrier, &frame.encode_to_vec());
        self.chunk_id.number += 1;
        Some(chunk)
    }
}

/// Encodes records into the snapshot's byte stream.
struct Records {
    left: Entries,
    /// Encoded bytes not yet emitted in a chunk.
    stream: BytesMut,
    count: u64,
}

impl Records {
    /// Returns the next part of the stream. Only the last part is shorter than a full chunk.
    fn next_part(&mut self, digest: &mut StateDigest) -> Option<Bytes> {
        while self.stream.len() < STREAM_BYTES {
            let Some((key, record)) = self.left.next() else { break };
            let record = record.as_ref().map(encode_record).unwrap_or_default();
            digest.add(key, &record);
            push(&mut self.stream, key, record);
            self.count += 1;
        }
        let part = self.stream.len().min(STREAM_BYTES);
        (part > 0).then(|| self.stream.split_to(part).freeze())
    }
}

fn push(stream: &mut BytesMut, key: RecordKey, record: Vec<u8>) {
    let record = pb::SnapshotRecord { kind: key.kind as u32, id: key.id, part: key.part, record: record.into() };
    record.encode_length_delimited(stream).expect("the buffer grows as needed");
}
