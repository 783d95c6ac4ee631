//! Accounts, users, groups, roles and policies.

mod accounts;
mod create;
mod credentials;
mod deletion;
pub(super) mod grant_access;
mod identities;
mod identity;
mod kind;
mod managed_policy;
mod memberships;
pub(crate) mod new_key;
mod permissions;
mod picker;
pub(super) mod secret_access;
mod trust;

use api::{OPERATIONS, RequestInput};
use axum::response::Response;
use http::StatusCode;
use service::{Action, Request};
use types::ApiError;

use super::Route;
use crate::layout::render_page;
use crate::policy_editor::Findings;
use crate::request::{Visit, inline_error};
use crate::response_tree::Doc;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (true, "grant") => Box::pin(grant_access::show(visit)).await,
        (false, "people") if visit.query.has("create") || visit.is_post() => Box::pin(create::show(visit)).await,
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
        (false, "people") => Box::pin(create::submit(visit)).await,
        (false, "person") => Box::pin(identity::submit(visit)).await,
        (false, "accounts") => Box::pin(accounts::submit(visit)).await,
        (false, "policy-check") => {
            Ok(render_page(StatusCode::OK, &Findings::new(visit, visit.form.get("editor"), visit.form.get("policy"))))
        }
        _ => return None,
    })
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
