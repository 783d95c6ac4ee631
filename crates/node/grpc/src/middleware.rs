//! Admission checks for every gRPC request. The guard assigns a request ID, requires a known client certificate or an
//! access key signature, and limits the body. It also adds the standard error details to statuses that tonic generates
//! itself.

use std::net::IpAddr;

use api::Operation;
use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use http::header::USER_AGENT;
use http::{HeaderName, HeaderValue, Uri};
use net::{ClientIdentity, ConnectionInfo};
use proto::tonic::{Code, Status};
use proto::{REQUEST_ID_METADATA, to_wire_error};
use service::{Admission, CallSignature, IntakePermit, Rejected, UseCases, admission_of};
use types::{ApiError, ErrorCode, TlsDetails, limits};

use crate::body::{self, BoundedBody};
use crate::call::{RequestId, caller_from_headers};
use crate::timeout::ResponseDeadline;

const NO_CERTIFICATE: &str = "The gRPC API requires a client certificate or a signature, and the call has neither.";
const REQUEST_ID: HeaderName = HeaderName::from_static(REQUEST_ID_METADATA);

/// Guards one request, from its headers to its response.
pub(crate) struct Guard<'a, U> {
    use_cases: &'a U,
    id: RequestId,
    sender: RequestOrigin,
    /// The body's memory reservation. It is held until the response is ready, because the decoded message is as large
    /// as the body.
    held: Option<IntakePermit>,
}

impl<'a, U: UseCases> Guard<'a, U> {
    /// Assigns an ID and a deadline to a newly arrived request.
    pub(crate) fn new(use_cases: &'a U, request: &mut Request) -> Self {
        let id = RequestId::new();
        request.extensions_mut().insert(id.clone());
        if let Some(moment) = ResponseDeadline::from_headers(request.headers()) {
            request.extensions_mut().insert(moment);
        }
        Self { use_cases, id, sender: RequestOrigin::of(request), held: None }
    }

    /// Admits the request and limits its body.
    ///
    /// # Errors
    /// Authentication errors, or ServiceUnavailable if the node has no memory left for requests.
    pub(crate) async fn admit(&mut self, request: &mut Request) -> Result<(), ApiError> {
        let Admitted { held, max_bytes } = admit(self.use_cases, request, &self.id).await?;
        let clock = ConnectionInfo::clock_of(request.extensions());
        let body = request.body_mut();
        *body = Body::new(BoundedBody::new(std::mem::take(body), max_bytes, self.id.clone(), held.clone(), &clock));
        self.held = Some(held);
        Ok(())
    }

    /// Audits the rejection of the request and builds its error response.
    pub(crate) fn reject(&self, error: &ApiError) -> Response {
        self.use_cases.record_rejected(&self.sender.to_rejected(&self.id), error);
        to_wire_error(error, self.id.as_str()).into_http()
    }

    /// Adds the request ID to the response. If the response is an error without details, adds those too.
    pub(crate) fn finish_response(self, mut response: Response) -> Response {
        if let Some(status) = Status::from_header_map(response.headers())
            && status.code() != Code::Ok
        {
            tracing::debug!(request_id = self.id.as_str(), status = ?status.code(), "request refused");
            if status.details().is_empty() {
                response = self.reject(&to_api_error(&status));
            }
        }
        if let Ok(mut id) = HeaderValue::from_str(self.id.as_str()) {
            // The value never repeats, so keep it out of the connection's HPACK table.
            id.set_sensitive(true);
            response.headers_mut().insert(REQUEST_ID, id);
        }
        response
    }
}

/// The request metadata needed to audit a rejection. The values are cheap, reference-counted clones.
struct RequestOrigin {
    uri: Uri,
    user_agent: Option<HeaderValue>,
    peer: Option<IpAddr>,
    tls: Option<TlsDetails>,
    certificate: Option<ClientIdentity>,
    signature: Option<CallSignature>,
}

impl RequestOrigin {
    fn of(request: &Request) -> Self {
        let connection = request.extensions().get::<ConnectionInfo>();
        Self {
            uri: request.uri().clone(),
            user_agent: request.headers().get(USER_AGENT).cloned(),
            peer: connection.map(|connection| connection.peer_addr.ip()),
            tls: connection.and_then(|connection| connection.tls),
            certificate: connection.and_then(|connection| connection.client_identity.clone()),
            signature: request.extensions().get::<CallSignature>().cloned(),
        }
    }

    fn to_rejected<'a>(&'a self, id: &'a RequestId) -> Rejected<'a> {
        let signature = self.signature.as_ref().and_then(|CallSignature(signature)| signature.as_ref().ok());
        Rejected {
            operation: Operation::of_path(self.uri.path()),
            request_id: id.as_str(),
            peer: self.peer,
            tls: self.tls,
            host: None,
            user_agent: self.user_agent.as_ref().and_then(|agent| agent.to_str().ok()),
            certificate: self.certificate.as_ref().map(ClientIdentity::uri),
            access_key: signature.map(|signature| signature.access_key_id().as_str()),
        }
    }
}

/// An admitted request, whose message may now be read.
struct Admitted {
    held: IntakePermit,
    /// Maximum message size, in bytes.
    max_bytes: usize,
}

/// Admits a request if the node has memory for it and its certificate or signature authenticates a principal. Until
/// then, no part of the message is read, except to verify a signature.
async fn admit<U: UseCases>(use_cases: &U, request: &mut Request, id: &RequestId) -> Result<Admitted, ApiError> {
    let admission = Operation::of_path(request.uri().path()).map_or(Admission::Authenticated, admission_of);
    let is_unauthenticated = admission == Admission::Anonymous;
    if is_unauthenticated {
        // Expired or revoked credentials must not prevent a client from getting new ones.
        request.extensions_mut().remove::<CallSignature>();
    }
    let connection = request.extensions().get::<ConnectionInfo>();
    let peer = connection.map(|connection| connection.peer_addr.ip());
    let is_certified = connection.is_some_and(|connection| connection.client_identity.is_some());
    match request.extensions().get::<CallSignature>() {
        _ if is_certified || is_unauthenticated => {}
        Some(CallSignature(Ok(_))) => {}
        Some(CallSignature(Err(error))) => return Err(error.clone()),
        None => {
            let error = ApiError::new(ErrorCode::MissingAuthenticationToken, NO_CERTIFICATE);
            return Err(use_cases.reject_anonymous(peer, error));
        }
    }
    let held = use_cases.intake().begin(peer, request.body().size_hint().lower())?;
    if is_unauthenticated || is_certified && admission == Admission::AnyCertificate {
        return Ok(Admitted { held, max_bytes: limits::UNSIGNED_BODY_BYTES });
    }
    use_cases.preauthenticate(None, &caller_from_headers(request, &use_cases.regions(), id)?).await?;
    Ok(Admitted { held, max_bytes: limits::REQUEST_BODY_BYTES })
}

/// Maps a status that tonic generated, for an unknown method or a bad message frame, to an API error.
fn to_api_error(status: &Status) -> ApiError {
    match status.code() {
        Code::Unimplemented => ApiError::new(
            ErrorCode::UnknownOperation,
            "The service has no such method. Check its name, and whether the node runs an older release than the \
             client.",
        ),
        Code::OutOfRange => body::too_large(limits::REQUEST_BODY_BYTES),
        // The codec in `proto` found too many entries.
        Code::InvalidArgument => ApiError::new(ErrorCode::Validation, status.message().to_owned()),
        _ => ApiError::new(ErrorCode::Serialization, "The request message cannot be decoded."),
    }
}
