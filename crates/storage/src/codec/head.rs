//! The head of a checkpoint.

use bytes::Bytes;
use prost::Message;

use super::convert::InSchema;
use super::{DecodeError, decode_versioned};
use crate::head::Head;
use crate::schema::{self as pb, FORMAT};

/// The packs of the state store that make up the checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CheckpointHead {
    /// The checkpoint's number; 0 before the first one.
    pub(crate) checkpoint: u64,
    /// The last checkpoint that was written whole: older packs are not part of this one.
    pub(crate) base: u64,
    /// The records of the state.
    pub(crate) records: u64,
    /// The entries in the packs since the base: records, those that newer ones replace, and removals.
    pub(crate) packed: u64,
    /// The set digest of these packs, see `checkpoint/pack_key.rs`.
    pub(crate) packs: [u8; 32],
    /// Place of the state in the log; absent before the first checkpoint.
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
