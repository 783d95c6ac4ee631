//! The sign-in page. Accepts a password, an access key or a link from `conclave console`.

use askama::Template;
use axum::body::Body;
use axum::response::{IntoResponse, Redirect, Response};
use http::request::Parts;
use http::{Method, StatusCode};
use service::{Service, SignIn, UseCases};
use types::{ApiError, ErrorCode, Plaintext};

use crate::Settings;
use crate::form::Fields;
use crate::layout::{render_page, status_of};
use crate::request::{caller, cookie, read_form, with_cookie};

/// Maximum form size for an unauthenticated client.
const MAX_FORM_BYTES: usize = 16 << 10;

#[derive(Template)]
#[template(path = "sign_in.html")]
struct Page<'a> {
    query: &'a Fields,
    form: &'a Fields,
    failure: Option<&'a ApiError>,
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
}

pub(super) async fn handle(
    settings: &Settings,
    service: &Service,
    head: &Parts,
    body: Body,
) -> Result<Response, ApiError> {
    let query = Fields::parse(head.uri.query().unwrap_or_default().as_bytes()).ok_or(ErrorCode::RequestTooLarge)?;
    if head.method != Method::POST {
        let is_from_no_site = head.headers.get("sec-fetch-site").is_some_and(|site| site == "none");
        let is_opened_by_hand = is_from_no_site && cookie(head).is_none();
        return Ok(render_page(
            StatusCode::OK,
            &Page { query: &query, form: &Fields::default(), failure: None, is_opened_by_hand },
        ));
    }
    let form = read_form(service, head, body, MAX_FORM_BYTES).await?;
    let typed = |name| form.non_empty(name).unwrap_or_default();
    let trimmed = |name| Plaintext::copy_from(form.get(name).trim().as_bytes());
    let way = match form.get("do") {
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
    let region = service.regions().first().ok_or(ErrorCode::InternalService)?.clone();
    Ok(match service.sign_in(caller(head, region), way, settings.times).await {
        Ok(cookie) => with_cookie(Redirect::to(local_path(query.get("next"))).into_response(), Some(&cookie)),
        Err(error) => render_page(
            status_of(&error),
            &Page { query: &query, form: &form, failure: Some(&error), is_opened_by_hand: false },
        ),
    })
}

/// Returns `next` if it is a local path, or else `/`, to prevent open redirects.
fn local_path(next: &str) -> &str {
    let is_own = next.starts_with('/')
        && !next.starts_with("//")
        && next.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    if is_own { next } else { "/" }
}

#[cfg(test)]
mod tests {
    #[test]
    fn sign_in_never_redirects_off_site() {
        assert_eq!(super::local_path("/us-east-1/secret?name=a%2Fb"), "/us-east-1/secret?name=a%2Fb");
        for other in ["//evil.example", "/\\evil.example", "/\t/evil.example", "https://evil.example", ""] {
            assert_eq!(super::local_path(other), "/");
        }
    }
}
