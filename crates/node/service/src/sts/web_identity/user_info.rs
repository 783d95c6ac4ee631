//! Adds the claims of the UserInfo endpoint (OpenID Connect Core, 5.3) to those of an ID token. GitLab and Okta's org
//! server send groups only there.

use serde_json::{Map, Value};
use types::ApiError;

use super::jwt::{Token, TokenClaims, echoed};
use super::session_claims::SessionClaims;
use crate::pipeline::authorize::claim_keys::{ClaimKeys, invalid, parse_payload};

/// Claims that describe the authentication rather than the person, and so count only in the ID token.
const TOKEN_ONLY: [&str; 7] = ["acr", "amr", "auth_time", "azp", "iat", "nbf", "oaud"];
/// Maximum number of claim names in a refusal.
const MAX_LISTED: usize = 30;

/// The result of asking the UserInfo endpoint.
pub(crate) enum UserInfo {
    NotOffered,
    /// The person may have claims that the ID token lacks, and a Deny may depend on them.
    Failed,
    Claims(Map<String, Value>),
}

impl UserInfo {
    /// Returns the claims of a verified token and of this response, and a sentence that lists their names. The token takes
    /// precedence, and alone sets the attributes of the session.
    ///
    /// # Errors
    /// InvalidIdentityToken if the response is about another subject, or a claim cannot be honored.
    pub(crate) fn merge_with(self, token: &Token<'_>) -> Result<(TokenClaims, String), ApiError> {
        let mut claims = parse_payload(token.payload())?;
        let session = SessionClaims::new(&claims)?;
        let has_failed = matches!(self, Self::Failed);
        if let Self::Claims(more) = self {
            if more.get("sub") != claims.get("sub") {
                return Err(invalid(
                    "The UserInfo response has a different subject than the ID token. Ask the identity provider's \
                     administrator to send the same sub claim in both.",
                ));
            }
            for (name, value) in more {
                let is_token_only = TOKEN_ONLY.iter().any(|reserved| reserved.eq_ignore_ascii_case(&name));
                if !is_token_only && claims.get(&name).is_none_or(Value::is_null) {
                    claims.insert(name, value);
                }
            }
        }
        let present = claims.iter().filter(|(_, value)| !value.is_null()).take(MAX_LISTED);
        let names = present.map(|(name, _)| echoed(name, "?")).collect::<Vec<_>>().join(", ");
        let failure = if has_failed { " Its UserInfo endpoint failed; the node's log says why." } else { "" };
        let mut keys = ClaimKeys::new(&claims)?;
        keys.is_incomplete = has_failed;
        Ok((TokenClaims { keys, session }, format!("The provider sent these claims: {names}.{failure}")))
    }
}
