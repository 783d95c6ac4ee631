//! A minimal client for the AWS Secrets Manager API. Unlike an SDK, it never retries.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use client::raw::{self, Reply};
use client::{Client, ErrorCode};
use http::header::{CONTENT_TYPE, HOST};
use http::{Request, StatusCode};
use net::{FetchError, HttpClient, Route, Trust};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::target::Failure;

const SERVICE: &str = "secretsmanager";
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// Shorter than the timeout of a request, so that a request to a paused node is known not to have been sent.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct AwsClient {
    ca: String,
    region: String,
    by_address: Mutex<HashMap<String, HttpClient>>,
}

impl AwsClient {
    pub(super) fn new(ca: &str, region: &str) -> Result<Self> {
        net::tls::check_certificates(ca)?;
        Ok(Self { ca: ca.to_owned(), region: region.to_owned(), by_address: Mutex::default() })
    }

    /// Sends one request to the node at `address`, signed with the access key of `signer`.
    pub(super) async fn call(
        &self,
        address: &str,
        signer: &Client,
        (operation, body): (&str, Value),
        timeout: Duration,
    ) -> Result<Reply<Value>, Failure> {
        let deadline = Instant::now() + timeout;
        let prepare = async {
            let request = Request::post(format!("https://{address}/"))
                .header(HOST, address)
                .header(CONTENT_TYPE, "application/x-amz-json-1.1")
                .header("x-amz-target", format!("{SERVICE}.{operation}"))
                .body(Bytes::from(body.to_string()))?;
            let request = raw::sign_aws(signer, request, &self.region, SERVICE, timeout).await;
            anyhow::Ok((request.context("cannot sign the request")?, self.client(address)?))
        };
        let prepared = timeout_at(deadline, prepare).await.context("timed out signing").flatten();
        let (request, client) = prepared.map_err(|error| Failure::NotSent(format!("{address}: {error:#}")))?;
        let unknown = |error: anyhow::Error| Failure::Unknown(format!("{address}: {error:#}"));
        let response = match timeout_at(deadline, client.read(request, MAX_RESPONSE_BYTES)).await {
            Ok(Err(FetchError::Connection(error))) => return Err(Failure::NotSent(format!("{address}: {error}"))),
            response => response.context("timed out").and_then(|response| Ok(response?)).map_err(unknown)?,
        };
        let message = serde_json::from_slice(response.body()).context("the response is not JSON").map_err(unknown)?;
        let request_id = response.headers().get("x-amzn-requestid").and_then(|id| id.to_str().ok()).map(str::to_owned);
        if response.status() == StatusCode::OK { Ok(Reply { message, request_id }) } else { Err(classify(&message)) }
    }

    fn client(&self, address: &str) -> Result<HttpClient> {
        let mut clients = self.by_address.lock();
        if let Some(client) = clients.get(address) {
            return Ok(client.clone());
        }
        let route = Route { connect_timeout: Some(CONNECT_TIMEOUT), ..Route::default() };
        let client =
            HttpClient::new(&format!("https://{address}").parse()?, Trust::Authorities(&self.ca).into(), route)?;
        clients.insert(address.to_owned(), client.clone());
        Ok(client)
    }
}

fn classify(body: &Value) -> Failure {
    let reason = body["__type"].as_str().unwrap_or("unrecognized response");
    let message = body["Message"].as_str().or(body["message"].as_str()).unwrap_or_default();
    let code = ErrorCode::ALL.iter().copied().find(|code| code.aws_name() == reason);
    Failure::from_response(code, reason, message.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn internal_and_foreign_errors_have_unknown_outcomes() {
        assert_eq!(classify(&json!({"__type": "ServiceUnavailable"})).code(), Some(ErrorCode::ServiceUnavailable));
        for body in [json!({"__type": "InternalServiceError"}), json!({"error": "bad gateway"}), json!(7)] {
            assert!(matches!(classify(&body), Failure::Unknown(_)), "{body}");
        }
    }
}
