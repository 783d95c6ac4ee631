//! Encoding of command outcomes. An outcome is stored with its proposal and returned to the follower that forwarded the
//! proposal.

use bytes::Bytes;
use prost::Message;
use state::{Outcome, Refusal};
use types::{ApiError, ErrorCode};

use super::convert::{Field, InSchema, required};
use super::{DecodeError, decode_versioned};
use crate::schema::outcome::Kind;
use crate::schema::{self as pb, FORMAT};

/// Encodes the leader's response to a forwarded proposal.
pub fn encode_outcome(outcome: &Outcome) -> Vec<u8> {
    pb::Answer { format: FORMAT, outcome: outcome.to_schema() }.encode_to_vec()
}

/// Decodes the leader's response to a forwarded proposal.
pub fn decode_outcome(bytes: &[u8]) -> Result<Outcome, DecodeError> {
    let response: pb::Answer = decode_versioned(Bytes::copy_from_slice(bytes))?;
    InSchema::from_schema(response.outcome, "Answer.outcome")
}

impl InSchema<Option<pb::Outcome>> for Outcome {
    fn to_schema(&self) -> Option<pb::Outcome> {
        let refusal = match self {
            Ok(applied) => return Some(pb::Outcome { kind: applied.to_schema() }),
            Err(Refusal::Conflict) => Kind::Conflict(pb::Conflict {}),
            Err(Refusal::Forgotten) => Kind::Forgotten(pb::Forgotten {}),
            Err(Refusal::Api(error)) => {
                Kind::ApiError(pb::ApiError { code: error.code.number(), message: error.message.clone().into_owned() })
            }
            Err(Refusal::Key(refusal)) => Kind::KeyRefused(pb::KeyRefused { refusal: refusal.to_schema() }),
            Err(Refusal::Identity(refusal)) => {
                Kind::IdentityRefused(pb::IdentityRefused { refusal: refusal.to_schema() })
            }
        };
        Some(pb::Outcome { kind: Some(refusal) })
    }

    fn from_schema(form: Option<pb::Outcome>, field: Field) -> Result<Self, DecodeError> {
        let rejection = match required("Outcome.kind", required(field, form)?.kind)? {
            Kind::Conflict(pb::Conflict {}) => Refusal::Conflict,
            Kind::Forgotten(pb::Forgotten {}) => Refusal::Forgotten,
            Kind::ApiError(error) => {
                let code = ErrorCode::from_number(error.code).ok_or(DecodeError::Invalid("ApiError.code"))?;
                Refusal::Api(ApiError::new(code, error.message))
            }
            Kind::KeyRefused(form) => Refusal::Key(InSchema::from_schema(form.refusal, "KeyRefused.refusal")?),
            Kind::IdentityRefused(form) => {
                Refusal::Identity(InSchema::from_schema(form.refusal, "IdentityRefused.refusal")?)
            }
            applied => return InSchema::from_schema(Some(applied), "Outcome.kind").map(Ok),
        };
        Ok(Err(rejection))
    }
}
