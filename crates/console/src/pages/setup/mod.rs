//! Storing a new secret and setting up its rotation.

mod create_secret;
mod paste;
pub(super) mod rotation;

use axum::response::Response;
use types::ApiError;

use super::Route;
use crate::request::Visit;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "store") => Box::pin(create_secret::show(visit)).await,
        (true, "name-check") => Box::pin(create_secret::check_name(visit)).await,
        (true, "schedule-check") => Box::pin(rotation::check_schedule(visit)).await,
        (true, "rotators") => Box::pin(rotation::show_rotators(visit)).await,
        _ => return None,
    })
}

/// Processes a form sent to `route`, if it belongs to this section.
pub(super) async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "store") => Box::pin(create_secret::submit(visit)).await,
        (true, "paste") => Ok(paste::submit(visit)),
        _ => return None,
    })
}
