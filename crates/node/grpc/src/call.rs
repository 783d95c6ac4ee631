//! Extracts the caller, region and request ID of a gRPC call.

use std::sync::Arc;
use std::time::Instant;

use net::{ConnectionInfo, ResponseBytes};
use proto::tonic::metadata::MetadataMap;
use proto::tonic::{Extensions, Request, Response, Status};
use proto::{REGION_METADATA, to_wire_error};
use service::{CallSignature, Caller, Credential, new_request_id};
use types::{ApiError, ErrorCode, Plaintext, Region};
use uuid::Uuid;

use crate::metadata::{CONSISTENCY, EXTRA_USER_AGENT, REGION, SESSION_TOKEN, reject_unknown_keys, values};
use crate::timeout::ResponseDeadline;

/// The request ID, which the middleware stores in the request's extensions.
#[derive(Clone, Debug)]
pub(crate) struct RequestId(Arc<str>);

impl RequestId {
    pub(crate) fn new() -> Self {
        Self(Arc::from(&*Uuid::from_bytes(new_request_id()).hyphenated().encode_lower(&mut Uuid::encode_buffer())))
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

/// A call with the caller's claimed identity, which the service verifies.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) caller: Caller,
}

impl Call {
    /// Splits a request into the call and its message.
    ///
    /// # Errors
    /// Validation for an invalid region.
    pub(crate) fn begin<M>(request: Request<M>, regions: &[Region]) -> Result<(Self, M), Status> {
        let (metadata, extensions, message) = request.into_parts();
        let id = extensions.get::<RequestId>().cloned().unwrap_or_else(RequestId::new);
        match caller(&metadata, &extensions, regions, &id) {
            Ok(caller) => Ok((Self { caller }, message)),
            Err(error) => Err(to_wire_error(&error, id.as_str())),
        }
    }

    /// Converts the service's result into a response annotated with its size, or into an error status.
    pub(crate) fn respond<R>(
        &self,
        result: Result<R, ApiError>,
        length: impl FnOnce(&R) -> usize,
    ) -> Result<Response<R>, Status> {
        let message = result.map_err(|error| to_wire_error(&error, &self.caller.request_id))?;
        let bytes = ResponseBytes(length(&message));
        let mut response = Response::new(message);
        response.extensions_mut().insert(bytes);
        Ok(response)
    }
}

/// Extracts the caller from the request headers, before the message has arrived.
///
/// # Errors
/// See [`Call::begin`].
pub(crate) fn caller_from_headers<B>(
    request: &mut http::Request<B>,
    regions: &[Region],
    id: &RequestId,
) -> Result<Caller, ApiError> {
    let metadata = MetadataMap::from_headers(std::mem::take(request.headers_mut()));
    let sender = caller(&metadata, request.extensions(), regions, id);
    *request.headers_mut() = metadata.into_headers();
    sender
}

fn caller(
    metadata: &MetadataMap,
    extensions: &Extensions,
    regions: &[Region],
    id: &RequestId,
) -> Result<Caller, ApiError> {
    let connection = extensions.get::<ConnectionInfo>();
    let client = connection.and_then(|connection| connection.client_identity.as_ref());
    Ok(Caller {
        credential: match (client, extensions.get::<CallSignature>()) {
            (Some(client), _) => credential(metadata, client.uri().to_owned())?,
            (None, Some(CallSignature(Ok(signature)))) => Credential::Signature(signature.clone()),
            (None, Some(CallSignature(Err(error)))) => return Err(error.clone()),
            // Without a credential, the guard admits only the one method that carries its credential in the message.
            // The service rejects all other methods.
            (None, None) => Credential::Nothing,
        },
        region: region(metadata, regions)?,
        consistency: consistency(metadata),
        request_id: id.as_str().to_owned(),
        peer: connection.map(|connection| connection.peer_addr.ip()),
        user_agent: user_agent(metadata),
        tls: connection.and_then(|connection| connection.tls),
        host: None,
        // The time that a slow client takes to send its message does not count against the service's deadline.
        arrived: Instant::now(),
        response_timeout: extensions.get::<ResponseDeadline>().map(|moment| moment.remaining()),
        condition: None,
    })
}

/// Returns the certificate credential, with the session token if the call has one.
fn credential(metadata: &MetadataMap, uri: String) -> Result<Credential, ApiError> {
    let mut tokens = values(metadata, SESSION_TOKEN);
    match (tokens.next(), tokens.next()) {
        (None, _) => Ok(Credential::Certificate(uri)),
        (Some(token), None) => {
            Ok(Credential::CertificateWithSession { uri, token: Plaintext::copy_from(token.as_encoded_bytes()) })
        }
        (Some(_), Some(_)) => Err(ErrorCode::UnrecognizedClient.into()),
    }
}

/// Returns the requested region. The service checks whether it is served, after authenticating the caller.
fn region(metadata: &MetadataMap, regions: &[Region]) -> Result<Region, ApiError> {
    reject_unknown_keys(metadata)?;
    let mut named = values(metadata, REGION);
    match (named.next(), named.next()) {
        (None, _) => regions.first().cloned().ok_or(ErrorCode::ServiceUnavailable.into()),
        (Some(name), None) => {
            name.to_str().ok().and_then(|name| Region::parse(name).ok()).ok_or_else(|| {
                ApiError::validation(format_args!("The metadata {REGION_METADATA} is not a valid region"))
            })
        }
        (Some(_), Some(_)) => {
            Err(ApiError::validation(format_args!("The metadata {REGION_METADATA} specifies more than one region")))
        }
    }
}

fn user_agent(metadata: &MetadataMap) -> Option<String> {
    let text = |name| metadata.get(name).and_then(|value| value.to_str().ok());
    match (text("user-agent"), text(EXTRA_USER_AGENT)) {
        (Some(fixed), Some(extra)) => Some([fixed, " ", extra].concat()),
        (fixed, extra) => fixed.or(extra).map(str::to_owned),
    }
}

/// Returns the requested consistency, joining repeated values with commas. The service parses it.
fn consistency(metadata: &MetadataMap) -> Option<String> {
    let texts =
        values(metadata, CONSISTENCY).map(|value| String::from_utf8_lossy(value.as_encoded_bytes()).into_owned());
    texts.reduce(|all, one| all + "," + &one)
}
