//! Web identity tokens: signed JWTs (RFC 7519) in compact serialization.

use std::sync::{Arc, OnceLock};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::IgnoredAny;
use types::{ApiError, ErrorCode, Timestamp};

use super::jwks::{Algorithm, Keys};
use super::session_claims::SessionClaims;
use crate::pipeline::authorize::claim_keys::{ClaimKeys, invalid, parse_payload};

/// Allowed clock skew between a provider and this node.
const LEEWAY_SECS: f64 = 60.0;
/// How far in the future `nbf` may be. Some providers set it to the token's expected arrival time.
const NOT_BEFORE_LEEWAY_SECS: f64 = 300.0;
/// The maximum length of token text quoted in an error.
const ECHOED_CHARS: usize = 255;

const NO_JWT: &str = "The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)";

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Critical extensions. None is supported.
    crit: Option<IgnoredAny>,
}

/// A string or an array of strings.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum OneOrMany {
    One(String),
    Many(Vec<String>),
}

impl OneOrMany {
    fn as_slice(&self) -> &[String] {
        match self {
            Self::One(text) => std::slice::from_ref(text),
            Self::Many(texts) => texts,
        }
    }
}

#[derive(Deserialize)]
struct Body {
    iss: String,
    sub: Option<String>,
    aud: Option<OneOrMany>,
    exp: Option<f64>,
    nbf: Option<f64>,
    iat: Option<f64>,
}

/// A well-formed token whose signature has not been verified yet.
pub(crate) struct Token<'t> {
    header: Header,
    body: Body,
    signed: &'t [u8],
    signature: Vec<u8>,
    payload: Vec<u8>,
    /// Cached, because several providers may verify one token.
    claims: OnceLock<Result<TokenClaims, ApiError>>,
}

/// All claims of a verified token.
pub(crate) struct TokenClaims {
    pub(crate) keys: ClaimKeys,
    pub(crate) session: SessionClaims,
}

/// The subject and audience of a verified token.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct VerifiedIdentity {
    pub(crate) subject: String,
    /// The first audience in the token that matches one of the provider's client IDs.
    pub(crate) audience: String,
}

impl<'t> Token<'t> {
    /// Parses a token. Surrounding whitespace is ignored, because many clients read the token from a file that ends
    /// with a newline.
    ///
    /// # Errors
    /// InvalidIdentityToken.
    pub(crate) fn parse(text: &'t [u8]) -> Result<Self, ApiError> {
        Self::read(text.trim_ascii()).ok_or_else(|| invalid(NO_JWT))
    }

    fn read(text: &'t [u8]) -> Option<Self> {
        let mut parts = text.split(|byte| *byte == b'.');
        let header = parts.next()?;
        let body = parts.next()?;
        let signature = parts.next()?;
        if parts.next().is_some() {
            return None;
        }
        let decode = |part: &[u8]| URL_SAFE_NO_PAD.decode(part).ok();
        let signed = text.get(..header.len() + 1 + body.len())?;
        let payload = decode(body)?;
        Some(Self {
            header: serde_json::from_slice(&decode(header)?).ok()?,
            body: serde_json::from_slice(&payload).ok()?,
            signature: decode(signature)?,
            signed,
            payload,
            claims: OnceLock::new(),
        })
    }

    /// Returns the unverified issuer.
    pub(crate) fn issuer(&self) -> &str {
        &self.body.iss
    }

    /// Returns the unverified subject.
    pub(crate) fn claimed_subject(&self) -> Option<&str> {
        self.body.sub.as_deref()
    }

    /// Returns the key ID from the header.
    pub(crate) fn key(&self) -> Option<&str> {
        self.header.kid.as_deref()
    }

    pub(super) fn algorithm(&self) -> &str {
        &self.header.alg
    }

    /// Returns the unverified payload.
    pub(super) fn payload(&self) -> &[u8] {
        &self.payload
    }

    /// Returns the number of audiences in the token.
    pub(super) fn audience_count(&self) -> usize {
        self.body.aud.as_ref().map_or(0, |audiences| audiences.as_slice().len())
    }

    /// Verifies the token's signature, audience and validity period.
    ///
    /// # Errors
    /// InvalidIdentityToken, ExpiredIdentityToken, IdentityProviderRejectedClaim.
    pub(crate) fn verify(
        &self,
        keys: &Keys,
        audiences: &[Arc<str>],
        now: Timestamp,
    ) -> Result<VerifiedIdentity, ApiError> {
        let Self { header, body, signed, signature, .. } = self;
        let algorithm = Algorithm::named(&header.alg).filter(|_| header.crit.is_none());
        let algorithm = algorithm.filter(|_| keys.has(header.kid.as_deref())).ok_or(ApiError::UNKNOWN_SIGNING_KEY)?;
        if !keys.verify(header.kid.as_deref(), algorithm, signed, signature) {
            return Err(invalid("The token's signature is invalid."));
        }

        let missing = |claim: &str| invalid(format!("Missing a required claim: {claim}"));
        let given = body.aud.as_ref().ok_or_else(|| missing("aud"))?;
        let is_ours = |given: &&String| audiences.iter().any(|known| **known == ***given);
        let audience = given.as_slice().iter().find(is_ours).cloned();
        let audience = audience.ok_or_else(|| invalid("Incorrect token audience"))?;

        let now = seconds(now);
        // A token that never expires would be a password that cannot be changed.
        let expires = body.exp.ok_or_else(|| missing("exp"))?;
        if now >= expires + LEEWAY_SECS {
            let text = format!(
                "Token expired: current date/time {now:.0} must be before the expiration date/time {expires:.0}"
            );
            return Err(ApiError::new(ErrorCode::ExpiredIdentityToken, text));
        }
        if body.nbf.is_some_and(|from| from > now + NOT_BEFORE_LEEWAY_SECS)
            || body.iat.is_some_and(|created| created > now + LEEWAY_SECS)
        {
            let text = "The token is not valid yet: its nbf or iat claim is in the future. Check the clocks of the \
                        identity provider and the nodes.";
            return Err(ApiError::new(ErrorCode::IdentityProviderRejectedClaim, text));
        }
        let subject = body.sub.clone().filter(|subject| !subject.is_empty()).ok_or_else(|| missing("sub"))?;
        Ok(VerifiedIdentity { subject, audience })
    }

    /// Returns all claims. Call [`Self::verify`] first, so that an unauthenticated client cannot trigger the parsing
    /// work.
    ///
    /// # Errors
    /// InvalidIdentityToken if a claim cannot be honored.
    pub(crate) fn claims(&self) -> Result<&TokenClaims, ApiError> {
        let parse = || {
            let claims = parse_payload(&self.payload)?;
            Ok(TokenClaims { keys: ClaimKeys::new(&claims)?, session: SessionClaims::new(&claims)? })
        };
        self.claims.get_or_init(parse).as_ref().map_err(Clone::clone)
    }
}

#[expect(clippy::cast_precision_loss, reason = "JWT dates are floats")]
fn seconds(at: Timestamp) -> f64 {
    (at.as_millis() / 1_000) as f64
}

/// Builds the error for an issuer that is not registered in the account.
pub(super) fn no_provider(issuer: &str) -> ApiError {
    invalid(format!("No OpenIDConnect provider found in your account for {}", echoed(issuer, "the issuer")))
}

/// Returns text from a token if it is safe to quote in an error, and `fallback` otherwise.
pub(crate) fn echoed<'t>(text: &'t str, fallback: &'t str) -> &'t str {
    let is_harmless = text.len() <= ECHOED_CHARS && text.bytes().all(|byte| byte.is_ascii_graphic());
    if is_harmless { text } else { fallback }
}
