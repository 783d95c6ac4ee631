//! Adapts responses to forms that the script submits with `fetch`.
//!
//! A script cannot read the target of a redirect without following it, and following it would render and audit the
//! target page twice. Such requests therefore get the target in a header of their own.

use axum::response::Response;
use http::header::LOCATION;
use http::{HeaderMap, StatusCode};

const REQUEST_HEADER: &str = "conclave-fetch";
const REFRESH_HEADER: &str = "conclave-refresh";
const LOCATION_HEADER: &str = "conclave-location";

/// Returns whether the console's script sent the request.
pub(crate) fn is_scripted(headers: &HeaderMap) -> bool {
    headers.contains_key(REQUEST_HEADER)
}

/// Returns whether a page is refreshing itself, without its user's doing.
pub(crate) fn is_refresh(headers: &HeaderMap) -> bool {
    headers.contains_key(REFRESH_HEADER)
}

/// Turns a redirect into an empty response that names its target. Leaves other responses unchanged.
pub(crate) fn expose_redirect(response: &mut Response) {
    if let Some(target) = response.headers_mut().remove(LOCATION) {
        response.headers_mut().insert(LOCATION_HEADER, target);
        *response.status_mut() = StatusCode::NO_CONTENT;
    }
}
