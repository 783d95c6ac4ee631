//! The lists of secrets and keys, and bulk actions.

mod bulk;
mod filters;
mod key;
pub(super) mod keys;
mod list;
mod receipt;

use axum::response::Response;
use types::ApiError;

use super::Route;
use crate::request::Visit;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "secrets") => Box::pin(list::show(visit)).await,
        (true, "keys") => Box::pin(keys::show(visit)).await,
        (true, "key") => Box::pin(key::show(visit)).await,
        _ => return None,
    })
}

/// Processes a form sent to `route`, if it belongs to this section.
pub(super) async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "secrets") => Box::pin(bulk::submit(visit)).await,
        (true, "keys") => Box::pin(keys::submit(visit)).await,
        (true, "key") => Box::pin(key::submit(visit)).await,
        _ => return None,
    })
}
