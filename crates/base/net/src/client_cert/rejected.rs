//! Rejects client certificates that were issued by a trusted CA but are unusable because they have expired, are not yet
//! valid, or do not contain exactly one URI.
//!
//! If they were rejected in the TLS handshake, most clients would report only a lost connection. Instead, the handshake
//! succeeds, every request is rejected with a message that names the certificate and the problem, and the connection
//! closes after the first rejection. Such requests never reach the handler.

use std::collections::HashMap;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};
use tokio::sync::Notify;
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

use crate::client_cert::expiry::validity;
use crate::identity::{ClientIdentity, IdentityError, uris};

/// Maximum length of a certificate's name in messages.
const NAME_CHARS: usize = 256;
/// Maximum number of names that the log throttle tracks.
const MAX_THROTTLED_NAMES: usize = 64;
/// Minimum interval between log lines for the same name.
const LOG_INTERVAL: Duration = Duration::from_mins(10);

/// Why a client certificate is unusable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ClientCertificateError {
    #[error("it expired on {}", date(*.0))]
    Expired(SystemTime),
    /// The certificate is not valid yet, or this machine's clock is behind.
    #[error("it is not valid before {}", date(*.0))]
    NotYetValid(SystemTime),
    /// The certificate has no valid client identity.
    #[error("{0}")]
    Name(#[source] IdentityError),
}

fn date(time: SystemTime) -> String {
    let seconds = time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let date = i64::try_from(seconds).ok().and_then(|seconds| ASN1Time::from_timestamp(seconds).ok());
    date.map_or_else(|| seconds.to_string(), |date| date.to_string())
}

/// Checks the validity period of `leaf` and returns its client identity.
///
/// # Correctness
/// Does not check who signed `leaf`. Verify it first.
pub(crate) fn validate_client(
    leaf: &CertificateDer<'_>,
    now: SystemTime,
) -> Result<ClientIdentity, ClientCertificateError> {
    match validity(leaf) {
        Some(valid) if *valid.end() < now => Err(ClientCertificateError::Expired(*valid.end())),
        Some(valid) if *valid.start() > now => Err(ClientCertificateError::NotYetValid(*valid.start())),
        Some(_) => ClientIdentity::from_certificate(leaf).map_err(ClientCertificateError::Name),
        None => Err(ClientCertificateError::Name(IdentityError::Malformed)),
    }
}

/// Returns the time closest to `now` at which a certificate is valid, or `None` if it is valid now or cannot be parsed.
pub(crate) fn nearest_valid(leaf: &CertificateDer<'_>, now: UnixTime) -> Option<UnixTime> {
    let valid = validity(leaf)?;
    let now = UNIX_EPOCH.checked_add(Duration::from_secs(now.as_secs()))?;
    let nearest = now.clamp(*valid.start(), *valid.end().max(valid.start()));
    if nearest == now { None } else { nearest.duration_since(UNIX_EPOCH).ok().map(UnixTime::since_unix_epoch) }
}

/// The rejection sent for every request on a connection.
#[derive(Debug)]
pub(crate) struct CertificateRejection {
    pub(crate) text: String,
    /// Notified once a request has been rejected, so that the connection can close.
    pub(crate) notified: Notify,
}

impl CertificateRejection {
    pub(crate) fn new(name: &str, fault: ClientCertificateError) -> Self {
        let text =
            format!("The client certificate {name} cannot be used: {fault}. Reconnect with a different certificate.");
        Self { text, notified: Notify::new() }
    }
}

/// Returns the URIs in a certificate, or its subject if it has none.
pub(crate) fn display_name(leaf: &CertificateDer<'_>) -> String {
    let Ok((_, certificate)) = X509Certificate::from_der(leaf) else { return String::new() };
    let uris = uris(&certificate).map(|uris| uris.join(", ")).unwrap_or_default();
    let name = if uris.is_empty() { certificate.subject().to_string() } else { uris };
    // Sanitize the name, which appears in a response and in the log.
    name.chars().filter(|c| !c.is_control()).take(NAME_CHARS).collect()
}

/// Limits log lines to one per name every ten minutes, so that a retrying client cannot flood the log.
#[derive(Debug, Default)]
pub struct LogThrottle(Mutex<HashMap<String, Instant>>);

impl LogThrottle {
    /// Returns whether `name` should be logged now, and records it if so. New names are suppressed while the table is
    /// full.
    pub fn should_log(&self, name: &str) -> bool {
        let mut throttle = self.0.lock();
        throttle.retain(|_, at| at.elapsed() < LOG_INTERVAL);
        if throttle.len() >= MAX_THROTTLED_NAMES || throttle.contains_key(name) {
            return false;
        }
        throttle.insert(name.to_owned(), Instant::now());
        true
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::pem::PemObject;

    use super::*;
    use crate::pki::{CertificateAuthority, LEAF_VALIDITY};

    #[test]
    fn validity_errors_include_the_date() {
        let issued = UNIX_EPOCH + Duration::from_secs(1_790_000_000);
        let authority = CertificateAuthority::create("clients", issued).unwrap();
        let client = authority.issue_client("spiffe://corp/billing", "billing", issued).unwrap();
        let leaf = CertificateDer::from_pem_slice(client.certificate.as_bytes()).unwrap();
        assert_eq!(validate_client(&leaf, issued).unwrap().uri(), "spiffe://corp/billing");

        let valid = validity(&leaf).unwrap();
        let late = issued + 2 * LEAF_VALIDITY;
        let early = issued - LEAF_VALIDITY;
        assert_eq!(validate_client(&leaf, late), Err(ClientCertificateError::Expired(*valid.end())));
        assert_eq!(validate_client(&leaf, early), Err(ClientCertificateError::NotYetValid(*valid.start())));
        let unix = |time: SystemTime| UnixTime::since_unix_epoch(time.duration_since(UNIX_EPOCH).unwrap());
        assert_eq!(nearest_valid(&leaf, unix(late)), Some(unix(*valid.end())));
        assert_eq!(nearest_valid(&leaf, unix(early)), Some(unix(*valid.start())));
        assert_eq!(nearest_valid(&leaf, unix(issued)), None);

        let rejected = CertificateRejection::new(&display_name(&leaf), ClientCertificateError::Expired(issued));
        assert!(
            rejected.text.contains("spiffe://corp/billing cannot be used: it expired on Sep 21"),
            "{}",
            rejected.text
        );
    }

    #[test]
    fn log_throttle_limits_repeats_and_names() {
        let throttle = LogThrottle::default();
        assert!(throttle.should_log("a") && !throttle.should_log("a") && throttle.should_log("b"));
        assert_eq!((0..1_000).filter(|name| throttle.should_log(&name.to_string())).count(), MAX_THROTTLED_NAMES - 2);
    }
}
