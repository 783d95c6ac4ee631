//! The context of a signed-in user's request, and helpers for calling operations from pages.

use std::any::Any;
use std::net::IpAddr;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use api::console::ListSecretFieldsInput;
use api::{OPERATIONS, RequestInput};
use axum::body::Body;
use axum::response::{IntoResponse, Redirect, Response};
use http::Method;
use http::header::USER_AGENT;
use http::request::Parts;
use http_body_util::BodyExt;
use net::ConnectionInfo;
use service::{Caller, Credential, Permissions, Request, Service, UseCases, Visitor};
use types::{ApiError, ErrorCode, KeyId, Plaintext, Reason, Region};
use zeroize::Zeroizing;

use crate::form::{Fields, query};
use crate::permissions::Attempt;
use crate::response_tree::Doc;
use crate::shown::Shown;
use crate::{Settings, cookies, multipart, validation};

/// Timeout for reading a form body.
const FORM_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_USER_AGENT_CHARS: usize = 256;

pub(crate) struct Visit<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) service: &'a Service,
    pub(crate) head: &'a Parts,
    pub(crate) region: Region,
    pub(crate) visitor: Visitor,
    /// The user's own session, if the user has switched to a role.
    pub(crate) original: Option<Visitor>,
    pub(crate) permissions: Permissions,
    /// Set when something is withheld or denied that an MFA code would allow.
    pub(crate) lacks_mfa: AtomicBool,
    pub(crate) query: Fields,
    /// Empty for a GET.
    pub(crate) form: Fields,
    pub(crate) shown: Shown,
    /// The error from a failed form submission. The page is rendered again with this error and the user's input.
    pub(crate) failure: Option<ApiError>,
}

/// Calls an operation: `call!(visit, DescribeSecretInput { secret_id: name })`.
macro_rules! call {
    ($visit:expr, $($input:tt)+) => {
        $visit.call($crate::request::input!($($input)+)).await
    };
}

/// Calls an operation for one section of a page. An error is shown in that section instead of failing the page.
macro_rules! call_optional {
    ($visit:expr, $($input:tt)+) => {
        $crate::request::inline_error($crate::request::call!($visit, $($input)+))
    };
}

/// Builds an operation input from the given fields, with defaults for the rest.
macro_rules! input {
    ($($input:ident)::+ { $($member:ident: $value:expr),* $(,)? }) => {{
        #[allow(clippy::needless_update, reason = "some inputs have no other fields")]
        let input = $($input)::+ { $($member: $crate::request::IntoField::into_field($value),)* ..Default::default() };
        input
    }};
}

pub(crate) use {call, call_optional, input};

/// Converts a value into an optional input field.
pub(crate) trait IntoField<T> {
    fn into_field(self) -> Option<T>;
}

impl<T> IntoField<T> for T {
    fn into_field(self) -> Option<T> {
        Some(self)
    }
}

impl<T> IntoField<T> for Option<T> {
    fn into_field(self) -> Self {
        self
    }
}

impl IntoField<String> for &str {
    fn into_field(self) -> Option<String> {
        Some(self.to_owned())
    }
}

impl Visit<'_> {
    pub(crate) async fn call<I: RequestInput>(&self, input: I) -> Result<Doc, ApiError> {
        self.call_if(input, |_| Ok(())).await
    }

    /// Like [`Self::call`], for a write on which `set_precondition` sets a condition.
    pub(crate) async fn call_if<I: RequestInput>(
        &self,
        input: I,
        set_precondition: impl FnOnce(&mut Request) -> Result<(), ApiError>,
    ) -> Result<Doc, ApiError> {
        let mut request = request_for(input)?;
        set_precondition(&mut request)?;
        Box::pin(self.send(request, I::OPERATION)).await
    }

    async fn send(&self, mut request: Request, operation: usize) -> Result<Doc, ApiError> {
        let attempt = Attempt::of(&OPERATIONS[operation], &mut request);
        let response = self.service.call(&self.caller(), request).await;
        if response.as_ref().is_err_and(|error| error.code == ErrorCode::AccessDenied) {
            attempt.denied(self);
        }
        Ok(Doc::from_output(response.map_err(validation::reword)?.output.as_ref()))
    }

    /// Lists the key names of a secret's value. This is audited, but does not count as a read.
    pub(crate) async fn secret_fields(&self, secret: &str, version: Option<String>) -> Result<Doc, ApiError> {
        let missing = match version {
            Some(_) => "The secret has no value with this version ID.",
            None => "The secret has no value yet.",
        };
        let input =
            ListSecretFieldsInput { secret_id: Some(secret.to_owned()), version_id: version, version_stage: None };
        self.call(input).await.map_err(|error| match Reason::from_released_message(&error.message) {
            Some(Reason::VersionNotFound) => ApiError::new(error.code, missing),
            _ => error,
        })
    }

    pub(crate) fn caller(&self) -> Caller {
        Caller { condition: self.shown.condition.clone(), ..caller(self.head, self.region.clone()) }
    }

    /// Returns the path and query of this page, without its flash message and pagination token.
    pub(crate) fn url(&self) -> String {
        format!("{}{}", self.head.uri.path(), self.query.with("done", "").trim_end_matches('?'))
    }

    pub(crate) fn is_post(&self) -> bool {
        self.head.method == Method::POST
    }

    /// Returns the action of the submit button that was clicked.
    pub(crate) fn action(&self) -> &str {
        self.form.get("do")
    }

    /// Returns the `name` query parameter, which identifies the page's resource. The import form chooses its own.
    pub(crate) fn name(&self) -> &str {
        if self.is_post() && self.page() == "import" { self.form.get("name").trim() } else { self.query.get("name") }
    }

    /// Redirects to the same page with a flash message.
    pub(crate) fn redirect_back(&self, done: &str) -> Response {
        Redirect::to(&format!("{}{}", self.head.uri.path(), self.query.with("done", done))).into_response()
    }

    /// Returns the URL of a secret's page.
    pub(crate) fn secret_url(&self, name: &str) -> String {
        format!("/{}/secret?{}", self.region, query([("name", name)]))
    }
}

pub(crate) fn request_for<I: RequestInput>(input: I) -> Result<Request, ApiError> {
    let mut request = Request::new(&OPERATIONS[I::OPERATION]);
    *(request.input() as &mut dyn Any).downcast_mut().ok_or(ErrorCode::InternalService)? = input;
    Ok(request)
}

/// Redirects to `url` with a flash message.
pub(crate) fn redirect_to(url: &str, done: &str) -> Response {
    Redirect::to(&format!("{url}{}done={done}", if url.contains('?') { '&' } else { '?' })).into_response()
}

/// Returns a form validation error with the console's own message.
pub(crate) fn form_error(message: impl Into<std::borrow::Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, message)
}

/// Returns the error for a multi-step action that failed partway. The message is prefixed with the steps that
/// succeeded.
pub(crate) fn partial_failure(done: &str, error: &ApiError) -> ApiError {
    ApiError::new(error.code, format!("{done}: {}", error.message))
}

pub(crate) fn unknown_action() -> ApiError {
    form_error("This page does not support the requested action.")
}

pub(crate) const fn is_signed_out(error: &ApiError) -> bool {
    matches!(
        error.code,
        ErrorCode::UnrecognizedClient | ErrorCode::ExpiredToken | ErrorCode::MissingAuthenticationToken
    )
}

/// Turns an error into a message for one section of a page. Errors from a missing or expired session are propagated.
pub(crate) fn inline_error(response: Result<Doc, ApiError>) -> Result<Doc, ApiError> {
    response
        .or_else(|error| if is_signed_out(&error) { Err(error) } else { Ok(Doc::Failed(error.message.into_owned())) })
}

/// Generates an idempotency token, which makes a repeated click harmless.
pub(crate) fn new_token() -> String {
    KeyId(service::new_request_id()).to_string()
}

/// Returns the caller of a request, with the session cookie as its credential.
pub(crate) fn caller(head: &Parts, region: Region) -> Caller {
    let connection = head.extensions.get::<ConnectionInfo>();
    let user_agent = head.headers.get(USER_AGENT).and_then(|value| value.to_str().ok());
    Caller {
        credential: cookie(head).map_or(Credential::Nothing, Credential::Console),
        region,
        consistency: None,
        request_id: new_token(),
        peer: peer(head),
        user_agent: user_agent.map(|text| text.chars().take(MAX_USER_AGENT_CHARS).collect()),
        tls: connection.and_then(|connection| connection.tls),
        host: None,
        arrived: Instant::now(),
        response_timeout: None,
        condition: None,
    }
}

fn peer(head: &Parts) -> Option<IpAddr> {
    head.extensions.get::<ConnectionInfo>().map(|connection| connection.peer_addr.ip())
}

pub(crate) fn cookie(head: &Parts) -> Option<Plaintext> {
    cookies::SESSION.read(head)
}

/// Sets or clears the session cookie, unless the response already does.
pub(crate) fn with_cookie(response: Response, cookie: Option<&Plaintext>) -> Response {
    cookies::SESSION.write(response, cookie)
}

/// Reads a form of at most `limit` bytes, charging the node's request memory budget as the data arrives.
pub(crate) async fn read_form(
    service: &Service,
    head: &Parts,
    mut body: Body,
    limit: usize,
) -> Result<Fields, ApiError> {
    let held = service.intake().begin(peer(head), 0)?;
    let too_large = || ApiError::new(ErrorCode::RequestTooLarge, "The form is too large or its upload timed out.");
    let read = async {
        let mut parts = Vec::new();
        let mut length = 0;
        while let Some(frame) = body.frame().await {
            let part = frame.map_err(|_| too_large())?.into_data().unwrap_or_default();
            length += part.len();
            if length > limit {
                return Err(too_large());
            }
            held.grow(part.len())?;
            parts.push(part);
        }
        Ok(Zeroizing::new(parts.concat()))
    };
    let clock = ConnectionInfo::clock_of(&head.extensions);
    let bytes = clock.timeout(FORM_TIMEOUT, read).await.map_err(|_| too_large())??;
    Fields::parse(&multipart::to_url_encoded(&head.headers, bytes)?).ok_or_else(too_large)
}
