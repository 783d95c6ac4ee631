//! Grants, and the sessions that are issued for them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use key_service::Barrier;
use serde::{Deserialize, Serialize};
use state::{Command, EndSession, OidcProvider, Parent, Refusal, Role, State};
use types::{AccessKeyId, ApiError, ErrorCode, Plaintext, SessionName, Tag, Timestamp, limits};

use super::callback::note_provider;
use super::{SsoGrant, SsoRole};
use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authenticate::session::{
    Claims, ConsoleAttributes, Federation, Origin, Purpose, Session, open_payload, seal_payload,
};
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, RequestContext};
use crate::sign_in::session::{SessionTimeouts, admit};
use crate::sign_in::sign_out::quota_holder;

const SPENT: &str = "This sign-in has expired or has already been used. Sign in again.";
const REVOKED: &str = "This sign-in has been revoked. Sign in again.";
const NO_ROLE: &str = "The role is not available to you, or has changed since you signed in. Sign in again.";
const TOO_LARGE: &str =
    "You have too many roles or session tags for single sign-on. Ask an administrator to reduce them.";

/// A person whom an identity provider has authenticated, and the roles that trust them.
#[derive(Serialize, Deserialize)]
pub(super) struct Grant {
    /// The ID under which the spent grant is stored in the sign-out list.
    pub(super) id: String,
    /// The provider's ARN.
    pub(super) provider: String,
    pub(super) subject: String,
    /// The value of the name claim.
    pub(super) name: String,
    /// The role session name.
    pub(super) session: String,
    /// Record numbers, which are shorter than role IDs and are never reused either.
    pub(super) roles: Vec<u64>,
    pub(super) source_identity: Option<String>,
    pub(super) tags: Vec<(String, String)>,
    pub(super) transitive: Vec<String>,
    /// See [`SsoGrant::context`].
    pub(super) context: String,
    /// The log index at which the trust policies were evaluated. Any later revocation applies to the grant.
    pub(super) index: u64,
    pub(super) expires_ms: u64,
}

impl Grant {
    pub(super) fn seal(&self, barrier: &Barrier, state: &State, purpose: Purpose) -> Result<Plaintext, ApiError> {
        Some(seal_payload(barrier, state, purpose, self)?)
            .filter(|token| token.len() <= limits::SSO_TICKET_BYTES)
            .ok_or_else(|| ApiError::new(ErrorCode::PackedPolicyTooLarge, TOO_LARGE))
    }

    pub(super) fn open(barrier: &Barrier, state: &State, token: &Plaintext, now: Timestamp) -> Result<Self, ApiError> {
        open_payload(barrier, state, Purpose::SsoGrant, token.expose_secret(), now).ok_or_else(|| rejected(SPENT))
    }

    pub(super) fn check_unspent(&self, state: &State, now: Timestamp) -> Result<(), ApiError> {
        if now.as_millis() >= self.expires_ms || state.is_session_revoked(&self.key_id()?) {
            return Err(rejected(SPENT));
        }
        Ok(())
    }

    pub(super) fn describe(&self, state: &State, token: Plaintext) -> Result<SsoGrant, ApiError> {
        let describe = |role: &Arc<Role>| SsoRole {
            arn: role.arn(),
            name: role.name.as_str().to_owned(),
            description: role.description.as_deref().map(str::to_owned),
        };
        let roles = self.usable_roles(state)?.into_iter().map(describe).collect();
        Ok(SsoGrant { token, name: self.name.clone(), roles, context: self.context.clone() })
    }

    /// Returns the granted roles that have not changed since their trust policies were evaluated. Never empty.
    pub(super) fn usable_roles<'s>(&self, state: &'s State) -> Result<Vec<&'s Arc<Role>>, ApiError> {
        let (provider, _) = self.federation(state)?;
        let granted: BTreeSet<u64> = self.roles.iter().copied().collect();
        let is_usable = |role: &&Arc<Role>| granted.contains(&role.uid) && role.changed_at <= self.index;
        let roles: Vec<_> = state.roles(provider.account, None).filter(is_usable).collect();
        if roles.is_empty() { Err(no_role()) } else { Ok(roles) }
    }

    /// Returns the usable role with this ARN.
    pub(super) fn role<'s>(&self, state: &'s State, arn: &str) -> Result<&'s Arc<Role>, ApiError> {
        let roles = self.usable_roles(state)?;
        let wanted = state.role_of_arn(arn).map(|role| role.id);
        roles.into_iter().find(|role| Some(role.id) == wanted).ok_or_else(no_role)
    }

    /// Returns the provider and the subject, unless either has been revoked.
    fn federation<'s>(&self, state: &'s State) -> Result<(&'s OidcProvider, Federation), ApiError> {
        let is_valid = |(_, it): &(&OidcProvider, Federation)| {
            state.is_unrevoked(&Parent::Sso(it.provider.clone()), self.index)
                && !state.is_subject_revoked(&it.provider, &it.subject, self.index)
        };
        self.identity(state).filter(is_valid).ok_or_else(|| ApiError::new(ErrorCode::AccessDenied, REVOKED))
    }

    fn identity<'s>(&self, state: &'s State) -> Option<(&'s OidcProvider, Federation)> {
        let provider: &OidcProvider = state.oidc_provider(&self.provider)?;
        let federation = Federation {
            provider: provider.facts.arn.clone(),
            issuer: provider.facts.issuer().into(),
            subject: self.subject.as_str().into(),
            audience: provider.sso.as_ref().map_or_else(|| Arc::from(""), |sso| sso.client.client_id.clone()),
        };
        Some((provider, federation))
    }

    /// Records the person as the caller.
    pub(super) fn attribute(&self, state: &State, record: &mut OpenRecord<'_>) {
        if let Some((provider, federation)) = self.identity(state) {
            note_provider(record, provider);
            record.federation = Some(federation);
            record.person = Some(self.name.clone());
        }
    }

    /// Builds the claims and the origin of a session in `role`, which lasts at most `lifetime`. The claims have no secret.
    pub(super) fn session(
        &self,
        system_context: &RequestContext<'_>,
        role: &Role,
        lifetime: Duration,
    ) -> Result<(Claims, Origin), ApiError> {
        let (_, federation) = self.federation(system_context.state())?;
        let origin = Origin::new(self.index, vec![Parent::Sso(federation.provider.clone()), Parent::Role(role.id)]);
        let tag = |(key, value): &(String, String)| Tag { key: key.as_str().into(), value: value.as_str().into() };
        let claims = Claims {
            expires: system_context.now.plus(lifetime.min(Duration::from_secs(role.max_session_secs.into()))),
            source_identity: self.source_identity.as_deref().map(Arc::from),
            tags: self.tags.iter().map(tag).collect(),
            transitive: self.transitive.iter().map(|key| key.as_str().into()).collect(),
            federation: Some(federation),
            ..Claims::new(&role.session(self.session_name()?), system_context.index(), system_context.now)?
        };
        Ok((claims, origin))
    }

    pub(super) fn session_name(&self) -> Result<SessionName, ApiError> {
        SessionName::parse(&self.session).map_err(|_| ErrorCode::InternalService.into())
    }

    fn key_id(&self) -> Result<AccessKeyId, ApiError> {
        AccessKeyId::parse(&self.id).ok_or_else(|| ErrorCode::InternalService.into())
    }
}

impl<R: Replicated> Pipeline<R> {
    pub(crate) async fn sign_in_with_sso(
        &self,
        caller: &Caller,
        token: &Plaintext,
        role_arn: &str,
        times: SessionTimeouts,
    ) -> Result<Plaintext, ApiError> {
        let mut record = self.open_record(Action::ConsoleLogin, caller);
        let result = Box::pin(self.issue_sso_cookie(caller, (token, role_arn), times, &mut record)).await;
        record.end(result).await
    }

    async fn issue_sso_cookie(
        &self,
        caller: &Caller,
        (token, role_arn): (&Plaintext, &str),
        times: SessionTimeouts,
        record: &mut OpenRecord<'_>,
    ) -> Result<Plaintext, ApiError> {
        let _turn = self.enter(caller)?;
        let (system_context, grant) = self.open_grant(caller, token, record).await?;
        let role = grant.role(system_context.state(), role_arn)?;
        let (claims, origin) = grant.session(&system_context, role, times.whole)?;
        let claims = Claims { secret: origin.encode(system_context.state())?, ..claims };
        let attributes = ConsoleAttributes { idle_expires: system_context.now.plus(times.idle), person: None };
        let cookie = claims.ticket(self.barrier(), system_context.state(), Purpose::Cookie, attributes)?;
        self.spend(&system_context, &grant, role).await?;
        let session = Session::of_ticket(self.barrier(), system_context.state(), Purpose::Cookie, &cookie);
        admit_in_role(&system_context, role, &grant, session, record)?;
        Ok(cookie)
    }

    /// Authenticates the holder of an unspent grant. Returns a context for the system principal on the current state.
    pub(super) async fn open_grant<'a>(
        &'a self,
        caller: &'a Caller,
        token: &Plaintext,
        record: &mut OpenRecord<'_>,
    ) -> Result<(RequestContext<'a>, Grant), ApiError> {
        record.check_recordable()?;
        let system_context = self.system_view_in_first_account(caller, self.state_for_sign_in(caller).await?)?;
        let anonymous = |error| self.reject_anonymous(caller.peer, error);
        let grant =
            Grant::open(self.barrier(), system_context.state(), token, system_context.now).map_err(anonymous)?;
        grant.attribute(system_context.state(), record);
        grant.check_unspent(system_context.state(), system_context.now).map_err(anonymous)?;
        Ok((system_context, grant))
    }

    /// Marks a grant as used on all nodes. Of several concurrent calls, only one succeeds.
    pub(super) async fn spend(
        &self,
        system_context: &RequestContext<'_>,
        grant: &Grant,
        role: &Role,
    ) -> Result<(), ApiError> {
        let (provider, federation) = grant.federation(system_context.state())?;
        let command = EndSession {
            account: provider.account,
            id: grant.key_id()?,
            until: Timestamp::from_millis(grant.expires_ms),
            not_after: system_context.clock.cutoff().for_deletion(),
            // Counted apart from sign-outs, so that a stolen session cannot keep its owner from signing in.
            holder: Some(quota_holder("sign-in", &federation)),
            role: Some(role.id),
        };
        match self.propose(system_context, Command::EndSession(command)).await?.0 {
            Ok(_) => Ok(()),
            Err(Refusal::Api(error)) => Err(error),
            Err(_) => Err(rejected(SPENT)),
        }
    }
}

/// Like [`admit`], and records the new role session as the caller.
pub(super) fn admit_in_role(
    system_context: &RequestContext<'_>,
    role: &Role,
    grant: &Grant,
    session: Option<Session>,
    record: &mut OpenRecord<'_>,
) -> Result<(), ApiError> {
    admit(system_context, session.ok_or(ErrorCode::InternalService)?, record)?;
    (record.principal, record.federation) = (Some(role.session(grant.session_name()?)), None);
    Ok(())
}

pub(super) fn rejected(text: &'static str) -> ApiError {
    ApiError::new(ErrorCode::UnrecognizedClient, text)
}

fn no_role() -> ApiError {
    ApiError::new(ErrorCode::AccessDenied, NO_ROLE)
}
