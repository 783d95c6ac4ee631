//! Hashing of user sign-in passwords: Argon2id with 64 MiB, three passes and one lane (RFC 9106).
//!
//! A hash consists of one byte that identifies these parameters, a 16-byte salt and 32 bytes of output. Hashing and
//! verification block.

use argon2::{Algorithm, Argon2, Params, Version};
use subtle::ConstantTimeEq;

const FORMAT_VERSION: u8 = 1;
const SALT_BYTES: usize = 16;
const MEMORY_KIB: u32 = 64 << 10;
const PASSES: u32 = 3;

/// Hashes a password with a random salt. Returns `None` if the memory cannot be allocated.
pub fn hash(password: &[u8]) -> Option<Vec<u8>> {
    with_salt(password, &crate::random())
}

/// Returns whether `password` matches `hash`. Takes just as long when `hash` is `None`.
pub fn verify(password: &[u8], hash: Option<&[u8]>) -> bool {
    let salt = hash.and_then(|hash| hash.get(1..)?.first_chunk()).unwrap_or(&[0; SALT_BYTES]);
    with_salt(password, salt).zip(hash).is_some_and(|(computed, known)| computed.ct_eq(known).into())
}

fn with_salt(password: &[u8], salt: &[u8; SALT_BYTES]) -> Option<Vec<u8>> {
    let params = Params::new(MEMORY_KIB, PASSES, 1, None).ok()?;
    let mut output = [0; 32];
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params).hash_password_into(password, salt, &mut output).ok()?;
    Some([&[FORMAT_VERSION], &salt[..], &output].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_correct_password_verifies() {
        let created = hash(b"correct horse").unwrap();
        assert_ne!(Some(&created), hash(b"correct horse").as_ref());
        assert!(verify(b"correct horse", Some(&created)));
        assert!(
            !verify(b"correct horsf", Some(&created)) && !verify(b"correct horse", None) && !verify(b"", Some(&[]))
        );
    }
}
