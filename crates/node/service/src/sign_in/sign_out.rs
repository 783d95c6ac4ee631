//! Signing out of console, password and single sign-on sessions.
//!
//! A sign-out adds the session to a bounded list. If the list is full, it instead revokes the smallest group of
//! sessions that includes this one.

use api::sessions::SignOutInput;
use aws_lc_rs::digest::{SHA256, digest};
use state::{ChangeIdentity, Command, EndSession, IdentityChange, Refusal, RevokeSubject};
use types::{ApiError, ErrorCode, IdentityKind, Timestamp, UniqueId, limits};

use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authenticate::session::{Federation, Session};
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, RequestContext, deadline, no_quorum};
use crate::service::Service;

const NOT_SIGNED_IN: &str = "The caller is not using a session that was started with a password or by single sign-on.";
/// Sign-outs need no permission, so they leave half of an account's revoked subjects to its administrators.
const SIGNED_OUT_SUBJECTS: usize = limits::REVOKED_SUBJECTS_PER_ACCOUNT / 2;

impl Service {
    /// Revokes the caller's console session on all nodes.
    ///
    /// # Errors
    /// Authentication errors; ServiceUnavailable.
    pub async fn sign_out(&self, caller: &Caller) -> Result<(), ApiError> {
        Box::pin(self.pipeline.sign_out(caller)).await
    }
}

impl<R: Replicated> Pipeline<R> {
    /// Handles SignOut, which needs no permission. It also revokes every session that is derived from the caller's.
    pub(crate) async fn end_password_session(
        &self,
        caller: &Caller,
        _: SignOutInput,
    ) -> Result<ServiceResponse<()>, ApiError> {
        self.sign_out(caller).await?;
        Ok(ServiceResponse { output: (), applied_index: self.replicated.local_state().applied_index, age: None })
    }

    pub(crate) async fn sign_out(&self, caller: &Caller) -> Result<(), ApiError> {
        let mut record = self.open_record(Action::ConsoleLogout, caller);
        let result = Box::pin(self.sign_out_recorded(caller, &mut record)).await;
        record.end(result).await
    }

    async fn sign_out_recorded(&self, caller: &Caller, record: &mut OpenRecord<'_>) -> Result<(), ApiError> {
        let _turn = self.enter(caller)?;
        let ctx = self.linearizable_view(caller, record).await?;
        let Some(session) = ctx.session.as_ref().filter(|session| session.origin.is_some()) else {
            // A valid sign-out is not throttled, because whoever has a copy of the session could then prevent it.
            self.throttle.charge(&ctx.principal, caller.arrived)?;
            return Err(ApiError::new(ErrorCode::InvalidRequest, NOT_SIGNED_IN));
        };
        for _ in 0..limits::DECISIONS_PER_REQUEST {
            let published = self.replicated.read_barrier(deadline(caller)).await.map_err(no_quorum)?;
            let system_context = self.system_view(caller, published, ctx.namespace.clone());
            let is_revoked =
                session.is_revoked(system_context.state()) || session.principal(system_context.state()).is_none();
            if is_revoked || self.revoke_session(&system_context, session, record).await? {
                return Ok(());
            }
        }
        Err(ErrorCode::ServiceUnavailable.into())
    }

    /// Returns false if the revocation conflicted with another change.
    async fn revoke_session(
        &self,
        system_context: &RequestContext<'_>,
        session: &Session,
        record: &mut OpenRecord<'_>,
    ) -> Result<bool, ApiError> {
        match self.consume_ticket(system_context, session, session.expires).await {
            Err(error) if error.code == ErrorCode::LimitExceeded => {}
            result => return result,
        }
        let (command, scope) =
            subject_revocation(system_context, session).unwrap_or_else(|| identity_revocation(session));
        let is_applied = self.try_apply(system_context, Command::ChangeIdentity(command)).await?;
        record.details.extend(is_applied.then(|| ("RevokedAllSessionsOf".to_owned(), audit::Value::Text(scope))));
        Ok(is_applied)
    }

    /// Adds a session or link to the sign-out list. Returns false if it was already there.
    ///
    /// # Errors
    /// LimitExceeded if the list is full.
    pub(super) async fn consume_ticket(
        &self,
        system_context: &RequestContext<'_>,
        session: &Session,
        until: Timestamp,
    ) -> Result<bool, ApiError> {
        // The start of the chain is charged, so that assuming more roles does not yield more shares.
        let person = session.console.and_then(|attributes| attributes.person).map(|person| person.user);
        let subject = session.subject().map(|subject| quota_holder("sign-out", subject));
        let role =
            session.identities().find(|(account, id)| *account == session.account && id.kind() == IdentityKind::Role);
        let command = EndSession {
            account: session.account,
            id: session.access_key.clone(),
            until,
            not_after: system_context.clock.cutoff().for_deletion(),
            holder: person.or(subject).or_else(|| session.identities().next().map(|(_, id)| id)),
            role: role.map(|(_, id)| id),
        };
        self.try_apply(system_context, Command::EndSession(command)).await
    }

    async fn try_apply(&self, system_context: &RequestContext<'_>, command: Command) -> Result<bool, ApiError> {
        match self.propose(system_context, command).await?.0 {
            Err(Refusal::Api(error)) => Err(error),
            outcome => Ok(outcome.is_ok()),
        }
    }
}

/// Returns the ID against which one kind of a subject's entries in the sign-out list is counted. Many people share a
/// role, so each has a limit within the role's share.
pub(super) fn quota_holder(kind: &str, subject: &Federation) -> UniqueId {
    let hash = digest(&SHA256, format!("{kind} {} {}", subject.provider, subject.subject).as_bytes());
    UniqueId::new(IdentityKind::User, std::array::from_fn(|at| hash.as_ref()[at]))
}

/// Returns the revocation of the session's subject, if it can be stored, and its scope for the audit record.
fn subject_revocation(system_context: &RequestContext<'_>, session: &Session) -> Option<(ChangeIdentity, String)> {
    let Federation { provider, subject, .. } = session.subject()?.clone();
    let state = system_context.state();
    let account = state.oidc_provider(&provider)?.account;
    let not_after = system_context.clock.cutoff().for_deletion();
    let fits = state.revoked_subject_count(account, not_after) < SIGNED_OUT_SUBJECTS
        && limits::REVOKED_SUBJECT_CHARS.contains(&subject.chars().count());
    let command = ChangeIdentity {
        account,
        change: IdentityChange::RevokeSubject(RevokeSubject { provider, subject, not_after }),
    };
    fits.then(|| (command, "subject".to_owned()))
}

/// Returns the revocation of the first identity in the session's chain, which needs no space, and its scope.
fn identity_revocation(session: &Session) -> (ChangeIdentity, String) {
    match session.identities().next() {
        Some((account, id)) => (ChangeIdentity { account, change: IdentityChange::RevokeSessions(id) }, id.to_string()),
        None => {
            (ChangeIdentity { account: session.account, change: IdentityChange::RevokeRootSessions }, "root".to_owned())
        }
    }
}
