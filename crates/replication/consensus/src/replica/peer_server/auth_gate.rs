//! Access control for the peer port: a caller that has not proven possession of a barrier key term may only request the
//! terms.
//!
//! The check wraps the whole service, so it also covers RPCs that are added later.

use std::convert::Infallible;
use std::future::{Ready, ready};
use std::task::{Context, Poll};

use futures_util::future::Either;
use net::peer_handshake::PeerAuthentication;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::NamedService;

/// The only RPC that sealed nodes may call. Its handler does its own authorization.
const GIVE_TERMS: &str = "/conclave.raft.v1.Raft/GiveTerms";

/// Wraps a peer service and rejects callers that have not proven possession of a barrier key term.
#[derive(Clone, Debug)]
pub(crate) struct Gate<S>(S);

impl<S> Gate<S> {
    pub(crate) const fn new(service: S) -> Self {
        Self(service)
    }
}

impl<S: NamedService> NamedService for Gate<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, B> Service<http::Request<B>> for Gate<S>
where
    S: Service<http::Request<B>, Response = http::Response<Body>, Error = Infallible>,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Either<S::Future, Ready<Result<Self::Response, Infallible>>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        // Requests from a listener that does not perform the handshake lack this extension, so they are rejected too.
        let is_proven = matches!(request.extensions().get(), Some(PeerAuthentication::Term(_)));
        if is_proven || request.uri().path() == GIVE_TERMS {
            return Either::Left(self.0.call(request));
        }
        Either::Right(ready(Ok(Status::unauthenticated(
            "the calling node has not proven that it holds the cluster's encryption keys",
        )
        .into_http())))
    }
}
