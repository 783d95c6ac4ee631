//! XChaCha20-Poly1305 and SHA-256 for logs, checkpoints and backups, where aws-lc's assembly is about twice as fast.
//!
//! The output is identical to that of the `sha2` crate and of `chacha20poly1305`, which encrypts values and keys.

use std::fmt;

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::digest::{Context, SHA256};
use zeroize::Zeroize;

use crate::xchacha::{NONCE_BYTES, TAG_BYTES, TagMismatch};

/// A running SHA-256 hash. Creating one allocates, so prefer `sha2` for a few dozen bytes.
#[derive(Clone)]
pub struct BulkSha256(Context);

impl BulkSha256 {
    /// Returns the hash of the concatenation of `parts`.
    pub fn digest(parts: &[&[u8]]) -> [u8; 32] {
        let mut hash = Self::default();
        for part in parts {
            hash.update(part);
        }
        hash.finalize()
    }

    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub fn finalize(self) -> [u8; 32] {
        let mut hash = [0; 32];
        hash.copy_from_slice(self.0.finish().as_ref());
        hash
    }
}

impl Default for BulkSha256 {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl fmt::Debug for BulkSha256 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BulkSha256")
    }
}

/// Like [`crate::xchacha::encrypt`].
pub(crate) fn encrypt(
    key: &[u8; 32],
    nonce: &[u8; NONCE_BYTES],
    aad: &[u8],
    plaintext: &[u8],
    ciphertext: &mut [u8],
) -> [u8; TAG_BYTES] {
    let (cipher, nonce) = derive(key, nonce);
    let mut tag = [0; TAG_BYTES];
    let sealed = cipher.seal_out_of_place_scatter(nonce, Aad::from(aad), plaintext, ciphertext, &[], &mut tag);
    sealed.expect("both buffers have the same length, below 256 GiB");
    tag
}

/// Like [`crate::xchacha::decrypt`], but zeroes `plaintext` on failure, because aws-lc decrypts while it authenticates.
pub(crate) fn decrypt(
    key: &[u8; 32],
    nonce: &[u8; NONCE_BYTES],
    aad: &[u8],
    ciphertext: &[u8],
    tag: &[u8; TAG_BYTES],
    plaintext: &mut [u8],
) -> Result<(), TagMismatch> {
    let (cipher, nonce) = derive(key, nonce);
    if cipher.open_separate_gather(nonce, Aad::from(aad), ciphertext, tag, plaintext).is_err() {
        plaintext.zeroize();
        return Err(TagMismatch);
    }
    Ok(())
}

/// XChaCha20 is ChaCha20 under a subkey that is derived from the first 16 bytes of the nonce. aws-lc wipes its copy.
fn derive(key: &[u8; 32], nonce: &[u8; NONCE_BYTES]) -> (LessSafeKey, Nonce) {
    let (prefix, suffix) = nonce.split_first_chunk::<16>().expect("the nonce has 24 bytes");
    let mut subkey = chacha20::hchacha::<chacha20::R20>(key.into(), prefix.into());
    let cipher = UnboundKey::new(&CHACHA20_POLY1305, &subkey).expect("the subkey has 32 bytes");
    subkey.as_mut_slice().zeroize();
    let mut short = [0; NONCE_LEN];
    short[NONCE_LEN - suffix.len()..].copy_from_slice(suffix);
    (LessSafeKey::new(cipher), Nonce::assume_unique_for_key(short))
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;
    use crate::{random, xchacha};

    #[test]
    fn output_matches_the_other_libraries() {
        for length in (0..600).chain([16 << 10, (256 << 10) + 1]) {
            let key = random::bytes();
            let nonce = random::bytes();
            let plaintext: Vec<u8> = (0..251).cycle().take(length).collect();
            let (aad, rest) = plaintext.split_at(length % 70);
            let [mut sealed, mut expected, mut opened] = [(); 3].map(|()| vec![0; length]);
            let tag = encrypt(&key, &nonce, aad, &plaintext, &mut sealed);
            assert_eq!(tag, xchacha::encrypt(&key, &nonce, aad, &plaintext, &mut expected));
            assert_eq!(sealed, expected);
            decrypt(&key, &nonce, aad, &sealed, &tag, &mut opened).unwrap();
            assert_eq!(opened, plaintext);
            assert_eq!(BulkSha256::digest(&[aad, rest])[..], Sha256::digest(&plaintext)[..]);
        }
    }

    #[test]
    fn failed_authentication_leaves_no_plaintext() {
        let [mut sealed, mut opened] = [[1; 100]; 2];
        let tag = encrypt(&[1; 32], &[2; NONCE_BYTES], b"aad", &[0x5a; 100], &mut sealed);
        decrypt(&[1; 32], &[2; NONCE_BYTES], b"other", &sealed, &tag, &mut opened).unwrap_err();
        assert_eq!(opened, [0; 100]);
    }
}
