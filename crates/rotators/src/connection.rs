//! Outbound connections to databases, and their root certificates.

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use net::Stream as Socket;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::io::{AsyncReadExt, Join, Take, join};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use crate::config::InvalidConfig;

/// The timeout for connecting, including TCP and TLS.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of resolved addresses considered per host.
pub(crate) const MAX_ADDRESSES: usize = 8;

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

#[cfg(test)]
mod tests {
    use std::io;

    use rustls::CertificateError;
    use rustls::pki_types::ServerName;

    use super::*;

    #[test]
    fn name_mismatch_error_omits_host_names() {
        let expected = ServerName::try_from("called.example").unwrap().to_owned();
        let wrong = CertificateError::NotValidForNameContext { expected, presented: vec!["found.example".to_owned()] };
        let error = io::Error::other(rustls::Error::InvalidCertificate(wrong));
        assert!(error.to_string().contains("called.example") && error.to_string().contains("found.example"));
        assert_eq!(error_chain(&error), "invalid peer certificate: certificate not valid for this host");
    }
}
