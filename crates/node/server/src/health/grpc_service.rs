//! The `grpc.health.v1` service, for load balancers and client-side balancing. Like `/readyz`, it reports readiness and
//! requires no authentication.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use futures_util::stream::{self, BoxStream};
use net::ConnectionInfo;
use tasks::{FairPool, Permit, PoolLimits, Source, Spawner};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tower::ServiceExt;
use types::limits;

const PATH: &str = "/grpc.health.v1.Health/{method}";
/// The size limit of a request, which contains only a service name.
const MAX_REQUEST_BYTES: usize = 1 << 10;
/// The timeout for receiving a request. It is needed because requests are unauthenticated.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How often readiness is polled on behalf of all watchers.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Limits concurrent watch streams, shared fairly by source address. A client opens one per connection.
const WATCHES: PoolLimits = PoolLimits { capacity: limits::CLIENT_CONNECTIONS, share_percent: 90, waiters: 0 };

/// Reports the node's readiness as the health of every service.
struct HealthService<F> {
    is_ready: Arc<F>,
    /// The last observed status. The sender is dropped when the node stops.
    seen: watch::Receiver<ServingStatus>,
    watches: FairPool<Option<Source>>,
}

impl<F: Fn() -> bool + Send + Sync + 'static> HealthService<F> {
    fn new(is_ready: F, stopping: CancellationToken, spawner: &Spawner) -> Self {
        let is_ready = Arc::new(is_ready);
        let (sender, seen) = watch::channel(status(is_ready()));
        spawner.spawn("gRPC health", poll_readiness(is_ready.clone(), sender, stopping));
        Self { is_ready, seen, watches: FairPool::new(WATCHES) }
    }
}

const fn status(is_ready: bool) -> ServingStatus {
    if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing }
}

/// Polls readiness until the node stops. Dropping the sender then ends all streams, so that shutdown does not wait for
/// them.
async fn poll_readiness(
    is_ready: Arc<impl Fn() -> bool>,
    seen: watch::Sender<ServingStatus>,
    stopping: CancellationToken,
) {
    while tokio::time::timeout(POLL_INTERVAL, stopping.cancelled()).await.is_err() && !seen.is_closed() {
        let now = status(is_ready());
        seen.send_if_modified(|before| std::mem::replace(before, now) != now);
    }
    seen.send_replace(ServingStatus::NotServing);
}

/// A watch stream, which yields the current status and then each change.
struct HealthWatch {
    seen: watch::Receiver<ServingStatus>,
    has_reported: bool,
    is_known: bool,
    _place: Permit<Option<Source>>,
}

impl HealthWatch {
    async fn next(mut self) -> Option<(Result<HealthCheckResponse, Status>, Self)> {
        if self.has_reported {
            self.seen.changed().await.ok()?;
        }
        self.has_reported = true;
        let seen = *self.seen.borrow_and_update();
        let status = if self.is_known { seen } else { ServingStatus::ServiceUnknown };
        Some((Ok(HealthCheckResponse { status: status.into() }), self))
    }
}

fn is_known(service: &str) -> bool {
    service.is_empty() || grpc::has_service(service)
}

#[tonic::async_trait]
impl<F: Fn() -> bool + Send + Sync + 'static> Health for HealthService<F> {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(
        &self,
        request: tonic::Request<HealthCheckRequest>,
    ) -> Result<tonic::Response<HealthCheckResponse>, Status> {
        if !is_known(&request.get_ref().service) {
            return Err(Status::not_found("unknown service"));
        }
        Ok(tonic::Response::new(HealthCheckResponse { status: status((self.is_ready)()).into() }))
    }

    async fn watch(
        &self,
        request: tonic::Request<HealthCheckRequest>,
    ) -> Result<tonic::Response<Self::WatchStream>, Status> {
        let source = request.extensions().get::<ConnectionInfo>().map(|connection| connection.peer_addr.ip().into());
        let permit = self.watches.try_acquire(source, 1);
        // On `UNIMPLEMENTED`, the protocol tells clients to continue without health checking.
        let permit = permit.map_err(|_| Status::unimplemented("too many clients are watching this node's health"))?;
        let is_known = is_known(&request.get_ref().service);
        let watched = HealthWatch { seen: self.seen.clone(), has_reported: false, is_known, _place: permit };
        let stream: Self::WatchStream = Box::pin(stream::unfold(watched, HealthWatch::next));
        let mut response = tonic::Response::new(stream);
        response.extensions_mut().insert(net::UnboundedResponse);
        Ok(response)
    }
}

/// Returns the routes of the health service, which runs until the node stops.
pub(crate) fn routes(
    is_ready: impl Fn() -> bool + Send + Sync + 'static,
    stopping: &CancellationToken,
    spawner: &Spawner,
) -> Router {
    let server = HealthServer::new(HealthService::new(is_ready, stopping.clone(), spawner))
        .max_decoding_message_size(MAX_REQUEST_BYTES);
    Router::new().route(PATH, post(move |request: Request| handle_request(server.clone(), request)))
}

async fn handle_request<F: Fn() -> bool + Send + Sync + 'static>(
    server: HealthServer<HealthService<F>>,
    request: Request,
) -> Response {
    match tokio::time::timeout(REQUEST_TIMEOUT, server.oneshot(request)).await {
        Ok(Ok(reply)) => reply.into_response(),
        Ok(Err(never)) => match never {},
        Err(_) => Status::deadline_exceeded("timed out waiting for the request").into_http::<Body>(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use tonic::Code;
    use tonic_health::pb::health_client::HealthClient;

    use super::*;

    #[tokio::test]
    async fn service_health_follows_node_readiness() {
        let ready = Arc::new(AtomicBool::new(false));
        let is_ready = ready.clone();
        let mut client = HealthClient::new(routes(
            move || is_ready.load(Ordering::Relaxed),
            &CancellationToken::new(),
            &tasks::Supervisor::default().critical(),
        ));
        let mut check = async |service: &str| {
            let response = client.check(HealthCheckRequest { service: service.to_owned() }).await;
            response.map(|response| response.get_ref().status()).map_err(|status| status.code())
        };
        assert_eq!(check("").await, Ok(ServingStatus::NotServing));
        ready.store(true, Ordering::Relaxed);
        for service in ["", "conclave.secrets.v1.Secrets", "conclave.cluster.v1.Seal"] {
            assert_eq!(check(service).await, Ok(ServingStatus::Serving), "{service}");
        }
        assert_eq!(check("conclave.secrets.v1.Other").await, Err(Code::NotFound));
        assert!(check(&"x".repeat(MAX_REQUEST_BYTES)).await.is_err());
    }

    #[tokio::test]
    async fn one_source_cannot_take_all_streams() {
        let health = HealthService::new(|| true, CancellationToken::new(), &tasks::Supervisor::default().critical());
        let greedy = Some(std::net::IpAddr::from([192, 0, 2, 1]).into());
        let _flood: Vec<_> = std::iter::from_fn(|| health.watches.try_acquire(greedy, 1).ok()).collect();
        assert!(health.watch(tonic::Request::new(HealthCheckRequest::default())).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn watchers_see_changes_until_shutdown() {
        let ready = Arc::new(AtomicBool::new(true));
        let stopping = CancellationToken::new();
        let is_ready = ready.clone();
        let mut client = HealthClient::new(routes(
            move || is_ready.load(Ordering::Relaxed),
            &stopping,
            &tasks::Supervisor::default().critical(),
        ));
        let mut watch = async |service: &str| {
            let request = HealthCheckRequest { service: service.to_owned() };
            client.watch(request).await.unwrap().into_inner()
        };
        let mut node = watch("").await;
        let mut unknown = watch("conclave.secrets.v1.Other").await;
        let next = async |stream: &mut tonic::Streaming<HealthCheckResponse>| {
            stream.message().await.unwrap().map(|response| response.status())
        };
        assert_eq!(next(&mut node).await, Some(ServingStatus::Serving));
        assert_eq!(next(&mut unknown).await, Some(ServingStatus::ServiceUnknown));
        ready.store(false, Ordering::Relaxed);
        assert_eq!(next(&mut node).await, Some(ServingStatus::NotServing));
        ready.store(true, Ordering::Relaxed);
        assert_eq!(next(&mut node).await, Some(ServingStatus::Serving));
        stopping.cancel();
        assert_eq!(next(&mut node).await, Some(ServingStatus::NotServing));
        assert_eq!(next(&mut node).await, None);
        let mut late = watch("").await;
        assert_eq!((next(&mut late).await, next(&mut late).await), (Some(ServingStatus::NotServing), None));
    }
}
