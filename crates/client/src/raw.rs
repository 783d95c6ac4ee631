//! Single requests without retries or failover, for `conclave chaos`, which must know what happened to each attempt,
//! and signatures for requests to the AWS API.
//!
//! This module is not part of the crate's stable API.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use proto::prost::Message;
use proto::prost::bytes::Bytes;
use proto::{Method, REQUEST_ID_METADATA};
use tokio::time::{Instant, timeout_at};
use zeroize::Zeroizing;

use crate::caller::Credential;
use crate::client::Client;
use crate::error::{Error, Why};
use crate::link::unary;
use crate::provider::CredentialProvider;
use crate::renewal::{Lease, Renewer};
use crate::retry::{AttemptOutcome, RetryPolicy, final_error};
use crate::signer::Signer;

/// A successful response.
#[derive(Debug)]
pub struct Reply<T> {
    /// The response message.
    pub message: T,
    /// The ID under which the node recorded the request.
    pub request_id: Option<String>,
}

/// Sends `message` once to the client's first endpoint.
///
/// # Errors
/// Returns [`Error::OutcomeUnknown`] if the node may have executed the request, even if it is a read.
pub async fn call_once<M: Method>(client: &Client, message: M, timeout: Duration) -> Result<Reply<M::Response>, Error> {
    let encoded = Bytes::from_owner(Zeroizing::new(message.encode_to_vec()));
    let Reply { message, request_id } = send(client, M::PATH, encoded, Instant::now() + timeout).await?;
    let message = M::Response::decode(message).map_err(|_| Error::Incomplete("a valid message"))?;
    Ok(Reply { message, request_id })
}

/// Returns whether the client has an access key, which the AWS API requires.
pub fn has_access_key(client: &Client) -> bool {
    client.cluster.signs()
}

/// Signs a POST request to the AWS API with the client's access key. The request must have a `host` header.
///
/// Returns `None` if the client has no access key, or if a header is not ASCII.
pub async fn sign_aws(
    client: &Client,
    mut request: http::Request<Bytes>,
    region: &str,
    service: &str,
    timeout: Duration,
) -> Option<http::Request<Bytes>> {
    let held = client.cluster.credential(None, Instant::now() + timeout).await.ok()?;
    let Credential::Signature(signer) = held.proof else { return None };
    signer.sign_http(&mut request, [region, service], Timestamp::now())?;
    Some(request)
}

/// Renews the credentials for an AWS API that is not part of a client's cluster.
pub struct AwsCredentials(Arc<Renewer>);

impl AwsCredentials {
    /// Returns `None` if the provider's initial credentials are malformed. Must be called within a Tokio runtime.
    pub fn new(provider: CredentialProvider) -> Option<Self> {
        Renewer::with_provider(provider, true).map(Self)
    }

    /// Returns a signer with the current credentials, or one that replaces a `rejected` signer.
    ///
    /// # Errors
    /// Returns the reason if new credentials are needed and cannot be obtained.
    pub async fn signer(&self, rejected: Option<&AwsSigner>) -> Result<AwsSigner, String> {
        let lease = match rejected {
            Some(rejected) => self.0.replace(Some(&rejected.0)).await,
            None => self.0.current().await,
        };
        lease.map(AwsSigner).map_err(|error| error.to_string())
    }
}

impl fmt::Debug for AwsCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AwsCredentials")
    }
}

/// Signs requests with one set of [`AwsCredentials`].
pub struct AwsSigner(Lease);

impl AwsSigner {
    /// Signs a POST request, which must have a `host` header. Returns `None` if a header is not ASCII.
    pub fn sign(&self, mut request: http::Request<Bytes>, region: &str, service: &str) -> Option<http::Request<Bytes>> {
        self.signer()?.sign_http(&mut request, [region, service], Timestamp::now())?;
        Some(request)
    }

    /// Returns the session token, so that it can be removed from a server's error message.
    pub fn session_token(&self) -> Option<&str> {
        self.signer()?.session_token()
    }

    fn signer(&self) -> Option<&Signer> {
        match &self.0.proof {
            Credential::Signature(signer) => Some(signer),
            Credential::Certificate | Credential::Token(_) => None,
        }
    }
}

impl fmt::Debug for AwsSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AwsSigner")
    }
}

async fn send(client: &Client, path: &'static str, message: Bytes, deadline: Instant) -> Result<Reply<Bytes>, Error> {
    let cluster = &client.cluster;
    let endpoint = client.cluster.endpoints.at(0);
    let held = cluster.credential(None, deadline).await?;
    let request = cluster.request(endpoint, path, message, RetryPolicy::Never, &held);
    let sent = timeout_at(deadline, unary(&endpoint.link, path, request).response).await;
    let response = sent.map_err(|_| Error::OutcomeUnknown(endpoint.error(Why::NoAnswer)))?.map_err(|status| {
        let outcome = AttemptOutcome::from_status(&status);
        final_error(endpoint.status_error(&status), matches!(outcome, AttemptOutcome::Indeterminate { .. }), outcome)
    })?;
    let request_id = response.metadata().get(REQUEST_ID_METADATA).and_then(|id| id.to_str().ok()).map(str::to_owned);
    Ok(Reply { message: response.into_inner(), request_id })
}
