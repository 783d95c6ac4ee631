//! Backup destinations: directories and S3-compatible buckets.
//!
//! * [`Place::put`] writes a backup and verifies it by reading it back.
//! * [`Place::list`] identifies backups by their headers, and reports unreadable files.
//! * [`Place::open`] opens a backup for reading. An incremental backup is combined with its full backup.
//! * [`Place::forget`] deletes outdated backups.
//!
//! A backup appears under its final name only once it is completely written, so a reader never sees a partial file. The
//! `storage` crate defines the file format.
//!
//! Scheduling and authorization of backups belong to the `service` crate.

mod audit_files;
mod destination;
mod directory;
mod error;
mod file_name;
mod listing;
mod progress;
mod provider_names;
mod reader;
mod retention;
mod s3;
#[cfg(test)]
mod tests;

pub use destination::{Pieces, Place, Stored};
pub use directory::replace;
pub use error::PlaceError;
pub use file_name::BackupName;
pub use listing::{Found, Listing, Problem};
pub use progress::Meter;
pub use provider_names::{date, does_not_open, opens_with, provider_id, short};
pub use reader::OpenBackup;
pub use retention::SPARED;
#[cfg(any(test, fuzzing))]
pub use s3::fuzz;
pub use s3::{AddressingStyle, Bucket, Credentials, MayReach, Store};
