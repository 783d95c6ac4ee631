//! HTTP requests to a source, with retries. Redirects are never followed, because requests carry credentials.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, anyhow};
use bytes::Bytes;
use http::header::{LOCATION, RETRY_AFTER};
use http::{Request, Response, StatusCode, Uri};
use net::pki::PrivateKeyPem;
use net::{ClientTls, FetchError, HttpClient, Proxies, Route, Trust};
use serde::Deserialize;
use types::report::Usage;

use super::ReadError;
use crate::backoff::{Retry, THROTTLE_TIMEOUT};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of attempts that end in a connection failure or a server error.
const MAX_FAILURES: u32 = 6;
/// Maximum size of a response. Vault returns a directory's entire listing at once.
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// Maximum length of a server's error message in a report.
const MAX_MESSAGE_CHARS: usize = 300;

/// How to reach a source.
#[derive(Debug, Default)]
pub struct Server {
    /// `https://host[:port][/path]`, or the same with `http`.
    pub url: String,
    /// The CA certificates to trust instead of the system's, in PEM.
    pub ca: Option<String>,
    /// A client certificate chain and its key, in PEM.
    pub identity: Option<(String, PrivateKeyPem)>,
    /// The name to verify in the server's certificate instead of its host.
    pub tls_name: Option<String>,
    /// Ignored for loopback addresses.
    pub proxies: Proxies,
}

impl Server {
    /// Returns whether requests would leave this machine unencrypted.
    pub fn is_insecure(&self) -> bool {
        self.uri().is_ok_and(|uri| uri.scheme_str() == Some("http") && !is_loopback(&uri))
    }

    fn uri(&self) -> Result<Uri, Usage> {
        let is_valid = |uri: &Uri| {
            matches!(uri.scheme_str(), Some("http" | "https"))
                && uri.query().is_none()
                && uri.authority().is_some_and(|authority| {
                    let text = authority.as_str();
                    !text.contains('@') && (authority.port_u16().is_some() || text == authority.host())
                })
        };
        // The URL is not quoted, because it may contain a password.
        let invalid = || Usage("the source's address must have the form https://HOST[:PORT]".to_owned());
        self.url.trim().parse::<Uri>().ok().filter(is_valid).ok_or_else(invalid)
    }
}

fn is_loopback(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// The connections to a source.
pub(super) struct Connection {
    client: HttpClient,
    /// The server's URL, without a trailing slash.
    pub(super) url: String,
}

impl Connection {
    pub(super) fn new(server: &Server) -> anyhow::Result<Self> {
        let uri = server.uri()?;
        let url = uri.to_string().trim_end_matches('/').to_owned();
        let tls = ClientTls {
            identity: server.identity.as_ref().map(|(chain, key)| (chain.as_str(), key)),
            server_name: server.tls_name.as_deref(),
            ..Trust::of(server.ca.as_deref()).into()
        };
        let proxies = if is_loopback(&uri) { Proxies::default() } else { server.proxies.clone() };
        let client = HttpClient::new(&uri, tls, Route { proxies, ..Route::default() })
            .with_context(|| format!("cannot connect to {url}"))?;
        Ok(Self { client, url })
    }

    /// Sends a read request until the server neither throttles it nor reports a temporary failure, or the retries are
    /// exhausted. `request` is called for each attempt, so that signatures stay fresh.
    pub(super) async fn send(
        &self,
        request: impl Fn() -> Option<Request<Bytes>>,
        is_throttled: impl Fn(&Response<Bytes>) -> bool,
    ) -> Result<Response<Bytes>, ReadError> {
        let mut retry = Retry::new(THROTTLE_TIMEOUT);
        let mut failures = 0;
        loop {
            let request = request().ok_or_else(|| ReadError::Secret("cannot encode the request".to_owned()))?;
            let sent = tokio::time::timeout(REQUEST_TIMEOUT, Box::pin(self.client.read(request, MAX_RESPONSE_BYTES)));
            match sent.await.unwrap_or(Err(FetchError::Timeout)) {
                Ok(response) if response.status() == StatusCode::TOO_MANY_REQUESTS || is_throttled(&response) => {
                    if retry.wait(retry_after(&response)).await {
                        continue;
                    }
                    return Err(ReadError::Fatal(anyhow!("{} keeps throttling requests: try again later", self.url)));
                }
                Ok(response) if response.status().is_redirection() => return Err(redirect_error(&response)),
                result => {
                    failures += 1;
                    if !is_temporary(&result) || failures == MAX_FAILURES || !retry.wait(Duration::ZERO).await {
                        return result.map_err(|error| self.fetch_error(error));
                    }
                }
            }
        }
    }

    fn fetch_error(&self, error: FetchError) -> ReadError {
        match error {
            FetchError::Body => ReadError::Secret(format!("the response exceeds {MAX_RESPONSE_BYTES} bytes")),
            error => ReadError::Fatal(anyhow::Error::new(error).context(format!("cannot reach {}", self.url))),
        }
    }
}

/// Converts an error response. `message` is the server's explanation, which might repeat the request's `token`.
pub(super) fn status_error(status: StatusCode, message: &str, token: Option<&str>) -> ReadError {
    let message = match token {
        Some(token) => message.replace(token, "[token]"),
        None => message.to_owned(),
    };
    let words = message.split_whitespace().collect::<Vec<_>>().join(" ");
    let message: String = words.chars().take(MAX_MESSAGE_CHARS).collect();
    let separator = if message.is_empty() { "" } else { ": " };
    let reason = format!("the source responded with {status}{separator}{message}");
    match status {
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => {
            ReadError::Fatal(anyhow::Error::msg(reason))
        }
        _ => ReadError::Secret(reason),
    }
}

/// Parses a response body. The parser's message is discarded, because it could quote a value.
pub(super) fn parse<'b, T: Deserialize<'b>>(body: &'b [u8]) -> Result<T, ReadError> {
    serde_json::from_slice(body).map_err(|_| unexpected_response())
}

pub(super) fn unexpected_response() -> ReadError {
    ReadError::Secret("the response has an unexpected format: check the source's address".to_owned())
}

fn is_temporary(result: &Result<Response<Bytes>, FetchError>) -> bool {
    match result {
        // Vault responds with 412 while a replica is catching up.
        Ok(response) => response.status().is_server_error() || response.status() == StatusCode::PRECONDITION_FAILED,
        // TLS errors have this kind.
        Err(FetchError::Connection(error)) => error.kind() != ErrorKind::InvalidData,
        Err(error) => matches!(error, FetchError::Timeout | FetchError::Http(_)),
    }
}

fn retry_after(response: &Response<Bytes>) -> Duration {
    let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    Duration::from_secs(seconds.unwrap_or(0))
}

fn redirect_error(response: &Response<Bytes>) -> ReadError {
    let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok()?.parse::<Uri>().ok());
    let origin = location.as_ref().and_then(|uri| {
        let port = uri.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
        Some(format!("{}://{}{port}", uri.scheme_str()?, uri.host()?))
    });
    ReadError::Secret(match origin {
        Some(origin) => format!(
            "the source redirects to {origin}, but credentials are never forwarded: if you trust that server, use it \
             as the source's address"
        ),
        None => "the source redirects to another path, which is not followed".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(url: &str) -> Server {
        Server { url: url.to_owned(), ..Server::default() }
    }

    #[test]
    fn invalid_addresses_are_rejected_without_quoting_them() {
        for url in ["vault:8200", "ftp://vault", "https://u:hunter2@vault", "https://vault?hunter2", "https://v:82000"]
        {
            assert!(!server(url).uri().unwrap_err().0.contains("hunter2"), "{url}");
        }
    }

    #[test]
    fn only_remote_plaintext_is_insecure() {
        assert!(server("http://vault:8200").is_insecure());
        for url in ["https://vault/", "http://localhost:8200", "http://127.0.0.1", "http://[::1]:8200"] {
            assert!(server(url).uri().is_ok() && !server(url).is_insecure(), "{url}");
        }
    }
}
