//! The pages under `/sign-in`, which need no session.

mod credentials;
mod device;
mod intent;
mod sso;

use askama::Template;
use axum::body::Body;
use axum::response::{IntoResponse, Redirect, Response};
use http::request::Parts;
use http::{Method, StatusCode};
use service::{Caller, Service, UseCases};
use types::{ApiError, ErrorCode};

use self::intent::Intent;
use super::PageFuture;
use crate::Settings;
use crate::form::Fields;
use crate::layout::{render_page, status_of};
use crate::request::{caller, read_form};

/// Maximum form size for an unauthenticated client. A single sign-on grant takes up to 12 KiB of it.
const MAX_FORM_BYTES: usize = 16 << 10;

type Handler = for<'a> fn(&'a Attempt<'a>) -> PageFuture<'a>;

/// A HEAD request must not begin or complete a single sign-on, so it has its own routes.
const ROUTES: &[(Method, &str, Handler)] = &[
    (Method::GET, "/sign-in", SHOW_FORM),
    (Method::HEAD, "/sign-in", SHOW_FORM),
    (Method::POST, "/sign-in", |attempt| Box::pin(credentials::submit(attempt))),
    (Method::GET, "/sign-in/sso", |attempt| Box::pin(sso::begin(attempt))),
    (Method::GET, sso::CALLBACK_PATH, |attempt| Box::pin(sso::callback(attempt))),
    (Method::GET, "/sign-in/role", START_AGAIN),
    (Method::HEAD, "/sign-in/role", START_AGAIN),
    (Method::POST, "/sign-in/role", |attempt| Box::pin(sso::choose_role(attempt))),
    (Method::GET, "/sign-in/device", SHOW_DEVICE),
    (Method::HEAD, "/sign-in/device", SHOW_DEVICE),
    (Method::POST, "/sign-in/device", |attempt| Box::pin(device::approve(attempt))),
];
const SHOW_FORM: Handler = |attempt| Box::pin(async { Ok(credentials::show(attempt, None)) });
const SHOW_DEVICE: Handler = |attempt| Box::pin(async { Ok(device::show(attempt)) });
/// The role choice cannot be reloaded, because its grant is only in the form.
const START_AGAIN: Handler = |_| Box::pin(async { Ok(Redirect::to("/sign-in").into_response()) });

pub(super) fn routes() -> impl Iterator<Item = (Method, &'static str)> {
    ROUTES.iter().map(|(method, path, _)| (method.clone(), *path))
}

/// A request from a browser that need not have a session.
struct Attempt<'a> {
    settings: &'a Settings,
    service: &'a Service,
    head: &'a Parts,
    query: Fields,
    /// Empty for a GET.
    form: Fields,
}

#[derive(Template)]
#[template(path = "sign_in_failed.html")]
struct FailedPage<'a> {
    error: &'a ApiError,
    advice: Option<&'static str>,
    retry_url: String,
}

pub(super) async fn handle(
    settings: &Settings,
    service: &Service,
    head: &Parts,
    body: Body,
) -> Result<Response, ApiError> {
    let query = Fields::parse(head.uri.query().unwrap_or_default().as_bytes()).ok_or(ErrorCode::RequestTooLarge)?;
    let is_post = head.method == Method::POST;
    let form = if is_post { read_form(service, head, body, MAX_FORM_BYTES).await? } else { Fields::default() };
    let attempt = Attempt { settings, service, head, query, form };
    // A callback's path can have a suffix that identifies the provider.
    let requested = if head.uri.path().starts_with(sso::CALLBACK_PATH) { sso::CALLBACK_PATH } else { head.uri.path() };
    match ROUTES.iter().find(|(method, path, _)| *method == head.method && *path == requested) {
        Some((_, _, handler)) => handler(&attempt).await,
        None => Ok(failed(&ApiError::new(ErrorCode::NotFound, "This page does not exist."), &Intent::default())),
    }
}

impl Attempt<'_> {
    fn caller(&self) -> Result<Caller, ApiError> {
        let region = self.service.regions().first().ok_or(ErrorCode::InternalService)?.clone();
        Ok(caller(self.head, region))
    }

    /// Returns whether the browser reports `site` as the relation between this page and the one that opened it.
    fn comes_from(&self, site: &str) -> bool {
        self.head.headers.get("sec-fetch-site").is_some_and(|value| value == site)
    }
}

/// Renders an error that ends a single sign-on attempt, with a link to start again.
fn failed(error: &ApiError, intent: &Intent) -> Response {
    render_page(status(Some(error)), &FailedPage { error, advice: advice(error), retry_url: intent.start_url() })
}

fn status(failure: Option<&ApiError>) -> StatusCode {
    failure.map_or(StatusCode::OK, status_of)
}

/// Returns the next step after an error that trying again does not fix.
const fn advice(error: &ApiError) -> Option<&'static str> {
    Some(match error.code {
        ErrorCode::IdentityProviderUnreachable => "You can still sign in with a password or an access key.",
        ErrorCode::InvalidIdentityToken | ErrorCode::ExpiredIdentityToken => {
            "If this happens again, send the message above to your administrator."
        }
        _ => return None,
    })
}
