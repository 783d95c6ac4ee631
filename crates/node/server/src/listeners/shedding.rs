//! Moves clients away from a node that cannot serve them.
//!
//! A TCP load balancer picks a node once per connection, so a retry reaches another node only on a new connection.
//! During an outage of this node, a failed request therefore closes its connection, and so does an open watch. Probes,
//! reflection and cluster administration are exempt, because they address this particular node.
//!
//! This applies to every outage that `Readiness::has_outage` knows. Frontends never close connections for this purpose.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use futures_util::StreamExt;
use http::header::CONNECTION;
use http::{HeaderValue, Version};
use http_body_util::{BodyStream, StreamBody};
use net::{ConnectionInfo, DrainSignal, Handler, UnboundedResponse};
use tokio::sync::Notify;
use tokio::time::sleep;
use tonic::Code;

use super::client::CLUSTER_SERVICES;
use super::probes::probe_paths;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Watches move after this many consecutive polls find an outage. They all reconnect at once, which costs more than
/// waiting out a brief one.
const POLLS_BEFORE_WATCHES_MOVE: u32 = 8;

pub(crate) struct Shedding {
    has_outage: Box<dyn Fn() -> bool + Send + Sync>,
    lasting_outage: Notify,
}

impl Shedding {
    pub(crate) fn new(has_outage: impl Fn() -> bool + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { has_outage: Box::new(has_outage), lasting_outage: Notify::new() })
    }

    /// Wraps the handler of the client port.
    pub(crate) fn layer(self: Arc<Self>, app: Handler) -> Handler {
        Handler::new(move |request| {
            let connection = request.extensions().get::<ConnectionInfo>().filter(|_| !is_exempt(request.uri().path()));
            let Some(leaving) = connection.map(|connection| connection.leaving.clone()) else {
                return app.handle(request);
            };
            let shedding = self.clone();
            let version = request.version();
            let response = app.handle(request);
            Box::pin(async move { shedding.apply(response.await, version, leaving) })
        })
    }

    /// Drains the connections that carry a watch while an outage lasts. Never returns.
    pub(crate) async fn move_watches(self: Arc<Self>) {
        let mut polls: u32 = 0;
        loop {
            sleep(POLL_INTERVAL).await;
            polls = if (self.has_outage)() { polls.saturating_add(1) } else { 0 };
            if polls >= POLLS_BEFORE_WATCHES_MOVE {
                self.lasting_outage.notify_waiters();
            }
        }
    }

    fn apply(self: Arc<Self>, mut response: Response, version: Version, leaving: DrainSignal) -> Response {
        if response.extensions().get::<UnboundedResponse>().is_some() {
            let drain = async move {
                self.lasting_outage.notified().await;
                leaving.start_draining();
                // The watch now ends by itself, with an error that tells the client to resume it.
                pending::<()>().await;
            };
            return response.map(|body| Body::new(StreamBody::new(BodyStream::new(body).take_until(drain))));
        }
        if is_server_error(&response) && (self.has_outage)() {
            if version == Version::HTTP_2 {
                leaving.start_draining();
            } else {
                response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
        }
        response
    }
}

fn is_exempt(path: &str) -> bool {
    path.starts_with(CLUSTER_SERVICES) || path.starts_with("/grpc.") || probe_paths().any(|probe| probe == path)
}

fn is_server_error(response: &Response) -> bool {
    let code = response.headers().get("grpc-status").map(|code| Code::from_bytes(code.as_bytes()));
    response.status().is_server_error()
        || matches!(code, Some(Code::Unavailable | Code::Unknown | Code::Internal | Code::DeadlineExceeded))
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures_util::{FutureExt, stream};
    use http_body_util::BodyExt;
    use types::ErrorCode;

    use super::*;
    use crate::listeners::unavailable::error_response;

    fn is_draining(signal: &DrainSignal) -> bool {
        signal.clone().draining().now_or_never().is_some()
    }

    /// Returns whether an error closes an HTTP/1 connection, and whether it drains an HTTP/2 connection.
    fn closes(has_outage: bool, path: &str, code: ErrorCode) -> [bool; 2] {
        [Version::HTTP_11, Version::HTTP_2].map(|version| {
            let is_grpc = version == Version::HTTP_2;
            let app = Handler::new(move |request| Box::pin(ready(error_response(&request, code.into()))));
            let leaving = DrainSignal::default();
            let connection = ConnectionInfo {
                peer_addr: ([127, 0, 0, 1], 1).into(),
                peer_identity: None,
                client_identity: None,
                leaf: None,
                tls: None,
                leaving: leaving.clone(),
                clock: net::ClientClock::default(),
            };
            let content_type = if is_grpc { "application/grpc" } else { "application/x-amz-json-1.1" };
            let request = http::Request::post(path).version(version).header("content-type", content_type);
            let request = request.extension(connection).body(Body::empty()).unwrap();
            let response = Shedding::new(move || has_outage).layer(app).handle(request).now_or_never().unwrap();
            if is_grpc { is_draining(&leaving) } else { response.headers().contains_key(CONNECTION) }
        })
    }

    #[test]
    fn failure_closes_the_connection_only_during_an_outage() {
        for code in [ErrorCode::ServiceUnavailable, ErrorCode::OutcomeUnknown] {
            assert_eq!(closes(true, "/", code), [true; 2]);
            assert_eq!(closes(false, "/", code), [false; 2]);
        }
    }

    #[test]
    fn throttling_keeps_the_connection() {
        for has_outage in [false, true] {
            assert_eq!(closes(has_outage, "/", ErrorCode::Throttling), [false; 2]);
        }
    }

    #[test]
    fn operators_and_probes_keep_their_connections() {
        for path in ["/conclave.cluster.v1.Seal/Unseal", "/grpc.health.v1.Health/Check", "/readyz"] {
            assert_eq!(closes(true, path, ErrorCode::ServiceUnavailable), [false; 2], "{path}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn watches_move_only_when_an_outage_lasts() {
        let outage = Arc::new(AtomicBool::new(false));
        let shedding = Shedding::new({
            let outage = outage.clone();
            move || outage.load(Ordering::Relaxed)
        });
        tokio::spawn(shedding.clone().move_watches());
        let mut watch = Response::new(Body::from_stream(stream::pending::<std::io::Result<Vec<u8>>>()));
        watch.extensions_mut().insert(UnboundedResponse);
        let leaving = DrainSignal::default();
        tokio::spawn(shedding.apply(watch, Version::HTTP_2, leaving.clone()).into_body().collect());
        for has_outage in [true, false, true, false, true] {
            outage.store(has_outage, Ordering::Relaxed);
            sleep(POLL_INTERVAL * (POLLS_BEFORE_WATCHES_MOVE - 2)).await;
            assert!(!is_draining(&leaving));
        }
        sleep(POLL_INTERVAL * 4).await;
        assert!(is_draining(&leaving));
    }
}
