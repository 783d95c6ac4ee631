//! The browser's round trip to the identity provider, which yields a grant.

use std::sync::Arc;

use audit::Resource;
use serde::{Deserialize, Serialize};
use state::{OidcProvider, Parent, State};
use types::{AccessKeyId, ApiError, ErrorCode, SessionName, limits};

use super::grant::{Grant, rejected};
use super::{SsoCallback, SsoGrant, SsoRedirect, SsoRequest};
use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authenticate::session::access_key_id::generate_session_key_id;
use crate::pipeline::authenticate::session::{Federation, Purpose, open_payload, seal_payload};
use crate::pipeline::authorize::Action;
use crate::pipeline::authorize::claim_keys::{Claim, invalid};
use crate::pipeline::authorize::web_identity::{WebIdentity, may_assume_with_web_identity};
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, deadline, no_quorum};
use crate::sts::web_identity::code_flow::{CodeFlow, describe_refusal, reject_distributed_claims};
use crate::sts::web_identity::jwt::{Token, TokenClaims};
use crate::sts::web_identity::{IdentityProviders, STEPS_PER_TOKEN_BYTE, WaiterSlot};

const CALLBACK_URL_BYTES: usize = 512;
const CONTEXT_BYTES: usize = 1_536;
/// Browsers limit a cookie to 4,096 bytes, including its name and attributes.
const COOKIE_BYTES: usize = 3_800;
/// The maximum length of an authorization code. Entra ID's take about 2 KiB.
const CODE_BYTES: usize = 8 << 10;
/// The length to which a person's name is truncated, which is the maximum for a session name.
const NAME_CHARS: usize = 64;
/// Steps charged per role, in addition to the evaluation of its trust policy.
const STEPS_PER_ROLE: u64 = 50_000;

const NO_SSO: &str = "Single sign-on is not enabled for this identity provider.";
const BAD_REQUEST: &str = "The address to return to after signing in is invalid or too long.";
const NO_TICKET: &str = "This browser has no sign-in in progress. Sign in again, and allow cookies for the console.";
const FOREIGN_STATE: &str = "The response's state belongs to a different sign-in. Sign in again.";
const EXPIRED: &str = "The sign-in took longer than ten minutes. Sign in again.";
const REPLAYED: &str = "The identity provider's response has already been used. Sign in again.";
const FOREIGN_ISSUER: &str = "The response's issuer is not the identity provider that this sign-in was started with.";
const NO_CODE: &str = "The identity provider's response has no valid authorization code. Sign in again.";
const CHANGED: &str = "The identity provider's settings changed during the sign-in. Sign in again.";
const REVOKED: &str = "Your sessions were revoked during the sign-in. Sign in again.";

/// The content of the cookie that ties a callback to the browser that started the sign-in.
#[derive(Serialize, Deserialize)]
struct Flow {
    /// Becomes the ID of the grant.
    id: String,
    provider: String,
    /// See [`CodeFlow::seed`].
    seed: [u8; 32],
    callback_url: String,
    context: String,
    /// The log index at the start of the sign-in.
    index: u64,
    expires_ms: u64,
}

impl Flow {
    fn with<'a>(&'a self, provider: &'a OidcProvider, state: &State) -> Option<CodeFlow<'a>> {
        Some(CodeFlow {
            provider,
            client: &provider.active_sso()?.client,
            redirect_uri: format!("{}{}", self.callback_url, callback_path(provider)),
            seed: &self.seed,
            // Only operators may reach services on a node's own machine.
            allow_loopback: state.is_first_account(provider.account),
        })
    }
}

impl<R: Replicated> Pipeline<R> {
    /// Only failures are recorded, because a successful call identifies nobody and changes nothing.
    pub(crate) async fn begin_sso(&self, caller: &Caller, request: SsoRequest) -> Result<SsoRedirect, ApiError> {
        let published = self.replicated.local_state();
        let provider = published.state.oidc_provider(&request.provider).cloned();
        drop(published);
        let result = self.redirect_to_provider(caller, request).await;
        if result.is_ok() {
            return result;
        }
        let mut record = self.open_record(Action::ConsoleLogin, caller);
        record.event_name = Some("SsoRedirect");
        if let Some(provider) = provider {
            note_provider(&mut record, &provider);
        }
        record.end(result).await
    }

    async fn redirect_to_provider(&self, caller: &Caller, request: SsoRequest) -> Result<SsoRedirect, ApiError> {
        let _turn = self.enter(caller)?;
        let SsoRequest { provider: arn, callback_url, context } = request;
        let bad_request = || self.reject_anonymous(caller.peer, ApiError::new(ErrorCode::Validation, BAD_REQUEST));
        if !is_callback_url(&callback_url) || context.len() > CONTEXT_BYTES {
            return Err(bad_request());
        }
        let published = self.replicated.read_barrier(deadline(caller)).await.map_err(no_quorum)?;
        let state = &published.state;
        let no_sso = || self.reject_anonymous(caller.peer, ApiError::new(ErrorCode::NoSuchEntity, NO_SSO));
        let provider = state.oidc_provider(&arn).filter(|it| state.is_open(it.account)).ok_or_else(no_sso)?;
        let flow = Flow {
            id: generate_session_key_id(provider.account)?.as_str().to_owned(),
            provider: arn,
            seed: key_service::random(),
            callback_url,
            context,
            index: published.applied_index,
            expires_ms: self.clock.latest().plus(limits::SSO_STEP_LIFETIME).as_millis(),
        };
        let code_flow = flow.with(provider, state).ok_or_else(no_sso)?;
        let ticket = seal_payload(self.barrier(), state, Purpose::SsoFlow, &flow)?;
        if ticket.len() > COOKIE_BYTES {
            return Err(bad_request());
        }
        let url = code_flow.authorization_url(self.extension(), &WaiterSlot::new(caller.peer)).await?;
        Ok(SsoRedirect { url, ticket, lifetime: limits::SSO_STEP_LIFETIME })
    }

    pub(crate) async fn complete_sso(&self, caller: &Caller, callback: SsoCallback) -> Result<SsoGrant, ApiError> {
        let mut record = self.open_record(Action::ConsoleLogin, caller);
        record.event_name = Some("SsoCallback");
        let result = Box::pin(self.handle_callback(caller, &callback, &mut record)).await;
        record.end(result).await
    }

    async fn handle_callback(
        &self,
        caller: &Caller,
        callback: &SsoCallback,
        record: &mut OpenRecord<'_>,
    ) -> Result<SsoGrant, ApiError> {
        let _turn = self.enter(caller)?;
        record.check_recordable()?;
        let published = self.replicated.read_barrier(deadline(caller)).await.map_err(no_quorum)?;
        let state = &published.state;
        let ticket = callback.ticket.expose_secret();
        let flow: Flow = open_payload(self.barrier(), state, Purpose::SsoFlow, ticket, self.clock.latest())
            .ok_or_else(|| self.reject_anonymous(caller.peer, rejected(NO_TICKET)))?;
        // Anyone can get a ticket and make the node call the provider, so failures count as failed authentications.
        let claim = self.throttle.enter_claim(caller, &flow.id)?;
        let result = self.redeem_callback(caller, &flow, callback, state, record).await;
        if result.is_err() {
            self.throttle.claim_failed(caller, claim);
        }
        result
    }

    async fn redeem_callback(
        &self,
        caller: &Caller,
        flow: &Flow,
        callback: &SsoCallback,
        state: &State,
        record: &mut OpenRecord<'_>,
    ) -> Result<SsoGrant, ApiError> {
        let provider = state.oidc_provider(&flow.provider).ok_or_else(|| rejected(CHANGED))?;
        note_provider(record, provider);
        self.check_callback(flow, callback, provider, state)?;
        let code_flow = flow.with(provider, state).ok_or_else(|| rejected(CHANGED))?;
        let providers = self.extension::<IdentityProviders>();
        let slot = WaiterSlot::new(caller.peer);
        let (id_token, access_token) = code_flow.redeem(providers, &callback.code, &slot).await?;
        let token = Token::parse(id_token.expose_secret())?;
        let verified = code_flow.verify(providers, &token, self.clock.latest(), &slot).await?;
        let user_info = Box::pin(code_flow.user_info(providers, access_token.as_ref(), &slot)).await?;
        drop(slot);
        let federation = Federation {
            provider: provider.facts.arn.clone(),
            issuer: provider.facts.issuer().into(),
            subject: verified.subject.into(),
            audience: verified.audience.into(),
        };
        record.federation = Some(federation.clone());
        record.work.steps.take(STEPS_PER_TOKEN_BYTE * id_token.len() as u64);
        record.work.yield_if_needed().await?;
        let (claims, received) = &user_info.merge_with(&token)?;
        let name = person_name(claims, &code_flow.client.name_claim, received)?;
        record.person = Some(name.clone());
        reject_distributed_claims(&token)?;

        // The calls to the provider take time, so the roles are determined on a newer state.
        let published = self.replicated.read_barrier(deadline(caller)).await.map_err(no_quorum)?;
        let state = &published.state;
        let is_same = |known: &&Arc<OidcProvider>| known.changed_at == provider.changed_at;
        state.oidc_provider(&flow.provider).filter(is_same).ok_or_else(|| rejected(CHANGED))?;
        if state.is_subject_revoked(&federation.provider, &federation.subject, flow.index) {
            return Err(ApiError::new(ErrorCode::AccessDenied, REVOKED));
        }
        let attributes = &claims.session.attributes;
        let session = attributes.name.clone().map_or_else(|| session_name(&name), Ok)?;
        let identity = WebIdentity {
            provider,
            audience: &federation.audience,
            session: &session,
            claims: &claims.keys,
            may_lack_claims: claims.keys.is_incomplete,
            attributes,
            is_role_authorized: false,
        };
        let roles = self.admitted_roles(caller, state, identity, claims, record).await?;
        if roles.is_empty() {
            let text = format!(
                "No role trusts {name}. Ask an administrator to add you or your group to a role's trust policy. \
                 {received}"
            );
            return Err(ApiError::new(ErrorCode::AccessDenied, text));
        }
        let grant = Grant {
            id: flow.id.clone(),
            provider: flow.provider.clone(),
            subject: federation.subject.as_ref().to_owned(),
            name,
            session: session.as_str().to_owned(),
            roles,
            source_identity: attributes.source_identity.as_deref().map(str::to_owned),
            tags: attributes.tags.iter().map(|tag| (tag.key.to_string(), tag.value.to_string())).collect(),
            transitive: attributes.transitive.iter().map(ToString::to_string).collect(),
            context: flow.context.clone(),
            index: published.applied_index,
            expires_ms: self.clock.latest().plus(limits::SSO_STEP_LIFETIME).as_millis(),
        };
        grant.describe(state, grant.seal(self.barrier(), state, Purpose::SsoGrant)?)
    }

    /// Checks everything that needs no call to the provider.
    fn check_callback(
        &self,
        flow: &Flow,
        callback: &SsoCallback,
        provider: &OidcProvider,
        state: &State,
    ) -> Result<(), ApiError> {
        let expected = CodeFlow::state(&flow.seed);
        aws_lc_rs::constant_time::verify_slices_are_equal(expected.as_bytes(), callback.state.as_bytes())
            .map_err(|_| rejected(FOREIGN_STATE))?;
        if self.clock.latest().as_millis() >= flow.expires_ms {
            return Err(rejected(EXPIRED));
        }
        if AccessKeyId::parse(&flow.id).is_none_or(|id| state.is_session_revoked(&id)) {
            return Err(rejected(REPLAYED));
        }
        if !state.is_unrevoked(&Parent::Sso(provider.facts.arn.clone()), flow.index) {
            return Err(rejected(CHANGED));
        }
        let has_other_issuer = !callback.issuer.is_empty() && callback.issuer != provider.facts.token_issuer();
        if has_other_issuer || callback.path != callback_path(provider) {
            return Err(invalid(FOREIGN_ISSUER));
        }
        if !callback.error.is_empty() {
            let error = describe_refusal(&callback.error, &callback.error_description);
            let text = format!("The identity provider refused the sign-in ({error}).");
            return Err(ApiError::new(ErrorCode::IdentityProviderRejectedClaim, text));
        }
        if callback.code.is_empty() || callback.code.len() > CODE_BYTES {
            return Err(invalid(NO_CODE));
        }
        Ok(())
    }

    /// Returns the record numbers of the roles that `AssumeRoleWithWebIdentity` would allow for the token.
    async fn admitted_roles(
        &self,
        caller: &Caller,
        state: &State,
        mut identity: WebIdentity<'_>,
        claims: &TokenClaims,
        record: &OpenRecord<'_>,
    ) -> Result<Vec<u64>, ApiError> {
        let now = self.clock.latest();
        let steps = &record.work.steps;
        let mut admitted = Vec::new();
        let roles: Vec<_> = state.roles(identity.provider.account, None).collect();
        for role in roles {
            steps.take(STEPS_PER_ROLE);
            if let Ok(is_listed) = claims.session.authorizes_role(&role.arn()) {
                identity.is_role_authorized = is_listed;
                if may_assume_with_web_identity(caller, now, state, role, &identity, steps, &mut None).is_ok() {
                    admitted.push(role.uid);
                }
            }
            record.work.yield_if_needed().await?;
        }
        Ok(admitted)
    }
}

/// Sends the record to the trail of the provider's account.
pub(super) fn note_provider(record: &mut OpenRecord<'_>, provider: &OidcProvider) {
    record.account = Some(provider.account);
    record.resources.push(Resource::from_arn(provider.facts.arn.as_ref().to_owned()));
}

/// Returns the suffix that distinguishes a provider's redirect URI from that of every other provider.
fn callback_path(provider: &OidcProvider) -> String {
    format!("/{}/{}", provider.account, provider.facts.issuer())
}

fn is_callback_url(uri: &str) -> bool {
    (uri.starts_with("https://") || uri.starts_with("http://"))
        && uri.len() <= CALLBACK_URL_BYTES
        && uri.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#')
}

fn person_name(claims: &TokenClaims, claim: &str, received: &str) -> Result<String, ApiError> {
    let values = match claims.keys.get(claim) {
        Some(Claim::Values(values)) => values.as_slice(),
        Some(Claim::Ambiguous) | None => &[],
    };
    match values {
        [name] if !name.is_empty() => {
            Ok(name.chars().take(NAME_CHARS).map(|letter| if letter.is_control() { '-' } else { letter }).collect())
        }
        _ => Err(invalid(format!(
            "The ID token does not have exactly one value for the name claim {claim}. Request the scope that contains \
             it, or choose another claim with `conclave iam oidc-provider sign-in`. {received}"
        ))),
    }
}

/// Converts a person's name to a session name, which has at least two characters from a small set.
fn session_name(name: &str) -> Result<SessionName, ApiError> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "_+=,.@-".contains(letter);
    let name: String = name.chars().map(|letter| if is_allowed(letter) { letter } else { '-' }).collect();
    SessionName::parse(&format!("{name:-<2}")).map_err(|_| ErrorCode::InternalService.into())
}
