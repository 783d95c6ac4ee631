//! AssumeRoleWithWebIdentity: role sessions for Kubernetes pods with service account tokens, and for any other client
//! with a signed OpenID Connect token. These callers need no existing credentials for this cluster.
//!
//! One issuer may map to several providers in an account, because Kubernetes clusters share a default issuer. Each
//! Kubernetes cluster signs with its own keys, and policies identify its provider by a distinct URL. A session is
//! issued if a provider verifies the token and the role trusts that same provider. As a result, no cluster can
//! impersonate another, and a cluster that is down or serves the wrong keys does not affect the others.

pub(crate) mod code_flow;
mod jwks;
mod jwks_cache;
pub(crate) mod jwt;
mod refresh;
mod saved_keys;
mod session_claims;
mod stopwatch;
#[cfg(test)]
mod tests;
mod token_review;
mod user_info;
impl Service {
    /// Restricts identity provider key fetches to `sources`, always excluding the cluster itself. `ports` are this
    /// node's ports that are not in its membership entry. Call this before serving requests, and whenever the
    /// allowlist changes.
    pub fn restrict_key_sources(&self, sources: Destinations, ports: Vec<u16>) {
        self.pipeline.extension::<IdentityProviders>().set_egress_policy(self.reach(sources, ports));
    }
}

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use state::{OidcProvider, State};
use types::{AccountId, ApiError, ErrorCode, Principal, Reason};

use super::credentials::{Inherited, IssueContext, IssuedSession, SessionParams, issue_session};
use super::messages::{AssumeRoleWithWebIdentityInput, AssumeRoleWithWebIdentityOutput};
use super::operations::{assumed_role_user, policies, seconds};
use super::validate::{WebIdentityRequest, assume_role_with_web_identity};
use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authenticate::must_be_bound;
use crate::pipeline::authenticate::session::{Federation, Holder};
use crate::pipeline::authorize::Action;
use crate::pipeline::authorize::web_identity::{WebIdentity, may_assume_with_web_identity};
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::egress::Destinations;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, deadline};
use crate::service::Service;

use crate::pipeline::authorize::claim_keys::invalid;
pub(crate) use jwks::Keys;
pub(crate) use jwks_cache::{IdentityProviders, WaiterSlot};
use jwt::{Token, VerifiedIdentity, no_provider};
pub(crate) use refresh::trusted_providers;

/// Steps charged per byte of a verified token, for parsing and flattening its claims.
pub(crate) const STEPS_PER_TOKEN_BYTE: u64 = 200;

const RESERVED_ISSUER: &str = "The identity provider's condition keys would collide with built-in keys. Register it \
                               under a fully qualified host name, with --token-issuer.";

impl<R: Replicated> Pipeline<R> {
    /// Handles AssumeRoleWithWebIdentity, whose caller is unauthenticated: the token in the request is the credential.
    pub(crate) async fn assume_role_with_web_identity(
        &self,
        caller: &Caller,
        mut input: AssumeRoleWithWebIdentityInput,
    ) -> Result<ServiceResponse<AssumeRoleWithWebIdentityOutput>, ApiError> {
        let mut record = self.open_record(Action::AssumeRoleWithWebIdentity, caller);
        input.show(&mut record);
        let result = self.assume_recorded(caller, input, &mut record).await;
        if let Ok(response) = &result {
            record.capture_response(&response.output, response.applied_index);
        }
        record.end(result).await
    }

    async fn assume_recorded(
        &self,
        caller: &Caller,
        input: AssumeRoleWithWebIdentityInput,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<AssumeRoleWithWebIdentityOutput>, ApiError> {
        let _turn = self.enter(caller)?;
        let request = assume_role_with_web_identity(input)?;
        let token =
            Token::parse(request.token.expose_secret()).map_err(|error| self.reject_anonymous(caller.peer, error))?;
        // Many pods share one address, so throttle only the claimed identities that keep failing. This happens before
        // any lookup or verification.
        let claimed = (&request.role_arn, token.issuer(), token.claimed_subject());
        let claim = self.throttle.enter_claim(caller, &claimed)?;
        let result = self.assume_with_token(caller, &request, token, record).await;
        match &result {
            Ok(_) => self.throttle.claim_verified(caller, claim),
            Err(error) if is_authentication_failure(error.code) => self.throttle.claim_failed(caller, claim),
            Err(_) => {}
        }
        result
    }

    /// Issues the session if a provider verifies the token and the role trusts its subject.
    async fn assume_with_token(
        &self,
        caller: &Caller,
        request: &WebIdentityRequest,
        token: Token<'_>,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<AssumeRoleWithWebIdentityOutput>, ApiError> {
        // Look up providers first, because their keys may have to be fetched. Authorization uses a newer state, read
        // afterwards.
        let before = self.replicated.read_barrier(deadline(caller)).await.map_err(crate::pipeline::no_quorum)?;
        must_be_bound(&caller.credential, &before.state)
            .inspect_err(|_| self.authenticator.warn_if_unbound(caller, &before.state))?;
        let providers = providers(&before.state, &request.role_arn, token.issuer());
        let waiter = WaiterSlot::new(caller.peer);
        let verify = |provider| Box::pin(self.verify_with_provider(provider, request, &token, &before.state, &waiter));
        let mut verifications: FuturesUnordered<_> = providers.map(verify).collect();
        let mut rejection = None;
        while let Some(verified) = verifications.next().await {
            let started = match verified {
                Ok((provider, verified)) => {
                    self.issue_verified_session(caller, request, &provider, &token, verified, record).await
                }
                Err(error) => Err(error),
            };
            match started {
                Ok(response) => return Ok(response),
                Err(error) if rejection.as_ref().is_none_or(|known| error_rank(&error) >= error_rank(known)) => {
                    rejection = Some(error)
                }
                Err(_) => {}
            }
        }
        Err(rejection.unwrap_or_else(|| no_provider(token.issuer())))
    }

    /// Verifies a token against one provider: with its keys, and with its Kubernetes API server if token review is
    /// enabled.
    async fn verify_with_provider(
        &self,
        provider: Arc<OidcProvider>,
        request: &WebIdentityRequest,
        token: &Token<'_>,
        state: &State,
        waiter: &WaiterSlot,
    ) -> Result<(Arc<OidcProvider>, VerifiedIdentity), ApiError> {
        // Only operators may reach services on a node's own machine.
        let allow_loopback = state.is_first_account(provider.account);
        let keys = self.extension::<IdentityProviders>().keys(&provider, token.key(), allow_loopback, waiter).await?;
        let verified = token.verify(&keys, &provider.facts.client_ids, self.clock.latest())?;
        self.extension::<IdentityProviders>()
            .review(&provider, &request.token, &verified, allow_loopback, waiter)
            .await?;
        Ok((provider, verified))
    }

    /// Issues a session for a verified subject, if the role trusts it.
    async fn issue_verified_session(
        &self,
        caller: &Caller,
        request: &WebIdentityRequest,
        provider: &OidcProvider,
        token: &Token<'_>,
        verified: VerifiedIdentity,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<AssumeRoleWithWebIdentityOutput>, ApiError> {
        // These checks come before the role is looked up, so that their errors do not reveal whether it exists.
        if policy::is_reserved_issuer(provider.facts.issuer()) {
            return Err(invalid(RESERVED_ISSUER));
        }
        record.work.steps.take(STEPS_PER_TOKEN_BYTE * request.token.len() as u64);
        record.work.yield_if_needed().await?;
        let claims = token.claims()?;
        let attributes = &claims.session.attributes;
        let is_role_authorized = claims.session.authorizes_role(&request.role_arn)?;
        let session = request.session_name(attributes.name.as_ref())?;

        let published = self.replicated.read_barrier(deadline(caller)).await.map_err(crate::pipeline::no_quorum)?;
        let state = &published.state;
        let now = self.clock.latest();
        let denied = || not_authorized(Action::AssumeRoleWithWebIdentity);
        let is_same = |known: &&Arc<OidcProvider>| known.changed_at == provider.changed_at;
        state.oidc_provider(&provider.facts.arn).filter(is_same).ok_or_else(denied)?;
        let role = state.role_of_arn(&request.role_arn).ok_or_else(denied)?;
        let VerifiedIdentity { subject, audience } = verified;
        let federation = Federation {
            provider: provider.facts.arn.clone(),
            issuer: provider.facts.issuer().into(),
            subject: subject.as_str().into(),
            audience: audience.as_str().into(),
        };
        record.federation = Some(federation.clone());
        let identity = WebIdentity {
            provider,
            audience: &audience,
            session: &session,
            claims: &claims.keys,
            // Single sign-on also sees the claims of the UserInfo endpoint. A person must not escape a Deny on one of them
            // by presenting the ID token here.
            may_lack_claims: provider.sso.is_some(),
            attributes,
            is_role_authorized,
        };
        may_assume_with_web_identity(caller, now, state, role, &identity, &record.work.steps, &mut record.decision)
            .map_err(not_authorized)?;

        let issue = IssueContext {
            barrier: self.barrier(),
            inherited: Inherited::for_web_identity(caller.credential.certificate()),
            index: published.applied_index,
            state,
            now,
            clock: &*self.clock,
        };
        let params = SessionParams {
            account: role.account,
            holder: Holder::Role { role: role.id, session: session.clone() },
            seconds: seconds(&request.limits, role)?,
            mfa: None,
            source_identity: attributes.source_identity.clone(),
            tags: attributes.tags.clone(),
            transitive: attributes.transitive.clone(),
            policy: request.limits.policy.clone(),
            policies: policies(&request.limits, role, state)?,
            federation: Some(federation),
        };
        let IssuedSession { credentials, packed_percent } = issue_session(issue, params)?;
        let principal: Principal = role.session(session.clone());
        record.principal = Some(principal);
        record.token_parameters = claims.session.audit_parameters();
        let output = AssumeRoleWithWebIdentityOutput {
            credentials,
            subject_from_web_identity_token: subject,
            assumed_role_user: assumed_role_user(role, &session),
            packed_policy_size: packed_percent,
            provider: provider.facts.arn.as_ref().to_owned(),
            audience,
            source_identity: attributes.source_identity.as_deref().map(str::to_owned),
        };
        Ok(ServiceResponse { output, applied_index: published.applied_index, age: None })
    }
}

/// Returns the providers for `issuer` in the role's account.
fn providers(state: &State, role_arn: &str, issuer: &str) -> impl Iterator<Item = Arc<OidcProvider>> {
    let account = role_arn.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split(':').next()?.parse().ok());
    let of_account = account.into_iter().flat_map(|account: AccountId| state.oidc_providers(account));
    of_account.filter(move |known| known.facts.token_issuer() == issuer).cloned()
}

/// Ranks errors from several providers by how informative they are. A provider that lacks the token's key ranks lowest,
/// and an unreachable provider ranks below one that was able to check the token.
fn error_rank(error: &ApiError) -> u8 {
    match error.code {
        _ if error.reason() == Some(Reason::UnknownSigningKey) => 0,
        ErrorCode::IdentityProviderUnreachable | ErrorCode::Throttling => 1,
        _ => 2,
    }
}

fn not_authorized(action: Action) -> ApiError {
    ApiError::new(ErrorCode::AccessDenied, format!("Not authorized to perform {}", action.name()))
}

/// Returns whether the error counts as a failed authentication attempt, that is, whether an attacker guessing tokens
/// would get it. Expired tokens count because they cost as much to verify as valid ones.
const fn is_authentication_failure(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::InvalidIdentityToken
            | ErrorCode::ExpiredIdentityToken
            | ErrorCode::IdentityProviderRejectedClaim
            | ErrorCode::AccessDenied
    )
}
