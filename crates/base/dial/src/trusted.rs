//! Server certificate verification that also accepts a certificate that is itself configured as trusted.
//!
//! `openssl req -x509` marks its certificates as CAs, and webpki rejects a CA as a server's own certificate. curl and
//! Go accept it if it is in the CA file, so operators expect that to work.

use std::sync::Arc;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::CertificateCheck;

/// Accepts a certificate that is trusted or has a trusted issuer. The host name and the dates are always checked.
#[derive(Debug)]
pub struct TrustedCertificates {
    trusted: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl TrustedCertificates {
    /// Ignores certificates that cannot be parsed, as system trust stores contain some.
    pub fn new(trusted: Vec<CertificateDer<'static>>) -> Arc<Self> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        Arc::new(Self { trusted, roots, algorithms: aws_lc_rs::default_provider().signature_verification_algorithms })
    }

    pub const fn roots(&self) -> &RootCertStore {
        &self.roots
    }
}

impl CertificateCheck for TrustedCertificates {
    fn check_certificate(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let parsed = ParsedCertificate::try_from(leaf)?;
        match verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all) {
            Err(_) if self.trusted.iter().any(|trusted| trusted == leaf) => check_validity(leaf, now)?,
            // The remedy is to trust the certificate, which webpki's own error does not suggest.
            Err(_) if is_self_issued(leaf) => return Err(CertificateError::UnknownIssuer.into()),
            result => result?,
        }
        verify_server_name(&parsed, name)
    }
}

/// Checks the dates of a certificate that is trusted without a chain.
pub fn check_validity(certificate: &CertificateDer<'_>, now: UnixTime) -> Result<(), Error> {
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
    match i64::try_from(now.as_secs()).unwrap_or(i64::MAX) {
        now if now < parsed.validity().not_before.timestamp() => Err(CertificateError::NotValidYet.into()),
        now if now > parsed.validity().not_after.timestamp() => Err(CertificateError::Expired.into()),
        _ => Ok(()),
    }
}

fn is_self_issued(certificate: &CertificateDer<'_>) -> bool {
    X509Certificate::from_der(certificate)
        .is_ok_and(|(_, parsed)| parsed.is_ca() && parsed.issuer() == parsed.subject())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;

    /// Returns a certificate like those of `openssl req -x509`, valid from 2020 to 2030.
    fn self_signed() -> CertificateDer<'static> {
        let mut params = CertificateParams::new(["vault.test".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2030, 1, 1);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().into()
    }

    #[test]
    fn configured_certificate_is_accepted_for_its_name_and_dates() {
        let trusted = self_signed();
        let verifier = TrustedCertificates::new(vec![trusted.clone()]);
        let verify = |leaf: &CertificateDer<'_>, name: &str, year: u64| {
            let now = UnixTime::since_unix_epoch(Duration::from_hours((year - 1970) * 365 * 24));
            verifier.check_certificate(leaf, &[], &name.try_into().unwrap(), now)
        };
        assert_eq!(verify(&trusted, "vault.test", 2025), Ok(()));
        assert!(verify(&trusted, "other.test", 2025).is_err());
        assert_eq!(verify(&trusted, "vault.test", 2019), Err(CertificateError::NotValidYet.into()));
        assert_eq!(verify(&trusted, "vault.test", 2031), Err(CertificateError::Expired.into()));
        assert_eq!(verify(&self_signed(), "vault.test", 2025), Err(CertificateError::UnknownIssuer.into()));
    }
}
