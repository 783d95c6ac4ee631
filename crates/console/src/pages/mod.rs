//! Routes requests to pages.
//!
//! Each page has one handler that renders it and one that processes its forms. A successful form submission redirects,
//! so that reloading does not repeat it. A failed one renders the page again with the error.

mod home;
mod iam;
mod operations;
mod secret;
mod secrets;
mod setup;
mod sign_in;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Redirect, Response};
use http::request::Parts;
use http::{Method, StatusCode};
use service::{Service, UseCases};
use types::{ApiError, ErrorCode};

use crate::form::{Fields, query};
use crate::layout::{PlainPage, render_page, status_of};
use crate::request::{Visit, caller, cookie, is_signed_out, read_form, unknown_action, with_cookie};
use crate::{Console, Settings, assets};

/// Maximum form size. Large enough for a secret value and a policy, even if percent-encoding triples every byte.
const MAX_FORM_BYTES: usize = 512 << 10;
const SEALED: &str = "The node is sealed or still starting. Run `conclave operator seal-status` to see why, and `conclave operator \
     unseal` to unseal it.";

pub(crate) async fn handle(console: &Console, request: Request) -> Response {
    let (head, body) = request.into_parts();
    if let Some(asset) = assets::serve(head.uri.path()) {
        return asset;
    }
    let Some(service) = console.service.get() else {
        return render_page(
            StatusCode::SERVICE_UNAVAILABLE,
            &PlainPage { title: "Sealed", text: SEALED, reloads: false },
        );
    };
    let result = match head.uri.path() {
        path if path == "/sign-in" || path.starts_with("/sign-in/") => {
            sign_in::handle(&console.settings, service, &head, body).await
        }
        _ => handle_signed_in(&console.settings, service, &head, body).await,
    };
    result.unwrap_or_else(|error| match is_signed_out(&error) {
        true => redirect_to_sign_in(&head),
        false => render_page(
            status_of(&error),
            &PlainPage { title: "The console cannot handle the request", text: &error.message, reloads: false },
        ),
    })
}

fn redirect_to_sign_in(head: &Parts) -> Response {
    let is_get = head.method != Method::POST;
    // Browsers omit the `SameSite=Strict` cookie on a cross-site navigation, but send it when this page reloads itself.
    if is_get && cookie(head).is_none() && head.headers.get("sec-fetch-site").is_some_and(|site| site == "cross-site") {
        return render_page(
            StatusCode::OK,
            &PlainPage { title: "One moment", text: "Checking your session.", reloads: true },
        );
    }
    let next = head
        .uri
        .path_and_query()
        .map(http::uri::PathAndQuery::as_str)
        .filter(|next| !["/", "/sign-out"].contains(next));
    let url = next.map_or_else(|| "/sign-in".to_owned(), |next| format!("/sign-in?{}", query([("next", next)])));
    Redirect::to(&url).into_response()
}

async fn handle_signed_in(
    settings: &Settings,
    service: &Service,
    head: &Parts,
    body: Body,
) -> Result<Response, ApiError> {
    let query = Fields::parse(head.uri.query().unwrap_or_default().as_bytes()).ok_or(ErrorCode::RequestTooLarge)?;
    let path = head.uri.path().trim_start_matches('/');
    let (named, page) = path.split_once('/').map_or((None, path), |(region, page)| (Some(region), page));
    let regions = service.regions();
    let served = |name: &str| regions.iter().find(|region| region.as_str() == name);
    let region = served(named.unwrap_or(query.get("region"))).or(regions.first()).ok_or(ErrorCode::InternalService)?;
    let visitor = service.visitor(&caller(head, region.clone()), settings.times).await?;
    let form = if head.method == Method::POST {
        read_form(service, head, body, MAX_FORM_BYTES).await?
    } else {
        Fields::default()
    };
    let mut visit = Visit { settings, service, head, region: region.clone(), visitor, query, form, failure: None };

    let page =
        if named.is_none_or(|named| served(named).is_some()) { (named.is_some(), page) } else { (false, "unknown") };
    let result = match visit.is_post() {
        true => submit(&visit, page).await,
        false => show(&visit, page).await,
    };
    let result = match result {
        Err(error) if visit.is_post() && !is_signed_out(&error) => {
            visit.failure = Some(error);
            show(&visit, page).await
        }
        result => result,
    };
    let response =
        result.or_else(|error| if is_signed_out(&error) { Err(error) } else { Ok(error_page(&visit, &error)) })?;
    Ok(match &visit.visitor.renewed {
        Some(renewed) => with_cookie(response, Some(renewed)),
        None => response,
    })
}

fn error_page(visit: &Visit<'_>, error: &ApiError) -> Response {
    let title = match status_of(error) {
        StatusCode::FORBIDDEN => "Access denied",
        StatusCode::NOT_FOUND => "Not found",
        _ => "Cannot display this page",
    };
    visit.notice(status_of(error), title, &error.message, ("Back to secrets", "/"))
}

/// A route: whether the path starts with a region, and the page name.
type Route<'a> = (bool, &'a str);

/// Returns the result of the first section that handles the route.
macro_rules! first_section {
    ($handler:ident, $visit:expr, $route:expr) => {
        first_section!($handler, $visit, $route; home, iam, operations, secret, secrets, setup)
    };
    ($handler:ident, $visit:expr, $route:expr; $($section:ident),*) => {
        'found: {
            $(if let Some(result) = $section::$handler($visit, $route).await {
                break 'found Some(result);
            })*
            None
        }
    };
}

async fn show(visit: &Visit<'_>, route: Route<'_>) -> Result<Response, ApiError> {
    if matches!(route, (_, "") | (false, "sign-out")) {
        return Ok(Redirect::to(&visit.url_in(&visit.region, "secrets")).into_response());
    }
    first_section!(show, visit, route)
        .unwrap_or_else(|| Err(ApiError::new(ErrorCode::NotFound, "This page does not exist.")))
}

async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Result<Response, ApiError> {
    first_section!(submit, visit, route).unwrap_or_else(|| Err(unknown_action()))
}
