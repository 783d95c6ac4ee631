//! Certificates and credentials that settings refer to.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, ensure};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

/// A local file, or a file's contents that are stored in the cluster. Only the configuration file can specify a path, so
/// no API caller can make a node read a local file.
#[derive(Clone)]
pub(crate) enum Material {
    File(PathBuf),
    Stored(Arc<Zeroizing<String>>),
}

impl Material {
    pub(crate) const fn path(&self) -> Option<&PathBuf> {
        match self {
            Self::File(path) => Some(path),
            Self::Stored(_) => None,
        }
    }

    pub(crate) fn read_text(&self) -> anyhow::Result<String> {
        match self {
            Self::File(path) => files::read_text(path),
            Self::Stored(text) => Ok(text.as_str().to_owned()),
        }
    }

    /// Reads a secret. Fails if other users can read the file.
    pub(crate) fn read_private(&self) -> anyhow::Result<Zeroizing<String>> {
        self.path().map_or(Ok(()), |path| files::ensure_private(path))?;
        self.read_text().map(Zeroizing::new)
    }

    /// Reads and validates certificates, and returns them in PEM format.
    pub(crate) fn read_certificates(&self) -> anyhow::Result<String> {
        let text = match self {
            Self::File(path) => return super::read_certificates(path),
            Self::Stored(text) => text,
        };
        // The parser's error can quote the text, which may be a private key.
        let certificates = net::pki::certificates(text).unwrap_or_default().concat();
        ensure!(!certificates.is_empty(), "expected certificates in PEM format");
        net::tls::check_certificates(&certificates).context("the certificates are invalid")?;
        Ok(certificates)
    }
}

impl fmt::Display for Material {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Stored(_) => f.write_str("(in the cluster settings)"),
        }
    }
}

impl fmt::Debug for Material {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Material({self})")
    }
}

impl<'de> Deserialize<'de> for Material {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        PathBuf::deserialize(deserializer).map(Self::File)
    }
}

/// Never writes the contents.
impl Serialize for Material {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
