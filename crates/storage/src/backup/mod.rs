//! Backups: a whole state in one file, which opens with what opened the cluster on that day.
//!
//! ```text
//! "CBACKUP\n" | version u16 = 1 | length u32 | header | length u32 | proof
//! | (length u32 | chunk)*
//! | 0 u32 | number of the bytes before this one u64 | SHA-256 of all before it
//! ```
//!
//! Integers are big-endian. The *header* is a `BackupHeader` of `storage.proto`, in the clear. It says which state of
//! which cluster this is, and has the keyring with its own wraps of the root key. All else is sealed under the newest
//! term of that keyring:
//!
//! * The *proof* is a barrier record of kind [`SealedKind::BackupProof`]. Its key is the header without the keyring, so
//!   a changed header does not pass. Its content is the id of the snapshot, so that no chunks of another backup can
//!   follow.
//! * The *chunks* are those of a snapshot (`snapshot/mod.rs`): names, numbers and sizes stand there.
//!
//! A keyring can be exchanged for another one that holds the same terms; nothing else of the file changes by that.
//! Formats of records stay readable for good, so every later release opens a backup.
//!
//! An *increment* has the same form. Its header names a full backup, and its chunks have the records that differ from
//! that one (`increment.rs`).
//!
//! [`BackupWriter`] makes the pieces of a file, [`BackupReader`] takes a file apart. Of a full backup they hold
//! one chunk at a time, of an increment all changes.

mod error;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod incremental;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

use bytes::Bytes;
use key_service::{Barrier, Keyring, OpenError, SealedKind};
use prost::Message;
use sha2::{Digest, Sha256};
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
/// Bytes of a header: a keyring file, and some more.
const HEADER_BYTES: usize = 2 << 20;
/// Bytes of a proof.
const PROOF_BYTES: usize = 256;
/// Bytes of the end of a file: a length of 0, the number of bytes, and the hash.
pub const BACKUP_END_BYTES: usize = 4 + 8 + 32;
/// The levels that a backup may have. None is ever too old.
const READABLE: Levels = Levels { oldest: Level::FIRST, newest: Level::NEWEST };

/// The clear part of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupHeader {
    /// The cluster.
    pub cluster: ClusterId,
    /// The life of the cluster that the state is of.
    pub founding: Founding,
    /// The level of the state.
    pub level: Level,
    /// The log index of the state.
    pub index: u64,
    /// For an increment, the log index of its full backup.
    pub since: Option<u64>,
    /// Time when the backup was begun, by the clock of the node that made it.
    pub at: Timestamp,
    /// The barrier terms, with the wraps of that day.
    pub keyring: Keyring,
}

/// One life of a cluster. Another one begins when the cluster is founded anew from a backup or from a survivor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Founding {
    /// 1 for the first one, and one more for each that follows.
    pub epoch: u64,
    /// The id that tells two lives of one epoch apart.
    pub lineage: [u8; 16],
}

impl Founding {
    /// The life that a state is of.
    pub fn of(state: &State, cluster: ClusterId) -> Self {
        Self { epoch: state.epoch(), lineage: state.lineage().map_or(cluster.0, |lineage| lineage.0) }
    }
}

/// Length and hash of a backup, by which a copy is known to be whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupSum {
    /// Bytes of the file.
    pub bytes: u64,
    /// SHA-256 of all of them but the last 32, which it is itself.
    pub sha256: [u8; 32],
}

impl BackupHeader {
    fn to_schema(&self, keyring: Vec<u8>) -> pb::BackupHeader {
        pb::BackupHeader {
            format: FORMAT,
            cluster: self.cluster.0.to_schema(),
            level: self.level.to_schema(),
            epoch: self.founding.epoch,
            lineage: self.founding.lineage.to_schema(),
            index: self.index,
            since: self.since,
            at_ms: self.at.to_schema(),
            keyring: keyring.into(),
        }
    }

    fn encode(&self) -> Vec<u8> {
        self.to_schema(self.keyring.encode()).encode_to_vec()
    }

    /// The part of the header that the proof covers.
    fn covered(&self) -> Vec<u8> {
        self.to_schema(Vec::new()).encode_to_vec()
    }

    fn decode(bytes: Bytes) -> Result<Self, BackupError> {
        // The level before anything else: the rest may have parts that this program does not know.
        if let Ok(header) = pb::BackupHeader::decode(bytes.clone()) {
            let level = Level::from_schema(header.level, "BackupHeader.level").map_err(BackupError::Header)?;
            READABLE.must_have(level).map_err(BackupError::Level)?;
        }
        let header = decode_versioned(bytes).map_err(BackupError::Header)?;
        let header = Self::from_schema(header)?;
        if header.keyring.cluster() == header.cluster { Ok(header) } else { Err(BackupError::OtherKeyring) }
    }

    fn from_schema(header: pb::BackupHeader) -> Result<Self, BackupError> {
        let keyring = Keyring::decode(&header.keyring).map_err(BackupError::Keyring)?;
        let failed = BackupError::Header;
        let cluster = InSchema::from_schema(header.cluster, "BackupHeader.cluster").map_err(failed)?;
        let lineage = InSchema::from_schema(header.lineage, "BackupHeader.lineage").map_err(failed)?;
        Ok(Self {
            cluster: ClusterId(cluster),
            founding: Founding { epoch: header.epoch, lineage },
            level: InSchema::from_schema(header.level, "BackupHeader.level").map_err(failed)?,
            index: header.index,
            since: header.since,
            at: Timestamp::from_millis(header.at_ms),
            keyring,
        })
    }

    /// Seals the proof of the header for the snapshot with that id.
    fn prove(&self, barrier: &Barrier, snapshot: &[u8; ID_BYTES]) -> Vec<u8> {
        barrier.seal(SealedKind::BackupProof, &self.covered(), snapshot)
    }

    /// Opens the proof of the header, and answers the id of the snapshot.
    fn proven(&self, barrier: &Barrier, proof: &[u8]) -> Result<[u8; ID_BYTES], BackupError> {
        let snapshot = barrier.open(SealedKind::BackupProof, &self.covered(), proof).map_err(BackupError::Proof)?;
        snapshot.as_slice().try_into().map_err(|_| BackupError::Proof(OpenError::Malformed))
    }
}

/// The pieces of a file, counted and hashed as they are written or read.
#[derive(Clone, Default)]
struct Tally {
    bytes: u64,
    hash: Sha256,
}

impl Tally {
    fn add(&mut self, piece: &[u8]) {
        self.bytes += piece.len() as u64;
        self.hash.update(piece);
    }

    /// Bytes with their length in front.
    fn framed(&mut self, bytes: &[u8]) -> Vec<u8> {
        let length = u32::try_from(bytes.len()).expect("headers and chunks have less than 4 GiB");
        let mut piece = Vec::with_capacity(4 + bytes.len());
        piece.extend_from_slice(&length.to_be_bytes());
        piece.extend_from_slice(bytes);
        self.add(&piece);
        piece
    }

    /// The beginning of a file.
    fn front(&mut self, header: &BackupHeader, proof: &[u8]) -> Vec<u8> {
        let mut front = [MAGIC.as_slice(), &VERSION.to_be_bytes()].concat();
        self.add(&front);
        front.extend(self.framed(&header.encode()));
        front.extend(self.framed(proof));
        front
    }

    /// The end of a file.
    fn end(&mut self) -> Vec<u8> {
        let mut end = vec![0; 4];
        end.extend_from_slice(&(self.bytes + 4).to_be_bytes());
        self.add(&end);
        end.extend_from_slice(&self.sum().sha256);
        end
    }

    /// The sum of a file of which the hash at the end alone is missing.
    fn sum(&self) -> BackupSum {
        BackupSum { bytes: self.bytes + 32, sha256: self.hash.clone().finalize().into() }
    }
}

/// Returns whether a file of that length that ends so was written to its end. Nothing is known of the rest by that.
pub fn ends_like_a_backup(length: u64, end: &[u8; BACKUP_END_BYTES]) -> bool {
    let (mark, rest) = end.split_at(4);
    let before = rest.first_chunk().copied().map(u64::from_be_bytes);
    mark == [0; 4] && before.and_then(|before| before.checked_add(8 + 32)) == Some(length)
}
