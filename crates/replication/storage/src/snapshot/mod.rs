//! Snapshots, which stream a complete state to a peer.
//!
//! A snapshot is a sequence of chunks of at most [`limits::SNAPSHOT_CHUNK_BYTES`]. A chunk is `version u8 = 1 |
//! snapshot id 16 | number u64 | barrier record`, with big-endian integers. The snapshot ID is random. Everything
//! before the barrier record is its record key, so a chunk decrypts only in its own snapshot and at its own position.
//!
//! The first chunk holds the header with the [`Head`]. The last holds the trailer, with the chunk count, record count
//! and state digest. In between, the records form one byte stream that is split at the chunk size, so a record can span
//! chunks. A snapshot is rejected if its trailer is missing or its digest does not match.
//!
//! The sender and the receiver each hold one chunk in memory. The sender produces chunks on demand from an O(1) clone
//! of the state, and the receiver spools them unchanged to an unnamed temporary file.
//!
//! A backup stores the same chunks in a file, and can be verified without building a state. In an incremental backup,
//! the stream holds only the changed records, and the trailer holds the digest of that stream.

mod error;
mod frames;
mod receiver;
mod records;
mod sender;
#[cfg(test)]
mod tests;
mod verify;

use std::fmt;

use key_service::{Barrier, SealedKind};
use state::State;
use types::limits;

pub use error::SnapshotError;
pub use receiver::SnapshotReceiver;
pub use sender::{Chunks, SnapshotSource};
pub(crate) use sender::{Entries, chunks_of, entries_of};
pub(crate) use verify::SnapshotCheck;
pub use verify::VerifiedSnapshot;

use crate::head::Head;

const VERSION: u8 = 1;
/// Length of a snapshot ID.
pub(crate) const ID_BYTES: usize = 16;
const PREFIX_BYTES: usize = 1 + ID_BYTES + 8;
/// Bytes of the record stream per chunk. The rest of the chunk is reserved for the overhead of the prefix, the barrier
/// record and the frame.
const STREAM_BYTES: usize = limits::SNAPSHOT_CHUNK_BYTES - 128;
/// Maximum size of one record in the stream, including its key.
const MAX_RECORD_BYTES: usize = 16 << 20;
/// Maximum number of chunks in a snapshot, which amounts to 1 TiB.
const MAX_CHUNKS: u64 = 1 << 22;

/// A completely received and verified snapshot.
#[derive(Clone, PartialEq, Eq)]
pub struct ReceivedSnapshot {
    /// The state's position in the Raft log.
    pub head: Head,
    pub state: State,
}

impl fmt::Debug for ReceivedSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReceivedSnapshot").field("head", &self.head).finish_non_exhaustive()
    }
}

/// Identifies a chunk by its snapshot and its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ChunkId {
    id: [u8; ID_BYTES],
    number: u64,
}

impl ChunkId {
    fn prefix(self) -> [u8; PREFIX_BYTES] {
        let mut prefix = [VERSION; PREFIX_BYTES];
        prefix[1..1 + ID_BYTES].copy_from_slice(&self.id);
        prefix[1 + ID_BYTES..].copy_from_slice(&self.number.to_be_bytes());
        prefix
    }

    fn seal(self, barrier: &Barrier, frame: &[u8]) -> Vec<u8> {
        let prefix = self.prefix();
        [prefix.as_slice(), &barrier.seal(SealedKind::SnapshotChunk, &prefix, frame)].concat()
    }

    /// Splits a chunk into its ID and its ciphertext.
    fn split(chunk: &[u8]) -> Result<(Self, &[u8]), SnapshotError> {
        let (&version, rest) = chunk.split_first().ok_or(SnapshotError::TooShort)?;
        if version != VERSION {
            return Err(SnapshotError::UnknownVersion(version));
        }
        let (id, rest) = rest.split_first_chunk::<ID_BYTES>().ok_or(SnapshotError::TooShort)?;
        let (number, sealed) = rest.split_first_chunk::<8>().ok_or(SnapshotError::TooShort)?;
        Ok((Self { id: *id, number: u64::from_be_bytes(*number) }, sealed))
    }
}
