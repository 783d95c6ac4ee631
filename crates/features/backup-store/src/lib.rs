//! Backup destinations: directories and S3-compatible buckets.
//!
//! * [`BackupDestination::put`] writes a backup and verifies it by reading it back.
//! * [`BackupDestination::list`] identifies backups by their headers, and reports unreadable files.
//! * [`BackupDestination::open`] opens a backup for reading. An incremental backup is combined with its full backup.
//! * [`BackupDestination::prune`] deletes outdated backups.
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
mod history;
mod listing;
mod provider_names;
mod reader;
mod retention;
mod s3;
#[cfg(test)]
mod tests;

pub use destination::{BackupChunks, BackupDestination, StoredBackup};
pub use directory::replace;
pub use error::DestinationError;
pub use file_name::BackupName;
pub use history::{History, Relation, newest_of_each_history};
pub use listing::{BackupInfo, Listing, Problem};
pub use provider_names::{describe_providers, format_date, provider_id, short_provider_name, wrong_provider_message};
pub use reader::OpenBackup;
pub use retention::MIN_FULL_BACKUPS;
#[cfg(any(test, fuzzing))]
pub use s3::fuzz;
pub use s3::{AddressingStyle, Bucket, Credentials, S3ClientOptions};
pub use tasks::Meter;
