//! Pages that every signed-in user can open.

mod session;

use axum::response::Response;
use types::ApiError;

use super::Route;
use crate::request::Visit;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (false, "me") => Box::pin(session::show(visit)).await,
        _ => return None,
    })
}

/// Processes a form sent to `route`, if it belongs to this section.
pub(super) async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (false, "me") => Box::pin(session::submit(visit)).await,
        (false, "sign-out") => Box::pin(session::sign_out(visit)).await,
        _ => return None,
    })
}
