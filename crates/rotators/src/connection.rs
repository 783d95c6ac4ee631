//! Outbound connections to databases, functions and services, and their root certificates.

use std::error::Error;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore, version};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, Join, Take, join};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::config::InvalidConfig;
use crate::egress::RotatorEgress;

/// The timeout for connecting, including DNS, TCP and TLS.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of resolved addresses considered per host.
pub(crate) const MAX_ADDRESSES: usize = 8;
/// The error for a host without any allowed address.
const NOT_ALLOWED: &str = "nobody may be called at the addresses of this host: they are the link's, a cloud's, those of \
                           the cluster itself, or not among allow_networks and allow_hosts in [rotation]";

/// The error for a login that is aborted because it would expose the password.
pub(crate) const CLEARTEXT_PASSWORD_ERROR: &str = "the server asks for the password as it is, over a connection on which others \
                                         may read it: let the server have TLS with a certificate that --rotator-ca \
                                         verifies, or choose --tls-mode require";

/// Maximum bytes received from a database in one session, or in one MySQL packet.
pub(crate) const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// A socket that returns EOF after a byte limit, for drivers that buffer without bound.
pub(crate) type Metered = Join<Take<OwnedReadHalf>, OwnedWriteHalf>;

pub(crate) fn metered(socket: TcpStream, bytes: usize) -> Metered {
    let (reads, writes) = socket.into_split();
    join(reads.take(bytes as u64), writes)
}

pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// Root certificates for verifying a server.
#[derive(Clone)]
pub(crate) struct Roots(Arc<[CertificateDer<'static>]>);

impl Roots {
    /// Loads the CAs in the PEM text, or else the system trust store.
    pub(crate) fn read(ca: Option<&str>) -> Result<Self, InvalidConfig> {
        let certificates: Vec<_> = match ca {
            Some(pem) => {
                let blocks = types::pem::certificates(pem.as_bytes()).map_err(|_| InvalidConfig::Ca)?.concat();
                let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(blocks.as_bytes()).collect();
                let read = read.map_err(|_| InvalidConfig::Ca)?;
                if read.iter().any(|one| RootCertStore::empty().add(one.clone()).is_err()) {
                    return Err(InvalidConfig::Ca);
                }
                read
            }
            // An empty trust store still allows plaintext endpoints. TLS connections then fail verification.
            None => rustls_native_certs::load_native_certs().certs,
        };
        Ok(Self(certificates.into()))
    }

    /// Builds a rustls root store, skipping unparsable certificates.
    pub(crate) fn store(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.0.iter().cloned());
        roots
    }

    /// Returns whether this exact certificate is one of the roots.
    pub(crate) fn has(&self, certificate: &CertificateDer<'_>) -> bool {
        self.0.iter().any(|one| one == certificate)
    }

    /// Builds a TLS 1.2 and 1.3 client configuration with these roots and ALPN protocols.
    pub(crate) fn tls(&self, protocols: &[&[u8]]) -> Result<ClientConfig, InvalidConfig> {
        let builder = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&version::TLS13, &version::TLS12])
            .map_err(|_| InvalidConfig::Ca)?;
        let mut config = builder.with_root_certificates(self.store()).with_no_client_auth();
        config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
        Ok(config)
    }
}

impl fmt::Debug for Roots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Roots({})", self.0.len())
    }
}

/// The prefix of rustls's message for a host name mismatch.
const WRONG_NAME: &str = "certificate not valid for name";
/// The replacement message, which omits the host names.
pub(crate) const WRONG_HOST: &str = "certificate not valid for this host";

/// Formats an error and its causes without duplicates. Some libraries repeat the cause in their own message, while the
/// messages of others are uninformative without it.
///
/// Host names are removed, because they may come from a secret's value.
pub(crate) fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let said = error.to_string();
        if !text.contains(&said) {
            text = format!("{text}: {said}");
        }
        cause = error.source();
    }
    if let Some(at) = text.find(WRONG_NAME) {
        text.truncate(at);
        text.push_str(WRONG_HOST);
    }
    text
}

pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Connects to a URL validated by [`crate::config::parse_url`], using TLS for `https`. Uses only addresses that
/// `callees` allows.
pub(crate) async fn connect(
    url: &Uri,
    tls: &Arc<ClientConfig>,
    callees: &dyn RotatorEgress,
) -> io::Result<Box<dyn Socket>> {
    let connecting = timeout(CONNECT_TIMEOUT, connect_now(url, tls, callees));
    connecting.await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
}

async fn connect_now(url: &Uri, tls: &Arc<ClientConfig>, callees: &dyn RotatorEgress) -> io::Result<Box<dyn Socket>> {
    let secure = url.scheme_str() == Some("https");
    let host = url.host().unwrap_or_default();
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let port = url.port_u16().unwrap_or(if secure { 443 } else { 80 });
    let found: Vec<SocketAddr> = lookup_host((host, port)).await?.take(MAX_ADDRESSES).collect();
    let allowed = callees.allowed(host, found).await;
    if allowed.is_empty() {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, NOT_ALLOWED));
    }
    let socket = TcpStream::connect(&allowed[..]).await?;
    socket.set_nodelay(true)?;
    if !secure {
        return Ok(Box::new(socket));
    }
    let name =
        ServerName::try_from(host.to_owned()).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    Ok(Box::new(TlsConnector::from(tls.clone()).connect(name, socket).await?))
}

#[cfg(test)]
mod tests {
    use rustls::CertificateError;

    use super::*;
    use crate::egress::{AllowedAddresses, DefaultEgress};

    #[derive(Debug)]
    struct DenyAll;

    impl RotatorEgress for DenyAll {
        fn allowed<'a>(&'a self, _: &'a str, _: Vec<SocketAddr>) -> AllowedAddresses<'a> {
            Box::pin(async { Vec::new() })
        }
    }

    #[tokio::test]
    async fn connects_only_to_allowed_addresses() {
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", server.local_addr().unwrap()).parse().unwrap();
        let tls = Arc::new(Roots::read(None).unwrap().tls(&[]).unwrap());
        assert!(connect(&url, &tls, &DefaultEgress).await.is_ok());
        let Err(rejected) = connect(&url, &tls, &DenyAll).await else { panic!("it was called") };
        assert_eq!(rejected.kind(), io::ErrorKind::PermissionDenied, "{rejected}");
    }

    #[test]
    fn name_mismatch_error_omits_host_names() {
        let expected = ServerName::try_from("called.example").unwrap().to_owned();
        let wrong = CertificateError::NotValidForNameContext { expected, presented: vec!["found.example".to_owned()] };
        let error = io::Error::other(rustls::Error::InvalidCertificate(wrong));
        assert!(error.to_string().contains("called.example") && error.to_string().contains("found.example"));
        assert_eq!(error_chain(&error), "invalid peer certificate: certificate not valid for this host");
    }
}
