//! TLS modes for database connections, named after PostgreSQL's `sslmode`.

use std::fmt;

/// The TLS requirement for a database connection. Variants are ordered from weakest to strictest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TlsMode {
    /// No TLS.
    Disable,
    /// Use TLS, unless the server reports that it does not support TLS.
    Prefer,
    /// TLS without certificate verification.
    Require,
    /// TLS with a certificate from a trusted CA.
    VerifyCa,
    /// TLS with a certificate that is issued by a trusted CA and matches the host name.
    VerifyFull,
}

impl TlsMode {
    /// All modes, weakest first.
    pub const ALL: [Self; 5] = [Self::Disable, Self::Prefer, Self::Require, Self::VerifyCa, Self::VerifyFull];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Disable => "disable",
            Self::Prefer => "prefer",
            Self::Require => "require",
            Self::VerifyCa => "verify-ca",
            Self::VerifyFull => "verify-full",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mode| mode.name() == name)
    }
}

impl fmt::Display for TlsMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_are_ordered_and_parse_by_name() {
        assert!(TlsMode::ALL.is_sorted());
        for mode in TlsMode::ALL {
            assert_eq!(TlsMode::from_name(mode.name()), Some(mode));
        }
        assert_eq!(TlsMode::from_name("Require"), None);
    }
}
