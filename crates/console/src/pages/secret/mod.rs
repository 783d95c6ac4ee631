//! The pages of a single secret.

mod editor;
pub(super) mod invisible;
mod readers;
mod regions;
mod settings;
pub(super) mod tabs;
mod upload;
mod value;
mod versions;

use axum::response::Response;
use types::ApiError;

use super::Route;
use crate::request::Visit;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "secret") => Box::pin(tabs::show(visit)).await,
        _ => return None,
    })
}

/// Processes a form sent to `route`, if it belongs to this section.
pub(super) async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "secret") => Box::pin(tabs::submit(visit)).await,
        _ => return None,
    })
}
