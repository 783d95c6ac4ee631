//! Storing a new secret and setting up its rotation.

mod choice;
mod create_secret;
mod name_lookup;
mod paste;
mod progress;
pub(super) mod rotation;
mod rotation_form;
mod rotator_form;
mod rotators;
mod schedule;
mod wizard;

use axum::response::Response;
use types::ApiError;

use super::Route;
use crate::request::Visit;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "store") => Box::pin(wizard::show(visit)).await,
        (true, "name-check") => Box::pin(name_lookup::check(visit)).await,
        (true, "name-suggestions") => Box::pin(name_lookup::suggest(visit)).await,
        (true, "schedule-check") => Box::pin(schedule::show_preview(visit)).await,
        (true, "rotators") => Box::pin(rotators::show(visit)).await,
        _ => return None,
    })
}

/// Processes a form sent to `route`, if it belongs to this section.
pub(super) async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "store") => Box::pin(wizard::submit(visit)).await,
        (true, "rotators") => Box::pin(rotators::submit(visit)).await,
        (true, "paste") => Ok(paste::submit(visit)),
        _ => return None,
    })
}
