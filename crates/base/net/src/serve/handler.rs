//! The request handler of a port or API, as a single function.
//!
//! Every axum router and layer clones its state and allocates several times per request. The APIs look up their
//! operations in the `api` tables, so they need neither routers nor layers.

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

/// A pending response. Boxing keeps downstream crates from compiling the code that produces it.
pub type ResponseFuture = BoxFuture<'static, Response>;

/// A request handler. Clones share the function.
#[derive(Clone)]
pub struct Handler(Arc<dyn Fn(Request) -> ResponseFuture + Send + Sync>);

impl Handler {
    pub fn new(response: impl Fn(Request) -> ResponseFuture + Send + Sync + 'static) -> Self {
        Self(Arc::new(response))
    }

    pub fn handle(&self, request: Request) -> ResponseFuture {
        (self.0)(request)
    }
}

impl From<Router> for Handler {
    fn from(router: Router) -> Self {
        // Without `with_state`, the router would rebuild its layers for every request.
        let router: Router = router.with_state(());
        Self::new(move |request| Box::pin(router.clone().call(request).map(|Ok(response)| response)))
    }
}

impl Service<Request> for Handler {
    type Response = Response;
    type Error = Infallible;
    type Future = Map<ResponseFuture, fn(Response) -> Result<Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        self.handle(request).map(Ok)
    }
}

impl fmt::Debug for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handler")
    }
}
