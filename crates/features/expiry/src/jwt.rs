//! Reads the expiry date of a JSON Web Token, without verifying its signature.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::ExpiryDate;

/// Never quotes the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JwtError {
    #[error("it is not a JWT")]
    NotAToken,
    #[error("the JWT has no `exp` claim")]
    NoExpiry,
    #[error("the JWT's `exp` claim is not a time in seconds between 1970 and 9999")]
    InvalidExpiry,
}

#[derive(Deserialize)]
struct Claims {
    exp: Option<f64>,
}

/// Returns the `exp` claim, rounded down to a second.
pub fn expiry(token: &str) -> Result<ExpiryDate, JwtError> {
    let parts: Vec<&str> = token.splitn(4, '.').collect();
    let [_header, payload, _signature] = parts[..] else { return Err(JwtError::NotAToken) };
    let mut json = Zeroizing::new(Vec::new());
    URL_SAFE_NO_PAD.decode_vec(payload.trim_end_matches('='), &mut json).map_err(|_| JwtError::NotAToken)?;
    if !json.trim_ascii_start().starts_with(b"{") {
        return Err(JwtError::NotAToken);
    }
    let claims: Claims = serde_json::from_slice(&json).map_err(|_| JwtError::InvalidExpiry)?;
    let seconds = claims.exp.ok_or(JwtError::NoExpiry)?;
    let since_epoch = Duration::try_from_secs_f64(seconds).map_err(|_| JwtError::InvalidExpiry)?;
    ExpiryDate::from_unix_seconds(since_epoch.as_secs()).map_err(|_| JwtError::InvalidExpiry)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_claims(claims: &str) -> Result<ExpiryDate, JwtError> {
        expiry(&format!("e30.{}.c2ln\r\n", URL_SAFE_NO_PAD.encode(claims)))
    }

    #[test]
    fn expiry_is_any_number_of_seconds_in_range() {
        let of_exp = |exp: &str| of_claims(&format!(r#"{{"sub": "a", "exp": {exp}}}"#));
        for exp in ["86400", "86400.9", "8.64e4"] {
            assert_eq!(of_exp(exp).unwrap().to_string(), "1970-01-02");
        }
        for exp in ["-1", "1814313600000", "1e300", "1e999", "\"86400\"", "[]"] {
            assert_eq!(of_exp(exp), Err(JwtError::InvalidExpiry), "{exp}");
        }
    }

    #[test]
    fn other_values_have_no_expiry() {
        assert_eq!(of_claims("{}"), Err(JwtError::NoExpiry));
        assert_eq!(of_claims("[1]"), Err(JwtError::NotAToken));
        assert_eq!(["", "db.example.com", "a.e30.c.d.e"].map(expiry), [Err(JwtError::NotAToken); 3]);
    }
}
