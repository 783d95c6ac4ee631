//! The format of a secret that holds an object store's access key.

use serde::Deserialize;
use zeroize::Zeroizing;

use crate::Credentials;

impl Credentials {
    /// Parses a secret's value. The parser's error is discarded, because it could quote the value.
    pub fn from_json(json: &[u8]) -> Option<Self> {
        let AccessKey { access_key_id, secret_access_key, session_token } = serde_json::from_slice(json).ok()?;
        Some(Self {
            access_key_id,
            secret_access_key: Zeroizing::new(secret_access_key),
            session_token: session_token.map(Zeroizing::new),
        })
    }
}

/// Object store credentials, as stored in a secret. Accepts the field names of AWS's various tools.
#[derive(Deserialize)]
struct AccessKey {
    #[serde(alias = "AccessKeyId", alias = "accessKeyId", alias = "aws_access_key_id")]
    access_key_id: String,
    #[serde(alias = "SecretAccessKey", alias = "secretAccessKey", alias = "aws_secret_access_key")]
    secret_access_key: String,
    #[serde(default, alias = "SessionToken", alias = "sessionToken", alias = "aws_session_token")]
    session_token: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_aws_credential_field_names() {
        for json in [
            r#"{"access_key_id": "AKIA", "secret_access_key": "s"}"#,
            r#"{"AccessKeyId": "AKIA", "SecretAccessKey": "s", "Status": "Active"}"#,
            r#"{"aws_access_key_id": "AKIA", "aws_secret_access_key": "s"}"#,
        ] {
            let key = Credentials::from_json(json.as_bytes()).unwrap();
            assert_eq!((&*key.access_key_id, &**key.secret_access_key), ("AKIA", "s"));
            assert!(key.session_token.is_none());
        }
        assert!(Credentials::from_json(b"AKIA").is_none() && Credentials::from_json(b"{}").is_none());
    }
}
