//! `conclave backup`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;

use super::keyring::OpeningArgs;
use super::store::StoreArgs;
use crate::commands::audit::args::age;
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

#[derive(Debug, Subcommand)]
pub(crate) enum ScheduleCommand {
    /// Sets place and times. The first backup begins at once.
    Set {
        /// A directory that all nodes share, such as a mounted one, or `s3://bucket/prefix`.
        #[arg(long, value_name = "DIR|s3://...")]
        to: String,
        /// Times of full backups as a cron expression, in UTC: `cron(30 2 * * ? *)` or `30 2 * * *` for 02:30 every day.
        #[arg(long, value_name = "EXPRESSION", required_unless_present = "every")]
        full: Option<String>,
        /// Longest time between two backups, such as 5m or 12h. With --full, the backups between the full ones are
        /// increments.
        #[arg(long, value_name = "TIME", value_parser = age)]
        every: Option<Duration>,
        /// Time for which backups are kept. Of those that are older than a day, the last full one of each day is.
        #[arg(long, value_name = "TIME", value_parser = age, default_value = "30d")]
        keep: Duration,
        /// The secret with the access key for the store: JSON with `access_key_id` and `secret_access_key`.
        #[arg(long, value_name = "ID")]
        credentials_secret: Option<String>,
        /// URL of a store that is not AWS's own.
        #[arg(long, value_name = "URL")]
        endpoint_url: Option<String>,
        /// The region of the store.
        #[arg(long, value_name = "R")]
        s3_region: Option<String>,
        /// Authorities that the store's certificate is of, PEM [default: those that the nodes' systems trust].
        #[arg(long, value_name = "FILE")]
        s3_ca: Option<PathBuf>,
        /// Put the bucket name into the path of URLs (the default) or into the host name.
        #[arg(long, value_name = "STYLE", value_parser = ["path", "virtual"])]
        s3_addressing_style: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows the schedule, the last backup, and what opens the kept ones.
    Show {
        #[command(flatten)]
        connection: Connection,
    },
    /// Ends the schedule. The backups stay.
    Remove {
        #[command(flatten)]
        connection: Connection,
    },
}
