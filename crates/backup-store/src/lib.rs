//! The places where backups lie: directories, and buckets of S3-compatible stores.
//!
//! ```text
//! Place::put     pieces -> a file that is no backup yet -> read back -> the final name
//! Place::list    the backups of a place, identified by their headers, and the unreadable files
//! Place::open    a backup for reading; an increment together with its full backup
//! Place::forget  the end of those that are no longer wanted
//! ```
//!
//! A backup never has its final name before all of it was written and read back: a reader that finds the name finds a
//! whole file. The format of the file is that of [`storage::backup`].
//!
//! Not here: the times of backups and the permission to make them (`service`).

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
