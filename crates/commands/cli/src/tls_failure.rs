//! Classifies failed TLS handshakes. The client's public errors carry the rustls error only as text.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsFailure {
    /// The server's certificate names the configured CA, but was signed with another key.
    ServerOfOtherCluster,
    UnknownServerIssuer,
    ServerExpired,
    ClientNotTrusted,
    ClientExpired,
    Other,
}

impl TlsFailure {
    /// Returns the TLS failure in the description of a connection error, if there is one.
    pub fn from_description(description: &str) -> Option<Self> {
        const RUSTLS_ERRORS: [(&str, TlsFailure); 9] = [
            ("invalid peer certificate: BadSignature", TlsFailure::ServerOfOtherCluster),
            ("invalid peer certificate: UnknownIssuer", TlsFailure::UnknownServerIssuer),
            ("invalid peer certificate: certificate expired", TlsFailure::ServerExpired),
            ("invalid peer certificate", TlsFailure::Other),
            ("received fatal alert: DecryptError", TlsFailure::ClientNotTrusted),
            ("received fatal alert: UnknownCA", TlsFailure::ClientNotTrusted),
            ("received fatal alert: BadCertificate", TlsFailure::ClientNotTrusted),
            ("received fatal alert: CertificateExpired", TlsFailure::ClientExpired),
            ("received fatal alert", TlsFailure::Other),
        ];
        RUSTLS_ERRORS.iter().find(|(text, _)| description.contains(text)).map(|(_, failure)| *failure)
    }

    pub(crate) const fn hint(self) -> Option<&'static str> {
        Some(match self {
            Self::ServerOfOtherCluster => {
                "the CA in CONCLAVE_CA (--ca) does not belong to this cluster: source the cluster's `env` file again, \
                 or run `conclave login --cluster NAME` for a saved cluster. After a rotation of the server CA, add the \
                 new --ca-fingerprint or --ca"
            }
            Self::UnknownServerIssuer => {
                "the server's certificate is not trusted: check that CONCLAVE_ENDPOINTS (--endpoints) lists client \
                 ports (7400 by default) rather than peer ports, and that CONCLAVE_CA (--ca) belongs to this cluster. \
                 After a rotation of the server CA, a saved login needs the new --ca-fingerprint or --ca"
            }
            Self::ClientNotTrusted => {
                "the certificate in CONCLAVE_CERT (--cert) is not trusted by this cluster: source the cluster's `env` \
                 file again, or run `conclave login --cluster NAME` for a saved cluster"
            }
            Self::ClientExpired => {
                "the client certificate has expired: issue a new one with `conclave operator \
                issue-client`, `renew-root` for root, or `issue-root` for a tenant's root"
            }
            Self::ServerExpired | Self::Other => return None,
        })
    }
}
