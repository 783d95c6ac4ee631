//! The home page: opens a secret by name, and shows what the user can do. It calls no operation, so it works for
//! every user, and without a quorum.

use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use service::{Action, AllowedNames, Permission, Resource};
use types::ApiError;

use crate::form::query;
use crate::navigation::NavItem;
use crate::request::Visit;

const SECRET_TASKS: [(&str, Action); 6] = [
    ("List all secrets", Action::ListSecrets),
    ("Read values", Action::GetSecretValue),
    ("Change values", Action::PutSecretValue),
    ("Create secrets", Action::CreateSecret),
    ("Rotate secrets", Action::RotateSecret),
    ("Delete secrets", Action::DeleteSecret),
];

#[derive(Template)]
#[template(path = "home.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    /// The sections that the user can open.
    sections: Vec<NavItem>,
    /// The patterns of the names that the user may use, each with the URL of its list if the user can open that.
    names: Vec<(String, Option<String>)>,
    /// Each task, with the class and text of its badge.
    tasks: Vec<(&'static str, &'static str, &'static str)>,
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
    let items = visit.navigation().into_iter().flat_map(|(_, items)| items);
    let sections = items.filter(|item| item.url.is_some() && !item.is_current).collect();
    let tasks = SECRET_TASKS.into_iter().map(|(task, action)| {
        let permission = visit.permissions.check(action, Resource::Any);
        match (visit.is_allowed(permission), permission) {
            (true, _) => (task, "good", "Allowed"),
            (false, Permission::NeedsMfa) => (task, "warn", "With MFA"),
            (false, _) => (task, "", "Not allowed"),
        }
    });
    let tasks = tasks.collect();
    visit.show(&Page { visit, sections, names: allowed_names(visit), tasks })
}

fn allowed_names(visit: &Visit<'_>) -> Vec<(String, Option<String>)> {
    let (can_search, can_list) = (visit.can_open("secrets"), visit.can(Action::ListSecrets));
    let with_url = |AllowedNames { pattern, is_describable }: AllowedNames| {
        // A final hyphen may be the one that precedes the suffix of the ARN.
        let prefix = pattern.split(['*', '?']).next().unwrap_or_default().trim_end_matches('-');
        let url = (can_list || can_search && is_describable).then(|| visit.prefix_url(prefix));
        (pattern, url)
    };
    visit.permissions.allowed_names().into_iter().map(with_url).collect()
}

/// Returns whether the user entered a folder, or a pattern as in a policy.
fn is_prefix(name: &str) -> bool {
    name.ends_with(['/', '*']) && !name.starts_with("arn:")
}

fn region_of_arn(name: &str) -> Option<&str> {
    name.strip_prefix("arn:")?.split(':').nth(2)
}
