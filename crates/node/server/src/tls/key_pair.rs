//! A port's certificate and key: either the configured pair or one that the node has renewed.
//!
//! A renewed pair is stored in a single file in the data directory, so that certificate and key always match. Its key
//! is encrypted under the configured key, because nothing in the data directory may be usable on its own. The file's
//! first line identifies the configured certificate that it replaces, so a new certificate from an operator takes
//! precedence.

use std::path::PathBuf;
use std::time::SystemTime;

use anyhow::Context;
use files::validity::invalidity_message;
use files::{Access, read_text};
use key_service::{open_successor, seal_successor};
use net::pki::{self, CertificateAndKey, PrivateKeyPem};
use net::tls::check_key_pair;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use super::warn_if_skipped;
use crate::config::Config;

/// The files in the data directory that hold renewed key pairs.
pub(crate) const RENEWED_FILES: [&str; 2] = ["tls-server.pem", "tls-node.pem"];

#[derive(Debug)]
pub(crate) struct KeyPair {
    /// In PEM, optionally followed by intermediates.
    pub(crate) certificate: String,
    pub(crate) key: PrivateKeyPem,
    /// The file that contains the certificate.
    pub(crate) path: PathBuf,
}

impl KeyPair {
    fn is_same(&self, other: &Self) -> bool {
        self.certificate == other.certificate && self.key.expose_secret() == other.key.expose_secret()
    }

    /// Returns the digest that identifies this certificate in the file of the renewed pair that replaces it.
    fn digest(&self) -> String {
        hex::encode(Sha256::digest(&self.certificate))
    }
}

/// The certificate and key files of one port.
#[derive(Debug)]
struct KeyFiles {
    certificate: PathBuf,
    key: PathBuf,
    renewed: PathBuf,
}

impl KeyFiles {
    fn configured(&self) -> anyhow::Result<KeyPair> {
        files::ensure_private(&self.key)?;
        let mut key = Zeroizing::new(read_text(&self.key)?);
        let key = PrivateKeyPem::new(std::mem::take(&mut *key));
        Ok(KeyPair { certificate: read_text(&self.certificate)?, key, path: self.certificate.clone() })
    }

    /// Validates a configured pair. The pair keeps the exact text of its files, because a renewed pair is bound to that
    /// text.
    fn check(&self, pair: &KeyPair) -> anyhow::Result<()> {
        let certificate = self.certificate.display();
        let key = self.key.display();
        check_key_pair(&pair.certificate, &pair.key).with_context(|| format!("cannot use {certificate} with {key}"))?;
        warn_if_skipped(&self.certificate, types::pem::skipped_certificates(pair.certificate.as_bytes()));
        Ok(())
    }

    /// Loads the renewed pair, if there is one that replaces `configured`.
    fn renewed(&self, configured: &KeyPair) -> Option<KeyPair> {
        let text = read_text(&self.renewed).ok()?;
        let (_, pair) = text.split_once('\n').filter(|(of, _)| *of == configured.digest())?;
        let (certificate, sealed) = pair.trim_end().rsplit_once('\n')?;
        let key = open_successor(&hex::decode(sealed).ok()?, configured.key.expose_secret().as_bytes()).ok()?;
        let key = PrivateKeyPem::new(std::str::from_utf8(&key).ok()?.to_owned());
        check_key_pair(certificate, &key).ok()?;
        pki::validities(certificate).ok()?;
        Some(KeyPair { certificate: certificate.to_owned(), key, path: self.renewed.clone() })
    }
}

/// The key pair that a port is using.
#[derive(Debug)]
pub(crate) struct ActiveKeyPair {
    files: KeyFiles,
    /// The last valid configured pair.
    configured: KeyPair,
    renewed: Option<KeyPair>,
}

impl ActiveKeyPair {
    /// Loads the client port's pair.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid, or if other users can read the key.
    pub(crate) fn for_client_port(config: &Config) -> anyhow::Result<Self> {
        let certificate = config.client.certificate.clone();
        let key = config.client.key.clone();
        Self::read(KeyFiles { certificate, key, renewed: config.node.data_dir.join(RENEWED_FILES[0]) })
    }

    /// Loads the peer port's pair. Fails like [`Self::for_client_port`].
    pub(crate) fn for_peer_port(config: &Config) -> anyhow::Result<Self> {
        let certificate = config.peer.certificate.clone();
        let key = config.peer.key.clone();
        Self::read(KeyFiles { certificate, key, renewed: config.node.data_dir.join(RENEWED_FILES[1]) })
    }

    /// Loads the console's pair, if it has its own. The node never renews it. Fails like [`Self::for_client_port`].
    pub(crate) fn for_console(config: &Config) -> anyhow::Result<Option<Self>> {
        let paths = config.console.as_ref().and_then(|console| console.certificate.clone().zip(console.key.clone()));
        paths.map(|(certificate, key)| Self::read(KeyFiles { certificate, key, renewed: PathBuf::new() })).transpose()
    }

    fn read(files: KeyFiles) -> anyhow::Result<Self> {
        let configured = files.configured()?;
        files.check(&configured)?;
        let renewed = files.renewed(&configured);
        Ok(Self { files, configured, renewed })
    }

    pub(crate) fn pair(&self) -> &KeyPair {
        self.renewed.as_ref().unwrap_or(&self.configured)
    }

    /// Returns whether the node issued the pair itself.
    pub(crate) const fn is_renewed(&self) -> bool {
        self.renewed.is_some()
    }

    pub(crate) const fn configured(&self) -> &KeyPair {
        &self.configured
    }

    /// Stops using the renewed pair.
    pub(crate) fn discard_renewed(&mut self) {
        self.renewed = None;
    }

    /// Returns whether the file of the renewed pair has been damaged or deleted. A file that an operator's new certificate
    /// has superseded does not count.
    pub(crate) fn is_file_damaged(&self) -> bool {
        match &self.renewed {
            Some(used) => {
                let stored = self.files.renewed(&self.configured);
                stored.is_none_or(|stored| stored.certificate.trim_end() != used.certificate.trim_end())
            }
            None => storage::media::read(&self.files.renewed).is_ok_and(|bytes| {
                let digest = self.configured.digest();
                let first = bytes.get(..digest.len()).filter(|first| first.iter().all(u8::is_ascii_hexdigit));
                first.is_none_or(|first| first == digest.as_bytes())
            }),
        }
    }

    /// Re-reads the configured pair and returns it if it has changed.
    ///
    /// # Errors
    /// Fails if a file is unusable or the certificate is not valid at `now`.
    pub(crate) fn changed(&self, now: SystemTime) -> anyhow::Result<Option<KeyPair>> {
        let pair = self.files.configured()?;
        if pair.is_same(&self.configured) {
            return Ok(None);
        }
        self.files.check(&pair)?;
        let valid = pki::validities(&pair.certificate).with_context(|| pair.path.display().to_string())?.swap_remove(0);
        invalidity_message(now, &pair.path, &valid).map_or(Ok(Some(pair)), |reason| Err(anyhow::anyhow!(reason)))
    }

    /// Switches to a validated configured pair and discards the renewed one.
    pub(crate) fn use_configured(&mut self, pair: KeyPair) {
        self.configured = pair;
        self.renewed = None;
        // A leftover file is ignored.
        let _none = std::fs::remove_file(&self.files.renewed);
    }

    /// Persists a renewed pair and uses it instead of the configured one. On error, the previous pair stays in use.
    pub(crate) fn use_renewed(&mut self, issued: CertificateAndKey) -> anyhow::Result<()> {
        let CertificateAndKey { certificate, key } = issued;
        let under = self.configured.key.expose_secret().as_bytes();
        let sealed = hex::encode(seal_successor(key.expose_secret().as_bytes(), under));
        let text = format!("{}\n{}\n{sealed}\n", self.configured.digest(), certificate.trim_end());
        files::replace(&self.files.renewed, Access::Private, text.as_bytes())?;
        self.renewed = Some(KeyPair { certificate, key, path: self.files.renewed.clone() });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use net::pki::CertificateAuthority;

    use super::*;
    use crate::config::example_in;

    #[test]
    fn configured_change_overrides_renewed_pair() {
        let dir = tempfile::tempdir().unwrap();
        let now = SystemTime::now();
        let mut config = example_in(dir.path());
        config.client.certificate = dir.path().join("s.pem");
        config.client.key = dir.path().join("s.key");
        let authority = CertificateAuthority::create("servers", now).unwrap();
        let issue = || authority.issue_server(&["localhost".to_owned()], now).unwrap();
        let put = |issued: &CertificateAndKey| {
            fs::write(&config.client.certificate, &issued.certificate).unwrap();
            files::replace(&config.client.key, Access::Private, issued.key.expose_secret().as_bytes()).unwrap();
        };
        let read = || ActiveKeyPair::for_client_port(&config).unwrap();
        put(&issue());
        let mut used = read();
        let next = issue();
        assert!(!used.is_renewed() && used.changed(now).unwrap().is_none());
        let certificate = next.certificate.clone();
        let key = next.key.expose_secret().to_owned();
        used.use_renewed(next).unwrap();
        for used in [&used, &read()] {
            assert!(used.is_renewed() && used.changed(now).unwrap().is_none());
            assert_eq!(used.pair().certificate.trim_end(), certificate.trim_end());
            assert_eq!(used.pair().key.expose_secret(), key);
        }
        let kept = fs::read_to_string(dir.path().join(RENEWED_FILES[0])).unwrap();
        assert!(!kept.contains("PRIVATE KEY"), "{kept}");

        let own = issue();
        put(&own);
        assert!(!read().is_renewed());
        let year = std::time::Duration::from_hours(366 * 24);
        assert!(used.changed(now + year).unwrap_err().to_string().contains("s.pem is expired or not yet valid"));
        let pair = used.changed(now).unwrap().unwrap();
        used.use_configured(pair);
        assert_eq!(used.pair().certificate, own.certificate);
        assert!(!dir.path().join(RENEWED_FILES[0]).exists());
        fs::write(&config.client.key, "").unwrap();
        let error = format!("{:#}", used.changed(now).unwrap_err());
        assert!(error.ends_with("s.key: the private key cannot be read: it is empty"), "{error}");
    }
}
