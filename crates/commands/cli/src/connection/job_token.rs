//! The OIDC token that a CI system issues to the job in which this command runs.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request, Uri};
use net::{HttpClient, Proxies, Route, Trust};
use serde::Deserialize;
use zeroize::Zeroizing;

use super::Environment;

/// The variable that a GitLab job declares in `id_tokens`.
pub(crate) const ID_TOKEN: &str = "CONCLAVE_ID_TOKEN";
pub(crate) const REQUEST_URL: &str = "ACTIONS_ID_TOKEN_REQUEST_URL";
pub(crate) const REQUEST_TOKEN: &str = "ACTIONS_ID_TOKEN_REQUEST_TOKEN";
pub(crate) const AUDIENCE: &str = "CONCLAVE_AUDIENCE";
pub(crate) const DEFAULT_AUDIENCE: &str = "conclave";
const MAX_RESPONSE_BYTES: usize = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(crate) enum JobToken {
    /// GitLab puts the token into a variable.
    Given(Zeroizing<String>),
    /// GitHub issues short-lived tokens on request.
    Requested { url: String, bearer: Zeroizing<String> },
}

impl fmt::Debug for JobToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobToken").finish_non_exhaustive()
    }
}

#[derive(Deserialize)]
struct Response {
    value: String,
}

impl JobToken {
    pub(super) fn from_env(environment: Environment<'_>) -> Option<Self> {
        if let Some(token) = environment.text(ID_TOKEN) {
            return Some(Self::Given(Zeroizing::new(token)));
        }
        let url = environment.text(REQUEST_URL)?;
        let separator = if url.contains('?') { '&' } else { '?' };
        let audience = environment.text(AUDIENCE).unwrap_or_else(|| DEFAULT_AUDIENCE.to_owned());
        let url = format!("{url}{separator}audience={}", env_file::urlencode(&audience).as_str());
        Some(Self::Requested { url, bearer: Zeroizing::new(environment.text(REQUEST_TOKEN)?) })
    }

    /// Returns a current token.
    pub(crate) async fn fetch(&self) -> anyhow::Result<Zeroizing<String>> {
        match self {
            Self::Given(token) => Ok(token.clone()),
            Self::Requested { url, bearer } => {
                Box::pin(request(url, bearer)).await.context("cannot get the job's token from GitHub Actions")
            }
        }
    }
}

/// Returns what a job has to declare so that its CI system issues a token, if this is such a job.
pub(super) fn missing_declaration(environment: Environment<'_>) -> Option<String> {
    let github = "`permissions: { id-token: write }`".to_owned();
    let gitlab = format!("`id_tokens: {{ {ID_TOKEN}: {{ aud: {DEFAULT_AUDIENCE} }} }}`");
    let mut systems = [("GITHUB_ACTIONS", github), ("GITLAB_CI", gitlab)].into_iter();
    let (_, declaration) = systems.find(|(marker, _)| environment.text(marker).is_some())?;
    Some(format!(
        "this job has no OIDC token for its role: add {declaration} to it. Inside `conclave run`, pass --no-isolate to \
         the outer command"
    ))
}

async fn request(url: &str, bearer: &str) -> anyhow::Result<Zeroizing<String>> {
    let url: Uri = url.parse().with_context(|| format!("{REQUEST_URL} is not a URL"))?;
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    ensure!(url.scheme_str() == Some("https") || is_loopback, "{REQUEST_URL} must start with https://");
    let proxies = if is_loopback { Proxies::default() } else { Proxies::from_env() };
    let client = HttpClient::new(&url, Trust::of(None).into(), Route { proxies, ..Route::default() })?;

    let authorization = HeaderValue::from_str(&Zeroizing::new(format!("Bearer {bearer}")));
    let mut authorization = authorization.with_context(|| format!("{REQUEST_TOKEN} is not a bearer token"))?;
    authorization.set_sensitive(true);
    let request = Request::get(url).header(AUTHORIZATION, authorization).body(Vec::new().into())?;
    let response = tokio::time::timeout(REQUEST_TIMEOUT, client.read(request, MAX_RESPONSE_BYTES)).await;
    let response = response.context("the request timed out")??;
    ensure!(response.status().is_success(), "the server responded with status {}", response.status());

    // The parser's errors could quote the token.
    let body = serde_json::from_slice::<Response>(response.body()).ok().filter(|body| !body.value.is_empty());
    Ok(Zeroizing::new(body.context("the response contains no token")?.value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::tests::Home;

    fn token(variables: &[(&'static str, &str)]) -> JobToken {
        Home::new(variables).with(JobToken::from_env).unwrap()
    }

    #[test]
    fn audience_is_appended_to_the_request() {
        for (given, audience, expected) in [
            ("https://a/t?api-version=2.0", "", "https://a/t?api-version=2.0&audience=conclave"),
            ("https://a/t", "api://x&y", "https://a/t?audience=api%3A%2F%2Fx%26y"),
        ] {
            let token = token(&[(REQUEST_URL, given), (REQUEST_TOKEN, "hunter2"), (AUDIENCE, audience)]);
            assert!(matches!(&token, JobToken::Requested { url, .. } if url == expected), "{given}");
            assert!(!format!("{token:?}").contains("hunter2"));
        }
    }
}
