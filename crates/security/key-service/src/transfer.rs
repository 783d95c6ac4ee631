//! Transfer of barrier key terms to a peer that has no root key provider available.
//!
//! The recipient and the sender each generate an ephemeral key pair and agree on a secret with X25519. The sender
//! encrypts its terms under a key that HKDF-SHA256 derives from that secret, both public keys, and a `binding` known to
//! both sides. This module does not authenticate the recipient: its public key must be signed with its node
//! certificate.
//!
//! ```text
//! transfer  = sender public key 32 | ciphertext | tag 16
//! plaintext = (number u32 | subkeys 64)*
//! info      = "conclave/barrier-transfer/v1" | cluster id 16 | recipient public key 32 | sender public key 32
//!             | binding
//! ```

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::agreement::{EphemeralPrivateKey, UnparsedPublicKey, X25519, agree_ephemeral};
use aws_lc_rs::rand::SystemRandom;
use hkdf::Hkdf;
use sha2::Sha256;
use types::ClusterId;
use zeroize::Zeroizing;

use crate::barrier::{Barrier, SUBKEYS_BYTES, Term};
use crate::encoding::Reader;
use crate::xchacha::{self, NONCE_BYTES, TAG_BYTES};

const PUBLIC_KEY_BYTES: usize = 32;
const TERM_BYTES: usize = 4 + SUBKEYS_BYTES;
const LABEL: &[u8] = b"conclave/barrier-transfer/v1";

/// A transfer failed because of a wrong key, a wrong binding or modified bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot transfer the barrier terms: {0}")]
pub struct TransferRefused(&'static str);

/// The recipient's ephemeral key pair for one transfer. aws-lc zeroizes the private key when it is freed.
pub struct TransferKey {
    private: EphemeralPrivateKey,
    public: [u8; PUBLIC_KEY_BYTES],
}

impl TransferKey {
    /// Generates a key pair.
    ///
    /// # Panics
    /// If the operating system's random number generator fails.
    pub fn generate() -> Self {
        let (private, public) = generate_key_pair();
        Self { private, public }
    }

    /// Returns the public key, which the caller signs and sends to the peer.
    pub const fn public(&self) -> &[u8; PUBLIC_KEY_BYTES] {
        &self.public
    }

    /// Decrypts a transfer that [`Barrier::seal_for`] created for this key.
    ///
    /// # Errors
    /// [`TransferRefused`] if the transfer was modified or was created for a different key, cluster or binding.
    pub fn open(self, cluster: ClusterId, binding: &[u8], transfer: &[u8]) -> Result<Barrier, TransferRefused> {
        let mut reader = Reader::new(transfer);
        let responder = *reader.array::<PUBLIC_KEY_BYTES>().ok_or(TransferRefused("the message is truncated"))?;
        let (ciphertext, tag) =
            reader.rest().split_last_chunk::<TAG_BYTES>().ok_or(TransferRefused("the message is truncated"))?;
        let info = info(cluster, &self.public, &responder, binding);
        let mut plaintext = Zeroizing::new(vec![0; ciphertext.len()]);
        with_key(self.private, &responder, &info, |key, nonce| {
            xchacha::decrypt(key, nonce, b"", ciphertext, tag, &mut plaintext)
                .map_err(|_| TransferRefused("the message failed authentication"))
        })??;
        barrier(cluster, &plaintext)
    }
}

impl Barrier {
    /// Encrypts all terms for the owner of the public key `requester`. See [`TransferKey`].
    ///
    /// # Correctness
    /// Whoever holds the matching private key can read everything the cluster writes. The caller must have
    /// authenticated the recipient.
    ///
    /// # Errors
    /// [`TransferRefused`] if the public key is invalid.
    ///
    /// # Panics
    /// If the operating system's random number generator fails.
    pub fn seal_for(&self, requester: &[u8], binding: &[u8]) -> Result<Vec<u8>, TransferRefused> {
        let requester: &[u8; PUBLIC_KEY_BYTES] =
            requester.try_into().map_err(|_| TransferRefused("the public key must be 32 bytes"))?;
        let mut plaintext = Zeroizing::new(Vec::new());
        let terms = self.term_snapshot();
        plaintext.reserve_exact(terms.len() * TERM_BYTES);
        for term in terms.iter() {
            plaintext.extend_from_slice(&term.number.to_le_bytes());
            plaintext.extend_from_slice(term.subkeys().as_slice());
        }
        let (private, responder) = generate_key_pair();
        let mut transfer = responder.to_vec();
        transfer.resize(PUBLIC_KEY_BYTES + plaintext.len(), 0);
        let info = info(self.cluster(), requester, &responder, binding);
        let tag = with_key(private, requester, &info, |key, nonce| {
            xchacha::encrypt(key, nonce, b"", &plaintext, &mut transfer[PUBLIC_KEY_BYTES..])
        })?;
        transfer.extend_from_slice(&tag);
        Ok(transfer)
    }
}

fn generate_key_pair() -> (EphemeralPrivateKey, [u8; PUBLIC_KEY_BYTES]) {
    let private =
        EphemeralPrivateKey::generate(&X25519, &SystemRandom::new()).expect("the system random number generator works");
    let public = private.compute_public_key().expect("a private key has a public key");
    (private, public.as_ref().try_into().expect("an X25519 public key is 32 bytes"))
}

fn info(cluster: ClusterId, requester: &[u8], responder: &[u8], binding: &[u8]) -> Vec<u8> {
    [LABEL, &cluster.0, requester, responder, binding].concat()
}

/// Performs the key agreement with `theirs` and passes the derived key and nonce to `lend`. Both are unique to this
/// agreement and used once.
fn with_key<T>(
    private: EphemeralPrivateKey,
    theirs: &[u8],
    info: &[u8],
    lend: impl FnOnce(&[u8; 32], &[u8; NONCE_BYTES]) -> T,
) -> Result<T, TransferRefused> {
    let rejected = TransferRefused("the public key is invalid");
    agree_ephemeral(private, UnparsedPublicKey::new(&X25519, theirs), rejected, |shared| {
        let mut okm = Zeroizing::new([0; 32 + NONCE_BYTES]);
        Hkdf::<Sha256>::new(None, shared).expand(info, okm.as_mut_slice()).expect("HKDF expands to 56 bytes");
        let (key, nonce) = okm.split_first_chunk::<32>().expect("the HKDF output is 56 bytes");
        Ok(lend(key, nonce.try_into().expect("24 bytes are left")))
    })
}

fn barrier(cluster: ClusterId, plaintext: &[u8]) -> Result<Barrier, TransferRefused> {
    let mut barrier: Option<Barrier> = None;
    let (terms, rest) = plaintext.as_chunks::<TERM_BYTES>();
    for term in terms {
        let (number, subkeys) = term.split_first_chunk::<4>().expect("an encoded term is 68 bytes");
        let subkeys = subkeys.try_into().expect("64 bytes are left");
        let term = Term::from_subkeys(u32::from_le_bytes(*number), subkeys);
        match &barrier {
            Some(barrier) => barrier.insert(Arc::new(term)),
            None => barrier = Some(Barrier::from_term(cluster, term)),
        }
    }
    barrier.filter(|_| rest.is_empty()).ok_or(TransferRefused("the message contains no valid barrier terms"))
}

impl fmt::Debug for TransferKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TransferKey")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SealedKind;
    use crate::memory::LockedKey;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    fn responder() -> Barrier {
        let barrier = Barrier::ephemeral(CLUSTER);
        barrier.insert_term(2, &LockedKey::copy_from(&[2; 32]));
        barrier
    }

    #[test]
    fn transfer_includes_all_terms() {
        let responder = responder();
        let key = TransferKey::generate();
        let transfer = responder.seal_for(key.public(), b"binding").unwrap();
        let taken = key.open(CLUSTER, b"binding", &transfer).unwrap();
        assert_eq!(taken.terms(), [1, 2]);
        let sealed = responder.seal(SealedKind::StateRecord, b"key", b"value");
        assert_eq!(taken.open(SealedKind::StateRecord, b"key", &sealed).unwrap().as_slice(), b"value");
    }

    #[test]
    fn wrong_key_cluster_or_binding_is_rejected() {
        let responder = responder();
        let rejected = TransferRefused("the message failed authentication");
        let key = TransferKey::generate();
        let other = TransferKey::generate();
        let transfer = responder.seal_for(key.public(), b"binding").unwrap();
        assert_eq!(other.open(CLUSTER, b"binding", &transfer).unwrap_err(), rejected);
        assert_eq!(key.open(CLUSTER, b"bindinh", &transfer).unwrap_err(), rejected);
        let key = TransferKey::generate();
        let transfer = responder.seal_for(key.public(), b"").unwrap();
        assert_eq!(key.open(ClusterId([8; 16]), b"", &transfer).unwrap_err(), rejected);
    }

    #[test]
    fn corrupt_or_truncated_transfer_is_rejected() {
        let responder = responder();
        for at in [0, 31, 32, 40, 32 + 2 * TERM_BYTES, 32 + 2 * TERM_BYTES + TAG_BYTES - 1] {
            let key = TransferKey::generate();
            let mut transfer = responder.seal_for(key.public(), b"").unwrap();
            transfer[at] ^= 1;
            assert!(key.open(CLUSTER, b"", &transfer).is_err(), "byte {at}");
        }
        for length in [0, 31, 32, 47, 48, 100] {
            let key = TransferKey::generate();
            let transfer = responder.seal_for(key.public(), b"").unwrap();
            assert!(key.open(CLUSTER, b"", &transfer[..length]).is_err(), "length {length}");
        }
        assert!(responder.seal_for(&[0; 32], b"").is_err(), "a point of small order");
        assert!(responder.seal_for(&[9; 31], b"").is_err());
    }
}
