//! The pages where a person approves `conclave login --sso` by typing the code from their terminal.
//!
//! The code is never part of a link, because a link from an attacker would then need only a click. Approving starts no
//! console session.
//!
//! The cluster stores nothing about a waiting terminal, so a well-formed code may belong to none. Only the terminal can
//! report that the login succeeded.

use askama::Template;
use axum::response::Response;
use http::StatusCode;
use service::{SsoGrant, SsoRole};
use types::{ApiError, ErrorCode};

use super::intent::{Intent, ProviderLink};
use super::sso::{intent_of, retry_or_reject, token_text};
use super::{Attempt, failed, status};
use crate::layout::render_page;
use crate::request::redirect_to;

#[derive(Template)]
#[template(path = "sign_in_device.html")]
struct StartPage {
    providers: Vec<ProviderLink>,
    has_quorum: bool,
    is_submitted: bool,
    retry_url: String,
}

#[derive(Template)]
#[template(path = "sign_in_approve.html")]
struct ApprovalPage<'a> {
    name: &'a str,
    token: &'a str,
    roles: Vec<&'a SsoRole>,
    chosen: &'a str,
    code: &'a str,
    failure: Option<&'a ApiError>,
}

pub(super) fn show(attempt: &Attempt<'_>) -> Response {
    let intent = Intent::from_fields(&attempt.query).on_device();
    let page = StartPage {
        providers: intent.provider_links(attempt.service),
        has_quorum: attempt.service.ready(),
        is_submitted: attempt.query.get("done") == "submitted",
        retry_url: intent.start_url(),
    };
    render_page(StatusCode::OK, &page)
}

/// Asks an authenticated person for the role and the code.
pub(super) fn approval_page(attempt: &Attempt<'_>, grant: &SsoGrant, failure: Option<&ApiError>) -> Response {
    let intent = Intent::decode(grant.context.as_bytes());
    let roles: Vec<_> = grant.roles.iter().filter(|role| intent.role.is_empty() || role.arn == intent.role).collect();
    if roles.is_empty() {
        let message = format!(
            "{} cannot use the role that the command line asked for. To choose among your roles, run the command again \
             without --role-arn.",
            grant.name
        );
        return failed(&ApiError::new(ErrorCode::AccessDenied, message), &intent);
    }
    let chosen = attempt.form.get("role");
    let code = attempt.form.get("code");
    render_page(
        status(failure),
        &ApprovalPage { name: &grant.name, token: token_text(grant), roles, chosen, code, failure },
    )
}

pub(super) async fn approve(attempt: &Attempt<'_>) -> Result<Response, ApiError> {
    let form = &attempt.form;
    let token = attempt.form.secret("grant");
    let caller = attempt.caller()?;
    let intent = intent_of(attempt.service, &token).on_device();
    Ok(match attempt.service.approve_device(&caller, &token, form.get("role"), form.get("code")).await {
        Ok(()) => redirect_to(&intent.start_url(), "submitted"),
        Err(error) => retry_or_reject(attempt, &token, &error, approval_page),
    })
}
