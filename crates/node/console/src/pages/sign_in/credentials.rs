//! The sign-in page. Accepts a password, an access key or a link from `conclave console`, and links to single sign-on.

use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use service::SignIn;
use types::{ApiError, ErrorCode, Plaintext};

use super::intent::{Intent, ProviderLink};
use super::{Attempt, status};
use crate::form::Fields;
use crate::layout::render_page;
use crate::request::{cookie, form_error, with_cookie};
use crate::validation::PASSWORDS_DIFFER;

#[derive(Template)]
#[template(path = "sign_in.html")]
struct Page<'a> {
    query: &'a Fields,
    form: &'a Fields,
    failure: Option<&'a ApiError>,
    intent: Intent,
    providers: Vec<ProviderLink>,
    has_quorum: bool,
    /// Whether a sign-in link is submitted automatically. A link that comes from another site or would replace an
    /// existing session requires a click, because an attacker could use it to plant their own session in this browser
    /// (login CSRF).
    is_opened_by_hand: bool,
}

impl Page<'_> {
    fn wants_new_password(&self) -> bool {
        self.form.has("new_password")
            || self.failure.is_some_and(|error| error.code == ErrorCode::PasswordPolicyViolation)
    }

    /// Explains why the user was sent here.
    fn reason(&self) -> Option<&'static str> {
        match self.query.get("reason") {
            "expired" => Some("Your session expired."),
            "unsaved" => Some("Your session expired. Nothing was saved."),
            "revoked" => Some("Your session was revoked or is no longer valid."),
            "revoked-unsaved" => Some("Your session was revoked or is no longer valid. Nothing was saved."),
            "changed" => Some("Your credentials were changed, which ended your session. Sign in again."),
            _ => None,
        }
    }

    fn is_unavailable(&self) -> bool {
        self.failure.is_some_and(|error| error.code == ErrorCode::ServiceUnavailable)
    }

    fn account(&self) -> &str {
        if self.form.has("do") { self.form.get("account") } else { &self.intent.account }
    }
}

pub(super) fn show(attempt: &Attempt<'_>, failure: Option<&ApiError>) -> Response {
    let intent = Intent::from_fields(&attempt.query);
    let page = Page {
        query: &attempt.query,
        form: &attempt.form,
        failure,
        providers: intent.provider_links(attempt.service),
        intent,
        has_quorum: attempt.service.ready(),
        is_opened_by_hand: attempt.comes_from("none") && cookie(attempt.head).is_none(),
    };
    render_page(status(failure), &page)
}

pub(super) async fn submit(attempt: &Attempt<'_>) -> Result<Response, ApiError> {
    let form = &attempt.form;
    if form.get("new_password") != form.get("again") {
        return Ok(show(attempt, Some(&form_error(PASSWORDS_DIFFER))));
    }
    let typed = |name| form.non_empty(name).unwrap_or_default();
    let trimmed = |name| Plaintext::copy_from(form.get(name).trim().as_bytes());
    let method = match form.get("do") {
        "link" => SignIn::Link(trimmed("token")),
        "key" => SignIn::AccessKey {
            id: typed("id"),
            secret: trimmed("secret"),
            token: trimmed("token"),
            code: trimmed("code"),
        },
        _ => SignIn::Password {
            account: typed("account"),
            user: typed("user"),
            password: form.secret("password"),
            code: trimmed("code"),
            new_password: form.secret("new_password"),
        },
    };
    let caller = attempt.caller()?;
    Ok(match attempt.service.sign_in(caller, method, attempt.settings.times).await {
        Ok(cookie) => {
            with_cookie(Redirect::to(Intent::from_fields(&attempt.query).next()).into_response(), Some(&cookie))
        }
        Err(error) => show(attempt, Some(&error)),
    })
}
