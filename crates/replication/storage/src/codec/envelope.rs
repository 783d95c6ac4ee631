//! Encoding of log entry envelopes and forwarded proposals.

use bytes::Bytes;
use prost::Message;
use state::{Envelope, Proposal};
use types::Timestamp;

use super::convert::InSchema;
use super::{DecodeError, decode_versioned};
use crate::schema::{self as pb, FORMAT};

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
    }
    .encode_to_vec()
}

/// Decodes a log entry's payload.
pub fn decode_envelope(bytes: &[u8]) -> Result<Envelope, DecodeError> {
    decode_envelope_from(Bytes::copy_from_slice(bytes))
}

/// Like [`decode_envelope`], but without copying the input.
pub(crate) fn decode_envelope_from(bytes: Bytes) -> Result<Envelope, DecodeError> {
    let envelope: pb::Envelope = decode_versioned(bytes)?;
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
