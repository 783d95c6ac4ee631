//! Signs requests with an access key, for callers without a client certificate.
//!
//! The AWS Signature Version 4 covers the path, all metadata that the client sets, and the message. The secret access
//! key is never sent. AWS's own signer would add a second HTTP library as a dependency, so only the tests use it, as a
//! reference.

use std::collections::BTreeMap;
use std::fmt::Write;

use http::HeaderValue;
use jiff::Timestamp;
use proto::prost::bytes::Bytes;
use sha2::{Digest, Sha256};
use tonic::Request;
use tonic::metadata::{Ascii, KeyAndValueRef, MetadataValue};
use types::sigv4::{ALGORITHM, TERMINATOR, hmac_sha256, signing_key};
use zeroize::Zeroizing;

/// The fixed region and service of the credential scope. A request's actual region is sent as metadata.
const SCOPE: [&str; 2] = ["us-east-1", "conclave"];

/// Signs with an access key or with temporary session credentials.
pub(crate) struct Signer {
    access_key_id: String,
    secret_access_key: Zeroizing<String>,
    session_token: Option<MetadataValue<Ascii>>,
}

impl Signer {
    /// Creates a signer, or returns `None` if the credentials are malformed.
    pub(crate) fn new(id: &str, secret: Zeroizing<String>, session_token: Option<&str>) -> Option<Self> {
        let is_id = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let session_token = match session_token {
            Some(token) => {
                let mut token: MetadataValue<Ascii> = token.parse().ok()?;
                token.set_sensitive(true);
                Some(token)
            }
            None => None,
        };
        (is_id && !secret.is_empty()).then(|| Self {
            access_key_id: id.to_owned(),
            secret_access_key: secret,
            session_token,
        })
    }

    pub(crate) fn session_token(&self) -> Option<&str> {
        self.session_token.as_ref()?.to_str().ok()
    }

    /// Signs a request for the method at `path` on the node at `authority`. The signature covers the metadata set so
    /// far.
    pub(crate) fn sign(&self, request: &mut Request<Bytes>, authority: &str, path: &str, now: Timestamp) {
        let payload = payload_hash(request.get_ref());
        let date = amz_date(now);
        let metadata = request.metadata_mut();
        if let Ok(date) = date.parse() {
            metadata.insert("x-amz-date", date);
        }
        if let Some(token) = &self.session_token {
            metadata.insert("x-amz-security-token", token.clone());
        }
        let mut signed = BTreeMap::from([("host", authority)]);
        signed.extend(metadata.iter().filter_map(|entry| match entry {
            KeyAndValueRef::Ascii(name, value) => Some((name.as_str(), value.to_str().ok()?)),
            KeyAndValueRef::Binary(..) => None,
        }));
        let authorization = self.authorization(SCOPE, path, &signed, &payload, &date);
        if let Ok(authorization) = authorization.parse() {
            metadata.insert("authorization", authorization);
        }
    }

    /// Signs a POST request to the AWS API. `scope` holds the region and the service. The signature covers the headers
    /// set so far, which must include `host`.
    pub(crate) fn sign_http(&self, request: &mut http::Request<Bytes>, scope: [&str; 2], now: Timestamp) -> Option<()> {
        let payload = hex::encode(Sha256::digest(request.body()));
        let date = amz_date(now);
        request.headers_mut().insert("x-amz-date", date.parse().ok()?);
        if let Some(token) = &self.session_token {
            let mut token = HeaderValue::from_bytes(token.as_encoded_bytes()).ok()?;
            token.set_sensitive(true);
            request.headers_mut().insert("x-amz-security-token", token);
        }
        let signed = request.headers().iter().map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)));
        let signed = signed.collect::<Option<_>>()?;
        let authorization = self.authorization(scope, request.uri().path(), &signed, &payload, &date);
        request.headers_mut().insert("authorization", authorization.parse().ok()?);
        Some(())
    }

    fn authorization(
        &self,
        [region, service]: [&str; 2],
        path: &str,
        headers: &BTreeMap<&str, &str>,
        payload: &str,
        date: &str,
    ) -> String {
        let names = headers.keys().copied().collect::<Vec<_>>().join(";");
        let mut canonical = format!("POST\n{path}\n\n");
        for (name, value) in headers {
            // Writing to a `String` cannot fail.
            let _infallible = writeln!(canonical, "{name}:{}", value.trim());
        }
        let _infallible = write!(canonical, "\n{names}\n{payload}");

        let day = date.get(..8).unwrap_or_default();
        let scope = format!("{day}/{region}/{service}/{TERMINATOR}");
        let to_sign = format!("{ALGORITHM}\n{date}\n{scope}\n{}", hex::encode(Sha256::digest(&canonical)));
        let key = signing_key(self.secret_access_key.as_bytes(), day.as_bytes(), region, service);
        let signature = hex::encode(hmac_sha256(&*key, to_sign.as_bytes()).as_slice());
        let id = &self.access_key_id;
        format!("{ALGORITHM} Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}")
    }
}

fn amz_date(now: Timestamp) -> String {
    now.strftime("%Y%m%dT%H%M%SZ").to_string()
}

/// Hashes the message with its gRPC framing: a one-byte compression flag and a four-byte length.
fn payload_hash(message: &Bytes) -> String {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    let digest = Sha256::new().chain_update([0_u8]).chain_update(length.to_be_bytes()).chain_update(message);
    hex::encode(digest.finalize())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use aws_credential_types::Credentials;
    use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
    use aws_sigv4::sign::v4;

    use super::*;

    const ID: &str = "AKIAIOSFODNN7EXAMPLE";
    const SECRET: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
    const PATH: &str = "/conclave.secrets.v1.Secrets/GetSecretValue";

    /// Computes the reference signature with AWS's signer.
    fn expected(now: Timestamp, token: Option<&str>) -> String {
        let identity = Credentials::new(ID, SECRET, token.map(str::to_owned), None, "test").into();
        let [region, service] = SCOPE;
        let params = v4::SigningParams::builder()
            .identity(&identity)
            .region(region)
            .name(service)
            .time(SystemTime::try_from(now).unwrap())
            .settings(SigningSettings::default())
            .build()
            .unwrap()
            .into();
        let headers = [("conclave-region", "eu-west-1"), ("x-conclave-consistency", "stale; max-age=5")];
        let uri = format!("https://127.0.0.1:7400{PATH}");
        let body = SignableBody::Bytes(b"\0\0\0\0\x03\x0a\x01s");
        let signable = SignableRequest::new("POST", uri, headers.into_iter(), body).unwrap();
        sign(signable, &params).unwrap().signature().to_owned()
    }

    #[test]
    fn signature_matches_aws_signer() {
        let now: Timestamp = "2026-12-24T13:30:05.7Z".parse().unwrap();
        for token in [None, Some("FwoGZXIvYXdzEXAMPLE==")] {
            let mut request = Request::new(Bytes::from_static(b"\x0a\x01s"));
            request.metadata_mut().insert("conclave-region", "eu-west-1".parse().unwrap());
            request.metadata_mut().insert("x-conclave-consistency", "stale; max-age=5".parse().unwrap());
            let signer = Signer::new(ID, Zeroizing::new(SECRET.to_owned()), token).unwrap();
            signer.sign(&mut request, "127.0.0.1:7400", PATH, now);
            let sent = request.metadata().get("authorization").unwrap().to_str().unwrap();
            assert!(sent.ends_with(&format!("Signature={}", expected(now, token))), "{sent}");
            assert!(!format!("{request:?}").contains("FwoGZX"));
        }
    }

    #[test]
    fn malformed_credentials_are_rejected() {
        let signer = |id, secret: &str, token| Signer::new(id, Zeroizing::new(secret.to_owned()), token);
        assert!(signer(ID, SECRET, None).is_some());
        assert!(signer("", SECRET, None).is_none());
        assert!(signer("AKIA\n", SECRET, None).is_none());
        assert!(signer(ID, "", None).is_none());
        assert!(signer(ID, SECRET, Some("a\nb")).is_none());
    }
}
