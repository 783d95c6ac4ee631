//! The gRPC API: the operations declared in `proto/`, for clients with a certificate or an access key.
//!
//! This crate handles only the protocol. It decodes each message into an input of [`service::api`] and identifies the
//! caller by its client certificate or signature, and [`service`] decides what the caller may do. Every error,
//! including tonic's own, is returned as a status with a `google.rpc.ErrorInfo`. The error table is in the `types`
//! crate.
//!
//! ```text
//! middleware              request ID, certificate or signature, body limits, error details
//! |- frontend             any operation
//! |  |- decode, encode        messages to inputs and outputs to messages, using the tables of `api`
//! |  `- field_names           protobuf field names in error messages
//! |- watch, backup        the server-streaming methods
//! |- reflection           the declarations in `proto/`, for tools
//! `- call                 caller and region
//!    |- metadata              the metadata keys that a call may send
//!    `- timeout               how long the client will wait
//! ```
//!
//! TLS and certificate verification are in `net`. The generated code and the wire format of errors are in `proto`.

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

use crate::backup::BackupSource;
use crate::watch::WatchSource;
use middleware::Guard;

/// Returns the gRPC handler for `service`. It responds on every path, so that an unknown method gets a gRPC error.
pub fn handler(service: Service) -> Handler {
    handler_of(service)
}

/// Returns whether the API has a gRPC service with this name, such as `conclave.secrets.v1.Secrets`.
pub fn has_service(name: &str) -> bool {
    let is_of_it = |path: &str| {
        let method = path.strip_prefix('/').and_then(|path| path.strip_prefix(name));
        method.is_some_and(|method| method.starts_with('/'))
    };
    api::OPERATIONS.iter().any(|operation| is_of_it(operation.path))
}

fn handler_of<U: WatchSource + BackupSource>(use_cases: U) -> Handler {
    let reflection = Handler::from(reflection::add_services(Routes::default()).into_axum_router());
    let frontend = Arc::new(GrpcFrontend { use_cases, reflection });
    Handler::new(move |request| Box::pin(frontend.clone().serve(request)))
}

struct GrpcFrontend<U> {
    use_cases: U,
    reflection: Handler,
}

impl<U: WatchSource + BackupSource> GrpcFrontend<U> {
    async fn serve(self: Arc<Self>, mut request: Request) -> Response {
        let use_cases = &self.use_cases;
        let mut guard = Guard::new(use_cases, &mut request);
        let response = match guard.admit(&mut request).await {
            // The streaming handlers are boxed to keep the future small for all other calls.
            Ok(()) => match request.uri().path() {
                watch::PATH => Box::pin(watch::handle(use_cases, request)).await.map(Body::new),
                backup::PATH => Box::pin(backup::handle(use_cases, request)).await.map(Body::new),
                path if path.starts_with(reflection::PATH_PREFIX) => self.reflection.handle(request).await,
                _ => frontend::handle(use_cases, request).await.map(Body::new),
            },
            Err(error) => guard.reject(&error),
        };
        guard.finish_response(response)
    }
}
