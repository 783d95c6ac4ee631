//! Encoding of log entry envelopes and forwarded proposals.

use bytes::Bytes;
use prost::{Message, encoding};
use state::{Envelope, Proposal};
use types::Timestamp;

use super::convert::InSchema;
use super::{DecodeError, decode_versioned};
use crate::schema::{self as pb, FORMAT};

/// The number of the field `Envelope.shared`.
const SHARED_FIELD: u32 = 7;

/// Encodes a log entry's payload. The result is not yet encrypted.
pub fn encode_envelope(envelope: &Envelope) -> Vec<u8> {
    let Envelope { proposal, stamped } = envelope;
    pb::Envelope {
        format: FORMAT,
        proposal: proposal.id.to_schema(),
        principal: proposal.principal.to_schema(),
        decided_at: proposal.decided_at,
        stamped_ms: stamped.to_schema(),
        command: proposal.command.to_schema(),
        shared: Vec::new(),
    }
    .encode_to_vec()
}

/// Joins the results of [`encode_envelope`] into the payload of one entry.
pub(crate) fn join_envelopes(first: &[u8], shared: &[Vec<u8>]) -> Vec<u8> {
    let mut payload = Vec::with_capacity(first.len() + encoding::bytes::encoded_len_repeated(SHARED_FIELD, shared));
    payload.extend_from_slice(first);
    encoding::bytes::encode_repeated(SHARED_FIELD, shared, &mut payload);
    payload
}

/// Decodes the result of [`encode_envelope`].
pub fn decode_envelope(bytes: &[u8]) -> Result<Envelope, DecodeError> {
    single_envelope(decode_versioned(Bytes::copy_from_slice(bytes))?)
}

/// Decodes a log entry's payload, which contains at least one command.
pub(crate) fn decode_envelopes(bytes: Bytes) -> Result<Vec<Envelope>, DecodeError> {
    let mut first: pb::Envelope = decode_versioned(bytes)?;
    let shared = std::mem::take(&mut first.shared);
    let mut envelopes = Vec::with_capacity(1 + shared.len());
    envelopes.push(single_envelope(first)?);
    for encoded in shared {
        envelopes.push(single_envelope(decode_versioned(encoded)?)?);
    }
    Ok(envelopes)
}

fn single_envelope(envelope: pb::Envelope) -> Result<Envelope, DecodeError> {
    if !envelope.shared.is_empty() {
        return Err(DecodeError::Invalid("Envelope.shared"));
    }
    let proposal = Proposal {
        id: InSchema::from_schema(envelope.proposal, "Envelope.proposal")?,
        principal: InSchema::from_schema(envelope.principal, "Envelope.principal")?,
        decided_at: envelope.decided_at,
        command: InSchema::from_schema(envelope.command, "Envelope.command")?,
    };
    Ok(Envelope { proposal, stamped: Timestamp::from_millis(envelope.stamped_ms) })
}

/// Encodes a proposal for forwarding to the leader.
pub fn encode_proposal(proposal: &Proposal) -> Vec<u8> {
    pb::Proposal {
        format: FORMAT,
        proposal: proposal.id.to_schema(),
        principal: proposal.principal.to_schema(),
        decided_at: proposal.decided_at,
        command: proposal.command.to_schema(),
    }
    .encode_to_vec()
}

/// Decodes a proposal that a follower forwarded.
pub fn decode_proposal(bytes: &[u8]) -> Result<Proposal, DecodeError> {
    let proposal: pb::Proposal = decode_versioned(Bytes::copy_from_slice(bytes))?;
    Ok(Proposal {
        id: InSchema::from_schema(proposal.proposal, "Proposal.proposal")?,
        principal: InSchema::from_schema(proposal.principal, "Proposal.principal")?,
        decided_at: proposal.decided_at,
        command: InSchema::from_schema(proposal.command, "Proposal.command")?,
    })
}
