//! Node-local barrier key terms, for records that outlive the cluster's terms.
//!
//! All local terms are stored in one record sealed by the cluster's barrier: `(number u32 | subkeys 64)*`. Retiring a
//! cluster term therefore requires re-encrypting only that record, however much data the local terms protect.

use zeroize::Zeroizing;

use crate::barrier::{Barrier, OpenError, SUBKEYS_BYTES, SealedKind, Term};
use crate::random;

/// Encoded size of one term.
const TERM_BYTES: usize = 4 + SUBKEYS_BYTES;

impl Barrier {
    /// Creates a node-local barrier with one new term.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    #[must_use]
    pub fn create_local(&self) -> Self {
        Self::from_first_term(self.cluster(), 1, &random::key())
    }

    /// Returns a copy of this barrier with a new term, which becomes the active one.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    #[must_use]
    pub fn with_new_term(&self) -> Self {
        let next = Self::from_first_term(self.cluster(), self.active_term() + 1, &random::key());
        next.adopt(self);
        next
    }

    /// Encrypts the terms of the node-local barrier `own`. `name` distinguishes it from other local barriers.
    ///
    /// # Panics
    /// Under the same conditions as [`Self::seal`].
    pub fn seal_local(&self, name: &[u8], own: &Self) -> Vec<u8> {
        let held = own.term_snapshot();
        // Preallocate, so that no reallocation leaves a copy of the keys behind.
        let mut terms = Zeroizing::new(Vec::with_capacity(held.len() * TERM_BYTES));
        for term in held.iter() {
            terms.extend_from_slice(&term.number.to_le_bytes());
            terms.extend_from_slice(term.subkeys().as_slice());
        }
        self.seal(SealedKind::OwnTerms, name, &terms)
    }

    /// Decrypts a node-local barrier encrypted by [`Self::seal_local`].
    pub fn open_local(&self, name: &[u8], sealed: &[u8]) -> Result<Self, OpenError> {
        let opened = self.open(SealedKind::OwnTerms, name, sealed)?;
        let (terms, []) = opened.as_chunks::<TERM_BYTES>() else { return Err(OpenError::Malformed) };
        let mut own: Option<Self> = None;
        for term in terms {
            let (number, subkeys) = term.split_first_chunk::<4>().ok_or(OpenError::Malformed)?;
            let subkeys = subkeys.first_chunk::<SUBKEYS_BYTES>().ok_or(OpenError::Malformed)?;
            let term = Term::from_subkeys(u32::from_le_bytes(*number), subkeys);
            match &own {
                None => own = Some(Self::from_term(self.cluster(), term)),
                Some(own) => own.insert(term.into()),
            }
        }
        own.ok_or(OpenError::Malformed)
    }
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;

    #[test]
    fn local_terms_outlive_cluster_terms() {
        let cluster = Barrier::ephemeral(ClusterId([1; 16]));
        let first = cluster.create_local();
        let old = first.seal(SealedKind::AuditRun, b"place", b"old");
        let both = first.with_new_term();
        assert_eq!((first.terms(), both.terms()), (vec![1], vec![1, 2]));
        let new = both.seal(SealedKind::AuditRun, b"place", b"new");

        let sealed = cluster.seal_local(b"node 1", &both);
        let opened = cluster.open_local(b"node 1", &sealed).unwrap();
        assert_eq!((opened.terms(), opened.cluster()), (vec![1, 2], cluster.cluster()));
        assert_eq!(opened.open(SealedKind::AuditRun, b"place", &old).unwrap().as_slice(), b"old");
        assert_eq!(opened.open(SealedKind::AuditRun, b"place", &new).unwrap().as_slice(), b"new");
        assert_eq!(cluster.open(SealedKind::AuditRun, b"place", &old), Err(OpenError::NotAuthentic));
    }

    #[test]
    fn local_terms_require_matching_name_and_format() {
        let cluster = Barrier::ephemeral(ClusterId([1; 16]));
        let sealed = cluster.seal_local(b"node 1", &cluster.create_local());
        assert_eq!(cluster.open_local(b"node 2", &sealed).unwrap_err(), OpenError::NotAuthentic);
        for length in [0, TERM_BYTES - 1, TERM_BYTES + 1] {
            let sealed = cluster.seal(SealedKind::OwnTerms, b"node 1", &vec![0; length]);
            assert_eq!(cluster.open_local(b"node 1", &sealed).unwrap_err(), OpenError::Malformed);
        }
    }
}
