//! Responses for requests whose page cannot be rendered.
//!
//! If a form was submitted, the response holds its fields in hidden inputs and offers to send them again, so that
//! neither an expired session nor a lost quorum loses the user's input.
//!
//! That response needs no session, and its fields may hold secret values. It is safe because `security` rejects a form
//! from any other origin before its body is read, and forbids caching and framing. The page never submits itself.

use access::hint::{self, Need};
use askama::Template;
use axum::body::Body;
use axum::response::{IntoResponse, Redirect, Response};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{Method, StatusCode};
use service::Service;
use types::{ApiError, ErrorCode, SecretName};

use super::home;
use crate::cookies::{ORIGINAL_SESSION, SESSION};
use crate::flash::ROLE_ENDED;
use crate::form::{Fields, query};
use crate::layout::{PlainPage, render_page, status_of};
use crate::request::{Visit, cookie, is_signed_out, read_form, redirect_to};
use crate::{Settings, fetch};

/// Maximum size of a form that is read without a valid session, only to be returned to its sender.
const MAX_SALVAGED_BYTES: usize = 128 << 10;
const NOT_SAVED: &str = "Nothing was saved.";
const UNCONFIRMED: &str = "The change was not confirmed, so it may or may not have been saved.";

#[derive(Template)]
#[template(path = "resend.html")]
struct Resend<'a> {
    title: &'a str,
    message: &'a str,
    outcome: &'a str,
    /// The label and URL of what the user must do first, in another tab.
    first: Option<(&'a str, String)>,
    form: &'a Fields,
}

#[derive(Template)]
#[template(path = "error.html")]
struct ErrorPage<'a> {
    visit: &'a Visit<'a>,
    title: &'a str,
    message: &'a str,
    /// The labels and URLs of pages that work.
    exits: Vec<(&'a str, String)>,
    /// Whether to offer opening another secret.
    is_secret: bool,
}

/// Returns whether the browser submitted a form by itself, and will replace that form with the response.
fn is_form_navigation(head: &Parts) -> bool {
    let is_navigation = head.headers.get("sec-fetch-mode").is_some_and(|mode| mode == "navigate");
    head.method == Method::POST && is_navigation
}

/// Returns whether the form has input, and hidden fields would preserve it. HTML cannot represent a NUL.
fn is_resendable(head: &Parts, form: &Fields) -> bool {
    // Whoever finds an abandoned browser must not be able to read the user's own password or MFA code from the page.
    let holds_credentials = matches!(head.uri.path(), "/me" | "/mfa");
    is_form_navigation(head)
        && !holds_credentials
        && form.has_input()
        && form.pairs().all(|(_, value)| !value.contains('\0'))
}

/// Reads the form of a request whose session could not be verified. Returns no fields if that fails.
pub(super) async fn salvage(service: &Service, head: &Parts, body: Body) -> Fields {
    if !is_form_navigation(head) {
        return Fields::default();
    }
    read_form(service, head, body, MAX_SALVAGED_BYTES).await.unwrap_or_default()
}

/// Like [`without_session`], but returns a user whose role session has ended to the session that they switched from.
pub(super) async fn unidentified(
    settings: &Settings,
    service: &Service,
    head: &Parts,
    form: &Fields,
    error: &ApiError,
) -> Response {
    let original = match is_signed_out(error) {
        true => home::role_switch::original_cookie(settings, service, head).await,
        false => None,
    };
    let Some(original) = original else { return without_session(head, form, error) };
    let response = if fetch::is_scripted(&head.headers) {
        // The script keeps the user's input, or reloads the page if there is none.
        return StatusCode::UNAUTHORIZED.into_response();
    } else if is_resendable(head, form) {
        let first = Some(("Switch to the role again", "/me".to_owned()));
        let page = Resend { title: "Role session ended", message: ROLE_ENDED, outcome: NOT_SAVED, first, form };
        render_page(StatusCode::UNAUTHORIZED, &page)
    } else {
        redirect_to("/me", "role-ended")
    };
    ORIGINAL_SESSION.write(SESSION.write(response, Some(&original)), None)
}

/// Returns the response for a request whose session is invalid, or could not be verified.
pub(super) fn without_session(head: &Parts, form: &Fields, error: &ApiError) -> Response {
    // Without a cookie, nothing suggests a revocation.
    let has_expired = error.code == ErrorCode::ExpiredToken || cookie(head).is_none();
    let response = match (is_signed_out(error), is_resendable(head, form)) {
        (true, true) => {
            let (title, message, reason) = match has_expired {
                true => ("Session expired", "Your session has expired.", "expired"),
                false => ("Session ended", "Your session was revoked or is no longer valid.", "revoked"),
            };
            let first = Some(("Sign in again as the same user", format!("/sign-in?reason={reason}")));
            render_page(StatusCode::UNAUTHORIZED, &Resend { title, message, outcome: NOT_SAVED, first, form })
        }
        (true, false) => redirect_to_sign_in(head, has_expired),
        (false, true) => resend(form, error, None),
        (false, false) => plain_page(error),
    };
    // A browser that appears signed out must not keep the session that the user switched from.
    let has_original = is_signed_out(error) && ORIGINAL_SESSION.read(head).is_some();
    if has_original { ORIGINAL_SESSION.write(response, None) } else { response }
}

/// Renders an error without the navigation, which needs a session.
pub(super) fn plain_page(error: &ApiError) -> Response {
    render_page(
        status_of(error),
        &PlainPage { title: "The console cannot handle the request", text: &error.message, reloads: false },
    )
}

fn redirect_to_sign_in(head: &Parts, has_expired: bool) -> Response {
    let is_post = head.method == Method::POST;
    let has_cookie = cookie(head).is_some();
    // Browsers omit the `SameSite=Strict` cookie on a cross-site navigation, but send it when this page reloads itself.
    if !is_post && !has_cookie && head.headers.get("sec-fetch-site").is_some_and(|site| site == "cross-site") {
        return render_page(
            StatusCode::OK,
            &PlainPage { title: "One moment", text: "Checking your session.", reloads: true },
        );
    }
    let target = head.uri.path_and_query().map_or("/", PathAndQuery::as_str);
    let reason = match (is_post, has_expired) {
        (true, true) => Some("unsaved"),
        (true, false) => Some("revoked-unsaved"),
        (false, true) => has_cookie.then_some("expired"),
        (false, false) => Some("revoked"),
    };
    let next = Some(target).filter(|target| !["/", "/sign-out"].contains(target));
    let fields = query(reason.map(|reason| ("reason", reason)).into_iter().chain(next.map(|next| ("next", next))));
    Redirect::to(format!("/sign-in?{fields}").trim_end_matches('?')).into_response()
}

fn resend(form: &Fields, error: &ApiError, first: Option<(&str, String)>) -> Response {
    let status = status_of(error);
    let (title, outcome) = match status.is_server_error() {
        true => ("Change not confirmed", UNCONFIRMED),
        false => ("Change failed", ""),
    };
    render_page(status, &Resend { title, message: &error.message, outcome, first, form })
}

/// Returns the response for a signed-in user whose page failed with `error`.
pub(super) fn error_page(visit: &Visit<'_>, error: &ApiError) -> Response {
    // After a failed submission, its error matters more than that of the page.
    let cause = visit.failure.as_ref().unwrap_or(error);
    let status = status_of(cause);
    let needs_mfa = status == StatusCode::FORBIDDEN && visit.offers_mfa();
    if is_resendable(visit.head, &visit.form) {
        return resend(&visit.form, cause, needs_mfa.then(|| ("Verify with MFA", visit.mfa_url())));
    }
    if needs_mfa && !fetch::is_scripted(&visit.head.headers) {
        return home::mfa::prompt(visit, status, &visit.url());
    }
    let title = match status {
        StatusCode::FORBIDDEN => "Access denied",
        StatusCode::NOT_FOUND => "Not found",
        StatusCode::SERVICE_UNAVAILABLE => "Cluster unavailable",
        _ => "Cannot display this page",
    };
    let is_secret = visit.page() == "secret" && matches!(status, StatusCode::FORBIDDEN | StatusCode::NOT_FOUND);
    let mut exits = exits(visit, status);
    // The user may have entered a folder without its slash.
    if is_secret && SecretName::parse(visit.name()).is_ok() && visit.can_open("secrets") {
        exits.insert(0, ("Search by this prefix", visit.prefix_url(visit.name())));
    }
    let message = with_grant_hint(&cause.message, &cause.message, Need::DeniedAction);
    render_page(status, &ErrorPage { visit, title, message: &message, exits, is_secret })
}

/// Appends to `text` the grant that would lift `denial`, if there is one.
pub(super) fn with_grant_hint(text: &str, denial: &str, need: Need) -> String {
    hint::for_message(denial, need).map_or_else(|| text.to_owned(), |hint| format!("{text}\nHint: {hint}"))
}

/// Returns the pages to continue with.
fn exits(visit: &Visit<'_>, status: StatusCode) -> Vec<(&'static str, String)> {
    let mut exits = Vec::new();
    // The cluster page works without a quorum.
    if status.is_server_error() && visit.page() != "cluster" && visit.can_open("cluster") {
        exits.push(("Check the cluster", visit.section_url("cluster")));
    }
    exits.push(match visit.page() {
        "secrets" => ("Open a secret by name", visit.section_url("home")),
        _ => ("Back to secrets", visit.start_url()),
    });
    exits
}
