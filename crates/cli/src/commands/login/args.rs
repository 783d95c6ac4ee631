//! The arguments of `conclave login`.

use clap::Args;

use crate::connection::ConnectionOptions;

/// Remembers a cluster, and begins a session for the commands that follow.
#[derive(Debug, Args)]
pub(crate) struct LoginArgs {
    /// Takes what is not given here from this profile in `config.toml` in the configuration directory.
    #[arg(long, env = "CONCLAVE_PROFILE", value_name = "NAME")]
    pub(crate) profile: Option<String>,
    /// The role to assume [default: none, to stay who the certificate says].
    #[arg(long, value_name = "ARN")]
    pub(crate) role_arn: Option<String>,
    /// Name of the role's session.
    #[arg(long, value_name = "NAME")]
    pub(crate) role_session_name: Option<String>,
    /// The MFA device; its code is asked for, or read from stdin.
    #[arg(long, value_name = "ARN")]
    pub(crate) mfa_serial: Option<String>,
    /// External id that you have agreed on with the role's owner.
    #[arg(long, value_name = "ID")]
    pub(crate) external_id: Option<String>,
    /// Length of the session, in seconds.
    #[arg(long, value_name = "SECONDS")]
    pub(crate) duration_seconds: Option<i64>,
    #[command(flatten)]
    pub(crate) connection: ConnectionOptions,
}
