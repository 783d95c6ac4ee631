//! The paths of the client port: probes, metrics and the two fronts.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::from_fn_with_state;
use axum::routing::get;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use service::Service;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use types::{ApiError, ErrorCode};

use super::expelled::refused;
use super::metrics::{self, Metrics};
use super::probes::{self, Pace};
use super::unjoined::{self, Unjoined};
use super::{grpc_health, health};

/// Path of the service that seals and unseals nodes.
pub(super) const SEAL_SERVICE: &str = "/conclave.cluster.v1.Seal/";

/// Everything that the client port answers.
pub(super) fn app(
    service: &Service,
    stopping: &CancellationToken,
    metrics: &Arc<Metrics>,
    unjoined: &Arc<Unjoined>,
) -> Router {
    // The state, which is none, spares each request the making of the layers.
    let grpc: Router = grpc::router(service.clone()).with_state(());
    let signed: Router = aws::take_signatures(grpc.clone(), service.clone()).with_state(());
    let aws: Router = aws::router(service.clone()).with_state(());
    let (replica, unjoined) = (service.replica().clone(), unjoined.clone());
    let not_in_a_cluster = from_fn_with_state(unjoined.clone(), unjoined::is_not_ready);
    let is_ready = {
        let (service, stopping, unjoined) = (service.clone(), stopping.clone(), unjoined.clone());
        move || unjoined.advice().is_none() && health::why_not_ready(&service, &stopping).is_none()
    };
    Router::new()
        .route("/healthz", get(health::live).with_state(service.replica().clone()))
        .route("/metrics", get(metrics::of_node).with_state(metrics.clone()))
        .route("/readyz", get(health::ready).with_state((service.clone(), stopping.clone())).layer(not_in_a_cluster))
        .merge(grpc_health::routes(is_ready, stopping))
        .layer(from_fn_with_state(Arc::<Pace>::default(), probes::in_turn))
        .fallback(move |request: Request| {
            let is_grpc = is_grpc(&request);
            // The seal is the node's own affair.
            let advice = unjoined.advice().filter(|_| !request.uri().path().starts_with(SEAL_SERVICE));
            let refusal = replica.expelled().map(|why| why.to_string()).or(advice);
            let front = match is_grpc {
                true if request.headers().contains_key(AUTHORIZATION) => signed.clone(),
                true => grpc.clone(),
                false => aws.clone(),
            };
            async move {
                match refusal {
                    Some(why) => Ok(refused(&ApiError::new(ErrorCode::ServiceUnavailable, why), is_grpc)),
                    None => front.oneshot(request).await,
                }
            }
        })
}

/// Returns whether a request is a call over gRPC.
pub(super) fn is_grpc(request: &Request) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}
