//! Accounts, users, groups, roles and policies.

mod accounts;
mod create;
mod credentials;
mod deletion;
mod exposure;
mod folder_access;
mod grant_access;
mod grant_report;
mod grants;
mod identities;
mod identity;
mod kind;
mod managed_policy;
mod memberships;
pub(crate) mod new_key;
mod onboarding;
mod permissions;
mod picker;
mod row;
pub(super) mod secret_access;
mod trust;

use api::{OPERATIONS, RequestInput};
use axum::response::Response;
use http::{Method, StatusCode};
use service::{Action, Request};
use types::ApiError;

use super::Route;
use crate::layout::render_page;
use crate::policy_editor::Findings;
use crate::request::{Visit, inline_error};
use crate::response_tree::Doc;

pub(super) const ROUTES: &[Route] = &[
    (Method::GET, "/{region}/grant", |visit| Box::pin(grant_access::show(visit))),
    (Method::GET, "/{region}/access", |visit| match visit.query.has("report") {
        true => Box::pin(grant_report::show(visit)),
        false => Box::pin(folder_access::show(visit)),
    }),
    (Method::GET, "/add-person", |visit| Box::pin(onboarding::show(visit))),
    (Method::GET, "/add-service", |visit| Box::pin(onboarding::show(visit))),
    (Method::GET, "/people", |visit| match visit.query.has("create") || visit.is_post() {
        true => Box::pin(create::show(visit)),
        false if visit.query.has("removed") => Box::pin(exposure::show(visit)),
        false => Box::pin(identities::show(visit)),
    }),
    (Method::GET, "/person", |visit| Box::pin(identity::show(visit))),
    (Method::GET, "/accounts", |visit| Box::pin(accounts::show(visit))),
    (Method::POST, "/{region}/grant", |visit| Box::pin(grant_access::submit(visit))),
    (Method::POST, "/{region}/access", |visit| Box::pin(grants::revoke(visit))),
    (Method::POST, "/add-person", |visit| Box::pin(onboarding::submit(visit))),
    (Method::POST, "/add-service", |visit| Box::pin(onboarding::submit(visit))),
    (Method::POST, "/people", |visit| Box::pin(create::submit(visit))),
    (Method::POST, "/person", |visit| Box::pin(identity::submit(visit))),
    (Method::POST, "/accounts", |visit| Box::pin(accounts::submit(visit))),
    (Method::POST, "/policy-check", |visit| Box::pin(async { Ok(check_policy(visit)) })),
];

fn check_policy(visit: &Visit<'_>) -> Response {
    render_page(StatusCode::OK, &Findings::new(visit, visit.form.get("editor"), visit.form.get("policy")))
}

/// Calls an operation on the resource `arn`, or on none, for one section of a page. A call that is certain to be denied
/// is skipped, so that opening a page adds no denials to the audit trail.
async fn read_section<I: RequestInput>(visit: &Visit<'_>, arn: Option<&str>, input: I) -> Result<Doc, ApiError> {
    let action = Request::new(&OPERATIONS[I::OPERATION]).action();
    if arn.map_or_else(|| visit.can(action), |arn| visit.can_on_arn(action, arn)) {
        inline_error(visit.call(input).await)
    } else {
        Ok(denied(action))
    }
}

fn denied(action: Action) -> Doc {
    Doc::Failed(format!("You are not authorized to perform: {}.", action.name()))
}
