//! Lets a sealed node recognize root's client certificates, even though it cannot read their bindings in the state.
//!
//! A file next to the keyring holds salted digests of the certificate URIs, because user-supplied names must never be
//! readable in a node's data. A background task rewrites the file when root's bindings or the keyring change, and the
//! node writes it once more at shutdown. The list is therefore stale only if the node is killed within milliseconds of
//! a change. The file records the log index of the state it was built from, because log replay at startup passes
//! through older states.
//!
//! The file also holds the cluster's changes to the client CAs, which decide whether root can connect at all.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consensus::{AccessChanges, Published};
use files::Access;
use net::ClientIdentity;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use state::{Binding, CertificateName, Holder, State};
use types::ClusterId;

use crate::tls::client_trust::ClientTrust;

/// The minimum interval between scans of the bindings, which can be numerous.
const MIN_SCAN_INTERVAL: Duration = Duration::from_millis(100);
/// How often to recheck even if no binding has changed. Keyring changes send no notification, and a write that failed
/// on a full disk may succeed later.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The size limit of the file.
const MAX_BYTES: u64 = 1 << 20;
const SALT_BYTES: usize = 16;

/// The contents of the file.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RootCertificateFile {
    cluster: String,
    /// The log index of the state that the list came from.
    index: u64,
    /// The keyring revision in that state, or 0 if no keyring has been replicated yet.
    keyring: u64,
    salt: String,
    /// The sorted digests of the URIs.
    certificates: Vec<String>,
    /// Absent until a running node has saved its state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    client_cas: Option<ClientTrust>,
}

impl RootCertificateFile {
    fn new(cluster: ClusterId, index: u64, keyring: u64, uris: &[impl AsRef<str>]) -> Self {
        let salt = hex::encode(key_service::random::<SALT_BYTES>());
        let mut certificates: Vec<String> = uris.iter().map(|uri| digest(&salt, uri.as_ref())).collect();
        certificates.sort_unstable();
        Self { cluster: cluster.to_string(), index, keyring, salt, certificates, client_cas: None }
    }

    /// Reads the file, or returns `None` if it does not exist.
    fn read(path: &Path) -> anyhow::Result<Option<Self>> {
        let length = match std::fs::metadata(path) {
            Ok(metadata) => metadata.len(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
        };
        anyhow::ensure!(length <= MAX_BYTES, "{} is corrupt: it exceeds {MAX_BYTES} bytes", path.display());
        let text = files::read_text(path)?;
        serde_json::from_str(&text).map(Some).with_context(|| format!("{} is corrupt", path.display()))
    }

    fn read_if_usable(path: &Path, cluster: ClusterId) -> Option<Self> {
        Self::read(path).unwrap_or_default().filter(|noted| noted.cluster == cluster.to_string())
    }

    fn contains_uri(&self, uri: &str) -> bool {
        self.certificates.contains(&digest(&self.salt, uri))
    }

    fn matches_exactly(&self, uris: &[impl AsRef<str>]) -> bool {
        self.certificates.len() == uris.len() && uris.iter().all(|uri| self.contains_uri(uri.as_ref()))
    }
}

fn digest(salt: &str, uri: &str) -> String {
    hex::encode(Sha256::new().chain_update(salt).chain_update(uri).finalize())
}

/// Returns the file's path, next to the keyring.
fn path(keyring: &Path) -> PathBuf {
    keyring.with_extension("root-certificates")
}

/// Returns whether a client is the cluster's root, as far as a sealed node can tell.
///
/// Older versions did not write the file, and a node has none until it joins. Without the file, root is the certificate
/// that `operator init` issued.
pub(crate) fn is_root(keyring: &Path, cluster: ClusterId, client: &ClientIdentity) -> anyhow::Result<bool> {
    let noted = RootCertificateFile::read(&path(keyring))?;
    Ok(match noted {
        Some(noted) => noted.cluster == cluster.to_string() && noted.contains_uri(client.uri()),
        None => client.root_account(cluster).is_some(),
    })
}

/// Returns the saved changes to the client CAs. An unreadable file has none, and [`is_root`] reports the error.
pub(crate) fn client_trust(keyring: &Path, cluster: ClusterId) -> ClientTrust {
    RootCertificateFile::read_if_usable(&path(keyring), cluster).and_then(|noted| noted.client_cas).unwrap_or_default()
}

/// Returns the URIs that authenticate the cluster's root, which is the root user of the first account.
pub fn uris(state: &State) -> Vec<Arc<str>> {
    let is_root = |holder: &Holder| matches!(holder, Holder::Root(account) if state.is_first_account(*account));
    // The API frontends do not report the issuing CA, so a binding that is pinned to a CA can never authenticate a
    // client.
    let bindings = state.bindings(None).filter(|binding| binding.pinned_ca.is_none() && is_root(&binding.holder));
    let uri = |binding: &'_ Arc<Binding>| match &binding.name {
        CertificateName::Uri(uri) => Some(uri.clone()),
        _ => None,
    };
    bindings.filter_map(uri).collect()
}

/// Durably rewrites the file if it is out of date.
pub(crate) fn write_if_changed(keyring: &Path, cluster: ClusterId, published: &Published) -> anyhow::Result<()> {
    let state = &published.state;
    let index = published.applied_index;
    let uris = uris(state);
    if uris.is_empty() {
        return Ok(());
    }
    let path = path(keyring);
    let revision = state.keyring().map_or(0, |keyring| keyring.revision);
    let client_cas = Some(ClientTrust::of(state));
    // An unreadable file is replaced.
    let noted = RootCertificateFile::read_if_usable(&path, cluster);
    // Log replay at startup passes through older states, which must not overwrite the file.
    let is_newer = |noted: &RootCertificateFile| noted.index > index;
    let is_same = |noted: &RootCertificateFile| {
        noted.keyring == revision && noted.client_cas == client_cas && noted.matches_exactly(&uris)
    };
    if noted.is_some_and(|noted| is_newer(&noted) || is_same(&noted)) {
        return Ok(());
    }
    let file = RootCertificateFile { client_cas, ..RootCertificateFile::new(cluster, index, revision, &uris) };
    let bytes = serde_json::to_vec(&file)?;
    files::replace(&path, Access::Private, &bytes)?;
    tracing::info!(certificates = uris.len(), index, "saved the list of root certificates");
    Ok(())
}

/// Keeps the file in sync with the state until the replica stops.
pub(crate) async fn sync_with_state(mut changes: AccessChanges, keyring: PathBuf, cluster: ClusterId) {
    loop {
        let published = changes.current();
        let keyring = keyring.clone();
        let noted = tasks::blocking(move || write_if_changed(&keyring, cluster, &published)).await;
        if let Ok(Err(error)) = noted {
            tracing::warn!(error = format!("{error:#}"), "cannot save the list of root certificates");
        }
        tokio::time::sleep(MIN_SCAN_INTERVAL).await;
        tokio::select! {
            changed = changes.next() => if changed.is_none() { return },
            () = tokio::time::sleep(RECHECK_INTERVAL) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    fn client(uri: &str) -> ClientIdentity {
        ClientIdentity::parse(uri).unwrap()
    }

    #[test]
    fn file_overrides_initial_root_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let keyring = dir.path().join("keyring");
        let first = ClientIdentity::root(CLUSTER, "123456789012".parse().unwrap());
        let second = client("spiffe://a/b");
        let are_root = || [&first, &second].map(|client| is_root(&keyring, CLUSTER, client).unwrap());
        assert_eq!(are_root(), [true, false]);
        let write =
            |noted: &RootCertificateFile| std::fs::write(path(&keyring), serde_json::to_vec(noted).unwrap()).unwrap();
        write(&RootCertificateFile::new(CLUSTER, 9, 0, &["spiffe://a/b"]));
        assert_eq!(are_root(), [false, true]);
        let text = std::fs::read_to_string(path(&keyring)).unwrap();
        assert!(!text.contains("spiffe") && !text.contains("client_cas"), "{text}");
        write(&RootCertificateFile::new(ClusterId([8; 16]), 9, 0, &["spiffe://a/b"]));
        assert_eq!(are_root(), [false, false]);
        std::fs::write(path(&keyring), "{").unwrap();
        assert!(is_root(&keyring, CLUSTER, &first).is_err());
        assert_eq!(client_trust(&keyring, CLUSTER), ClientTrust::default());
    }

    #[test]
    fn digests_are_salted_per_write() {
        let [one, other] = [(); 2].map(|()| RootCertificateFile::new(CLUSTER, 1, 1, &["spiffe://a/b", "spiffe://a/c"]));
        assert!(one.matches_exactly(&["spiffe://a/c", "spiffe://a/b"]) && !one.matches_exactly(&["spiffe://a/c"]));
        assert!(one.certificates.iter().all(|digest| !other.certificates.contains(digest)));
    }
}
