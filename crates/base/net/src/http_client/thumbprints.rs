//! Server verification by certificate thumbprint, as AWS IAM does for identity providers.
//!
//! A certificate from a trusted CA needs no thumbprint. Otherwise one certificate in the chain must match a thumbprint,
//! the SHA-1 digest that the IAM API defines. The host name and validity period are always checked.

use std::fmt::Write;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use dial::{CertificateCheck, check_validity};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{Error, RootCertStore};

/// Accepts a server whose certificate is from a trusted CA or whose chain matches a thumbprint.
#[derive(Debug)]
pub(crate) struct ThumbprintVerifier {
    pub(crate) authorities: RootCertStore,
    /// Hex-encoded.
    pub(crate) thumbprints: Vec<Arc<str>>,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

impl ThumbprintVerifier {
    fn matches_thumbprint(&self, certificate: &CertificateDer<'_>) -> bool {
        let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, certificate);
        let digits = digest.as_ref().iter().fold(String::new(), |mut digits, byte| {
            // Writing to a `String` cannot fail.
            _ = write!(digits, "{byte:02x}");
            digits
        });
        self.thumbprints.iter().any(|known| known.eq_ignore_ascii_case(&digits))
    }
}

impl CertificateCheck for ThumbprintVerifier {
    fn check_certificate(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        verify_server_name(&certificate, server_name)?;
        let by = |authorities: &RootCertStore| {
            verify_server_cert_signed_by_trust_anchor(
                &certificate,
                authorities,
                intermediates,
                now,
                self.algorithms.all,
            )
        };
        by(&self.authorities).or_else(|unknown| {
            if self.matches_thumbprint(end_entity) {
                return check_validity(end_entity, now);
            }
            let mut known = RootCertStore::empty();
            // Check validity here, because a trust anchor has no validity period.
            let certificates =
                intermediates.iter().filter(|one| self.matches_thumbprint(one) && check_validity(one, now).is_ok());
            known.add_parsable_certificates(certificates.map(|one| one.clone().into_owned()));
            if known.is_empty() { Err(unknown) } else { by(&known) }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use rustls::pki_types::pem::PemObject;

    use super::*;
    use crate::pki::CertificateAuthority;

    fn der(pem: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
    }

    fn thumbprint(certificate: &CertificateDer<'_>) -> Arc<str> {
        let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, certificate);
        digest.as_ref().iter().map(|byte| format!("{byte:02X}")).collect::<String>().into()
    }

    #[test]
    fn thumbprint_trust_checks_host_and_validity() {
        let now = SystemTime::now();
        let authority = CertificateAuthority::create("identity", now).unwrap();
        let server = der(&authority.issue_server(&["idp.example".to_owned()], now).unwrap().certificate);
        let authority = der(authority.to_pem().0);
        let outsider = der(CertificateAuthority::create("other", now).unwrap().to_pem().0);
        let verify = |known: &CertificateDer<'_>, host: &'static str, at: SystemTime| {
            let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
            let thumbprints = vec![thumbprint(known)];
            let verifier = ThumbprintVerifier { authorities: RootCertStore::empty(), thumbprints, algorithms };
            let at = UnixTime::since_unix_epoch(at.duration_since(SystemTime::UNIX_EPOCH).unwrap());
            let name = ServerName::try_from(host).unwrap();
            verifier.check_certificate(&server, std::slice::from_ref(&authority), &name, at)
        };
        let later = now + Duration::from_secs(100 * 365 * 86_400);
        for known in [&authority, &server] {
            assert!(verify(known, "idp.example", now).is_ok());
            assert!(verify(known, "other.example", now).is_err());
            assert!(verify(known, "idp.example", later).is_err());
        }
        assert!(verify(&outsider, "idp.example", now).is_err());
    }
}
