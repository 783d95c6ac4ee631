//! Key pairs that are generated on one machine and certified on another, so that the private key is never transmitted.

use std::fmt;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm, SigningKey};
use zeroize::Zeroizing;

use crate::pki::{PkiError, PrivateKeyPem, generate_key};

/// Length of an uncompressed P-256 point.
const POINT_BYTES: usize = 65;
/// The first byte of an uncompressed point.
const UNCOMPRESSED: u8 = 4;

/// An ECDSA P-256 key pair.
pub struct LeafKey(Zeroizing<KeyPair>);

impl LeafKey {
    pub fn generate() -> Result<Self, PkiError> {
        generate_key().map(Self)
    }

    pub fn from_pem(pem: &str) -> Result<Self, PkiError> {
        Ok(Self(Zeroizing::new(KeyPair::from_pem(pem).map_err(|_| PkiError::Key)?)))
    }

    pub fn to_pem(&self) -> PrivateKeyPem {
        PrivateKeyPem::new(self.0.serialize_pem())
    }

    /// Returns the public key in the form that [`LeafPublicKey::parse`] accepts.
    pub fn public_key(&self) -> &[u8] {
        self.0.public_key_raw()
    }

    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, PkiError> {
        self.0.sign(message).map_err(PkiError::Issue)
    }
}

impl fmt::Debug for LeafKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LeafKey")
    }
}

/// The public half of a [`LeafKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeafPublicKey([u8; POINT_BYTES]);

impl LeafPublicKey {
    /// Returns `None` unless the bytes have the form of an uncompressed point.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self).filter(|key| key.0[0] == UNCOMPRESSED)
    }

    pub const fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Verifies a signature from [`LeafKey::sign`].
    pub fn verify_signature(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &self.0).verify(message, signature).is_ok()
    }
}

impl PublicKeyData for LeafPublicKey {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_key_verifies_a_new_keys_signature() {
        let key = LeafKey::generate().unwrap();
        let public = LeafPublicKey::parse(key.public_key()).unwrap();
        assert!(public.verify_signature(b"message", &key.sign(b"message").unwrap()));
    }
}
