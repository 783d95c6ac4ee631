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
mod bucket;
mod directory;
mod error;
mod listing;
mod meter;
mod name;
mod open;
mod place;
mod retention;
#[cfg(test)]
mod tests;
mod words;

#[cfg(any(test, fuzzing))]
pub use bucket::fuzz;
pub use bucket::{AddressingStyle, Bucket, Credentials, MayReach, Store};
pub use directory::replace;
pub use error::PlaceError;
pub use listing::{Found, Listing, Problem};
pub use meter::Meter;
pub use name::BackupName;
pub use open::OpenBackup;
pub use place::{Pieces, Place, Stored};
pub use retention::SPARED;
pub use words::{date, does_not_open, opens_with, provider_id, short};
