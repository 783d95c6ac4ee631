//! Obtains a cluster's CA certificate from a server, given only the fingerprint of the CA's public key.
//!
//! The certificate comes from the chain in the TLS handshake, whose size rustls limits to 64 KiB. Nothing is sent after
//! the handshake. The fingerprint covers the key rather than the certificate, because a node may present a
//! cross-certificate of its CA.

use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use dial::{CertificateCheck, TrustedCertificates};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, version};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::peer_tls::{KeyDigest, key_digest};
use crate::pki;
use crate::tls::PROVIDER;

const PREFIX: &str = "sha256:";
/// Timeout for DNS, TCP and TLS together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The SHA-256 digest of a CA's `SubjectPublicKeyInfo`, written as `sha256:` and 64 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CaFingerprint(KeyDigest);

/// The text is not a complete fingerprint.
#[derive(Debug, thiserror::Error)]
#[error("a fingerprint is `sha256:` followed by 64 hexadecimal digits")]
pub struct InvalidFingerprint;

/// Why a server was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum PinError {
    #[error("its certificate was not issued by the CA with that fingerprint")]
    WrongAuthority,
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl CaFingerprint {
    /// Returns the fingerprint of the first certificate in `pem`.
    pub fn of(pem: &str) -> Option<Self> {
        pki::key_digest(pem).map(Self)
    }

    /// Returns the first certificate in `bundle` that has this fingerprint.
    pub fn find_in(self, bundle: &str) -> Option<String> {
        pki::certificates(bundle).ok()?.into_iter().find(|certificate| Self::of(certificate) == Some(self))
    }

    /// Returns the CA certificate in DER, once the server at `address` has proved that this CA certified its host name.
    pub async fn fetch(self, address: &str) -> Result<Vec<u8>, PinError> {
        let name = ServerName::try_from(pki::host_of(address)).map_err(io::Error::other)?;
        let builder = ClientConfig::builder_with_provider(PROVIDER.clone()).with_protocol_versions(&[&version::TLS13]);
        let builder = builder.map_err(io::Error::other)?.dangerous();
        let mut config = builder.with_custom_certificate_verifier(dial::verifier(Arc::new(self))).with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec()];
        let handshake = Box::pin(async {
            let addresses = dial::CLUSTER.resolve_address(address).await?;
            let socket = dial::connect(&addresses).await?;
            TlsConnector::from(Arc::new(config)).connect(name, socket).await
        });
        let result = timeout(CONNECT_TIMEOUT, handshake).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?;
        let stream = result.map_err(classify)?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        chain.iter().find(|certificate| self.matches(certificate)).map(|ca| ca.to_vec()).ok_or(PinError::WrongAuthority)
    }

    fn matches(self, certificate: &CertificateDer<'_>) -> bool {
        key_digest(certificate) == Some(self.0)
    }
}

fn classify(error: io::Error) -> PinError {
    use CertificateError::{BadSignature, UnknownIssuer};
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(UnknownIssuer | BadSignature)) => PinError::WrongAuthority,
        _ => PinError::Io(error),
    }
}

impl FromStr for CaFingerprint {
    type Err = InvalidFingerprint;

    fn from_str(text: &str) -> Result<Self, InvalidFingerprint> {
        let digits = text.strip_prefix(PREFIX).ok_or(InvalidFingerprint)?;
        let mut digest = KeyDigest::default();
        if digits.len() != 2 * digest.len() || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(InvalidFingerprint);
        }
        for (index, byte) in digest.iter_mut().enumerate() {
            *byte = u8::from_str_radix(&digits[2 * index..2 * index + 2], 16).map_err(|_| InvalidFingerprint)?;
        }
        Ok(Self(digest))
    }
}

impl fmt::Display for CaFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(PREFIX)?;
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl CertificateCheck for CaFingerprint {
    fn check_certificate(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        // Anyone can present the CA's certificate, so the leaf must chain to it, and nothing else is trusted.
        let ca = [leaf].into_iter().chain(intermediates).find(|certificate| self.matches(certificate));
        let ca = ca.ok_or(CertificateError::UnknownIssuer)?.clone().into_owned();
        TrustedCertificates::new(vec![ca]).check_certificate(leaf, intermediates, name, now)
    }
}
