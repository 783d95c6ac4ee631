//! `conclave backup`.

use std::path::PathBuf;

use clap::Subcommand;

use super::keyring::OpeningArgs;
use super::schedule::ScheduleCommand;
use super::store::StoreArgs;
use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Makes a backup of the whole cluster, encrypted, and reads it back.
    Create {
        /// A directory of this machine, `s3://bucket/prefix`, or `-` for stdout.
        #[arg(long, value_name = "DIR|s3://...|-")]
        to: String,
        #[command(flatten)]
        store: StoreArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Reads a backup to its end, and with something that opens it looks at everything in it. It needs no cluster.
    Check {
        /// The backup.
        #[arg(value_name = "FILE|s3://...")]
        file: String,
        #[command(flatten)]
        opening: OpeningArgs,
        #[command(flatten)]
        store: StoreArgs,
    },
    /// Lists the backups of a place, or those that the schedule keeps.
    List {
        /// A directory of this machine, or `s3://bucket/prefix` [default: the place of the schedule].
        #[arg(value_name = "DIR|s3://...")]
        place: Option<String>,
        #[command(flatten)]
        store: StoreArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lets what opens the cluster today open an older backup too. Against a thief of the old keys only new backups
    /// help, and the end of the old ones.
    Rewrap {
        /// The backup, which is replaced.
        file: PathBuf,
        #[command(flatten)]
        connection: Connection,
    },
    /// Has the cluster make backups by itself.
    #[command(subcommand)]
    Schedule(ScheduleCommand),
}
