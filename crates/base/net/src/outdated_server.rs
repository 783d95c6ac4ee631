//! Verifies the server certificate of a sealed node, which cannot renew it.
//!
//! A certificate is *outdated* if a trusted CA issued it, but for another time or host name. Its key may be on a retired
//! disk, together with a keyring that the unseal credential would decrypt. The CA's signature is therefore not enough:
//! the operator must also confirm the certificate's fingerprint.

use std::error::Error;
use std::io;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use dial::CertificateCheck;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, OtherError, RootCertStore};

use crate::client_cert::rejected::nearest_valid;
use crate::pki::PrivateKeyPem;
use crate::tls::{self, PROVIDER, TlsError};

/// An outdated certificate whose fingerprint was not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("its certificate {defect} (fingerprint {fingerprint})")]
pub struct OutdatedCertificate {
    defect: &'static str,
    pub fingerprint: String,
}

impl OutdatedCertificate {
    /// Searches the source chain of a failed call's error.
    pub fn find_in(error: &(dyn Error + 'static)) -> Option<Self> {
        if let Some(rustls::Error::InvalidCertificate(CertificateError::Other(other))) = error.downcast_ref() {
            return other.0.downcast_ref().cloned();
        }
        // `io::Error::source` skips the wrapped error itself.
        match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(wrapped) => Self::find_in(wrapped),
            None => Self::find_in(error.source()?),
        }
    }
}

/// Returns the SHA-256 digest of a DER certificate, in lowercase hexadecimal.
pub fn fingerprint(certificate: &[u8]) -> String {
    digest(&SHA256, certificate).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Like [`tls::client_config`], but also accepts the outdated certificates whose [`fingerprint`] is in `accepted`.
pub fn client_config(
    server_ca: &str,
    own: (&str, &PrivateKeyPem),
    accepted: Vec<String>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let mut config = Arc::unwrap_or_clone(tls::client_config(server_ca, Some(own))?);
    let verifier = Verifier { roots: tls::roots(server_ca, "server CA")?, accepted };
    config.dangerous().set_certificate_verifier(dial::verifier(Arc::new(verifier)));
    Ok(Arc::new(config))
}

#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    accepted: Vec<String>,
}

impl CertificateCheck for Verifier {
    fn check_certificate(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let leaf = ParsedCertificate::try_from(end_entity)?;
        let valid_at = nearest_valid(end_entity, now);
        let algorithms = PROVIDER.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &leaf,
            &self.roots,
            intermediates,
            valid_at.unwrap_or(now),
            algorithms,
        )?;
        let defect = match valid_at {
            Some(time) if time < now => "has expired",
            Some(_) => "is not valid yet",
            None if verify_server_name(&leaf, server_name).is_err() => "is not valid for this host name",
            None => return Ok(()),
        };
        let fingerprint = fingerprint(end_entity);
        if self.accepted.contains(&fingerprint) {
            return Ok(());
        }
        Err(CertificateError::Other(OtherError(Arc::new(OutdatedCertificate { defect, fingerprint }))).into())
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::pki::{CertificateAuthority, LEAF_VALIDITY};

    #[test]
    fn outdated_certificate_needs_the_ca_and_the_fingerprint() {
        let now = SystemTime::now();
        let [trusted, foreign] = ["ours", "theirs"].map(|name| CertificateAuthority::create(name, now).unwrap());
        let verify = |ca: &CertificateAuthority, host: &str, issued, is_accepted: bool| {
            let pem = ca.issue_server(&[host.to_owned()], issued).unwrap().certificate;
            let leaf = tls::certificates(&pem, "certificate").unwrap().remove(0);
            let accepted = vec![if is_accepted { fingerprint(&leaf) } else { fingerprint(b"another") }];
            let verifier = Verifier { roots: tls::roots(trusted.to_pem().0, "CA").unwrap(), accepted };
            let verified = verifier.check_certificate(&leaf, &[], &"node".try_into().unwrap(), UnixTime::now());
            verified.map_err(|error| OutdatedCertificate::find_in(&error).map(|outdated| outdated.defect))
        };
        assert_eq!(verify(&trusted, "node", now, false), Ok(()));
        for (host, issued, defect) in [
            ("node", now - LEAF_VALIDITY * 2, "has expired"),
            ("node", now + LEAF_VALIDITY, "is not valid yet"),
            ("former", now, "is not valid for this host name"),
        ] {
            assert_eq!(verify(&trusted, host, issued, false), Err(Some(defect)));
            assert_eq!(verify(&trusted, host, issued, true), Ok(()));
            assert_eq!(verify(&foreign, host, issued, true), Err(None));
        }
    }
}
