//! The arguments of `conclave login`.

use clap::{ArgGroup, Args};
use net::pinned_ca::CaFingerprint;

use crate::connection::ConnectionOptions;
use crate::prompt::password::InlinePassword;

/// Save a cluster's connection settings or start a session.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("person").args(["user", "sso"])))]
#[command(group(ArgGroup::new("sign_in").args(["user", "sso", "server"]).multiple(true)))]
pub struct LoginArgs {
    /// The cluster's address, for a first login. The default port is 7400. Without `--user`, uses single sign-on.
    #[arg(value_name = "HOST[:PORT]", conflicts_with = "endpoints")]
    pub(crate) server: Option<String>,
    /// Fetch the CA certificate from the server, and trust it only if its public key has this fingerprint.
    #[arg(long, value_name = "sha256:HEX", conflicts_with = "ca")]
    pub(crate) ca_fingerprint: Option<CaFingerprint>,
    /// Read defaults from this profile, defined in `config.toml` in your Conclave configuration directory.
    #[arg(long, env = "CONCLAVE_PROFILE", value_name = "NAME")]
    pub(crate) profile: Option<String>,
    /// Log in as this user with a console password. The password and the MFA code are read from prompts or stdin.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["mfa_serial", "cert", "key"])]
    pub(crate) user: Option<String>,
    /// Log in with single sign-on. Prints a console address and a code to enter there, from a browser on any machine.
    #[arg(long, conflicts_with_all = ["mfa_serial", "cert", "key", "role_session_name", "external_id"])]
    pub(crate) sso: bool,
    /// The account to log in to, by ID or name [default: the cluster's first account].
    #[arg(long, value_name = "ACCOUNT", requires = "sign_in")]
    pub(crate) account: Option<String>,
    #[command(flatten)]
    pub(crate) refused: InlinePassword,
    /// Role to assume [default: keep your own identity; with `--sso`, choose in the browser].
    #[arg(long, value_name = "ARN")]
    pub(crate) role_arn: Option<String>,
    /// Role session name.
    #[arg(long, value_name = "NAME")]
    pub(crate) role_session_name: Option<String>,
    /// MFA device ARN; the code is read from a prompt or stdin.
    #[arg(long, value_name = "ARN")]
    pub(crate) mfa_serial: Option<String>,
    /// External ID required by the role's trust policy.
    #[arg(long, value_name = "ID")]
    pub(crate) external_id: Option<String>,
    /// Session duration in seconds.
    #[arg(long, value_name = "SECONDS")]
    pub(crate) duration_seconds: Option<i64>,
    /// Replace another user's saved login without asking.
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) connection: ConnectionOptions,
}
