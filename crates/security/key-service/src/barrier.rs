//! The encryption barrier: the unsealed barrier key terms and the format of the records that they encrypt.
//!
//! A sealed record is `version u8 = 1 | term u32 | nonce 24 | ciphertext | tag 16`, encrypted with XChaCha20-Poly1305
//! under a subkey of the term. Its AAD is `version | term | cluster id 16 | kind u8 | key length u32 | key`, so it can
//! be decrypted only with the cluster, kind and record key that it was sealed with.
//!
//! Nonces are random. With 192 bits, a collision becomes likely only after about 2^96 records, so terms need no nonce
//! counter.
//!
//! A new term is distributed to running nodes as a *successor*: `number u32 | record`. The sealed record holds the new
//! term's two subkeys, encrypted under the previous term with kind [`SealedKind::BarrierTerm`] and the term number as
//! the record key. A node that holds one term can therefore decrypt all later ones, and needs the root key only at
//! startup.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use hkdf::Hkdf;
use sha2::Sha256;
use types::ClusterId;
use zeroize::Zeroizing;

use crate::encoding::{Reader, put_prefixed};
use crate::memory::LockedKey;
use crate::xchacha::{NONCE_BYTES, TAG_BYTES};
use crate::{bulk, random};

const VERSION: u8 = 1;
const HEADER_BYTES: usize = 1 + 4 + NONCE_BYTES;
const AAD_FIXED_BYTES: usize = 1 + 4 + 16 + 1 + 4;
/// AADs up to this size are built on the stack. Record keys are usually much shorter.
const AAD_INLINE_BYTES: usize = 128;

/// The kind of a sealed record. The discriminants are part of the AAD and must never be reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum SealedKind {
    LogPayload = 1,
    StateRecord = 2,
    SnapshotChunk = 3,
    CheckpointHead = 4,
    /// A secret access key.
    AccessKeySecret = 5,
    /// The key for request fingerprints. See [`crate::IdempotencyKey`].
    IdempotencyKey = 6,
    /// A pagination token.
    NextToken = 7,
    /// The first proposal of a new cluster.
    Bootstrap = 8,
    /// The key material of a customer key.
    KeyMaterial = 9,
    /// The subkeys of a newer barrier key term.
    BarrierTerm = 10,
    /// The claims in a session token.
    SessionToken = 23,
    MfaSeed = 24,
    /// A proposal that a follower forwards to the leader.
    ForwardedProposal = 25,
    /// Node-local barrier key terms. See [`Barrier::seal_local`].
    OwnTerms = 30,
    /// A run of consecutive audit records.
    AuditRun = 31,
    /// A compressed block of audit records in an archive file.
    AuditBlock = 32,
    /// The block table of an audit archive file.
    AuditTable = 33,
    /// Intent records: requests that have started but whose audit records are not written yet.
    AuditIntents = 34,
    /// The credential for the API server that reviews an identity provider's tokens.
    ReviewCredential = 40,
    /// The client secret for single sign-on through an identity provider.
    SsoClientSecret = 41,
    /// A node's copy of the signing keys that it has fetched from an identity provider.
    ProviderKeys = 42,
    /// The private key of a CA.
    AuthorityKey = 45,
    /// A secret cluster setting.
    Setting = 50,
    /// Authenticates the plaintext part of a backup against its encrypted part.
    BackupProof = 60,
    /// A console session cookie, a sign-in link, or the state of a single sign-on in progress.
    ConsoleTicket = 70,
}

/// Why a sealed record could not be decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// Shorter than the header and tag.
    #[error("the encrypted data is truncated, so the file or message that contains it is damaged")]
    TooShort,
    #[error("the encrypted data has unknown format version {0}: it is damaged, or was written by a newer release")]
    UnknownVersion(u8),
    #[error("the encrypted data uses barrier term {0}, which is not in the keyring")]
    UnknownTerm(u32),
    /// The record was modified, or was sealed for a different cluster, kind or record key.
    #[error("the encrypted data failed authentication: it was modified, or belongs to another cluster")]
    NotAuthentic,
    /// The record is authentic, but its plaintext is not valid for its kind.
    #[error("the decrypted data is malformed")]
    Malformed,
}

/// Combined length of a term's two subkeys.
pub(crate) const SUBKEYS_BYTES: usize = 64;

/// A barrier key term. Only the subkeys are retained, not the term's key.
pub(crate) struct Term {
    pub(crate) number: u32,
    records: LockedKey,
    pub(crate) keys: LockedKey,
    /// Number of records sealed under this term.
    sealed: AtomicU64,
}

/// A node's unsealed encryption barrier. All its key terms can decrypt, and the newest one encrypts.
///
/// It is shared through an `Arc` and accepts new terms while in use. Dropping the last reference zeroizes the terms.
pub struct Barrier {
    cluster: ClusterId,
    /// Sorted by number and never empty. Replaced atomically.
    terms: ArcSwap<Vec<Arc<Term>>>,
}

impl Barrier {
    /// Creates a barrier for tests, with one random term that is never persisted. Its records cannot be decrypted once
    /// it is dropped.
    pub fn ephemeral(cluster: ClusterId) -> Self {
        Self::from_first_term(cluster, 1, &random::key())
    }

    pub(crate) fn from_first_term(cluster: ClusterId, number: u32, key: &LockedKey) -> Self {
        Self::from_term(cluster, Term::new(number, key))
    }

    pub(crate) fn from_term(cluster: ClusterId, term: Term) -> Self {
        Self { cluster, terms: ArcSwap::from_pointee(vec![Arc::new(term)]) }
    }

    /// Adds a term, which becomes the active one if its number is the highest.
    pub(crate) fn insert_term(&self, number: u32, key: &LockedKey) {
        self.insert(Arc::new(Term::new(number, key)));
    }

    /// Adds a term unless one with the same number exists.
    pub(crate) fn insert(&self, term: Arc<Term>) {
        self.terms.rcu(|terms| {
            let mut terms = Vec::clone(terms);
            if let Err(index) = terms.binary_search_by_key(&term.number, |held| held.number) {
                terms.insert(index, term.clone());
            }
            terms
        });
    }

    /// Returns the cluster that every sealed record is bound to.
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Returns the number of the term that encrypts new records.
    pub fn active_term(&self) -> u32 {
        self.active().number
    }

    /// Returns the term numbers in ascending order.
    pub fn terms(&self) -> Vec<u32> {
        self.terms.load().iter().map(|term| term.number).collect()
    }

    pub fn oldest_term(&self) -> u32 {
        self.terms.load().first().map_or(0, |term| term.number)
    }

    /// Returns how many records were sealed under the active term, including records from earlier processes that were
    /// reported to [`Self::add_sealed_count`]. See [`crate::TermBounds`].
    pub fn sealed_by_active_term(&self) -> u64 {
        self.active().sealed.load(Ordering::Relaxed)
    }

    /// Increases the count for term `number` by `records`, the number of records that earlier processes sealed under
    /// it.
    pub fn add_sealed_count(&self, number: u32, records: u64) {
        if let Some(term) = self.term(number) {
            term.sealed.fetch_add(records, Ordering::Relaxed);
        }
    }

    /// Returns a separate barrier with the terms up to `newest`. The new barrier does not receive later terms, so
    /// everything that it seals can be decrypted with a keyring that ends at `newest`.
    ///
    /// # Errors
    /// [`OpenError::UnknownTerm`] if this barrier does not hold `newest`.
    pub fn up_to(&self, newest: u32) -> Result<Self, OpenError> {
        let held = self.term_snapshot();
        let terms: Vec<Arc<Term>> = held.iter().filter(|term| term.number <= newest).cloned().collect();
        if terms.last().is_none_or(|last| last.number != newest) {
            return Err(OpenError::UnknownTerm(newest));
        }
        Ok(Self { cluster: self.cluster, terms: ArcSwap::from_pointee(terms) })
    }

    /// Drops the terms before `oldest`, always keeping the newest term.
    ///
    /// # Correctness
    /// Records sealed under those terms can no longer be decrypted, by this node or by nodes that receive its terms.
    pub fn retire_before(&self, oldest: u32) {
        self.terms.rcu(|terms| {
            let newest = terms.last().map_or(0, |term| term.number);
            let stay = terms.iter().filter(|term| term.number >= oldest.min(newest));
            stay.cloned().collect::<Vec<_>>()
        });
    }

    /// Encrypts the active term of `newer` under this barrier's active term. Returns `None` if that term is not newer
    /// than this barrier's.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn seal_successor(&self, newer: &Self) -> Option<Vec<u8>> {
        let under = self.active();
        let new = newer.active();
        if new.number <= under.number {
            return None;
        }
        let number = new.number.to_le_bytes();
        let successor = self.seal_under(
            &under,
            &random::bytes(),
            &number,
            SealedKind::BarrierTerm,
            &number,
            new.subkeys().as_slice(),
        );
        Some(successor)
    }

    /// Installs a term encrypted by [`Self::seal_successor`], unless it is already present, and returns its number.
    ///
    /// # Correctness
    /// The term is used to encrypt new records immediately, so a keyring that contains it must already be durable.
    ///
    /// # Errors
    /// [`OpenError::UnknownTerm`] if this barrier lacks the preceding term.
    pub fn admit_successor(&self, successor: &[u8]) -> Result<u32, OpenError> {
        let (number, record) = successor.split_first_chunk::<4>().ok_or(OpenError::TooShort)?;
        let term = u32::from_le_bytes(*number);
        if self.term(term).is_some() {
            return Ok(term);
        }
        let subkeys = self.open(SealedKind::BarrierTerm, number, record)?;
        let subkeys = subkeys.as_slice().try_into().map_err(|_| OpenError::Malformed)?;
        self.insert(Arc::new(Term::from_subkeys(term, subkeys)));
        Ok(term)
    }

    /// Installs every term of `other` that this barrier does not have yet.
    ///
    /// # Correctness
    /// As with [`Self::admit_successor`], a keyring that contains the terms must already be durable.
    pub fn adopt(&self, other: &Self) {
        for term in other.term_snapshot().iter() {
            self.insert(term.clone());
        }
    }

    /// Returns whether a successor chain ends in a term that this barrier does not hold.
    pub fn lacks_chain_tip(&self, chain: &[u8]) -> Result<bool, OpenError> {
        let Some(last) = successors(chain)?.pop() else { return Ok(false) };
        let number = last.first_chunk::<4>().ok_or(OpenError::TooShort)?;
        Ok(self.term(u32::from_le_bytes(*number)).is_none())
    }

    /// Installs the terms of a successor chain, `(length u16 | successor)*`, oldest first. Links to terms that this
    /// barrier has retired are skipped, since they come from an older keyring.
    ///
    /// # Correctness
    /// The requirement of [`Self::admit_successor`] also applies here.
    ///
    /// # Errors
    /// [`OpenError::UnknownTerm`] if this barrier lacks the chain's starting term.
    pub fn admit_chain(&self, chain: &[u8]) -> Result<(), OpenError> {
        for successor in successors(chain)? {
            let number = successor.first_chunk::<4>().ok_or(OpenError::TooShort)?;
            if u32::from_le_bytes(*number) >= self.oldest_term() {
                self.admit_successor(successor)?;
            }
        }
        Ok(())
    }

    /// Returns `chain` with the active term of `newer` appended, if that term is newer than this barrier's active term.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn extend_chain(&self, chain: &[u8], newer: &Self) -> Vec<u8> {
        let mut chain = chain.to_vec();
        if let Some(successor) = self.seal_successor(newer) {
            put_prefixed(&mut chain, &successor);
        }
        chain
    }

    /// Removes the links that are encrypted under terms before `oldest`, which no node needs any more.
    pub fn trim_chain(chain: &[u8], oldest: u32) -> Result<Vec<u8>, OpenError> {
        let mut cut = Vec::with_capacity(chain.len());
        for successor in successors(chain)? {
            let sealed = successor.get(4..).ok_or(OpenError::TooShort)?;
            if record_term(sealed).ok_or(OpenError::TooShort)? >= oldest {
                put_prefixed(&mut cut, successor);
            }
        }
        Ok(cut)
    }

    pub(crate) fn term_snapshot(&self) -> Arc<Vec<Arc<Term>>> {
        self.terms.load_full()
    }

    fn active(&self) -> Arc<Term> {
        self.terms.load().last().expect("a barrier has at least one term").clone()
    }

    /// Encrypts `plaintext` as a sealed record, bound to `kind` and the record key `key`.
    ///
    /// # Panics
    /// If the OS random number generator fails, or `key` is 4 GiB or longer.
    pub fn seal(&self, kind: SealedKind, key: &[u8], plaintext: &[u8]) -> Vec<u8> {
        self.seal_with_prefix(&[], kind, key, plaintext)
    }

    /// Like [`Self::seal`], but prepends `prefix` to the result unchanged.
    pub fn seal_with_prefix(&self, prefix: &[u8], kind: SealedKind, key: &[u8], plaintext: &[u8]) -> Vec<u8> {
        self.seal_under(&self.active(), &random::bytes(), prefix, kind, key, plaintext)
    }

    fn seal_under(
        &self,
        term: &Term,
        nonce: &[u8; NONCE_BYTES],
        prefix: &[u8],
        kind: SealedKind,
        key: &[u8],
        plaintext: &[u8],
    ) -> Vec<u8> {
        term.sealed.fetch_add(1, Ordering::Relaxed);
        let before = prefix.len() + HEADER_BYTES;
        let mut sealed = Vec::with_capacity(before + plaintext.len() + TAG_BYTES);
        sealed.extend_from_slice(prefix);
        sealed.push(VERSION);
        sealed.extend_from_slice(&term.number.to_le_bytes());
        sealed.extend_from_slice(nonce);
        sealed.resize(before + plaintext.len(), 0);
        let tag = self.with_aad(term.number, kind, key, |aad| {
            bulk::encrypt(term.records.expose_secret(), nonce, aad, plaintext, &mut sealed[before..])
        });
        sealed.extend_from_slice(&tag);
        sealed
    }

    /// Decrypts a record that was sealed in this cluster with the same `kind` and `key`. Only the term in its header is
    /// tried.
    pub fn open(&self, kind: SealedKind, key: &[u8], sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, OpenError> {
        let mut reader = Reader::new(sealed);
        match reader.u8().ok_or(OpenError::TooShort)? {
            VERSION => {}
            other => return Err(OpenError::UnknownVersion(other)),
        }
        let number = reader.u32().ok_or(OpenError::TooShort)?;
        let nonce = reader.array::<NONCE_BYTES>().ok_or(OpenError::TooShort)?;
        let (ciphertext, tag) = reader.rest().split_last_chunk::<TAG_BYTES>().ok_or(OpenError::TooShort)?;
        let term = self.term(number).ok_or(OpenError::UnknownTerm(number))?;
        let mut plaintext = Zeroizing::new(vec![0; ciphertext.len()]);
        self.with_aad(number, kind, key, |aad| {
            bulk::decrypt(term.records.expose_secret(), nonce, aad, ciphertext, tag, &mut plaintext)
        })
        .map_err(|_| OpenError::NotAuthentic)?;
        Ok(plaintext)
    }

    /// Returns the term that wraps new keys.
    pub(crate) fn active_key_sealing_term(&self) -> Arc<Term> {
        self.active()
    }

    pub(crate) fn term(&self, number: u32) -> Option<Arc<Term>> {
        let terms = self.terms.load();
        let index = terms.binary_search_by_key(&number, |term| term.number).ok()?;
        terms.get(index).cloned()
    }

    fn with_aad<R>(&self, term: u32, kind: SealedKind, key: &[u8], use_aad: impl FnOnce(&[u8]) -> R) -> R {
        let key_length = u32::try_from(key.len()).expect("record keys are shorter than 4 GiB");
        let mut fixed = [0; AAD_FIXED_BYTES];
        fixed[0] = VERSION;
        fixed[1..5].copy_from_slice(&term.to_le_bytes());
        fixed[5..21].copy_from_slice(&self.cluster.0);
        fixed[21] = kind as u8;
        fixed[22..].copy_from_slice(&key_length.to_le_bytes());
        if AAD_FIXED_BYTES + key.len() > AAD_INLINE_BYTES {
            return use_aad(&[&fixed, key].concat());
        }
        let mut aad = [0; AAD_INLINE_BYTES];
        aad[..AAD_FIXED_BYTES].copy_from_slice(&fixed);
        aad[AAD_FIXED_BYTES..AAD_FIXED_BYTES + key.len()].copy_from_slice(key);
        use_aad(&aad[..AAD_FIXED_BYTES + key.len()])
    }
}

/// Returns the barrier key term in a sealed record's header, without authenticating it.
pub fn record_term(sealed: &[u8]) -> Option<u32> {
    let mut reader = Reader::new(sealed);
    reader.u8().filter(|version| *version == VERSION)?;
    reader.u32()
}

fn successors(chain: &[u8]) -> Result<Vec<&[u8]>, OpenError> {
    let mut reader = Reader::new(chain);
    let mut found = Vec::new();
    let mut read = 0;
    while read < chain.len() {
        let successor = reader.prefixed().ok_or(OpenError::Malformed)?;
        read += 2 + successor.len();
        found.push(successor);
    }
    Ok(found)
}

impl Term {
    fn new(number: u32, key: &LockedKey) -> Self {
        Self {
            number,
            records: subkey(key, b"conclave/barrier/records/v1"),
            keys: subkey(key, b"conclave/barrier/keys/v1"),
            sealed: AtomicU64::new(0),
        }
    }

    /// The inverse of [`Self::subkeys`].
    pub(crate) fn from_subkeys(number: u32, subkeys: &[u8; SUBKEYS_BYTES]) -> Self {
        let (records, keys) = subkeys.split_at(SUBKEYS_BYTES / 2);
        let copy = |half: &[u8]| {
            LockedKey::try_init_with(|key| {
                key.copy_from_slice(half);
                Ok::<(), Infallible>(())
            })
        };
        let Ok(records) = copy(records);
        let Ok(keys) = copy(keys);
        Self { number, records, keys, sealed: AtomicU64::new(0) }
    }

    pub(crate) fn subkeys(&self) -> Box<Zeroizing<[u8; SUBKEYS_BYTES]>> {
        let mut subkeys = Box::new(Zeroizing::new([0; SUBKEYS_BYTES]));
        let (records, keys) = subkeys.split_at_mut(SUBKEYS_BYTES / 2);
        records.copy_from_slice(self.records.expose_secret());
        keys.copy_from_slice(self.keys.expose_secret());
        subkeys
    }
}

fn subkey(key: &LockedKey, label: &[u8]) -> LockedKey {
    let term = Hkdf::<Sha256>::from_prk(key.expose_secret()).expect("32 bytes is a valid PRK length");
    LockedKey::try_init_with(|out| term.expand(label, out)).expect("32 bytes is a valid HKDF output length")
}

impl fmt::Debug for Barrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let terms = self.terms();
        f.debug_struct("Barrier").field("cluster", &format_args!("{}", self.cluster)).field("terms", &terms).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::golden::{self, Golden};

    const KINDS: [SealedKind; 23] = [
        SealedKind::LogPayload,
        SealedKind::StateRecord,
        SealedKind::SnapshotChunk,
        SealedKind::CheckpointHead,
        SealedKind::AccessKeySecret,
        SealedKind::IdempotencyKey,
        SealedKind::NextToken,
        SealedKind::Bootstrap,
        SealedKind::KeyMaterial,
        SealedKind::BarrierTerm,
        SealedKind::SessionToken,
        SealedKind::MfaSeed,
        SealedKind::ForwardedProposal,
        SealedKind::OwnTerms,
        SealedKind::AuditRun,
        SealedKind::AuditBlock,
        SealedKind::AuditTable,
        SealedKind::AuditIntents,
        SealedKind::ReviewCredential,
        SealedKind::SsoClientSecret,
        SealedKind::AuthorityKey,
        SealedKind::BackupProof,
        SealedKind::ConsoleTicket,
    ];

    fn barrier() -> Barrier {
        Barrier::ephemeral(golden::CLUSTER)
    }

    #[test]
    fn records_match_golden_file() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/barrier.txt"));
        let term = LockedKey::copy_from(golden.array("term"));
        let barrier = Barrier::from_first_term(golden::CLUSTER, 7, &term);
        let key = golden.bytes("key");
        let plaintext = golden.bytes("plaintext");
        let active = barrier.active();
        let nonce = golden.array("nonce");
        let sealed = barrier.seal_under(&active, nonce, b"front", SealedKind::StateRecord, key, plaintext);
        golden.check("record", sealed.strip_prefix(b"front").unwrap());
        let opened = barrier.open(SealedKind::StateRecord, key, golden.bytes("record")).unwrap();
        assert_eq!(opened.as_slice(), plaintext);
    }

    #[test]
    fn kind_discriminants_are_stable() {
        let numbers = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 23, 24, 25, 30, 31, 32, 33, 34, 40, 41, 45, 60, 70];
        assert_eq!(KINDS.map(|kind| kind as u8), numbers);
    }

    #[test]
    fn records_of_all_sizes_round_trip() {
        let barrier = barrier();
        for (key_bytes, bytes) in [(0, 0), (1, 1), (101, 63), (102, 64), (103, 65), (5_000, 300_000)] {
            let key = vec![3; key_bytes];
            let plaintext = vec![5; bytes];
            let sealed = barrier.seal(SealedKind::LogPayload, &key, &plaintext);
            assert_eq!(sealed.len(), sealed.capacity());
            assert_eq!(barrier.open(SealedKind::LogPayload, &key, &sealed).unwrap().as_slice(), plaintext);
        }
    }

    #[test]
    fn every_bit_flip_is_rejected() {
        let barrier = barrier();
        let sealed = barrier.seal(SealedKind::StateRecord, b"key", b"plaintext");
        for bit in 0..sealed.len() * 8 {
            let mut changed = sealed.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            let rejected = barrier.open(SealedKind::StateRecord, b"key", &changed).unwrap_err();
            let fits = match bit / 8 {
                0 => matches!(rejected, OpenError::UnknownVersion(_)),
                1..=4 => matches!(rejected, OpenError::UnknownTerm(_)),
                _ => rejected == OpenError::NotAuthentic,
            };
            assert!(fits, "bit {bit}: {rejected}");
        }
    }

    #[test]
    fn record_is_bound_to_kind_key_and_cluster() {
        let term = LockedKey::copy_from(&[1; 32]);
        let barrier = Barrier::from_first_term(ClusterId([1; 16]), 1, &term);
        let other_cluster = Barrier::from_first_term(ClusterId([2; 16]), 1, &term);
        for kind in KINDS {
            let sealed = barrier.seal(kind, b"key", b"plaintext");
            for other in KINDS {
                assert_eq!(barrier.open(other, b"key", &sealed).is_ok(), other == kind);
            }
            for key in [b"".as_slice(), b"kez", b"key\0", b"ke"] {
                assert_eq!(barrier.open(kind, key, &sealed), Err(OpenError::NotAuthentic));
            }
            assert_eq!(other_cluster.open(kind, b"key", &sealed), Err(OpenError::NotAuthentic));
        }
    }

    #[test]
    fn records_are_counted_by_term() {
        let barrier = barrier();
        for count in 0..3 {
            assert_eq!(barrier.sealed_by_active_term(), count);
            barrier.seal(SealedKind::LogPayload, b"", b"text");
        }
        barrier.insert_term(2, &LockedKey::copy_from(&[2; 32]));
        assert_eq!(barrier.sealed_by_active_term(), 0);
    }

    #[test]
    fn truncated_record_is_too_short() {
        let barrier = barrier();
        let sealed = barrier.seal(SealedKind::NextToken, b"", b"");
        for length in 0..sealed.len() {
            assert_eq!(barrier.open(SealedKind::NextToken, b"", &sealed[..length]), Err(OpenError::TooShort));
        }
    }

    #[test]
    fn old_terms_decrypt_and_newest_encrypts() {
        let barrier = Barrier::from_first_term(golden::CLUSTER, 2, &LockedKey::copy_from(&[2; 32]));
        let old = barrier.seal(SealedKind::LogPayload, b"", b"old");
        barrier.insert_term(5, &LockedKey::copy_from(&[5; 32]));
        barrier.insert_term(1, &LockedKey::copy_from(&[1; 32]));
        assert_eq!(barrier.active_term(), 5);
        assert_eq!(barrier.open(SealedKind::LogPayload, b"", &old).unwrap().as_slice(), b"old");
        let new = barrier.seal(SealedKind::LogPayload, b"", b"new");
        assert_eq!(new[1..5], 5u32.to_le_bytes());
        let only_old = Barrier::from_first_term(golden::CLUSTER, 2, &LockedKey::copy_from(&[2; 32]));
        assert_eq!(only_old.open(SealedKind::LogPayload, b"", &new), Err(OpenError::UnknownTerm(5)));
    }

    #[test]
    fn successor_requires_preceding_term() {
        let old = || Barrier::from_first_term(golden::CLUSTER, 1, &LockedKey::copy_from(&[1; 32]));
        let first = old();
        let second = old();
        let third = old();
        second.insert_term(2, &LockedKey::copy_from(&[2; 32]));
        third.insert_term(2, &LockedKey::copy_from(&[2; 32]));
        third.insert_term(3, &LockedKey::copy_from(&[3; 32]));
        let to_second = first.seal_successor(&second).unwrap();
        let to_third = second.seal_successor(&third).unwrap();
        assert_eq!(second.seal_successor(&first), None);

        assert_eq!(first.admit_successor(&to_third), Err(OpenError::UnknownTerm(2)));
        assert_eq!((first.admit_successor(&to_second), first.admit_successor(&to_third)), (Ok(2), Ok(3)));
        assert_eq!(first.admit_successor(&to_third), Ok(3));
        assert_eq!(first.terms(), [1, 2, 3]);
        let sealed = third.seal(SealedKind::LogPayload, b"", b"new");
        assert_eq!(first.open(SealedKind::LogPayload, b"", &sealed).unwrap().as_slice(), b"new");
        assert_eq!(first.seal(SealedKind::LogPayload, b"", b"")[1..5], 3u32.to_le_bytes());

        let chain = second.extend_chain(&old().extend_chain(b"", &second), &third);
        assert_eq!(third.extend_chain(&chain, &third), chain);
        let climber = old();
        assert_eq!((climber.lacks_chain_tip(&chain), climber.lacks_chain_tip(b"")), (Ok(true), Ok(false)));
        climber.admit_chain(&chain).unwrap();
        assert_eq!((climber.terms(), climber.lacks_chain_tip(&chain)), (vec![1, 2, 3], Ok(false)));
        assert_eq!(climber.admit_chain(&chain[1..]), Err(OpenError::Malformed));

        let outsider = Barrier::ephemeral(golden::CLUSTER);
        assert_eq!(outsider.admit_successor(&to_second), Err(OpenError::NotAuthentic));
        let mut renumbered = to_second;
        renumbered[0] = 4;
        assert_eq!(old().admit_successor(&renumbered), Err(OpenError::NotAuthentic));
    }

    #[test]
    fn seal_count_includes_earlier_processes() {
        let barrier = barrier();
        barrier.seal(SealedKind::LogPayload, b"", b"text");
        barrier.add_sealed_count(1, 7);
        barrier.add_sealed_count(2, 100);
        assert_eq!(barrier.sealed_by_active_term(), 8);
    }

    #[test]
    fn retiring_drops_old_terms_but_keeps_newest() {
        let barrier = barrier();
        let old = barrier.seal(SealedKind::LogPayload, b"", b"old");
        barrier.insert_term(2, &LockedKey::copy_from(&[2; 32]));
        barrier.insert_term(5, &LockedKey::copy_from(&[5; 32]));
        barrier.retire_before(2);
        assert_eq!((barrier.terms(), barrier.oldest_term()), (vec![2, 5], 2));
        assert_eq!(barrier.open(SealedKind::LogPayload, b"", &old), Err(OpenError::UnknownTerm(1)));
        barrier.retire_before(9);
        assert_eq!(barrier.terms(), [5]);
    }

    #[test]
    fn up_to_ignores_later_changes() {
        let barrier = barrier();
        barrier.insert_term(2, &LockedKey::copy_from(&[2; 32]));
        barrier.insert_term(5, &LockedKey::copy_from(&[5; 32]));
        let earlier = barrier.up_to(2).unwrap();
        barrier.retire_before(5);
        assert_eq!((earlier.terms(), earlier.cluster()), (vec![1, 2], barrier.cluster()));
        assert_eq!(record_term(&earlier.seal(SealedKind::BackupProof, b"", b"")), Some(2));
        for unknown in [0, 3, 6] {
            assert_eq!(barrier.up_to(unknown).unwrap_err(), OpenError::UnknownTerm(unknown));
        }
    }

    #[test]
    fn retired_term_cannot_decrypt() {
        let barrier = barrier();
        let seal = || barrier.seal(SealedKind::AccessKeySecret, b"key", b"secret");
        let old = seal();
        barrier.insert_term(2, &LockedKey::copy_from(&[2; 32]));
        let new = seal();
        assert_eq!((record_term(&old), record_term(&new), record_term(&new[..4])), (Some(1), Some(2), None));
        barrier.retire_before(2);
        assert_eq!(barrier.open(SealedKind::AccessKeySecret, b"key", &new).unwrap().as_slice(), b"secret");
        assert_eq!(barrier.open(SealedKind::AccessKeySecret, b"key", &old).err(), Some(OpenError::UnknownTerm(1)));
    }

    #[test]
    fn chain_is_trimmed_to_remaining_terms() {
        let barriers: Vec<Barrier> = (1..=3)
            .map(|newest| {
                let barrier = Barrier::from_first_term(golden::CLUSTER, 1, &LockedKey::copy_from(&[1; 32]));
                (2..=newest).for_each(|number| barrier.insert_term(number, &LockedKey::copy_from(&[2; 32])));
                barrier
            })
            .collect();
        let chain = barriers[0].extend_chain(b"", &barriers[1]);
        let chain = barriers[1].extend_chain(&chain, &barriers[2]);
        assert_eq!(Barrier::trim_chain(&chain, 1).unwrap(), chain);
        let cut = Barrier::trim_chain(&chain, 2).unwrap();
        assert!(!cut.is_empty() && cut.len() < chain.len());
        barriers[1].admit_chain(&cut).unwrap();
        assert_eq!(barriers[1].terms(), [1, 2, 3]);
        assert_eq!(barriers[0].admit_chain(&cut), Err(OpenError::UnknownTerm(2)));
        assert_eq!(Barrier::trim_chain(&chain, 3), Ok(Vec::new()));
        // Replaying the log supplies the chain of an older keyring.
        barriers[2].retire_before(3);
        barriers[2].admit_chain(&chain).unwrap();
        assert_eq!(barriers[2].terms(), [3]);
        assert_eq!(Barrier::trim_chain(&chain[1..], 3), Err(OpenError::Malformed));
    }

    #[test]
    fn barrier_is_send_and_sync() {
        fn shared<T: Send + Sync>() {}
        shared::<Barrier>();
    }

    #[test]
    fn debug_prints_cluster_and_terms_only() {
        let printed = format!("{:?}", Barrier::ephemeral(ClusterId([0; 16])));
        assert_eq!(printed, "Barrier { cluster: 00000000-0000-0000-0000-000000000000, terms: [1] }");
    }
}
