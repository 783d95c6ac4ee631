//! The errors of outbound requests.

use http::StatusCode;

use crate::tls::TlsError;

/// Why an outbound request failed. Error messages never quote the response.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The URL is not of the form `https://host[:port]/path`.
    #[error("the address is not a valid HTTPS URL")]
    Address,
    /// The credential contains characters that are invalid in a bearer token.
    #[error("the credential is not a valid bearer token")]
    Credential,
    /// The CA certificates cannot be loaded.
    #[error(transparent)]
    Authorities(#[from] TlsError),
    #[error("the system trust store has no CA certificates: install the ca-certificates package, or specify a CA file")]
    NoAuthorities,
    /// The egress rules deny every address of the host.
    #[error("outbound connections to this address are not allowed")]
    Forbidden,
    #[error("the request timed out")]
    Timeout,
    /// The TCP connection or the TLS handshake failed.
    #[error("the connection failed")]
    Connection(#[source] std::io::Error),
    /// The response is not valid HTTP.
    #[error("the response could not be read")]
    Http(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The status does not indicate success. [`crate::fetch`] accepts only 200 and 201.
    #[error("the server responded with status {0}")]
    Status(StatusCode),
    #[error("the response is too large or was truncated: check that the URL names the right endpoint, and retry")]
    Body,
}
