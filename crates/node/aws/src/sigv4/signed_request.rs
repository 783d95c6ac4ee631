//! A signed request that has passed the syntax, date and scope checks and awaits verification with the secret key.

use std::fmt;
use std::sync::Arc;

use http::HeaderMap;
use http::request::Parts;
use service::SignatureCheck;
use subtle::ConstantTimeEq;
use types::sigv4::hmac_sha256;
use types::{AccessKeyId, ApiError, ErrorCode, Region, Timestamp};

use super::authorization::{Authorization, incomplete, invalid, mismatch};
use super::canonical::{canonical_request, hex_sha256, string_to_sign};
use super::signed_date::SignedDate;
use super::signing_keys::{SigningKeyId, SigningKeys};

const SESSION_TOKEN: &str = "x-amz-security-token";

/// A request as received, including its complete body.
#[derive(Clone, Copy)]
pub(crate) struct ReceivedRequest<'a> {
    pub(super) method: &'a str,
    pub(super) path: &'a str,
    pub(super) query: &'a str,
    /// HTTP/2's `:authority`.
    pub(super) authority: Option<&'a str>,
    pub(super) headers: &'a HeaderMap,
    pub(super) body: &'a [u8],
}

impl<'a> ReceivedRequest<'a> {
    pub(crate) fn new(head: &'a Parts, body: &'a [u8]) -> Self {
        Self {
            method: head.method.as_str(),
            path: head.uri.path(),
            query: head.uri.query().unwrap_or_default(),
            authority: head.uri.authority().map(http::uri::Authority::as_str),
            headers: &head.headers,
            body,
        }
    }
}

/// The credential scope and time that a signature must match.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpectedScope<'a> {
    pub(crate) service: &'static str,
    pub(crate) regions: &'a [Region],
    pub(crate) now: Timestamp,
}

/// A parsed signature, ready to be verified once the secret access key is known.
pub(crate) struct SignedRequest {
    access_key: AccessKeyId,
    day: [u8; 8],
    region: Region,
    service: &'static str,
    string_to_sign: Vec<u8>,
    signature: [u8; 32],
    session_token: Option<Box<str>>,
    keys: Arc<SigningKeys>,
}

impl SignedRequest {
    /// Runs every check that needs no secret, in the same order as AWS: syntax, date, scope, signed headers, payload
    /// hash.
    ///
    /// # Errors
    /// MissingAuthenticationToken, IncompleteSignature or InvalidSignature. UnrecognizedClient if the access key ID is
    /// malformed.
    pub(crate) fn parse(
        received: &ReceivedRequest<'_>,
        expected: &ExpectedScope<'_>,
        keys: &Arc<SigningKeys>,
    ) -> Result<Self, ApiError> {
        if is_presigned(received.query) {
            return Err(incomplete(
                "Signatures in the query string are not accepted: sign the request in the Authorization header.",
            ));
        }
        let authorization = Authorization::from_headers(received.headers)?;
        let date = SignedDate::from_headers(received.headers)?;
        date.check_against(expected.now)?;
        if authorization.date.as_bytes() != date.day() {
            return Err(invalid(
                "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date from HTTP.",
            ));
        }
        if authorization.service != expected.service {
            let text = format!("Credential should be scoped to correct service: '{}'.", expected.service);
            return Err(ApiError::new(ErrorCode::InvalidSignature, text));
        }
        let Some(region) = expected.regions.iter().find(|region| region.as_str() == authorization.region) else {
            return Err(ApiError::UNKNOWN_SIGNING_REGION);
        };
        if let Some(name) = unsigned_header(received, &authorization) {
            let text = format!("'{name}' must be a 'SignedHeader' in the AWS Authorization.");
            return Err(ApiError::new(ErrorCode::InvalidSignature, text));
        }
        let payload_hash = hex_sha256(received.body);
        if received.headers.get_all("x-amz-content-sha256").iter().any(|claimed| claimed.as_bytes() != payload_hash) {
            return Err(mismatch());
        }
        let access_key = AccessKeyId::parse(authorization.access_key).ok_or(ErrorCode::UnrecognizedClient)?;

        let canonical = canonical_request(received, &authorization.signed_headers, &payload_hash);
        let day = date.day();
        Ok(Self {
            access_key,
            day,
            region: region.clone(),
            service: expected.service,
            string_to_sign: string_to_sign(date.text(), &day, region.as_str(), expected.service, &canonical),
            signature: authorization.signature,
            session_token: session_token(received.headers)?,
            keys: keys.clone(),
        })
    }

    /// Returns the region in the credential scope, which is one of the expected regions.
    pub(crate) fn region(&self) -> &Region {
        &self.region
    }
}

impl SignatureCheck for SignedRequest {
    fn access_key_id(&self) -> &AccessKeyId {
        &self.access_key
    }

    fn service(&self) -> &str {
        self.service
    }

    fn verify(&self, secret: Option<(&[u8], u64)>) -> Result<(), ApiError> {
        let key = match secret {
            Some((secret, changed_at)) => {
                let access_key = self.access_key.clone();
                let region = self.region.clone();
                self.keys
                    .key(SigningKeyId { access_key, changed_at, day: self.day, region, service: self.service }, secret)
            }
            None => self.keys.decoy(),
        };
        let expected = hmac_sha256(key.expose_secret(), &self.string_to_sign);
        let fits = bool::from(expected.ct_eq(&self.signature));
        match secret {
            None => Err(ErrorCode::UnrecognizedClient.into()),
            Some(_) if !fits => Err(mismatch()),
            Some(_) => Ok(()),
        }
    }

    fn session_token(&self) -> Option<&str> {
        self.session_token.as_deref()
    }
}

/// Returns the session token. A request with more than one is rejected.
fn session_token(headers: &HeaderMap) -> Result<Option<Box<str>>, ApiError> {
    let mut tokens = headers.get_all(SESSION_TOKEN).iter();
    match (tokens.next(), tokens.next()) {
        (None, _) => Ok(None),
        (Some(token), None) => {
            token.to_str().map(|token| Some(token.into())).map_err(|_| ErrorCode::UnrecognizedClient.into())
        }
        (Some(_), Some(_)) => Err(ErrorCode::UnrecognizedClient.into()),
    }
}

impl fmt::Debug for SignedRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SignedRequest({})", self.access_key.as_str())
    }
}

fn is_presigned(query: &str) -> bool {
    query.split('&').any(|pair| pair.starts_with("X-Amz-Algorithm=") || pair.starts_with("X-Amz-Signature="))
}

/// Returns the first header that must be signed but is not.
///
/// `host` and every header that is meaningful to AWS or Conclave must be signed, so that a proxy cannot weaken the read
/// consistency that the sender requested. The user agent is exempt because proxies and SDKs rewrite it. `content-type`
/// is exempt because the PHP and JavaScript v2 SDKs do not sign it, and it is used only to reject other protocols.
fn unsigned_header<'a>(received: &ReceivedRequest<'a>, authorization: &Authorization<'_>) -> Option<&'a str> {
    if !authorization.signs("host") {
        return Some("host");
    }
    let mut meaningful = received
        .headers
        .keys()
        .map(http::HeaderName::as_str)
        .filter(|name| ["x-amz-", "x-conclave-", "conclave-"].iter().any(|prefix| name.starts_with(prefix)))
        .filter(|name| *name != "x-amz-user-agent");
    meaningful.find(|name| !authorization.signs(name))
}
