//! Encryption of log payloads. The leader encrypts each payload once, and the same bytes go to disk and to peers.
//!
//! Encryption happens on the leader because the leader sets the timestamp inside the payload. Commands are encoded as
//! `proposal id 16 | barrier record`, with the first command's proposal ID as the record key, so a payload can be
//! replicated and stored without decrypting it. A membership is encoded as a barrier record whose key contains the
//! entry's index.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use key_service::{Barrier, OpenError, SealedKind, record_term};
use parking_lot::{Mutex, MutexGuard};
use state::Envelope;
use types::ProposalId;

use crate::codec::{DecodeError, decode_envelopes, encode_envelope, join_envelopes};
use crate::log::Payload;

const PROPOSAL_BYTES: usize = 16;
/// Prefix of a membership's record key. It ensures that the key is never the same length as a proposal ID.
const MEMBERSHIP: &[u8; 10] = b"membership";

/// Payloads and their plaintext, by the first proposal ID.
type Cache = HashMap<ProposalId, (Bytes, Vec<Envelope>)>;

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
    /// The first envelope's proposal ID differs from the payload's prefix.
    #[error("the log payload's proposal ID does not match its contents")]
    ProposalMismatch,
}

/// The commands of one log entry, before encryption. There is at least one.
pub struct EntryDraft {
    envelopes: Vec<Envelope>,
    /// The encoding of each envelope.
    encoded: Vec<Vec<u8>>,
}

impl EntryDraft {
    pub fn new(envelope: Envelope) -> Self {
        Self { encoded: vec![encode_envelope(&envelope)], envelopes: vec![envelope] }
    }

    /// Adds the commands of `later`. The level must [allow](state::State::allows_shared_entries) this.
    pub fn append(&mut self, later: Self) {
        self.envelopes.extend(later.envelopes);
        self.encoded.extend(later.encoded);
    }

    pub fn envelopes(&self) -> &[Envelope] {
        &self.envelopes
    }

    /// Returns the total size of the encoded commands.
    pub fn bytes(&self) -> usize {
        self.encoded.iter().map(Vec::len).sum()
    }

    fn first_proposal(&self) -> ProposalId {
        self.envelopes[0].proposal.id
    }
}

/// Encrypts and decrypts log payloads.
#[derive(Clone)]
pub struct LogCodec {
    barrier: Arc<Barrier>,
    cached: Arc<Mutex<Cache>>,
}

/// Guard that caches a payload's plaintext envelopes until the payload is decrypted or the guard is dropped.
#[must_use]
pub struct CachedEnvelopes<'a> {
    codec: &'a LogCodec,
    proposal: ProposalId,
    payload: Bytes,
}

impl LogCodec {
    pub fn new(barrier: Arc<Barrier>) -> Self {
        Self { barrier, cached: Arc::default() }
    }

    /// Encrypts an entry's commands. The proposer must check that the result fits in
    /// [`types::limits::LOG_PAYLOAD_BYTES`].
    pub fn seal_commands(&self, draft: &EntryDraft) -> Bytes {
        let proposal = &draft.first_proposal().0;
        let plaintext = join_envelopes(&draft.encoded[0], &draft.encoded[1..]);
        self.barrier.seal_with_prefix(proposal, SealedKind::LogPayload, proposal, &plaintext).into()
    }

    /// Caches the envelopes of `draft`, so that this codec and its clones do not have to decrypt `payload`. `payload`
    /// must be the result of calling [`Self::seal_commands`] on `draft`.
    ///
    /// # Correctness
    /// The cache matches only this exact buffer, not another buffer with the same contents. It compares addresses, and
    /// no other buffer can have the same address while the cache entry holds a reference.
    pub fn cache_envelopes(&self, payload: &Bytes, draft: EntryDraft) -> CachedEnvelopes<'_> {
        let proposal = draft.first_proposal();
        self.lock_cache().insert(proposal, (payload.clone(), draft.envelopes));
        CachedEnvelopes { codec: self, proposal, payload: payload.clone() }
    }

    fn lock_cache(&self) -> MutexGuard<'_, Cache> {
        self.cached.lock()
    }

    /// Removes and returns the cached envelopes of `payload`.
    fn take_cached(&self, proposal: &ProposalId, payload: &Bytes) -> Option<Vec<Envelope>> {
        let mut cached = self.lock_cache();
        let (of, _) = cached.get(proposal)?;
        if !is_same_buffer(of, payload) {
            return None;
        }
        cached.remove(proposal).map(|(_, envelopes)| envelopes)
    }

    /// Decrypts and decodes an entry's commands. There is at least one.
    pub fn open_commands(&self, payload: &Bytes) -> Result<Vec<Envelope>, PayloadError> {
        let (proposal, sealed) = payload.split_first_chunk::<PROPOSAL_BYTES>().ok_or(PayloadError::TooShort)?;
        if let Some(envelopes) = self.take_cached(&ProposalId(*proposal), payload) {
            return Ok(envelopes);
        }
        let mut opened = self.barrier.open(SealedKind::LogPayload, proposal, sealed)?;
        let envelopes = decode_envelopes(std::mem::take(&mut *opened).into())?;
        let is_bound = envelopes.first().is_some_and(|first| first.proposal.id.0 == *proposal);
        if is_bound { Ok(envelopes) } else { Err(PayloadError::ProposalMismatch) }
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

impl Drop for CachedEnvelopes<'_> {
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

impl fmt::Debug for EntryDraft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EntryDraft({})", self.first_proposal())
    }
}

impl fmt::Debug for LogCodec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LogCodec")
    }
}

impl fmt::Debug for CachedEnvelopes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CachedEnvelopes({})", self.proposal)
    }
}

#[cfg(test)]
mod tests {
    use std::slice;

    use types::ClusterId;

    use super::*;
    use crate::golden;

    fn codec() -> LogCodec {
        LogCodec::new(Arc::new(Barrier::ephemeral(ClusterId([1; 16]))))
    }

    fn draft(envelope: &Envelope) -> EntryDraft {
        EntryDraft::new(envelope.clone())
    }

    #[test]
    fn shared_entry_round_trips() {
        let codec = codec();
        let envelopes = [1, 2, 3].map(|id| {
            let mut envelope = golden::envelope();
            envelope.proposal.id = ProposalId([id; 16]);
            envelope
        });
        let mut shared = draft(&envelopes[0]);
        shared.append(draft(&envelopes[1]));
        shared.append(draft(&envelopes[2]));
        assert_eq!(codec.open_commands(&codec.seal_commands(&shared)).unwrap(), envelopes);
    }

    #[test]
    fn nested_commands_are_rejected() {
        let single = encode_envelope(&golden::envelope());
        let nested = join_envelopes(&single, &[join_envelopes(&single, slice::from_ref(&single))]);
        assert_eq!(decode_envelopes(nested.into()), Err(DecodeError::Invalid("Envelope.shared")));
    }

    #[test]
    fn command_round_trips() {
        let codec = codec();
        let envelope = golden::envelope();
        let payload = codec.seal_commands(&draft(&envelope));
        assert_eq!(payload[..16], envelope.proposal.id.0);
        assert_eq!(codec.open_commands(&payload).unwrap(), slice::from_ref(&envelope));
    }

    #[test]
    fn cache_matches_only_same_buffer_while_guarded() {
        let codec = codec();
        let envelope = golden::envelope();
        // The marked envelope differs from the encrypted one, which shows whether a result came from the cache.
        let marked = Envelope { stamped: types::Timestamp::ZERO, ..envelope.clone() };
        let payload = codec.seal_commands(&draft(&envelope));

        let cached = codec.cache_envelopes(&payload, draft(&marked));
        let equal = Bytes::copy_from_slice(&payload);
        assert_eq!(codec.open_commands(&equal).unwrap(), slice::from_ref(&envelope));
        assert_eq!(codec.open_commands(&payload.slice(..payload.len() - 1)), Err(OpenError::NotAuthentic.into()));
        assert_eq!(codec.clone().open_commands(&payload).unwrap(), slice::from_ref(&marked));
        assert_eq!(codec.open_commands(&payload).unwrap(), slice::from_ref(&envelope));
        drop(cached);

        drop(codec.cache_envelopes(&payload, draft(&marked)));
        assert_eq!(codec.open_commands(&payload).unwrap(), slice::from_ref(&envelope));

        // A retry of the same proposal.
        let first = codec.cache_envelopes(&equal, draft(&marked));
        let second = codec.cache_envelopes(&payload, draft(&marked));
        drop(first);
        assert_eq!(codec.open_commands(&payload).unwrap(), slice::from_ref(&marked));
        drop(second);
        assert!(codec.lock_cache().is_empty());
    }

    #[test]
    fn command_is_bound_to_its_proposal() {
        let codec = codec();
        let mut other = codec.seal_commands(&draft(&golden::envelope())).to_vec();
        other[0] ^= 1;
        assert_eq!(codec.open_commands(&other.into()), Err(OpenError::NotAuthentic.into()));

        let envelope = golden::envelope();
        let sealed = codec.barrier.seal(SealedKind::LogPayload, &[9; 16], &encode_envelope(&envelope));
        let renamed = [[9; 16].as_slice(), &sealed].concat();
        assert_eq!(codec.open_commands(&renamed.into()), Err(PayloadError::ProposalMismatch));
    }

    #[test]
    fn truncated_payload_is_rejected() {
        let codec = codec();
        let payload = codec.seal_commands(&draft(&golden::envelope()));
        for length in 0..payload.len() {
            let rejected = codec.open_commands(&payload.slice(..length)).unwrap_err();
            assert_eq!(rejected == PayloadError::TooShort, length < PROPOSAL_BYTES, "{length}: {rejected}");
        }
    }

    #[test]
    fn payload_leaks_no_names() {
        let envelope = golden::envelope();
        let payload = codec().seal_commands(&draft(&envelope));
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
        assert!(codec.open_commands(&payload).is_err());
    }
}
