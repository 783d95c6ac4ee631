//! The answers of a port or a front, as one function.
//!
//! Each router and each layer of axum copies its state and allocates several times for a request. Fronts find their
//! operations in the tables of `api`, so they need neither.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Map};
use tower::Service;

/// An answer under way. The box keeps other crates from compiling the code that makes it.
pub type Answering = BoxFuture<'static, Response>;

/// A function that answers requests. Clones share it.
#[derive(Clone)]
pub struct Handler(Arc<dyn Fn(Request) -> Answering + Send + Sync>);

impl Handler {
    /// A handler that answers by that function.
    pub fn new(answer: impl Fn(Request) -> Answering + Send + Sync + 'static) -> Self {
        Self(Arc::new(answer))
    }

    /// Begins to answer a request.
    pub fn answer(&self, request: Request) -> Answering {
        (self.0)(request)
    }
}

impl From<Router> for Handler {
    fn from(router: Router) -> Self {
        // A router that has no state yet would build its layers anew for each request.
        let router: Router = router.with_state(());
        Self::new(move |request| Box::pin(router.clone().call(request).map(|Ok(answer)| answer)))
    }
}

impl Service<Request> for Handler {
    type Response = Response;
    type Error = Infallible;
    type Future = Map<Answering, fn(Response) -> Result<Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        self.answer(request).map(Ok)
    }
}

impl fmt::Debug for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handler")
    }
}
