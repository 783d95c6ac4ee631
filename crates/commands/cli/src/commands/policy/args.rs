//! Arguments of `conclave policy`.

use clap::{Subcommand, ValueEnum};

use super::replay::ReplayArgs;
use crate::commands::secret::policy::DocumentArgs;
use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub enum IamPolicyCommand {
    /// Explain why a request is allowed or denied.
    ///
    /// Shows the deciding statement and what would change the decision.
    Explain {
        /// Caller: a user name, a role name, or the ARN of a user, role, session, OIDC provider or root user. If a user
        /// and a role have the same name, write `role/NAME` for the role.
        #[arg(long)]
        principal: String,
        /// Action, as `service:Operation`.
        #[arg(long)]
        action: String,
        /// Resource: an ARN, or the name of a secret or key.
        #[arg(long)]
        resource: Option<String>,
        /// Condition key and value to add to those that the cluster sets. Repeat the option to set several keys, or
        /// several values for one key.
        #[arg(long, value_name = "KEY=VALUE")]
        context: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// List the principals that can read a secret or perform another action on it.
    Who {
        /// Secret name or ARN.
        secret_id: String,
        /// Action, as `service:Operation` [default: secretsmanager:GetSecretValue].
        #[arg(long)]
        action: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Test a policy against calls recorded in the audit trail.
    ///
    /// Evaluates the policy as if it were each caller's only policy. Exits 1 if it would deny a call that was allowed.
    Replay {
        #[command(flatten)]
        replay: ReplayArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Check a policy for likely mistakes.
    ///
    /// Works offline. Exits 1 if there are findings.
    Lint {
        /// Policy type.
        #[arg(long, value_enum, default_value_t)]
        kind: PolicyKindArg,
        #[command(flatten)]
        document: DocumentArgs,
    },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum PolicyKindArg {
    /// Identity-based policy or permissions boundary.
    #[default]
    Identity,
    /// Resource policy for a secret or key.
    Resource,
    /// Trust policy, which controls who may assume a role.
    Trust,
}
