//! TLS 1.3 configuration for connections to nodes, with mutual TLS if the caller has a certificate.
//!
//! tonic's built-in TLS uses whichever provider the process has installed as its default. This module always uses
//! `aws-lc-rs` with its default key exchange, the X25519MLKEM768 hybrid.
//!
//! Certificates, keys and CAs that are configured as files are reloaded before each new connection. A node asks the
//! client to reconnect one minute before its certificate expires, so a renewed certificate takes effect without a
//! restart or a failed call. If the files are unusable, for example because the key is still being written, the
//! previous ones stay in use.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use jiff::Timestamp;
use parking_lot::Mutex;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, InconsistentKeys, RootCertStore, version};
use tokio_rustls::TlsConnector;
use types::pem::{self, PemError};
use zeroize::Zeroizing;

use crate::builder::ConfigError;
use crate::certificate_diagnosis::LeafCertificate;

/// ALPN identifiers for HTTP/2. A node that has left its cluster negotiates the second one, so that it can explain why
/// it rejects calls.
pub(crate) const ALPN_PROTOCOLS: [&[u8]; 2] = [b"h2", b"conclave-h2"];
const MAX_PEM_FILE_BYTES: u64 = 1 << 20;

/// PEM data, and its path if it came from a file that can be reloaded.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Pem {
    name: &'static str,
    text: Zeroizing<Vec<u8>>,
    file: Option<Arc<Path>>,
}

impl Pem {
    pub(crate) fn from_bytes(name: &'static str, text: &[u8]) -> Self {
        Self { name, text: Zeroizing::new(text.to_vec()), file: None }
    }

    /// Reads a PEM file. A pipe can only be read once, so it is never reloaded.
    pub(crate) fn from_file(name: &'static str, path: PathBuf) -> io::Result<Self> {
        let metadata = fs::metadata(&path)?;
        let text = read(&path, &metadata)?;
        Ok(Self { name, text, file: metadata.is_file().then(|| path.into()) })
    }

    /// Returns a copy with the file's current contents.
    fn reread(&self) -> Result<Self, ConfigError> {
        let Some(file) = &self.file else { return Ok(self.clone()) };
        let text = fs::metadata(file).and_then(|metadata| read(file, &metadata));
        let text = text.map_err(|source| ConfigError::Unreadable { path: file.to_path_buf(), source })?;
        Ok(Self { text, ..self.clone() })
    }

    fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
        let blocks = pem::certificates(&self.text).map_err(|cause| self.malformed(cause))?;
        if let Some(cause) = pem::skipped_certificates(&self.text) {
            tracing::warn!(file = ?self.file, %cause, "ignoring part of the {}", self.name);
        }
        let decode =
            |block: &String| CertificateDer::from_pem_slice(block.as_bytes()).map_err(|_| self.not_pem_error());
        blocks.iter().map(decode).collect()
    }

    fn private_key(&self) -> Result<PrivateKeyDer<'static>, ConfigError> {
        let block = pem::private_key(&self.text).map_err(|cause| self.malformed(cause))?;
        PrivateKeyDer::from_pem_slice(block.as_bytes()).map_err(|_| self.not_pem_error())
    }

    fn malformed(&self, cause: PemError) -> ConfigError {
        match cause {
            PemError::Empty | PemError::NoBlock => self.not_pem_error(),
            _ => ConfigError::Malformed { what: self.name, path: self.file.as_deref().map(Path::to_owned), cause },
        }
    }

    /// Returns the error for content that the TLS library rejected. `of_text` builds the error if the content did not
    /// come from a file.
    fn rejected(&self, source: rustls::Error, of_text: fn(rustls::Error) -> ConfigError) -> ConfigError {
        match &self.file {
            Some(file) => ConfigError::Rejected { what: self.name, path: file.to_path_buf(), source },
            None => of_text(source),
        }
    }

    fn not_pem_error(&self) -> ConfigError {
        match &self.file {
            Some(file) => ConfigError::PemFile { what: self.name, path: file.to_path_buf() },
            None => ConfigError::Pem(self.name),
        }
    }
}

fn read(path: &Path, metadata: &fs::Metadata) -> io::Result<Zeroizing<Vec<u8>>> {
    if metadata.len() > MAX_PEM_FILE_BYTES {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the file is too large to be a PEM file"));
    }
    fs::read(path).map(Zeroizing::new)
}

/// The trusted CAs, and the client certificate with its private key.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct TlsMaterial {
    pub(crate) ca: Pem,
    pub(crate) identity: Option<(Pem, Pem)>,
}

impl TlsMaterial {
    fn has_files(&self) -> bool {
        let identity = self.identity.iter().flat_map(|(certificate, key)| [certificate, key]);
        identity.chain([&self.ca]).any(|pem| pem.file.is_some())
    }

    fn reread(&self) -> Result<Self, ConfigError> {
        let identity = match &self.identity {
            Some((certificate, key)) => Some((certificate.reread()?, key.reread()?)),
            None => None,
        };
        Ok(Self { ca: self.ca.reread()?, identity })
    }

    fn configure(self) -> Result<LoadedTls, ConfigError> {
        let trusted = self.ca.certificates()?;
        for certificate in &trusted {
            RootCertStore::empty()
                .add(certificate.clone())
                .map_err(|error| self.ca.rejected(error, ConfigError::Authority))?;
        }
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&version::TLS13])
            .map_err(ConfigError::Identity)?
            .dangerous()
            .with_custom_certificate_verifier(dial::verifier(dial::TrustedCertificates::new(trusted)));
        let (mut config, leaf) = match &self.identity {
            Some((certificate, key)) => {
                let chain = certificate.certificates()?;
                let leaf = chain.first().and_then(|leaf| LeafCertificate::read(leaf, certificate.file.clone()));
                let signer = provider.key_provider.load_private_key(key.private_key()?);
                let signer = signer.map_err(|error| key.rejected(error, ConfigError::Identity))?;
                let has_key = |certificate: &CertificateDer<'static>| {
                    CertifiedKey::new(vec![certificate.clone()], signer.clone()).keys_match().is_ok()
                };
                if let Some(index @ 1..) = chain.iter().position(has_key) {
                    let path = certificate.file.as_deref().map(Path::to_owned);
                    return Err(ConfigError::ChainOrder { path, position: index + 1 });
                }
                let config = config.with_client_auth_cert(chain, key.private_key()?);
                (config.map_err(|error| key_pair_error(certificate, leaf.as_ref(), key, error))?, leaf)
            }
            None => (config.with_no_client_auth(), None),
        };
        config.alpn_protocols = ALPN_PROTOCOLS.map(<[u8]>::to_vec).to_vec();
        let connector = TlsConnector::from(Arc::new(config));
        Ok(LoadedTls { pems: Arc::new(self), connector, leaf: leaf.map(Arc::new), unusable: None })
    }
}

fn key_pair_error(certificate: &Pem, leaf: Option<&LeafCertificate>, key: &Pem, error: rustls::Error) -> ConfigError {
    match (&certificate.file, &key.file, leaf, error) {
        (Some(certificate), Some(key), Some(leaf), rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            ConfigError::KeyOfAnother {
                certificate: certificate.to_path_buf(),
                ends: leaf.expires_at().to_string(),
                key: key.to_path_buf(),
            }
        }
        (.., error @ rustls::Error::InvalidCertificate(_)) => certificate.rejected(error, ConfigError::Identity),
        (.., error) => ConfigError::Identity(error),
    }
}

/// A TLS configuration built from the last usable versions of the files.
#[derive(Clone)]
pub(crate) struct LoadedTls {
    pems: Arc<TlsMaterial>,
    pub(crate) connector: TlsConnector,
    leaf: Option<Arc<LeafCertificate>>,
    /// Why the current files could not be loaded.
    unusable: Option<Arc<str>>,
}

impl LoadedTls {
    /// Returns the reason why a node would reject the client certificate, if the client can determine it locally.
    pub(crate) fn rejection_reason(&self) -> Option<String> {
        let fault = self.leaf.as_ref()?.rejection_reason(Timestamp::now())?;
        Some(match &self.unusable {
            Some(unusable) => format!("{fault}, and the renewed certificate cannot be used: {unusable}"),
            None => fault,
        })
    }

    fn reload(&mut self) {
        match self.pems.reread() {
            Ok(pems) if pems == *self.pems => self.unusable = None,
            Ok(pems) => match pems.configure() {
                Ok(renewed) => {
                    tracing::info!("reloaded the client's TLS files; new connections will use them");
                    *self = renewed;
                }
                Err(error) => self.record_reload_failure(&error),
            },
            Err(error) => self.record_reload_failure(&error),
        }
    }

    /// Records a failed reload and keeps the previous configuration.
    fn record_reload_failure(&mut self, error: &ConfigError) {
        let text = match std::error::Error::source(error) {
            Some(source) => format!("{error}: {source}"),
            None => error.to_string(),
        };
        if self.unusable.as_deref() != Some(text.as_str()) {
            tracing::warn!(target: "client::renewal", "cannot reload the TLS files, so the previous ones are used: {text}");
            self.unusable = Some(text.into());
        }
    }
}

/// The TLS configuration shared by all connections of a client.
pub(crate) struct Tls {
    identity: Mutex<LoadedTls>,
    has_files: bool,
}

impl Tls {
    pub(crate) fn new(pems: TlsMaterial) -> Result<Arc<Self>, ConfigError> {
        let has_files = pems.has_files();
        Ok(Arc::new(Self { identity: Mutex::new(pems.configure()?), has_files }))
    }

    /// Reloads the files, if any, and returns the configuration for a new connection.
    pub(crate) async fn current(self: &Arc<Self>) -> LoadedTls {
        if self.has_files {
            let tls = self.clone();
            // The lock is held during file I/O, so only blocking threads should wait for it.
            let read = move || {
                let mut identity = tls.lock();
                identity.reload();
                identity.clone()
            };
            // This fails only during runtime shutdown.
            if let Ok(identity) = tokio::task::spawn_blocking(read).await {
                return identity;
            }
        }
        self.lock().clone()
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, LoadedTls> {
        self.identity.lock()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    /// Writes a certificate to `dir` and returns its key.
    fn write(dir: &Path, name: &str) -> KeyPair {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new([name.to_owned()]).unwrap().self_signed(&key).unwrap();
        fs::write(dir.join("client.pem"), certificate.pem()).unwrap();
        key
    }

    fn file(name: &'static str, path: PathBuf) -> Pem {
        Pem::from_file(name, path).unwrap()
    }

    #[tokio::test]
    async fn renewed_files_apply_once_key_matches() {
        let dir = tempfile::tempdir().unwrap();
        let certificate = dir.path().join("client.pem");
        let key = dir.path().join("client.key");
        fs::write(&key, write(dir.path(), "old").serialize_pem()).unwrap();
        let ca = Pem::from_bytes("CA", &fs::read(&certificate).unwrap());
        let identity = Some((file("client certificate", certificate.clone()), file("private key", key.clone())));
        let tls = Tls::new(TlsMaterial { ca, identity }).unwrap();
        let first = tls.current().await;
        // Unchanged files reuse the configuration, including its TLS session cache.
        assert!(Arc::ptr_eq(&first.pems, &tls.current().await.pems));

        let renewed = write(dir.path(), "new");
        let between = tls.current().await;
        assert!(Arc::ptr_eq(&first.pems, &between.pems));
        let unusable = between.unusable.unwrap();
        assert!(unusable.contains("client.key") && unusable.contains("does not match the client certificate"));

        fs::write(&key, renewed.serialize_pem()).unwrap();
        let last = tls.current().await;
        assert!(!Arc::ptr_eq(&first.pems, &last.pems));
        assert_eq!(last.unusable, None);

        fs::remove_file(&key).unwrap();
        let cached = tls.current().await;
        assert!(Arc::ptr_eq(&last.pems, &cached.pems));
        let reason = cached.rejection_reason().unwrap();
        assert!(reason.contains(&format!("cannot read the file {}", key.display())), "{reason}");
    }
}
