//! Accounts, users, groups, roles and policies.

mod accounts;
pub(super) mod grant_access;
mod identities;
mod identity;
mod managed_policy;
mod policy_lint;
pub(super) mod secret_access;

use axum::response::Response;
use types::ApiError;

use super::Route;
use crate::request::Visit;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "grant") => Box::pin(grant_access::show(visit)).await,
        (false, "people") => Box::pin(identities::show(visit)).await,
        (false, "person") => Box::pin(identity::show(visit)).await,
        (false, "accounts") => Box::pin(accounts::show(visit)).await,
        _ => return None,
    })
}

/// Processes a form sent to `route`, if it belongs to this section.
pub(super) async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "grant") => Box::pin(grant_access::submit(visit)).await,
        (false, "people") => Box::pin(identities::submit(visit)).await,
        (false, "person") => Box::pin(identity::submit(visit)).await,
        (false, "accounts") => Box::pin(accounts::submit(visit)).await,
        _ => return None,
    })
}
