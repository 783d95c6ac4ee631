//! AWS Signature Version 4 for S3 requests, with the payload hash in a header.

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use jiff::Timestamp as Moment;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest, Sha256};
use types::sigv4::{ALGORITHM, TERMINATOR, hmac_sha256, signing_key};
use zeroize::Zeroizing;

const SERVICE: &str = "s3";
/// Characters to percent-encode: all except the unreserved ones.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const ENCODED_IN_PATHS: &AsciiSet = &ENCODED.remove(b'/');

/// An access key or temporary session credentials.
#[derive(Clone)]
pub struct Credentials {
    pub access_key_id: String,
    pub secret_access_key: Zeroizing<String>,
    pub session_token: Option<Zeroizing<String>>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({})", self.access_key_id)
    }
}

/// Percent-encodes a URI component. Slashes are preserved in paths.
pub(super) fn percent_encode(text: &str, is_path: bool) -> String {
    utf8_percent_encode(text, if is_path { ENCODED_IN_PATHS } else { ENCODED }).to_string()
}

/// The parts of a request that a signature covers.
pub(super) struct Signed<'a> {
    method: &'a str,
    path: String,
    /// The canonical query string.
    pub(super) query: String,
    host: &'a str,
    /// SHA-256 of the body.
    payload: &'a str,
    region: &'a str,
}

impl<'a> Signed<'a> {
    pub(super) fn new(
        method: &'a str,
        path: &str,
        query: &[(&str, &str)],
        host: &'a str,
        payload: &'a str,
        region: &'a str,
    ) -> Self {
        let query: BTreeMap<_, _> =
            query.iter().map(|(name, value)| (percent_encode(name, false), percent_encode(value, false))).collect();
        let query: Vec<_> = query.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
        Self { method, path: percent_encode(path, true), query: query.join("&"), host, payload, region }
    }

    /// Signs the request and returns the authentication headers.
    pub(super) fn headers(&self, credentials: &Credentials, now: Moment) -> Vec<(&'static str, Zeroizing<String>)> {
        let date = now.strftime("%Y%m%dT%H%M%SZ").to_string();
        let text = |text: &str| Zeroizing::new(text.to_owned());
        let mut headers = vec![("x-amz-content-sha256", text(self.payload)), ("x-amz-date", text(&date))];
        headers.extend(credentials.session_token.clone().map(|token| ("x-amz-security-token", token)));
        headers.push(("authorization", text(&self.authorization(credentials, &headers, &date))));
        headers
    }

    fn authorization(
        &self,
        credentials: &Credentials,
        headers: &[(&'static str, Zeroizing<String>)],
        date: &str,
    ) -> String {
        let mut signed = BTreeMap::from([("host", self.host)]);
        signed.extend(headers.iter().map(|(name, value)| (*name, value.as_str())));
        let names = signed.keys().copied().collect::<Vec<_>>().join(";");
        let mut canonical = Zeroizing::new(format!("{}\n{}\n{}\n", self.method, self.path, self.query));
        for (name, value) in signed {
            // Writing to a `String` cannot fail.
            let _infallible = writeln!(canonical, "{name}:{value}");
        }
        let _infallible = write!(canonical, "\n{names}\n{}", self.payload);

        let day = date.get(..8).unwrap_or_default();
        let scope = format!("{day}/{}/{SERVICE}/{TERMINATOR}", self.region);
        let to_sign = format!("{ALGORITHM}\n{date}\n{scope}\n{}", hex::encode(Sha256::digest(canonical.as_bytes())));
        let key = signing_key(credentials.secret_access_key.as_bytes(), day.as_bytes(), self.region, SERVICE);
        let signature = hex::encode(hmac_sha256(&*key, to_sign.as_bytes()).as_slice());
        let id = &credentials.access_key_id;
        format!("{ALGORITHM} Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples are from "Authenticating Requests: Using the Authorization Header" in the Amazon S3 documentation.
    #[test]
    fn signatures_match_aws_examples() {
        let credentials = Credentials {
            access_key_id: "AKIAIOSFODNN7EXAMPLE".to_owned(),
            secret_access_key: Zeroizing::new("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned()),
            session_token: None,
        };
        let now: Moment = "2013-05-24T00:00:00Z".parse().unwrap();
        for (query, signature) in [
            (&[("lifecycle", "")][..], "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"),
            (
                &[("prefix", "J"), ("max-keys", "2")][..],
                "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7",
            ),
        ] {
            let payload = hex::encode(Sha256::digest(b""));
            let signed = Signed::new("GET", "/", query, "examplebucket.s3.amazonaws.com", &payload, "us-east-1");
            let headers = signed.headers(&credentials, now);
            let (name, value) = headers.last().unwrap();
            assert_eq!(*name, "authorization");
            assert!(value.ends_with(&format!("Signature={signature}")), "{}", **value);
        }
    }

    #[test]
    fn object_keys_are_encoded_once() {
        assert_eq!(percent_encode("/a b/ü~$.x", true), "/a%20b/%C3%BC~%24.x");
        assert_eq!(percent_encode("a/b=", false), "a%2Fb%3D");
    }
}
