//! Suite 0x01, `XC20P-HKDF-SHA256-COMMIT`: the key-committing encryption mode for all wrapped keys and secret values.
//!
//! ```text
//! salt = random[32]
//! prk  = HKDF-Extract(SHA-256, salt, key)
//! info = "sm/keyservice/v1" | suite u8 | length of aad u64 | SHA-256(aad)
//! encryption key 32 | nonce 24 | commitment 32 = HKDF-Expand(prk, info)
//! ct | tag = XChaCha20-Poly1305(encryption key, nonce, aad = all bytes before ct, plaintext)
//!
//! key blob   = "KS" | version u8 = 1 | suite u8 | key kind u8 | account 12 | key 16 | number u32
//!              | salt 32 | commitment 32 | ct | tag 16
//! value blob = version u8 = 1 | suite u8 | salt 32 | commitment 32 | ct | tag 16
//! ```
//!
//! A key blob's header identifies the wrapping key. A value blob's does not, because each value has its own data key,
//! which is stored next to it.
//!
//! The commitment is needed because, for any two Poly1305 keys, one can compute a ciphertext and tag that are valid
//! under both ("invisible salamanders"). It is compared in constant time before the ciphertext is processed. Each
//! encryption key is used once, so the nonce can come from the same derivation.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hkdf::{HKDF_SHA256, KeyType, Salt};
use subtle::ConstantTimeEq;
use types::AccountId;
use zeroize::Zeroizing;

use crate::encoding::Reader;
use crate::memory::LockedKey;
use crate::xchacha::{self, NONCE_BYTES, TAG_BYTES};

const MAGIC: &[u8; 2] = b"KS";
const VERSION: u8 = 1;
pub(crate) const SUITE: u8 = 0x01;
const LABEL: &[u8] = b"sm/keyservice/v1";
pub(crate) const SALT_BYTES: usize = 32;
const COMMITMENT_BYTES: usize = 32;
const DERIVED_BYTES: usize = 32 + NONCE_BYTES + COMMITMENT_BYTES;
const KEY_PREFIX_BYTES: usize = 2 + 1 + 1 + 1 + 12 + 16 + 4;
/// How much larger a key blob is than its plaintext.
pub(crate) const KEY_BLOB_OVERHEAD: usize = KEY_PREFIX_BYTES + SALT_BYTES + COMMITMENT_BYTES + TAG_BYTES;
const VALUE_PREFIX: &[u8; 2] = &[VERSION, SUITE];

/// A ciphertext was rejected.
///
/// API callers get no further detail. The cause is for operators and tests, and appears only in `Debug` output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid ciphertext")]
pub struct DecryptionError(pub(crate) Cause);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Wrong format, version or suite.
    Format,
    /// Encrypted under a different or unavailable key.
    OtherKey,
    /// Wrong key, salt or AAD.
    Commitment,
    /// The key is correct, but the blob was modified.
    Tag,
}

/// The kind of key that encrypted a key blob. The discriminants must never be reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum KeyKind {
    /// A root-key provider's key, which wraps the root key.
    Provider = 1,
    /// The root key, which wraps barrier key terms.
    Root = 2,
    /// A barrier key term, which wraps key material.
    Term = 3,
    /// Key material, which wraps data keys.
    Material = 4,
}

/// Identifies the key that encrypted a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SealingKey {
    pub(crate) kind: KeyKind,
    /// `None`, encoded as zeros, for keys that belong to no account.
    pub(crate) account: Option<AccountId>,
    /// The key's UUID. This is the cluster ID for the root key and barrier key terms, and zero for a key that has no
    /// ID.
    pub(crate) id: [u8; 16],
    /// The material version, the barrier key term number, or 0.
    pub(crate) number: u32,
}

impl SealingKey {
    fn prefix(&self) -> [u8; KEY_PREFIX_BYTES] {
        let mut out = [0; KEY_PREFIX_BYTES];
        out[..2].copy_from_slice(MAGIC);
        out[2] = VERSION;
        out[3] = SUITE;
        out[4] = self.kind as u8;
        out[5..17].copy_from_slice(&account_digits(self.account.map_or(0, AccountId::number)));
        out[17..33].copy_from_slice(&self.id);
        out[33..].copy_from_slice(&self.number.to_le_bytes());
        out
    }

    /// Parses the key identifier at the start of a key blob, without authenticating it.
    pub(crate) fn parse(reader: &mut Reader<'_>) -> Option<Self> {
        if reader.array::<2>()? != MAGIC || reader.array::<2>()? != &[VERSION, SUITE] {
            return None;
        }
        let kind = match reader.u8()? {
            1 => KeyKind::Provider,
            2 => KeyKind::Root,
            3 => KeyKind::Term,
            4 => KeyKind::Material,
            _ => return None,
        };
        let account: AccountId = std::str::from_utf8(reader.array::<12>()?).ok()?.parse().ok()?;
        let id = *reader.array()?;
        let number = reader.u32()?;
        Some(Self { kind, account: (kind == KeyKind::Material).then_some(account), id, number })
    }
}

/// Formats an account ID as 12 ASCII digits.
pub(crate) fn account_digits(mut number: u64) -> [u8; 12] {
    let mut digits = [b'0'; 12];
    for digit in digits.iter_mut().rev() {
        *digit = b"0123456789"[(number % 10) as usize];
        number /= 10;
    }
    digits
}

/// Returns the `number` field of a key blob's header, without authenticating it.
pub(crate) fn sealing_number(blob: &[u8]) -> Result<u32, DecryptionError> {
    let mut reader = Reader::new(blob);
    reader.take(KEY_PREFIX_BYTES - 4).ok_or(DecryptionError(Cause::Format))?;
    reader.u32().ok_or(DecryptionError(Cause::Format))
}

/// Wraps a 32-byte key under `key`. `by` identifies `key` in the header.
pub(crate) fn wrap_key(
    salt: &[u8; SALT_BYTES],
    by: &SealingKey,
    key: &LockedKey,
    aad: &[u8],
    wrapped: &LockedKey,
) -> Vec<u8> {
    seal(salt, &by.prefix(), key, aad, wrapped.expose_secret())
}

/// Unwraps a key wrapped by [`wrap_key`]. The header must match `by`.
pub(crate) fn unwrap_key(
    by: &SealingKey,
    key: &LockedKey,
    aad: &[u8],
    blob: &[u8],
) -> Result<LockedKey, DecryptionError> {
    let parts = split(&by.prefix(), blob)?;
    if parts.ciphertext.len() != 32 {
        return Err(DecryptionError(Cause::Format));
    }
    LockedKey::try_init_with(|out| open_into(&parts, key, aad, out))
}

/// Encrypts a short plaintext under a long-lived key. `by` identifies `key` in the header.
pub(crate) fn seal_blob(
    salt: &[u8; SALT_BYTES],
    by: &SealingKey,
    key: &LockedKey,
    aad: &[u8],
    plaintext: &[u8],
) -> Vec<u8> {
    seal(salt, &by.prefix(), key, aad, plaintext)
}

/// Decrypts a blob encrypted by [`seal_blob`]. The header must match `by`.
pub(crate) fn open_blob(
    by: &SealingKey,
    key: &LockedKey,
    aad: &[u8],
    blob: &[u8],
) -> Result<Zeroizing<Vec<u8>>, DecryptionError> {
    let parts = split(&by.prefix(), blob)?;
    let mut plaintext = Zeroizing::new(vec![0; parts.ciphertext.len()]);
    open_into(&parts, key, aad, &mut plaintext)?;
    Ok(plaintext)
}

/// Encrypts a secret value under its data key.
pub(crate) fn seal_value(salt: &[u8; SALT_BYTES], key: &LockedKey, aad: &[u8], value: &[u8]) -> Vec<u8> {
    seal(salt, VALUE_PREFIX, key, aad, value)
}

/// Decrypts a blob encrypted by [`seal_value`].
pub(crate) fn open_value(key: &LockedKey, aad: &[u8], blob: &[u8]) -> Result<Zeroizing<Vec<u8>>, DecryptionError> {
    let parts = split(VALUE_PREFIX, blob)?;
    let mut value = Zeroizing::new(vec![0; parts.ciphertext.len()]);
    open_into(&parts, key, aad, &mut value)?;
    Ok(value)
}

fn seal(salt: &[u8; SALT_BYTES], prefix: &[u8], key: &LockedKey, aad: &[u8], plaintext: &[u8]) -> Vec<u8> {
    let derived = Derived::new(key, salt, aad);
    let header_bytes = prefix.len() + SALT_BYTES + COMMITMENT_BYTES;
    let mut blob = Vec::with_capacity(header_bytes + plaintext.len() + TAG_BYTES);
    blob.extend_from_slice(prefix);
    blob.extend_from_slice(salt);
    blob.extend_from_slice(derived.commitment());
    blob.resize(header_bytes + plaintext.len(), 0);
    let (header, ciphertext) = blob.split_at_mut(header_bytes);
    let tag = xchacha::encrypt(derived.key(), derived.nonce(), header, plaintext, ciphertext);
    blob.extend_from_slice(&tag);
    blob
}

/// The fields of a blob whose prefix has been checked.
struct Parts<'a> {
    header: &'a [u8],
    salt: &'a [u8; SALT_BYTES],
    commitment: &'a [u8; COMMITMENT_BYTES],
    ciphertext: &'a [u8],
    tag: &'a [u8; TAG_BYTES],
}

fn split<'a>(prefix: &[u8], blob: &'a [u8]) -> Result<Parts<'a>, DecryptionError> {
    let mut reader = Reader::new(blob);
    let found = reader.take(prefix.len()).ok_or(DecryptionError(Cause::Format))?;
    if found != prefix {
        return Err(DecryptionError(Cause::OtherKey));
    }
    let (Some(salt), Some(commitment)) = (reader.array(), reader.array()) else {
        return Err(DecryptionError(Cause::Format));
    };
    let (ciphertext, tag) = reader.rest().split_last_chunk().ok_or(DecryptionError(Cause::Format))?;
    let header = &blob[..prefix.len() + SALT_BYTES + COMMITMENT_BYTES];
    Ok(Parts { header, salt, commitment, ciphertext, tag })
}

fn open_into(parts: &Parts<'_>, key: &LockedKey, aad: &[u8], out: &mut [u8]) -> Result<(), DecryptionError> {
    let derived = Derived::new(key, parts.salt, aad);
    if !bool::from(derived.commitment().ct_eq(parts.commitment)) {
        return Err(DecryptionError(Cause::Commitment));
    }
    xchacha::decrypt(derived.key(), derived.nonce(), parts.header, parts.ciphertext, parts.tag, out)
        .map_err(|_| DecryptionError(Cause::Tag))
}

/// `encryption key 32 | nonce 24 | commitment 32`.
struct Derived(Zeroizing<[u8; DERIVED_BYTES]>);

struct DerivedLength;

impl KeyType for DerivedLength {
    fn len(&self) -> usize {
        DERIVED_BYTES
    }
}

impl Derived {
    /// Uses aws-lc, because this is the largest cost of a read on a CPU without SHA instructions.
    fn new(key: &LockedKey, salt: &[u8; SALT_BYTES], aad: &[u8]) -> Self {
        let aad_length = (aad.len() as u64).to_le_bytes();
        let aad_hash = digest(&SHA256, aad);
        let extracted = Salt::new(HKDF_SHA256, salt).extract(key.expose_secret());
        let mut derived = Self(Zeroizing::new([0; DERIVED_BYTES]));
        extracted
            .expand(&[LABEL, &[SUITE], &aad_length, aad_hash.as_ref()], DerivedLength)
            .and_then(|output| output.fill(derived.0.as_mut_slice()))
            .expect("88 bytes is a valid HKDF output length");
        derived
    }

    fn key(&self) -> &[u8; 32] {
        self.part(0)
    }

    fn nonce(&self) -> &[u8; NONCE_BYTES] {
        self.part(32)
    }

    fn commitment(&self) -> &[u8; COMMITMENT_BYTES] {
        self.part(32 + NONCE_BYTES)
    }

    fn part<const N: usize>(&self, from: usize) -> &[u8; N] {
        self.0[from..].first_chunk().expect("the offset is within the derived bytes")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::poly1305_collision::colliding_ciphertext;

    const BY: SealingKey = SealingKey { kind: KeyKind::Material, account: None, id: *b"0123456789abcdef", number: 3 };
    const SALT: [u8; SALT_BYTES] = [7; SALT_BYTES];

    fn key(byte: u8) -> LockedKey {
        LockedKey::copy_from(&[byte; 32])
    }

    fn flipped(bytes: &[u8], bit: usize) -> Vec<u8> {
        let mut changed = bytes.to_vec();
        changed[bit / 8] ^= 1 << (bit % 8);
        changed
    }

    #[test]
    fn key_blob_bit_flip_is_rejected() {
        let key = key(1);
        let aad = b"aad of the key";
        let blob = wrap_key(&SALT, &BY, &key, aad, &LockedKey::copy_from(&[9; 32]));
        assert_eq!(unwrap_key(&BY, &key, aad, &blob).unwrap().expose_secret(), &[9; 32]);
        for bit in 0..blob.len() * 8 {
            assert!(unwrap_key(&BY, &key, aad, &flipped(&blob, bit)).is_err(), "bit {bit} of the blob");
        }
        for bit in 0..aad.len() * 8 {
            let rejected = unwrap_key(&BY, &key, &flipped(aad, bit), &blob).unwrap_err();
            assert_eq!(rejected, DecryptionError(Cause::Commitment), "bit {bit} of the aad");
        }
    }

    #[test]
    fn value_bit_flip_is_rejected() {
        let key = key(1);
        let aad = b"aad of the value";
        let blob = seal_value(&SALT, &key, aad, b"value");
        assert_eq!(open_value(&key, aad, &blob).unwrap().as_slice(), b"value");
        for bit in 0..blob.len() * 8 {
            assert!(open_value(&key, aad, &flipped(&blob, bit)).is_err(), "bit {bit} of the blob");
        }
        for bit in 0..aad.len() * 8 {
            assert!(open_value(&key, &flipped(aad, bit), &blob).is_err(), "bit {bit} of the aad");
        }
    }

    #[test]
    fn commitment_is_checked_before_tag() {
        let blob = seal_value(&SALT, &key(1), b"aad", b"value");
        let opened = |key: &LockedKey, aad: &[u8], blob: &[u8]| open_value(key, aad, blob).map(drop);
        assert_eq!(opened(&key(2), b"aad", &blob), Err(DecryptionError(Cause::Commitment)));
        assert_eq!(opened(&key(1), b"aae", &blob), Err(DecryptionError(Cause::Commitment)));
        let salt_bit = VALUE_PREFIX.len() * 8;
        assert_eq!(opened(&key(1), b"aad", &flipped(&blob, salt_bit)), Err(DecryptionError(Cause::Commitment)));
        let last_bit = blob.len() * 8 - 1;
        assert_eq!(opened(&key(1), b"aad", &flipped(&blob, last_bit)), Err(DecryptionError(Cause::Tag)));
    }

    #[test]
    fn truncated_blobs_are_rejected() {
        let key = key(1);
        let blob = seal_value(&SALT, &key, b"", b"value");
        let wrapped = wrap_key(&SALT, &BY, &key, b"", &key);
        for length in 0..blob.len() {
            assert!(open_value(&key, b"", &blob[..length]).is_err(), "{length} bytes of a value");
        }
        for length in 0..wrapped.len() {
            assert!(unwrap_key(&BY, &key, b"", &wrapped[..length]).is_err(), "{length} bytes of a key");
        }
    }

    #[test]
    fn header_must_match_wrapping_key() {
        let key = key(1);
        let blob = wrap_key(&SALT, &BY, &key, b"", &key);
        let account = AccountId::from_number(1);
        for other in [
            SealingKey { kind: KeyKind::Term, ..BY },
            SealingKey { account, ..BY },
            SealingKey { id: *b"0123456789abcdeF", ..BY },
            SealingKey { number: 4, ..BY },
        ] {
            let rejected = unwrap_key(&other, &key, b"", &blob).unwrap_err();
            assert_eq!(rejected, DecryptionError(Cause::OtherKey), "{other:?}");
        }
    }

    #[test]
    fn encryption_is_randomized() {
        let key = key(1);
        let one = seal_value(&crate::random::bytes(), &key, b"", b"value");
        let other = seal_value(&crate::random::bytes(), &key, b"", b"value");
        assert_ne!(one[VALUE_PREFIX.len()..][..64], other[VALUE_PREFIX.len()..][..64]);
        assert_ne!(one[VALUE_PREFIX.len() + 64..], other[VALUE_PREFIX.len() + 64..]);
    }

    #[test]
    fn commitment_rejects_key_collision() {
        let mine = key(1);
        let theirs = key(2);
        let derived = Derived::new(&mine, &SALT, b"aad");
        let other = Derived::new(&theirs, &SALT, b"aad");
        let mut blob = [VALUE_PREFIX.as_slice(), &SALT, derived.commitment()].concat();
        let (ciphertext, tag) =
            colliding_ciphertext(&blob, (derived.key(), derived.nonce()), (other.key(), other.nonce()));

        let mut out = [0; 32];
        xchacha::decrypt(derived.key(), derived.nonce(), &blob, &ciphertext, &tag, &mut out).unwrap();
        xchacha::decrypt(other.key(), other.nonce(), &blob, &ciphertext, &tag, &mut out).unwrap();

        blob.extend_from_slice(&ciphertext);
        blob.extend_from_slice(&tag);
        open_value(&mine, b"aad", &blob).unwrap();
        assert_eq!(open_value(&theirs, b"aad", &blob).unwrap_err(), DecryptionError(Cause::Commitment));
    }

    #[test]
    fn account_digits_match_account_id() {
        for text in ["000000000000", "000000000042", "999999999999"] {
            let account: AccountId = text.parse().unwrap();
            assert_eq!(account_digits(account.number()), *text.as_bytes());
        }
    }
}
