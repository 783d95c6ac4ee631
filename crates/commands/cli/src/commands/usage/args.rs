//! Arguments of `conclave usage`.

use clap::Subcommand;

use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub enum UsageCommand {
    /// Report secret counts, API calls and cost for one month.
    ///
    /// Use `--output csv` for spreadsheets.
    Report {
        /// Month in UTC, such as 2026-11 [default: the current month].
        #[arg(long, value_name = "YYYY-MM")]
        month: Option<String>,
        /// Group by account, region, principal or tag:KEY [default: account].
        #[arg(long, value_name = "GROUP")]
        by: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
}
