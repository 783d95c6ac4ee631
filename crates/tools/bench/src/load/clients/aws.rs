//! Requests to Conclave's Secrets Manager and KMS APIs, each with its own SigV4 signature.

use std::fmt;

use anyhow::{Result, bail};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{self, HMAC_SHA256, Key};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue, Request};
use http_body_util::Full;
use jiff::Timestamp;
use serde::Deserialize;

use super::{HttpsConnection, NO_LOOKUP, Operation, token, verify_signature, verify_value, verify_version};
use crate::load::dataset::{Dataset, name};

pub(crate) const SIGNING_ALIAS: &str = "alias/bench";
const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const JSON: &str = "application/x-amz-json-1.1";
const SECRETS_MANAGER: Service = Service { signing_name: "secretsmanager", target_prefix: "secretsmanager" };
const KMS: Service = Service { signing_name: "kms", target_prefix: "TrentService" };

#[derive(Clone, Copy)]
struct Service {
    signing_name: &'static str,
    target_prefix: &'static str,
}

#[derive(Clone)]
pub(crate) struct Credentials {
    pub(crate) access_key_id: String,
    pub(crate) secret_access_key: String,
    pub(crate) session_token: Option<String>,
    pub(crate) region: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({})", self.access_key_id)
    }
}

/// A client whose signatures all carry its creation time, so it is only valid for a few minutes.
#[derive(Debug)]
pub(crate) struct AwsClient {
    connection: HttpsConnection,
    get: Signer,
    put: Signer,
    sign: Signer,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version<'a> {
    version_id: &'a str,
    secret_string: Option<&'a str>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Signed<'a> {
    signature: &'a str,
}

impl AwsClient {
    pub(crate) fn new(connection: HttpsConnection, credentials: &Credentials) -> Result<Self> {
        let signer =
            |service, operation| Signer::new(service, operation, connection.host()?, credentials, Timestamp::now());
        Ok(Self {
            get: signer(SECRETS_MANAGER, "GetSecretValue")?,
            put: signer(SECRETS_MANAGER, "PutSecretValue")?,
            sign: signer(KMS, "Sign")?,
            connection,
        })
    }

    pub(crate) async fn send(&mut self, operation: Operation, secret: usize, dataset: &Dataset) -> Result<()> {
        let name = name(secret);
        match operation {
            Operation::Put => {
                let token = token();
                let value = dataset.value(secret);
                let body =
                    format!(r#"{{"SecretId":"{name}","ClientRequestToken":"{token}","SecretString":"{value}"}}"#);
                let response = self.connection.send(self.put.request(body)?).await?;
                verify_version(serde_json::from_slice::<Version<'_>>(&response)?.version_id, &token)
            }
            Operation::Get => {
                let response = self.connection.send(self.get.request(format!(r#"{{"SecretId":"{name}"}}"#))?).await?;
                let found: Version<'_> = serde_json::from_slice(&response)?;
                verify_value(found.secret_string.map(str::as_bytes), secret, dataset)
            }
            Operation::Sign => {
                let message = STANDARD.encode(dataset.value(secret));
                let body = format!(
                    r#"{{"KeyId":"{SIGNING_ALIAS}","SigningAlgorithm":"ECDSA_SHA_256","Message":"{message}"}}"#
                );
                let response = self.connection.send(self.sign.request(body)?).await?;
                verify_signature(serde_json::from_slice::<Signed<'_>>(&response)?.signature, secret, dataset)
            }
            Operation::Create => bail!("secrets are created over gRPC"),
            Operation::GetByArn | Operation::ListByPrefix => bail!(NO_LOOKUP),
        }
    }
}

/// Signs requests for one operation. Everything that does not depend on the body is computed once, which leaves two
/// hashes and one HMAC per request.
pub(crate) struct Signer {
    headers: HeaderMap,
    key: Key,
    /// The canonical request without the body's hash.
    canonical_request: String,
    /// The string to sign without the canonical request's hash.
    string_to_sign: String,
    /// The `Authorization` header without the signature.
    authorization: String,
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Signer")
    }
}

impl Signer {
    fn new(service: Service, operation: &str, host: &str, credentials: &Credentials, time: Timestamp) -> Result<Self> {
        let target = format!("{}.{operation}", service.target_prefix);
        let headers = [("content-type", JSON), ("host", host), ("x-amz-target", &target)];
        Self::with_headers(service.signing_name, "/", &headers, credentials, time)
    }

    /// Creates a signer for a method of Conclave's gRPC API.
    pub(crate) fn grpc(method: &str, host: &str, credentials: &Credentials) -> Result<Self> {
        let mut signer = Self::with_headers("conclave", method, &[("host", host)], credentials, Timestamp::now())?;
        // HTTP/2 sends the host as `:authority`.
        signer.headers.remove("host");
        Ok(signer)
    }

    fn with_headers(
        service: &str,
        path: &str,
        headers: &[(&'static str, &str)],
        credentials: &Credentials,
        time: Timestamp,
    ) -> Result<Self> {
        let date_time = time.strftime("%Y%m%dT%H%M%SZ").to_string();
        let scope = format!("{}/{}/{service}/aws4_request", time.strftime("%Y%m%d"), credentials.region);
        let mut signed = headers.to_vec();
        signed.push(("x-amz-date", &date_time));
        signed.extend(credentials.session_token.as_deref().map(|token| ("x-amz-security-token", token)));
        signed.sort_unstable();
        let names = signed.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
        let lines = signed.iter().map(|(name, value)| format!("{name}:{value}")).collect::<Vec<_>>().join("\n");
        let mut headers = HeaderMap::new();
        for (name, value) in signed {
            headers.insert(name, value.parse()?);
        }

        let secret = Key::new(HMAC_SHA256, format!("AWS4{}", credentials.secret_access_key).as_bytes());
        let derive = |key: Key, part: &str| Key::new(HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref());
        let key_id = &credentials.access_key_id;
        Ok(Self {
            headers,
            key: scope.split('/').fold(secret, derive),
            canonical_request: format!("POST\n{path}\n\n{lines}\n\n{names}\n"),
            string_to_sign: format!("{ALGORITHM}\n{date_time}\n{scope}\n"),
            authorization: format!("{ALGORITHM} Credential={key_id}/{scope}, SignedHeaders={names}, Signature="),
        })
    }

    fn request(&self, body: String) -> Result<Request<Full<Bytes>>> {
        let headers = self.sign(body.as_bytes())?;
        let mut request = Request::post("/").body(body.into())?;
        *request.headers_mut() = headers;
        Ok(request)
    }

    /// Returns the headers of a request with this body.
    pub(crate) fn sign(&self, body: &[u8]) -> Result<HeaderMap> {
        let canonical_request = append_hex(&self.canonical_request, digest(&SHA256, body));
        let string_to_sign = append_hex(&self.string_to_sign, digest(&SHA256, canonical_request.as_bytes()));
        let authorization = append_hex(&self.authorization, hmac::sign(&self.key, string_to_sign.as_bytes()));
        let mut headers = self.headers.clone();
        headers.insert(AUTHORIZATION, HeaderValue::try_from(authorization)?);
        Ok(headers)
    }
}

fn append_hex(prefix: &str, bytes: impl AsRef<[u8]>) -> String {
    [prefix, &hex::encode(bytes)].concat()
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use net::pki::CertificateAuthority;
    use testkit::SignedClient;

    use super::*;

    #[test]
    fn signature_matches_the_aws_signer() {
        let host = "127.0.0.1:7400";
        let body = r#"{"SecretId":"a"}"#;
        let now = SystemTime::now();
        let authority = CertificateAuthority::create("test", now).unwrap();
        let long_term = SignedClient::new(host, authority.to_pem().0, "id", "secret", "eu-west-1").unwrap();
        let session = long_term.with_session("id", "secret", "token");
        for (reference, session_token) in [(long_term, None), (session, Some("token".to_owned()))] {
            let credentials = Credentials {
                access_key_id: "id".to_owned(),
                secret_access_key: "secret".to_owned(),
                session_token,
                region: "eu-west-1".to_owned(),
            };
            let signer =
                Signer::new(SECRETS_MANAGER, "GetSecretValue", host, &credentials, now.try_into().unwrap()).unwrap();
            let expected = reference.sign(reference.request("GetSecretValue", body), now).unwrap();
            assert_eq!(signer.request(body.to_owned()).unwrap().headers(), expected.headers());
        }
    }
}
