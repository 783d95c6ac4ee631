//! The client side of OpenID Connect's authorization code flow with PKCE: the requests to the provider, and the
//! validation of its ID token (OpenID Connect Core, 3.1).

use std::sync::Arc;
use std::time::{Duration, Instant};

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION};
use http::{HeaderMap, HeaderValue, StatusCode};
use key_service::SealedKind;
use net::{FetchRequest, PostRequest};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde::Deserialize;
use serde_json::{Map, Value};
use state::{OidcProvider, SsoClient};
use types::{ApiError, ErrorCode, Plaintext, Timestamp, limits};
use zeroize::Zeroizing;

use super::RESERVED_ISSUER;
use super::jwks::Algorithm;
use super::jwks_cache::{
    Discovery, IdentityProviders, ProviderClient, WaiterSlot, describe_fetch_error, get_request, trust,
};
use super::jwt::{Token, VerifiedIdentity, echoed};
use super::user_info::UserInfo;
use crate::pipeline::authorize::claim_keys::{invalid, parse_payload};

/// How long a failed discovery is cached. Anyone can start a sign-in, which must not flood a provider that is down.
const DISCOVERY_RETRY: Duration = Duration::from_secs(5);
const FAILURE_LOG_INTERVAL: Duration = Duration::from_mins(1);
const DESCRIPTION_CHARS: usize = 300;
const ENDPOINT_BYTES: usize = 1_024;
/// The maximum length of a subject (OpenID Connect Core, 2).
const SUBJECT_BYTES: usize = 255;
/// Everything except the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

const UNREACHABLE: &str = "The identity provider is unavailable, or the node is not allowed to connect to it. If trying \
                           again does not help, an operator can find the reason in the node's log.";

/// The parameters of one sign-in, which the authorization request and the token request share.
pub(crate) struct CodeFlow<'a> {
    pub(crate) provider: &'a OidcProvider,
    pub(crate) client: &'a SsoClient,
    pub(crate) redirect_uri: String,
    /// The random secret from which the state, the nonce and the PKCE verifier are derived.
    pub(crate) seed: &'a [u8; 32],
    /// Whether the provider may be on this machine.
    pub(crate) allow_loopback: bool,
}

impl CodeFlow<'_> {
    pub(crate) fn state(seed: &[u8; 32]) -> String {
        derive(seed, "state")
    }

    /// Returns the URL at which the person signs in.
    ///
    /// # Errors
    /// IdentityProviderUnreachable.
    pub(crate) async fn authorization_url(
        &self,
        providers: &IdentityProviders,
        slot: &WaiterSlot,
    ) -> Result<String, ApiError> {
        providers.check_url(self.provider.facts.token_issuer(), self.allow_loopback)?;
        let endpoints = self.endpoints(providers, slot).await?;
        // The person would otherwise learn this only after signing in at the provider.
        providers.check_url(&endpoints.token, self.allow_loopback)?;
        let scopes: Vec<&str> = ["openid"].into_iter().chain(self.client.scopes.iter().map(|scope| &**scope)).collect();
        let verifier = Zeroizing::new(derive(self.seed, "verifier"));
        let query = encode_form(&[
            ("response_type", b"code"),
            ("client_id", self.client.client_id.as_bytes()),
            ("redirect_uri", self.redirect_uri.as_bytes()),
            ("scope", scopes.join(" ").as_bytes()),
            ("state", Self::state(self.seed).as_bytes()),
            ("nonce", derive(self.seed, "nonce").as_bytes()),
            ("code_challenge", URL_SAFE_NO_PAD.encode(digest(&SHA256, verifier.as_bytes())).as_bytes()),
            ("code_challenge_method", b"S256"),
        ]);
        let separator = if endpoints.authorization.contains('?') { '&' } else { '?' };
        Ok(format!("{}{separator}{}", endpoints.authorization, *query))
    }

    /// Exchanges an authorization code for an ID token, which is not verified yet, and an access token.
    ///
    /// # Errors
    /// InvalidIdentityToken if the provider rejects the code or the client; IdentityProviderUnreachable.
    pub(crate) async fn redeem(
        &self,
        providers: &IdentityProviders,
        code: &Plaintext,
        slot: &WaiterSlot,
    ) -> Result<(Plaintext, Option<Plaintext>), ApiError> {
        let endpoints = self.endpoints(providers, slot).await?;
        let secret = self.client_secret(providers)?;
        let entry = providers.provider_entry(self.provider);
        let egress = providers.egress_policy();
        let _permit = providers.wait(&entry, self.provider.account, slot).await?;
        let client = ProviderClient::new(&egress, self.allow_loopback).await;
        let mut uses_basic = endpoints.accepts_basic && secret.is_some();
        loop {
            let request = self.token_request(code, secret.as_ref(), uses_basic)?;
            let response = client.post(&endpoints.token, trust(&self.provider.facts), request).await;
            let (status, body) = response.map_err(|error| self.failed(providers, &describe_fetch_error(&error)))?;
            let response: TokenResponse = serde_json::from_slice(&Zeroizing::new(body)).unwrap_or_default();
            let [id_token, access_token] = [response.id_token, response.access_token]
                .map(|token| token.map(String::into_bytes).map(Plaintext::new));
            match (id_token, response.error.filter(|_| !status.is_server_error())) {
                (Some(id_token), _) if status == StatusCode::OK => return Ok((id_token, access_token)),
                // A provider that supports both methods may allow only one of them for each client.
                (_, Some(error)) if error == "invalid_client" && uses_basic && endpoints.accepts_post => {
                    uses_basic = false
                }
                (_, Some(error)) => {
                    let sent: Vec<_> = secret.iter().chain([code]).collect();
                    let description =
                        response.error_description.filter(|text| !sent.iter().any(|sent| quotes(text, sent)));
                    let reason = describe_refusal(&error, &description.unwrap_or_default());
                    self.log_failure(providers, &reason);
                    return Err(rejected(&error, &reason));
                }
                _ => {
                    return Err(
                        self.failed(providers, &format!("the token endpoint returned {status} and no ID token"))
                    );
                }
            }
        }
    }

    /// Asks the provider for more claims. Call this only after [`Self::verify`].
    pub(crate) async fn user_info(
        &self,
        providers: &IdentityProviders,
        access_token: Option<&Plaintext>,
        slot: &WaiterSlot,
    ) -> Result<UserInfo, ApiError> {
        let endpoints = self.endpoints(providers, slot).await?;
        let Some(url) = endpoints.user_info.as_ref().filter(|_| access_token.is_some()) else {
            return Ok(UserInfo::NotOffered);
        };
        let entry = providers.provider_entry(self.provider);
        let egress = providers.egress_policy();
        let _permit = providers.wait(&entry, self.provider.account, slot).await?;
        let request = get_request(url, trust(&self.provider.facts));
        let request = FetchRequest { bearer: access_token, max_bytes: limits::SSO_TOKEN_RESPONSE_BYTES, ..request };
        let error = match ProviderClient::new(&egress, self.allow_loopback).await.send(request).await {
            Ok(body) => match parse_payload(&body) {
                Ok(claims) => return Ok(UserInfo::Claims(claims)),
                Err(_) => "the response is not a JSON object".to_owned(),
            },
            Err(error) => describe_fetch_error(&error),
        };
        self.log_failure(providers, &format!("the UserInfo endpoint failed: {error}"));
        Ok(UserInfo::Failed)
    }

    /// Verifies that the provider issued an ID token to this client, for this sign-in.
    ///
    /// # Errors
    /// InvalidIdentityToken, ExpiredIdentityToken, IdentityProviderRejectedClaim, IdentityProviderUnreachable.
    pub(crate) async fn verify(
        &self,
        providers: &IdentityProviders,
        token: &Token<'_>,
        now: Timestamp,
        slot: &WaiterSlot,
    ) -> Result<VerifiedIdentity, ApiError> {
        if policy::is_reserved_issuer(self.provider.facts.issuer()) {
            return Err(invalid(RESERVED_ISSUER));
        }
        if token.issuer() != self.provider.facts.token_issuer() {
            return Err(invalid(
                "The ID token's issuer is not the identity provider. Its iss claim must match the issuer that the \
                 provider is registered with.",
            ));
        }
        if Algorithm::named(token.algorithm()).is_none() {
            return Err(invalid(format!(
                "The ID token is signed with {}. Configure the provider to use RS256, PS256, ES256 or EdDSA.",
                echoed(token.algorithm(), "an unknown algorithm")
            )));
        }
        let keys = providers.keys(self.provider, token.key(), self.allow_loopback, slot).await?;
        let identity = token.verify(&keys, std::slice::from_ref(&self.client.client_id), now)?;
        let claims: IdTokenClaims =
            serde_json::from_slice(token.payload()).map_err(|_| invalid("The ID token has a malformed claim."))?;
        let is_ours = claims.azp.as_deref().map_or(token.audience_count() == 1, |azp| *azp == *self.client.client_id);
        if !is_ours {
            return Err(invalid("The ID token's authorized party (azp) is not this client."));
        }
        if claims.nonce != Some(derive(self.seed, "nonce")) {
            return Err(invalid("The ID token's nonce does not belong to this sign-in."));
        }
        if identity.subject.len() > SUBJECT_BYTES {
            return Err(invalid(format!("The ID token's subject is longer than {SUBJECT_BYTES} bytes.")));
        }
        Ok(identity)
    }

    fn client_secret(&self, providers: &IdentityProviders) -> Result<Option<Plaintext>, ApiError> {
        let arn = self.provider.facts.arn.as_bytes();
        let open = |sealed| providers.barrier.open(SealedKind::SsoClientSecret, arn, sealed);
        let secret = self.client.client_secret.as_deref().map(open).transpose();
        let secret =
            secret.map_err(|error| self.failed(providers, &format!("failed to decrypt the secret: {error}")))?;
        Ok(secret.map(|secret| Plaintext::copy_from(&secret)))
    }

    fn token_request(
        &self,
        code: &Plaintext,
        secret: Option<&Plaintext>,
        uses_basic: bool,
    ) -> Result<PostRequest, ApiError> {
        let client_id = self.client.client_id.as_bytes();
        let verifier = Zeroizing::new(derive(self.seed, "verifier"));
        let mut fields: Vec<(&str, &[u8])> = vec![
            ("grant_type", b"authorization_code"),
            ("code", code.expose_secret()),
            ("redirect_uri", self.redirect_uri.as_bytes()),
            ("code_verifier", verifier.as_bytes()),
        ];
        let mut headers = HeaderMap::new();
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        match secret.map(Plaintext::expose_secret) {
            Some(secret) if uses_basic => {
                headers.insert(AUTHORIZATION, basic_authorization(client_id, secret)?);
            }
            Some(secret) => fields.extend([("client_id", client_id), ("client_secret", secret)]),
            None => fields.push(("client_id", client_id)),
        }
        let body = Bytes::from_owner(Zeroizing::new(encode_form(&fields).as_bytes().to_vec()));
        Ok(PostRequest { media_type: "application/x-www-form-urlencoded", headers, body })
    }

    /// Returns the provider's endpoints. At most one discovery request per provider is in flight.
    async fn endpoints(&self, providers: &IdentityProviders, slot: &WaiterSlot) -> Result<Arc<Endpoints>, ApiError> {
        let entry = providers.provider_entry(self.provider);
        if let Some(cached) = entry.discovery.fresh(self.provider) {
            return cached;
        }
        let _permit = providers.wait(&entry, self.provider.account, slot).await?;
        let _fetching = entry.discovery.fetching.lock().await;
        if let Some(cached) = entry.discovery.fresh(self.provider) {
            return cached;
        }
        let egress = providers.egress_policy();
        let discovery = ProviderClient::new(&egress, self.allow_loopback).await.discover(&self.provider.facts).await;
        let endpoints = discovery.and_then(Endpoints::new).map(Arc::new);
        let endpoints = endpoints.map_err(|error| self.failed(providers, &error));
        entry.discovery.store(self.provider, endpoints.clone());
        endpoints
    }

    /// Logs why a call to the provider failed. The caller is unauthenticated, so the error does not say.
    fn failed(&self, providers: &IdentityProviders, error: &str) -> ApiError {
        self.log_failure(providers, error);
        unreachable()
    }

    fn log_failure(&self, providers: &IdentityProviders, error: &str) {
        if providers.provider_entry(self.provider).should_log_failure(FAILURE_LOG_INTERVAL) {
            tracing::warn!(provider = &*self.provider.facts.url, error, "single sign-on request failed");
        }
    }
}

/// Rejects a verified ID token that omits some of its claims (OpenID Connect Core, 5.6.2). The person would otherwise
/// silently lack the roles that depend on them.
pub(crate) fn reject_distributed_claims(token: &Token<'_>) -> Result<(), ApiError> {
    let claims: DistributedClaims =
        serde_json::from_slice(token.payload()).map_err(|_| invalid("The ID token's _claim_names is malformed."))?;
    let Some(name) = claims.names.iter().flat_map(Map::keys).next() else { return Ok(()) };
    Err(invalid(format!(
        "The ID token has _claim_names instead of the claim {}. Entra ID does this for members of more than 200 groups. \
         Configure the provider to send only the groups that are assigned to this application.",
        echoed(name, "that it refers to")
    )))
}

/// Encodes a query string or a form. The result is allocated once, so that no copy of a secret is left behind.
pub(crate) fn encode_form(fields: &[(&str, &[u8])]) -> Zeroizing<String> {
    let capacity = fields.iter().map(|(name, value)| name.len() + 3 * value.len() + 2).sum();
    let mut form = Zeroizing::new(String::with_capacity(capacity));
    for (name, value) in fields {
        let separator = if form.is_empty() { "" } else { "&" };
        form.extend([separator, *name, "="]);
        form.extend(percent_encode(value, ESCAPED));
    }
    form
}

/// The result of the last discovery request to one provider.
#[derive(Default)]
pub(super) struct DiscoveryCache {
    last: Mutex<Option<Discovered>>,
    fetching: tokio::sync::Mutex<()>,
}

struct Discovered {
    /// The log index of the provider configuration that was used.
    changed_at: u64,
    fetched: Instant,
    result: Result<Arc<Endpoints>, ApiError>,
}

impl DiscoveryCache {
    fn fresh(&self, provider: &OidcProvider) -> Option<Result<Arc<Endpoints>, ApiError>> {
        let last = self.last.lock();
        let last = last.as_ref().filter(|last| last.changed_at == provider.changed_at)?;
        let lifetime = if last.result.is_ok() { limits::IDENTITY_KEYS_AGE } else { DISCOVERY_RETRY };
        (last.fetched.elapsed() < lifetime).then(|| last.result.clone())
    }

    fn store(&self, provider: &OidcProvider, result: Result<Arc<Endpoints>, ApiError>) {
        let discovered = Discovered { changed_at: provider.changed_at, fetched: Instant::now(), result };
        *self.last.lock() = Some(discovered);
    }
}

struct Endpoints {
    authorization: String,
    token: String,
    /// Whether the client secret goes in a header (`client_secret_basic`) rather than in the form.
    accepts_basic: bool,
    accepts_post: bool,
    user_info: Option<String>,
}

impl Endpoints {
    fn new(discovery: Discovery) -> Result<Self, String> {
        let is_valid = |url: &String| {
            url.starts_with("https://")
                && url.len() <= ENDPOINT_BYTES
                && url.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#')
        };
        let checked = |url: Option<String>, name: &str| {
            url.filter(is_valid).ok_or_else(|| format!("the discovery document has no valid HTTPS {name}"))
        };
        let methods = discovery.token_endpoint_auth_methods_supported;
        Ok(Self {
            authorization: checked(discovery.authorization_endpoint, "authorization_endpoint")?,
            token: checked(discovery.token_endpoint, "token_endpoint")?,
            user_info: discovery.userinfo_endpoint.filter(|url| !url.is_empty()),
            accepts_post: methods.iter().flatten().any(|method| method == "client_secret_post"),
            accepts_basic: methods.is_none_or(|methods| methods.iter().any(|method| method == "client_secret_basic")),
        })
    }
}

#[derive(Default, Deserialize)]
struct TokenResponse {
    access_token: Option<String>,
    id_token: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

#[derive(Deserialize)]
struct IdTokenClaims {
    azp: Option<String>,
    nonce: Option<String>,
}

#[derive(Deserialize)]
struct DistributedClaims {
    #[serde(rename = "_claim_names")]
    names: Option<Map<String, Value>>,
}

fn derive(seed: &[u8; 32], label: &str) -> String {
    let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, seed);
    URL_SAFE_NO_PAD.encode(aws_lc_rs::hmac::sign(&key, label.as_bytes()))
}

/// Builds the header for `client_secret_basic`, whose two parts are form-encoded first (RFC 6749, 2.3.1).
fn basic_authorization(client_id: &[u8], secret: &[u8]) -> Result<HeaderValue, ApiError> {
    let mut pair = Zeroizing::new(String::with_capacity(3 * (client_id.len() + secret.len()) + 1));
    pair.extend(percent_encode(client_id, ESCAPED).chain([":"]).chain(percent_encode(secret, ESCAPED)));
    let encoded = Zeroizing::new(STANDARD.encode(pair.as_bytes()));
    let header = Zeroizing::new(["Basic ", encoded.as_str()].concat());
    let mut value = HeaderValue::from_str(&header).map_err(|_| ErrorCode::InternalService)?;
    value.set_sensitive(true);
    Ok(value)
}

/// Formats an OAuth error code and its description as one line of printable text.
pub(crate) fn describe_refusal(error: &str, description: &str) -> String {
    let printable = |letter: char| if letter.is_ascii_graphic() { letter } else { ' ' };
    let description: String = description.chars().take(DESCRIPTION_CHARS).map(printable).collect();
    format!("{}{}{description}", echoed(error, "unknown error"), if description.is_empty() { "" } else { ": " })
}

/// Returns whether `text` repeats a credential, as it is or as it was sent in a form.
fn quotes(text: &str, credential: &Plaintext) -> bool {
    let bytes = credential.expose_secret();
    let encoded = Zeroizing::new(percent_encode(bytes, ESCAPED).to_string());
    text.contains(&*encoded) || str::from_utf8(bytes).is_ok_and(|credential| text.contains(credential))
}

/// Converts an OAuth error (RFC 6749, 5.2). Anyone can start a sign-in, so what the provider says about the client's
/// credentials goes only to the log.
fn rejected(error: &str, reason: &str) -> ApiError {
    invalid(match error {
        "invalid_client" | "unauthorized_client" => format!(
            "The identity provider rejected the client ID or the client secret ({error}). An administrator can set them \
             with `conclave iam oidc-provider sign-in`."
        ),
        _ => format!("The identity provider rejected the authorization code ({reason}). Sign in again."),
    })
}

fn unreachable() -> ApiError {
    ApiError::new(ErrorCode::IdentityProviderUnreachable, UNREACHABLE)
}
