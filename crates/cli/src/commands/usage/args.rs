//! `conclave usage`.

use clap::Subcommand;

use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub(crate) enum UsageCommand {
    /// Reports the secrets and calls of a month, and their cost. `--output csv` is for spreadsheets.
    Report {
        /// The month in UTC, such as 2026-11 [default: the present one].
        #[arg(long, value_name = "YYYY-MM")]
        month: Option<String>,
        /// The groups of the report: account, region, principal or tag:KEY [default: account].
        #[arg(long, value_name = "GROUP")]
        by: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
}
