//! The audit trail in a backup destination. This module defines the files; the caller stores and fetches them.
//!
//! A *series* is an incremental copy of the records of all nodes. It consists of immutable *segments* and of
//! *manifests*. A manifest lists the segments, and holds the records that do not fill a segment yet.
//!
//! A series has its own encryption keys, which every manifest carries under the barrier term that is active when it is
//! written. The segments therefore stay readable after the cluster has retired the terms of their time.

mod export;
mod format;
mod import;
mod names;

pub use export::{Export, ExportSource};
pub use format::{BackupFile, Chunk, FileError, MAX_FILE_BYTES, Position, Segment, Series};
pub use import::{Inventory, RestoredTrail};
pub use names::{ManifestName, obsolete};
