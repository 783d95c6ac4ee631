//! Handles one AWS API request: reads it, checks it, decodes it, calls the service and writes the response.
//!
//! JSON and CBOR requests specify their operation in the request head. Query requests specify it in their form.
//!
//! Errors are reported in this order: the node is out of memory; the body is too large or times out; the operation is
//! unknown; the signature has a problem that can be detected without the secret key. All remaining checks are up to the
//! service. As on AWS, a decoding error is reported only after the caller is authenticated, so a tampered request fails
//! as a signature mismatch and reveals nothing else. A large body is not even decoded before authentication: verifying
//! the signature needs only the raw bytes, and the decoded form can be many times larger.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use http::header::{HOST, USER_AGENT};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderMap, StatusCode};
use net::{ConnectionInfo, Handler};
use service::{Caller, Credential, IntakePermit, Rejected, Service, ServiceResponse, UseCases, new_request_id};
use types::consistency::CONSISTENCY_HEADER;
use types::{ApiError, ErrorCode, Region, TlsDetails, limits};
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::aws_service::{AwsService, Format, Protocol, accepts_json};
use crate::operation::{Form, Operation, target};
use crate::response::respond;
use crate::sigv4::{ExpectedScope, ReceivedRequest, SignedRequest, SigningKeys};
use crate::{body, cbor, gzip, json, query};

/// The region that SDKs sign for when a service is global.
pub(crate) const GLOBAL_REGION: &str = "us-east-1";

/// Header sent by clients that expect the Query protocol's HTTP statuses for CloudWatch errors. All other clients get
/// 400.
const QUERY_MODE: &str = "x-amzn-query-mode";

/// Returns the AWS API handler for `service`. It responds on every path and method, in AWS JSON unless the request is a
/// form.
pub fn handler(service: Service) -> Handler {
    handler_of(service)
}

/// Responds to a request with `error`, in the protocol that its head asks for. Does not read the body.
pub fn reject(request: &Request, error: ApiError, request_id: &str) -> Response {
    let operation = RequestedOperation::of(request);
    let service = operation.service(request.headers());
    let format = service.format(operation.protocol(), accepts_json(request.headers()));
    respond(service, format, Err(error), request_id)
}

fn handler_of<A: UseCases>(api: A) -> Handler {
    let frontend = Arc::new(AwsFrontend { api, keys: Arc::new(SigningKeys::new()) });
    Handler::new(move |request| Box::pin(handle(frontend.clone(), request)))
}

struct AwsFrontend<A> {
    api: A,
    keys: Arc<SigningKeys>,
}

async fn handle<A: UseCases>(frontend: Arc<AwsFrontend<A>>, request: Request) -> Response {
    let mut hyphenated = Uuid::encode_buffer();
    let request_id = &*Uuid::from_bytes(new_request_id()).hyphenated().encode_lower(&mut hyphenated);
    let operation = RequestedOperation::of(&request);
    let wants_json = accepts_json(request.headers());
    let protocol = operation.protocol();
    let is_query_mode = request.headers().contains_key(QUERY_MODE);
    let mut service = operation.service(request.headers());
    let result = frontend.serve(operation, request, request_id, &mut service).await;
    if let Err(error) = &result {
        tracing::debug!(request_id, code = error.code.aws_name(), "request refused");
    }
    let is_not_found = |error: &ApiError| service.http_status(error.code) == 404;
    let has_plain_status = protocol != Protocol::Query && !is_query_mode && result.as_ref().is_err_and(is_not_found);
    let mut response = respond(service, service.format(protocol, wants_json), result, request_id);
    if has_plain_status && service == AwsService::CloudWatch {
        *response.status_mut() = StatusCode::BAD_REQUEST;
    }
    response
}

/// What the request head says about the operation.
enum RequestedOperation {
    /// The operation of a JSON or CBOR request.
    Named(Protocol, Result<Operation, ApiError>),
    /// The operation is specified in a form, at this location.
    InForm(Form),
}

impl RequestedOperation {
    fn of(request: &Request) -> Self {
        let method = request.method();
        let uri = request.uri();
        let headers = request.headers();
        let named = || Self::Named(Protocol::of(uri, headers), Operation::of(method, uri, headers));
        Form::of(method, uri, headers).map_or_else(named, Self::InForm)
    }

    const fn protocol(&self) -> Protocol {
        match self {
            Self::Named(protocol, _) => *protocol,
            Self::InForm(_) => Protocol::Query,
        }
    }

    /// Returns the operation, if the request head specifies it.
    fn named(&self) -> Option<Operation> {
        match self {
            Self::Named(_, operation) => operation.as_ref().ok().copied(),
            Self::InForm(_) => None,
        }
    }

    /// Returns the target service, based only on the request head. A form is attributed to IAM until it has been read.
    fn service(&self, headers: &HeaderMap) -> AwsService {
        match self {
            Self::Named(_, Ok(operation)) => operation.service(),
            Self::Named(Protocol::Cbor, _) => AwsService::CloudWatch,
            Self::Named(Protocol::Json10, _) if matches!(target(headers), Some((AwsService::CloudWatch, _))) => {
                AwsService::CloudWatch
            }
            Self::Named(_, Err(_)) => AwsService::SecretsManager,
            Self::InForm(_) => AwsService::Iam,
        }
    }

    /// Returns the operation and the bytes of its input.
    fn operation<'a>(self, head: &'a Parts, body: &'a [u8]) -> Result<(Operation, &'a [u8]), ApiError> {
        let query = head.uri.query().unwrap_or_default();
        let form = match self {
            Self::Named(_, operation) => return Ok((operation?, body)),
            Self::InForm(Form::Query) => query.as_bytes(),
            Self::InForm(Form::Body) if query.is_empty() => body,
            Self::InForm(Form::Body) => {
                let text = "A request with parameters in its body must not have a query string.";
                return Err(ApiError::new(ErrorCode::Serialization, text));
            }
        };
        Ok((Operation::of_form(form)?, form))
    }
}

impl<A: UseCases> AwsFrontend<A> {
    /// Serves a request, and sets `spoken_for` to the service that is responding.
    async fn serve(
        &self,
        requested: RequestedOperation,
        request: Request,
        request_id: &str,
        spoken_for: &mut AwsService,
    ) -> Result<ServiceResponse<Bytes>, ApiError> {
        let (head, body) = request.into_parts();
        let mut operation = requested.named();
        let protocol = requested.protocol();
        let received = self.receive(requested, &head, body, request_id, &mut operation).await;
        *spoken_for = operation.map_or(*spoken_for, Operation::service);
        let (held, caller, body) = received.inspect_err(|error| {
            let turned_away = Rejected {
                operation: operation.map(Operation::declared),
                request_id,
                peer: peer(&head),
                user_agent: user_agent(&head),
                tls: tls(&head),
                host: host(&head),
                certificate: None,
                access_key: None,
            };
            self.api.record_rejected(&turned_away, error);
        })?;
        let operation = operation.ok_or(ErrorCode::UnknownOperation)?;
        let format = operation.service().format(protocol, accepts_json(&head.headers));
        let is_packed = operation.service() == AwsService::CloudWatch && gzip::is_used(&head.headers);
        self.run(operation, (protocol, format), &caller, (body, &held), is_packed).await
    }

    /// Reads a request and runs the checks that need no secret key. Returns the caller and the input bytes, whose
    /// memory stays reserved until the response is ready. Sets `known` as soon as the operation is identified.
    async fn receive(
        &self,
        requested: RequestedOperation,
        head: &Parts,
        body: Body,
        request_id: &str,
        known: &mut Option<Operation>,
    ) -> Result<(IntakePermit, Caller, Zeroizing<Vec<u8>>), ApiError> {
        let peer = peer(head);
        let held = self.api.intake().begin(peer, body.size_hint().lower())?;
        let body = body::read(body, &held, &ConnectionInfo::clock_of(&head.extensions)).await?;
        let is_packed_form = requested.protocol() == Protocol::Query && gzip::is_used(&head.headers);
        let (operation, input) = match is_packed_form {
            // The operation name is inside the compressed body, but only PutMetricData requests are ever compressed.
            true => (Operation::put_metric_data()?, &body[..]),
            false => requested.operation(head, &body)?,
        };
        *known = Some(operation);
        if operation.is_unsigned() && input.len() > limits::UNSIGNED_BODY_BYTES {
            let text = format!("An unsigned request must not be larger than {} bytes.", limits::UNSIGNED_BODY_BYTES);
            return Err(ApiError::new(ErrorCode::RequestTooLarge, text));
        }
        let (credential, region) = match operation.is_unsigned() {
            true => (Credential::Nothing, self.api.regions().first().cloned()),
            false => self
                .parse_signature(operation.service(), head, &body)
                .map_err(|error| self.api.reject_anonymous(peer, error))?,
        };
        let caller = Caller {
            region: region.ok_or(ErrorCode::ServiceUnavailable)?,
            consistency: consistency(&head.headers),
            credential,
            request_id: request_id.to_owned(),
            peer,
            user_agent: user_agent(head).map(str::to_owned),
            tls: tls(head),
            host: host(head).map(str::to_owned),
            // The time that a slow client takes to send its body does not count against the service's deadline.
            arrived: Instant::now(),
            response_timeout: None,
            condition: None,
        };
        // A form in the query string is treated as the body from here on.
        let body = if std::ptr::eq(input, &**body) { body } else { Zeroizing::new(input.to_vec()) };
        Ok((held, caller, body))
    }

    /// Parses the signature, to be verified once the secret key is known, and returns it with the request's region.
    fn parse_signature(
        &self,
        service: AwsService,
        head: &Parts,
        body: &[u8],
    ) -> Result<(Credential, Option<Region>), ApiError> {
        let served = self.api.regions();
        let with_global: Vec<Region>;
        let regions = if service.is_global() {
            with_global = served.iter().cloned().chain(Region::parse(GLOBAL_REGION)).collect();
            &with_global[..]
        } else {
            &served[..]
        };
        let expected = ExpectedScope { service: service.signing_name(), regions, now: self.api.now() };
        let signed = SignedRequest::parse(&ReceivedRequest::new(head, body), &expected, &self.keys)?;
        // A request to a global service may be signed for a region that this cluster does not serve.
        let region = Some(signed.region()).filter(|region| served.contains(region));
        let region = region.or(served.first()).cloned();
        Ok((Credential::Signature(Arc::new(signed)), region))
    }

    /// Decodes the body as the operation's input, calls the service and encodes its response.
    async fn run(
        &self,
        operation: Operation,
        (protocol, format): (Protocol, Format),
        caller: &Caller,
        (body, held): (Zeroizing<Vec<u8>>, &IntakePermit),
        is_packed: bool,
    ) -> Result<ServiceResponse<Bytes>, ApiError> {
        let mut request = service::Request::new(operation.declared());
        if (is_packed || body.len() > limits::SMALL_BODY_BYTES) && !operation.is_unsigned() {
            self.api.preauthenticate(Some(operation.declared()), caller).await?;
        }
        let message = operation.declared().request;
        let body = if is_packed { gzip::decompress(&body, held) } else { Ok(body) };
        let read = body.and_then(|body| match protocol {
            Protocol::Json | Protocol::Json10 => json::read(&body, message, request.input()),
            Protocol::Cbor => cbor::read(&body, message, request.input()),
            Protocol::Query => query::read(&body, message, request.input()),
        });
        if let Err(error) = read {
            return self.api.refuse(operation.declared(), caller, error).await;
        }
        let ServiceResponse { output, applied_index, age } = self.api.call(caller, request).await?;
        let output = match format {
            Format::AwsJson => json::write(&*output)?,
            Format::AwsJson10 if !output.has_members() => Bytes::from_static(b"{}"),
            Format::AwsJson10 => json::write(&*output)?,
            Format::Cbor => cbor::write(&*output),
            Format::Xml => query::write_response(operation, &*output, &caller.request_id),
            Format::Json => json::write_enveloped(operation.declared().name, &*output, &caller.request_id)?,
        };
        Ok(ServiceResponse { output, applied_index, age })
    }
}

fn peer(head: &Parts) -> Option<IpAddr> {
    head.extensions.get::<ConnectionInfo>().map(|connection| connection.peer_addr.ip())
}

fn tls(head: &Parts) -> Option<TlsDetails> {
    head.extensions.get::<ConnectionInfo>()?.tls
}

/// Returns the host that the client requested. HTTP/2 sends it as the authority instead of a `Host` header.
fn host(head: &Parts) -> Option<&str> {
    let authority = head.uri.authority().map(Authority::as_str);
    authority.or_else(|| head.headers.get(HOST)?.to_str().ok())
}

fn user_agent(head: &Parts) -> Option<&str> {
    head.headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok())
}

/// Returns the requested consistency, joining repeated values with commas. The service parses it.
fn consistency(headers: &HeaderMap) -> Option<String> {
    let requested = headers.get_all(CONSISTENCY_HEADER).iter();
    let texts = requested.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    texts.reduce(|all, one| all + "," + &one)
}

#[cfg(test)]
mod tests;
