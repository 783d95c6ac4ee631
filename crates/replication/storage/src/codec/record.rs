//! Encoding of state records.

use bytes::Bytes;
use prost::Message;
use state::{Record, RecordKey};

use super::convert::InSchema;
use super::{DecodeError, decode_versioned};
use crate::schema::{self as pb, FORMAT};

/// Encodes a state record. The encoding does not include its key.
pub fn encode_record(record: &Record) -> Vec<u8> {
    pb::Record { format: FORMAT, kind: record.to_schema() }.encode_to_vec()
}

/// Returns the length of a state record's encoding.
pub fn encoded_record_len(record: &Record) -> usize {
    pb::Record { format: FORMAT, kind: record.to_schema() }.encoded_len()
}

/// Decodes a state record and checks that it belongs to `key`.
pub fn decode_record(key: RecordKey, bytes: &[u8]) -> Result<Record, DecodeError> {
    decode_record_from(key, Bytes::copy_from_slice(bytes))
}

/// Like [`decode_record`], but without copying the input.
pub(crate) fn decode_record_from(key: RecordKey, bytes: Bytes) -> Result<Record, DecodeError> {
    let record: pb::Record = decode_versioned(bytes)?;
    let record = Record::from_schema(record.kind, "Record.kind")?;
    if record.matches_key(key) { Ok(record) } else { Err(DecodeError::KeyMismatch) }
}
