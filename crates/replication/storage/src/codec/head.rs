//! Encoding of the checkpoint head.

use bytes::Bytes;
use prost::Message;

use super::convert::InSchema;
use super::{DecodeError, decode_versioned};
use crate::head::Head;
use crate::schema::{self as pb, FORMAT};

/// Describes which packs in the state store make up the current checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CheckpointHead {
    /// The checkpoint's number, or 0 before the first checkpoint.
    pub(crate) checkpoint: u64,
    /// The last full checkpoint. Older packs are not part of this checkpoint.
    pub(crate) base: u64,
    /// Number of records in the state.
    pub(crate) records: u64,
    /// Number of entries in the packs since the base, including superseded entries and deletions.
    pub(crate) packed: u64,
    /// Digest of the set of packs since the base.
    pub(crate) packs: [u8; 32],
    /// The Raft log position of the state, or `None` before the first checkpoint.
    pub(crate) head: Option<Head>,
}

pub(crate) fn encode_head(head: &CheckpointHead) -> Vec<u8> {
    pb::CheckpointHead {
        format: FORMAT,
        checkpoint: head.checkpoint,
        base: head.base,
        records: head.records,
        head: head.head.to_schema(),
        packs: head.packs.to_schema(),
        packed: head.packed,
    }
    .encode_to_vec()
}

pub(crate) fn decode_head(bytes: Bytes) -> Result<CheckpointHead, DecodeError> {
    let head: pb::CheckpointHead = decode_versioned(bytes)?;
    if head.packed < head.records {
        return Err(DecodeError::Invalid("CheckpointHead.packed"));
    }
    if head.base > head.checkpoint || (head.checkpoint == 0) != head.head.is_none() {
        return Err(DecodeError::Invalid("CheckpointHead.checkpoint"));
    }
    Ok(CheckpointHead {
        checkpoint: head.checkpoint,
        base: head.base,
        records: head.records,
        packed: head.packed,
        packs: InSchema::from_schema(head.packs, "CheckpointHead.packs")?,
        head: InSchema::from_schema(head.head, "CheckpointHead.head")?,
    })
}
