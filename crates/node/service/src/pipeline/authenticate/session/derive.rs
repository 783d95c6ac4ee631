//! Derives a credential from the caller's.
//!
//! Every session, link and join token that an authenticated caller obtains starts as [`Derived::from_caller`], which
//! records everything that can revoke it.
//!
//! A full table of revocations widens a revocation instead of rejecting it.

use std::sync::Arc;

use state::{JoinCreator, Parent};
use types::{ApiError, ErrorCode, IdentityKind, Plaintext, Principal, Timestamp};

use super::access_key_id::generate_session_key_id;
use super::{Ancestors, Claims, Holder, Origin};
use crate::pipeline::RequestContext;

/// A new credential for the caller's own principal.
pub(crate) struct Derived {
    /// Has the restrictions, expiry, certificate and lineage of the caller's credential, and no secret.
    pub(crate) claims: Claims,
    pub(crate) origin: Origin,
}

impl Derived {
    pub(crate) fn from_caller(ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        let new = Claims::new(&ctx.principal, ctx.index(), ctx.now)?;
        let claims = match ctx.session.as_deref() {
            None => Claims { certificate: ctx.caller.credential.certificate().map(Arc::from), ..new },
            Some(parent) => Claims {
                // Policies that deny sessions by age must also apply to this one.
                begun: parent.begun,
                expires: parent.expires,
                mfa: parent.mfa,
                certificate: parent.certificate.clone(),
                source_identity: parent.source_identity.clone(),
                tags: parent.tags.clone(),
                transitive: parent.transitive.clone(),
                policy: parent.claims.policy.clone(),
                policies: parent.claims.policies.clone(),
                federation: parent.federation.clone(),
                source: parent.source.clone(),
                ancestors: parent.ancestors.clone(),
                credentials: parent.credentials.clone(),
                ..new
            },
        };
        Ok(Self { claims, origin: Origin::of_caller(ctx) })
    }

    /// Returns the parents of a join token.
    pub(crate) fn into_join_creator(self) -> JoinCreator {
        let Self { claims, origin } = self;
        let identities = claims
            .identities()
            .map(|(_, id)| if id.kind() == IdentityKind::User { Parent::User(id) } else { Parent::Role(id) });
        let root = (claims.holder == Holder::Root).then_some(Parent::Root(claims.account));
        let certificate = claims.certificate.clone().map(Parent::Certificate);
        let subject =
            claims.subject().map(|it| Parent::Subject { provider: it.provider.clone(), subject: it.subject.clone() });
        let audience = claims.subject().map(|it| Parent::audience(&it.provider, &it.audience));
        let credentials = claims.credentials.iter().cloned().chain(certificate).chain(subject).chain(audience);
        let parents = identities.chain(root).chain(credentials).fold(origin, Origin::with).parents;
        JoinCreator { authenticated_at: claims.begun_on, parents }
    }
}

impl Claims {
    /// Returns claims without a secret, restrictions or ancestors, for a principal that was authenticated at the log
    /// index `index`. Use it only if a password or an identity provider starts the chain.
    pub(crate) fn new(principal: &Principal, index: u64, now: Timestamp) -> Result<Self, ApiError> {
        let (account, holder) = match principal {
            Principal::Root(account) => (*account, Holder::Root),
            Principal::User(user) => (user.account, Holder::User(user.id)),
            Principal::Session(of) => (of.account, Holder::Role { role: of.role, session: of.session.clone() }),
            Principal::System => return Err(ErrorCode::InternalService.into()),
        };
        Ok(Self {
            access_key: generate_session_key_id(account)?,
            secret: Plaintext::new(Vec::new()),
            account,
            holder,
            begun_on: index,
            begun: now,
            expires: Timestamp::from_millis(u64::MAX),
            mfa: None,
            certificate: None,
            source_identity: None,
            tags: Vec::new(),
            transitive: Vec::new(),
            policy: None,
            policies: Vec::new(),
            federation: None,
            source: None,
            ancestors: Ancestors::default(),
            credentials: Vec::new(),
        })
    }
}
