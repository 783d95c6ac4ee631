//! `conclave account`.

use clap::Subcommand;

use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub(crate) enum AccountCommand {
    /// Makes an account, and prints the access key of its root, which cannot be shown again.
    Create {
        /// Name of the account.
        name: String,
        /// The id, twelve digits that no account has or has had [default: drawn].
        #[arg(long, value_name = "ID")]
        account_id: Option<String>,
        /// Asks nothing; at a terminal the command wants a confirmation when an account has that name.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the accounts beside the first one, those that were purged too.
    List {
        #[command(flatten)]
        connection: Connection,
    },
    /// Closes an account: its users and its root are refused from now on. Its data is destroyed when the window ends.
    Close {
        /// Id of the account, or its name if no other account has that name.
        #[arg(value_name = "ACCOUNT")]
        account: String,
        /// Days in which it can be opened again, 7 to 90 [default: 90].
        #[arg(long, value_name = "DAYS")]
        window_in_days: Option<i64>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Opens an account again within its window, with all that it had.
    Reopen {
        /// Id of the account, or its name if no other account has that name.
        #[arg(value_name = "ACCOUNT")]
        account: String,
        #[command(flatten)]
        connection: Connection,
    },
}
