//! Key material: one version of a customer key. It wraps data keys and never leaves the node in plaintext.

use std::fmt;

use types::{AccountId, KeyId};

use crate::barrier::Barrier;
use crate::committing_aead::{self, Cause, DecryptionError, KeyKind, SALT_BYTES, SealingKey};
use crate::context::EncryptionContext;
use crate::data_key::DataKey;
use crate::memory::LockedKey;
use crate::random;

/// One version of a customer key, in plaintext. Rotation adds a version with the next number and keeps the old ones.
pub struct KeyMaterial {
    account: AccountId,
    key: KeyId,
    number: u32,
    secret: LockedKey,
}

impl KeyMaterial {
    /// Generates version `number` of a key. Versions start at 1.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn generate(account: AccountId, key: KeyId, number: u32) -> Self {
        Self { account, key, number, secret: random::key() }
    }

    #[cfg(test)]
    pub(crate) fn from_bytes(account: AccountId, key: KeyId, number: u32, secret: &[u8; 32]) -> Self {
        Self { account, key, number, secret: LockedKey::copy_from(secret) }
    }

    pub const fn account(&self) -> AccountId {
        self.account
    }

    pub const fn key(&self) -> KeyId {
        self.key
    }

    /// Returns the version of this material.
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// Encrypts the material under the active barrier key term, for the replicated state.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn seal(&self, barrier: &Barrier) -> Vec<u8> {
        self.seal_with(&random::bytes(), barrier)
    }

    pub(crate) fn seal_with(&self, salt: &[u8; SALT_BYTES], barrier: &Barrier) -> Vec<u8> {
        let term = barrier.active_key_sealing_term();
        let aad = material_aad(self.account, self.key, self.number);
        committing_aead::wrap_key(salt, &term_name(barrier, term.number), &term.keys, &aad, &self.secret)
    }

    /// Decrypts material that was sealed in this cluster for the same account, key and version. Fails if the barrier
    /// does not hold the term that the material was sealed under.
    pub fn open(
        barrier: &Barrier,
        account: AccountId,
        key: KeyId,
        number: u32,
        sealed: &[u8],
    ) -> Result<Self, DecryptionError> {
        let term = committing_aead::sealing_number(sealed)?;
        let sealing = barrier.term(term).ok_or(DecryptionError(Cause::OtherKey))?;
        let aad = material_aad(account, key, number);
        let secret = committing_aead::unwrap_key(&term_name(barrier, term), &sealing.keys, &aad, sealed)?;
        Ok(Self { account, key, number, secret })
    }

    /// Returns the barrier key term in the header of sealed material, without authenticating it.
    pub fn sealing_term(sealed: &[u8]) -> Option<u32> {
        committing_aead::sealing_number(sealed).ok()
    }

    /// Generates a data key and returns it with its wrapped form. Unwrapping requires the same context.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn generate_data_key(&self, context: &EncryptionContext) -> (DataKey, Vec<u8>) {
        let data_key = DataKey::generate();
        let wrapped = self.wrap_data_key(&data_key, context);
        (data_key, wrapped)
    }

    /// Wraps a data key under this material. Used for new data keys and when a secret moves to a different KMS key.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn wrap_data_key(&self, data_key: &DataKey, context: &EncryptionContext) -> Vec<u8> {
        self.wrap_data_key_with(&random::bytes(), data_key, context)
    }

    pub(crate) fn wrap_data_key_with(
        &self,
        salt: &[u8; SALT_BYTES],
        data_key: &DataKey,
        context: &EncryptionContext,
    ) -> Vec<u8> {
        committing_aead::wrap_key(salt, &self.name(), &self.secret, context.canonical(), data_key.secret())
    }

    /// Unwraps a data key that this material wrapped with the same context. The error does not reveal whether the key,
    /// the context or the ciphertext was wrong.
    pub fn unwrap_data_key(&self, wrapped: &[u8], context: &EncryptionContext) -> Result<DataKey, DecryptionError> {
        committing_aead::unwrap_key(&self.name(), &self.secret, context.canonical(), wrapped).map(DataKey::from_secret)
    }

    pub(crate) const fn secret(&self) -> &LockedKey {
        &self.secret
    }

    pub(crate) const fn name(&self) -> SealingKey {
        SealingKey { kind: KeyKind::Material, account: Some(self.account), id: self.key.0, number: self.number }
    }
}

impl fmt::Debug for KeyMaterial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyMaterial({} number {} of {})", self.key, self.number, self.account)
    }
}

pub(crate) fn term_name(barrier: &Barrier, term: u32) -> SealingKey {
    SealingKey { kind: KeyKind::Term, account: None, id: barrier.cluster().0, number: term }
}

/// `"kms-material" | account 12 | key id 16 | number u32`.
fn material_aad(account: AccountId, key: KeyId, number: u32) -> Vec<u8> {
    let account = committing_aead::account_digits(account.number());
    [b"kms-material".as_slice(), &account, &key.0, &number.to_le_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;
    use crate::context::secret_context;
    use crate::golden::{self, Golden};

    fn material() -> KeyMaterial {
        KeyMaterial::generate(golden::account(), golden::KEY, 3)
    }

    fn golden_context() -> EncryptionContext {
        secret_context(&golden::arn(), &golden::version())
    }

    #[test]
    fn sealed_material_matches_golden_file() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/key-material.txt"));
        let term = LockedKey::copy_from(golden.array("term"));
        let barrier = Barrier::from_first_term(golden::CLUSTER, 7, &term);
        let material = KeyMaterial::from_bytes(golden::account(), golden::KEY, 3, golden.array("material"));
        golden.check("sealed", &material.seal_with(golden.array("salt"), &barrier));
        let opened = KeyMaterial::open(&barrier, golden::account(), golden::KEY, 3, golden.bytes("sealed")).unwrap();
        assert!(opened.secret.ct_eq(&material.secret));
    }

    #[test]
    fn wrapped_data_key_matches_golden_file() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/data-key.txt"));
        let material = KeyMaterial::from_bytes(golden::account(), golden::KEY, 3, golden.array("material"));
        let data_key = DataKey::from_secret(LockedKey::copy_from(golden.array("data-key")));
        let context = golden_context();
        golden.check("wrapped", &material.wrap_data_key_with(golden.array("salt"), &data_key, &context));
        let unwrapped = material.unwrap_data_key(golden.bytes("wrapped"), &context).unwrap();
        assert!(unwrapped.secret().ct_eq(data_key.secret()));
    }

    #[test]
    fn material_is_bound_to_account_key_and_version() {
        let barrier = Barrier::ephemeral(golden::CLUSTER);
        let sealed = material().seal(&barrier);
        let account = golden::account();
        let key = golden::KEY;
        let open = |account, key, number| KeyMaterial::open(&barrier, account, key, number, &sealed).map(drop);
        assert_eq!(open(account, key, 3), Ok(()));
        assert_eq!(open(account, key, 4), Err(DecryptionError(Cause::Commitment)));
        assert_eq!(open(account, KeyId([0; 16]), 3), Err(DecryptionError(Cause::Commitment)));
        let other_account = AccountId::from_number(43).unwrap();
        assert_eq!(open(other_account, key, 3), Err(DecryptionError(Cause::Commitment)));
    }

    #[test]
    fn material_is_bound_to_cluster_and_term() {
        let term = LockedKey::copy_from(&[1; 32]);
        let barrier = Barrier::from_first_term(ClusterId([1; 16]), 1, &term);
        let sealed = material().seal(&barrier);
        for other in [
            Barrier::from_first_term(ClusterId([2; 16]), 1, &term),
            Barrier::from_first_term(ClusterId([1; 16]), 2, &term),
        ] {
            let rejected = KeyMaterial::open(&other, golden::account(), golden::KEY, 3, &sealed).unwrap_err();
            assert_eq!(rejected, DecryptionError(Cause::OtherKey), "{other:?}");
        }
        assert_eq!(KeyMaterial::open(&barrier, golden::account(), golden::KEY, 3, b"KS").unwrap_err().0, Cause::Format);
    }

    #[test]
    fn data_key_is_bound_to_context_and_material() {
        let material = material();
        let (data_key, wrapped) = material.generate_data_key(&golden_context());
        let unwrapped = material.unwrap_data_key(&wrapped, &golden_context()).unwrap();
        assert!(unwrapped.secret().ct_eq(data_key.secret()));

        let version = types::VersionId::parse(&"v".repeat(32)).unwrap();
        for other in [secret_context(&golden::arn(), &version), EncryptionContext::default()] {
            assert_eq!(material.unwrap_data_key(&wrapped, &other).unwrap_err(), DecryptionError(Cause::Commitment));
        }
        let same_name = KeyMaterial::generate(golden::account(), golden::KEY, 3);
        assert_eq!(
            same_name.unwrap_data_key(&wrapped, &golden_context()).unwrap_err(),
            DecryptionError(Cause::Commitment)
        );
        let next = KeyMaterial::generate(golden::account(), golden::KEY, 4);
        assert_eq!(next.unwrap_data_key(&wrapped, &golden_context()).unwrap_err(), DecryptionError(Cause::OtherKey));
    }

    #[test]
    fn rewrapping_preserves_data_key() {
        let old = material();
        let new = KeyMaterial::generate(golden::account(), KeyId([9; 16]), 1);
        let (data_key, wrapped) = old.generate_data_key(&golden_context());
        let rewrapped =
            new.wrap_data_key(&old.unwrap_data_key(&wrapped, &golden_context()).unwrap(), &golden_context());
        let unwrapped = new.unwrap_data_key(&rewrapped, &golden_context()).unwrap();
        assert!(unwrapped.secret().ct_eq(data_key.secret()));
    }

    #[test]
    fn debug_prints_no_key() {
        let printed = format!("{:?}", KeyMaterial::from_bytes(golden::account(), KeyId([0; 16]), 3, &[0xaa; 32]));
        assert_eq!(printed, "KeyMaterial(00000000-0000-0000-0000-000000000000 number 3 of 000000000042)");
    }
}
