//! Routing on the client port: health probes, metrics, and the gRPC and AWS APIs.

use std::future::ready;
use std::sync::Arc;

use axum::extract::Request;
use axum::middleware::from_fn_with_state;
use axum::routing::{any, get};
use http::Method;
use net::Handler;
use service::Service;
use tokio_util::sync::CancellationToken;
use types::{ApiError, ErrorCode};

use super::metrics;
use super::non_member::{self, Unjoined};
use super::probes::{self, Probe};
use super::shedding::Shedding;
use super::unavailable::{error_response, is_grpc};
use crate::health::rate_limit::{self, ProbeLimiter};
use crate::health::{self, Readiness, grpc_service};
use crate::metrics::Metrics;
use crate::overload::Overload;

/// The path prefix of the gRPC services that administer the cluster.
pub(super) const CLUSTER_SERVICES: &str = "/conclave.cluster.";
/// The path prefix of the gRPC service that seals and unseals nodes.
pub(crate) const SEAL_SERVICE: &str = "/conclave.cluster.v1.Seal/";

/// Builds the client port's request handler.
pub(crate) fn app(
    service: &Service,
    readiness: Arc<Readiness>,
    stopping: &CancellationToken,
    metrics: &Arc<Metrics>,
    unjoined: &Arc<Unjoined>,
) -> Handler {
    let not_in_a_cluster = from_fn_with_state(unjoined.clone(), non_member::reject_until_joined);
    let is_ready = {
        let readiness = readiness.clone();
        let unjoined = unjoined.clone();
        move || unjoined.advice().is_none() && readiness.failure().is_none()
    };
    let shedding = Shedding::new({
        let readiness = readiness.clone();
        let unjoined = unjoined.clone();
        move || unjoined.advice().is_some() || readiness.has_outage()
    });
    service.replica().supervisor().critical().spawn("connection shedding", shedding.clone().move_watches());
    let frontends = api_handler(service, unjoined.clone(), metrics.sources.overload.clone());
    // HAProxy checks with OPTIONS by default.
    let handler = move |probe| match probe {
        Probe::Liveness => any(health::live).with_state(service.replica().clone()),
        Probe::Readiness => any(health::ready).with_state(readiness.clone()).layer(not_in_a_cluster.clone()),
        Probe::Metrics => get(metrics::serve_on_client_port).with_state(metrics.clone()),
    };
    let router = probes::router(|probe| Some(handler(probe)))
        .merge(grpc_service::routes(is_ready, stopping, &service.replica().supervisor().critical()))
        .layer(from_fn_with_state(Arc::<ProbeLimiter>::default(), rate_limit::throttle))
        .fallback_service(frontends.clone());
    let router = Handler::from(router);
    let app = Handler::new(
        move |request| if is_operation(&request) { frontends.handle(request) } else { router.handle(request) },
    );
    shedding.layer(app)
}

/// Dispatches to the gRPC or AWS API. Rejects requests if the node is overloaded or not a cluster member.
fn api_handler(service: &Service, unjoined: Arc<Unjoined>, overload: Arc<Overload>) -> Handler {
    let grpc = aws::accept_signatures(grpc::handler(service.clone()), service.clone());
    let aws = aws::handler(service.clone());
    let replica = service.replica().clone();
    Handler::new(move |request| {
        if let Some(response) = overload.reject(&request) {
            return Box::pin(ready(response));
        }
        // Sealing is local to the node, so it works before the node has joined.
        let advice = unjoined.advice().filter(|_| !request.uri().path().starts_with(SEAL_SERVICE));
        let advice = advice.or_else(|| refusal_advice(&replica, &request));
        match replica.eviction_reason().map(|reason| reason.to_string()).or(advice) {
            Some(reason) => {
                Box::pin(ready(error_response(&request, ApiError::new(ErrorCode::ServiceUnavailable, reason))))
            }
            None if is_grpc(&request) => grpc.handle(request),
            None => aws.handle(request),
        }
    })
}

/// Explains a history conflict or an outdated member, either of which would otherwise look like a lost quorum. Most
/// cluster operations pass, because an operator needs them for the diagnosis.
fn refusal_advice(replica: &consensus::Replica, request: &Request) -> Option<String> {
    let path = request.uri().path();
    if path.starts_with(CLUSTER_SERVICES) && !path.ends_with("/DescribeHold") {
        return None;
    }
    if replica.history_conflict().is_some_and(|conflict| conflict.must_wait) {
        let advice = "Another history of this cluster is running after a restore or recovery, so this node refuses \
                      requests. See `conclave cluster health`.";
        return Some(advice.to_owned());
    }
    replica.outdated_member().map(|member| member.to_string())
}

/// Returns whether a request looks like an API call. Such requests skip the router, which would only forward them to
/// the API handler anyway.
fn is_operation(request: &Request) -> bool {
    let path = request.uri().path();
    request.method() == Method::POST && (path == "/" || path.starts_with("/conclave."))
}
