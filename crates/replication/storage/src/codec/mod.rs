//! Encodes domain types to bytes and decodes them. The output is plaintext that is passed to the encryption barrier; it
//! is never written to disk as is.
//!
//! Decoding is strict. An unknown format version or field is rejected, because a node that skipped it would apply
//! something different from its peers. Everything that can be encoded must also decode: a command that only its
//! proposer could read would stop every other node.
//!
//! The build script generates most conversions from the schema. The manual conversions are for types that have a
//! different shape in the schema than in `state`.

mod boot;
mod convert;
mod envelope;
mod generated;
mod head;
mod identity;
mod keys;
mod outcome;
mod pack;
mod quotas;
mod record;
mod rotation;
mod secret;

#[cfg(test)]
pub(crate) mod arbitrary;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use prost::Message;

pub use envelope::{decode_envelope, decode_proposal, encode_envelope, encode_proposal};
pub use outcome::{decode_outcome, encode_outcome};
pub use record::{decode_record, encode_record, encoded_record_len};

pub(crate) use convert::InSchema;
pub(crate) use envelope::decode_envelope_from;
pub(crate) use head::{CheckpointHead, decode_head, encode_head};
pub(crate) use pack::{PackEntry, begin_pack, decode_pack, push_entry};
pub(crate) use record::decode_record_from;

use crate::schema::FORMAT;

/// An error decoding a stored or forwarded message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("invalid protobuf message")]
    Protobuf(#[source] prost::DecodeError),
    #[error("the format version is missing")]
    NoFormat,
    #[error("unknown format version {0}; if a newer release wrote the data, run that release")]
    UnknownFormat(u64),
    /// The message has unknown fields or is not canonically encoded.
    #[error("the message has fields that this release does not know; if a newer release wrote it, run that release")]
    UnknownFields,
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("{field} has {actual} bytes, expected {expected}")]
    Length { field: &'static str, expected: usize, actual: usize },
    #[error("{0} has an invalid value")]
    Invalid(&'static str),
    /// The record's kind or ID does not match its key.
    #[error("the record does not match its key")]
    KeyMismatch,
}

/// Decodes a message whose first field is the format version.
pub(crate) fn decode_versioned<M: Message + Default>(bytes: Bytes) -> Result<M, DecodeError> {
    check_format(&bytes)?;
    decode_exact(bytes)
}

/// Decodes a message, rejecting the input if re-encoding the message would produce a different length.
pub(crate) fn decode_exact<M: Message + Default>(bytes: Bytes) -> Result<M, DecodeError> {
    let length = bytes.len();
    let message = M::decode(bytes).map_err(DecodeError::Protobuf)?;
    // prost skips unknown fields, so they show up as a shorter encoded length.
    if message.encoded_len() == length { Ok(message) } else { Err(DecodeError::UnknownFields) }
}

/// Checks field 1 first, so that an unknown format is reported as such and not as corruption.
fn check_format(bytes: &[u8]) -> Result<(), DecodeError> {
    const FIELD_1_VARINT: u8 = 1 << 3;
    let Some((&FIELD_1_VARINT, mut rest)) = bytes.split_first() else { return Err(DecodeError::NoFormat) };
    match prost::encoding::decode_varint(&mut rest).map_err(DecodeError::Protobuf)? {
        format if format == u64::from(FORMAT) => Ok(()),
        other => Err(DecodeError::UnknownFormat(other)),
    }
}
