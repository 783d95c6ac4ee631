//! Shamir root key provider. Its key is split into unseal shares: any `threshold` shares reconstruct it, and fewer
//! reveal nothing.
//!
//! ```text
//! wrap = version u8 = 1 | threshold u8 | count u8 | set 8 | digest 16 of each share, by index | key blob
//! ```
//!
//! The key blob is the root key, encrypted under the shared key with a key commitment. Its AAD is the caller's AAD
//! followed by all bytes that precede the blob. The digests identify a forged share that claims to belong to the set. A
//! share is 32 random bytes, so its digest reveals nothing. The blob's commitment is the final check: it rejects any
//! other key.

mod gf256;
mod share;

use std::fmt;

use sha2::{Digest, Sha256};

use crate::committing_aead::{self, KeyKind, SealingKey};
use crate::encoding::Reader;
use crate::keyring::Keyring;
use crate::memory::LockedKey;
use crate::provider::{Attended, ProviderError, ProviderKind, ProviderName, RootKey, RootKeyProvider};
use crate::random;

pub use self::share::{SET_BYTES, Share, ShareFormatError, ShareSet};

/// Maximum number of shares in a set.
pub const MAX_SHARES: u8 = 32;
/// Minimum threshold. With a threshold of 1, each share would be the key itself.
pub const MIN_THRESHOLD: u8 = 2;
const VERSION: u8 = 1;
const DIGEST_BYTES: usize = 16;
const SHARE_LABEL: &[u8] = b"conclave/shamir/share/v1";

/// An error creating unseal shares or using them to unwrap the root key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShareError {
    #[error("the threshold must be between 2 and the number of shares, which must not exceed 32")]
    InvalidParameters,
    #[error("the share at position {position} {source}")]
    Format {
        /// One-based position of the share in the input.
        position: usize,
        source: ShareFormatError,
    },
    #[error("share {index} belongs to set {found}, but shares of set {expected} are required")]
    WrongSet {
        /// Index of the share within its own set.
        index: u8,
        found: ShareSet,
        expected: ShareSet,
    },
    #[error("share {index} was provided twice")]
    Duplicate { index: u8 },
    #[error(
        "share {index} belongs to set {found}, which is not in the keyring. It may have been replaced by `conclave \
        operator rekey`, or belong to another cluster"
    )]
    NoSuchSet {
        /// Index of the share within its own set.
        index: u8,
        found: ShareSet,
    },
    /// The share claims to belong to the correct set, but was altered or forged.
    #[error("share {index} does not match the share that was issued")]
    Forged { index: u8 },
    #[error("not enough shares: {given} provided, {needed} required")]
    TooFew { given: usize, needed: u8 },
    /// The shares passed the individual checks but reconstruct a different key.
    #[error("the shares do not reconstruct the key that wrapped the root key")]
    KeyMismatch,
}

/// A root key provider backed by unseal shares. Holds either a complete, newly generated set or the shares that
/// operators submitted.
pub struct Shamir {
    id: String,
    set: ShareSet,
    threshold: u8,
    shares: Vec<Share>,
    /// Digests of all shares. Present only for a newly generated set.
    digests: Option<Vec<u8>>,
}

impl Shamir {
    /// Generates a set of `count` shares, of which `threshold` are needed to unseal. Returns the provider and the
    /// shares to distribute; the shares are not persisted.
    ///
    /// # Errors
    /// [`ShareError::InvalidParameters`] if `threshold` or `count` is out of range.
    ///
    /// # Panics
    /// If the operating system's random number generator fails.
    pub fn generate(threshold: u8, count: u8) -> Result<(Self, Vec<Share>), ShareError> {
        if threshold < MIN_THRESHOLD || threshold > count || count > MAX_SHARES {
            return Err(ShareError::InvalidParameters);
        }
        let key = random::key();
        let set = ShareSet(random::bytes());
        let deal = || {
            let dealt = gf256::split(&key, threshold, count, random::fill);
            let number = |(index, secret)| Share { set, threshold, count, index, secret };
            (1..=count).zip(dealt).map(number).collect::<Vec<Share>>()
        };
        let handed_out = deal();
        // `Share` is deliberately not `Clone`. These copies belong to the provider.
        let own: Vec<Share> = handed_out.iter().map(Share::duplicate).collect();
        let digests = own.iter().flat_map(digest).collect();
        Ok((Self { id: set.provider_id(), set, threshold, shares: own, digests: Some(digests) }, handed_out))
    }

    /// Creates a provider from shares in any order. Shares beyond the threshold are checked too.
    ///
    /// `expected` is the share set that wrapped the root key in the keyring. It defaults to the set of the first share.
    ///
    /// # Errors
    /// A [`ShareError`] that identifies the offending share.
    pub fn from_shares(shares: Vec<Share>, expected: Option<ShareSet>) -> Result<Self, ShareError> {
        let first = shares.first().ok_or(ShareError::TooFew { given: 0, needed: MIN_THRESHOLD })?;
        let set = expected.unwrap_or(first.set);
        let threshold = first.threshold;
        let count = first.count;
        for (position, share) in shares.iter().enumerate() {
            let index = share.index;
            if share.set != set {
                return Err(ShareError::WrongSet { index, found: share.set, expected: set });
            }
            if shares[..position].iter().any(|before| before.index == index) {
                return Err(ShareError::Duplicate { index });
            }
            if (share.threshold, share.count) != (threshold, count) {
                return Err(ShareError::Forged { index });
            }
        }
        if shares.len() < usize::from(threshold) {
            return Err(ShareError::TooFew { given: shares.len(), needed: threshold });
        }
        Ok(Self { id: set.provider_id(), set, threshold, shares, digests: None })
    }

    /// Creates a provider from shares in text form.
    ///
    /// # Errors
    /// [`ShareError::Format`], or any error of [`Self::from_shares`].
    pub fn from_texts<T: AsRef<str>>(texts: &[T], expected: Option<ShareSet>) -> Result<Self, ShareError> {
        let parse = |(position, text): (usize, &T)| {
            Share::parse(text.as_ref()).map_err(|source| ShareError::Format { position: position + 1, source })
        };
        Self::from_shares(texts.iter().enumerate().map(parse).collect::<Result<_, _>>()?, expected)
    }

    pub const fn set(&self) -> ShareSet {
        self.set
    }

    fn wrap_with(&self, count: u8, digests: &[u8], root: &RootKey, aad: &[u8]) -> Vec<u8> {
        let head = [&[VERSION, self.threshold, count][..], &self.set.0, digests].concat();
        let key = self.key();
        let blob = committing_aead::wrap_key(
            &random::bytes(),
            &self.name(),
            &key,
            &[aad, &head].concat(),
            root.expose_secret(),
        );
        [head, blob].concat()
    }

    /// Reconstructs the shared key. The result is only correct if the shares are genuine.
    fn key(&self) -> LockedKey {
        let needed = self.shares.iter().take(usize::from(self.threshold));
        gf256::combine(needed.map(|share| (share.index, &share.secret)))
    }

    fn name(&self) -> SealingKey {
        let mut id = [0; 16];
        id[..SET_BYTES].copy_from_slice(&self.set.0);
        SealingKey { kind: KeyKind::Provider, account: None, id, number: 0 }
    }

    /// Verifies that the shares belong to `wrap`.
    fn check(&self, wrap: &Wrap<'_>) -> Result<(), ProviderError> {
        if wrap.set != self.set {
            return Err(ProviderError::Refused);
        }
        self.shares.iter().try_for_each(|share| wrap.check(share).map_err(Into::into))
    }
}

impl RootKeyProvider for Shamir {
    fn id(&self) -> &str {
        &self.id
    }

    fn kind(&self) -> ProviderKind {
        ProviderKind::Shamir
    }

    /// Works only for a newly generated set, because it needs the digests of all shares.
    fn wrap(&self, root: &RootKey, aad: &[u8]) -> Result<Vec<u8>, ProviderError> {
        let digests = self.digests.as_ref();
        let digests = digests.ok_or_else(|| {
            ProviderError::Unavailable("only a newly generated share set can wrap the root key".to_owned())
        })?;
        let count = self.shares.first().map_or(0, |share| share.count);
        Ok(self.wrap_with(count, digests, root, aad))
    }

    fn rewrap(&self, old: &[u8], root: &RootKey, aad: &[u8]) -> Result<Vec<u8>, ProviderError> {
        // Verify that these shares, and therefore their digests, belong to the set that is currently in use.
        drop(self.unwrap(old, aad)?);
        let old = Wrap::parse(old)?;
        Ok(self.wrap_with(old.count, old.digests, root, aad))
    }

    fn unwrap(&self, wrapped: &[u8], aad: &[u8]) -> Result<RootKey, ProviderError> {
        let wrap = Wrap::parse(wrapped)?;
        self.check(&wrap)?;
        let root = committing_aead::unwrap_key(&self.name(), &self.key(), &[aad, wrap.head].concat(), wrap.blob);
        root.map(RootKey::from_secret).map_err(|_| ShareError::KeyMismatch.into())
    }

    fn health(&self) -> Result<(), ProviderError> {
        Ok(())
    }
}

impl Attended for Shamir {}

impl fmt::Debug for Shamir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shares: Vec<u8> = self.shares.iter().map(|share| share.index).collect();
        f.debug_struct("Shamir").field("set", &format_args!("{}", self.set)).field("shares", &shares).finish()
    }
}

struct Wrap<'a> {
    head: &'a [u8],
    threshold: u8,
    count: u8,
    set: ShareSet,
    digests: &'a [u8],
    blob: &'a [u8],
}

impl<'a> Wrap<'a> {
    fn parse(bytes: &'a [u8]) -> Result<Self, ProviderError> {
        const SHORT: ProviderError = ProviderError::Form("too few bytes");
        let mut reader = Reader::new(bytes);
        let [version, threshold, count] = *reader.array().ok_or(SHORT)?;
        if version != VERSION {
            return Err(ProviderError::Form("an unknown version"));
        }
        if threshold < MIN_THRESHOLD || threshold > count || count > MAX_SHARES {
            return Err(ProviderError::Form("an invalid threshold or share count"));
        }
        let set = ShareSet(*reader.array().ok_or(SHORT)?);
        let digests = reader.take(usize::from(count) * DIGEST_BYTES).ok_or(SHORT)?;
        let blob = reader.rest();
        Ok(Self { head: &bytes[..bytes.len() - blob.len()], threshold, count, set, digests, blob })
    }

    /// Verifies a share of this set against its recorded digest.
    fn check(&self, share: &Share) -> Result<(), ShareError> {
        let dealt = self.digests.as_chunks::<DIGEST_BYTES>().0.get(usize::from(share.index) - 1);
        let is_right = self.threshold == share.threshold && self.count == share.count && dealt == Some(&digest(share));
        if is_right { Ok(()) } else { Err(ShareError::Forged { index: share.index }) }
    }
}

impl Keyring {
    /// Returns a provider's threshold and share count, or `None` if it does not use shares.
    pub fn threshold_and_count(&self, name: &ProviderName) -> Option<(u8, u8)> {
        let wrapped = (name.kind == ProviderKind::Shamir).then(|| self.wrapped_by(name)).flatten()?;
        Wrap::parse(wrapped).ok().map(|wrap| (wrap.threshold, wrap.count))
    }
}

impl Share {
    /// Verifies a single share against the keyring's digests. This works before the threshold is reached, so a forged
    /// share cannot displace a valid one.
    ///
    /// # Errors
    /// [`ShareError::NoSuchSet`] or [`ShareError::Forged`] for a bad share, and [`ProviderError::Form`] for a malformed
    /// wrapped root key.
    pub fn check(&self, keyring: &Keyring) -> Result<(), ProviderError> {
        let name = ProviderName { kind: ProviderKind::Shamir, id: self.set.provider_id() };
        let wrapped = keyring.wrapped_by(&name);
        let wrap = Wrap::parse(wrapped.ok_or(ShareError::NoSuchSet { index: self.index, found: self.set })?)?;
        Ok(wrap.check(self)?)
    }
}

fn digest(share: &Share) -> [u8; DIGEST_BYTES] {
    let mut hash = Sha256::new();
    hash.update(SHARE_LABEL);
    hash.update(share.set.0);
    hash.update([share.threshold, share.count, share.index]);
    hash.update(share.secret.expose_secret());
    *hash.finalize().first_chunk().expect("a SHA-256 digest is 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrapped() -> (RootKey, Vec<Share>, Vec<u8>) {
        let (shamir, shares) = Shamir::generate(3, 5).unwrap();
        let root = RootKey::generate();
        let wrap = shamir.wrap(&root, b"aad").unwrap();
        (root, shares, wrap)
    }

    fn picked(shares: &[Share], which: &[usize]) -> Vec<Share> {
        which.iter().map(|position| shares[*position].duplicate()).collect()
    }

    #[test]
    fn threshold_shares_unwrap_in_any_order() {
        let (root, shares, wrap) = wrapped();
        for one in 0..5 {
            for two in (0..5).filter(|two| *two != one) {
                let too_few = Shamir::from_shares(picked(&shares, &[one, two]), None).unwrap_err();
                assert_eq!(too_few, ShareError::TooFew { given: 2, needed: 3 });
                for three in (0..5).filter(|three| ![one, two].contains(three)) {
                    let given = Shamir::from_shares(picked(&shares, &[one, two, three]), None).unwrap();
                    assert!(given.unwrap(&wrap, b"aad").unwrap().expose_secret().ct_eq(root.expose_secret()));
                    assert!(matches!(
                        given.unwrap(&wrap, b"other"),
                        Err(ProviderError::Shares(ShareError::KeyMismatch))
                    ));
                }
            }
        }
        assert_eq!(
            Shamir::from_shares(Vec::new(), None).unwrap_err(),
            ShareError::TooFew { given: 0, needed: MIN_THRESHOLD }
        );
    }

    #[test]
    fn errors_identify_the_bad_share() {
        let (_, shares, wrap) = wrapped();
        let (_, strange, _) = wrapped();
        let mut mixed = picked(&shares, &[0, 1]);
        mixed.push(strange[3].duplicate());
        let found = strange[0].set;
        let expected = shares[0].set;
        let rejected = Shamir::from_shares(mixed, Some(expected)).unwrap_err();
        assert_eq!(rejected, ShareError::WrongSet { index: 4, found, expected });

        let twice = Shamir::from_shares(picked(&shares, &[4, 1, 4]), None).unwrap_err();
        assert_eq!(twice, ShareError::Duplicate { index: 5 });

        let mut forged = picked(&shares, &[0, 1, 2, 3]);
        forged[3].secret = random::key();
        let given = Shamir::from_shares(forged, None).unwrap();
        let rejected = given.unwrap(&wrap, b"aad").unwrap_err();
        assert!(matches!(rejected, ProviderError::Shares(ShareError::Forged { index: 4 })), "{rejected}");

        let mut other_numbers = picked(&shares, &[0, 1]);
        other_numbers[1].threshold = 2;
        assert_eq!(Shamir::from_shares(other_numbers, None).unwrap_err(), ShareError::Forged { index: 2 });
        // All shares are forged consistently, so that they claim a lower threshold than the real one.
        let mut fewer = picked(&shares, &[0, 1]);
        for share in fewer.iter_mut() {
            share.threshold = 2;
        }
        let rejected = Shamir::from_shares(fewer, None).unwrap().unwrap(&wrap, b"aad").unwrap_err();
        assert!(matches!(rejected, ProviderError::Shares(ShareError::Forged { index: 1 })), "{rejected}");
    }

    #[test]
    fn mistyped_share_is_reported_by_position() {
        let (_, shares, _) = wrapped();
        let mut texts: Vec<String> = shares.iter().map(|share| share.to_text().to_string()).collect();
        let last = texts[1].pop().unwrap();
        texts[1].push(if last == '0' { '1' } else { '0' });
        let rejected = Shamir::from_texts(&texts[..3], None).unwrap_err();
        assert_eq!(rejected, ShareError::Format { position: 2, source: ShareFormatError::Checksum });
        assert!(rejected.to_string().starts_with("the share at position 2 "), "{rejected}");
        assert!(Shamir::from_texts(&texts[2..], Some(shares[0].set)).is_ok());
    }

    #[test]
    fn rewrap_keeps_shares_valid() {
        let (_, shares, wrap) = wrapped();
        let given = Shamir::from_shares(picked(&shares, &[0, 2, 4]), None).unwrap();
        let new = RootKey::generate();
        assert!(matches!(given.wrap(&new, b"aad"), Err(ProviderError::Unavailable(_))));
        let rewrapped = given.rewrap(&wrap, &new, b"aad").unwrap();
        let others = Shamir::from_shares(picked(&shares, &[1, 2, 3]), None).unwrap();
        assert!(others.unwrap(&rewrapped, b"aad").unwrap().expose_secret().ct_eq(new.expose_secret()));
        let (_, strange, _) = wrapped();
        let unrelated = Shamir::from_shares(picked(&strange, &[0, 1, 2]), None).unwrap();
        assert!(matches!(unrelated.rewrap(&wrap, &new, b"aad"), Err(ProviderError::Refused)));
    }

    #[test]
    fn corrupt_or_truncated_wrap_is_rejected() {
        let (_, shares, wrap) = wrapped();
        let given = Shamir::from_shares(shares, None).unwrap();
        for bit in 0..wrap.len() * 8 {
            let mut changed = wrap.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(given.unwrap(&changed, b"aad").is_err(), "bit {bit}");
        }
        for length in 0..wrap.len() {
            assert!(given.unwrap(&wrap[..length], b"aad").is_err(), "{length} bytes");
        }
    }

    #[test]
    fn single_share_verifies_against_keyring() {
        let cluster = types::ClusterId([1; 16]);
        let now = types::Timestamp::from_millis(1);
        let (shamir, shares) = Shamir::generate(3, 5).unwrap();
        let (keyring, _) = Keyring::create(cluster, &[&shamir], now).unwrap();
        assert!(shares.iter().all(|share| share.check(&keyring).is_ok()));
        for (index, share) in (1..).zip(&shares) {
            let forged = share.forged().check(&keyring);
            let wrong = matches!(forged, Err(ProviderError::Shares(ShareError::Forged { index: at })) if at == index);
            assert!(wrong, "{index}");
        }
        let (_, unrelated) = Shamir::generate(3, 5).unwrap();
        let rejected = unrelated[1].check(&keyring);
        assert!(matches!(rejected, Err(ProviderError::Shares(ShareError::NoSuchSet { index: 2, .. }))));
        // An index beyond the real share count.
        let beyond = Share { index: 6, count: 6, ..shares[0].duplicate() };
        assert!(beyond.check(&keyring).is_err());
    }

    #[test]
    fn invalid_threshold_or_count_is_rejected() {
        for (threshold, count) in [(0, 0), (0, 3), (1, 1), (1, 3), (4, 3), (2, 33), (255, 255)] {
            assert_eq!(
                Shamir::generate(threshold, count).unwrap_err(),
                ShareError::InvalidParameters,
                "{threshold} of {count}"
            );
        }
        let (shamir, shares) = Shamir::generate(32, 32).unwrap();
        assert_eq!(shares.len(), 32);
        assert!(shamir.wrap(&RootKey::generate(), b"").unwrap().len() < 4_096);
    }

    #[test]
    fn debug_prints_set_and_indices_only() {
        let (shamir, shares) = Shamir::generate(2, 2).unwrap();
        let set = shares[0].set;
        assert_eq!(format!("{shamir:?}"), format!("Shamir {{ set: {set}, shares: [1, 2] }}"));
        assert_eq!(format!("{:?}", shares[1]), format!("Share(2 of set {set})"));
    }
}
