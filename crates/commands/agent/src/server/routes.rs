//! Authenticates and dispatches requests, and builds their responses.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CACHE_CONTROL, CONNECTION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{HeaderValue, Method, Request, StatusCode};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use net::ClientClock;
use serde::Serialize;
use tokio::time::sleep;
use types::{ApiError, ErrorCode};

use super::connections::Slot;
use super::json::{self, ItemJson, Protocol};
use super::metrics::Metrics;
use super::sdk::{Call, Operation};
use super::signature::Authorization;
use super::{guard, query};
use crate::cache::{Cache, Reading};
use crate::readiness::Readiness;
use crate::status::State;
use crate::token::Token;

/// The token headers that AWS's Secrets Manager Agent accepts by default.
const TOKEN_HEADERS: [&str; 2] = ["x-aws-parameters-secrets-token", "x-vault-token"];
/// Fits a batch of the longest secret IDs.
const MAX_BODY_BYTES: usize = 64 << 10;
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before a rejection, which slows down guessing.
const REJECTION_DELAY: Duration = Duration::from_millis(100);
/// The lifetime that SDKs are told. They fetch credentials again shortly before it ends, and so pick up a new token.
const CREDENTIALS_LIFETIME: Duration = Duration::from_hours(1);

const TEXT: &str = "text/plain; charset=utf-8";
const BAD_TOKEN: &str = "The request does not have the agent's token in the required header. Send the contents of the \
                         token file in X-Aws-Parameters-Secrets-Token, or in Authorization when requesting \
                         credentials.";
const BAD_SIGNATURE: &str = "The request is not signed with the agent's credentials. Set the variables that `conclave \
                             agent env` prints, and remove other AWS credentials from the program's environment and \
                             profile.";
const READ_ONLY: &str = "The agent serves only GetSecretValue, BatchGetSecretValue and DescribeSecret.";

type Response = http::Response<Full<Bytes>>;

#[derive(Clone, Copy)]
enum Page {
    Ping,
    Readiness,
    Metrics,
    Credentials,
    Secret,
}

/// The routes for GET requests. A path that ends with a slash is a prefix.
const PAGES: [(&str, Page); 6] = [
    ("/ping", Page::Ping),
    ("/readyz", Page::Readiness),
    ("/metrics", Page::Metrics),
    ("/credentials", Page::Credentials),
    (query::PATH, Page::Secret),
    (query::PATH_PREFIX, Page::Secret),
];

/// Returns the agent's routes: the paths for GET requests, and the `X-Amz-Target` values for POST requests.
pub fn routes() -> impl Iterator<Item = &'static str> {
    PAGES.into_iter().map(|(path, _)| path).chain(Operation::TARGETS.map(|(target, _)| target))
}

pub(crate) struct Routes {
    cache: Arc<Cache>,
    token: Token,
    region: Option<String>,
    readiness: Readiness,
    metrics: Metrics,
}

/// A successful read.
pub(super) struct Reply {
    pub(super) body: Bytes,
    pub(super) age: Duration,
    pub(super) is_stale: bool,
}

enum RouteError {
    /// The agent refuses the request without consulting the cache.
    Forbidden(&'static str),
    Failed(ApiError),
}

/// The response of a container credential provider.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Credentials<'a> {
    access_key_id: &'a str,
    secret_access_key: &'a str,
    token: &'a str,
    expiration: String,
}

impl Routes {
    pub(crate) fn new(cache: Arc<Cache>, token: Token, region: Option<String>, readiness: Readiness) -> Self {
        Self { cache, token, region, readiness, metrics: Metrics::default() }
    }

    pub(super) fn count_rejection(&self) {
        self.metrics.rejections.increment();
    }

    /// Responds to a request that arrived at the address `local`. Only an authenticated connection is kept alive.
    pub(super) async fn respond(&self, request: Request<Incoming>, local: SocketAddr, slot: &Slot) -> Response {
        let (request, body) = request.into_parts();
        let protocol = if request.method == Method::POST { Protocol::Sdk } else { Protocol::Query };
        let mut response = match self.route(&request, body, local, slot).await {
            Ok(response) => response,
            Err(RouteError::Failed(error)) => {
                self.metrics.errors.increment();
                error_response(&error, protocol)
            }
            Err(RouteError::Forbidden(reason)) => {
                self.count_rejection();
                sleep(REJECTION_DELAY).await;
                let mut response = error_response(&ApiError::new(ErrorCode::AccessDenied, reason), protocol);
                *response.status_mut() = StatusCode::FORBIDDEN;
                response
            }
        };
        if !slot.is_authenticated() || response.status() == StatusCode::FORBIDDEN {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    async fn route(
        &self,
        request: &Parts,
        body: Incoming,
        local: SocketAddr,
        slot: &Slot,
    ) -> Result<Response, RouteError> {
        guard::check(request, local).map_err(RouteError::Forbidden)?;
        if request.method == Method::POST && request.uri == "/" {
            return self.call(request, body, slot).await;
        }
        if request.method != Method::GET {
            return Err(RouteError::Forbidden(READ_ONLY));
        }
        let text = |status, text: &'static str| Ok(response(status, TEXT, text.into()));
        let path = request.uri.path();
        let found =
            PAGES.into_iter().find(|(route, _)| path == *route || route.ends_with('/') && path.starts_with(route));
        let Some((_, page)) = found else {
            self.require_token(request, &TOKEN_HEADERS, slot)?;
            return text(StatusCode::NOT_FOUND, "Unknown path. Use /secretsmanager/get?secretId=ID or /v1/ID.");
        };
        match page {
            Page::Ping => text(StatusCode::OK, "healthy"),
            Page::Readiness => {
                let status = self.readiness.status(&self.cache);
                let code = if status.state == State::Ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
                Ok(response(code, TEXT, status.to_string().into()))
            }
            Page::Metrics => {
                let metrics = self.metrics.render(&self.cache, &self.readiness);
                Ok(response(StatusCode::OK, "text/plain; version=0.0.4", metrics.into()))
            }
            Page::Credentials => {
                self.require_token(request, &[AUTHORIZATION.as_str()], slot)?;
                Ok(self.credentials()?)
            }
            Page::Secret => {
                self.require_token(request, &TOKEN_HEADERS, slot)?;
                let reply = query::get(&self.cache, path, request.uri.query().unwrap_or_default()).await?;
                Ok(self.reply_response(reply, Protocol::Query))
            }
        }
    }

    fn require_token(&self, request: &Parts, headers: &[&str], slot: &Slot) -> Result<(), RouteError> {
        let mut presented = headers.iter().filter_map(|name| request.headers.get(*name));
        if presented.any(|value| self.token.matches(value.as_bytes())) {
            slot.authenticate();
            Ok(())
        } else {
            Err(RouteError::Forbidden(BAD_TOKEN))
        }
    }

    fn credentials(&self) -> Result<Response, ApiError> {
        let credentials = Credentials {
            access_key_id: &self.token.access_key_id,
            secret_access_key: &self.token.secret_access_key,
            // SDKs require a session token, but only the signature authenticates a request.
            token: "conclave-agent",
            expiration: (jiff::Timestamp::now() + CREDENTIALS_LIFETIME).strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        };
        Ok(response(StatusCode::OK, media_type(Protocol::Query), json::to_bytes(&credentials)?))
    }

    async fn call(&self, request: &Parts, body: Incoming, slot: &Slot) -> Result<Response, RouteError> {
        let headers = &request.headers;
        let authorization = Authorization::parse(headers, &self.token).ok_or(RouteError::Forbidden(BAD_SIGNATURE))?;
        let operation = headers.get("x-amz-target").and_then(|target| Operation::from_target(target.as_bytes()));
        let operation = operation.ok_or(RouteError::Forbidden(READ_ONLY))?;
        let body = read_body(body).await?;
        if !authorization.verify(headers, &body, &self.token) {
            return Err(RouteError::Forbidden(BAD_SIGNATURE));
        }
        slot.authenticate();
        let call = Call { cache: &self.cache, region: authorization.region, body: &body };
        if let Some(region) = &self.region {
            call.check_region(region)?;
        }
        Ok(self.reply_response(call.run(operation).await?, Protocol::Sdk))
    }

    fn reply_response(&self, reply: Reply, protocol: Protocol) -> Response {
        self.metrics.responses.increment();
        if reply.is_stale {
            self.metrics.stale_responses.increment();
        }
        let mut response = response(StatusCode::OK, media_type(protocol), reply.body);
        let headers = response.headers_mut();
        headers.insert("x-conclave-age", reply.age.as_secs().into());
        headers.insert("x-conclave-state", HeaderValue::from_static(if reply.is_stale { "stale" } else { "fresh" }));
        response
    }
}

impl Reply {
    pub(super) fn of(reading: &Reading, protocol: Protocol) -> Result<Self, ApiError> {
        let body = json::to_bytes(&ItemJson(&reading.item, protocol))?;
        Ok(Self { body, age: reading.age, is_stale: reading.is_stale })
    }
}

impl From<ApiError> for RouteError {
    fn from(error: ApiError) -> Self {
        Self::Failed(error)
    }
}

async fn read_body(body: Incoming) -> Result<Bytes, ApiError> {
    match ClientClock::default().timeout(BODY_TIMEOUT, Limited::new(body, MAX_BODY_BYTES).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            Err(ApiError::new(ErrorCode::RequestTooLarge, format!("The request body exceeds {MAX_BODY_BYTES} bytes.")))
        }
        Ok(Err(_)) => Err(ApiError::new(ErrorCode::Serialization, "The request body is incomplete.")),
        Err(_) => Err(ErrorCode::RequestTimeout.into()),
    }
}

const fn media_type(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Sdk => "application/x-amz-json-1.1",
        Protocol::Query => "application/json",
    }
}

fn error_response(error: &ApiError, protocol: Protocol) -> Response {
    let status = StatusCode::from_u16(error.code.http_status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = response(status, media_type(protocol), json::error(error, protocol));
    response.headers_mut().insert("x-amzn-errortype", HeaderValue::from_static(error.code.aws_name()));
    response
}

fn response(status: StatusCode, media_type: &'static str, body: Bytes) -> Response {
    let mut response = Response::new(Full::new(body));
    *response.status_mut() = status;
    for (name, value) in [(CONTENT_TYPE, media_type), (CACHE_CONTROL, "no-store"), (X_CONTENT_TYPE_OPTIONS, "nosniff")]
    {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
