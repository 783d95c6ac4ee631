//! The `head` file: a second copy of the head of this node's hash chain.
//!
//! A log whose last sectors were zeroed looks like a log that ends earlier. This file reveals the loss. It also lets the
//! chain continue after the lost records, so that they fit back in when a peer supplies them.
//!
//! The file is overwritten after each batch is durable, and synced once a second. It can therefore be behind the log
//! but never ahead of it, which also makes it safe for releases that do not update it.
//!
//! It holds [`MAGIC`], the node ID and the sequence number (little-endian `u64` each), the chain hash, and a SHA-256
//! checksum.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use types::NodeId;

use crate::store::run::{HASH_BYTES, Head};

const MAGIC: &[u8; 8] = b"conclhd1";
const SEQUENCE_OFFSET: usize = 16;
const FILE_BYTES: usize = SEQUENCE_OFFSET + 8 + 2 * HASH_BYTES;

#[derive(Debug)]
pub(crate) struct HeadFile {
    path: PathBuf,
    node: NodeId,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    file: Option<Arc<File>>,
    head: Option<Head>,
    needs_sync: bool,
}

impl HeadFile {
    pub(crate) fn new(dir: &Path, node: NodeId) -> Self {
        Self { path: dir.join("head"), node, state: Mutex::default() }
    }

    /// Returns the latest head, or `None` if this process has set none and the file is missing or damaged.
    pub(crate) fn head(&self) -> Option<Head> {
        self.state.lock().head.or_else(|| self.read())
    }

    /// Stores the head that follows a durable batch. If that fails, [`Self::sync`] tries again.
    pub(crate) fn set(&self, head: Head) {
        let mut state = self.state.lock();
        state.head = Some(head);
        let _retried_later = self.write(&mut state);
    }

    /// Makes the head durable. Rewrites the file if it was damaged or deleted.
    pub(crate) fn sync(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        if self.read() != state.head {
            state.file = None;
            self.write(&mut state)?;
        }
        let file = state.file.clone().filter(|_| std::mem::take(&mut state.needs_sync));
        // The log thread must not wait for this sync.
        drop(state);
        file.map_or(Ok(()), |file| file.sync_data())
    }

    fn write(&self, state: &mut State) -> io::Result<()> {
        let Some(head) = state.head else { return Ok(()) };
        let open = || OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(&self.path);
        let file = state.file.take().map_or_else(|| open().map(Arc::new), Ok)?;
        match file.write_all_at(&self.encode(head), 0) {
            // The kernel cannot modify a page that it cannot read.
            Err(error) if storage::media::is_media_error(&error) => {
                return atomic_file::replace(&self.path, &self.encode(head));
            }
            written => written?,
        }
        state.file = Some(file);
        state.needs_sync = true;
        Ok(())
    }

    fn read(&self) -> Option<Head> {
        let mut bytes = [0; FILE_BYTES];
        File::open(&self.path).ok()?.read_exact_at(&mut bytes, 0).ok()?;
        let (sequence, rest) = bytes[SEQUENCE_OFFSET..].split_first_chunk()?;
        let head = Head { sequence: u64::from_le_bytes(*sequence), hash: *rest.first_chunk()? };
        (self.encode(head) == bytes).then_some(head)
    }

    fn encode(&self, head: Head) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &self.node.0.to_le_bytes(), &head.sequence.to_le_bytes(), &head.hash].concat();
        bytes.extend(Sha256::digest(&bytes));
        bytes
    }
}
