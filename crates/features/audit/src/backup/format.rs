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
use super::omitted::Inherited;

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
    /// The time of the latest record.
    pub latest: Timestamp,
    /// The series that wrote the segment.
    series: u64,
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
    /// The segments that a restore omitted, oldest first.
    #[prost(message, repeated, tag = "5")]
    pub(super) inherited: Vec<Inherited>,
    /// The name of the manifest that this restore read, or an empty string.
    #[prost(string, tag = "6")]
    pub(super) inherited_from: String,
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
    pub(super) keys: Barrier,
    /// The cluster's barrier term when the newest of `keys` was generated.
    term: u32,
    pub(super) content: Content,
    /// Ranges `(node, first, last)` that were absent from their chains, and have yet to be looked up in retained files.
    pub(super) skipped: Vec<(u64, u64, u64)>,
    /// Number of the last retained file in which they were looked up.
    pub(super) retained_file: u64,
    at: Timestamp,
}

impl Series {
    /// Starts an empty series with new keys.
    pub fn new(cluster: &Barrier) -> Self {
        let id = u64::from_le_bytes(key_service::random());
        let keys = cluster.create_local();
        let content = Content::default();
        let skipped = Vec::new();
        Self { id, keys, term: cluster.active_term(), content, skipped, retained_file: 0, at: Timestamp::ZERO }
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
        let (keys, content) = parts().ok_or(FileError::Malformed)?;
        let binding = name.to_string();
        let keys = cluster.open_local(binding.as_bytes(), keys)?;
        let content = keys.open(SealedKind::AuditTable, binding.as_bytes(), content)?;
        let content = Content::decode(content.as_slice()).map_err(|_| FileError::Malformed)?;
        let at = Timestamp::from_millis(name.at_ms);
        Ok(Self { id: name.series, keys, term: name.term, content, skipped: Vec::new(), retained_file: 0, at })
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

    /// Returns the series' own segments, oldest first.
    pub fn segments(&self) -> impl Iterator<Item = Segment> {
        self.content.segments.iter().map(|listed| self.segment(self.id, listed))
    }

    /// Returns the inherited segments, followed by the series' own.
    pub fn all_segments(&self) -> impl Iterator<Item = Segment> {
        self.inherited_segments().chain(self.segments())
    }

    /// Decrypts and decodes a segment.
    pub fn open_segment(&self, segment: &Segment, file: &[u8]) -> Result<Chunk, FileError> {
        let sealed = file.strip_prefix(SEGMENT_MAGIC).ok_or(FileError::Malformed)?;
        let chunk = self.with_keys_of(segment.series, |keys| {
            keys.open(SealedKind::AuditBlock, segment.name.as_bytes(), sealed)
        })??;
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

    /// Drops leading and inherited segments whose records have all expired. Returns the inherited ones, which
    /// [`obsolete`](super::obsolete) does not find.
    pub fn expire(&mut self, now: Timestamp) -> Vec<Segment> {
        let expired = self.segments().take_while(|segment| segment.expires < now).count();
        self.content.segments.drain(..expired);
        self.drop_inherited(|segment| segment.expires < now)
    }

    pub(super) fn segment(&self, series: u64, listed: &Listed) -> Segment {
        let name = segment_name(self.cluster(), series, listed.id);
        let latest = Timestamp::from_millis(listed.latest_ms);
        Segment { name, bytes: listed.bytes, expires: latest.plus_days(self.content.days), latest, series }
    }

    /// Calls `apply` with the keys of this series, or of one whose segments it has inherited.
    pub(super) fn with_keys_of<T>(&self, series: u64, apply: impl FnOnce(&Barrier) -> T) -> Result<T, FileError> {
        match self.content.inherited.iter().find(|part| part.series == series) {
            Some(part) => Ok(apply(&self.keys.open_local(&series.to_le_bytes(), &part.keys)?)),
            None => Ok(apply(&self.keys)),
        }
    }

    pub(super) const fn cluster(&self) -> ClusterId {
        self.keys.cluster()
    }

    /// Adds a key after a barrier key rotation, so that an old barrier term cannot decrypt later segments.
    pub(super) fn renew_keys(&mut self, cluster_term: u32) {
        if self.term < cluster_term {
            self.keys = self.keys.with_new_term();
            self.term = cluster_term;
        }
    }

    /// Encrypts the tail as a segment. The series is unchanged.
    pub(super) fn seal_tail(&self) -> (Listed, BackupFile) {
        let id = u64::from_le_bytes(key_service::random());
        let tail = &self.content.tail;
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
