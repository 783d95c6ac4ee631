//! Pages that every signed-in user can open.

mod credentials;
pub(super) mod mfa;
pub(super) mod role_switch;
mod start;

use axum::response::Response;
use types::ApiError;

use super::Route;
use crate::request::Visit;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (false, "home") => start::show(visit),
        (false, "me") => Box::pin(credentials::show(visit)).await,
        (false, "mfa") => mfa::show(visit),
        _ => return None,
    })
}

/// Processes a form sent to `route`, if it belongs to this section.
pub(super) async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (false, "me") => Box::pin(credentials::submit(visit)).await,
        (false, "mfa") => Box::pin(mfa::submit(visit)).await,
        _ => return None,
    })
}
