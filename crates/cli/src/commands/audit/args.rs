//! `conclave audit`.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::verify::TrailCommand;
use crate::connection::Connection;
use crate::parser::values::age;

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// Finds events, the newest first: who has asked for what, and what came of it.
    Lookup {
        #[command(flatten)]
        events: EventArgs,
        /// Greatest number of events.
        #[arg(long, value_name = "N", default_value_t = 100)]
        max_items: usize,
        #[command(flatten)]
        connection: Connection,
    },
    /// Prints events as they happen, until it is stopped.
    Tail {
        #[command(flatten)]
        events: EventArgs,
        #[command(flatten)]
        connection: Connection,
    },
    #[command(flatten)]
    Proof(TrailCommand),
}

/// The events that are asked for: those that fit all options.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct EventArgs {
    /// The operation, such as `GetSecretValue` or `secretsmanager:GetSecretValue`.
    #[arg(long, value_name = "NAME")]
    pub(crate) event: Option<String>,
    /// The caller: a user or session name, `root`, an ARN, or a name from the WHO column.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// The object, such as a secret: its name or ARN.
    #[arg(long, value_name = "NAME")]
    pub(crate) resource: Option<String>,
    /// The access key of the caller.
    #[arg(long, value_name = "ID")]
    pub(crate) access_key: Option<String>,
    /// The service, such as `kms`.
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// The error code as a client or a record shows it, such as `AccessDeniedException`; `*` for any.
    #[arg(long, value_name = "CODE")]
    pub(crate) error: Option<String>,
    /// Greatest age of the events: 30m, 12h or 7d [default: 90d, and for `tail` only new ones].
    #[arg(long, value_name = "AGE", value_parser = age)]
    pub(crate) since: Option<Duration>,
    /// Events of all accounts, for operators of the cluster.
    #[arg(long)]
    pub(crate) all_accounts: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_has_a_unit() {
        let seconds = |text| age(text).map(|age| age.as_secs()).ok();
        assert_eq!(["45s", "30m", "12h", "7d"].map(seconds), [Some(45), Some(1_800), Some(43_200), Some(604_800)]);
        assert_eq!(["", "7", "d", "-1d", "1.5h", "1ä"].map(seconds), [None; 6]);
    }
}
