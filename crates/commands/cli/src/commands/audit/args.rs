//! Arguments of `conclave audit`.

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, Subcommand};

use crate::connection::Connection;
use crate::period::AgeOrTime;
use crate::values::parse_provider_arn;

#[derive(Debug, Subcommand)]
pub enum EventCommand {
    /// Search audit events, newest first.
    Lookup {
        #[command(flatten)]
        events: EventArgs,
        /// Show only events up to this age or time, such as 30d or 2027-01-02T15:00 (local time). It includes the whole
        /// day, minute or second that you name.
        #[arg(long, value_name = "AGE|TIME")]
        until: Option<AgeOrTime>,
        /// Show only the newest N events [default: all].
        #[arg(long, value_name = "N")]
        max_items: Option<usize>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Stream audit events until interrupted.
    Tail {
        #[command(flatten)]
        events: EventArgs,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Event filters. An event must match all of them.
#[derive(Clone, Debug, Default, Args)]
#[command(group = ArgGroup::new("caller").args(["user", "access_key"]).multiple(true))]
pub struct EventArgs {
    /// Operation, such as `GetSecretValue` or `secretsmanager:GetSecretValue`.
    #[arg(long, value_name = "NAME")]
    pub(crate) event: Option<String>,
    /// Caller: a user or session name, `root`, `role/NAME`, an ARN, or a name from the WHO column of the output.
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// ARN of the OIDC provider that authenticated the subject.
    #[arg(long, value_name = "ARN", requires = "subject", value_parser = parse_provider_arn)]
    pub(crate) provider: Option<String>,
    /// The `sub` claim of a person or workload. Unlike a session name, no other caller can choose it.
    #[arg(long, value_name = "SUBJECT", requires = "provider", value_parser = NonEmptyStringValueParser::new())]
    #[arg(allow_hyphen_values = true)]
    pub(crate) subject: Option<String>,
    /// Name or ARN of a resource, such as a secret; a key's alias; or a folder of secrets, such as `prod/`.
    #[arg(long, value_name = "NAME")]
    pub(crate) resource: Option<String>,
    /// Caller's access key ID.
    #[arg(long, value_name = "ID")]
    pub(crate) access_key: Option<String>,
    /// Include the requests of all sessions that were derived from --access-key or --user, such as assumed roles. This
    /// is the default.
    #[arg(long, requires = "caller", overrides_with = "without_sessions")]
    pub(crate) with_sessions: bool,
    /// Show only the requests that --access-key or --user made directly.
    #[arg(long, requires = "caller", overrides_with = "with_sessions")]
    pub(crate) without_sessions: bool,
    /// Service, such as `kms`.
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// Error code, as shown by a client or in an audit record, such as `AccessDeniedException`; `*` matches any error.
    #[arg(long, value_name = "CODE")]
    pub(crate) error: Option<String>,
    /// Show only events since this age or time, such as 12h, 2w or 2027-01-02T14:00 (local time) [default: all for `lookup`;
    /// `tail` shows only new events].
    #[arg(long, value_name = "AGE|TIME")]
    pub(crate) since: Option<AgeOrTime>,
    /// Show only changes that a takeover, recovery or restore has discarded.
    #[arg(long)]
    pub(crate) abandoned: bool,
    /// Include events from all accounts (cluster operators only).
    #[arg(long)]
    pub(crate) all_accounts: bool,
}
