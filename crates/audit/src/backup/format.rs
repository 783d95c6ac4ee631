//! The file formats of a series.
//!
//! A segment is `magic | sealed chunk`. A manifest is `magic | length | sealed keys | sealed content`, where `length`
//! is the size of the sealed keys, as a four-byte little-endian integer. Every sealed part is bound to the name of its
//! file.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use key_service::{Barrier, OpenError, SealedKind};
use prost::Message;
use types::{ClusterId, Timestamp};

use super::names::{ManifestName, segment_name};

/// Maximum file size accepted on read.
pub const MAX_FILE_BYTES: u64 = 64 << 20;
const MANIFEST_MAGIC: &[u8; 8] = b"conclam1";
const SEGMENT_MAGIC: &[u8; 8] = b"conclas1";

/// The point in a cluster's history at which a manifest is written.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    pub epoch: u64,
    /// The ID of the epoch, as in a backup header.
    pub lineage: [u8; 16],
    /// The applied log index.
    pub index: u64,
    /// The records of all reachable nodes are included up to this time.
    pub at: Timestamp,
}

/// An encrypted file to be stored in the backup destination.
pub struct BackupFile {
    /// The file name, without a directory.
    pub name: String,
    pub bytes: Bytes,
}

/// A segment listed in a manifest.
#[derive(Clone, Debug)]
pub struct Segment {
    pub name: String,
    pub bytes: u64,
    /// The time after which retention may delete the segment.
    pub expires: Timestamp,
}

/// A file that cannot be decrypted or decoded.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("the file is damaged, or was written by a newer release")]
    Malformed,
    #[error("the file cannot be decrypted")]
    Decrypt(#[from] OpenError),
}

/// Decrypted, compressed records.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub struct Chunk {
    /// Each node's runs are in chain order.
    #[prost(message, repeated, tag = "1")]
    pub(super) runs: Vec<PackedRun>,
    /// Records that eviction removed from their chains, encoded as the body of a retained file.
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub(super) retained: Vec<Vec<u8>>,
    #[prost(uint64, tag = "3")]
    pub(super) latest_ms: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct PackedRun {
    #[prost(uint64, tag = "1")]
    pub(super) node: u64,
    #[prost(uint64, tag = "2")]
    pub(super) first: u64,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) packed: Vec<u8>,
}

#[derive(Message)]
pub(super) struct Content {
    /// Oldest first.
    #[prost(message, repeated, tag = "1")]
    pub(super) segments: Vec<Listed>,
    /// The records after the last segment.
    #[prost(message, required, tag = "2")]
    pub(super) tail: Chunk,
    /// The last copied record of each node, keyed by node ID.
    #[prost(btree_map = "uint64, message", tag = "3")]
    pub(super) ends: BTreeMap<u64, End>,
    /// The retention period of the node that wrote the manifest.
    #[prost(uint32, tag = "4")]
    pub(super) days: u32,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Listed {
    #[prost(fixed64, tag = "1")]
    pub(super) id: u64,
    #[prost(uint64, tag = "2")]
    pub(super) bytes: u64,
    #[prost(uint64, tag = "3")]
    pub(super) latest_ms: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct End {
    #[prost(uint64, tag = "1")]
    pub(super) sequence: u64,
    /// Empty if the last records could not be read.
    #[prost(bytes = "vec", tag = "2")]
    pub(super) hash: Vec<u8>,
}

/// An incremental copy of the audit trail, as described by one manifest.
pub struct Series {
    pub(super) id: u64,
    keys: Barrier,
    /// The cluster's barrier term when the newest of `keys` was generated.
    term: u32,
    pub(super) content: Content,
    /// Ranges `(node, first, last)` that were absent from their chains, and have yet to be looked up in retained files.
    pub(super) skipped: Vec<(u64, u64, u64)>,
    at: Timestamp,
}

impl Series {
    /// Starts an empty series with new keys.
    pub fn new(cluster: &Barrier) -> Self {
        let (id, keys) = (u64::from_le_bytes(key_service::random()), cluster.create_local());
        let (content, skipped) = (Content::default(), Vec::new());
        Self { id, keys, term: cluster.active_term(), content, skipped, at: Timestamp::ZERO }
    }

    /// Decrypts a manifest.
    ///
    /// # Errors
    /// Fails if the file is damaged or `cluster` lacks its barrier term.
    pub fn open(cluster: &Barrier, name: ManifestName, file: &[u8]) -> Result<Self, FileError> {
        let parts = || {
            let (length, rest) = file.strip_prefix(MANIFEST_MAGIC)?.split_first_chunk()?;
            rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)
        };
        let ((keys, content), binding) = (parts().ok_or(FileError::Malformed)?, name.to_string());
        let keys = cluster.open_local(binding.as_bytes(), keys)?;
        let content = keys.open(SealedKind::AuditTable, binding.as_bytes(), content)?;
        let content = Content::decode(content.as_slice()).map_err(|_| FileError::Malformed)?;
        let at = Timestamp::from_millis(name.at_ms);
        Ok(Self { id: name.series, keys, term: name.term, content, skipped: Vec::new(), at })
    }

    /// Encrypts the manifest under the newest term of `cluster`. No terms may be added to `cluster` during the call.
    pub fn manifest(&self, cluster: &Barrier, position: &Position) -> (ManifestName, BackupFile) {
        let manifest = ManifestName::new(cluster.cluster(), position, cluster.active_term(), self.id);
        let name = manifest.to_string();
        let keys = cluster.seal_local(name.as_bytes(), &self.keys);
        let length = u32::try_from(keys.len()).unwrap_or(u32::MAX).to_le_bytes();
        let head = [MANIFEST_MAGIC.as_slice(), length.as_slice(), keys.as_slice()].concat();
        let bytes =
            self.keys.seal_with_prefix(&head, SealedKind::AuditTable, name.as_bytes(), &self.content.encode_to_vec());
        (manifest, BackupFile { name, bytes: bytes.into() })
    }

    /// Returns the segments, oldest first.
    pub fn segments(&self) -> impl Iterator<Item = Segment> {
        self.content.segments.iter().map(|listed| Segment {
            name: segment_name(self.cluster(), self.id, listed.id),
            bytes: listed.bytes,
            expires: Timestamp::from_millis(listed.latest_ms).plus_days(self.content.days),
        })
    }

    /// Decrypts and decodes a segment.
    pub fn open_segment(&self, segment: &Segment, file: &[u8]) -> Result<Chunk, FileError> {
        let sealed = file.strip_prefix(SEGMENT_MAGIC).ok_or(FileError::Malformed)?;
        let chunk = self.keys.open(SealedKind::AuditBlock, segment.name.as_bytes(), sealed)?;
        Chunk::decode(chunk.as_slice()).map_err(|_| FileError::Malformed)
    }

    /// Returns the records after the last segment.
    pub const fn tail(&self) -> &Chunk {
        &self.content.tail
    }

    /// Returns the time of the manifest that the series was read from.
    pub const fn at(&self) -> Timestamp {
        self.at
    }

    /// Returns the retention period in days.
    pub const fn days(&self) -> u32 {
        self.content.days
    }

    /// Drops leading segments whose records have all expired.
    pub fn expire(&mut self, now: Timestamp) {
        let expired = self.segments().take_while(|segment| segment.expires < now).count();
        self.content.segments.drain(..expired);
    }

    pub(super) const fn cluster(&self) -> ClusterId {
        self.keys.cluster()
    }

    /// Adds a key after a barrier key rotation, so that an old barrier term cannot decrypt later segments.
    pub(super) fn renew_keys(&mut self, cluster_term: u32) {
        if self.term < cluster_term {
            (self.keys, self.term) = (self.keys.with_new_term(), cluster_term);
        }
    }

    /// Encrypts the tail as a segment. The series is unchanged.
    pub(super) fn seal_tail(&self) -> (Listed, BackupFile) {
        let (id, tail) = (u64::from_le_bytes(key_service::random()), &self.content.tail);
        let name = segment_name(self.cluster(), self.id, id);
        let bytes =
            self.keys.seal_with_prefix(SEGMENT_MAGIC, SealedKind::AuditBlock, name.as_bytes(), &tail.encode_to_vec());
        (Listed { id, bytes: bytes.len() as u64, latest_ms: tail.latest_ms }, BackupFile { name, bytes: bytes.into() })
    }
}

impl fmt::Debug for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Series({:016x}, {} segments)", self.id, self.content.segments.len())
    }
}

impl fmt::Debug for Chunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Chunk({} runs)", self.runs.len())
    }
}

impl fmt::Debug for BackupFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BackupFile({}, {} bytes)", self.name, self.bytes.len())
    }
}
