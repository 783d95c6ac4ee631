//! Signed requests to a store, with retries and region redirects.
//!
//! Requests must be accepted by every S3-compatible store, not only by Amazon S3.

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, Request, StatusCode};
use jiff::Timestamp as Moment;
use md5::{Digest, Md5};
use net::{FetchError, HttpClient, Route, StreamingResponse, Trust};
use sha2::Sha256;
use tokio::time::timeout;

use super::Bucket;
use super::endpoint::Target;
use super::response::{self, Element, parse_elements, parse_error_response, root};
use super::retry::Retry;
use super::sigv4::{Signed, percent_encode};
use crate::destination::blocking;
use crate::error::DestinationError;

/// Stall timeout for downloads and for requests without a body.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_mins(1);
/// Stall timeout for a request with a body. Network buffers hide the progress of the last megabytes, and a store may
/// take minutes to assemble a large object.
const UPLOAD_STALL_TIMEOUT: Duration = Duration::from_mins(5);
/// Timeout for receiving an XML response.
const DOCUMENT_TIMEOUT: Duration = Duration::from_mins(10);
/// Maximum size of an XML response, such as a listing page.
const DOCUMENT_BYTES: usize = 8 << 20;
/// Maximum size of an error response. For a larger one, only the status is reported.
const ERROR_BYTES: usize = 64 << 10;

pub(super) struct S3Request<'a> {
    pub(super) method: Method,
    /// The key of the object; `None` for the bucket itself.
    pub(super) object: Option<&'a str>,
    pub(super) query: &'a [(&'a str, &'a str)],
    pub(super) body: Bytes,
}

impl<'a> S3Request<'a> {
    /// Creates a request without a body.
    pub(super) const fn new(method: Method, object: Option<&'a str>, query: &'a [(&'a str, &'a str)]) -> Self {
        Self { method, object, query, body: Bytes::new() }
    }
}

/// An XML response.
pub(super) struct Document {
    pub(super) text: String,
    /// The object version that the request created or read.
    pub(super) version: Option<String>,
}

/// Checksums of a request body.
struct Checksums {
    md5: String,
    sha256: String,
}

impl Checksums {
    /// Computes the checksums on a blocking thread, because hashing a part is slow.
    async fn of(body: &Bytes) -> Result<Self, DestinationError> {
        let body = body.clone();
        blocking(move || {
            Ok(Self { md5: BASE64_STANDARD.encode(Md5::digest(&body)), sha256: hex::encode(Sha256::digest(&body)) })
        })
        .await
    }
}

impl Bucket {
    /// Sends a request and reads its XML response, retrying if either fails transiently.
    pub(super) async fn document(&self, call: S3Request<'_>) -> Result<Document, DestinationError> {
        let sums = Checksums::of(&call.body).await?;
        let mut retry = Retry::default();
        loop {
            match self.attempt_document(&call, &sums).await {
                Ok(document) => return Ok(document),
                Err(error) => retry.after(error).await?,
            }
        }
    }

    /// Sends a request until the store responds with success or a permanent error. `headers` are not signed.
    pub(super) async fn request(
        &self,
        call: S3Request<'_>,
        headers: &[(&'static str, &str)],
    ) -> Result<StreamingResponse, DestinationError> {
        let sums = Checksums::of(&call.body).await?;
        let mut retry = Retry::default();
        loop {
            match self.attempt(&call, headers, &sums).await {
                Ok(response) => return Ok(response),
                Err(error) => retry.after(error).await?,
            }
        }
    }

    /// Adds the endpoint to a transport error.
    pub(super) fn transport_error(&self, source: FetchError) -> DestinationError {
        match source {
            FetchError::Timeout => DestinationError::Stalled(self.address.endpoint()),
            FetchError::Body => DestinationError::InvalidResponse,
            source => DestinationError::Unreachable { endpoint: self.address.endpoint(), source },
        }
    }

    async fn attempt_document(&self, call: &S3Request<'_>, sums: &Checksums) -> Result<Document, DestinationError> {
        let response = self.attempt(call, &[], sums).await?;
        let status = response.status();
        let version = version_of(&response);
        let body =
            timeout(DOCUMENT_TIMEOUT, response.read_to_end(DOCUMENT_BYTES)).await.unwrap_or(Err(FetchError::Timeout));
        let body = body.map_err(|error| self.transport_error(error))?;
        let text = String::from_utf8(body).map_err(|_| DestinationError::InvalidResponse)?;
        // A store may send a success status before it knows the outcome, and then report an error in the body.
        if root(&text) == Some("Error") {
            return blocking(move || Err(parse_error_response(status, text.as_bytes()))).await;
        }
        Ok(Document { text, version })
    }

    /// Sends a request once, and once more if the store says that the bucket is in another region.
    async fn attempt(
        &self,
        call: &S3Request<'_>,
        headers: &[(&'static str, &str)],
        sums: &Checksums,
    ) -> Result<StreamingResponse, DestinationError> {
        let mut is_redirected = false;
        loop {
            let target = self.address.target(call.object);
            let response = Box::pin(self.send(call, headers, sums, &target)).await?;
            let status = response.status();
            if status.is_success() {
                return Ok(response);
            }
            let region = response.header("x-amz-bucket-region").map(str::to_owned);
            // The status is still worth reporting if the body cannot be read.
            let body = timeout(STALL_TIMEOUT, response.read_to_end(ERROR_BYTES)).await;
            let body = body.ok().and_then(Result::ok).unwrap_or_default();
            let may_redirect = !is_redirected && (status.is_redirection() || status == StatusCode::BAD_REQUEST);
            let region = region.or_else(|| response::region(&body)).filter(|region| *region != target.region);
            is_redirected = may_redirect && region.is_some_and(|region| self.address.redirect(&region));
            if !is_redirected {
                return Err(self.with_advice(parse_error_response(status, &body)));
            }
        }
    }

    fn with_advice(&self, mut error: DestinationError) -> DestinationError {
        if let DestinationError::ErrorResponse { status, why, .. } = &mut error {
            if status.is_redirection() {
                why.push_str(" (redirects to other hosts are not followed: set the bucket's endpoint and region)");
            } else if *status == StatusCode::FORBIDDEN && self.credentials.is_none() {
                why.push_str(" (the request was unsigned, because no access key is configured)");
            }
        }
        error
    }

    async fn send(
        &self,
        call: &S3Request<'_>,
        headers: &[(&'static str, &str)],
        sums: &Checksums,
        target: &Target,
    ) -> Result<StreamingResponse, DestinationError> {
        let Target { scheme, host, path, region } = target;
        let signed = Signed::new(call.method.as_str(), path, call.query, host, &sums.sha256, region);
        let query = if signed.query.is_empty() { String::new() } else { format!("?{}", signed.query) };
        let uri = format!("{scheme}://{host}{}{query}", percent_encode(path, true));
        let request = Request::builder().method(call.method.clone()).uri(uri).body(call.body.clone());
        let mut request =
            request.map_err(|error| DestinationError::Settings(format!("invalid S3 request: {error}")))?;
        let mut insert = |name: &'static str, value: &str| {
            let invalid =
                |_| DestinationError::Settings("the store's access key contains a control character".to_owned());
            let mut value = HeaderValue::from_str(value).map_err(invalid)?;
            // Header values include signatures and tokens.
            value.set_sensitive(true);
            request.headers_mut().insert(HeaderName::from_static(name), value);
            Ok::<_, DestinationError>(())
        };
        for (name, value) in headers {
            insert(name, value)?;
        }
        if !call.body.is_empty() {
            // Buckets with Object Lock require this header.
            insert("content-md5", &sums.md5)?;
        }
        if let Some(credentials) = &self.credentials {
            for (name, value) in signed.headers(credentials, Moment::now()) {
                insert(name, &value)?;
            }
        }
        let stall_timeout = if call.body.is_empty() { STALL_TIMEOUT } else { UPLOAD_STALL_TIMEOUT };
        let route =
            Route { proxies: self.proxies.clone(), egress: Some(self.may_reach.clone()), connect_timeout: None };
        let client = HttpClient::new(request.uri(), Trust::of(self.authorities.as_deref()).into(), route);
        async { client?.send_unless_stalled(request, stall_timeout).await }
            .await
            .map_err(|error| self.transport_error(error))
    }
}

/// Returns the version ID in a response. Only versioned buckets send one.
pub(super) fn version_of(response: &StreamingResponse) -> Option<String> {
    response.header("x-amz-version-id").filter(|id| !id.is_empty()).map(str::to_owned)
}

/// Parses a response on a blocking thread, because the store controls its size.
pub(super) async fn parse(document: String) -> Result<Vec<Element>, DestinationError> {
    blocking(move || parse_elements(&document).ok_or(DestinationError::InvalidResponse)).await
}
