//! Routes requests to pages.
//!
//! Each page has one handler that renders it and one that processes its forms. A successful form submission redirects,
//! so that reloading does not repeat it. A failed one renders the page again with the error.

mod failure;
mod home;
mod iam;
mod operations;
mod secret;
mod secrets;
mod setup;
mod sign_in;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Redirect, Response};
use http::request::Parts;
use http::{Method, StatusCode};
use service::{Service, UseCases};
use types::{ApiError, ErrorCode};

use crate::cookies::{ORIGINAL_SESSION, SESSION};
use crate::form::Fields;
use crate::layout::{PlainPage, render_page};
use crate::request::{Visit, caller, is_signed_out, read_form, unknown_action};
use crate::shown::Shown;
use crate::{Console, Settings, assets, validation};

/// Maximum form size. Large enough for a secret value and a policy, even if percent-encoding triples every byte.
const MAX_FORM_BYTES: usize = 512 << 10;
const SEALED: &str = "The node is sealed or still starting. Run `conclave operator seal-status` to see why, and `conclave operator \
     unseal` to unseal it. Then reload this page. If you were submitting a form, reloading sends it again.";

const SIGN_OUT: &str = "/sign-out";

type PageFuture<'a> = Pin<Box<dyn Future<Output = Result<Response, ApiError>> + Send + 'a>>;
type Handler = for<'a> fn(&'a Visit<'a>) -> PageFuture<'a>;
/// A method, a path that may start with `/{region}`, and their handler.
type Route = (Method, &'static str, Handler);

/// The routes that need a session.
const SECTIONS: [&[Route]; 7] =
    [REDIRECTS, home::ROUTES, iam::ROUTES, operations::ROUTES, secret::ROUTES, secrets::ROUTES, setup::ROUTES];
const REDIRECTS: &[Route] =
    &[(Method::GET, "/", TO_START), (Method::GET, "/{region}/", TO_START), (Method::GET, SIGN_OUT, TO_START)];
const TO_START: Handler = |visit| Box::pin(async { Ok(Redirect::to(&visit.start_url()).into_response()) });

/// Returns the method and path of every route. In a path, `{region}` stands for a served region.
pub fn routes() -> Vec<(Method, String)> {
    let pages = SECTIONS.into_iter().flatten().map(|(method, path, _)| (method.clone(), *path));
    let pages = sign_in::routes().chain(pages).chain([(Method::POST, SIGN_OUT)]);
    let assets = assets::paths().map(|path| (Method::GET, path));
    assets.chain(pages.map(|(method, path)| (method, path.to_owned()))).collect()
}

pub(crate) async fn handle(console: &Arc<Console>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    if let Some(asset) = assets::serve(head.uri.path(), console.settings.manual) {
        return asset;
    }
    let Some(service) = console.service.get() else {
        return render_page(
            StatusCode::SERVICE_UNAVAILABLE,
            &PlainPage { title: "Sealed", text: SEALED, reloads: false },
        );
    };
    let Some(region) = service.regions().first().cloned() else {
        return failure::plain_page(&ErrorCode::InternalService.into());
    };
    let caller = caller(&head, region);
    let console = console.clone();
    let shared = service.clone();
    let page = Box::pin(async move { handle_page(&console.settings, &shared, &head, body).await });
    service.offload(&caller, page).await.unwrap_or_else(|error| failure::plain_page(&error))
}

async fn handle_page(settings: &Settings, service: &Service, head: &Parts, body: Body) -> Response {
    match head.uri.path() {
        path if path == "/sign-in" || path.starts_with("/sign-in/") => {
            match sign_in::handle(settings, service, head, body).await {
                // Whoever signs in must not be able to switch back to the session of the browser's previous user.
                Ok(response) if SESSION.is_written(&response) => ORIGINAL_SESSION.write(response, None),
                Ok(response) => response,
                Err(error) => failure::without_session(head, &Fields::default(), &error),
            }
        }
        SIGN_OUT if head.method == Method::POST => Box::pin(home::role_switch::sign_out(settings, service, head)).await,
        _ => handle_signed_in(settings, service, head, body).await,
    }
}

async fn handle_signed_in(settings: &Settings, service: &Service, head: &Parts, body: Body) -> Response {
    let mut visit = match identify(settings, service, head).await {
        Ok(visit) => visit,
        Err(error) => {
            let form = failure::salvage(service, head, body).await;
            return Box::pin(failure::unidentified(settings, service, head, &form, &error)).await;
        }
    };
    if head.method == Method::POST {
        match read_form(service, head, body, MAX_FORM_BYTES).await {
            Ok(form) => visit.form = form,
            Err(error) => return failure::error_page(&visit, &error),
        }
    }
    let response = match dispatch(&mut visit).await {
        Ok(response) => response,
        Err(error) if is_signed_out(&error) => {
            return Box::pin(failure::unidentified(settings, service, head, &visit.form, &error)).await;
        }
        Err(error) => failure::error_page(&visit, &validation::reword(error)),
    };
    home::role_switch::renew_cookies(&visit, response)
}

/// Splits a path into the region that it names, if any, and the page.
fn split_path(head: &Parts) -> (Option<&str>, &str) {
    let path = head.uri.path().trim_start_matches('/');
    path.split_once('/').map_or((None, path), |(region, page)| (Some(region), page))
}

/// Authenticates the session, and returns the request's context without its form.
async fn identify<'a>(settings: &'a Settings, service: &'a Service, head: &'a Parts) -> Result<Visit<'a>, ApiError> {
    let query = Fields::parse(head.uri.query().unwrap_or_default().as_bytes()).ok_or(ErrorCode::RequestTooLarge)?;
    let regions = service.regions();
    let named = split_path(head).0.unwrap_or(query.get("region"));
    let region = regions.iter().find(|region| region.as_str() == named).or(regions.first());
    let region = region.ok_or(ErrorCode::InternalService)?.clone();
    let visitor = service.visitor(&caller(head, region.clone()), settings.times).await?;
    let mut visit = Visit {
        settings,
        service,
        head,
        permissions: service.permissions(caller(head, region.clone()))?,
        region,
        visitor,
        original: None,
        lacks_mfa: AtomicBool::new(false),
        query,
        form: Fields::default(),
        shown: Shown::default(),
        failure: None,
    };
    visit.original = home::role_switch::original_session(&visit).await;
    Ok(visit)
}

/// Runs the page's handler. If a form fails, renders its page again with the error.
async fn dispatch(visit: &mut Visit<'_>) -> Result<Response, ApiError> {
    let path = match split_path(visit.head) {
        (None, page) => Some(format!("/{page}")),
        (Some(region), page) => (region == visit.region.as_str()).then(|| format!("/{{region}}/{page}")),
    };
    let [show, submit] = [Method::GET, Method::POST].map(|method| find_handler(&method, path.as_deref()?));
    if visit.is_post() && !visit.is_returning_to_form() {
        let result = match visit.check_shown().and_then(|()| submit.ok_or_else(unknown_action)) {
            Ok(submit) => submit(visit).await,
            Err(error) => Err(error),
        };
        match result {
            Err(error) if !is_signed_out(&error) => visit.failure = Some(validation::reword(error)),
            result => return result,
        }
    }
    let show = show.ok_or_else(|| ApiError::new(ErrorCode::NotFound, "This page does not exist."))?;
    visit.record_shown();
    show(visit).await
}

fn find_handler(method: &Method, path: &str) -> Option<Handler> {
    SECTIONS.into_iter().flatten().find(|route| route.0 == *method && route.1 == path).map(|route| route.2)
}
