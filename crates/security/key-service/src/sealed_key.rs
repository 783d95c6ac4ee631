//! The stored form of signing and HMAC keys: a key blob under a barrier key term, like [`crate::KeyMaterial`], but of
//! any length.
//!
//! The AAD is `"kms-private" | account 12 | key id 16 | spec name`. It differs from that of encryption keys and
//! includes the spec, so a key of one kind can never be opened as another.

use types::{AccountId, KeyId, KeySpec};
use zeroize::Zeroizing;

use crate::barrier::Barrier;
use crate::committing_aead::{self, Cause, DecryptionError, SALT_BYTES};
use crate::key_material::term_name;
use crate::random;

/// The account and ID to which a sealed signing or HMAC key is bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyIdentity {
    pub account: AccountId,
    pub key: KeyId,
}

impl KeyIdentity {
    /// Re-encrypts a sealed signing or HMAC key under the active term of `to`, without parsing it.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn reseal(
        self,
        spec: KeySpec,
        sealed: &[u8],
        from: &Barrier,
        to: &Barrier,
    ) -> Result<Vec<u8>, DecryptionError> {
        Ok(self.seal(spec, &self.open(spec, sealed, from)?, to))
    }

    pub(crate) fn seal(self, spec: KeySpec, secret: &[u8], barrier: &Barrier) -> Vec<u8> {
        self.seal_with(&random::bytes(), spec, secret, barrier)
    }

    fn seal_with(self, salt: &[u8; SALT_BYTES], spec: KeySpec, secret: &[u8], barrier: &Barrier) -> Vec<u8> {
        let term = barrier.active_key_sealing_term();
        committing_aead::seal_blob(salt, &term_name(barrier, term.number), &term.keys, &self.aad(spec), secret)
    }

    pub(crate) fn open(
        self,
        spec: KeySpec,
        sealed: &[u8],
        barrier: &Barrier,
    ) -> Result<Zeroizing<Vec<u8>>, DecryptionError> {
        let number = committing_aead::sealing_number(sealed)?;
        let term = barrier.term(number).ok_or(DecryptionError(Cause::OtherKey))?;
        committing_aead::open_blob(&term_name(barrier, number), &term.keys, &self.aad(spec), sealed)
    }

    fn aad(self, spec: KeySpec) -> Vec<u8> {
        let account = committing_aead::account_digits(self.account.number());
        [b"kms-private".as_slice(), &account, &self.key.0, spec.name().as_bytes()].concat()
    }
}

#[cfg(test)]
mod tests {
    use types::{ClusterId, HmacSpec, MessageType, SigningAlgorithm, SigningSpec};

    use super::*;
    use crate::golden::{self, Golden};
    use crate::{KeyMaterial, LockedKey, MacKey, SignedMessage, SigningKey};

    const HMAC: KeySpec = KeySpec::Hmac(HmacSpec::Sha256);

    #[test]
    fn sealed_keys_match_golden_file() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/sealed-key.txt"));
        let barrier = Barrier::from_first_term(golden::CLUSTER, 7, &LockedKey::copy_from(golden.array("term")));
        let identity = golden::identity();
        let salt = golden.array("salt");
        golden.check("sealed-hmac", &identity.seal_with(salt, HMAC, golden.bytes("hmac"), &barrier));
        let key = MacKey::open(&barrier, identity, HmacSpec::Sha256, golden.bytes("sealed-hmac")).unwrap();
        golden.check("mac", key.mac(b"r").expose_secret());

        let spec = SigningSpec::Ed25519;
        let sealed = identity.seal_with(salt, KeySpec::Signing(spec), golden.bytes("ed25519"), &barrier);
        golden.check("sealed-ed25519", &sealed);
        let key = SigningKey::open(&barrier, identity, spec, &sealed).unwrap();
        let message = SignedMessage { algorithm: SigningAlgorithm::Ed25519, kind: MessageType::Raw, bytes: b"r" };
        golden.check("signature", &key.sign(message).unwrap());
        golden.check("public-key", &key.public_key().unwrap());
    }

    #[test]
    fn key_is_bound_to_account_id_and_spec() {
        let barrier = Barrier::ephemeral(golden::CLUSTER);
        let identity = golden::identity();
        let sealed = identity.seal(HMAC, &[7; 32], &barrier);
        assert_eq!(*identity.open(HMAC, &sealed, &barrier).unwrap(), [7; 32]);
        for (identity, spec) in [
            (KeyIdentity { account: AccountId::from_number(43).unwrap(), ..identity }, HMAC),
            (KeyIdentity { key: KeyId([0; 16]), ..identity }, HMAC),
            (identity, KeySpec::Hmac(HmacSpec::Sha512)),
        ] {
            assert_eq!(identity.open(spec, &sealed, &barrier).unwrap_err(), DecryptionError(Cause::Commitment));
        }
    }

    /// Both are 32 bytes long.
    #[test]
    fn hmac_key_and_encryption_key_are_not_interchangeable() {
        let barrier = Barrier::ephemeral(golden::CLUSTER);
        let identity = golden::identity();
        let KeyIdentity { account, key } = identity;
        let hmac = MacKey::generate(HmacSpec::Sha256).seal(&barrier, identity);
        assert!(KeyMaterial::open(&barrier, account, key, 1, &hmac).is_err());
        let material = KeyMaterial::generate(account, key, 1).seal(&barrier);
        assert!(MacKey::open(&barrier, identity, HmacSpec::Sha256, &material).is_err());
    }

    #[test]
    fn resealed_key_opens_only_under_the_new_barrier() {
        let [from, to] = [1, 2].map(|byte| Barrier::ephemeral(ClusterId([byte; 16])));
        let identity = golden::identity();
        let resealed = identity.reseal(HMAC, &identity.seal(HMAC, &[7; 32], &from), &from, &to).unwrap();
        assert_eq!(*identity.open(HMAC, &resealed, &to).unwrap(), [7; 32]);
        assert!(identity.open(HMAC, &resealed, &from).is_err());
    }
}
