//! Opens a secret by name, for users who may read secrets that they cannot list. It calls no operation, so it works for
//! every user, and without a quorum.

use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use types::ApiError;

use crate::form::query;
use crate::request::Visit;

#[derive(Template)]
#[template(path = "home.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
}

pub(super) fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    if let Some(name) = visit.query.non_empty("name") {
        if is_prefix(&name) && visit.can_open("secrets") {
            return Ok(Redirect::to(&visit.prefix_url(name.trim_end_matches('*'))).into_response());
        }
        let regions = visit.regions();
        let of_arn = regions.iter().find(|region| region_of_arn(&name) == Some(region.as_str()));
        let url = format!("/{}/secret?{}", of_arn.unwrap_or(&visit.region), query([("name", name.as_str())]));
        return Ok(Redirect::to(&url).into_response());
    }
    visit.show(&Page { visit })
}

/// Returns whether the user entered a folder, or a pattern as in a policy.
fn is_prefix(name: &str) -> bool {
    name.ends_with(['/', '*']) && !name.starts_with("arn:")
}

fn region_of_arn(name: &str) -> Option<&str> {
    name.strip_prefix("arn:")?.split(':').nth(2)
}
