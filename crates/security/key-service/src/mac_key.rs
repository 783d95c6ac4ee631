//! HMAC keys.

use std::fmt;

use aws_lc_rs::hmac;
use types::{HmacSpec, KeySpec, Plaintext};
use zeroize::Zeroizing;

use crate::barrier::Barrier;
use crate::committing_aead::DecryptionError;
use crate::random;
use crate::sealed_key::KeyIdentity;

/// An HMAC key, in plaintext. It is as long as its digests, and is zeroized on drop.
pub struct MacKey {
    spec: HmacSpec,
    secret: Zeroizing<Vec<u8>>,
}

impl MacKey {
    /// # Panics
    /// If the OS random number generator fails.
    pub fn generate(spec: HmacSpec) -> Self {
        let mut secret = Zeroizing::new(vec![0; algorithm(spec).tag_len()]);
        random::fill(&mut secret);
        Self { spec, secret }
    }

    /// Encrypts the key under the active barrier key term, for the replicated state.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn seal(&self, barrier: &Barrier, identity: KeyIdentity) -> Vec<u8> {
        identity.seal(KeySpec::Hmac(self.spec), &self.secret, barrier)
    }

    /// Decrypts a key that was sealed in this cluster with the same identity and spec.
    pub fn open(
        barrier: &Barrier,
        identity: KeyIdentity,
        spec: HmacSpec,
        sealed: &[u8],
    ) -> Result<Self, DecryptionError> {
        Ok(Self { spec, secret: identity.open(KeySpec::Hmac(spec), sealed, barrier)? })
    }

    pub fn mac(&self, message: &[u8]) -> Plaintext {
        Plaintext::copy_from(hmac::sign(&self.key(), message).as_ref())
    }

    /// Compares in constant time. A truncated MAC does not match.
    pub fn verify(&self, message: &[u8], mac: &[u8]) -> bool {
        hmac::verify(&self.key(), message, mac).is_ok()
    }

    fn key(&self) -> hmac::Key {
        hmac::Key::new(algorithm(self.spec), &self.secret)
    }
}

impl fmt::Debug for MacKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MacKey({})", self.spec)
    }
}

const fn algorithm(spec: HmacSpec) -> hmac::Algorithm {
    match spec {
        HmacSpec::Sha224 => hmac::HMAC_SHA224,
        HmacSpec::Sha256 => hmac::HMAC_SHA256,
        HmacSpec::Sha384 => hmac::HMAC_SHA384,
        HmacSpec::Sha512 => hmac::HMAC_SHA512,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::golden::Golden;

    #[test]
    fn macs_match_rfc_4231() {
        let vectors = Golden::parse(include_str!("../../../../tests/golden/key-service/rfc-4231.txt"));
        for case in [1, 2, 3, 4, 6, 7] {
            let field = |name: &str| vectors.bytes(&format!("{case}-{name}"));
            for &spec in HmacSpec::ALL {
                let key = MacKey { spec, secret: Zeroizing::new(field("key").to_vec()) };
                let message = field("data");
                let mac = field(spec.name());
                assert_eq!(key.mac(message).expose_secret(), mac, "case {case}, {spec}");
                assert!(key.verify(message, mac));
                assert!(!key.verify(&message[1..], mac) && !key.verify(message, &mac[..16]));
            }
        }
    }

    #[test]
    fn generated_keys_are_random_and_of_the_specified_size() {
        for (&spec, bits) in HmacSpec::ALL.iter().zip([224, 256, 384, 512]) {
            let one = MacKey::generate(spec);
            let other = MacKey::generate(spec);
            assert_eq!(one.secret.len() * 8, bits);
            assert_ne!(one.secret, other.secret);
            assert_eq!(format!("{one:?}"), format!("MacKey(HMAC_{bits})"));
        }
    }
}
