//! Diagnoses why a node would reject the client certificate.
//!
//! A node that rejects a certificate closes the connection, and the TLS alert with the reason is often lost. The client
//! can inspect the certificate and find the reason itself.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{ASN1Time, FromDer, GeneralName, X509Certificate};

/// The properties of a client certificate that can cause a node to reject it.
#[derive(Debug)]
pub(crate) struct LeafCertificate {
    /// The path, if the certificate came from a file.
    file: Option<Arc<Path>>,
    begins: Timestamp,
    expires: Timestamp,
    uris: usize,
}

impl LeafCertificate {
    /// Parses a certificate, or returns `None` if it is malformed.
    pub(crate) fn read(certificate: &CertificateDer<'_>, file: Option<Arc<Path>>) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
        let names = certificate.subject_alternative_name().ok()?;
        let names = names.iter().flat_map(|names| &names.value.general_names);
        let uris = names.filter(|name| matches!(name, GeneralName::URI(_))).count();
        let validity = certificate.validity();
        Some(Self { file, begins: time(validity.not_before), expires: time(validity.not_after), uris })
    }

    /// Returns the reason why a node would reject the certificate at `now`, if any.
    pub(crate) fn rejection_reason(&self, now: Timestamp) -> Option<String> {
        let Self { begins, expires, .. } = self;
        if *expires < now {
            return Some(format!("{self} expired on {expires}"));
        }
        if *begins > now {
            return Some(format!("{self} is not valid before {begins}"));
        }
        let found = match self.uris {
            1 => return None,
            0 => "no URI".to_owned(),
            several => format!("{several} URIs"),
        };
        let needed = "but must have exactly one to identify the caller";
        Some(format!("{self}, which expires on {expires}, has {found} among its subject alternative names, {needed}"))
    }

    pub(crate) const fn expires_at(&self) -> Timestamp {
        self.expires
    }
}

impl fmt::Display for LeafCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.file {
            Some(file) => write!(f, "the client certificate in {}", file.display()),
            None => f.write_str("the client certificate"),
        }
    }
}

/// Converts a certificate time to a timestamp. A certificate that never expires has an out-of-range date, which is
/// mapped to the maximum timestamp.
fn time(time: ASN1Time) -> Timestamp {
    Timestamp::from_second(time.timestamp()).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, SanType, date_time_ymd};

    use super::*;

    fn leaf(uris: &[&str]) -> LeafCertificate {
        let mut params = CertificateParams::new(vec!["billing.internal".to_owned()]).unwrap();
        params.subject_alt_names.extend(uris.iter().map(|uri| SanType::URI((*uri).try_into().unwrap())));
        params.not_before = date_time_ymd(2026, 1, 1);
        params.not_after = date_time_ymd(2026, 2, 1);
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        LeafCertificate::read(certificate.der(), Some(Path::new("/etc/billing.pem").into())).unwrap()
    }

    fn rejection_reason(uris: &[&str], now: &str) -> Option<String> {
        leaf(uris).rejection_reason(now.parse().unwrap())
    }

    #[test]
    fn rejection_reason_includes_file_and_date() {
        let file = "the client certificate in /etc/billing.pem";
        let valid = &["spiffe://corp/billing"];
        assert_eq!(rejection_reason(valid, "2026-01-15T00:00:00Z"), None);
        assert_eq!(
            rejection_reason(valid, "2026-02-02T00:00:00Z").unwrap(),
            format!("{file} expired on 2026-02-01T00:00:00Z")
        );
        assert_eq!(
            rejection_reason(valid, "2025-12-31T00:00:00Z").unwrap(),
            format!("{file} is not valid before 2026-01-01T00:00:00Z")
        );
        let without = rejection_reason(&[], "2026-01-15T00:00:00Z").unwrap();
        assert!(
            without.starts_with(&format!("{file}, which expires on 2026-02-01T00:00:00Z, has no URI ")),
            "{without}"
        );
        let two = rejection_reason(&["spiffe://a/b", "spiffe://a/c"], "2026-01-15T00:00:00Z").unwrap();
        assert!(two.contains(" has 2 URIs "), "{two}");
    }
}
