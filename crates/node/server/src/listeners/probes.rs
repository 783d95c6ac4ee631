//! The plain HTTP routes of the client and metrics ports.

use axum::Router;
use axum::routing::MethodRouter;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    Liveness,
    Readiness,
    Metrics,
}

const PROBES: [(&str, Probe); 3] =
    [("/healthz", Probe::Liveness), ("/readyz", Probe::Readiness), ("/metrics", Probe::Metrics)];

/// Returns the paths that the client and metrics ports can serve besides the APIs.
pub fn probe_paths() -> impl Iterator<Item = &'static str> {
    PROBES.into_iter().map(|(path, _)| path)
}

/// Builds a router with the probes that have a handler.
pub(crate) fn router(handler: impl Fn(Probe) -> Option<MethodRouter>) -> Router {
    let routes = PROBES.into_iter().filter_map(|(path, probe)| Some((path, handler(probe)?)));
    routes.fold(Router::new(), |router, (path, handler)| router.route(path, handler))
}
