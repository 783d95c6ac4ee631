//! Keyring changes: adding and retiring terms and providers, rotating the root key, and replacing unseal shares.
//!
//! Each change is atomic and happens in memory only. The caller must persist the keyring on every node. A wrapped root
//! key is added only after its provider has unwrapped it and produced the same root key.

use types::Timestamp;

use super::{Keyring, MAX_TERMS, MAX_WRAPS, SealedTerm, UnsealError, Wrap, list};
use crate::barrier::Barrier;
use crate::provider::{ProviderError, ProviderFailure, ProviderName, RootKey, RootKeyProvider};
use crate::random;

/// Why a keyring change failed.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    /// A keyring without providers could never be unsealed.
    #[error("a keyring needs at least one provider")]
    NoProviders,
    /// The root key does not belong to this keyring.
    #[error("the root key cannot decrypt barrier term {0}")]
    Term(u32),
    /// The keyring has reached the maximum number of terms or wrapped root keys.
    #[error("the keyring cannot hold more {0}")]
    Full(&'static str),
    /// A provider failed to wrap the root key or to unwrap it again.
    #[error("the root key cannot be wrapped")]
    Provider(#[from] ProviderFailure),
    #[error("the keyring already contains the {0}")]
    Present(ProviderName),
    #[error("the keyring does not contain the {0}")]
    Absent(ProviderName),
    #[error(
        "the {0} is the last provider, and the keyring cannot be unsealed without one. Add another first with \
        `conclave operator provider add`"
    )]
    Last(ProviderName),
    /// Root key rotation needs every provider, and the listed providers are unavailable.
    #[error("all providers must wrap the new root key, but these are not available: {}", list(.0))]
    NotAvailable(Vec<ProviderName>),
}

impl ChangeError {
    /// Returns whether the change failed because a PKCS#11 token does not have its wrapping key. The token can be asked
    /// to generate one.
    pub const fn lacks_key(&self) -> bool {
        matches!(self, Self::Provider(ProviderFailure { source: ProviderError::NoKey { .. }, .. }))
    }
}

impl From<UnsealError> for ChangeError {
    fn from(error: UnsealError) -> Self {
        match error {
            UnsealError::Term(number) => Self::Term(number),
            // Decrypting terms with the root key does not involve a provider, so these variants cannot occur.
            UnsealError::NoProvider { .. } | UnsealError::Providers(_) => Self::NoProviders,
        }
    }
}

/// The result of verifying one provider's wrapped root key.
#[derive(Debug)]
pub struct ProviderReport {
    pub name: ProviderName,
    /// `Ok` if the wrapped root key unseals the keyring.
    pub outcome: Result<(), VerifyError>,
}

/// Why a wrapped root key could not be verified.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The provider was not supplied, so its wrapped root key was not checked.
    #[error("it is not available")]
    NotAvailable,
    /// The provider failed to unwrap the root key.
    #[error(transparent)]
    Provider(ProviderError),
    /// The unwrapped key cannot decrypt the terms.
    #[error("it returned a key that cannot decrypt barrier term {0}")]
    Term(u32),
}

impl Keyring {
    /// Adds a new active barrier key term and returns a barrier that contains it.
    ///
    /// # Correctness
    /// The keyring must be durable before anything encrypted under the new term is written.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn add_term(&mut self, root: &RootKey, now: Timestamp) -> Result<Barrier, ChangeError> {
        if self.terms.len() >= MAX_TERMS {
            return Err(ChangeError::Full("barrier terms: enable `keys.retire_barrier_terms` to remove old ones"));
        }
        let number = self.newest_term().checked_add(1).ok_or(ChangeError::Full("barrier term numbers"))?;
        let barrier = self.open_terms(root)?;
        let term = random::key();
        self.terms.push(SealedTerm::new(&random::bytes(), self.cluster, number, Some(now), root, &term));
        barrier.insert_term(number, &term);
        Ok(barrier)
    }

    /// Removes the terms before `oldest`, always keeping the newest, and returns how many were removed. Does not need
    /// the root key.
    ///
    /// # Correctness
    /// No data that any node still needs may be encrypted under those terms.
    pub fn retire_terms_before(&mut self, oldest: u32) -> usize {
        let before = self.terms.len();
        let oldest = oldest.min(self.newest_term());
        self.terms.retain(|term| term.number >= oldest);
        before - self.terms.len()
    }

    /// Adds `new` as a provider that can unseal the keyring. Fails if it is already present.
    pub fn add_provider(
        &mut self,
        root: &RootKey,
        new: &dyn RootKeyProvider,
        now: Timestamp,
    ) -> Result<(), ChangeError> {
        self.open_terms(root)?;
        if self.find_wrap(new).is_some() {
            return Err(ChangeError::Present(ProviderName::of(new)));
        }
        if self.wraps.len() >= MAX_WRAPS {
            return Err(ChangeError::Full("providers: remove one with `conclave operator provider remove`"));
        }
        self.wraps.push(Wrap::new(self.cluster, new, root, now)?);
        Ok(())
    }

    /// Removes a provider's wrapped root key. The last provider cannot be removed.
    ///
    /// # Correctness
    /// The provider can still unseal old copies of the file. If it was compromised, the root key and the barrier key
    /// term must be rotated too.
    pub fn remove_provider(&mut self, name: &ProviderName) -> Result<(), ChangeError> {
        let index = self.wrap_index(name)?;
        if self.wraps.len() == 1 {
            return Err(ChangeError::Last(name.clone()));
        }
        self.wraps.remove(index);
        Ok(())
    }

    /// Reports whether each wrapped root key unseals the keyring with the given providers.
    pub fn verify(&self, providers: &[&dyn RootKeyProvider]) -> Vec<ProviderReport> {
        let outcome = |wrap: &Wrap| {
            let provider = providers.iter().find(|provider| wrap.name.identifies(**provider));
            let provider = provider.ok_or(VerifyError::NotAvailable)?;
            let root = wrap.open(self.cluster, *provider).map_err(|failure| VerifyError::Provider(failure.source))?;
            match self.open_terms(&root) {
                Err(UnsealError::Term(number)) => Err(VerifyError::Term(number)),
                _ => Ok(()),
            }
        };
        let report = |wrap: &Wrap| ProviderReport { name: wrap.name.clone(), outcome: outcome(wrap) };
        self.wraps.iter().map(report).collect()
    }

    /// Generates and returns a new root key. Every provider wraps the new key and verifies the result, the terms are
    /// re-encrypted under the new key, and the old wrapped keys are dropped. The term keys do not change.
    ///
    /// # Errors
    /// [`ChangeError`], which leaves the keyring unchanged. Every provider in the keyring must be available.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn rotate_root(&mut self, root: &RootKey, providers: &[&dyn RootKeyProvider]) -> Result<RootKey, ChangeError> {
        let available = |wrap: &Wrap| providers.iter().copied().find(|provider| wrap.name.identifies(*provider));
        let missing = self.wraps.iter().filter(|wrap| available(wrap).is_none());
        let missing: Vec<ProviderName> = missing.map(|wrap| wrap.name.clone()).collect();
        if !missing.is_empty() {
            return Err(ChangeError::NotAvailable(missing));
        }
        let new = RootKey::generate();
        let renew = |(wrap, provider)| Wrap::renewed(wrap, self.cluster, provider, &new);
        let pairs = self.wraps.iter().filter_map(|wrap| Some((wrap, available(wrap)?)));
        let wraps = pairs.map(renew).collect::<Result<Vec<_>, _>>()?;
        let reseal = |term: &SealedTerm| {
            let key = term.open(self.cluster, root).ok_or(ChangeError::Term(term.number))?;
            Ok(SealedTerm::new(&random::bytes(), self.cluster, term.number, term.created, &new, &key))
        };
        let terms = self.terms.iter().map(reseal).collect::<Result<Vec<_>, ChangeError>>()?;

        let rotated = Self { cluster: self.cluster, wraps, terms };
        rotated.open_terms(&new)?;
        *self = rotated;
        Ok(new)
    }

    fn wrap_index(&self, name: &ProviderName) -> Result<usize, ChangeError> {
        let index = self.wraps.iter().position(|wrap| wrap.name == *name);
        index.ok_or_else(|| ChangeError::Absent(name.clone()))
    }
}
