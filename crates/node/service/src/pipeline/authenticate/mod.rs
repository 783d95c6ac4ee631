//! Authentication: resolves a request's credential to a principal, using one snapshot of the state.
//!
//! A session created with a client certificate is tied to that certificate in both APIs, as are sessions derived from
//! it. Over gRPC, a session token is valid only together with that certificate, because there is no signature to prove
//! that the sender knows the secret access key. A session created through the AWS API can therefore be used over gRPC
//! only if it is tied to a certificate and that certificate is presented.

pub(crate) mod access_key_usage;
pub(crate) mod session;

use std::sync::Arc;

use key_service::{Barrier, SealedKind};
use net::LogThrottle;
use state::{AccessKey, Binding, CertificateName, State};
use types::{AccessKeyId, ApiError, ErrorCode, Plaintext, Principal, Timestamp, limits};
use zeroize::Zeroizing;

use super::caller::{Caller, Credential, SignatureCheck};
use super::key_cache::KeyCache;
use session::{Purpose, Session, Sessions};

const NOT_STARTED: &str = "The cluster is starting. Try again in a moment.";

/// An authenticated principal.
pub(crate) struct Authenticated {
    pub(crate) principal: Principal,
    /// The session, if the credential belongs to one.
    pub(crate) session: Option<Arc<Session>>,
}

/// Verifies credentials, and caches decrypted secret access keys and session tokens.
pub(crate) struct Authenticator {
    barrier: Arc<Barrier>,
    secrets: KeyCache<AccessKeyId, Zeroizing<Vec<u8>>>,
    sessions: Sessions,
    /// Unbound certificates that were logged recently.
    log_throttle: LogThrottle,
}

impl Authenticator {
    pub(crate) fn new(barrier: Arc<Barrier>) -> Self {
        let sessions = Sessions::new(barrier.clone());
        Self {
            barrier,
            secrets: KeyCache::new(limits::CACHED_ACCESS_KEYS),
            sessions,
            log_throttle: LogThrottle::default(),
        }
    }

    /// Logs a rate-limited warning if the caller's certificate is not bound to a principal.
    pub(crate) fn warn_if_unbound(&self, caller: &Caller, state: &State) {
        // No certificate can be bound before the cluster has a root user.
        let is_unbound = |uri: &&str| state.cluster().is_some() && binding(uri, state).is_none();
        let unbound = caller.credential.certificate().filter(is_unbound);
        if let Some(certificate) = unbound.filter(|uri| self.log_throttle.should_log(uri)) {
            let peer = caller.peer.map(tracing::field::display);
            tracing::warn!(
                certificate,
                peer,
                "client certificate is not bound to a user or role: it was revoked, or has never been bound"
            );
        }
    }

    /// Returns whether the cluster recognizes a credential. Does not verify that the caller owns it.
    pub(crate) fn recognizes(&self, credential: &Credential, state: &State) -> bool {
        match credential {
            Credential::Certificate(uri) | Credential::CertificateWithSession { uri, .. } => {
                binding(uri, state).is_some()
            }
            Credential::Signature(check) => match check.session_token() {
                Some(token) => self.sessions.open(token, state).is_some(),
                None => state.access_key(check.access_key_id()).is_some(),
            },
            Credential::Console(cookie) => self.cookie(cookie, state).is_some(),
            Credential::Nothing => false,
        }
    }

    /// Returns the principal and session that a token claims, without authenticating the caller.
    pub(crate) fn claimed(&self, credential: &Credential, state: &State) -> Option<Authenticated> {
        let session = self.claimed_session(credential, state)?;
        Some(Authenticated { principal: session.principal(state)?, session: Some(session) })
    }

    /// Decrypts the session in a credential, even if it has expired or been revoked.
    pub(crate) fn claimed_session(&self, credential: &Credential, state: &State) -> Option<Arc<Session>> {
        match credential {
            Credential::CertificateWithSession { token, .. } => {
                self.sessions.open(str::from_utf8(token.expose_secret()).ok()?, state)
            }
            Credential::Signature(check) => self.sessions.open(check.session_token()?, state),
            Credential::Console(cookie) => self.cookie(cookie, state),
            Credential::Certificate(_) | Credential::Nothing => None,
        }
    }

    /// Verifies a credential and returns its principal.
    ///
    /// # Errors
    /// UnrecognizedClient for an unknown access key, certificate or session; InvalidSignature; ExpiredToken;
    /// ServiceUnavailable if the cluster has no root user yet.
    pub(crate) fn authenticate(
        &self,
        credential: &Credential,
        state: &State,
        now: Timestamp,
    ) -> Result<Authenticated, ApiError> {
        if state.cluster().is_none() {
            return Err(ApiError::new(ErrorCode::ServiceUnavailable, NOT_STARTED));
        }
        match credential {
            Credential::Certificate(uri) => {
                let binding = binding(uri, state).ok_or_else(|| not_bound(uri))?;
                // A certificate that belongs to a closed account is still bound, but has no principal.
                let principal = state.principal_of_binding(binding).ok_or(ErrorCode::UnrecognizedClient)?;
                Ok(Authenticated::long_term(principal))
            }
            Credential::CertificateWithSession { uri, token } => {
                binding(uri, state).ok_or_else(|| not_bound(uri))?;
                let token = str::from_utf8(token.expose_secret()).map_err(|_| ErrorCode::UnrecognizedClient)?;
                let session = self.sessions.open(token, state).ok_or_else(|| self.sessions.rejection(token, state))?;
                if session.certificate.as_deref() != Some(uri.as_str()) {
                    return Err(ErrorCode::UnrecognizedClient.into());
                }
                Authenticated::in_session(session, &self.barrier, state, now)
            }
            Credential::Signature(check) => match check.session_token() {
                Some(token) => self.authenticate_signed_session(check.as_ref(), token, state, now),
                None => self.authenticate_access_key(check.as_ref(), state),
            },
            Credential::Console(cookie) => {
                let session = self.cookie(cookie, state).ok_or(ErrorCode::UnrecognizedClient)?;
                Authenticated::in_session(session, &self.barrier, state, now)
            }
            Credential::Nothing => Err(ErrorCode::MissingAuthenticationToken.into()),
        }
    }

    fn cookie(&self, cookie: &Plaintext, state: &State) -> Option<Arc<Session>> {
        Session::of_ticket(&self.barrier, state, Purpose::Cookie, cookie).map(Arc::new)
    }

    /// Evicts deleted or inactive access keys and expired sessions from the caches.
    pub(crate) fn evict_unusable(&self, state: &State) {
        self.secrets.retain(|id, _| state.access_key(id).is_some_and(|key| key.active));
        self.sessions.evict_expired(state.time());
    }

    /// Returns the number of cached secret access keys.
    #[cfg(test)]
    pub(crate) fn opened(&self) -> usize {
        self.secrets.len()
    }

    fn authenticate_access_key(&self, check: &dyn SignatureCheck, state: &State) -> Result<Authenticated, ApiError> {
        // Treat an access key in a closed account as if it did not exist.
        let is_in_use = |key: &&Arc<AccessKey>| key.active && state.principal_of_key(key).is_some();
        let Some(key) = state.access_key(check.access_key_id()).filter(is_in_use) else {
            check.verify(None)?;
            return Err(ErrorCode::UnrecognizedClient.into());
        };
        let secret = self.secrets.get_or_open(&key.id, key.changed_at, || self.open(key))?;
        check.verify(Some((&secret, key.changed_at)))?;
        state.principal_of_key(key).map(Authenticated::long_term).ok_or_else(|| ErrorCode::UnrecognizedClient.into())
    }

    /// Verifies the signature before checking expiry, so that a caller without the secret key learns nothing about the
    /// session.
    fn authenticate_signed_session(
        &self,
        check: &dyn SignatureCheck,
        token: &str,
        state: &State,
        now: Timestamp,
    ) -> Result<Authenticated, ApiError> {
        let session = self.sessions.open(token, state).ok_or_else(|| self.sessions.rejection(token, state))?;
        if session.access_key != *check.access_key_id() {
            return Err(ErrorCode::UnrecognizedClient.into());
        }
        check.verify(Some((session.secret.expose_secret(), session.begun_on)))?;
        Authenticated::in_session(session, &self.barrier, state, now)
    }

    fn open(&self, key: &AccessKey) -> Result<Zeroizing<Vec<u8>>, ApiError> {
        let name = key.id.as_str().as_bytes();
        self.barrier.open(SealedKind::AccessKeySecret, name, &key.secret).map_err(|error| {
            tracing::error!(%error, access_key = key.uid, "failed to decrypt a secret access key");
            ErrorCode::InternalService.into()
        })
    }
}

impl Authenticated {
    const fn long_term(principal: Principal) -> Self {
        Self { principal, session: None }
    }

    /// Checks that a session is neither expired nor revoked, and returns its principal. Used for tokens from every
    /// frontend.
    pub(crate) fn in_session(
        session: Arc<Session>,
        barrier: &Barrier,
        state: &State,
        now: Timestamp,
    ) -> Result<Self, ApiError> {
        if session.is_expired(now)
            || session.is_from_the_future(now)
            || state.all_sessions_revoked_since(session.begun_on)
        {
            return Err(ErrorCode::ExpiredToken.into());
        }
        session.check_term(barrier, state, now)?;
        if session.is_revoked(state) {
            return Err(ErrorCode::UnrecognizedClient.into());
        }
        let principal = session.principal(state).filter(|principal| state.is_principal_active(principal));
        let principal = principal.ok_or(ErrorCode::UnrecognizedClient)?;
        Ok(Self { principal, session: Some(session) })
    }
}

/// Rejects an unbound client certificate, since a session created with it would be unusable.
///
/// # Errors
/// UnrecognizedClient.
pub(crate) fn must_be_bound(credential: &Credential, state: &State) -> Result<(), ApiError> {
    match credential.certificate() {
        Some(uri) if binding(uri, state).is_none() => {
            let ApiError { code, message, .. } = not_bound(uri);
            Err(ApiError::new(
                code,
                format!(
                    "{message} Alternatively, connect without the certificate, because the token alone is sufficient."
                ),
            ))
        }
        _ => Ok(()),
    }
}

fn not_bound(uri: &str) -> ApiError {
    let text = format!(
        "The client certificate {uri} is not bound to a user or role: it was revoked, or has never been bound. Ask an \
         administrator for a new certificate with a new URI."
    );
    ApiError::new(ErrorCode::UnrecognizedClient, text)
}

fn binding<'s>(uri: &str, state: &'s State) -> Option<&'s Arc<Binding>> {
    // Frontends do not report which CA signed the certificate, so a binding that is pinned to a CA never matches.
    state.binding(&CertificateName::Uri(uri.into())).filter(|binding| binding.pinned_ca.is_none())
}
