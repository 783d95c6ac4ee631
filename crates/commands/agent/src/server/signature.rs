//! Verifies the Signature Version 4 of an SDK's request, which is always `POST /`.
//!
//! An SDK sends its access key ID and session token to every AWS service that the program uses, so neither can
//! authenticate a caller. The date is not checked, because a signature is bound to the agent's address and can only be
//! captured by someone who could also capture the response.

use std::fmt::Write;

use http::HeaderMap;
use http::header::AUTHORIZATION;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use types::sigv4::{ALGORITHM, TERMINATOR, hmac_sha256, signing_key};

use crate::token::Token;

const SERVICE: &str = "secretsmanager";

/// A well-formed `Authorization` header that names the agent's access key.
pub(super) struct Authorization<'a> {
    pub(super) region: &'a str,
    day: &'a str,
    signed_headers: &'a str,
    signature: &'a str,
}

impl<'a> Authorization<'a> {
    pub(super) fn parse(headers: &'a HeaderMap, token: &Token) -> Option<Self> {
        let fields = headers.get(AUTHORIZATION)?.to_str().ok()?.strip_prefix(ALGORITHM)?;
        let field = |name: &str| fields.split(',').find_map(|field| field.trim().strip_prefix(name));
        let scope: Vec<&str> = field("Credential=")?.split('/').collect();
        let [id, day, region, SERVICE, TERMINATOR] = scope[..] else { return None };
        let signed_headers = field("SignedHeaders=")?;
        let signature = field("Signature=")?;
        // Sorted names cannot repeat, so the canonical request is no larger than the headers.
        let names = || signed_headers.split(';');
        let is_valid = names().is_sorted_by(|first, second| first < second) && names().any(|name| name == "host");
        (is_valid && id == token.access_key_id).then_some(Self { region, day, signed_headers, signature })
    }

    pub(super) fn verify(&self, headers: &HeaderMap, body: &[u8], token: &Token) -> bool {
        let expected = self.expected_signature(headers, body, token);
        expected.is_some_and(|expected| expected.as_bytes().ct_eq(self.signature.as_bytes()).into())
    }

    pub(super) fn expected_signature(&self, headers: &HeaderMap, body: &[u8], token: &Token) -> Option<String> {
        let Self { region, day, signed_headers, .. } = *self;
        let mut canonical = "POST\n/\n\n".to_owned();
        for name in signed_headers.split(';') {
            let values = headers.get_all(name).iter().map(|value| value.to_str().ok().map(collapse_spaces));
            writeln!(canonical, "{name}:{}", values.collect::<Option<Vec<_>>>()?.join(",")).ok()?;
        }
        write!(canonical, "\n{signed_headers}\n{}", hex::encode(Sha256::digest(body))).ok()?;

        let date = headers.get("x-amz-date")?.to_str().ok()?;
        let digest = hex::encode(Sha256::digest(&canonical));
        let to_sign = format!("{ALGORITHM}\n{date}\n{day}/{region}/{SERVICE}/{TERMINATOR}\n{digest}");
        let key = signing_key(token.secret_access_key.as_bytes(), day.as_bytes(), region, SERVICE);
        Some(hex::encode(hmac_sha256(&*key, to_sign.as_bytes()).as_slice()))
    }
}

fn collapse_spaces(value: &str) -> String {
    value.split_ascii_whitespace().collect::<Vec<_>>().join(" ")
}
