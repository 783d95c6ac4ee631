//! The checks that every request of any method passes. It gets an id, it must come with a certificate that the cluster
//! knows or with the signature of an access key, and its body gets bounds. A status that tonic has made by itself gets
//! the details that all the others have.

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
use service::{CallSignature, Held, TurnedAway, UseCases};
use types::{ApiError, ErrorCode, TlsDetails, limits};

use crate::body::{self, BoundedBody};
use crate::call::{RequestId, sender};
use crate::timeout::AnswerBy;

const NO_CERTIFICATE: &str = "The gRPC API needs a client certificate or a signature, and the call has neither.";
/// The method for callers who have no credentials yet: the proof is in its message, which is small.
const FOR_ANYBODY: &str = "/conclave.identity.v1.Sessions/AssumeRoleWithWebIdentity";
/// Methods for callers with any certificate, known or not. A sealed node cannot tell who a certificate stands for. The
/// status of the cluster is asked for in times of trouble: its use case authenticates the caller without a quorum too.
/// Their messages are small.
const FOR_ANY_CERTIFICATE: [&str; 4] = [
    "/conclave.cluster.v1.Cluster/Status",
    "/conclave.cluster.v1.Seal/SealStatus",
    "/conclave.cluster.v1.Seal/Seal",
    "/conclave.cluster.v1.Seal/Unseal",
];
const REQUEST_ID: HeaderName = HeaderName::from_static(REQUEST_ID_METADATA);

/// The checks of one request, from its head to its answer.
pub(crate) struct Guard<'a, U> {
    use_cases: &'a U,
    id: RequestId,
    sender: Sender,
    /// The room of the body. It is held until the answer, since the decoded message is as large.
    held: Option<Held>,
}

impl<'a, U: UseCases> Guard<'a, U> {
    /// Gives a request that arrives now its id and its deadline.
    pub(crate) fn new(use_cases: &'a U, request: &mut Request) -> Self {
        let id = RequestId::new();
        request.extensions_mut().insert(id.clone());
        if let Some(moment) = AnswerBy::told(request.headers()) {
            request.extensions_mut().insert(moment);
        }
        Self { use_cases, id, sender: Sender::of(request), held: None }
    }

    /// Lets the request in, and bounds its body.
    ///
    /// # Errors
    /// Errors of authentication; ServiceUnavailable if the node has no room.
    pub(crate) async fn admit(&mut self, request: &mut Request) -> Result<(), ApiError> {
        let Admitted { held, most } = admit(self.use_cases, request, &self.id).await?;
        let body = request.body_mut();
        *body = Body::new(BoundedBody::new(std::mem::take(body), most, self.id.clone(), held.clone()));
        self.held = Some(held);
        Ok(())
    }

    /// Records the refusal of the request, and makes its answer.
    pub(crate) fn refuse(&self, error: &ApiError) -> Response {
        self.use_cases.turned_away(&self.sender.turned_away(&self.id), error);
        to_wire_error(error, self.id.as_str()).into_http()
    }

    /// Gives the answer the id of the request, and details if it is an error without them.
    pub(crate) fn let_out(self, mut response: Response) -> Response {
        if let Some(status) = Status::from_header_map(response.headers())
            && status.code() != Code::Ok
        {
            tracing::debug!(request_id = self.id.as_str(), status = ?status.code(), "request refused");
            if status.details().is_empty() {
                response = self.refuse(&explained(&status));
            }
        }
        if let Ok(mut id) = HeaderValue::from_str(self.id.as_str()) {
            // No later answer has it, so it is kept out of the connection's table of headers.
            id.set_sensitive(true);
            response.headers_mut().insert(REQUEST_ID, id);
        }
        response
    }
}

/// The facts of a request's head that the record of its refusal needs. Copies of them share their bytes.
struct Sender {
    uri: Uri,
    user_agent: Option<HeaderValue>,
    peer: Option<IpAddr>,
    tls: Option<TlsDetails>,
    certificate: Option<ClientIdentity>,
    signature: Option<CallSignature>,
}

impl Sender {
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

    fn turned_away<'a>(&'a self, id: &'a RequestId) -> TurnedAway<'a> {
        let signature = self.signature.as_ref().and_then(|CallSignature(signature)| signature.as_ref().ok());
        TurnedAway {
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

/// A request whose message may come.
struct Admitted {
    held: Held,
    /// Bytes that the message may have.
    most: usize,
}

/// Lets a request in if the node has room for it and its certificate or signature authenticates a principal. No part of
/// the message is read before, except to check a signature.
async fn admit<U: UseCases>(use_cases: &U, request: &mut Request, id: &RequestId) -> Result<Admitted, ApiError> {
    let is_for_anybody = request.uri().path() == FOR_ANYBODY;
    if is_for_anybody {
        // Credentials that have ended must not keep a client from new ones.
        request.extensions_mut().remove::<CallSignature>();
    }
    let connection = request.extensions().get::<ConnectionInfo>();
    let peer = connection.map(|connection| connection.peer_addr.ip());
    let is_certified = connection.is_some_and(|connection| connection.client_identity.is_some());
    match request.extensions().get::<CallSignature>() {
        _ if is_certified || is_for_anybody => {}
        Some(CallSignature(Ok(_))) => {}
        Some(CallSignature(Err(error))) => return Err(error.clone()),
        None => {
            let error = ApiError::new(ErrorCode::MissingAuthenticationToken, NO_CERTIFICATE);
            return Err(use_cases.nameless(peer, error));
        }
    }
    let held = use_cases.intake().begin(peer, request.body().size_hint().lower())?;
    if is_for_anybody || is_certified && FOR_ANY_CERTIFICATE.contains(&request.uri().path()) {
        return Ok(Admitted { held, most: limits::UNPROVED_BODY_BYTES });
    }
    use_cases.prove(None, &sender(request, use_cases.regions(), id)?).await?;
    Ok(Admitted { held, most: limits::REQUEST_BODY_BYTES })
}

/// The error of the API that a status of tonic's own stands for: it made it of the method or of the message's frame.
fn explained(status: &Status) -> ApiError {
    match status.code() {
        Code::Unimplemented => ApiError::new(ErrorCode::UnknownOperation, "The method is not one of this service."),
        Code::OutOfRange => body::too_large(limits::REQUEST_BODY_BYTES),
        // The codec of `proto` has counted the entries.
        Code::InvalidArgument => ApiError::new(ErrorCode::Validation, status.message().to_owned()),
        _ => ApiError::new(ErrorCode::Serialization, "The request message cannot be read."),
    }
}
