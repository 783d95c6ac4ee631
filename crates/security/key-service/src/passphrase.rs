//! The passphrase provider, which derives its key with Argon2id.
//!
//! ```text
//! wrap = version u8 = 1 | memory KiB u32 | passes u32 | lanes u32 | salt 16 | key blob
//! ```
//!
//! The key blob is the root key, encrypted under the derived key in the key-committing mode. Its AAD is the caller's
//! AAD followed by the fields that precede the blob. Key commitment prevents a partitioning oracle attack, in which a
//! ciphertext crafted to decrypt under many passphrases reveals which one is correct.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use argon2::{Algorithm, Argon2, Params, Version};
use parking_lot::Mutex;
use zeroize::Zeroizing;

use crate::committing_aead::{self, KeyKind, SealingKey};
use crate::encoding::Reader;
use crate::memory::{KEY_BYTES, LockedKey};
use crate::provider::{Attended, ProviderError, ProviderKind, RootKey, RootKeyProvider};
use crate::random;

const VERSION: u8 = 1;
const SALT_BYTES: usize = 16;
const HEADER_BYTES: usize = 1 + 3 * 4 + SALT_BYTES;
pub(crate) const MAX_PASSPHRASE_BYTES: usize = 1024;
/// Minimum length of a passphrase used to wrap a root key.
pub(crate) const MIN_PASSPHRASE_BYTES: usize = 12;
/// Maximum number of passphrases tried on one wrapped root key. Each attempt can take seconds.
pub const MAX_CANDIDATES: usize = 8;
const NAME: SealingKey = SealingKey { kind: KeyKind::Provider, account: None, id: [0; 16], number: 0 };

/// Serializes key derivations to bound memory use.
static DERIVING: Mutex<()> = Mutex::new(());

/// Argon2id cost parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PassphraseCost {
    memory_kib: u32,
    passes: u32,
    lanes: u32,
}

impl PassphraseCost {
    /// The minimum cost: the second recommended option in RFC 9106, section 4.
    pub const FLOOR: Self = Self { memory_kib: 64 << 10, passes: 3, lanes: 4 };
    /// The maximum cost. Wrapped keys that specify a higher cost are rejected.
    const CEILING: Self = Self { memory_kib: 4 << 20, passes: 16, lanes: 16 };
    /// The allowed range of memory costs.
    pub const MEMORY_MIB: RangeInclusive<u32> = Self::FLOOR.memory_kib >> 10..=Self::CEILING.memory_kib >> 10;

    /// Returns `None` if a parameter is below [`Self::FLOOR`] or above 4 GiB, 16 passes or 16 lanes.
    pub fn new(memory_kib: u32, passes: u32, lanes: u32) -> Option<Self> {
        let within = |value, floor, ceiling| (floor..=ceiling).contains(&value);
        let floor = Self::FLOOR;
        let ceiling = Self::CEILING;
        let may_be = within(memory_kib, floor.memory_kib, ceiling.memory_kib)
            && within(passes, floor.passes, ceiling.passes)
            && within(lanes, floor.lanes, ceiling.lanes);
        may_be.then_some(Self { memory_kib, passes, lanes })
    }

    /// Returns the default cost with a different memory size, or `None` if that is outside [`Self::MEMORY_MIB`].
    pub fn with_memory_mib(memory_mib: u32) -> Option<Self> {
        let Self { passes, lanes, .. } = Self::default();
        Self::new(memory_mib.checked_mul(1 << 10)?, passes, lanes)
    }
}

impl Default for PassphraseCost {
    /// 1 GiB, three passes, four lanes.
    fn default() -> Self {
        Self { memory_kib: 1 << 20, passes: 3, lanes: 4 }
    }
}

/// A root-key provider whose key is derived from a passphrase.
pub struct Passphrase {
    id: String,
    /// Never empty.
    candidates: Candidates,
    /// Index of the candidate that unwrapped the root key, or [`UNKNOWN`].
    opened: AtomicUsize,
    cost: PassphraseCost,
}

/// Candidate passphrases, shared between providers until the correct passphrase for each is known.
pub type Candidates = Arc<[Zeroizing<Vec<u8>>]>;

const UNKNOWN: usize = usize::MAX;

impl Passphrase {
    /// Creates a provider with a known passphrase, which is used verbatim. `cost` applies to newly wrapped keys;
    /// existing wrapped keys store their own cost.
    ///
    /// # Errors
    /// [`ProviderError::Weak`] if the passphrase is empty or longer than 1024 bytes.
    pub fn new(
        id: impl Into<String>,
        passphrase: Zeroizing<Vec<u8>>,
        cost: PassphraseCost,
    ) -> Result<Self, ProviderError> {
        let only = Self::any_of(id, [passphrase].into(), cost)?;
        only.opened.store(0, Ordering::Relaxed);
        Ok(only)
    }

    /// Creates a provider with several candidate passphrases. It cannot wrap a key until one of the candidates has
    /// unwrapped an existing key.
    ///
    /// # Errors
    /// [`ProviderError::Weak`] if there are no candidates or more than [`MAX_CANDIDATES`], or if [`Self::new`] would
    /// reject one of them.
    pub fn any_of(id: impl Into<String>, candidates: Candidates, cost: PassphraseCost) -> Result<Self, ProviderError> {
        if !(1..=MAX_CANDIDATES).contains(&candidates.len()) {
            return Err(ProviderError::Weak("is required, and at most 8 may be given"));
        }
        if candidates.iter().any(|one| one.is_empty() || one.len() > MAX_PASSPHRASE_BYTES) {
            return Err(ProviderError::Weak("must be 1 to 1024 bytes long"));
        }
        Ok(Self { id: id.into(), candidates, opened: AtomicUsize::new(UNKNOWN), cost })
    }

    /// Generates the ID of a new provider.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn generate_id() -> String {
        format!("passphrase-{}", hex::encode(random::bytes::<8>()))
    }

    fn wrap_with(
        &self,
        cost: PassphraseCost,
        salt: &[u8; SALT_BYTES],
        blob_salt: &[u8; 32],
        root: &RootKey,
        aad: &[u8],
    ) -> Result<Vec<u8>, ProviderError> {
        let passphrase = self.candidates.get(self.opened.load(Ordering::Relaxed));
        let passphrase = passphrase.ok_or_else(|| {
            ProviderError::Unavailable("none of the given passphrases has been verified for this provider".into())
        })?;
        if passphrase.len() < MIN_PASSPHRASE_BYTES {
            return Err(ProviderError::Weak("must be at least 12 bytes long"));
        }
        let PassphraseCost { memory_kib, passes, lanes } = cost;
        let mut wrap = vec![VERSION];
        for number in [memory_kib, passes, lanes].iter() {
            wrap.extend_from_slice(&number.to_le_bytes());
        }
        wrap.extend_from_slice(salt);
        let key = derive(passphrase, cost, salt)?;
        let blob = committing_aead::wrap_key(blob_salt, &NAME, &key, &[aad, &wrap].concat(), root.expose_secret());
        wrap.extend_from_slice(&blob);
        Ok(wrap)
    }

    /// Returns the candidate indices, starting with the one that last succeeded.
    fn order(&self) -> impl Iterator<Item = usize> + use<> {
        let known = self.opened.load(Ordering::Relaxed);
        let known = Some(known).filter(|index| *index < self.candidates.len());
        known.into_iter().chain((0..self.candidates.len()).filter(move |index| Some(*index) != known))
    }
}

fn derive(passphrase: &[u8], cost: PassphraseCost, salt: &[u8; SALT_BYTES]) -> Result<LockedKey, ProviderError> {
    let _one = DERIVING.lock();
    let failed = |error: argon2::Error| ProviderError::Unavailable(format!("Argon2id: {error}"));
    let params = Params::new(cost.memory_kib, cost.passes, cost.lanes, Some(KEY_BYTES)).map_err(failed)?;
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
    LockedKey::try_init_with(|key| argon2.hash_password_into(passphrase, salt, key)).map_err(failed)
}

impl RootKeyProvider for Passphrase {
    fn id(&self) -> &str {
        &self.id
    }

    fn kind(&self) -> ProviderKind {
        ProviderKind::Passphrase
    }

    /// Fails if the passphrase is shorter than 12 bytes, or if no candidate is known to be correct.
    fn wrap(&self, root: &RootKey, aad: &[u8]) -> Result<Vec<u8>, ProviderError> {
        self.wrap_with(self.cost, &random::bytes(), &random::bytes(), root, aad)
    }

    /// Keeps the cost of the old wrapped key, because an operator chose it.
    fn rewrap(&self, old: &[u8], root: &RootKey, aad: &[u8]) -> Result<Vec<u8>, ProviderError> {
        // Unwrapping the old key selects the correct candidate.
        drop(self.unwrap(old, aad)?);
        let (cost, _) = parse_header(old)?;
        self.wrap_with(cost, &random::bytes(), &random::bytes(), root, aad)
    }

    fn unwrap(&self, wrapped: &[u8], aad: &[u8]) -> Result<RootKey, ProviderError> {
        let (cost, salt) = parse_header(wrapped)?;
        let (head, blob) = wrapped.split_at(HEADER_BYTES);
        let aad = [aad, head].concat();
        for index in self.order() {
            let key = derive(&self.candidates[index], cost, salt)?;
            if let Ok(root) = committing_aead::unwrap_key(&NAME, &key, &aad, blob) {
                self.opened.store(index, Ordering::Relaxed);
                return Ok(RootKey::from_secret(root));
            }
        }
        Err(ProviderError::WrongPassphrase)
    }

    fn health(&self) -> Result<(), ProviderError> {
        Ok(())
    }
}

impl Attended for Passphrase {}

impl fmt::Debug for Passphrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Passphrase").field("id", &self.id).finish_non_exhaustive()
    }
}

fn parse_header(wrapped: &[u8]) -> Result<(PassphraseCost, &[u8; SALT_BYTES]), ProviderError> {
    const SHORT: ProviderError = ProviderError::Form("too few bytes");
    let mut reader = Reader::new(wrapped);
    if reader.u8().ok_or(SHORT)? != VERSION {
        return Err(ProviderError::Form("an unknown version"));
    }
    let mut number = || reader.u32().ok_or(SHORT);
    let cost = PassphraseCost::new(number()?, number()?, number()?);
    let cost = cost.ok_or(ProviderError::Form("an Argon2id cost outside the allowed range"))?;
    Ok((cost, reader.array().ok_or(SHORT)?))
}

/// Returns the key derivation cost for the given memory size, or the default cost for `None`.
///
/// # Errors
/// Fails with a message that states the allowed range.
pub fn passphrase_cost(memory_mib: Option<u32>) -> Result<PassphraseCost, String> {
    let Some(memory_mib) = memory_mib else { return Ok(PassphraseCost::default()) };
    let bounds = PassphraseCost::MEMORY_MIB;
    let rejection =
        || format!("the passphrase memory cost must be between {} and {} MiB", bounds.start(), bounds.end());
    PassphraseCost::with_memory_mib(memory_mib).ok_or_else(rejection)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::golden::Golden;

    fn passphrase(text: &str) -> Passphrase {
        Passphrase::new("passphrase-1", Zeroizing::new(text.as_bytes().to_vec()), PassphraseCost::FLOOR).unwrap()
    }

    #[test]
    fn wrap_matches_golden_file_and_detects_tampering() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/passphrase.txt"));
        let text = std::str::from_utf8(golden.bytes("passphrase")).unwrap();
        let provider = passphrase(text);
        let root = RootKey::from_secret(LockedKey::copy_from(golden.array("root")));
        let aad = golden.bytes("aad");
        let wrap = provider
            .wrap_with(PassphraseCost::FLOOR, golden.array("argon2-salt"), golden.array("salt"), &root, aad)
            .unwrap();
        golden.check("wrap", &wrap);
        let unwrapped = provider.unwrap(golden.bytes("wrap"), aad).unwrap();
        assert!(unwrapped.expose_secret().ct_eq(root.expose_secret()));

        assert!(matches!(provider.unwrap(&wrap, b"other"), Err(ProviderError::WrongPassphrase)));
        assert!(matches!(passphrase("correct horse baTtery").unwrap(&wrap, aad), Err(ProviderError::WrongPassphrase)));
        // Derivation is slow, so flip only one bit per field: the salt, then the parts of the blob.
        for byte in [13, 28, 29, HEADER_BYTES + 70, wrap.len() - 1] {
            let mut changed = wrap.clone();
            changed[byte] ^= 1;
            assert!(matches!(provider.unwrap(&changed, aad), Err(ProviderError::WrongPassphrase)), "byte {byte}");
        }
    }

    #[test]
    fn out_of_range_cost_is_rejected_before_derivation() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/passphrase.txt"));
        let provider = passphrase("correct horse battery");
        let wrap = golden.bytes("wrap");
        for (memory, passes, lanes) in [
            ((64 << 10) - 1, 3, 4),
            (64 << 10, 2, 4),
            (64 << 10, 3, 3),
            ((4 << 20) + 1, 3, 4),
            (u32::MAX, u32::MAX, u32::MAX),
            (64 << 10, 17, 4),
            (64 << 10, 3, 17),
            (0, 0, 0),
        ] {
            assert_eq!(PassphraseCost::new(memory, passes, lanes), None);
            let mut changed = wrap.to_vec();
            for (offset, number) in [(1, memory), (5, passes), (9, lanes)] {
                changed[offset..offset + 4].copy_from_slice(&number.to_le_bytes());
            }
            assert!(matches!(provider.unwrap(&changed, b""), Err(ProviderError::Form(_))));
        }
        assert!(PassphraseCost::new(64 << 10, 3, 4).is_some());
        let default = PassphraseCost::default();
        assert_eq!(PassphraseCost::new(1 << 20, 3, 4), Some(default));
    }

    #[test]
    fn short_passphrase_unwraps_but_cannot_wrap() {
        let short = passphrase("eleven char");
        assert!(matches!(short.wrap(&RootKey::generate(), b""), Err(ProviderError::Weak(_))));
        for length in [0, MAX_PASSPHRASE_BYTES + 1] {
            let created = Passphrase::new("id", Zeroizing::new(vec![b'a'; length]), PassphraseCost::FLOOR);
            assert!(matches!(created, Err(ProviderError::Weak(_))), "{length} bytes");
        }
    }

    #[test]
    fn correct_candidate_unwraps_and_rewrap_keeps_cost() {
        let several = |texts: &[&str]| {
            let texts = texts.iter().map(|text| Zeroizing::new(text.as_bytes().to_vec())).collect();
            Passphrase::any_of("passphrase-1", texts, PassphraseCost::default())
        };
        let right = passphrase("correct horse battery");
        let root = RootKey::generate();
        let wrap = right.wrap(&root, b"aad").unwrap();
        let given = several(&["incorrect horse battery", "correct horse battery"]).unwrap();
        assert!(matches!(given.wrap(&root, b"aad"), Err(ProviderError::Unavailable(_))));
        assert!(given.unwrap(&wrap, b"aad").unwrap().expose_secret().ct_eq(root.expose_secret()));
        assert_eq!(given.order().collect::<Vec<_>>(), [1, 0], "it is tried first from now on");

        let new = RootKey::generate();
        let again = given.rewrap(&wrap, &new, b"aad").unwrap();
        assert_eq!(parse_header(&again).unwrap().0, PassphraseCost::FLOOR);
        assert!(right.unwrap(&again, b"aad").unwrap().expose_secret().ct_eq(new.expose_secret()));

        let wrong = several(&["incorrect horse battery"]).unwrap();
        assert!(matches!(wrong.rewrap(&wrap, &new, b"aad"), Err(ProviderError::WrongPassphrase)));
        for count in [0, MAX_CANDIDATES + 1] {
            assert!(matches!(several(&vec!["correct horse battery"; count]), Err(ProviderError::Weak(_))), "{count}");
        }
    }

    #[test]
    fn memory_cost_is_range_checked() {
        for (memory_mib, may_be) in [(0, false), (63, false), (64, true), (1 << 10, true), (4 << 10, true)] {
            assert_eq!(PassphraseCost::with_memory_mib(memory_mib).is_some(), may_be, "{memory_mib} MiB");
            assert_eq!(PassphraseCost::MEMORY_MIB.contains(&memory_mib), may_be, "{memory_mib} MiB");
        }
        assert_eq!(PassphraseCost::with_memory_mib((4 << 10) + 1), None);
        assert_eq!(PassphraseCost::with_memory_mib(u32::MAX), None);
        assert_eq!(PassphraseCost::with_memory_mib(64), Some(PassphraseCost::FLOOR));
        assert_eq!(PassphraseCost::with_memory_mib(1 << 10), Some(PassphraseCost::default()));
    }

    #[test]
    fn debug_prints_no_passphrase() {
        assert_eq!(format!("{:?}", passphrase("correct horse battery")), "Passphrase { id: \"passphrase-1\", .. }");
    }

    proptest! {
        #[test]
        fn parser_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            if let Ok((cost, _)) = parse_header(&bytes) {
                prop_assert!(PassphraseCost::new(cost.memory_kib, cost.passes, cost.lanes).is_some());
            }
        }
    }
}
