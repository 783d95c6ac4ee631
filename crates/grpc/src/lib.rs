//! The gRPC front: the operations that `proto/` declares, for clients with a certificate or an access key.
//!
//! The front knows protocol and decides nothing. A message is decoded to an input of [`service::api`]. The client
//! certificate or the signature names the caller, and [`service`] decides what the caller may do. Every error that
//! leaves here, tonic's own too, is a status with a `google.rpc.ErrorInfo`; the table of errors is in [`types::error`].
//!
//! ```text
//! middleware          request id; a certificate or a signature; bounds of the body; no status without details
//! |- frontend         any operation
//! |  |- decode, encode    messages to inputs, outputs to messages, by the tables of `api`
//! |  `- field_names       members in the texts of errors
//! |- watch, backup    the methods that answer with a stream
//! |- reflection       the declarations in `proto/`, for tools
//! `- call             caller and region
//!    |- metadata          what a call may say beside its message
//!    `- timeout           how long its client waits
//! ```
//!
//! Not here: TLS and the certificate's verification (`net`), the generated code and the shape of errors (`proto`).

mod backup;
mod body;
mod call;
mod decode;
mod encode;
mod field_names;
mod frontend;
mod metadata;
mod middleware;
mod reflection;
#[cfg(test)]
mod tests;
mod timeout;
mod watch;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use net::Handler;
use proto::tonic::service::Routes;
use service::Service;

use crate::backup::BackedUp;
use crate::watch::Watched;
use middleware::Guard;

/// The gRPC front over `service`. It answers on every path, so that an unknown method is told so in gRPC.
pub fn handler(service: Service) -> Handler {
    handler_of(service)
}

/// Returns whether the front has a service of that name, such as `conclave.secrets.v1.Secrets`.
pub fn has_service(name: &str) -> bool {
    let is_of_it = |path: &str| {
        let method = path.strip_prefix('/').and_then(|path| path.strip_prefix(name));
        method.is_some_and(|method| method.starts_with('/'))
    };
    api::OPERATIONS.iter().any(|operation| is_of_it(operation.path))
}

fn handler_of<U: Watched + BackedUp>(use_cases: U) -> Handler {
    let reflection = Handler::from(reflection::added_to(Routes::default()).into_axum_router());
    let front = Arc::new(Front { use_cases, reflection });
    Handler::new(move |request| Box::pin(front.clone().answer(request)))
}

struct Front<U> {
    use_cases: U,
    reflection: Handler,
}

impl<U: Watched + BackedUp> Front<U> {
    async fn answer(self: Arc<Self>, mut request: Request) -> Response {
        let use_cases = &self.use_cases;
        let mut guard = Guard::new(use_cases, &mut request);
        let response = match guard.admit(&mut request).await {
            // Streams have boxes of their own, so that the future of each other call is smaller.
            Ok(()) => match request.uri().path() {
                watch::PATH => Box::pin(watch::handle(use_cases, request)).await.map(Body::new),
                backup::PATH => Box::pin(backup::handle(use_cases, request)).await.map(Body::new),
                path if path.starts_with(reflection::PATHS) => self.reflection.answer(request).await,
                _ => frontend::handle(use_cases, request).await.map(Body::new),
            },
            Err(error) => guard.refuse(&error),
        };
        guard.let_out(response)
    }
}
