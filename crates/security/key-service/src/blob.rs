//! KMS ciphertext blobs, which Encrypt and GenerateDataKey return and Decrypt accepts.
//!
//! A ciphertext blob uses the key blob format of the key-committing encryption mode. It is encrypted under a KMS key's
//! material, with the canonical encryption context as AAD. Its header identifies the key and the material version. The
//! wrapped data keys of secrets use the same format.

use types::{AccountId, KeyId, Plaintext};

use crate::committing_aead::{self, Cause, DecryptionError, KeyKind, SALT_BYTES, SealingKey};
use crate::context::EncryptionContext;
use crate::encoding::Reader;
use crate::key_material::KeyMaterial;
use crate::random;

/// Maximum size of a ciphertext blob, from the KMS API model.
pub const MAX_BYTES: usize = 6_144;
/// How much larger a blob is than its plaintext.
pub const OVERHEAD_BYTES: usize = committing_aead::KEY_BLOB_OVERHEAD;

/// The key identified by a ciphertext blob's header.
///
/// # Correctness
/// The header is unauthenticated and only serves to look up the key. It is verified by [`KeyMaterial::decrypt`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlobHeader {
    pub account: AccountId,
    pub key: KeyId,
    /// The version of the key material.
    pub material: u32,
}

impl BlobHeader {
    /// Parses the header of a blob.
    ///
    /// # Errors
    /// [`DecryptionError`] if the blob was not encrypted under key material or has an invalid length.
    pub fn parse(blob: &[u8]) -> Result<Self, DecryptionError> {
        const NOT_ONE: DecryptionError = DecryptionError(Cause::Format);
        if !(OVERHEAD_BYTES + 1..=MAX_BYTES).contains(&blob.len()) {
            return Err(NOT_ONE);
        }
        let by = SealingKey::parse(&mut Reader::new(blob)).ok_or(NOT_ONE)?;
        match by {
            SealingKey { kind: KeyKind::Material, account: Some(account), id, number: material @ 1.. } => {
                Ok(Self { account, key: KeyId(id), material })
            }
            _ => Err(NOT_ONE),
        }
    }
}

impl KeyMaterial {
    /// Encrypts `plaintext`. Decryption requires the same context.
    ///
    /// # Errors
    /// [`DecryptionError`] if `plaintext` is empty or longer than `MAX_BYTES - OVERHEAD_BYTES`.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn encrypt(&self, context: &EncryptionContext, plaintext: &Plaintext) -> Result<Vec<u8>, DecryptionError> {
        self.encrypt_with(&random::bytes(), context, plaintext)
    }

    fn encrypt_with(
        &self,
        salt: &[u8; SALT_BYTES],
        context: &EncryptionContext,
        plaintext: &Plaintext,
    ) -> Result<Vec<u8>, DecryptionError> {
        let plaintext = plaintext.expose_secret();
        if !(1..=MAX_BYTES - OVERHEAD_BYTES).contains(&plaintext.len()) {
            return Err(DecryptionError(Cause::Format));
        }
        Ok(committing_aead::seal_blob(salt, &self.name(), self.secret(), context.canonical(), plaintext))
    }

    /// Decrypts a blob encrypted by [`Self::encrypt`]. The error does not reveal whether the key, the context or the
    /// ciphertext was wrong.
    pub fn decrypt(&self, context: &EncryptionContext, blob: &[u8]) -> Result<Plaintext, DecryptionError> {
        if !(OVERHEAD_BYTES + 1..=MAX_BYTES).contains(&blob.len()) {
            return Err(DecryptionError(Cause::Format));
        }
        let mut opened = committing_aead::open_blob(&self.name(), self.secret(), context.canonical(), blob)?;
        Ok(Plaintext::new(std::mem::take(&mut *opened)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::golden::{self, Golden};

    const PREFIX_BYTES: usize = 37;

    fn material() -> KeyMaterial {
        KeyMaterial::generate(golden::account(), golden::KEY, 3)
    }

    fn context() -> EncryptionContext {
        EncryptionContext::new(&[("stage", "prod"), ("app", "orders")]).unwrap()
    }

    fn flipped(bytes: &[u8], bit: usize) -> Vec<u8> {
        let mut changed = bytes.to_vec();
        changed[bit / 8] ^= 1 << (bit % 8);
        changed
    }

    #[test]
    fn blob_matches_golden_file() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/ciphertext-blob.txt"));
        let material = KeyMaterial::from_bytes(golden::account(), golden::KEY, 3, golden.array("material"));
        let plaintext = Plaintext::copy_from(golden.bytes("plaintext"));
        golden.check("blob", &material.encrypt_with(golden.array("salt"), &context(), &plaintext).unwrap());
        let blob = golden.bytes("blob");
        let header = BlobHeader { account: golden::account(), key: golden::KEY, material: 3 };
        assert_eq!(BlobHeader::parse(blob), Ok(header));
        assert_eq!(material.decrypt(&context(), blob).unwrap().expose_secret(), plaintext.expose_secret());
    }

    /// A bit flip outside the ciphertext and tag is rejected before anything is decrypted.
    #[test]
    fn blob_or_context_bit_flip_is_rejected() {
        let material = material();
        let context = context();
        let blob = material.encrypt(&context, &Plaintext::copy_from(b"value")).unwrap();
        assert_eq!(blob.len(), OVERHEAD_BYTES + 5);
        for bit in 0..blob.len() * 8 {
            let rejected = material.decrypt(&context, &flipped(&blob, bit)).unwrap_err();
            let cause = match bit / 8 {
                0..PREFIX_BYTES => Cause::OtherKey,
                PREFIX_BYTES..101 => Cause::Commitment,
                _ => Cause::Tag,
            };
            assert_eq!(rejected, DecryptionError(cause), "bit {bit}");
        }
        for bit in 0..context.canonical().len() * 8 {
            let by = material.name();
            let changed = flipped(context.canonical(), bit);
            let rejected = committing_aead::open_blob(&by, material.secret(), &changed, &blob).unwrap_err();
            assert_eq!(rejected, DecryptionError(Cause::Commitment), "bit {bit} of the context");
        }
    }

    #[test]
    fn header_bit_flip_changes_parsed_key() {
        let blob = material().encrypt(&context(), &Plaintext::copy_from(b"value")).unwrap();
        let header = BlobHeader::parse(&blob).unwrap();
        for bit in 0..PREFIX_BYTES * 8 {
            assert_ne!(BlobHeader::parse(&flipped(&blob, bit)), Ok(header), "bit {bit}");
        }
    }

    #[test]
    fn blob_is_bound_to_key_material_and_context() {
        let material = material();
        let blob = material.encrypt(&context(), &Plaintext::copy_from(b"value")).unwrap();
        for other in [
            EncryptionContext::default(),
            EncryptionContext::new(&[("app", "orders")]).unwrap(),
            EncryptionContext::new(&[("app", "orders"), ("stage", "Prod")]).unwrap(),
            EncryptionContext::new(&[("app", "orders"), ("stage", "prod"), ("x", "")]).unwrap(),
        ] {
            assert_eq!(material.decrypt(&other, &blob).unwrap_err(), DecryptionError(Cause::Commitment));
        }
        let same_name = KeyMaterial::generate(golden::account(), golden::KEY, 3);
        assert_eq!(same_name.decrypt(&context(), &blob).unwrap_err(), DecryptionError(Cause::Commitment));
        for other in [
            KeyMaterial::generate(golden::account(), golden::KEY, 4),
            KeyMaterial::generate(golden::account(), KeyId([9; 16]), 3),
            KeyMaterial::generate(AccountId::from_number(43).unwrap(), golden::KEY, 3),
        ] {
            assert_eq!(other.decrypt(&context(), &blob).unwrap_err(), DecryptionError(Cause::OtherKey));
        }
    }

    #[test]
    fn lengths_are_bounded() {
        let material = material();
        let longest = MAX_BYTES - OVERHEAD_BYTES;
        assert!(longest >= 4_096);
        for length in [1, 2, 4_096, longest] {
            let blob = material.encrypt(&context(), &Plaintext::new(vec![7; length])).unwrap();
            assert_eq!(material.decrypt(&context(), &blob).unwrap().expose_secret(), vec![7; length]);
            assert!(BlobHeader::parse(&blob).is_ok());
        }
        for length in [0, longest + 1] {
            assert!(material.encrypt(&context(), &Plaintext::new(vec![7; length])).is_err());
        }
        let blob = material.encrypt(&context(), &Plaintext::new(vec![7; 1])).unwrap();
        for length in 0..blob.len() {
            assert_eq!(BlobHeader::parse(&blob[..length]), Err(DecryptionError(Cause::Format)), "{length} bytes");
            assert!(material.decrypt(&context(), &blob[..length]).is_err(), "{length} bytes");
        }
        let mut long = blob;
        long.resize(MAX_BYTES + 1, 0);
        assert_eq!(BlobHeader::parse(&long), Err(DecryptionError(Cause::Format)));
        assert!(material.decrypt(&context(), &long).is_err());
    }

    #[test]
    fn blobs_of_other_layers_are_rejected() {
        let material = material();
        let sealed = material.seal(&crate::Barrier::ephemeral(golden::CLUSTER));
        assert_eq!(BlobHeader::parse(&sealed), Err(DecryptionError(Cause::Format)));
        let (_, wrapped) = material.generate_data_key(&context());
        assert!(BlobHeader::parse(&wrapped).is_ok(), "a data key is a blob of key material");
    }

    proptest! {
        #[test]
        fn parser_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = BlobHeader::parse(&bytes);
        }

        #[test]
        fn forged_body_with_valid_header_is_rejected(tail in proptest::collection::vec(any::<u8>(), 81..200)) {
            let material = material();
            let blob = material.encrypt(&context(), &Plaintext::copy_from(b"value")).unwrap();
            let forged = [&blob[..PREFIX_BYTES], &tail].concat();
            prop_assert_eq!(BlobHeader::parse(&forged), BlobHeader::parse(&blob));
            prop_assert!(material.decrypt(&context(), &forged).is_err());
        }
    }
}
