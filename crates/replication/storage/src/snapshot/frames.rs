//! Decrypts a snapshot's chunks and enforces their order. Shared by all snapshot readers.

use std::sync::Arc;

use bytes::Bytes;
use key_service::{Barrier, SealedKind};
use prost::Message;
use state::{Level, Levels};
use types::limits;

use super::{ChunkId, ID_BYTES, MAX_CHUNKS, SnapshotError};
use crate::codec::{DecodeError, InSchema, decode_exact};
use crate::head::Head;
use crate::schema::snapshot_frame::Kind;
use crate::schema::{self as pb, FORMAT};

/// Decrypts the chunks of one snapshot and rejects any that is out of sequence.
pub(super) struct FrameReader {
    pub(super) barrier: Arc<Barrier>,
    /// The levels that the reader supports.
    pub(super) known: Levels,
    /// The expected ID of the next chunk. Unless the snapshot ID is set in advance, the first chunk determines it.
    next: Option<ChunkId>,
    head: Option<Head>,
    trailer: Option<pb::SnapshotTrailer>,
}

/// The head and trailer of a completely received snapshot.
pub(super) struct HeadAndTrailer {
    pub(super) head: Head,
    pub(super) trailer: pb::SnapshotTrailer,
}

impl FrameReader {
    pub(super) const fn new(barrier: Arc<Barrier>) -> Self {
        Self { barrier, known: Levels::SUPPORTED, next: None, head: None, trailer: None }
    }

    /// Requires the first chunk to belong to the snapshot `id`.
    pub(super) fn expect_snapshot(&mut self, id: [u8; ID_BYTES]) {
        self.next = Some(ChunkId { id, number: 0 });
    }

    /// Returns the number of chunks accepted so far.
    pub(super) fn count(&self) -> u64 {
        self.next.map_or(0, |next| next.number)
    }

    /// Processes the next chunk and returns its part of the record stream, if it has one.
    ///
    /// # Errors
    /// After an error, the same chunk number is still expected.
    pub(super) fn push_chunk(&mut self, chunk: &[u8]) -> Result<Option<Bytes>, SnapshotError> {
        if chunk.len() > limits::SNAPSHOT_CHUNK_BYTES {
            return Err(SnapshotError::TooLarge(chunk.len()));
        }
        let chunk_id = self.expect_next(chunk)?;
        let frame = open_frame(&self.barrier, chunk)?;
        if chunk_id.number == 0 {
            self.ensure_supported_level(&frame)?;
        }
        let mut records = None;
        match (decode_frame(chunk_id.number, frame)?, &self.head, &self.trailer) {
            (Kind::Header(header), None, None) => self.head = Some(self.read_header(header)?),
            (Kind::Records(part), Some(_), None) => records = Some(part),
            (Kind::Trailer(trailer), Some(_), None) => self.trailer = Some(trailer),
            _ => return Err(SnapshotError::Misplaced(chunk_id.number)),
        }
        self.next = Some(ChunkId { number: chunk_id.number + 1, ..chunk_id });
        Ok(records)
    }

    /// Returns the head and trailer after the last chunk.
    ///
    /// # Errors
    /// [`SnapshotError`] if chunks are missing.
    pub(super) fn finish(self) -> Result<HeadAndTrailer, SnapshotError> {
        let chunks = self.count();
        let (Some(head), Some(trailer)) = (self.head, self.trailer) else {
            return Err(SnapshotError::Incomplete(chunks));
        };
        expect_count("chunks", trailer.chunks, chunks)?;
        Ok(HeadAndTrailer { head, trailer })
    }

    fn expect_next(&self, chunk: &[u8]) -> Result<ChunkId, SnapshotError> {
        let (chunk_id, _) = ChunkId::split(chunk)?;
        let expected = self.next.unwrap_or(ChunkId { number: 0, ..chunk_id });
        if chunk_id.id != expected.id {
            return Err(SnapshotError::WrongSnapshot);
        }
        if chunk_id.number != expected.number {
            return Err(SnapshotError::OutOfOrder { expected: expected.number, found: chunk_id.number });
        }
        if chunk_id.number >= MAX_CHUNKS {
            return Err(SnapshotError::TooManyChunks);
        }
        Ok(chunk_id)
    }

    /// Checks the state's level before the rest of the header, because a newer header may have fields that this release
    /// does not recognize.
    fn ensure_supported_level(&self, frame: &Bytes) -> Result<(), SnapshotError> {
        let Ok(pb::SnapshotFrame { kind: Some(Kind::Header(header)) }) = pb::SnapshotFrame::decode(frame.clone())
        else {
            return Ok(());
        };
        let level = Level::from_schema(header.level, "SnapshotHeader.level");
        let level = level.map_err(|source| SnapshotError::Decode { chunk: 0, source })?;
        self.known.check_supported(level).map_err(SnapshotError::Level)
    }

    fn read_header(&self, header: pb::SnapshotHeader) -> Result<Head, SnapshotError> {
        let decode = |source| SnapshotError::Decode { chunk: 0, source };
        if header.format != FORMAT {
            return Err(decode(DecodeError::UnknownFormat(header.format.into())));
        }
        if header.cluster[..] != self.barrier.cluster().0 {
            return Err(SnapshotError::WrongCluster);
        }
        Head::from_schema(header.head, "SnapshotHeader.head").map_err(decode)
    }
}

pub(super) fn open_frame(barrier: &Barrier, chunk: &[u8]) -> Result<Bytes, SnapshotError> {
    let (chunk_id, sealed) = ChunkId::split(chunk)?;
    let mut opened = barrier
        .open(SealedKind::SnapshotChunk, &chunk_id.prefix(), sealed)
        .map_err(|source| SnapshotError::Open { chunk: chunk_id.number, source })?;
    Ok(std::mem::take(&mut *opened).into())
}

pub(super) fn decode_frame(number: u64, frame: Bytes) -> Result<Kind, SnapshotError> {
    decode_exact::<pb::SnapshotFrame>(frame)
        .and_then(|frame| frame.kind.ok_or(DecodeError::Missing("SnapshotFrame.kind")))
        .map_err(|source| SnapshotError::Decode { chunk: number, source })
}

pub(super) fn expect_count(what: &'static str, expected: u64, found: u64) -> Result<(), SnapshotError> {
    if expected == found { Ok(()) } else { Err(SnapshotError::Count { what, expected, found }) }
}
