//! Backup and restore of the audit trail. This module defines the file formats; the caller stores and fetches the
//! files.
//!
//! A *series* is an incremental copy of the records of all nodes. It consists of immutable *segments* and of
//! *manifests*. A manifest lists the segments and holds the records that do not fill a segment yet.
//!
//! A series has its own encryption keys. Every manifest carries them, wrapped under the barrier term that was active
//! when it was written. Segments therefore stay readable after the cluster retires older terms.

mod export;
mod format;
mod import;
mod names;
mod omitted;

pub use export::{Export, ExportSource};
pub use format::{BackupFile, Chunk, FileError, MAX_FILE_BYTES, Position, Segment, Series};
pub use import::{ImportError, Inventory, RestoredTrail};
pub use names::{ManifestName, obsolete};
pub use omitted::Omission;

pub use crate::gaps::declaration::RESTORE_ACTION;
