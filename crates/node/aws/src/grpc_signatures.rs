//! SigV4-signed gRPC calls, for callers that have an access key but no client certificate.
//!
//! The gRPC frontend does not parse signatures. This layer buffers the body and attaches the parsed signature to the
//! request, and the frontend passes it to the service for verification. The signature covers the path, the body and all
//! meaningful metadata except the user agent. It is scoped to a separate service name, so a gRPC signature is never
//! valid for the AWS API, or vice versa.

use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::request::Parts;
use net::{ConnectionInfo, Handler};
use service::{CallSignature, Service, SignatureCheck, UseCases};
use types::{ApiError, Region};
use zeroize::Zeroizing;

use crate::body;
use crate::frontend::GLOBAL_REGION;
use crate::sigv4::{ExpectedScope, ReceivedRequest, SignedRequest, SigningKeys};

/// The service name in the credential scope.
const SIGNING_NAME: &str = "conclave";

/// Wraps the gRPC handler so that it accepts a signature in place of a client certificate.
pub fn accept_signatures(grpc: Handler, service: Service) -> Handler {
    wrap(grpc, service)
}

pub(crate) fn wrap<A: UseCases>(grpc: Handler, api: A) -> Handler {
    // The call's actual region is in its metadata.
    let regions = Region::parse(GLOBAL_REGION).into_iter().collect();
    let signatures = Arc::new(SignatureLayer { grpc, api, keys: Arc::new(SigningKeys::new()), regions });
    Handler::new(move |request| match is_signed(&request) {
        true => Box::pin(signatures.clone().forward(request)),
        false => signatures.grpc.handle(request),
    })
}

struct SignatureLayer<A> {
    grpc: Handler,
    api: A,
    keys: Arc<SigningKeys>,
    /// The single region that all calls are signed for.
    regions: Vec<Region>,
}

/// Returns whether the call authenticates with a signature. If the client has a certificate, the header is ignored
/// because it may be meant for a proxy.
fn is_signed(request: &Request) -> bool {
    let is_certified = |connection: &ConnectionInfo| connection.client_identity.is_some();
    request.headers().contains_key(AUTHORIZATION) && !request.extensions().get().is_some_and(is_certified)
}

impl<A: UseCases> SignatureLayer<A> {
    /// Forwards a call to the gRPC handler, with the parsed signature or the parse error attached.
    async fn forward(self: Arc<Self>, request: Request) -> Response {
        let (mut head, body) = request.into_parts();
        let (signature, body) = match self.read(&head, body).await {
            Ok((signed, body)) => {
                (Ok(Arc::new(signed) as Arc<dyn SignatureCheck>), Body::from(Bytes::from_owner(body)))
            }
            Err(error) => (Err(error), Body::empty()),
        };
        head.extensions.insert(CallSignature(signature));
        self.grpc.handle(Request::from_parts(head, body)).await
    }

    /// Buffers the body and runs the signature checks that need no secret key. The gRPC frontend later makes its own
    /// memory reservation for the body.
    async fn read(&self, head: &Parts, body: Body) -> Result<(SignedRequest, Zeroizing<Vec<u8>>), ApiError> {
        let peer = head.extensions.get::<ConnectionInfo>().map(|connection| connection.peer_addr.ip());
        let held = self.api.intake().begin(peer, body.size_hint().lower())?;
        let body = body::read(body, &held, &ConnectionInfo::clock_of(&head.extensions)).await?;
        let expected = ExpectedScope { service: SIGNING_NAME, regions: &self.regions, now: self.api.now() };
        let signed = SignedRequest::parse(&ReceivedRequest::new(head, &body), &expected, &self.keys);
        Ok((signed.map_err(|error| self.api.reject_anonymous(peer, error))?, body))
    }
}
