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
use crate::Settings;
use crate::form::Fields;
use crate::layout::{render_page, status_of};
use crate::request::{caller, read_form};

/// Maximum form size for an unauthenticated client. A single sign-on grant takes up to 12 KiB of it.
const MAX_FORM_BYTES: usize = 16 << 10;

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
    match (head.uri.path(), &head.method) {
        ("/sign-in", &Method::POST) => credentials::submit(&attempt).await,
        ("/sign-in", _) => Ok(credentials::show(&attempt, None)),
        ("/sign-in/sso", &Method::GET) => sso::begin(&attempt).await,
        (path, &Method::GET) if path.starts_with(sso::CALLBACK_PATH) => sso::callback(&attempt).await,
        ("/sign-in/role", &Method::POST) => sso::choose_role(&attempt).await,
        // The role choice cannot be reloaded, because its grant is only in the form.
        ("/sign-in/role", _) => Ok(Redirect::to("/sign-in").into_response()),
        ("/sign-in/device", &Method::POST) => device::approve(&attempt).await,
        ("/sign-in/device", _) => Ok(device::show(&attempt)),
        _ => Ok(failed(&ApiError::new(ErrorCode::NotFound, "This page does not exist."), &Intent::default())),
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
