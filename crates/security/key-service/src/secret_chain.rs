//! Encrypts a secret under its predecessor, which is stored elsewhere.
//!
//! This way, a certificate's next private key needs no protection of its own: a disk that holds only the encrypted
//! successor reveals nothing.

use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::committing_aead::{self, DecryptionError};
use crate::memory::LockedKey;
use crate::random;

const LABEL: &[u8] = b"conclave/successor/v1";

/// Encrypts `secret` under its predecessor `under`, which must be randomly generated, like a private key.
///
/// # Panics
/// If the operating system's random number generator fails.
pub fn seal_successor(secret: &[u8], under: &[u8]) -> Vec<u8> {
    committing_aead::seal_value(&random::bytes(), &derive_key(under), LABEL, secret)
}

/// Decrypts the output of [`seal_successor`].
pub fn open_successor(sealed: &[u8], under: &[u8]) -> Result<Zeroizing<Vec<u8>>, DecryptionError> {
    committing_aead::open_value(&derive_key(under), LABEL, sealed)
}

fn derive_key(secret: &[u8]) -> LockedKey {
    let expander = Hkdf::<Sha256>::new(Some(LABEL), secret);
    LockedKey::try_init_with(|key| expander.expand(b"key", key)).expect("HKDF expands to 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successor_decrypts_only_with_predecessor() {
        let sealed = seal_successor(b"next", b"first");
        assert_eq!(open_successor(&sealed, b"first").unwrap().as_slice(), b"next");
        assert!(open_successor(&sealed, b"other").is_err());
        assert!(open_successor(&sealed[1..], b"first").is_err());
        assert_ne!(seal_successor(b"next", b"first"), sealed);
    }
}
