//! Single sign-on through an OpenID Connect provider, for the console and the command line.
//!
//! ```text
//! begin_sso -> provider -> complete_sso -> grant -+-> sign_in_with_sso -> console cookie
//!                                                 +-> approve_device   -> PollDeviceSignIn -> role credentials
//! ```
//!
//! The state between the steps travels in encrypted tickets, so each step can run on a different node. A *grant* names
//! the person and the roles whose trust policies admit their ID token. The token and its groups are then discarded, so a
//! session cannot be extended without the provider. Spending a grant adds its ID to the sign-out list, which makes the
//! whole sign-in single-use.
//!
//! Each provider has its own redirect URI. Otherwise a malicious provider could forward a person to an honest one, and
//! receive the authorization code that the honest one issues (a mix-up attack; RFC 9700, 4.4). The `iss` parameter
//! prevents that too, but not every provider sends it.

mod callback;
mod device;
mod grant;
mod user_code;

use std::sync::Arc;
use std::time::Duration;

use types::{ApiError, Plaintext};

use super::session::{SessionTimeouts, account_of};
use crate::pipeline::caller::Caller;
use crate::service::Service;
use grant::Grant;

/// An identity provider that people can sign in with.
#[derive(Debug)]
pub struct SsoProvider {
    pub arn: Arc<str>,
    /// The issuer URL without its scheme.
    pub name: String,
}

/// A request to start single sign-on.
#[derive(Debug)]
pub struct SsoRequest {
    /// The provider's ARN.
    pub provider: String,
    /// The absolute URL of the console's callback page, up to 512 bytes. The redirect URI is this URL followed by
    /// `/ACCOUNT_ID/PROVIDER_NAME`.
    pub callback_url: String,
    /// Up to 1,536 bytes that are returned in [`SsoGrant::context`].
    pub context: String,
}

/// Where to send the browser, and what it must bring back.
#[derive(Debug)]
pub struct SsoRedirect {
    pub url: String,
    /// The value of a cookie that ties the callback to this browser.
    pub ticket: Plaintext,
    /// How long the ticket is valid.
    pub lifetime: Duration,
}

/// The provider's response, as the browser delivers it. Missing values are empty.
#[derive(Debug)]
pub struct SsoCallback {
    /// See [`SsoRedirect::ticket`].
    pub ticket: Plaintext,
    /// The part of the request's path that follows [`SsoRequest::callback_url`].
    pub path: String,
    pub state: String,
    pub code: Plaintext,
    /// The `iss` parameter (RFC 9207).
    pub issuer: String,
    /// The OAuth error code.
    pub error: String,
    pub error_description: String,
}

/// A person whom the provider has authenticated, and the roles that trust them.
#[derive(Debug)]
pub struct SsoGrant {
    /// A single-use bearer credential for one of the roles. It is too large for a cookie.
    pub token: Plaintext,
    /// The value of the name claim.
    pub name: String,
    /// Never empty. Sorted by name.
    pub roles: Vec<SsoRole>,
    /// See [`SsoRequest::context`].
    pub context: String,
}

/// A role that a person may choose.
#[derive(Debug)]
pub struct SsoRole {
    pub arn: String,
    pub name: String,
    pub description: Option<String>,
}

impl Service {
    /// Lists the providers that offer single sign-on to an account, which is given by ID or name, or is empty for the
    /// first account. Reads this node's state without authentication. An unknown account has no providers.
    pub fn sso_providers(&self, account: &str) -> Vec<SsoProvider> {
        let published = self.pipeline.replicated.local_state();
        let state = &published.state;
        let providers = account_of(account, state).into_iter().flat_map(|account| state.oidc_providers(account));
        providers
            .filter(|provider| provider.active_sso().is_some())
            .map(|provider| SsoProvider { arn: provider.facts.arn.clone(), name: provider.facts.issuer().to_owned() })
            .collect()
    }

    /// Starts single sign-on. Stores nothing.
    ///
    /// # Errors
    /// NoSuchEntity if the provider does not offer single sign-on; Validation; IdentityProviderUnreachable.
    pub async fn begin_sso(&self, caller: &Caller, request: SsoRequest) -> Result<SsoRedirect, ApiError> {
        Box::pin(self.pipeline.begin_sso(caller, request)).await
    }

    /// Redeems the provider's authorization code and determines the person's roles. Stores nothing.
    ///
    /// # Errors
    /// UnrecognizedClient if the callback does not belong to this browser, has expired or is replayed; the errors of
    /// `AssumeRoleWithWebIdentity` for an invalid token; AccessDenied if no role trusts the person.
    pub async fn complete_sso(&self, caller: &Caller, callback: SsoCallback) -> Result<SsoGrant, ApiError> {
        Box::pin(self.pipeline.complete_sso(caller, callback)).await
    }

    /// Describes an unspent grant again, from this node's state.
    ///
    /// # Errors
    /// UnrecognizedClient if the grant is invalid, expired or spent; AccessDenied if it has been revoked.
    pub fn sso_grant(&self, token: &Plaintext) -> Result<SsoGrant, ApiError> {
        let pipeline = &self.pipeline;
        let published = self.pipeline.replicated.local_state();
        let now = pipeline.clock.latest();
        let grant = Grant::open(pipeline.barrier(), &published.state, token, now)?;
        grant.check_unspent(&published.state, now)?;
        grant.describe(&published.state, Plaintext::copy_from(token.expose_secret()))
    }

    /// Spends a grant on a console session in one of its roles, and returns the session's cookie.
    ///
    /// # Errors
    /// See [`Self::sso_grant`].
    pub async fn sign_in_with_sso(
        &self,
        caller: &Caller,
        grant: &Plaintext,
        role_arn: &str,
        times: SessionTimeouts,
    ) -> Result<Plaintext, ApiError> {
        Box::pin(self.pipeline.sign_in_with_sso(caller, grant, role_arn, times)).await
    }

    /// Spends a grant on the command line that shows `user_code`. Success does not prove that there is one.
    ///
    /// # Errors
    /// Validation if the code is mistyped or was already approved, in which case the grant is not spent. See also
    /// [`Self::sso_grant`].
    pub async fn approve_device(
        &self,
        caller: &Caller,
        grant: &Plaintext,
        role_arn: &str,
        user_code: &str,
    ) -> Result<(), ApiError> {
        Box::pin(self.pipeline.approve_device(caller, grant, role_arn, user_code)).await
    }
}
