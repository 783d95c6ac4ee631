//! Data keys and value encryption. Each secret version has its own data key.

use std::fmt;

use types::{Plaintext, SecretArn, ValueKind, VersionId};

use crate::committing_aead::{self, DecryptionError, SALT_BYTES, SUITE};
use crate::context::value_aad;
use crate::memory::LockedKey;
use crate::random;

/// The plaintext data key of a secret version, generated or unwrapped by [`crate::KeyMaterial`].
pub struct DataKey(LockedKey);

impl DataKey {
    pub(crate) fn generate() -> Self {
        Self(random::key())
    }

    pub(crate) const fn from_secret(secret: LockedKey) -> Self {
        Self(secret)
    }

    pub(crate) const fn secret(&self) -> &LockedKey {
        &self.0
    }

    /// Encrypts the value of a secret version. The AAD is `suite | ARN | version id | kind`.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn encrypt_value(&self, arn: &SecretArn, version: &VersionId, kind: ValueKind, value: &Plaintext) -> Vec<u8> {
        self.encrypt_value_with(&random::bytes(), arn, version, kind, value)
    }

    pub(crate) fn encrypt_value_with(
        &self,
        salt: &[u8; SALT_BYTES],
        arn: &SecretArn,
        version: &VersionId,
        kind: ValueKind,
        value: &Plaintext,
    ) -> Vec<u8> {
        let aad = value_aad(SUITE, arn, version, kind_number(kind));
        committing_aead::seal_value(salt, &self.0, &aad, value.expose_secret())
    }

    /// Decrypts a value encrypted by [`Self::encrypt_value`]. The ARN, version and kind must match.
    pub fn decrypt_value(
        &self,
        arn: &SecretArn,
        version: &VersionId,
        kind: ValueKind,
        ciphertext: &[u8],
    ) -> Result<Plaintext, DecryptionError> {
        let aad = value_aad(SUITE, arn, version, kind_number(kind));
        let mut value = committing_aead::open_value(&self.0, &aad, ciphertext)?;
        Ok(Plaintext::new(std::mem::take(&mut *value)))
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DataKey")
    }
}

/// Returns the encoding of `kind` in AADs and fingerprints. Numbers must never be reused.
pub(crate) const fn kind_number(kind: ValueKind) -> u8 {
    match kind {
        ValueKind::String => 1,
        ValueKind::Binary => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::golden::{self, Golden};

    #[test]
    fn values_match_golden_file() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/value.txt"));
        let data_key = DataKey::from_secret(LockedKey::copy_from(golden.array("data-key")));
        let value = Plaintext::copy_from(golden.bytes("plaintext"));
        let arn = golden::arn();
        let version = golden::version();
        let salt = golden.array("salt");
        for (entry, kind) in [("string", ValueKind::String), ("binary", ValueKind::Binary)] {
            golden.check(entry, &data_key.encrypt_value_with(salt, &arn, &version, kind, &value));
            let decrypted = data_key.decrypt_value(&arn, &version, kind, golden.bytes(entry)).unwrap();
            assert_eq!(decrypted.expose_secret(), value.expose_secret());
        }
    }

    #[test]
    fn value_is_bound_to_arn_version_and_kind() {
        let data_key = DataKey::generate();
        let arn = golden::arn();
        let version = golden::version();
        let value = Plaintext::copy_from(b"value");
        let sealed = data_key.encrypt_value(&arn, &version, ValueKind::String, &value);
        assert!(data_key.decrypt_value(&arn, &version, ValueKind::String, &sealed).is_ok());
        assert!(data_key.decrypt_value(&arn, &version, ValueKind::Binary, &sealed).is_err());
        let other_arn = SecretArn::new(&golden::namespace(), &golden::name(), "zzzzzz");
        assert!(data_key.decrypt_value(&other_arn, &version, ValueKind::String, &sealed).is_err());
        let other_version = VersionId::parse(&"v".repeat(32)).unwrap();
        assert!(data_key.decrypt_value(&arn, &other_version, ValueKind::String, &sealed).is_err());
        assert!(DataKey::generate().decrypt_value(&arn, &version, ValueKind::String, &sealed).is_err());
    }

    #[test]
    fn values_of_all_sizes_round_trip() {
        let data_key = DataKey::generate();
        let arn = golden::arn();
        let version = golden::version();
        for bytes in [0, 1, 64, 65, types::limits::SECRET_VALUE_BYTES] {
            let value = Plaintext::new(vec![0x5a; bytes]);
            let sealed = data_key.encrypt_value(&arn, &version, ValueKind::Binary, &value);
            let decrypted = data_key.decrypt_value(&arn, &version, ValueKind::Binary, &sealed).unwrap();
            assert_eq!(decrypted.expose_secret(), value.expose_secret());
        }
    }

    #[test]
    fn debug_prints_no_key() {
        assert_eq!(format!("{:?}", DataKey::from_secret(LockedKey::copy_from(&[0xaa; 32]))), "DataKey");
    }
}
