//! Decides which barrier key terms can authenticate a token or a ticket.
//!
//! Old terms stay in the keyring to decrypt old data, and a stolen copy of the cluster holds them too. Its holder
//! chooses every claim in a token, including the dates, so the term itself must expire.

use key_service::{Barrier, Keyring, SealedKind, record_term};
use state::State;
use types::{ErrorCode, Timestamp, limits};
use zeroize::Zeroizing;

/// The barrier key term that encrypted a token or a ticket. [Check](Self::check) it on every use.
#[derive(Clone, Copy)]
pub(super) struct TokenTerm(u32);

/// Decrypts a token or a ticket.
pub(super) fn decrypt(
    barrier: &Barrier,
    kind: SealedKind,
    context: &[u8],
    sealed: &[u8],
) -> Option<(Zeroizing<Vec<u8>>, TokenTerm)> {
    Some((barrier.open(kind, context, sealed).ok()?, TokenTerm(record_term(sealed)?)))
}

impl TokenTerm {
    /// # Errors
    /// ExpiredToken if an operator has revoked the term's tokens, or if all genuine ones have expired.
    pub(super) fn check(self, barrier: &Barrier, state: &State, now: Timestamp) -> Result<(), ErrorCode> {
        if state.token_revocation().is_some_and(|revocation| self.0 < revocation.term) {
            return Err(ErrorCode::ExpiredToken);
        }
        // Almost every token uses the active term, which saves decoding the keyring.
        if self.0 < barrier.active_term()
            && self.superseded_at(state)?.is_some_and(|at| now.since(at) > limits::TOKEN_LIFETIME)
        {
            return Err(ErrorCode::ExpiredToken);
        }
        Ok(())
    }

    /// Returns when a later term was created, or `None` if `state` has none.
    fn superseded_at(self, state: &State) -> Result<Option<Timestamp>, ErrorCode> {
        let Some(stored) = state.keyring() else { return Ok(None) };
        let keyring = Keyring::decode(&stored.sealed).map_err(|error| {
            tracing::error!(%error, "failed to decode the replicated keyring");
            ErrorCode::InternalService
        })?;
        // No term is newer than its keyring, which bounds a date that is missing or came from a wrong clock.
        let created = |term| keyring.term_created(term).map_or(stored.at, |created| created.min(stored.at));
        Ok(keyring.terms().filter(|term| *term > self.0).map(created).min())
    }
}
