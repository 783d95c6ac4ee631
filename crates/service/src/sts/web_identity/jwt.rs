//! The token of an identity provider: a JWT, RFC 7519, signed and in its compact form.

use std::sync::{Arc, OnceLock};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::IgnoredAny;
use types::{ApiError, ErrorCode, Timestamp};

use super::claim_keys::{ClaimKeys, parse_payload};
use super::jwks::{Algorithm, Keys};
use super::session_claims::SessionClaims;

/// Greatest error of a provider's clock.
const LEEWAY_SECS: f64 = 60.0;
/// Time by which a token may come too early: some providers date it from its arrival.
const EARLY_SECS: f64 = 300.0;
/// Characters of a text that is told again in an error.
const ECHOED_CHARS: usize = 255;

const NO_JWT: &str = "The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)";
/// The refusal of a token that none of the provider's keys has signed.
pub(super) const NO_KEY: &str = "Couldn't retrieve verification key from your identity provider,  please reference \
                      AssumeRoleWithWebIdentity documentation for requirements";

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that must be understood; none is.
    crit: Option<IgnoredAny>,
}

/// One text or several.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Texts {
    One(String),
    Many(Vec<String>),
}

impl Texts {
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
    aud: Option<Texts>,
    exp: Option<f64>,
    nbf: Option<f64>,
    iat: Option<f64>,
}

/// A token whose form is right, and whose signature has not been checked yet.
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

/// The claims that a provider vouches for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Vouched {
    pub(crate) subject: String,
    /// The first one of the token that is the provider's too.
    pub(crate) audience: String,
}

impl<'t> Token<'t> {
    /// Reads a token. White space around it does not count: many clients read it from a file that ends with a line
    /// feed.
    ///
    /// # Errors
    /// InvalidIdentityToken.
    pub(crate) fn parse(text: &'t [u8]) -> Result<Self, ApiError> {
        Self::read(text.trim_ascii()).ok_or_else(|| invalid(NO_JWT))
    }

    fn read(text: &'t [u8]) -> Option<Self> {
        let mut parts = text.split(|byte| *byte == b'.');
        let (header, body, signature) = (parts.next()?, parts.next()?, parts.next()?);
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

    /// The issuer that the token claims.
    pub(crate) fn issuer(&self) -> &str {
        &self.body.iss
    }

    /// The identity that the token claims, before it is proven.
    pub(crate) fn claimed_subject(&self) -> Option<&str> {
        self.body.sub.as_deref()
    }

    /// The key that it names.
    pub(crate) fn key(&self) -> Option<&str> {
        self.header.kid.as_deref()
    }

    /// Holds the token against the keys and the audiences of its provider, and against the clock.
    ///
    /// # Errors
    /// InvalidIdentityToken, ExpiredIdentityToken, IdentityProviderRejectedClaim.
    pub(crate) fn verify(&self, keys: &Keys, audiences: &[Arc<str>], now: Timestamp) -> Result<Vouched, ApiError> {
        let Self { header, body, signed, signature, .. } = self;
        let algorithm = Algorithm::named(&header.alg).filter(|_| header.crit.is_none());
        let algorithm = algorithm.filter(|_| keys.has(header.kid.as_deref())).ok_or_else(|| invalid(NO_KEY))?;
        if !keys.verify(header.kid.as_deref(), algorithm, signed, signature) {
            return Err(invalid("The signature of the token is invalid."));
        }

        let missing = |claim: &str| invalid(format!("Missing a required claim: {claim}"));
        let given = body.aud.as_ref().ok_or_else(|| missing("aud"))?;
        let is_ours = |given: &&String| audiences.iter().any(|known| **known == ***given);
        let audience = given.as_slice().iter().find(is_ours).cloned();
        let audience = audience.ok_or_else(|| invalid("Incorrect token audience"))?;

        let now = seconds(now);
        // A token that never ends would be a password that cannot be changed.
        let ends = body.exp.ok_or_else(|| missing("exp"))?;
        if now >= ends + LEEWAY_SECS {
            let text =
                format!("Token expired: current date/time {now:.0} must be before the expiration date/time {ends:.0}");
            return Err(ApiError::new(ErrorCode::ExpiredIdentityToken, text));
        }
        if body.nbf.is_some_and(|from| from > now + EARLY_SECS) || body.iat.is_some_and(|made| made > now + LEEWAY_SECS)
        {
            let text = "The token is of the future: its claim nbf or iat is later than now.";
            return Err(ApiError::new(ErrorCode::IdentityProviderRejectedClaim, text));
        }
        let subject = body.sub.clone().filter(|subject| !subject.is_empty()).ok_or_else(|| missing("sub"))?;
        Ok(Vouched { subject, audience })
    }

    /// Returns all claims. Call [`Self::verify`] first, so that an unauthenticated client cannot cause this work.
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

#[expect(clippy::cast_precision_loss, reason = "dates of JWTs are floats")]
fn seconds(at: Timestamp) -> f64 {
    (at.as_millis() / 1_000) as f64
}

pub(super) fn invalid(text: impl Into<std::borrow::Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::InvalidIdentityToken, text)
}

/// The refusal of an issuer that the account does not know.
pub(super) fn no_provider(issuer: &str) -> ApiError {
    invalid(format!("No OpenIDConnect provider found in your account for {}", echoed(issuer, "the issuer")))
}

/// Returns text from a token if it is safe to quote in an error, and `fallback` otherwise.
pub(super) fn echoed<'t>(text: &'t str, fallback: &'t str) -> &'t str {
    let is_harmless = text.len() <= ECHOED_CHARS && text.bytes().all(|byte| byte.is_ascii_graphic());
    if is_harmless { text } else { fallback }
}
