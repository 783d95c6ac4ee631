//! The origin of a console link, a console session, a password session or a single sign-on session: the credentials
//! that were presented to obtain it.
//!
//! A ticket is never used to sign requests, so the `secret` field of its claims is otherwise unused. The origin is
//! stored in that field.

use state::{Parent, State};
use types::{AccessKeyId, ApiError, ErrorCode, Plaintext, Principal};

use super::Session;
use crate::pipeline::RequestContext;
use crate::pipeline::caller::Credential;

/// The credentials used to obtain a ticket. They are preserved across a role switch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The log index of the state used to authenticate the parent credentials.
    pub(crate) since: u64,
    pub(crate) parents: Vec<Parent>,
    /// The long-term or temporary access key that was presented, for the audit trail.
    pub(crate) access_key: Option<AccessKeyId>,
}

impl Origin {
    pub(crate) const fn new(since: u64, parents: Vec<Parent>) -> Self {
        Self { since, parents, access_key: None }
    }

    /// Returns the origin for a credential that is derived from `session`, or `None` if the session has no origin.
    ///
    /// The new credential must not outlive `session`, because a sign-out is not retained long after the session's expiry.
    fn inherited_from(session: &Session) -> Option<Self> {
        let mut origin = session.origin.clone()?;
        // A console ticket is not a parent, because it is signed out when it is exchanged for the next one.
        if session.console.is_none() {
            origin.parents.push(Parent::Session(session.access_key.clone()));
        }
        Some(origin)
    }

    /// Returns the origin for a ticket issued to the caller of `ctx`.
    pub(super) fn of_caller(ctx: &RequestContext<'_>) -> Self {
        if let Some(origin) = ctx.session.as_deref().and_then(Self::inherited_from) {
            return origin;
        }
        let access_key = match &ctx.caller.credential {
            Credential::Signature(check) => Some(check.access_key_id().clone()),
            Credential::CertificateWithSession { .. } => ctx.session.as_ref().map(|session| session.access_key.clone()),
            // The certificate is already in the claims.
            Credential::Certificate(_) | Credential::Console(_) | Credential::Nothing => None,
        };
        let principal = match &ctx.principal {
            Principal::User(user) => Some(Parent::User(user.id)),
            Principal::Session(session) => Some(Parent::Role(session.role)),
            // Root cannot switch roles, and revoking any root credential revokes all root sessions.
            Principal::Root(_) | Principal::System => None,
        };
        let long_term_key = access_key.clone().filter(|_| ctx.session.is_none()).map(Parent::AccessKey);
        Self { access_key, ..Self::new(ctx.index(), principal.into_iter().chain(long_term_key).collect()) }
    }

    /// Returns whether any parent has been revoked.
    pub(crate) fn is_revoked(&self, state: &State) -> bool {
        !self.parents.iter().all(|parent| state.is_unrevoked(parent, self.since))
    }

    /// Adds a parent, unless it is already listed.
    pub(crate) fn with(mut self, parent: Parent) -> Self {
        if !self.parents.contains(&parent) {
            self.parents.push(parent);
        }
        self
    }

    /// Adds the current sign-out list as a parent.
    ///
    /// # Errors
    /// ServiceUnavailable if the state has no sign-out list.
    pub(crate) fn with_sign_out_list(self, state: &State) -> Result<Self, ApiError> {
        Ok(self.with(Parent::SignOutList(state.sign_out_list().ok_or(ErrorCode::ServiceUnavailable)?)))
    }

    /// Encodes the origin of a new ticket.
    ///
    /// # Errors
    /// See [`Self::with_sign_out_list`].
    pub(crate) fn encode(self, state: &State) -> Result<Plaintext, ApiError> {
        Ok(Plaintext::new(self.with_sign_out_list(state)?.to_bytes()))
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut lines = vec![self.since.to_string(), self.access_key.as_ref().map_or("", |id| id.as_str()).to_owned()];
        lines.extend(self.parents.iter().map(Parent::encode));
        lines.join("\n").into_bytes()
    }

    /// Decodes the output of [`Self::to_bytes`]. Returns `None` for anything else, including a parent of an unknown kind.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut lines = str::from_utf8(bytes).ok()?.split('\n');
        let since = lines.next()?.parse().ok()?;
        let access_key = AccessKeyId::parse(lines.next()?);
        Some(Self { since, access_key, parents: lines.map(Parent::decode).collect::<Option<_>>()? })
    }
}
