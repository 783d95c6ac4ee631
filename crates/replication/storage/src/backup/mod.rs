//! The backup file format. A backup holds a complete state and is decrypted with the unseal keys that were valid when
//! it was taken.
//!
//! ```text
//! "CBACKUP\n" | version u16 = 1 | length u32 | header | length u32 | proof
//! | (length u32 | chunk)*
//! | 0 u32 | number of preceding bytes u64 | SHA-256 of all preceding bytes
//! ```
//!
//! Integers are big-endian. The *header* is a plaintext `BackupHeader` from `storage.proto`. It identifies the cluster
//! and the state, and contains the keyring with its wrapped root keys. Everything else is encrypted under the newest
//! barrier key term of that keyring:
//!
//! * The *proof* is a barrier record of kind [`SealedKind::BackupProof`]. Its record key is the header without the
//!   keyring, so a modified header fails authentication. Its content is the snapshot ID, so chunks from another backup
//!   cannot be substituted.
//! * The *chunks* are snapshot chunks. All names, counts and sizes are stored inside them.
//!
//! The keyring can be replaced by another one that holds the same terms, without changing the rest of the file. Old
//! record formats remain readable permanently, so every later release can read a backup.
//!
//! An *incremental backup* has the same format. Its header identifies a full backup, and its chunks contain the records
//! that differ from that backup.
//!
//! [`BackupWriter`] produces a file as a stream, and [`BackupReader`] parses one. For a full backup, they hold one
//! chunk in memory at a time. For an incremental backup, they hold all changes in memory.

mod error;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod incremental;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

use bytes::Bytes;
use key_service::{Barrier, BulkSha256, Keyring, OpenError, SealedKind};
use prost::Message;
use state::{Level, Levels, State};
use types::{ClusterId, Timestamp};

pub use error::BackupError;
pub use incremental::FullBackup;
pub use reader::{BackupReader, CheckedBackup, Rewrapped};
pub use writer::BackupWriter;

use crate::codec::{InSchema, decode_versioned};
use crate::schema::{self as pb, FORMAT};
use crate::snapshot::ID_BYTES;

const MAGIC: &[u8; 8] = b"CBACKUP\n";
const VERSION: u16 = 1;
/// Maximum header size: a keyring file plus a few fields.
const MAX_HEADER_BYTES: usize = 2 << 20;
/// Maximum proof size.
const MAX_PROOF_BYTES: usize = 256;
/// Size of the trailer: a zero length, the byte count and the hash.
pub const BACKUP_TRAILER_BYTES: usize = 4 + 8 + 32;

/// The plaintext header of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupHeader {
    pub cluster: ClusterId,
    /// The cluster epoch that the state belongs to.
    pub cluster_epoch: ClusterEpoch,
    pub level: Level,
    /// Log index of the state.
    pub index: u64,
    /// For an incremental backup, the log index of its full backup.
    pub since: Option<u64>,
    /// When the backup started, according to the clock of the node that took it.
    pub at: Timestamp,
    /// The barrier key terms and the wrapped root keys that existed when the backup was taken.
    pub keyring: Keyring,
    /// How the node that took the backup keeps its keyfile off its data disk, so that a restore can do the same.
    pub keyfile_protection: Option<String>,
}

/// Identifies one epoch of a cluster. A new epoch starts when the cluster is bootstrapped again from a backup or a
/// surviving node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterEpoch {
    /// Starts at 1 and increases by one with each new epoch.
    pub epoch: u64,
    /// Distinguishes two clusters that reached the same epoch number independently.
    pub lineage: [u8; 16],
}

impl ClusterEpoch {
    /// Returns the epoch that `state` belongs to.
    pub fn of(state: &State, cluster: ClusterId) -> Self {
        Self { epoch: state.epoch(), lineage: state.lineage().map_or(cluster.0, |lineage| lineage.0) }
    }
}

/// The length and hash of a backup file, used to verify that a copy is intact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupChecksum {
    /// File size in bytes.
    pub bytes: u64,
    /// SHA-256 of the file except for its last 32 bytes, which store this hash.
    pub sha256: [u8; 32],
}

impl BackupHeader {
    fn to_schema(&self, keyring: Vec<u8>) -> pb::BackupHeader {
        pb::BackupHeader {
            format: FORMAT,
            cluster: self.cluster.0.to_schema(),
            level: self.level.to_schema(),
            epoch: self.cluster_epoch.epoch,
            lineage: self.cluster_epoch.lineage.to_schema(),
            index: self.index,
            since: self.since,
            at_ms: self.at.to_schema(),
            keyring: keyring.into(),
            keyfile_protection: self.keyfile_protection.clone(),
        }
    }

    fn encode(&self) -> Vec<u8> {
        self.to_schema(self.keyring.encode()).encode_to_vec()
    }

    /// Encodes the part of the header that the proof authenticates.
    fn authenticated_bytes(&self) -> Vec<u8> {
        self.to_schema(Vec::new()).encode_to_vec()
    }

    fn decode(bytes: Bytes) -> Result<Self, BackupError> {
        // Check the cluster version first: a newer header may have fields that this release does not recognize.
        if let Ok(header) = pb::BackupHeader::decode(bytes.clone()) {
            let level = Level::from_schema(header.level, "BackupHeader.level").map_err(BackupError::Header)?;
            Levels::SUPPORTED.check_supported(level).map_err(BackupError::Level)?;
        }
        let header = decode_versioned(bytes).map_err(BackupError::Header)?;
        let header = Self::from_schema(header)?;
        if header.keyring.cluster() == header.cluster { Ok(header) } else { Err(BackupError::KeyringMismatch) }
    }

    fn from_schema(header: pb::BackupHeader) -> Result<Self, BackupError> {
        let keyring = Keyring::decode(&header.keyring).map_err(BackupError::Keyring)?;
        let failed = BackupError::Header;
        let cluster = InSchema::from_schema(header.cluster, "BackupHeader.cluster").map_err(failed)?;
        let lineage = InSchema::from_schema(header.lineage, "BackupHeader.lineage").map_err(failed)?;
        Ok(Self {
            cluster: ClusterId(cluster),
            cluster_epoch: ClusterEpoch { epoch: header.epoch, lineage },
            level: InSchema::from_schema(header.level, "BackupHeader.level").map_err(failed)?,
            index: header.index,
            since: header.since,
            at: Timestamp::from_millis(header.at_ms),
            keyring,
            keyfile_protection: header.keyfile_protection,
        })
    }

    /// Creates the proof that binds this header to the given snapshot ID.
    fn create_proof(&self, barrier: &Barrier, snapshot: &[u8; ID_BYTES]) -> Vec<u8> {
        barrier.seal(SealedKind::BackupProof, &self.authenticated_bytes(), snapshot)
    }

    /// Verifies the header's proof and returns the snapshot ID.
    fn verify_proof(&self, barrier: &Barrier, proof: &[u8]) -> Result<[u8; ID_BYTES], BackupError> {
        let snapshot =
            barrier.open(SealedKind::BackupProof, &self.authenticated_bytes(), proof).map_err(BackupError::Proof)?;
        snapshot.as_slice().try_into().map_err(|_| BackupError::Proof(OpenError::Malformed))
    }
}

/// The running length and hash of a file that is being written or read.
#[derive(Clone, Default)]
struct RunningChecksum {
    bytes: u64,
    hash: BulkSha256,
}

impl RunningChecksum {
    fn add(&mut self, chunk: &[u8]) {
        self.bytes += chunk.len() as u64;
        self.hash.update(chunk);
    }

    /// Returns `bytes` with a length prefix, and adds the result to the checksum.
    fn framed(&mut self, bytes: &[u8]) -> Vec<u8> {
        let length = u32::try_from(bytes.len()).expect("headers and chunks are smaller than 4 GiB");
        let mut chunk = Vec::with_capacity(4 + bytes.len());
        chunk.extend_from_slice(&length.to_be_bytes());
        chunk.extend_from_slice(bytes);
        self.add(&chunk);
        chunk
    }

    /// Returns everything before the first chunk, and adds it to the checksum.
    fn preamble(&mut self, header: &BackupHeader, proof: &[u8]) -> Vec<u8> {
        let mut preamble = [MAGIC.as_slice(), &VERSION.to_be_bytes()].concat();
        self.add(&preamble);
        preamble.extend(self.framed(&header.encode()));
        preamble.extend(self.framed(proof));
        preamble
    }

    /// Returns the trailer, and adds all of it except the hash to the checksum.
    fn trailer(&mut self) -> Vec<u8> {
        let mut end = vec![0; 4];
        end.extend_from_slice(&(self.bytes + 4).to_be_bytes());
        self.add(&end);
        end.extend_from_slice(&self.sum().sha256);
        end
    }

    /// Returns the final length and hash, assuming that the trailing hash is the only part of the file that has not
    /// been added yet.
    fn sum(&self) -> BackupChecksum {
        BackupChecksum { bytes: self.bytes + 32, sha256: self.hash.clone().finalize() }
    }
}

/// Returns whether `end` is a valid trailer for a file of `length` bytes. This shows that the file was written
/// completely, but does not verify its contents.
pub fn has_backup_trailer(length: u64, end: &[u8; BACKUP_TRAILER_BYTES]) -> bool {
    let (mark, rest) = end.split_at(4);
    let before = rest.first_chunk().copied().map(u64::from_be_bytes);
    mark == [0; 4] && before.and_then(|before| before.checked_add(8 + 32)) == Some(length)
}
