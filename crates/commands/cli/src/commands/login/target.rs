//! Turns the short form of `conclave login` into endpoints, a CA file and the name of a saved cluster.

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
use crate::connection::{Environment, saved_clusters};
use crate::error::with_hint;

/// A restore drill has production's CA and passwords, and must not take over its name.
pub(super) const DRILL_NAME: &str = "drill";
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

/// Returns the name under which this cluster is already saved, or else an unused one.
pub(super) fn name(endpoints: &str, fingerprint: Option<CaFingerprint>, environment: Environment<'_>) -> String {
    let names = saved_clusters::names(environment);
    let has_address = |name: &&String| saved_clusters::find(name, environment).is_ok_and(|it| it.lists_any(endpoints));
    let has_ca = |name: &&String| {
        let saved = saved_clusters::find(name, environment).ok().filter(|_| *name != DRILL_NAME);
        let ca = saved.and_then(|it| files::read_text(&saved_clusters::trusted_ca(name, it.ca, environment)).ok());
        fingerprint.zip(ca).is_some_and(|(fingerprint, ca)| fingerprint.find_in(&ca).is_some())
    };
    // A login with a certificate or an access key is another identity, which a person's login does not replace.
    let persons =
        || names.iter().filter(|name| saved_clusters::find(name, environment).is_ok_and(|it| it.is_standalone()));
    if let Some(known) = persons().find(has_address).or_else(|| persons().find(has_ca)) {
        return known.clone();
    }
    let default = access::DEFAULT_CLUSTER_NAME.to_owned();
    if !names.contains(&default) || has_address(&&default) {
        return default;
    }
    let first = endpoints.split(',').next().unwrap_or_default();
    let first = first.strip_suffix(&format!(":{DEFAULT_PORT}")).unwrap_or(first);
    let mut name = first.replace(|character: char| !character.is_ascii_alphanumeric() && character != '.', "-");
    name.truncate(saved_clusters::MAX_NAME_BYTES);
    name.trim_start_matches(['-', '.']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::tests::Home;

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

    #[test]
    fn second_cluster_does_not_replace_the_first() {
        let home = Home::new(&[]);
        let name = |endpoints: &str| home.with(|environment| name(endpoints, None, environment));
        assert_eq!(name("a:7400"), "default");
        home.file(".config/conclave/clusters/prod.toml", "endpoints = 'a:7400,b:7400'\nca = '/ca'\n[sso]");
        assert_eq!(name("b:7400"), "prod");
        home.file(".config/conclave/clusters/default.toml", "endpoints = 'c:7400'\nca = '/ca'\n[sso]");
        assert_eq!(name("test.example.com:7400"), "test.example.com");
    }
}
