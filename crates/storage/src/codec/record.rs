//! Records of the state.

use bytes::Bytes;
use prost::Message;
use state::{Record, RecordKey};

use super::convert::InSchema;
use super::{DecodeError, decode_versioned};
use crate::schema::{self as pb, FORMAT};

/// Encodes a record of the state; its key is not in the bytes.
pub fn encode_record(record: &Record) -> Vec<u8> {
    pb::Record { format: FORMAT, kind: record.to_schema() }.encode_to_vec()
}

/// Decodes the record of `key`.
///
/// # Errors
/// [`DecodeError`] names what is wrong with the bytes.
pub fn decode_record(key: RecordKey, bytes: &[u8]) -> Result<Record, DecodeError> {
    decode_record_from(key, Bytes::copy_from_slice(bytes))
}

/// As [`decode_record`], without the copy.
pub(crate) fn decode_record_from(key: RecordKey, bytes: Bytes) -> Result<Record, DecodeError> {
    let record: pb::Record = decode_versioned(bytes)?;
    let record = Record::from_schema(record.kind, "Record.kind")?;
    if record.is_of(key) { Ok(record) } else { Err(DecodeError::OtherRecord) }
}
