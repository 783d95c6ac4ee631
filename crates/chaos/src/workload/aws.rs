//! A minimal client for the AWS Secrets Manager API. Unlike an SDK, it never retries.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use client::raw::{self, Reply};
use client::{Client, ErrorCode};
use http::header::{CONTENT_TYPE, HOST};
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_util::task::AbortOnDropHandle;

use super::lock;
use super::target::Failure;

const SERVICE: &str = "secretsmanager";
const MAX_RESPONSE_BYTES: usize = 1 << 20;

pub(super) struct AwsClient {
    tls: TlsConnector,
    region: String,
    /// Idle connections by address. There are never more than there were concurrent requests.
    idle: Mutex<HashMap<String, Vec<Connection>>>,
}

struct Connection {
    sender: http1::SendRequest<Full<Bytes>>,
    _driver: AbortOnDropHandle<hyper::Result<()>>,
}

impl AwsClient {
    pub(super) fn new(ca: &str, region: &str) -> Result<Self> {
        let mut tls = ClientConfig::clone(&*net::tls::client_config(ca, None)?);
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self { tls: Arc::new(tls).into(), region: region.to_owned(), idle: Mutex::default() })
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
            let request = Request::post("/")
                .header(HOST, address)
                .header(CONTENT_TYPE, "application/x-amz-json-1.1")
                .header("x-amz-target", format!("{SERVICE}.{operation}"))
                .body(Bytes::from(body.to_string()))?;
            let request = raw::sign_aws(signer, request, &self.region, SERVICE, timeout).await;
            anyhow::Ok((request.context("cannot sign the request")?, self.connection(address).await?))
        };
        let prepared = timeout_at(deadline, prepare).await.context("timed out connecting").flatten();
        let (request, mut connection) = prepared.map_err(|error| Failure::NotSent(format!("{address}: {error:#}")))?;
        let response = timeout_at(deadline, connection.send(request)).await.context("timed out").flatten();
        let (status, reply) = response.map_err(|error| Failure::Unknown(format!("{address}: {error:#}")))?;
        lock(&self.idle).entry(address.to_owned()).or_default().push(connection);
        if status == StatusCode::OK { Ok(reply) } else { Err(classify(&reply.message)) }
    }

    async fn connection(&self, address: &str) -> Result<Connection> {
        loop {
            let idle = lock(&self.idle).get_mut(address).and_then(Vec::pop);
            let Some(mut connection) = idle else { return self.connect(address).await };
            if connection.sender.ready().await.is_ok() {
                return Ok(connection);
            }
        }
    }

    async fn connect(&self, address: &str) -> Result<Connection> {
        let (host, _) = address.rsplit_once(':').context("the address has no port")?;
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let (mut sender, driver) = http1::handshake(TokioIo::new(self.tls.connect(name, socket).await?)).await?;
        let driver = AbortOnDropHandle::new(tokio::spawn(driver));
        sender.ready().await?;
        Ok(Connection { sender, _driver: driver })
    }
}

impl Connection {
    async fn send(&mut self, request: Request<Bytes>) -> Result<(StatusCode, Reply<Value>)> {
        let (head, body) = self.sender.send_request(request.map(Full::new)).await?.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(anyhow::Error::from_boxed)?;
        let message = serde_json::from_slice(&body.to_bytes()).context("the response is not JSON")?;
        let request_id = head.headers.get("x-amzn-requestid").and_then(|id| id.to_str().ok()).map(str::to_owned);
        Ok((head.status, Reply { message, request_id }))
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
