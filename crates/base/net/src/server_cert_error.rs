//! Classifies TLS errors that indicate a connection to the wrong server.

use std::error::Error;
use std::io;

use rustls::{CertificateError, OtherError};

use crate::identity::IdentityError;

/// Why the server at an address is not the expected one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WrongServer {
    /// The server's certificate was issued by an unknown CA, such as the CA of the other port.
    UnknownCa,
    /// The server is a different node of the cluster.
    OtherNode,
    /// The server claims to be a node of the cluster, but its certificate was issued by an untrusted CA.
    UntrustedCa(UntrustedNodeCa),
}

/// The CAs involved when a node certificate of this cluster fails verification.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("its certificate was issued by the node CA \"{issuer}\", but the cluster trusts only {trusted}")]
pub struct UntrustedNodeCa {
    /// The issuer name in the certificate. The peer controls it, so it is escaped and truncated.
    pub(crate) issuer: String,
    pub(crate) trusted: String,
}

impl WrongServer {
    /// Searches the source chain of a failed call's error for evidence of a wrong server.
    pub fn of(error: &(dyn Error + 'static)) -> Option<Self> {
        Self::from_certificate_error(certificate_error(error)?)
    }

    fn from_certificate_error(rejection: &CertificateError) -> Option<Self> {
        match rejection {
            CertificateError::UnknownIssuer => Some(Self::UnknownCa),
            CertificateError::Other(OtherError(why)) => match why.downcast_ref::<UntrustedNodeCa>() {
                Some(untrusted) => Some(Self::UntrustedCa(untrusted.clone())),
                None => (why.downcast_ref() == Some(&IdentityError::OtherNode)).then_some(Self::OtherNode),
            },
            _ => None,
        }
    }
}

/// Returns why one of this crate's verifiers rejected a certificate. rustls displays only the `Debug` form.
pub fn certificate_rejection(error: &(dyn Error + 'static)) -> Option<String> {
    match certificate_error(error)? {
        CertificateError::Other(OtherError(why)) => Some(format!("invalid peer certificate: {why}")),
        _ => None,
    }
}

fn certificate_error<'e>(mut error: &'e (dyn Error + 'static)) -> Option<&'e CertificateError> {
    loop {
        if let Some(rustls::Error::InvalidCertificate(rejection)) = error.downcast_ref() {
            return Some(rejection);
        }
        // `io::Error::source` skips the wrapped error itself, so unwrap it explicitly.
        match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(wrapped) => error = wrapped,
            None => error = error.source()?,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn certificate_error_is_found_inside_io_errors() {
        let of = |rejection: CertificateError| {
            let rejected = io::Error::new(io::ErrorKind::InvalidData, rustls::Error::InvalidCertificate(rejection));
            WrongServer::of(&io::Error::other(rejected))
        };
        let identity = |error: IdentityError| CertificateError::Other(OtherError(Arc::new(error)));
        assert_eq!(of(CertificateError::UnknownIssuer), Some(WrongServer::UnknownCa));
        assert_eq!(of(identity(IdentityError::OtherNode)), Some(WrongServer::OtherNode));
        assert_eq!(of(identity(IdentityError::OtherCluster)), None);
        assert_eq!(of(CertificateError::Expired), None);
        assert_eq!(WrongServer::of(&io::Error::from(io::ErrorKind::ConnectionRefused)), None);
    }

    #[test]
    fn rejection_is_described_in_words() {
        let rejection = CertificateError::Other(OtherError(Arc::new(IdentityError::OtherNode)));
        let error = io::Error::other(rustls::Error::InvalidCertificate(rejection));
        assert!(certificate_rejection(&error).unwrap().ends_with("belongs to a different node than expected"));
    }
}
