//! The keyring: a file on each node that holds the barrier key terms, encrypted under the root key, and one wrapped
//! copy of the root key for each provider.
//!
//! The AAD of a wrapped root key is `"conclave/root-key/v2" | cluster id | provider kind | id length u16 | id | added
//! u64`. If the date is unknown, the label is `"conclave/root-key/v1"` and the last field is omitted. The AAD of a term
//! is `"conclave/barrier-term/v2" | cluster id | number u32 | created u64`, or `"conclave/barrier-term/v1" | cluster id
//! | number u32` if its creation time is unknown.

mod change;
mod format;

#[cfg(test)]
mod tests;

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use types::{ClusterId, Timestamp};

use crate::barrier::Barrier;
use crate::committing_aead::{self, KeyKind, SealingKey};
use crate::encoding::put_prefixed;
use crate::memory::LockedKey;
use crate::provider::{ProviderError, ProviderFailure, ProviderName, RootKey, RootKeyProvider};
use crate::random;

pub use self::change::{ChangeError, ProviderReport, VerifyError};
pub use self::format::KeyringFormatError;

const MAX_WRAPS: usize = 16;
const MAX_TERMS: usize = 1024;
const MAX_ID_BYTES: usize = 255;
const MAX_WRAP_BYTES: usize = 4 << 10;
/// Maximum size of a keyring file. This is larger than any keyring that the limits above allow.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// A cluster's encrypted barrier key terms, and the wrapped copies of the root key that encrypts them. A keyring
/// contains no plaintext keys.
#[derive(Clone, PartialEq, Eq)]
pub struct Keyring {
    cluster: ClusterId,
    /// Never empty.
    wraps: Vec<Wrap>,
    /// Sorted by number and never empty.
    terms: Vec<SealedTerm>,
}

#[derive(Clone, PartialEq, Eq)]
struct Wrap {
    name: ProviderName,
    added: Option<Timestamp>,
    wrapped: Vec<u8>,
}

#[derive(Clone, PartialEq, Eq)]
struct SealedTerm {
    number: u32,
    created: Option<Timestamp>,
    sealed: Vec<u8>,
}

/// The keys of an unsealed keyring.
#[derive(Debug)]
pub struct Unsealed {
    pub barrier: Barrier,
    /// Needed to add terms and providers. Callers that do neither should drop it immediately.
    pub root: RootKey,
    /// The provider that unwrapped the root key.
    pub opened_by: ProviderName,
    /// The providers that were tried first and failed.
    pub failures: Vec<ProviderFailure>,
}

/// An error reading or writing a keyring file.
#[derive(Debug, thiserror::Error)]
pub enum KeyringError {
    #[error("could not {what} keyring {}", path.display())]
    Io {
        /// The operation that failed.
        what: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// The file exists but is not a valid keyring.
    #[error("keyring {} is corrupt", path.display())]
    Corrupt { path: PathBuf, source: KeyringFormatError },
}

/// Why a keyring could not be unsealed.
#[derive(Debug, thiserror::Error)]
pub enum UnsealError {
    /// None of the available providers has a wrapped root key in the keyring.
    #[error("the keyring is wrapped by {}, but the available providers are: {}", list(wrapped_by), list(configured))]
    NoProvider {
        /// The providers in the keyring.
        wrapped_by: Vec<ProviderName>,
        /// The available providers.
        configured: Vec<ProviderName>,
    },
    /// Every provider that has a wrapped root key in the keyring failed to unwrap it.
    #[error("{}", describe_failures(.0))]
    Providers(Vec<ProviderFailure>),
    /// The root key was unwrapped, but it cannot decrypt one of the terms.
    #[error("the root key cannot decrypt barrier term {0}")]
    Term(u32),
}

impl Keyring {
    /// Generates the root key and first barrier key term of a new cluster. Any one of `providers` can unseal the
    /// keyring.
    ///
    /// # Errors
    /// [`ChangeError`] if there are no providers or too many, or one fails to wrap the root key.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn create(
        cluster: ClusterId,
        providers: &[&dyn RootKeyProvider],
        now: Timestamp,
    ) -> Result<(Self, Unsealed), ChangeError> {
        let (first, others) = providers.split_first().ok_or(ChangeError::NoProviders)?;
        let root = RootKey::generate();
        let term = random::key();
        let wraps = vec![Wrap::new(cluster, *first, &root, now)?];
        let terms = vec![SealedTerm::new(&random::bytes(), cluster, 1, Some(now), &root, &term)];
        let mut keyring = Self { cluster, wraps, terms };
        for other in others {
            keyring.add_provider(&root, *other, now)?;
        }
        let barrier = Barrier::from_first_term(cluster, 1, &term);
        Ok((keyring, Unsealed { barrier, root, opened_by: ProviderName::of(*first), failures: Vec::new() }))
    }

    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    pub fn newest_term(&self) -> u32 {
        self.terms.last().map_or(0, |term| term.number)
    }

    pub fn oldest_term(&self) -> u32 {
        self.terms.first().map_or(0, |term| term.number)
    }

    /// Returns the term numbers in ascending order.
    pub fn terms(&self) -> impl Iterator<Item = u32> {
        self.terms.iter().map(|term| term.number)
    }

    /// Returns when a term was created, or `None` if it does not exist or the time is unknown.
    pub fn term_created(&self, number: u32) -> Option<Timestamp> {
        self.terms.iter().find(|term| term.number == number)?.created
    }

    /// Returns the providers that can unseal the keyring.
    pub fn providers(&self) -> impl Iterator<Item = &ProviderName> {
        self.wraps.iter().map(|wrap| &wrap.name)
    }

    /// Returns when a provider was added, or `None` if it is absent or the time is unknown.
    pub fn provider_added(&self, name: &ProviderName) -> Option<Timestamp> {
        self.wraps.iter().find(|wrap| wrap.name == *name)?.added
    }

    /// Reads a keyring file. A missing file is an I/O error of kind `NotFound`.
    pub fn load(path: &Path) -> Result<Self, KeyringError> {
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
            .map_err(|source| KeyringError::Io { what: "read", path: path.to_owned(), source })?;
        Self::decode(&bytes).map_err(|source| KeyringError::Corrupt { path: path.to_owned(), source })
    }

    /// Atomically and durably replaces the keyring file.
    pub fn store(&self, path: &Path) -> Result<(), KeyringError> {
        atomic_file::replace(path, &self.encode()).map_err(|source| KeyringError::Io {
            what: "write",
            path: path.to_owned(),
            source,
        })
    }

    /// Decrypts all terms, using the first provider that unwraps the root key.
    ///
    /// # Errors
    /// [`UnsealError`], which lists the providers and why each failed.
    pub fn unseal(&self, providers: &[&dyn RootKeyProvider]) -> Result<Unsealed, UnsealError> {
        let mut failures = Vec::new();
        for provider in providers {
            let Some(wrap) = self.find_wrap(*provider) else { continue };
            match wrap.open(self.cluster, *provider) {
                Ok(root) => {
                    let barrier = self.open_terms(&root)?;
                    let opened_by = wrap.name.clone();
                    return Ok(Unsealed { barrier, root, opened_by, failures });
                }
                Err(failure) => failures.push(failure),
            }
        }
        if !failures.is_empty() {
            return Err(UnsealError::Providers(failures));
        }
        let configured = providers.iter().map(|provider| ProviderName::of(*provider)).collect();
        Err(UnsealError::NoProvider { wrapped_by: self.providers().cloned().collect(), configured })
    }

    /// Returns the root key as wrapped by the provider `name`.
    pub(crate) fn wrapped_by(&self, name: &ProviderName) -> Option<&[u8]> {
        self.wraps.iter().find(|wrap| wrap.name == *name).map(|wrap| wrap.wrapped.as_slice())
    }

    fn find_wrap(&self, provider: &dyn RootKeyProvider) -> Option<&Wrap> {
        self.wraps.iter().find(|wrap| wrap.name.identifies(provider))
    }

    fn open_terms(&self, root: &RootKey) -> Result<Barrier, UnsealError> {
        let mut barrier: Option<Barrier> = None;
        for term in &self.terms {
            let key = term.open(self.cluster, root).ok_or(UnsealError::Term(term.number))?;
            match &mut barrier {
                Some(barrier) => barrier.insert_term(term.number, &key),
                none => *none = Some(Barrier::from_first_term(self.cluster, term.number, &key)),
            }
        }
        Ok(barrier.expect("a keyring has at least one term"))
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let terms: Vec<u32> = self.terms.iter().map(|term| term.number).collect();
        f.debug_struct("Keyring")
            .field("cluster", &format_args!("{}", self.cluster))
            .field("providers", &self.providers().map(|name| &name.id).collect::<Vec<_>>())
            .field("terms", &terms)
            .finish()
    }
}

impl Wrap {
    /// Wraps the root key with a newly added provider, and verifies that the result can be unwrapped.
    fn new(
        cluster: ClusterId,
        provider: &dyn RootKeyProvider,
        root: &RootKey,
        now: Timestamp,
    ) -> Result<Self, ProviderFailure> {
        // The file format uses zero for an unknown time, so treat the Unix epoch as unknown.
        let added = Some(now).filter(|now| now.as_millis() > 0);
        Self::wrap_and_verify(cluster, provider, root, added, |aad| provider.wrap(root, aad))
    }

    /// Wraps a new root key with the same provider as `old`, and verifies that the result can be unwrapped.
    fn renewed(
        old: &Self,
        cluster: ClusterId,
        provider: &dyn RootKeyProvider,
        root: &RootKey,
    ) -> Result<Self, ProviderFailure> {
        Self::wrap_and_verify(cluster, provider, root, old.added, |aad| provider.rewrap(&old.wrapped, root, aad))
    }

    fn wrap_and_verify(
        cluster: ClusterId,
        provider: &dyn RootKeyProvider,
        root: &RootKey,
        added: Option<Timestamp>,
        wrap: impl FnOnce(&[u8]) -> Result<Vec<u8>, ProviderError>,
    ) -> Result<Self, ProviderFailure> {
        let name = ProviderName::of(provider);
        let failed = |source| ProviderFailure { name: ProviderName::of(provider), source };
        if name.id.is_empty() || name.id.len() > MAX_ID_BYTES {
            return Err(failed(ProviderError::Unavailable("its ID must be 1 to 255 bytes".to_owned())));
        }
        let wrapped = wrap(&wrap_aad(cluster, &name, added)).map_err(failed)?;
        if wrapped.is_empty() || wrapped.len() > MAX_WRAP_BYTES {
            return Err(failed(ProviderError::Unavailable("its wrapped key must be 1 to 4096 bytes".to_owned())));
        }
        let created = Self { name, added, wrapped };
        let back = created.open(cluster, provider)?;
        if !back.expose_secret().ct_eq(root.expose_secret()) {
            return Err(failed(ProviderError::Refused));
        }
        Ok(created)
    }

    fn open(&self, cluster: ClusterId, provider: &dyn RootKeyProvider) -> Result<RootKey, ProviderFailure> {
        let root = provider.unwrap(&self.wrapped, &wrap_aad(cluster, &self.name, self.added));
        root.map_err(|source| ProviderFailure { name: self.name.clone(), source })
    }
}

impl SealedTerm {
    fn new(
        salt: &[u8; committing_aead::SALT_BYTES],
        cluster: ClusterId,
        number: u32,
        created: Option<Timestamp>,
        root: &RootKey,
        term: &LockedKey,
    ) -> Self {
        // The file format uses zero for an unknown time, so treat the Unix epoch as unknown.
        let created = created.filter(|created| created.as_millis() > 0);
        let aad = term_aad(cluster, number, created);
        let sealed = committing_aead::wrap_key(salt, &root_name(cluster), root.expose_secret(), &aad, term);
        Self { number, created, sealed }
    }

    fn open(&self, cluster: ClusterId, root: &RootKey) -> Option<LockedKey> {
        let aad = term_aad(cluster, self.number, self.created);
        committing_aead::unwrap_key(&root_name(cluster), root.expose_secret(), &aad, &self.sealed).ok()
    }
}

const fn root_name(cluster: ClusterId) -> SealingKey {
    SealingKey { kind: KeyKind::Root, account: None, id: cluster.0, number: 0 }
}

fn wrap_aad(cluster: ClusterId, name: &ProviderName, added: Option<Timestamp>) -> Vec<u8> {
    let label = if added.is_some() { b"conclave/root-key/v2" } else { b"conclave/root-key/v1" };
    let mut aad = label.to_vec();
    aad.extend_from_slice(&cluster.0);
    aad.push(name.kind as u8);
    put_prefixed(&mut aad, name.id.as_bytes());
    aad.extend(added.into_iter().flat_map(|added| added.as_millis().to_le_bytes()));
    aad
}

fn term_aad(cluster: ClusterId, number: u32, created: Option<Timestamp>) -> Vec<u8> {
    match created {
        None => [b"conclave/barrier-term/v1".as_slice(), &cluster.0, &number.to_le_bytes()].concat(),
        Some(created) => [
            b"conclave/barrier-term/v2".as_slice(),
            &cluster.0,
            &number.to_le_bytes(),
            &created.as_millis().to_le_bytes(),
        ]
        .concat(),
    }
}

fn list<T: fmt::Display>(items: &[T]) -> String {
    if items.is_empty() {
        return "none".to_owned();
    }
    items.iter().map(T::to_string).collect::<Vec<_>>().join(", ")
}

/// An error can have only one source, so the causes of multiple failures are included in the message.
fn describe_failures(failures: &[ProviderFailure]) -> String {
    if failures.iter().all(|failure| matches!(failure.source, ProviderError::WrongPassphrase)) {
        return ProviderError::WrongPassphrase.to_string();
    }
    let message: Vec<String> = failures.iter().map(ProviderFailure::with_causes).collect();
    format!("no provider could unwrap the root key: {}", list(&message))
}
