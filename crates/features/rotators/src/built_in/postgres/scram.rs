//! Computes PostgreSQL's SCRAM-SHA-256 password verifiers, in the format of RFC 5803.
//!
//! The protocol library always uses 4,096 iterations, regardless of the server's setting.

use std::num::NonZeroU32;

use aws_lc_rs::digest::{self, SHA256, SHA256_OUTPUT_LEN};
use aws_lc_rs::hmac::{self, HMAC_SHA256};
use aws_lc_rs::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use aws_lc_rs::rand;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rotation::Failure;
use zeroize::Zeroizing;

/// The iteration count for servers without a `scram_iterations` setting.
pub(super) const ITERATIONS: u32 = 4_096;
/// The iteration limit, about half a second of work. The count comes from the server, which is untrusted.
const MAX_ITERATIONS: u32 = 1_000_000;
const SALT_BYTES: usize = 16;

/// Computes a password's verifier with a random salt.
///
/// # Errors
/// Fails if the iteration count is out of range.
pub(super) fn verifier(password: &str, iterations: u32) -> Result<String, Failure> {
    let iterations = NonZeroU32::new(iterations).filter(|iterations| iterations.get() <= MAX_ITERATIONS);
    let iterations = iterations.ok_or_else(|| {
        Failure::new(format_args!(
            "cannot hash the new password: the database's scram_iterations is out of range; set it to at most \
             {MAX_ITERATIONS}"
        ))
    })?;
    let mut salt = [0; SALT_BYTES];
    rand::fill(&mut salt).map_err(|_| Failure::internal("cannot generate a random salt"))?;
    Ok(salted(password, iterations, &salt))
}

fn salted(password: &str, iterations: NonZeroU32, salt: &[u8]) -> String {
    // Servers and clients both use the raw password if SASLprep fails.
    let prepared = Zeroizing::new(stringprep::saslprep(password).map_or_else(|_| password.to_owned(), Into::into));
    let mut salted = Zeroizing::new([0; SHA256_OUTPUT_LEN]);
    pbkdf2::derive(PBKDF2_HMAC_SHA256, iterations, salt, prepared.as_bytes(), &mut *salted);
    let key = hmac::Key::new(HMAC_SHA256, &*salted);
    let stored = digest::digest(&SHA256, hmac::sign(&key, b"Client Key").as_ref());
    let server = hmac::sign(&key, b"Server Key");
    let [salt, stored, server] = [salt, stored.as_ref(), server.as_ref()].map(|bytes| STANDARD.encode(bytes));
    format!("SCRAM-SHA-256${iterations}:{salt}${stored}:{server}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the protocol library's test vector, and one computed with Python's `hashlib` from the same salt.
    #[test]
    fn verifier_matches_test_vectors() {
        let salt: Vec<u8> = (1..=16).collect();
        for (iterations, expected) in [
            (
                ITERATIONS,
                "SCRAM-SHA-256$4096:AQIDBAUGBwgJCgsMDQ4PEA==$8rrDg00OqaiWXJ7p+sCgHEIaBSHY89ZJl3mfIsf32oY=:\
                 05L1f+yZbiN8O0AnO40Og85NNRhvzTS57naKRWCcsIA=",
            ),
            (
                20_000,
                "SCRAM-SHA-256$20000:AQIDBAUGBwgJCgsMDQ4PEA==$W4oy9Rfp0qik6CJwqBnew1nm4kreUohd9vBV1OC8Q5I=:\
                 BPq++HMkidgfayAPy7Yn21/0HJrehfGvK0+maAPtrtI=",
            ),
        ] {
            assert_eq!(salted("secret", NonZeroU32::new(iterations).unwrap(), &salt), expected);
        }
    }

    #[test]
    fn iteration_count_is_bounded() {
        assert!(verifier("secret", MAX_ITERATIONS + 1).is_err() && verifier("secret", 0).is_err());
        assert!(verifier("secret", 20_000).unwrap().starts_with("SCRAM-SHA-256$20000:"));
    }
}
