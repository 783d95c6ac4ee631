//! Sessions: temporary credentials.
//!
//! Sessions are stateless. The token holds everything the cluster knows about a session, encrypted by the encryption
//! barrier, so any node can accept it and issuing one requires no log entry. The holder's permissions are looked up on
//! every request, in that request's state snapshot.
//!
//! A token also holds the log index of the state at the time it was issued. A revocation modifies the user or role and
//! invalidates every session issued at an earlier index. The comparison uses log indices because clocks can disagree.
//! Decrypted tokens are cached in memory, like decrypted secret access keys.
//!
//! A token also names everything that the session came from: users, roles, an access key, MFA devices, a certificate or
//! an identity provider. Each request checks that none of them has been revoked since that index.
//!
//! A cluster restored from a backup may have lost revocations. A token is therefore bound to one cluster epoch and
//! cannot be decrypted in any other.
//!
//! A session that the cluster ended together with all others is reported as expired, because that is the only error
//! after which the AWS SDKs fetch a new one. A revocation that targets its holder is reported as an invalid token.

pub(crate) mod access_key_id;
mod ancestors;
mod claims;
mod derive;
mod key_term;
mod origin;
mod password;
mod ticket;

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::{Barrier, SealedKind, record_term};
use policy::{Kind, Policy};
use state::{Lineage, LoadedPolicy, Parent, PolicyRef, State};
use types::{ErrorCode, Principal, Tag, Timestamp, UniqueId, limits};

use self::key_term::{TokenTerm, decrypt};
use crate::pipeline::key_cache::KeyCache;

pub(crate) use ancestors::Ancestors;
pub(crate) use claims::{Claims, Federation, Holder};
pub(crate) use derive::Derived;
pub(crate) use origin::Origin;
pub(crate) use password::seal_with_origin;
pub(crate) use ticket::{ConsoleAttributes, Purpose, SignedInUser, open_payload, seal_payload};

pub(crate) const PREFIX: &str = "v1.";
/// The name of the inline session policy in authorization decisions.
const SESSION_POLICY: &str = "session policy";

/// A session decrypted from its token.
pub(crate) struct Session {
    claims: Claims,
    term: TokenTerm,
    policy: Option<Arc<Policy>>,
    /// Additional attributes of a console session.
    pub(crate) console: Option<ConsoleAttributes>,
    /// The credentials that were presented at sign-in. `None` for an STS session, unless it was derived from a password
    /// session or a single sign-on session.
    pub(crate) origin: Option<Origin>,
    /// The client ID that admitted the federated subject. It is built once, because every request checks it.
    audience: Option<Parent>,
}

impl std::ops::Deref for Session {
    type Target = Claims;

    fn deref(&self) -> &Claims {
        &self.claims
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Session({})", self.claims.access_key.as_str())
    }
}

impl Session {
    /// Decrypts a token. Returns `None` if this cluster did not issue it.
    pub(crate) fn open(barrier: &Barrier, lineage: Option<Lineage>, token: &str) -> Option<Self> {
        let sealed = ciphertext(token)?;
        match decrypt(barrier, SealedKind::SessionToken, epoch_binding(lineage.as_ref()), &sealed) {
            Some((opened, term)) => Self::of(Claims::decode(&opened)?, term, None),
            None => password::open(barrier, lineage, &sealed),
        }
    }

    fn of(claims: Claims, term: TokenTerm, console: Option<ConsoleAttributes>) -> Option<Self> {
        let policy = claims.policy.as_deref().map(|text| Policy::parse(text, Kind::Identity)).transpose().ok()?;
        let audience = claims.subject().map(|it| Parent::audience(&it.provider, &it.audience));
        Some(Self { claims, term, policy: policy.map(Arc::new), console, origin: None, audience })
    }

    /// Checks that the barrier key term of the session's token can still authenticate it.
    pub(crate) fn check_term(&self, barrier: &Barrier, state: &State, now: Timestamp) -> Result<(), ErrorCode> {
        self.term.check(barrier, state, now)
    }

    /// Returns the session's principal in `state`, or `None` if the holder was deleted or the session was revoked.
    pub(crate) fn principal(&self, state: &State) -> Option<Principal> {
        let claims = &self.claims;
        match &claims.holder {
            Holder::Root => {
                let root = Principal::Root(claims.account);
                state.principal_unchanged_since(&root, claims.begun_on).then_some(root)
            }
            Holder::User(id) => {
                let user = state.user(id).filter(|user| user.account == claims.account)?;
                state.is_unrevoked(&Parent::User(user.id), claims.begun_on).then(|| user.principal())
            }
            Holder::Role { role, session } => {
                let role = state.role(role).filter(|role| role.account == claims.account)?;
                state
                    .is_unrevoked(&Parent::Role(role.id), claims.begun_on)
                    .then(|| role.limited_session(session.clone(), self.customer_policies()))
            }
        }
    }

    /// Returns whether the session was signed out, or a credential that it depends on was revoked.
    pub(crate) fn is_revoked(&self, state: &State) -> bool {
        let is_unbound = |uri: &Arc<str>| !state.is_unrevoked(&Parent::Certificate(uri.clone()), self.begun_on);
        self.certificate.as_ref().is_some_and(is_unbound)
            || state.all_sessions_revoked_since(self.begun_on)
            || self.ancestors.is_revoked(state, self.begun_on)
            || !self.credentials.iter().chain(&self.audience).all(|parent| state.is_unrevoked(parent, self.begun_on))
            || self.subject().is_some_and(|it| {
                !state.accepts_audience(&it.provider, &it.audience)
                    || state.is_subject_revoked(&it.provider, &it.subject, self.begun_on)
            })
            || self.origin.as_ref().is_some_and(|origin| origin.is_revoked(state))
            || (self.origin.is_some() && state.is_session_revoked(&self.access_key))
    }

    /// Returns whether the session depends only on its holder, so that `apply` can detect every revocation of it.
    pub(crate) fn is_plain_sts(&self) -> bool {
        self.origin.is_none() && self.subject().is_none() && self.ancestors.is_empty() && self.credentials.is_empty()
    }

    fn customer_policies(&self) -> Vec<UniqueId> {
        let id = |policy: &PolicyRef| match policy {
            PolicyRef::Customer(id) => Some(*id),
            PolicyRef::BuiltIn(_) => None,
        };
        self.claims.policies.iter().filter_map(id).collect()
    }

    /// Returns the current session policies, or `None` if the session has none.
    pub(crate) fn policies<'a>(&'a self, state: &'a State) -> Option<Vec<LoadedPolicy<'a>>> {
        if self.policy.is_none() && self.claims.policies.is_empty() {
            return None;
        }
        let managed = self.claims.policies.iter().map(|policy| state.load_session_policy(*policy));
        // A deleted policy may have denied something, so fail closed and allow nothing.
        let Some(mut policies) = managed.collect::<Option<Vec<_>>>() else { return Some(Vec::new()) };
        policies.extend(self.policy.iter().map(|policy| LoadedPolicy { name: SESSION_POLICY, policy: policy.clone() }));
        Some(policies)
    }

    /// Returns whether the session stands in for the long-term credentials of a user or of root.
    pub(crate) const fn represents_long_term_credentials(&self) -> bool {
        !matches!(self.claims.holder, Holder::Role { .. })
    }

    /// Returns the session tags, which override the role's tags.
    pub(crate) fn tags(&self) -> &[Tag] {
        &self.claims.tags
    }

    /// Returns whether the session was issued by a clock that was far ahead. It would otherwise outlive its duration.
    pub(crate) fn is_from_the_future(&self, now: Timestamp) -> bool {
        self.claims.begun.since(now) > limits::SESSION_CLOCK_SKEW
    }

    pub(crate) fn is_expired(&self, now: Timestamp) -> bool {
        now >= self.claims.expires || self.console.is_some_and(|attributes| now >= attributes.idle_expires)
    }
}

/// Decrypts session tokens and caches the results.
pub(crate) struct Sessions {
    barrier: Arc<Barrier>,
    opened: KeyCache<String, Session>,
}

/// Error for an invalid token.
struct NoSession;

impl Sessions {
    pub(crate) fn new(barrier: Arc<Barrier>) -> Self {
        Self { barrier, opened: KeyCache::new(limits::CACHED_SESSIONS) }
    }

    /// Evicts expired sessions from the cache.
    pub(crate) fn evict_expired(&self, now: Timestamp) {
        self.opened.retain(|_, session| !session.is_expired(now));
    }

    /// Returns the session for a token, or `None` if this cluster did not issue the token.
    pub(crate) fn open(&self, token: &str, state: &State) -> Option<Arc<Session>> {
        // Tokens are immutable and a running node stays in one cluster epoch, so cache entries need no log index.
        let open = || Session::open(&self.barrier, state.lineage(), token).ok_or(NoSession);
        self.opened.get_or_open(token, 0, open).ok()
    }

    /// Returns the error for a token that cannot be decrypted. A token from another epoch or under a retired barrier
    /// key cannot be told from a forged one, because its key may have been lost with the end of the old log.
    pub(crate) fn rejection(&self, token: &str, state: &State) -> ErrorCode {
        match ciphertext(token).as_deref().and_then(record_term) {
            Some(term) if state.lineage().is_some() || (1..self.barrier.oldest_term()).contains(&term) => {
                ErrorCode::ExpiredToken
            }
            _ => ErrorCode::UnrecognizedClient,
        }
    }
}

fn ciphertext(token: &str) -> Option<Vec<u8>> {
    if token.len() > limits::SESSION_TOKEN_CHARS {
        return None;
    }
    URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()
}

/// Returns the associated data that binds tokens to a cluster epoch. It is empty in the first epoch.
fn epoch_binding(lineage: Option<&Lineage>) -> &[u8] {
    lineage.map_or(&[], |lineage| &lineage.0)
}

/// Encrypts claims into a token. Returns the token and the size of the encoded claims in bytes.
pub(crate) fn seal(barrier: &Barrier, lineage: Option<Lineage>, claims: &Claims) -> (String, usize) {
    let claims = claims.encode();
    let sealed = barrier.seal(SealedKind::SessionToken, epoch_binding(lineage.as_ref()), &claims);
    (format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(sealed)), claims.len())
}
