//! A node's persistent storage: the Raft log and vote, state checkpoints, snapshots for peers, and backup files.
//!
//! ```text
//! log          LogStore      SegmentLog: append-only segments, one fdatasync per batch
//! checkpoints  StateStore    SledStateStore: writes the whole state to a new sled database
//! snapshots    SnapshotSource -> chunks -> SnapshotReceiver: streams a complete state to a peer
//! backups      BackupWriter -> file -> BackupReader: the same chunks, plus the keyring that decrypts them
//! ```
//!
//! Everything that this crate writes to disk or sends to a peer is encrypted by the [`Barrier`] and bound to its
//! context: a log payload to its proposal, a record to its key and checkpoint, and a chunk to its snapshot and number.
//! Storage keys are numeric, so no name appears in plaintext. The log and the checkpoint store each sit behind a narrow
//! trait with a conformance suite (enabled by the `testing` feature), so either can be replaced independently.
//!
//! This crate leaves out Raft itself (`consensus` decides what to append and when to take a checkpoint), the meaning of
//! commands and records (`state`), and key management (`key-service`). It does not depend on openraft and treats a
//! membership as opaque bytes. All calls block, so async callers must use their own threads.
//!
//! # Design decisions
//! * The log is implemented here, while checkpoints use sled. sled's `flush` does not fsync on Linux, so a log stored
//!   in it would lose acknowledged writes on power failure. A checkpoint syncs sled's files itself before the log is
//!   purged.
//! * sled is pinned to one version. Upgrade it in a separate change, which must pass the conformance suite and open an
//!   old data directory.

pub mod backup;
mod checkpoint;
pub mod codec;
mod digest;
mod head;
pub mod log;
mod log_codec;
pub mod media;
pub mod repairs;
mod schema;
#[cfg(any(test, feature = "testing"))]
pub mod scratch;
mod snapshot;
pub mod space;

#[cfg(test)]
mod golden;

pub use key_service::{Barrier, Keyring, OpenError, SealedKind, TermPublicKey, TransferKey};

#[cfg(any(test, feature = "testing"))]
pub use checkpoint::conformance;
pub use checkpoint::{Damage, LoadedCheckpoint, RetainedData, SledStateStore, StateStore, StateStoreError, tree_bytes};
#[cfg(any(test, feature = "testing"))]
pub use checkpoint::{MemoryDisk, MemoryStateStore};
pub use digest::digest;
pub use head::Head;
pub use log_codec::{CachedEnvelope, LogCodec, PayloadError, payload_term};
pub use snapshot::{Chunks, ReceivedSnapshot, SnapshotError, SnapshotReceiver, SnapshotSource, VerifiedSnapshot};
