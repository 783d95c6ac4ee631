//! Invokes unmodified AWS Lambda rotation functions.
//!
//! A function runs in its own container under Lambda's runtime interface emulator, or on a server that implements
//! Lambda's API. Unlike Lambda, the emulator also responds with 200 when a function fails or times out.
//!
//! **Empty responses.** In some languages (.NET), a function that succeeds without a return value produces an empty
//! body. Before version 1.15, the emulator responds the same way when the function's process has exited. Mistaking that
//! for a successful testSecret would activate a password that no server knows. An empty response from an emulator
//! therefore counts as success only after a probe shows that the emulator is newer
//! ([`Function::ensure_exits_are_reported`]).

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Request, Response, StatusCode};
use net::FetchError;
use rotation::{Failure, Invocation, RotationFuture, Rotator, Step, Store};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::diagnosis::Cause;
use crate::endpoint::Endpoint;

/// The emulator's invocation path.
const EMULATOR_PATH: &str = "/2015-03-31/functions/function/invocations";
/// Maximum response size. Functions return `null`, or a short error with a stack trace.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// Since version 1.19, the emulator rejects a request without invoking the function if this header is not valid base64.
const CLIENT_CONTEXT: &str = "X-Amz-Client-Context";
/// The prefix of the timeout message of both the emulator and Lambda.
const TIMED_OUT: &str = "Task timed out after";
/// Maximum length of an error type name.
const TYPE_CHARS: usize = 64;

/// Functions and gRPC services have only the four steps of a rotation.
pub(crate) const CANNOT_RETIRE: &str = "cannot retire the previous credential: a Lambda function or gRPC rotator has no \
     step for that; revoke the credential in the target system";

/// A rotator that invokes a Lambda function.
#[derive(Debug)]
pub(crate) struct Function(pub(crate) Endpoint);

impl Function {
    async fn call(&self, event: &Value) -> Result<(), Failure> {
        let response = self.send(event, None).await?;
        check_response(&response)?;
        if response.is_empty() && self.path().ends_with(EMULATOR_PATH) {
            self.ensure_exits_are_reported(event).await
        } else {
            Ok(())
        }
    }

    /// Verifies that the emulator is new enough to report that a function's process has exited.
    ///
    /// A new emulator rejects the probe. An old one repeats the step, which the function must tolerate.
    async fn ensure_exits_are_reported(&self, event: &Value) -> Result<(), Failure> {
        let response = self.send(event, Some((CLIENT_CONTEXT, "?"))).await?;
        if response.status == StatusCode::INTERNAL_SERVER_ERROR {
            return Ok(());
        }
        Err(Failure::new(
            "the function returned an empty response, and its emulator is too old to tell that from a crash; make the \
             function return a value, or update the runtime interface emulator to 1.19 or later",
        ))
    }

    async fn send(&self, event: &Value, header: Option<(&str, &str)>) -> Result<InvokeResponse, Failure> {
        let request = self.request(event, header)?;
        let url = &self.0.url;
        // Use one connection per call. Calls are rare, and a step can take minutes.
        let response = async { self.0.http_client().await?.read(request, MAX_RESPONSE_BYTES).await };
        let (head, body) = response.await.map(Response::into_parts).map_err(|error| match error {
            FetchError::Body => Failure::new(
                "the function's response is truncated or larger than 1 MiB; make the function return a small value",
            ),
            error => Cause::of(&error).for_endpoint(url),
        })?;
        Ok(InvokeResponse { status: head.status, headers: head.headers, body })
    }

    fn path(&self) -> &str {
        if self.0.url.path() == "/" { EMULATOR_PATH } else { self.0.url.path() }
    }

    fn request(&self, event: &Value, header: Option<(&str, &str)>) -> Result<Request<Bytes>, Failure> {
        let host = self.0.url.authority().map_or("", |authority| authority.as_str());
        let request = Request::post(format!("{}://{host}{}", self.0.url.scheme_str().unwrap_or_default(), self.path()))
            .header(CONTENT_TYPE, "application/json")
            .header("X-Amz-Invocation-Type", "RequestResponse");
        let request = header.into_iter().fold(request, |request, (name, value)| request.header(name, value));
        request.body(Bytes::from(event.to_string())).map_err(Failure::internal)
    }
}

struct InvokeResponse {
    status: StatusCode,
    headers: HeaderMap,
    body: Bytes,
}

impl InvokeResponse {
    fn is_empty(&self) -> bool {
        self.body.trim_ascii().is_empty()
    }
}

impl Rotator for Function {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, _: &'a dyn Store) -> RotationFuture<'a, ()> {
        if invocation.step == Step::RetireSecret {
            return Box::pin(async { Err(Failure::new(CANNOT_RETIRE)) });
        }
        let event = json!({
            "Step": invocation.step.name(),
            "SecretId": invocation.secret.as_str(),
            "ClientRequestToken": invocation.token.as_str(),
            "RotationToken": rotation_token(invocation),
        });
        Box::pin(async move { self.call(&event).await })
    }
}

/// Returns a token that identifies the rotation across all its steps, in a format that a function can pass back through
/// AWS's SDKs. The token is not a credential: a function that stores a value authenticates as itself.
pub(crate) fn rotation_token(invocation: &Invocation) -> String {
    let hash = Sha256::new().chain_update(invocation.secret.as_str()).chain_update([0]);
    hex::encode(hash.chain_update(invocation.token.as_str()).finalize())
}

/// Interprets a response as success or as an error.
///
/// The failure's message has only the error type. A function's own message may reveal what it tried, and callers who can
/// see a rotation failure may not be allowed to read the secret.
fn check_response(response: &InvokeResponse) -> Result<(), Failure> {
    let text = String::from_utf8_lossy(&response.body);
    let reported = serde_json::from_str::<Value>(&text).ok();
    let error = reported.as_ref().and_then(|reported| reported.get("errorMessage"));
    let own_message = error.and_then(Value::as_str).unwrap_or_default();
    if text.starts_with(TIMED_OUT) || own_message.contains(TIMED_OUT) {
        let message = "the function timed out; see its log for the cause, or raise the function's own timeout";
        return Err(Failure::new(message).with_rotator_message(own_message));
    }
    if error.is_some() || response.headers.contains_key("X-Amz-Function-Error") {
        let kind = reported
            .as_ref()
            .and_then(|reported| reported.get("errorType")?.as_str())
            .filter(|kind| is_error_type(kind));
        let kind = kind.map(|kind| format!(" with {kind}")).unwrap_or_default();
        let message = format!("the function failed{kind}; see its log for the cause");
        return Err(Failure::new(message).with_rotator_message(own_message));
    }
    if !response.status.is_success() {
        return Err(Failure::new(format_args!(
            "the function's server rejected the invocation (HTTP {}); check the rotator's --lambda-url and the \
             server's log",
            response.status
        )));
    }
    if reported.is_none() && !response.is_empty() {
        return Err(Failure::new(
            "the function's response is not JSON; check the rotator's --lambda-url and the function's log",
        ));
    }
    Ok(())
}

/// Returns whether `text` looks like an error type name, rather than data that the function has read.
fn is_error_type(text: &str) -> bool {
    let is_of_runtime = ["Runtime.", "Function.", "Sandbox."].iter().any(|start| text.starts_with(start));
    let is_error = ["Error", "Exception"].iter().any(|end| text.ends_with(end));
    text.len() <= TYPE_CHARS
        && (is_of_runtime || is_error)
        && text.chars().all(|c| c.is_ascii_alphabetic() || matches!(c, '_' | '.' | ':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response_with(status: StatusCode, body: &str) -> InvokeResponse {
        InvokeResponse { status, headers: HeaderMap::new(), body: Bytes::copy_from_slice(body.as_bytes()) }
    }

    fn of(body: &str) -> Result<(), String> {
        check_response(&response_with(StatusCode::OK, body)).map_err(|failure| failure.message)
    }

    #[test]
    fn non_error_response_is_success() {
        for valid in ["", " \n", "null", "{}", "\"done\"", "{\"statusCode\": 200}", " null\n"] {
            assert_eq!(of(valid), Ok(()), "{valid}");
        }
        for (bad, expected) in [
            ("Task timed out after 3.00 seconds", "timed out"),
            ("{\"errorMessage\": \"2026 id Task timed out after 3.00 seconds\"}", "timed out"),
            ("{\"errorMessage\": \"hunter2\", \"errorType\": \"ValueError\"}", "failed with ValueError"),
            ("{\"errorMessage\": \"hunter2\", \"errorType\": \"is hunter2\"}", "failed;"),
            ("{\"errorMessage\": \"hunter2\", \"errorType\": \"hunter\"}", "failed;"),
            ("{\"errorMessage\": null}", "failed;"),
            ("<html>hunter2", "not JSON"),
        ] {
            let failure = of(bad).unwrap_err();
            assert!(failure.contains(expected), "{bad}: {failure}");
            assert!(!failure.contains("hunter2"), "{failure}");
        }
    }

    #[test]
    fn error_message_is_kept_apart() {
        let response = response_with(StatusCode::OK, r#"{"errorMessage": "only two keys", "errorType": "KeyError"}"#);
        assert_eq!(check_response(&response).unwrap_err().rotator_message.as_deref(), Some("only two keys"));
    }

    #[test]
    fn status_or_header_signals_failure() {
        assert!(check_response(&response_with(StatusCode::NOT_FOUND, "null")).is_err());
        let mut failed = response_with(StatusCode::OK, "null");
        failed.headers.insert("X-Amz-Function-Error", "Unhandled".parse().unwrap());
        assert!(check_response(&failed).is_err());
        // The emulator's response when the function's process has exited.
        let ended = r#"{"errorType":"Runtime.ExitError","errorMessage":"RequestId: 1 Error: Runtime exited"}"#;
        let failure = check_response(&response_with(StatusCode::BAD_GATEWAY, ended)).unwrap_err().message;
        assert!(failure.contains("failed with Runtime.ExitError"), "{failure}");
    }
}
