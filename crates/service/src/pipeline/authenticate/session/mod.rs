//! Sessions: credentials that end by themselves.
//!
//! A session is its token. The token holds all that the cluster knows of the session, sealed by the barrier, so any
//! node takes it, and beginning one costs no entry of the log. The permissions of its holder are looked up with each
//! request, on the state of that request.
//!
//! A token also holds the log index of the state that it was begun on. A revocation is a change of the user or role,
//! and makes every session void that was begun on an older state. Indices decide that and not clocks, because clocks
//! differ. Opened tokens are kept in memory, like the opened secrets of access keys.
//!
//! A cluster that was restored from a backup may have forgotten revocations. So a token is sealed for one life of the
//! cluster, and no other life opens it.

pub(crate) mod access_key_id;
mod claims;
mod origin;
mod ticket;

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::{Barrier, SealedKind};
use policy::{Kind, Policy};
use state::{HeldPolicy, Lineage, Parent, PolicyRef, State};
use types::{Principal, Tag, Timestamp, UniqueId, limits};

use crate::pipeline::caller::Credential;
use crate::pipeline::key_cache::Opened;

pub(crate) use claims::{Claims, Federation, Holder};
pub(crate) use origin::Origin;
pub(crate) use ticket::{ConsoleTerms, Person, Purpose};

/// The beginning of every token.
pub(crate) const PREFIX: &str = "v1.";
/// The name of a session's own policy in decisions.
const SESSION_POLICY: &str = "session policy";

/// A session whose token was opened.
pub(crate) struct Session {
    claims: Claims,
    policy: Option<Arc<Policy>>,
    /// The further terms of a session of the console.
    pub(crate) console: Option<ConsoleTerms>,
    /// The credentials behind a console session or link; absent for an STS session.
    pub(crate) origin: Option<Origin>,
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
    /// Opens a token; `None` if this cluster has not issued it.
    pub(crate) fn open(barrier: &Barrier, lineage: Option<Lineage>, token: &str) -> Option<Self> {
        if token.len() > limits::SESSION_TOKEN_CHARS {
            return None;
        }
        let sealed = URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()?;
        let opened = barrier.open(SealedKind::SessionToken, name_of(lineage.as_ref()), &sealed).ok()?;
        Self::of(Claims::decode(&opened)?, None)
    }

    fn of(claims: Claims, console: Option<ConsoleTerms>) -> Option<Self> {
        let policy = claims.policy.as_deref().map(|text| Policy::parse(text, Kind::Identity)).transpose().ok()?;
        Some(Self { claims, policy: policy.map(Arc::new), console, origin: None })
    }

    /// The principal of the session on a state; `None` if the holder is gone, or the session was revoked.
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

    /// Returns whether the session was signed out of, or a credential that it depends on was revoked.
    pub(crate) fn is_revoked(&self, state: &State) -> bool {
        let is_unbound = |uri: &Arc<str>| !state.is_unrevoked(&Parent::Certificate(uri.clone()), self.begun_on);
        self.certificate.as_ref().is_some_and(is_unbound)
            || self.origin.as_ref().is_some_and(|origin| origin.is_revoked(state))
            || (self.console.is_some() && state.has_ended_session(&self.access_key))
    }

    fn customer_policies(&self) -> Vec<UniqueId> {
        let id = |policy: &PolicyRef| match policy {
            PolicyRef::Customer(id) => Some(*id),
            PolicyRef::BuiltIn(_) => None,
        };
        self.claims.policies.iter().filter_map(id).collect()
    }

    /// The policies that limit it, as they are now; `None` where none does.
    pub(crate) fn policies<'a>(&'a self, state: &'a State) -> Option<Vec<HeldPolicy<'a>>> {
        if self.policy.is_none() && self.claims.policies.is_empty() {
            return None;
        }
        let managed = self.claims.policies.iter().map(|policy| state.managed_named(*policy));
        // A policy that is gone may have denied something. So nothing is allowed without it.
        let Some(mut policies) = managed.collect::<Option<Vec<_>>>() else { return Some(Vec::new()) };
        policies.extend(self.policy.iter().map(|policy| HeldPolicy { name: SESSION_POLICY, policy: policy.clone() }));
        Some(policies)
    }

    /// Returns whether the session only lends the credentials of a user or of root.
    pub(crate) const fn is_of_long_term_credentials(&self) -> bool {
        !matches!(self.claims.holder, Holder::Role { .. })
    }

    /// The session's tags, which replace those of its role.
    pub(crate) fn tags(&self) -> &[Tag] {
        &self.claims.tags
    }

    pub(crate) fn has_ended(&self, now: Timestamp) -> bool {
        now >= self.claims.ends || self.console.is_some_and(|terms| now >= terms.idle_ends)
    }
}

/// Opens tokens, and keeps them opened.
pub(crate) struct Sessions {
    barrier: Arc<Barrier>,
    opened: Opened<String, Session>,
}

/// A token that is none.
struct NoSession;

impl Sessions {
    pub(crate) fn new(barrier: Arc<Barrier>) -> Self {
        Self { barrier, opened: Opened::new(limits::OPENED_SESSIONS) }
    }

    /// Drops the sessions that have ended.
    pub(crate) fn forget_ended(&self, now: Timestamp) {
        self.opened.retain(|_, session| !session.has_ended(now));
    }

    /// The session of a token; `None` if this cluster has not issued the token.
    pub(crate) fn open(&self, token: &str, state: &State) -> Option<Arc<Session>> {
        // A token never changes, and a node lives one life of its cluster, so there is no index to ask for.
        let open = || Session::open(&self.barrier, state.lineage(), token).ok_or(NoSession);
        self.opened.get_or_open(token, 0, open).ok()
    }
}

/// The name that the tokens of a life of the cluster are sealed under. The first life has none.
fn name_of(lineage: Option<&Lineage>) -> &[u8] {
    lineage.map_or(&[], |lineage| &lineage.0)
}

/// The token of what is claimed, and how many bytes that takes.
pub(crate) fn seal(barrier: &Barrier, lineage: Option<Lineage>, claims: &Claims) -> (String, usize) {
    let claims = claims.encode();
    let sealed = barrier.seal(SealedKind::SessionToken, name_of(lineage.as_ref()), &claims);
    (format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(sealed)), claims.len())
}

/// The client certificate that a session rests on: the caller's own, or that of the session which it is begun in. So
/// the end of a certificate's binding ends every session that came of it.
pub(crate) fn certificate_of(barrier: &Barrier, lineage: Option<Lineage>, credential: &Credential) -> Option<Arc<str>> {
    match credential {
        Credential::Signature(check) => Session::open(barrier, lineage, check.session_token()?)?.claims.certificate,
        Credential::Console(cookie) => {
            Session::open_ticket(barrier, lineage, Purpose::Cookie, cookie)?.claims.certificate
        }
        credential => credential.certificate().map(Arc::from),
    }
}
