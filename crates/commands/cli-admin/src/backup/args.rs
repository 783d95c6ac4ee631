//! Arguments of `conclave backup`.

use std::path::PathBuf;

use clap::Subcommand;
use cli::connection::Connection;

use super::keyring::BackupUnsealArgs;
use super::rescue::RescueArgs;
use super::schedule::ScheduleCommand;
use super::store::ClusterStoreArgs;

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Create and verify an encrypted backup of the whole cluster.
    Create {
        /// Existing local directory, `s3://bucket/prefix`, or `-` for stdout.
        #[arg(long, value_name = "DIR|s3://...|-")]
        to: String,
        #[command(flatten)]
        rescue: Box<RescueArgs>,
        #[command(flatten)]
        store: ClusterStoreArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Verify a backup's integrity.
    ///
    /// If unseal credentials are provided, also decrypts and checks every record. Only --credentials-secret needs a
    /// running cluster.
    Check {
        /// Backup to verify.
        #[arg(value_name = "FILE|s3://...")]
        file: String,
        #[command(flatten)]
        opening: BackupUnsealArgs,
        #[command(flatten)]
        store: ClusterStoreArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// List the backups at a destination, or the scheduled backups.
    List {
        /// Local directory or `s3://bucket/prefix` [default: the schedule's destination].
        #[arg(value_name = "DIR|s3://...")]
        place: Option<String>,
        #[command(flatten)]
        store: ClusterStoreArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Rewrap a backup so that the current unseal keys can decrypt it.
    ///
    /// Rewrapping does not protect you if the old keys were stolen. In that case, create new backups and delete the old
    /// ones.
    Rewrap {
        /// Backup file to rewrite in place.
        file: PathBuf,
        #[command(flatten)]
        connection: Connection,
    },
    /// Manage scheduled backups.
    #[command(subcommand)]
    Schedule(ScheduleCommand),
}
