//! Encoding of the membership in log entries and checkpoints: a version byte followed by the protobuf message of the
//! peer protocol.
//!
//! Version 2 adds data directory IDs and removed nodes, which a version 1 binary must not silently ignore.

use prost::Message;
use proto::raft::v1 as pb;

use crate::base::raft::type_config::Membership;
use crate::base::raft::wire::{self, Malformed};

const VERSION: u8 = 2;
const FIRST_VERSION: u8 = 1;

pub(crate) fn encode(membership: &Membership) -> Vec<u8> {
    let message = wire::membership_to(membership);
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(VERSION);
    // Writing to a `Vec` cannot fail.
    let _ = message.encode(&mut bytes);
    bytes
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Membership, Malformed> {
    let Some((FIRST_VERSION..=VERSION, rest)) = bytes.split_first() else {
        return Err(Malformed("the membership has an unknown format version"));
    };
    let message =
        pb::Membership::decode(rest).map_err(|_| Malformed("the membership is not a valid protobuf message"))?;
    wire::membership_from(message)
}
