//! Outbound connections to databases, and their root certificates.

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
pub(crate) const CLEARTEXT_PASSWORD_ERROR: &str = "the database asked for the password in cleartext, which the rotator \
     sends only over trusted TLS; update the rotator with the database's CA in --rotator-ca or with --tls-mode \
     require, and enable TLS on the database if it is off";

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
