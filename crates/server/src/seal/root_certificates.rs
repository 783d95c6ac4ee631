//! The certificates of root, as a sealed node knows them: it cannot read the state, which holds their bindings.
//!
//! The file lies beside the keyring and holds salted digests of the certificates' URIs, since no name that a person has
//! given may lie readable in a node's data. A task that follows the state replaces the file when root's bindings or the
//! keyring change, and the node writes it once more when it ends. So only a node that is killed within milliseconds of
//! a change has the earlier list. The file names the log index of its state, because a start applies older states
//! first.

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

/// Pause after each look at the bindings, of which there may be many.
const PAUSE: Duration = Duration::from_millis(100);
/// Time after which the file is compared again, also when no binding has changed: a new keyring tells of none, and a
/// disk that was full may have space.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Bytes of the file that are read.
const MAX_BYTES: u64 = 1 << 20;
const SALT_BYTES: usize = 16;

/// Content of the file.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Noted {
    cluster: String,
    /// Log index of the state that it was made of.
    index: u64,
    /// Revision of the keyring in that state, 0 before the first one that came through the log.
    keyring: u64,
    salt: String,
    /// Digests of the URIs, in order.
    certificates: Vec<String>,
}

impl Noted {
    fn new(cluster: ClusterId, index: u64, keyring: u64, uris: &[impl AsRef<str>]) -> Self {
        let salt = hex::encode(key_service::random::<SALT_BYTES>());
        let mut certificates: Vec<String> = uris.iter().map(|uri| digest(&salt, uri.as_ref())).collect();
        certificates.sort_unstable();
        Self { cluster: cluster.to_string(), index, keyring, salt, certificates }
    }

    /// Reads the file; `None` when there is none.
    fn read(path: &Path) -> anyhow::Result<Option<Self>> {
        let length = match std::fs::metadata(path) {
            Ok(metadata) => metadata.len(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
        };
        anyhow::ensure!(length <= MAX_BYTES, "{} is too long", path.display());
        let text = files::read_text(path)?;
        serde_json::from_str(&text).map(Some).with_context(|| format!("{} is damaged", path.display()))
    }

    fn names(&self, uri: &str) -> bool {
        self.certificates.contains(&digest(&self.salt, uri))
    }

    fn names_exactly(&self, uris: &[impl AsRef<str>]) -> bool {
        self.certificates.len() == uris.len() && uris.iter().all(|uri| self.names(uri.as_ref()))
    }
}

fn digest(salt: &str, uri: &str) -> String {
    hex::encode(Sha256::new().chain_update(salt).chain_update(uri).finalize())
}

/// The file beside a keyring.
fn path(keyring: &Path) -> PathBuf {
    keyring.with_extension("root-certificates")
}

/// Returns whether a client is root of the cluster, as far as a node knows that is sealed. Without the file, which
/// older versions did not write and a node has only once it has joined, it is the certificate that `operator init` has
/// made.
///
/// # Errors
/// A file that cannot be read.
pub(crate) fn is_root(keyring: &Path, cluster: ClusterId, client: &ClientIdentity) -> anyhow::Result<bool> {
    let noted = Noted::read(&path(keyring))?;
    Ok(match noted {
        Some(noted) => noted.cluster == cluster.to_string() && noted.names(client.uri()),
        None => client.root_account(cluster).is_some(),
    })
}

/// The URIs that authenticate the root of the cluster: that of its first account.
fn uris(state: &State) -> Vec<Arc<str>> {
    let is_root = |holder: &Holder| matches!(holder, Holder::Root(account) if state.is_first_account(*account));
    // Fronts do not say which authority has signed, so a binding to one of them authenticates nobody.
    let bindings = state.bindings(None).filter(|binding| binding.pinned_ca.is_none() && is_root(&binding.holder));
    let uri = |binding: &'_ Arc<Binding>| match &binding.name {
        CertificateName::Uri(uri) => Some(uri.clone()),
        _ => None,
    };
    bindings.filter_map(uri).collect()
}

/// Replaces the file if the state says otherwise; durable on return.
///
/// # Errors
/// When it cannot be written.
pub(crate) fn note(keyring: &Path, cluster: ClusterId, published: &Published) -> anyhow::Result<()> {
    let (state, index) = (&published.state, published.applied_index);
    let uris = uris(state);
    if uris.is_empty() {
        return Ok(());
    }
    let path = path(keyring);
    let revision = state.keyring().map_or(0, |keyring| keyring.revision);
    // A file that cannot be read is replaced.
    let noted = Noted::read(&path).unwrap_or_default().filter(|noted| noted.cluster == cluster.to_string());
    // At a start the log is applied again from the checkpoint on, so older states come by.
    let is_newer = |noted: &Noted| noted.index > index;
    let is_same = |noted: &Noted| noted.keyring == revision && noted.names_exactly(&uris);
    if noted.is_some_and(|noted| is_newer(&noted) || is_same(&noted)) {
        return Ok(());
    }
    let bytes = serde_json::to_vec(&Noted::new(cluster, index, revision, &uris))?;
    files::replace(&path, Access::Private, &bytes)?;
    tracing::info!(certificates = uris.len(), index, "the certificates of root are written down");
    Ok(())
}

/// Keeps the file abreast of the state for as long as the replica runs.
pub(crate) async fn keep(mut changes: AccessChanges, keyring: PathBuf, cluster: ClusterId) {
    loop {
        let (published, keyring) = (changes.current(), keyring.clone());
        let noted = tokio::task::spawn_blocking(move || note(&keyring, cluster, &published)).await;
        if let Ok(Err(error)) = noted {
            tracing::warn!(error = format!("{error:#}"), "the certificates of root cannot be written down");
        }
        tokio::time::sleep(PAUSE).await;
        tokio::select! {
            changed = changes.next() => if changed.is_none() { return },
            () = tokio::time::sleep(LOOK_EVERY) => {}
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
    fn the_file_decides_who_is_root_and_without_it_the_first_certificate_is() {
        let dir = tempfile::tempdir().unwrap();
        let keyring = dir.path().join("keyring");
        let (first, second) = (ClientIdentity::root(CLUSTER, "123456789012".parse().unwrap()), client("spiffe://a/b"));
        let are_root = || [&first, &second].map(|client| is_root(&keyring, CLUSTER, client).unwrap());
        assert_eq!(are_root(), [true, false]);
        let write = |noted: &Noted| std::fs::write(path(&keyring), serde_json::to_vec(noted).unwrap()).unwrap();
        write(&Noted::new(CLUSTER, 9, 0, &["spiffe://a/b"]));
        assert_eq!(are_root(), [false, true]);
        let text = std::fs::read_to_string(path(&keyring)).unwrap();
        assert!(!text.contains("spiffe"), "{text}");
        write(&Noted::new(ClusterId([8; 16]), 9, 0, &["spiffe://a/b"]));
        assert_eq!(are_root(), [false, false]);
        std::fs::write(path(&keyring), "{").unwrap();
        assert!(is_root(&keyring, CLUSTER, &first).is_err());
    }

    #[test]
    fn two_notes_of_one_certificate_have_nothing_in_common() {
        let [one, other] = [(); 2].map(|()| Noted::new(CLUSTER, 1, 1, &["spiffe://a/b", "spiffe://a/c"]));
        assert!(one.names_exactly(&["spiffe://a/c", "spiffe://a/b"]) && !one.names_exactly(&["spiffe://a/c"]));
        assert!(one.certificates.iter().all(|digest| !other.certificates.contains(digest)));
    }
}
