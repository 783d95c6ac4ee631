//! XChaCha20-Poly1305 with separate input and output buffers.

use chacha20poly1305::aead::inout::InOutBuf;
use chacha20poly1305::{AeadInOut, KeyInit, XChaCha20Poly1305};

pub(crate) const NONCE_BYTES: usize = 24;
pub(crate) const TAG_BYTES: usize = 16;

/// The authentication tag does not match the key, nonce, AAD and ciphertext.
#[derive(Debug)]
pub(crate) struct TagMismatch;

/// Encrypts `plaintext` into `ciphertext`, which must have the same length, and returns the tag.
pub(crate) fn encrypt(
    key: &[u8; 32],
    nonce: &[u8; NONCE_BYTES],
    aad: &[u8],
    plaintext: &[u8],
    ciphertext: &mut [u8],
) -> [u8; TAG_BYTES] {
    let buffer = InOutBuf::new(plaintext, ciphertext).expect("ciphertext and plaintext have the same length");
    let tag = XChaCha20Poly1305::new(key.into()).encrypt_inout_detached(nonce.into(), aad, buffer);
    tag.expect("messages are smaller than 256 GiB").into()
}

/// Verifies the tag and decrypts `ciphertext` into `plaintext`, which must have the same length.
///
/// # Errors
/// [`TagMismatch`], in which case `plaintext` is left unchanged.
pub(crate) fn decrypt(
    key: &[u8; 32],
    nonce: &[u8; NONCE_BYTES],
    aad: &[u8],
    ciphertext: &[u8],
    tag: &[u8; TAG_BYTES],
    plaintext: &mut [u8],
) -> Result<(), TagMismatch> {
    let buffer = InOutBuf::new(ciphertext, plaintext).expect("plaintext and ciphertext have the same length");
    let opened = XChaCha20Poly1305::new(key.into()).decrypt_inout_detached(nonce.into(), aad, buffer, tag.into());
    opened.map_err(|_| TagMismatch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_authentication_writes_no_plaintext() {
        let key = [1; 32];
        let nonce = [2; NONCE_BYTES];
        let plaintext = [0x5a; 100];
        let mut sealed = [0; 100];
        let mut opened = [0; 100];
        let tag = encrypt(&key, &nonce, b"aad", &plaintext, &mut sealed);
        decrypt(&key, &nonce, b"other", &sealed, &tag, &mut opened).unwrap_err();
        assert_eq!(opened, [0; 100]);
        decrypt(&key, &nonce, b"aad", &sealed, &tag, &mut opened).unwrap();
        assert_eq!(opened, plaintext);
    }
}
