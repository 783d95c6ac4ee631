//! Single sign-on in the browser: the redirect to the identity provider, its callback, and the choice of a role.
//!
//! The node keeps no state between these requests. The pending sign-in is an encrypted cookie, and the authenticated
//! person is an encrypted single-use grant in a form, so any node can handle any step.

use std::time::Duration;

use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use http::header::{HOST, SET_COOKIE};
use http::uri::Authority;
use http::{HeaderValue, StatusCode};
use service::{Service, SsoCallback, SsoGrant, SsoRequest};
use types::{ApiError, ErrorCode, Plaintext};

use super::intent::Intent;
use super::{Attempt, device, failed, status};
use crate::cookies::cookie_value;
use crate::layout::render_page;
use crate::request::with_cookie;

/// The start of every redirect URI's path. The rest identifies the provider.
pub(super) const CALLBACK_PATH: &str = "/sign-in/callback";
/// Holds the encrypted state, nonce and PKCE verifier.
const TICKET_COOKIE: &str = "__Host-conclave-sso";
/// Holds the intent again, because a rejected callback does not return it. Used only for the link to try again.
const RETRY_COOKIE: &str = "__Host-conclave-sso-retry";

#[derive(Template)]
#[template(path = "sign_in_role.html")]
struct RolePage<'a> {
    grant: &'a SsoGrant,
    token: &'a str,
    chosen: &'a str,
    failure: Option<&'a ApiError>,
}

#[derive(Template)]
#[template(path = "sign_in_continue.html")]
struct ContinuePage<'a> {
    name: &'a str,
    next: &'a str,
}

/// Redirects to the identity provider.
pub(super) async fn begin(attempt: &Attempt<'_>) -> Result<Response, ApiError> {
    let intent = Intent::from_fields(&attempt.query);
    // Any account can register a provider. Without a click on our own page, which names the provider, another site
    // could sign this browser in to an attacker's account (login CSRF).
    if !attempt.comes_from("same-origin") {
        return Ok(Redirect::to(&intent.start_url()).into_response());
    }
    let request = SsoRequest {
        provider: attempt.query.get("provider").to_owned(),
        callback_url: callback_url(attempt).ok_or(ErrorCode::InternalService)?,
        context: intent.encode(),
    };
    let caller = attempt.caller()?;
    let redirect = match attempt.service.begin_sso(&caller, request).await {
        Ok(redirect) => redirect,
        Err(error) => return Ok(failed(&error, &intent)),
    };
    let mut response = Redirect::to(&redirect.url).into_response();
    set_lax_cookie(&mut response, TICKET_COOKIE, redirect.ticket.expose_secret(), redirect.lifetime);
    set_lax_cookie(&mut response, RETRY_COOKIE, intent.encode().as_bytes(), redirect.lifetime);
    Ok(response)
}

/// Handles the identity provider's response.
pub(super) async fn callback(attempt: &Attempt<'_>) -> Result<Response, ApiError> {
    let query = &attempt.query;
    let callback = SsoCallback {
        ticket: Plaintext::copy_from(cookie_value(&attempt.head.headers, TICKET_COOKIE)),
        path: attempt.head.uri.path().strip_prefix(CALLBACK_PATH).unwrap_or_default().to_owned(),
        state: query.get("state").to_owned(),
        code: query.secret("code"),
        issuer: query.get("iss").to_owned(),
        error: query.get("error").to_owned(),
        error_description: query.get("error_description").to_owned(),
    };
    let caller = attempt.caller()?;
    let grant = match attempt.service.complete_sso(&caller, callback).await {
        Ok(grant) => grant,
        // The ticket stays, because it may belong to a sign-in in another tab.
        Err(error) => return Ok(rejected(attempt, &error)),
    };
    let intent = Intent::decode(grant.context.as_bytes());
    let mut response = match grant.roles.as_slice() {
        _ if intent.is_device => device::approval_page(attempt, &grant, None),
        [role] => {
            match attempt.service.sign_in_with_sso(&caller, &grant.token, &role.arn, attempt.settings.times).await {
                // Browsers omit the `SameSite=Strict` session cookie from redirects that began at the provider, so a page
                // of our own has to navigate on.
                Ok(cookie) => with_cookie(
                    render_page(StatusCode::OK, &ContinuePage { name: &grant.name, next: intent.next() }),
                    Some(&cookie),
                ),
                Err(error) => failed(&error, &intent),
            }
        }
        _ => role_page(attempt, &grant, None),
    };
    set_lax_cookie(&mut response, TICKET_COOKIE, b"", Duration::ZERO);
    Ok(response)
}

/// Starts a console session in the chosen role.
pub(super) async fn choose_role(attempt: &Attempt<'_>) -> Result<Response, ApiError> {
    let service = attempt.service;
    let token = attempt.form.secret("grant");
    let caller = attempt.caller()?;
    let intent = intent_of(service, &token);
    let result = service.sign_in_with_sso(&caller, &token, attempt.form.get("role"), attempt.settings.times).await;
    Ok(match result {
        Ok(cookie) => with_cookie(Redirect::to(intent.next()).into_response(), Some(&cookie)),
        Err(error) => retry_or_reject(attempt, &token, &error, role_page),
    })
}

/// Returns the intent of an unspent grant. An invalid grant is no error here, because the service audits it only on an
/// attempt to spend it.
pub(super) fn intent_of(service: &Service, token: &Plaintext) -> Intent {
    service.sso_grant(token).map(|grant| Intent::decode(grant.context.as_bytes())).unwrap_or_default()
}

/// Renders `form` again with an error, unless the failed attempt has left the grant unusable.
pub(super) fn retry_or_reject(
    attempt: &Attempt<'_>,
    token: &Plaintext,
    error: &ApiError,
    form: fn(&Attempt<'_>, &SsoGrant, Option<&ApiError>) -> Response,
) -> Response {
    match attempt.service.sso_grant(token) {
        Ok(grant) if error.code != ErrorCode::UnrecognizedClient => form(attempt, &grant, Some(error)),
        _ => rejected(attempt, error),
    }
}

/// Renders an error for a sign-in whose ticket or grant cannot be used.
fn rejected(attempt: &Attempt<'_>, error: &ApiError) -> Response {
    failed(error, &Intent::decode(cookie_value(&attempt.head.headers, RETRY_COOKIE)))
}

/// Returns a grant's token, which is base64url, for a hidden form field.
pub(super) fn token_text(grant: &SsoGrant) -> &str {
    str::from_utf8(grant.token.expose_secret()).unwrap_or_default()
}

fn role_page(attempt: &Attempt<'_>, grant: &SsoGrant, failure: Option<&ApiError>) -> Response {
    let page = RolePage { grant, token: token_text(grant), chosen: attempt.form.get("role"), failure };
    render_page(status(failure), &page)
}

/// Returns the callback's URL on the host that the browser used, which has passed the host check.
fn callback_url(attempt: &Attempt<'_>) -> Option<String> {
    let head = attempt.head;
    let authority = head.uri.authority().map(Authority::as_str).or_else(|| head.headers.get(HOST)?.to_str().ok())?;
    let scheme = if attempt.settings.is_https { "https" } else { "http" };
    Some(format!("{scheme}://{authority}{CALLBACK_PATH}"))
}

/// Sets a cookie that browsers also send with the provider's redirect, unlike the session cookie.
fn set_lax_cookie(response: &mut Response, name: &str, value: &[u8], lifetime: Duration) {
    let attributes = format!("; Path=/; Secure; HttpOnly; SameSite=Lax; Max-Age={}", lifetime.as_secs());
    if let Ok(mut header) = HeaderValue::from_bytes(&[name.as_bytes(), b"=", value, attributes.as_bytes()].concat()) {
        header.set_sensitive(true);
        response.headers_mut().append(SET_COOKIE, header);
    }
}
