//! Cluster status, monitoring and the audit trail.

mod audit;
mod cluster;
mod health;
mod usage;

use axum::response::Response;
use types::ApiError;

use super::Route;
use crate::request::Visit;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (false, "cluster") => Box::pin(cluster::show(visit)).await,
        (false, "health") => Box::pin(health::show(visit)).await,
        (false, "audit") => Box::pin(audit::show(visit)).await,
        (false, "usage") => Box::pin(usage::show(visit)).await,
        _ => return None,
    })
}

/// Processes a form sent to `route`, if it belongs to this section.
pub(super) async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (false, "cluster") => Box::pin(cluster::submit(visit)).await,
        _ => return None,
    })
}
