//! TLS for database connections, with the `sslmode` semantics of PostgreSQL clients.
//!
//! An unverifiable certificate fails the connection only in modes that require verification. In `prefer` the connection
//! continues, with or without TLS, but no cleartext password is sent. Otherwise an on-path attacker could present any
//! certificate, request the password in cleartext, and receive it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use dial::CertificateCheck;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, Error, version};
use types::TlsMode;

use crate::config::InvalidConfig;
use crate::connection::{Roots, provider};

/// The CAs for database certificates. The system trust store is loaded on first use.
#[derive(Clone, Debug)]
pub(crate) struct TrustAnchors {
    given: Option<Roots>,
    /// Holds `None` if the system has no CAs, in which case no certificate is valid.
    chain: Arc<OnceLock<Option<Arc<WebPkiServerVerifier>>>>,
}

impl TrustAnchors {
    /// Uses the CAs in the PEM text, or else the system trust store.
    pub(crate) fn read(ca: Option<&str>) -> Result<Self, InvalidConfig> {
        Ok(Self { given: ca.map(|ca| Roots::read(Some(ca))).transpose()?, chain: Arc::default() })
    }

    /// Returns whether CAs were configured, as opposed to using the system trust store.
    pub(crate) const fn is_configured(&self) -> bool {
        self.given.is_some()
    }

    /// Returns whether this exact certificate was configured as a CA.
    fn contains(&self, certificate: &CertificateDer<'_>) -> bool {
        self.given.as_ref().is_some_and(|given| given.has(certificate))
    }

    fn chain(&self) -> Option<Arc<WebPkiServerVerifier>> {
        let read = || {
            let given = self.given.clone();
            let roots = given.or_else(|| Roots::read(None).ok())?.store();
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build().ok()
        };
        self.chain.get_or_init(read).clone()
    }
}

/// The TLS requirements of a connection.
#[derive(Clone, Debug)]
pub(crate) struct Tls {
    pub(crate) mode: TlsMode,
    pub(crate) authorities: TrustAnchors,
}

impl Tls {
    /// Returns the client configuration for one handshake, and a handle that receives its verification result.
    pub(crate) fn client(&self) -> Result<(ClientConfig, ServerTrust), Error> {
        let trust = ServerTrust { is_demanded: self.mode >= TlsMode::Require, is_verified: Arc::default() };
        let demand = match self.mode {
            TlsMode::VerifyFull => Verification::Host,
            TlsMode::VerifyCa => Verification::Authority,
            // As in PostgreSQL clients, configuring a CA implies that certificates should be verified.
            _ if self.authorities.is_configured() => Verification::Authority,
            TlsMode::Disable | TlsMode::Prefer | TlsMode::Require => Verification::Nothing,
        };
        let verifier =
            Verifier { authorities: self.authorities.clone(), demand, is_verified: trust.is_verified.clone() };
        let config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&version::TLS13, &version::TLS12])?
            .dangerous()
            .with_custom_certificate_verifier(dial::verifier(Arc::new(verifier)))
            .with_no_client_auth();
        Ok((config, trust))
    }
}

/// The level of trust in a server after the handshake.
#[derive(Clone, Debug)]
pub(crate) struct ServerTrust {
    /// True if the mode requires TLS. The mode then also defines which certificates are acceptable.
    is_demanded: bool,
    is_verified: Arc<AtomicBool>,
}

impl ServerTrust {
    /// Returns whether the certificate chains to a trusted CA and matches the host.
    pub(crate) fn is_verified(&self) -> bool {
        self.is_verified.load(Ordering::Relaxed)
    }

    /// Returns whether the server may receive a cleartext password.
    pub(crate) fn allows_cleartext_password(&self) -> bool {
        self.is_demanded || self.is_verified()
    }
}

/// How much of a certificate must be verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verification {
    Nothing,
    Authority,
    Host,
}

#[derive(Debug)]
struct Verifier {
    authorities: TrustAnchors,
    demand: Verification,
    is_verified: Arc<AtomicBool>,
}

impl CertificateCheck for Verifier {
    fn check_certificate(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let verified = match self.authorities.chain() {
            Some(chain) => chain.verify_server_cert(end_entity, intermediates, server_name, &[], now).map(drop),
            None => Err(CertificateError::UnknownIssuer.into()),
        };
        let verified = match verified {
            Err(error) if is_ca_used_as_end_entity(&error) && self.authorities.contains(end_entity) => {
                let certificate = ParsedCertificate::try_from(end_entity)?;
                verify_server_name(&certificate, server_name)
            }
            verified => verified,
        };
        match verified {
            Ok(()) => {
                self.is_verified.store(true, Ordering::Relaxed);
                Ok(())
            }
            Err(error)
                if self.demand == Verification::Nothing
                    || self.demand == Verification::Authority && is_name_mismatch(&error) =>
            {
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}

/// Returns whether the error reports a CA certificate used as a server certificate, such as one generated by
/// `openssl req -x509`. The validity period has already been checked. rustls has no variant for this error.
fn is_ca_used_as_end_entity(error: &Error) -> bool {
    matches!(error, Error::InvalidCertificate(CertificateError::Other(other)) if other.to_string() == "CaUsedAsEndEntity")
}

/// Returns whether only the host name is wrong. The name is checked last.
const fn is_name_mismatch(error: &Error) -> bool {
    matches!(
        error,
        Error::InvalidCertificate(CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. })
    )
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

    use super::*;

    /// Generates a self-signed server certificate that is also a CA, as in PostgreSQL's manual.
    fn self_signed_certificate() -> rcgen::Certificate {
        let mut params = CertificateParams::new(["db".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap()
    }

    #[test]
    fn configured_self_signed_certificate_is_trusted() {
        let own = self_signed_certificate();
        let other = self_signed_certificate();
        for (given, demand, host, is_valid) in [
            (&own, Verification::Host, "db", true),
            (&own, Verification::Host, "db2", false),
            (&own, Verification::Authority, "db2", true),
            (&other, Verification::Authority, "db", false),
        ] {
            let authorities = TrustAnchors::read(Some(&given.pem())).unwrap();
            let is_verified = Arc::<AtomicBool>::default();
            let verifier = Verifier { authorities, demand, is_verified: is_verified.clone() };
            let name = ServerName::try_from(host).unwrap();
            let verified = verifier.check_certificate(own.der(), &[], &name, UnixTime::now());
            assert_eq!(verified.is_ok(), is_valid, "{demand:?} {host}: {verified:?}");
            assert_eq!(is_verified.load(Ordering::Relaxed), is_valid && host == "db", "{demand:?} {host}");
        }
    }
}
