//! The server that a URL names.

use std::net::SocketAddr;
use std::{fmt, io};

use http::Uri;
use http::uri::Scheme;

use super::error::FetchError;

const HTTP_PORT: u16 = 80;
const HTTPS_PORT: u16 = 443;

/// The host and port of a URI, displayed as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// IPv6 addresses are stored without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) is_tls: bool,
}

impl Origin {
    pub(crate) fn of(uri: &Uri) -> Result<Self, FetchError> {
        let authority = uri.authority().filter(|authority| !authority.as_str().contains('@'));
        let authority = authority.ok_or(FetchError::Address)?;
        let is_tls = uri.scheme() != Some(&Scheme::HTTP);
        let port = authority.port_u16().unwrap_or(if is_tls { HTTPS_PORT } else { HTTP_PORT });
        Ok(Self { host: authority.host().trim_matches(['[', ']']).to_owned(), port, is_tls })
    }

    pub(crate) async fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        dial::EXTERNAL.resolve(&self.host, self.port).await
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}
