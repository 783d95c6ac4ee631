//! The key file of a node's audit trail. The trail has its own key terms, which are wrapped with the cluster's barrier
//! key.
//!
//! A trail is kept for months, but barrier terms may be retired sooner. When the cluster has a new barrier term, only
//! this file has to be rewritten. It contains the node ID (little-endian `u64`) followed by the wrapped terms.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use key_service::{Barrier, OpenError, record_term};
use parking_lot::Mutex;
use types::NodeId;

/// Maximum file size accepted on read, enough for a few thousand terms.
const MAX_KEY_FILE_BYTES: u64 = 256 << 10;

/// An error loading or storing the trail's keys.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TrailKeysError {
    #[error("cannot access {}", .0.display())]
    Io(PathBuf, #[source] io::Error),
    #[error("cannot decrypt {} with this node's keyring", .0.display())]
    Open(PathBuf, #[source] OpenError),
    #[error("{} is encrypted under barrier term {}, which is missing from this node's keyring", .0.display(), .1)]
    MissingTerm(PathBuf, u32),
    #[error("{} is damaged or belongs to another node", .0.display())]
    Foreign(PathBuf),
}

/// The encryption keys of a node's trail.
#[derive(Debug)]
pub(crate) struct TrailKeys {
    dir: PathBuf,
    node: NodeId,
    cluster: Arc<Barrier>,
    pub(crate) barrier: Barrier,
    /// The cluster barrier term that wraps the key file.
    sealed_under: Mutex<u32>,
}

impl TrailKeys {
    pub(crate) const FILE: &str = "terms";

    /// Returns the node that owns the key file in `dir`.
    pub(crate) fn node(dir: &Path) -> Result<NodeId, TrailKeysError> {
        let path = dir.join(Self::FILE);
        let found = read(&path).map_err(|error| TrailKeysError::Io(path.clone(), error))?;
        found.map(|(node, _)| node).ok_or_else(|| TrailKeysError::Io(path, io::ErrorKind::NotFound.into()))
    }

    /// Opens the key file, or creates it with an initial term.
    pub(crate) fn open(dir: &Path, node: NodeId, cluster: Arc<Barrier>) -> Result<Self, TrailKeysError> {
        let path = dir.join(Self::FILE);
        let failed = |error| TrailKeysError::Io(path.clone(), error);
        let (barrier, sealed) = match read(&path).map_err(failed)? {
            Some((found, _)) if found != node => return Err(TrailKeysError::Foreign(path)),
            Some((_, sealed)) => {
                let barrier = cluster.open_local(&name(node), &sealed).map_err(|reason| match reason {
                    // An older keyring was restored, and the cluster has not yet sent this node the later terms.
                    OpenError::UnknownTerm(term) if term > cluster.active_term() => {
                        TrailKeysError::MissingTerm(path.clone(), term)
                    }
                    reason => TrailKeysError::Open(path.clone(), reason),
                })?;
                (barrier, sealed)
            }
            None => {
                let barrier = cluster.create_local();
                let sealed = cluster.seal_local(&name(node), &barrier);
                write(dir, node, &sealed).map_err(failed)?;
                (barrier, sealed)
            }
        };
        let sealed_under = Mutex::new(record_term(&sealed).unwrap_or(0));
        Ok(Self { dir: dir.to_owned(), node, cluster, barrier, sealed_under })
    }

    /// Rewraps the key file under the cluster's active barrier term and adds a new trail key, unless the file is up to
    /// date. Returns the barrier term that wraps the file.
    pub(crate) fn renew(&self) -> Result<u32, TrailKeysError> {
        let mut sealed_under = self.sealed_under.lock();
        if *sealed_under < self.cluster.active_term() {
            let next = self.barrier.with_new_term();
            let sealed = self.cluster.seal_local(&name(self.node), &next);
            let failed = |error| TrailKeysError::Io(self.dir.join(Self::FILE), error);
            write(&self.dir, self.node, &sealed).map_err(failed)?;
            // Adopt the new key only after it is durable: nothing may be encrypted under a key that could be lost.
            self.barrier.adopt(&next);
            *sealed_under = record_term(&sealed).unwrap_or(0);
            tracing::info!(barrier_term = *sealed_under, "rewrapped the audit trail keys");
        }
        Ok(*sealed_under)
    }

    /// Rewrites the key file from memory if it is missing or cannot be decrypted. Returns whether it did.
    pub(crate) fn restore_file(&self) -> io::Result<bool> {
        let _not_renewing = self.sealed_under.lock();
        if let Ok(Some((node, sealed))) = read(&self.dir.join(Self::FILE))
            && node == self.node
            && self.cluster.open_local(&name(node), &sealed).is_ok()
        {
            return Ok(false);
        }
        write(&self.dir, self.node, &self.cluster.seal_local(&name(self.node), &self.barrier))?;
        Ok(true)
    }
}

fn name(node: NodeId) -> [u8; 8] {
    node.0.to_le_bytes()
}

fn read(path: &Path) -> io::Result<Option<(NodeId, Vec<u8>)>> {
    let bytes = match fs::metadata(path) {
        Ok(metadata) if metadata.len() > MAX_KEY_FILE_BYTES => return Err(io::Error::other("the file is too large")),
        Ok(_) => storage::media::read(path)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let (node, sealed) = bytes.split_first_chunk().ok_or(io::ErrorKind::InvalidData)?;
    Ok(Some((NodeId(u64::from_le_bytes(*node)), sealed.to_vec())))
}

/// Durably replaces the key file.
fn write(dir: &Path, node: NodeId, sealed: &[u8]) -> io::Result<()> {
    atomic_file::replace(&dir.join(TrailKeys::FILE), &[name(node).as_slice(), sealed].concat())
}
