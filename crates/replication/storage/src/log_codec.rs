//! Encryption of log payloads. The leader encrypts each payload once, and the same bytes go to disk and to peers.
//!
//! Encryption happens on the leader because the leader sets the timestamp inside the payload. A command is encoded as
//! `proposal id 16 | barrier record`, with the proposal ID as the record key, so a payload can be replicated and stored
//! without decrypting it. A membership is encoded as a barrier record whose key contains the entry's index.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use key_service::{Barrier, OpenError, SealedKind, record_term};
use parking_lot::{Mutex, MutexGuard};
use state::Envelope;
use types::ProposalId;

use crate::codec::{DecodeError, decode_envelope_from, encode_envelope};
use crate::log::Payload;

const PROPOSAL_BYTES: usize = 16;
/// Prefix of a membership's record key. It ensures that the key is never the same length as a proposal ID.
const MEMBERSHIP: &[u8; 10] = b"membership";

/// An error decrypting or decoding a log payload.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    /// The payload is shorter than a proposal ID.
    #[error("the log payload is truncated")]
    TooShort,
    /// The payload was not encrypted by this cluster for this proposal or index.
    #[error("cannot decrypt the log payload")]
    Open(#[from] OpenError),
    /// The payload is authentic, but this release does not recognize its format.
    #[error("cannot decode the log payload")]
    Decode(#[from] DecodeError),
    /// The envelope's proposal ID differs from the payload's prefix.
    #[error("the log payload's proposal ID does not match its contents")]
    ProposalMismatch,
}

/// Encrypts and decrypts log payloads.
#[derive(Clone)]
pub struct LogCodec {
    barrier: Arc<Barrier>,
    cached: Arc<Mutex<HashMap<ProposalId, (Bytes, Envelope)>>>,
}

/// Guard that caches a payload's plaintext envelope until the payload is decrypted or the guard is dropped.
#[must_use]
pub struct CachedEnvelope<'a> {
    codec: &'a LogCodec,
    proposal: ProposalId,
    payload: Bytes,
}

impl LogCodec {
    pub fn new(barrier: Arc<Barrier>) -> Self {
        Self { barrier, cached: Arc::default() }
    }

    /// Encrypts a command. The proposer must check beforehand that the result fits in
    /// [`types::limits::LOG_PAYLOAD_BYTES`].
    pub fn seal_command(&self, envelope: &Envelope) -> Bytes {
        let proposal = &envelope.proposal.id.0;
        self.barrier.seal_with_prefix(proposal, SealedKind::LogPayload, proposal, &encode_envelope(envelope)).into()
    }

    /// Caches `envelope`, so that this codec and its clones do not have to decrypt `payload`. `payload` must be the
    /// result of calling [`Self::seal_command`] on `envelope`.
    ///
    /// # Correctness
    /// The cache matches only this exact buffer, not another buffer with the same contents. It compares addresses, and
    /// no other buffer can have the same address while the cache entry holds a reference.
    pub fn cache_envelope(&self, payload: &Bytes, envelope: &Envelope) -> CachedEnvelope<'_> {
        self.lock_cache().insert(envelope.proposal.id, (payload.clone(), envelope.clone()));
        CachedEnvelope { codec: self, proposal: envelope.proposal.id, payload: payload.clone() }
    }

    fn lock_cache(&self) -> MutexGuard<'_, HashMap<ProposalId, (Bytes, Envelope)>> {
        self.cached.lock()
    }

    /// Removes and returns the cached envelope of `payload`.
    fn take_cached(&self, proposal: &ProposalId, payload: &Bytes) -> Option<Envelope> {
        let mut cached = self.lock_cache();
        let (of, _) = cached.get(proposal)?;
        if !is_same_buffer(of, payload) {
            return None;
        }
        cached.remove(proposal).map(|(_, envelope)| envelope)
    }

    /// Decrypts and decodes a command.
    pub fn open_command(&self, payload: &Bytes) -> Result<Envelope, PayloadError> {
        let (proposal, sealed) = payload.split_first_chunk::<PROPOSAL_BYTES>().ok_or(PayloadError::TooShort)?;
        if let Some(envelope) = self.take_cached(&ProposalId(*proposal), payload) {
            return Ok(envelope);
        }
        let mut opened = self.barrier.open(SealedKind::LogPayload, proposal, sealed)?;
        let envelope = decode_envelope_from(std::mem::take(&mut *opened).into())?;
        if envelope.proposal.id.0 == *proposal { Ok(envelope) } else { Err(PayloadError::ProposalMismatch) }
    }

    /// Encrypts the membership of the entry at `index`.
    pub fn seal_membership(&self, index: u64, membership: &[u8]) -> Bytes {
        self.barrier.seal(SealedKind::LogPayload, &membership_key(index), membership).into()
    }

    /// Decrypts the membership of the entry at `index`.
    pub fn open_membership(&self, index: u64, payload: &[u8]) -> Result<Vec<u8>, PayloadError> {
        let mut opened = self.barrier.open(SealedKind::LogPayload, &membership_key(index), payload)?;
        Ok(std::mem::take(&mut *opened))
    }
}

impl Drop for CachedEnvelope<'_> {
    fn drop(&mut self) {
        drop(self.codec.take_cached(&self.proposal, &self.payload));
    }
}

/// Returns the barrier key term under which a payload is encrypted, or `None` if the payload is blank or malformed.
pub fn payload_term(payload: &Payload) -> Option<u32> {
    match payload {
        Payload::Blank => None,
        Payload::Command(bytes) => record_term(bytes.get(PROPOSAL_BYTES..)?),
        Payload::Membership(bytes) => record_term(bytes),
    }
}

/// Returns whether two handles point to the same bytes in memory.
fn is_same_buffer(one: &Bytes, other: &Bytes) -> bool {
    one.as_ptr() == other.as_ptr() && one.len() == other.len()
}

fn membership_key(index: u64) -> Vec<u8> {
    [MEMBERSHIP.as_slice(), &index.to_be_bytes()].concat()
}

impl fmt::Debug for LogCodec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LogCodec")
    }
}

impl fmt::Debug for CachedEnvelope<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CachedEnvelope({})", self.proposal)
    }
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;
    use crate::golden;

    fn codec() -> LogCodec {
        LogCodec::new(Arc::new(Barrier::ephemeral(ClusterId([1; 16]))))
    }

    #[test]
    fn command_round_trips() {
        let codec = codec();
        let envelope = golden::envelope();
        let payload = codec.seal_command(&envelope);
        assert_eq!(payload[..16], envelope.proposal.id.0);
        assert_eq!(codec.open_command(&payload).unwrap(), envelope);
    }

    #[test]
    fn cache_matches_only_same_buffer_while_guarded() {
        let codec = codec();
        let envelope = golden::envelope();
        // The marked envelope differs from the encrypted one, which shows whether a result came from the cache.
        let marked = Envelope { stamped: types::Timestamp::ZERO, ..envelope.clone() };
        let payload = codec.seal_command(&envelope);

        let cached = codec.cache_envelope(&payload, &marked);
        let equal = Bytes::copy_from_slice(&payload);
        assert_eq!(codec.open_command(&equal).unwrap(), envelope);
        assert_eq!(codec.open_command(&payload.slice(..payload.len() - 1)), Err(OpenError::NotAuthentic.into()));
        assert_eq!(codec.clone().open_command(&payload).unwrap(), marked);
        assert_eq!(codec.open_command(&payload).unwrap(), envelope);
        drop(cached);

        drop(codec.cache_envelope(&payload, &marked));
        assert_eq!(codec.open_command(&payload).unwrap(), envelope);

        // A retry of the same proposal.
        let first = codec.cache_envelope(&equal, &marked);
        let second = codec.cache_envelope(&payload, &marked);
        drop(first);
        assert_eq!(codec.open_command(&payload).unwrap(), marked);
        drop(second);
        assert!(codec.lock_cache().is_empty());
    }

    #[test]
    fn command_is_bound_to_its_proposal() {
        let codec = codec();
        let mut other = codec.seal_command(&golden::envelope()).to_vec();
        other[0] ^= 1;
        assert_eq!(codec.open_command(&other.into()), Err(OpenError::NotAuthentic.into()));

        let envelope = golden::envelope();
        let sealed = codec.barrier.seal(SealedKind::LogPayload, &[9; 16], &encode_envelope(&envelope));
        let renamed = [[9; 16].as_slice(), &sealed].concat();
        assert_eq!(codec.open_command(&renamed.into()), Err(PayloadError::ProposalMismatch));
    }

    #[test]
    fn truncated_payload_is_rejected() {
        let codec = codec();
        let payload = codec.seal_command(&golden::envelope());
        for length in 0..payload.len() {
            let rejected = codec.open_command(&payload.slice(..length)).unwrap_err();
            assert_eq!(rejected == PayloadError::TooShort, length < PROPOSAL_BYTES, "{length}: {rejected}");
        }
    }

    #[test]
    fn payload_leaks_no_names() {
        let envelope = golden::envelope();
        let payload = codec().seal_command(&envelope);
        let canary = b"prod/db";
        assert!(encode_envelope(&envelope).windows(canary.len()).any(|window| window == canary));
        assert!(!payload.windows(canary.len()).any(|window| window == canary));
    }

    #[test]
    fn membership_is_bound_to_its_index() {
        let codec = codec();
        let payload = codec.seal_membership(7, b"voters");
        assert_eq!(codec.open_membership(7, &payload).unwrap(), b"voters");
        assert_eq!(codec.open_membership(8, &payload), Err(OpenError::NotAuthentic.into()));
        assert!(codec.open_command(&payload).is_err());
    }
}
