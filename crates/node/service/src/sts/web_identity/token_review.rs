//! Token validation through the Kubernetes TokenReview API.
//!
//! A valid signature does not show whether a token has been invalidated since it was issued, whereas the API server
//! rejects the tokens of deleted pods and service accounts. Only tokens with a valid signature from the provider are
//! submitted, and the result is cached for a few seconds.

use std::collections::HashMap;
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};
use key_service::{Barrier, SealedKind};
use net::{FetchError, FetchRequest, Trust};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use state::{OidcProvider, TokenReview};
use types::{ApiError, ErrorCode, Plaintext, limits};
use zeroize::Zeroizing;

use super::jwks_cache::{IdentityProviders, ProviderClient, WaiterSlot, describe_fetch_error, get_request};
use super::jwt::VerifiedIdentity;
use super::stopwatch::Stopwatch;
use crate::pipeline::authorize::claim_keys::invalid;

/// The minimum interval between log messages about the same server.
const FAILURE_LOG_INTERVAL: Duration = Duration::from_mins(1);
/// The space to reserve for a request body, in addition to the token and its audience.
const MESSAGE_BYTES: usize = 256;

const REFUSED: &str =
    "The Kubernetes API server rejected the token. Its pod or its service account may have been deleted.";
const API_SERVER_UNAVAILABLE: &str =
    "The Kubernetes API server that reviews this identity provider's tokens is unavailable. Try again later.";

/// Recent review results, keyed by a digest of the provider and the token.
#[derive(Default)]
pub(super) struct Reviews(Mutex<HashMap<[u8; 32], (Stopwatch, bool)>>);

impl Reviews {
    fn lock_results(&self) -> MutexGuard<'_, HashMap<[u8; 32], (Stopwatch, bool)>> {
        self.0.lock()
    }

    fn cached_result(&self, name: &[u8; 32]) -> Option<bool> {
        let responses = self.lock_results();
        responses.get(name).filter(|(at, _)| at.elapsed() < limits::IDENTITY_REVIEW_AGE).map(|(_, response)| *response)
    }

    fn store_result(&self, name: [u8; 32], response: bool) {
        let mut responses = self.lock_results();
        if responses.len() >= limits::IDENTITY_REVIEWS {
            responses.retain(|_, (at, _)| at.elapsed() < limits::IDENTITY_REVIEW_AGE);
        }
        // If the cache is still full, drop the result. The token will be reviewed again.
        if responses.len() < limits::IDENTITY_REVIEWS {
            responses.insert(name, (Stopwatch::start(), response));
        }
    }
}

impl IdentityProviders {
    /// Submits a token to the provider's API server for review, if one is configured.
    ///
    /// # Errors
    /// InvalidIdentityToken if the server rejects the token, or IdentityProviderUnreachable.
    pub(crate) async fn review(
        &self,
        provider: &OidcProvider,
        token: &Plaintext,
        verified: &VerifiedIdentity,
        allow_loopback: bool,
        waiter: &WaiterSlot,
    ) -> Result<(), ApiError> {
        let Some(review) = &provider.review else { return Ok(()) };
        let name = review_cache_key(provider, token);
        let response = match self.reviews.cached_result(&name) {
            Some(response) => response,
            None => {
                let response = self.request_review(provider, token, verified, allow_loopback, waiter).await;
                let response =
                    response.map_err(|error| self.check_url(&review.server, allow_loopback).err().unwrap_or(error))?;
                self.reviews.store_result(name, response);
                response
            }
        };
        if response { Ok(()) } else { Err(invalid(REFUSED)) }
    }

    async fn request_review(
        &self,
        provider: &OidcProvider,
        token: &Plaintext,
        verified: &VerifiedIdentity,
        allow_loopback: bool,
        waiter: &WaiterSlot,
    ) -> Result<bool, ApiError> {
        let entry = self.provider_entry(provider);
        let _waits = self.wait(&entry, provider.account, waiter).await?;
        let reach = self.egress_policy();
        let response = match ApiServer::open(provider, &self.barrier) {
            Ok(server) => server.accepts(token, verified, &ProviderClient::new(&reach, allow_loopback).await).await,
            Err(error) => Err(error),
        };
        response.map_err(|error| {
            if entry.should_log_failure(FAILURE_LOG_INTERVAL) {
                let url = &*provider.facts.url;
                tracing::warn!(provider = url, error, "token review failed for identity provider");
            }
            ApiError::new(ErrorCode::IdentityProviderUnreachable, API_SERVER_UNAVAILABLE)
        })
    }
}

/// Returns the cache key for a token's review. Any change to the provider changes the key.
fn review_cache_key(provider: &OidcProvider, token: &Plaintext) -> [u8; 32] {
    let mut digest = Context::new(&SHA256);
    digest.update(&provider.uid.to_be_bytes());
    digest.update(&provider.changed_at.to_be_bytes());
    digest.update(token.expose_secret());
    let mut name = [0; 32];
    name.copy_from_slice(digest.finish().as_ref());
    name
}

/// A provider's Kubernetes API server, with the credential for calling it.
pub(super) struct ApiServer<'a> {
    review: &'a TokenReview,
    credential: Plaintext,
}

/// A `TokenReview` of `authentication.k8s.io/v1`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ReviewRequest<'a> {
    api_version: &'static str,
    kind: &'static str,
    spec: Spec<'a>,
}

#[derive(Serialize)]
struct Spec<'a> {
    token: &'a str,
    audiences: [&'a str; 1],
}

/// The response fields that we use.
#[derive(Deserialize)]
struct ReviewResponse {
    #[serde(default)]
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    authenticated: bool,
    user: User,
    audiences: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct User {
    username: String,
}

impl<'a> ApiServer<'a> {
    /// Decrypts the credential for a provider's API server.
    ///
    /// # Errors
    /// A message for the log.
    pub(super) fn open(provider: &'a OidcProvider, barrier: &Barrier) -> Result<Self, String> {
        let review = provider.review.as_ref().ok_or("the provider has no API server")?;
        let opened = barrier.open(SealedKind::ReviewCredential, provider.facts.arn.as_bytes(), &review.credential);
        let opened = opened.map_err(|error| format!("failed to decrypt the API server credential: {error}"))?;
        Ok(Self { review, credential: Plaintext::copy_from(&opened) })
    }

    /// Fetches the keys with which the Kubernetes cluster signs tokens.
    pub(super) async fn keys(&self, calls: &ProviderClient) -> Result<Vec<u8>, String> {
        self.call(calls, "/openid/v1/jwks", None).await
    }

    /// Returns whether the server still accepts a token, for the same subject and audience.
    async fn accepts(
        &self,
        token: &Plaintext,
        verified: &VerifiedIdentity,
        calls: &ProviderClient,
    ) -> Result<bool, String> {
        let token = str::from_utf8(token.expose_secret().trim_ascii()).map_err(|_| "the token is not valid UTF-8")?;
        let message = ReviewRequest {
            api_version: "authentication.k8s.io/v1",
            kind: "TokenReview",
            spec: Spec { token, audiences: [&verified.audience] },
        };
        // Reserve enough capacity that no reallocation leaves a copy of the token behind.
        let capacity = token.len() + verified.audience.len() + MESSAGE_BYTES;
        let mut text = Zeroizing::new(Vec::with_capacity(capacity));
        serde_json::to_writer(&mut *text, &message).map_err(|error| error.to_string())?;
        let message = Plaintext::copy_from(&text);
        // The response echoes the token.
        let response =
            Zeroizing::new(self.call(calls, "/apis/authentication.k8s.io/v1/tokenreviews", Some(&message)).await?);
        let ReviewResponse { status } =
            serde_json::from_slice(&response).map_err(|_| "the response is not a valid TokenReview")?;
        let is_same = status.user.username == verified.subject && status.audiences.contains(&verified.audience);
        Ok(status.authenticated && is_same)
    }

    async fn call(&self, calls: &ProviderClient, path: &str, message: Option<&Plaintext>) -> Result<Vec<u8>, String> {
        let trust = match &self.review.authorities {
            Some(authorities) => Trust::Authorities(authorities),
            None => Trust::System { thumbprints: &[] },
        };
        let address = format!("{}{path}", self.review.server);
        let request = FetchRequest { bearer: Some(&self.credential), message, ..get_request(&address, trust) };
        calls.send(request).await.map_err(|error| match &error {
            FetchError::Status(status) if [401, 403].contains(&status.as_u16()) => format!(
                "the API server rejected Conclave's credential ({status}): set a new one with `conclave iam \
                 oidc-provider review-tokens`"
            ),
            _ => format!("{}: {}", self.review.server, describe_fetch_error(&error)),
        })
    }
}

#[cfg(test)]
mod tests;
