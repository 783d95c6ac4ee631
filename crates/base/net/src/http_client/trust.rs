//! TLS configurations for servers outside the cluster.

use std::sync::{Arc, LazyLock};

use dial::{CertificateCheck, TrustedCertificates};
use rustls::ClientConfig;

use super::error::FetchError;
use super::thumbprints::ThumbprintVerifier;
use crate::pki::PrivateKeyPem;
use crate::tls::{PROVIDER, client_config_with, trusted_certificates};

static SYSTEM: LazyLock<Arc<TrustedCertificates>> =
    LazyLock::new(|| TrustedCertificates::new(rustls_native_certs::load_native_certs().certs));

/// Which server certificates to trust.
#[derive(Clone, Copy, Debug)]
pub enum Trust<'a> {
    /// These certificates, in PEM, and those that they have issued.
    Authorities(&'a str),
    /// Certificates issued by the system's CAs, or whose chain contains one of the thumbprints.
    System {
        /// Hex-encoded SHA-1 digests.
        thumbprints: &'a [Arc<str>],
    },
}

impl<'a> Trust<'a> {
    /// Trusts the certificates in `pem`, or else the system's CAs.
    pub fn of(pem: Option<&'a str>) -> Self {
        pem.map_or(Self::System { thumbprints: &[] }, Self::Authorities)
    }

    /// Builds a configuration without ALPN, with an optional client certificate chain and its key in PEM.
    pub fn client_config(self, own: Option<(&str, &PrivateKeyPem)>) -> Result<Arc<ClientConfig>, FetchError> {
        let check: Arc<dyn CertificateCheck> = match self {
            Self::Authorities(pem) => trusted_certificates(pem)?,
            Self::System { thumbprints: [] } if SYSTEM.roots().is_empty() => return Err(FetchError::NoAuthorities),
            Self::System { thumbprints: [] } => SYSTEM.clone(),
            Self::System { thumbprints } => Arc::new(ThumbprintVerifier {
                authorities: SYSTEM.roots().clone(),
                thumbprints: thumbprints.to_vec(),
                algorithms: PROVIDER.signature_verification_algorithms,
            }),
        };
        Ok(Arc::new(client_config_with(check, own)?))
    }
}

/// The TLS settings of a [`Connector`](crate::Connector).
#[derive(Clone, Copy, Debug)]
pub struct ClientTls<'a> {
    pub trust: Trust<'a>,
    /// A client certificate chain and its key, in PEM.
    pub identity: Option<(&'a str, &'a PrivateKeyPem)>,
    /// The name to verify instead of the server's host.
    pub server_name: Option<&'a str>,
    /// The protocol to offer in ALPN.
    pub protocol: &'a [u8],
}

impl<'a> From<Trust<'a>> for ClientTls<'a> {
    fn from(trust: Trust<'a>) -> Self {
        Self { trust, identity: None, server_name: None, protocol: b"http/1.1" }
    }
}
