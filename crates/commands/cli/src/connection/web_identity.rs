//! Web identity: a role that is assumed with an OIDC token, such as a Kubernetes service account's or a CI job's.

use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use super::Environment;
use super::job_token::JobToken;
use crate::output::stdio;

pub(crate) const TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
pub(crate) const ROLE_ARN: &str = "AWS_ROLE_ARN";
pub(crate) const ROLE_SESSION_NAME: &str = "AWS_ROLE_SESSION_NAME";
/// The session name if neither an option nor the environment sets one.
pub(crate) const DEFAULT_SESSION_NAME: &str = "conclave-cli";

#[derive(Clone, Debug)]
pub(crate) enum Token {
    File(PathBuf),
    Job(JobToken),
}

#[derive(Clone, Debug)]
pub(crate) struct WebIdentity {
    pub(crate) token: Token,
    /// Required, but its absence is an error only if the caller has no other credentials.
    pub(crate) role_arn: Option<String>,
    pub(crate) role_session_name: String,
}

impl WebIdentity {
    pub(super) fn from_env(environment: Environment<'_>) -> Option<Self> {
        let role_arn = environment.text(ROLE_ARN);
        let token = match environment.path(TOKEN_FILE) {
            Some(file) => Token::File(file),
            // A job may have a token for other services, so only the role says that it is meant for the cluster.
            None => Token::Job(JobToken::from_env(environment).filter(|_| role_arn.is_some())?),
        };
        Some(Self {
            token,
            role_arn,
            role_session_name: environment.text(ROLE_SESSION_NAME).unwrap_or_else(|| DEFAULT_SESSION_NAME.to_owned()),
        })
    }
}

/// Describes the claims that decide which roles a token can assume. Does not verify the token.
pub(crate) fn describe_claims(token: &str) -> Option<String> {
    let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&payload).ok()?;
    let text =
        format!("the subject {}, the audience {} and the issuer {}", claims["sub"], claims["aud"], claims["iss"]);
    Some(stdio::escape(&text))
}
