//! `conclave policy`.

use clap::{Subcommand, ValueEnum};

use super::replay::ReplayArgs;
use crate::commands::secret::policy::DocumentArgs;
use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub(crate) enum IamPolicyCommand {
    /// Explains a decision: the statement that decides, and what would be needed for the opposite.
    Explain {
        /// Caller: the name of a user or a role (`role/NAME` if a user has it too), or the ARN of a user, a role, a
        /// session of one, an OIDC provider, or the account's root.
        #[arg(long)]
        principal: String,
        /// Action, `service:Operation`.
        #[arg(long)]
        action: String,
        /// To what: an ARN, or the name of a secret or a key.
        #[arg(long)]
        resource: Option<String>,
        /// A condition key that the request has, beside those that the cluster fills in by itself; may be given several
        /// times, also for several values of one key.
        #[arg(long, value_name = "KEY=VALUE")]
        context: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the principals that can read a secret, or do something else to it.
    Who {
        /// Name or ARN.
        secret_id: String,
        /// Action, `service:Operation` [default: secretsmanager:GetSecretValue].
        #[arg(long)]
        action: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Tries a policy on the calls that the audit trail has, as if it was the only one of their callers. Ends with status
    /// 1 if it would deny what was allowed.
    Replay {
        #[command(flatten)]
        replay: ReplayArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Finds statements that probably do not do what was meant. It asks no cluster. Ends with status 1 if it found
    /// something.
    Lint {
        /// Kind of thing that the policy belongs to.
        #[arg(long, value_enum, default_value_t)]
        kind: KindOfPolicy,
        #[command(flatten)]
        document: DocumentArgs,
    },
}

/// The kind of thing that a policy belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum KindOfPolicy {
    /// On a user, a group or a role, or as a boundary.
    #[default]
    Identity,
    /// On a secret or a key.
    Resource,
    /// On a role, to say who may use it.
    Trust,
}
