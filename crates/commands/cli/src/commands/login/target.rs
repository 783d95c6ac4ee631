//! Turns the short form of `conclave login` into endpoints and a CA file.

use std::net::Ipv6Addr;
use std::path::PathBuf;

use access::DEFAULT_PORT;
use anyhow::bail;
use client::sessions::ClusterInfo;
use files::Access;
use http::uri::Authority;
use net::pinned_ca::{CaFingerprint, PinError};
use tempfile::TempDir;
use types::report::Usage;

use crate::commands::block_on;
use crate::error::with_hint;

const INVALID_ADDRESS: &str = "the address must be HOST, HOST:PORT, [IPV6]:PORT or https://HOST:PORT";
const WRONG_AUTHORITY_HINT: &str = "check the address, and ask an administrator for the current login command. The \
     fingerprint changes when the server CA is rotated. If the server does not present its CA, pass --ca FILE instead";

/// A CA certificate that a server was verified with. It stays in a temporary file until the login has succeeded.
pub(super) struct FetchedCa {
    fingerprint: CaFingerprint,
    directory: TempDir,
}

impl FetchedCa {
    /// Tries each endpoint until one is verified. Sends no credential.
    pub(super) fn fetch(fingerprint: CaFingerprint, endpoints: &str) -> anyhow::Result<Self> {
        let certificate = block_on(first_verified(fingerprint, endpoints))?;
        let fetched = Self { fingerprint, directory: tempfile::tempdir()? };
        let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
        fetched.write(&pem::encode_config(&pem::Pem::new("CERTIFICATE", certificate), config))?;
        Ok(fetched)
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.path().join("ca.pem")
    }

    /// Switches to the self-signed certificate for the same key. The handshake may have had only a cross-certificate,
    /// which OpenSSL does not accept as a root when the file is passed on to a service.
    pub(super) fn prefer_root(&self, cluster: Option<&ClusterInfo>) -> anyhow::Result<()> {
        let root = cluster.and_then(|cluster| self.fingerprint.find_in(cluster.server_ca.as_ref()?));
        root.map_or(Ok(()), |root| self.write(&root))
    }

    fn write(&self, certificate: &str) -> anyhow::Result<()> {
        files::replace(&self.path(), Access::Private, certificate.as_bytes())
    }
}

async fn first_verified(fingerprint: CaFingerprint, endpoints: &str) -> anyhow::Result<Vec<u8>> {
    let mut failures = Vec::new();
    let mut has_wrong_authority = false;
    for address in endpoints.split(',').map(str::trim).filter(|address| !address.is_empty()) {
        match fingerprint.fetch(address).await {
            Ok(certificate) => return Ok(certificate),
            Err(error) => {
                has_wrong_authority |= matches!(error, PinError::WrongAuthority);
                failures.push(format!("{address}: {error}"));
            }
        }
    }
    let message = format!("cannot verify the server, so no credentials were sent: {}", failures.join("; "));
    if has_wrong_authority {
        return Err(with_hint(anyhow::Error::msg(message), WRONG_AUTHORITY_HINT.to_owned()));
    }
    bail!(message)
}

/// Converts comma-separated addresses, as people write them, to `HOST:PORT`.
pub(super) fn endpoints(server: &str) -> Result<String, Usage> {
    let addresses: Option<Vec<String>> = server.split(',').map(address).collect();
    addresses.map(|addresses| addresses.join(",")).ok_or_else(|| Usage(INVALID_ADDRESS.to_owned()))
}

fn address(text: &str) -> Option<String> {
    let text = text.trim();
    let text = text.strip_prefix("https://").map_or(text, |rest| rest.strip_suffix('/').unwrap_or(rest));
    if text.parse::<Ipv6Addr>().is_ok() {
        return Some(format!("[{text}]:{DEFAULT_PORT}"));
    }
    let authority: Authority = text.parse().ok().filter(|_| !text.contains('@'))?;
    let host = Some(authority.host()).filter(|host| !host.is_empty())?;
    let port = if host == text { DEFAULT_PORT } else { authority.port_u16().filter(|port| *port != 0)? };
    Some(format!("{}:{port}", host.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_get_the_default_port() {
        for (typed, expected) in [
            ("Secrets.example.com", "secrets.example.com:7400"),
            ("https://secrets.example.com/", "secrets.example.com:7400"),
            ("https://10.0.0.1:443", "10.0.0.1:443"),
            ("fd00::1", "[fd00::1]:7400"),
            ("[fd00::1],[::1]:1", "[fd00::1]:7400,[::1]:1"),
        ] {
            assert_eq!(endpoints(typed).unwrap(), expected);
        }
        for invalid in ["", "a,", "http://a", "https://a/b", "a:", "a:0", "a:65536", ":1", "anna:pw@a", "a b"] {
            assert!(endpoints(invalid).is_err(), "{invalid}");
        }
    }
}
