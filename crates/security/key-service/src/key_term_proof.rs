//! Proof of possession of a barrier key term: an Ed25519 signature by a key derived from the term.
//!
//! ```text
//! seed = HKDF-Expand(SHA-256, the term's key-wrapping subkey, "conclave/barrier/proof/v1")
//! ```
//!
//! The proof is a signature rather than a MAC so that a sealed node can verify it: the public key reveals nothing about
//! the term and can be stored in plaintext. The seed is derived from a subkey because nodes transfer only subkeys to
//! each other.

use std::fmt;
use std::str::FromStr;

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::barrier::{Barrier, Term};

const LABEL: &[u8] = b"conclave/barrier/proof/v1";
const PUBLIC_KEY_BYTES: usize = 32;

/// The public key that verifies signatures by holders of one barrier key term. It is not secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct TermPublicKey([u8; PUBLIC_KEY_BYTES]);

impl TermPublicKey {
    /// Returns whether `signature` was created over `message` with [`Barrier::sign`] by a holder of the term.
    pub fn verify_signature(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, &self.0).verify(message, signature).is_ok()
    }
}

impl fmt::Display for TermPublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for TermPublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TermPublicKey({self})")
    }
}

impl FromStr for TermPublicKey {
    type Err = hex::FromHexError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut key = [0; PUBLIC_KEY_BYTES];
        hex::decode_to_slice(text, &mut key)?;
        Ok(Self(key))
    }
}

impl Barrier {
    /// Signs `message` to prove possession of `term`. Returns `None` if the barrier does not hold the term.
    pub fn sign(&self, term: u32, message: &[u8]) -> Option<Vec<u8>> {
        let held = self.term(term)?;
        Some(key_pair(&held).sign(message).as_ref().to_vec())
    }

    /// Returns the public key of `term`, or `None` if the barrier does not hold it.
    pub fn public_key(&self, term: u32) -> Option<TermPublicKey> {
        let held = self.term(term)?;
        let key_pair = key_pair(&held);
        Some(TermPublicKey(key_pair.public_key().as_ref().try_into().expect("an Ed25519 public key is 32 bytes")))
    }
}

/// Derives the key pair on every use instead of caching it, because aws-lc zeroizes the key pair when it is freed but
/// does not keep it in locked memory.
fn key_pair(term: &Term) -> Ed25519KeyPair {
    let subkey =
        Hkdf::<Sha256>::from_prk(term.keys.expose_secret()).expect("32 bytes are a valid HKDF pseudorandom key");
    let mut seed = Zeroizing::new([0; 32]);
    subkey.expand(LABEL, seed.as_mut_slice()).expect("HKDF expands to 32 bytes");
    Ed25519KeyPair::from_seed_unchecked(seed.as_slice()).expect("32 bytes are a valid Ed25519 seed")
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;
    use crate::memory::LockedKey;

    fn barrier() -> Barrier {
        Barrier::from_first_term(ClusterId([7; 16]), 1, &LockedKey::copy_from(&[1; 32]))
    }

    #[test]
    fn only_term_holder_can_sign() {
        let barrier = barrier();
        let other = Barrier::ephemeral(ClusterId([7; 16]));
        let key = barrier.public_key(1).unwrap();
        let signature = barrier.sign(1, b"message").unwrap();
        assert!(key.verify_signature(b"message", &signature));
        assert!(!key.verify_signature(b"messagf", &signature));
        assert!(!key.verify_signature(b"message", &other.sign(1, b"message").unwrap()));
        assert!(!key.verify_signature(b"message", b""));
        assert_eq!((barrier.sign(2, b"message"), barrier.public_key(2)), (None, None));
        barrier.insert_term(2, &LockedKey::copy_from(&[2; 32]));
        assert!(!key.verify_signature(b"message", &barrier.sign(2, b"message").unwrap()));
    }

    /// Nodes receive newer terms as subkeys and must derive the same key from them.
    #[test]
    fn transferred_term_yields_same_public_key() {
        let old = barrier();
        let new = barrier();
        new.insert_term(2, &LockedKey::copy_from(&[2; 32]));
        old.admit_successor(&old.seal_successor(&new).unwrap()).unwrap();
        assert_eq!(old.public_key(2), new.public_key(2));
    }

    /// Nodes store the public key on disk, so it must not change.
    #[test]
    fn public_key_is_stable_and_round_trips() {
        let key = barrier().public_key(1).unwrap();
        assert_eq!(key.to_string().parse(), Ok(key));
        assert!("00".parse::<TermPublicKey>().is_err());
        assert_eq!(key.to_string(), "ab3275c9ed5989913dcc0bb5f7a6a3f713c361c7bb5772260d37f846fe7d3340");
    }
}
