//! Parses the record stream of a snapshot.

use bytes::{Buf, Bytes, BytesMut};
use state::{Record, RecordKey, RecordKind};

use super::{MAX_RECORD_BYTES, SnapshotError};
use crate::codec::{DecodeError, decode_exact, decode_record_from};
use crate::schema as pb;

/// A record's key, decoded value and encoded bytes. The value is `None` for a deleted record.
type StreamEntry = (RecordKey, Option<Record>, Bytes);

/// Splits the record stream into records.
#[derive(Default)]
pub(super) struct RecordReader {
    stream: BytesMut,
    /// Number of records read so far.
    pub(super) count: u64,
}

impl RecordReader {
    /// Appends the next part of the stream.
    pub(super) fn push(&mut self, part: &[u8]) {
        self.stream.extend_from_slice(part);
    }

    /// Returns whether the stream ends on a record boundary.
    pub(super) fn is_at_record_boundary(&self) -> bool {
        self.stream.is_empty()
    }

    /// Returns the next record of a full snapshot, or `None` if more input is needed. A deletion is an error.
    pub(super) fn next(&mut self) -> Result<Option<(RecordKey, Record)>, SnapshotError> {
        let number = self.count;
        let Some((key, record, _)) = self.next_entry()? else { return Ok(None) };
        let gone = || SnapshotError::DecodeRecord { number, source: DecodeError::Missing("SnapshotRecord.record") };
        Ok(Some((key, record.ok_or_else(gone)?)))
    }

    /// Returns the next record or deletion, or `None` if more input is needed.
    pub(super) fn next_entry(&mut self) -> Result<Option<StreamEntry>, SnapshotError> {
        let Some(bytes) = self.next_bytes()? else { return Ok(None) };
        let read = read_record(bytes).map_err(|source| SnapshotError::DecodeRecord { number: self.count, source })?;
        self.count += 1;
        Ok(Some(read))
    }

    fn next_bytes(&mut self) -> Result<Option<Bytes>, SnapshotError> {
        const LONGEST_VARINT: usize = 10;
        let mut rest = &self.stream[..];
        let length = match prost::encoding::decode_varint(&mut rest) {
            Ok(length) => usize::try_from(length).unwrap_or(usize::MAX),
            Err(_) if self.stream.len() < LONGEST_VARINT => return Ok(None),
            Err(_) => return Err(SnapshotError::BadFraming),
        };
        if length > MAX_RECORD_BYTES {
            return Err(SnapshotError::BadFraming);
        }
        if rest.len() < length {
            return Ok(None);
        }
        let prefix = self.stream.len() - rest.len();
        self.stream.advance(prefix);
        Ok(Some(self.stream.split_to(length).freeze()))
    }
}

fn read_record(bytes: Bytes) -> Result<StreamEntry, DecodeError> {
    let record: pb::SnapshotRecord = decode_exact(bytes)?;
    let kind = u8::try_from(record.kind).ok().and_then(RecordKind::of_number);
    let kind = kind.ok_or(DecodeError::Invalid("SnapshotRecord.kind"))?;
    let key = RecordKey { kind, id: record.id, part: record.part };
    let is_there = !record.record.is_empty();
    Ok((key, is_there.then(|| decode_record_from(key, record.record.clone())).transpose()?, record.record))
}
