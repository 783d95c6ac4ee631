//! Arguments of `conclave account`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub enum AccountCommand {
    /// Create an account and print its root access key.
    ///
    /// The key is shown only once.
    Create {
        /// Account name, which no open or closed account may have.
        name: String,
        /// Twelve-digit account ID that has never been used [default: random].
        #[arg(long, value_name = "ID")]
        account_id: Option<String>,
    },
    /// List tenant accounts, including purged ones. The cluster's first account is not listed.
    List,
    /// Close an account.
    ///
    /// All users, including the root user, lose access immediately. The account's data is destroyed at the end of the
    /// recovery window.
    Close {
        /// Account ID, or account name if it is unique.
        #[arg(value_name = "ACCOUNT")]
        account: String,
        /// Number of days during which the account can be reopened (the recovery window), 7 to 90 [default: 90].
        #[arg(long, value_name = "DAYS")]
        window_in_days: Option<i64>,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Reopen a closed account, with all its data, during its recovery window.
    Reopen {
        /// Account ID, or account name if it is unique.
        #[arg(value_name = "ACCOUNT")]
        account: String,
    },
}
