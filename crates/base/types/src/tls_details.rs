//! TLS parameters of a client connection, for audit records.

/// The protocol version and cipher suite of a connection, as IANA code points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TlsDetails {
    /// For example `0x0304` for TLS 1.3.
    pub version: u16,
    /// For example `0x1301` for `TLS_AES_128_GCM_SHA256`.
    pub cipher_suite: u16,
}

impl TlsDetails {
    /// Returns the version as CloudTrail spells it, or `None` if Conclave does not support it.
    pub const fn version_name(self) -> Option<&'static str> {
        match self.version {
            0x0303 => Some("TLSv1.2"),
            0x0304 => Some("TLSv1.3"),
            _ => None,
        }
    }

    /// Returns the IANA name of the cipher suite, or `None` if Conclave does not support it.
    pub const fn cipher_suite_name(self) -> Option<&'static str> {
        match self.cipher_suite {
            0x1301 => Some("TLS_AES_128_GCM_SHA256"),
            0x1302 => Some("TLS_AES_256_GCM_SHA384"),
            0x1303 => Some("TLS_CHACHA20_POLY1305_SHA256"),
            0xc02b => Some("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
            0xc02c => Some("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"),
            0xc02f => Some("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"),
            0xc030 => Some("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"),
            0xcca8 => Some("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256"),
            0xcca9 => Some("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256"),
            _ => None,
        }
    }
}
