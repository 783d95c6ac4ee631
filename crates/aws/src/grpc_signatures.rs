//! Calls over gRPC that are signed like requests to AWS, for callers with an access key and no client certificate.
//!
//! The gRPC front knows no signatures. So the body of such a call is read here, and the call takes its signature along
//! to that front, which has the service verify it. The signature covers the path, the body and all metadata with a
//! meaning, except the user agent. It is scoped to a service of its own, so it is never good for a request to the AWS API, nor the other way
//! round.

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
use crate::sigv4::{Expected, Received, SignedRequest, SigningKeys};

/// The service in the scope of a signature.
const SIGNING_NAME: &str = "conclave";

/// Lets the gRPC front take calls with a signature in the place of a client certificate.
pub fn take_signatures(grpc: Handler, service: Service) -> Handler {
    wrap(grpc, service)
}

pub(crate) fn wrap<A: UseCases>(grpc: Handler, api: A) -> Handler {
    // The region of a call is in its metadata.
    let regions = Region::parse(GLOBAL_REGION).into_iter().collect();
    let signatures = Arc::new(Signatures { grpc, api, keys: Arc::new(SigningKeys::new()), regions });
    Handler::new(move |request| match is_signed(&request) {
        true => Box::pin(signatures.clone().pass_on(request)),
        false => signatures.grpc.answer(request),
    })
}

struct Signatures<A> {
    grpc: Handler,
    api: A,
    keys: Arc<SigningKeys>,
    /// The one region that calls are signed for.
    regions: Vec<Region>,
}

/// Returns whether a call has a signature that counts. A client with a certificate may send one for a proxy on the way.
fn is_signed(request: &Request) -> bool {
    let is_certified = |connection: &ConnectionInfo| connection.client_identity.is_some();
    request.headers().contains_key(AUTHORIZATION) && !request.extensions().get().is_some_and(is_certified)
}

impl<A: UseCases> Signatures<A> {
    /// Gives a call to the gRPC front, with its signature or the fault of it.
    async fn pass_on(self: Arc<Self>, request: Request) -> Response {
        let (mut head, body) = request.into_parts();
        let (signature, body) = match self.read(&head, body).await {
            Ok((signed, body)) => {
                (Ok(Arc::new(signed) as Arc<dyn SignatureCheck>), Body::from(Bytes::from_owner(body)))
            }
            Err(error) => (Err(error), Body::empty()),
        };
        head.extensions.insert(CallSignature(signature));
        self.grpc.answer(Request::from_parts(head, body)).await
    }

    /// Reads the body, and all of the signature that needs no secret. The gRPC front counts the bytes of the body anew.
    async fn read(&self, head: &Parts, body: Body) -> Result<(SignedRequest, Zeroizing<Vec<u8>>), ApiError> {
        let peer = head.extensions.get::<ConnectionInfo>().map(|connection| connection.peer_addr.ip());
        let held = self.api.intake().begin(peer, body.size_hint().lower())?;
        let body = body::read(body, &held).await?;
        let expected = Expected { service: SIGNING_NAME, regions: &self.regions, now: self.api.now() };
        let signed = SignedRequest::parse(&Received::new(head, &body), &expected, &self.keys);
        Ok((signed.map_err(|error| self.api.nameless(peer, error))?, body))
    }
}
