//! `conclave login`, `conclave sts`, and what of `conclave iam` sessions begin with.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::connection::Connection;

/// The operations of AWS STS, by the names that they have in the AWS CLI.
#[derive(Debug, Subcommand)]
pub(crate) enum StsCommand {
    /// Tells who the caller is.
    GetCallerIdentity {
        #[command(flatten)]
        connection: Connection,
    },
    /// Tells whose an access key is.
    GetAccessKeyInfo {
        /// The access key.
        #[arg(long)]
        access_key_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Begins a session of the caller, and prints its credentials.
    GetSessionToken {
        /// 900 to 129,600.
        #[arg(long)]
        duration_seconds: Option<i64>,
        /// The MFA device.
        #[arg(long, requires = "token_code")]
        serial_number: Option<String>,
        /// Code that the device shows.
        #[arg(long, requires = "serial_number")]
        token_code: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Begins a session of a role, and prints its credentials.
    AssumeRole {
        /// The role.
        #[arg(long)]
        role_arn: String,
        /// Name of the session.
        #[arg(long)]
        role_session_name: String,
        /// The ARN of a managed policy that limits it; may be given several times.
        #[arg(long = "policy-arn", value_name = "ARN")]
        policy_arns: Vec<String>,
        /// A policy that limits it, or `file://` and the path of one.
        #[arg(long)]
        policy: Option<String>,
        /// 900 to 43,200, and no longer than the role allows.
        #[arg(long)]
        duration_seconds: Option<i64>,
        /// A tag of the session; may be given several times.
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        /// The key of a tag that is handed on; may be given several times.
        #[arg(long = "transitive-tag-key", value_name = "KEY")]
        transitive_tag_keys: Vec<String>,
        /// External id that you have agreed on with the role's owner.
        #[arg(long)]
        external_id: Option<String>,
        /// The MFA device.
        #[arg(long, requires = "token_code")]
        serial_number: Option<String>,
        /// Code that the device shows.
        #[arg(long, requires = "serial_number")]
        token_code: Option<String>,
        /// Source identity: the person or program behind the session.
        #[arg(long)]
        source_identity: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Begins a session of a role by the token of an identity provider, and prints its credentials.
    AssumeRoleWithWebIdentity {
        /// The role.
        #[arg(long)]
        role_arn: String,
        /// Name of the session. Required unless the token names the session.
        #[arg(long)]
        role_session_name: Option<String>,
        /// The file that the token is in.
        #[arg(long, value_name = "FILE")]
        web_identity_token_file: PathBuf,
        /// 900 to 43,200, and no longer than the role allows.
        #[arg(long)]
        duration_seconds: Option<i64>,
        #[command(flatten)]
        connection: Connection,
    },
}

/// The role or user whose sessions end.
#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    /// A role.
    #[arg(long, required_unless_present = "user_name", conflicts_with = "user_name")]
    pub(crate) role_name: Option<String>,
    /// A user. Its access keys and certificates stay good.
    #[arg(long)]
    pub(crate) user_name: Option<String>,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

/// MFA devices.
#[derive(Debug, Subcommand)]
pub(crate) enum MfaCommand {
    /// Makes a device, shows its seed as a QR code for an app, and gives it to a user who types two codes.
    Enable {
        /// The user; the caller when absent.
        #[arg(long)]
        user_name: Option<String>,
        /// Name of the device [default: the name of the user].
        #[arg(long, value_name = "NAME")]
        device_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a device from its user, and deletes it.
    Disable {
        /// The user; the caller when absent.
        #[arg(long)]
        user_name: Option<String>,
        /// The device.
        #[arg(long)]
        serial_number: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Follows the clock of a device again, by two codes.
    Resync {
        /// The user.
        #[arg(long)]
        user_name: String,
        /// The device.
        #[arg(long)]
        serial_number: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists the devices of a user.
    List {
        /// The user; the caller when absent.
        #[arg(long)]
        user_name: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
}

/// The source of a provider's keys.
#[derive(Debug, Args)]
pub(crate) struct KeyArgs {
    /// The provider's keys, a JWKS [default: they are fetched].
    #[arg(long, value_name = "FILE", conflicts_with_all = ["jwks_url", "authorities"])]
    pub(crate) jwks: Option<PathBuf>,
    /// Address of the keys [default: the one that the issuer names].
    #[arg(long, value_name = "URL")]
    pub(crate) jwks_url: Option<String>,
    /// The only certificate authorities that count there, PEM [default: those of the nodes' systems].
    #[arg(long = "ca-file", value_name = "FILE")]
    pub(crate) authorities: Option<PathBuf>,
}

/// Identity providers.
#[derive(Debug, Subcommand)]
pub(crate) enum OidcProviderCommand {
    /// Makes a provider known, so that roles can trust it.
    Create {
        /// The issuer as its tokens name it, `https://...`.
        #[arg(long)]
        url: String,
        /// Issuer that the tokens name, if another provider has its URL: for clusters of Kubernetes with one issuer.
        #[arg(long, value_name = "URL")]
        token_issuer: Option<String>,
        /// An audience that counts; may be given several times.
        #[arg(long = "client-id", value_name = "ID", required = true)]
        client_ids: Vec<String>,
        #[command(flatten)]
        keys: KeyArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows a provider.
    Get {
        /// The ARN.
        arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lists providers.
    List {
        #[command(flatten)]
        connection: Connection,
    },
    /// Has a provider be known no more.
    Delete {
        /// The ARN.
        arn: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Changes the keys of a provider, or where they are fetched.
    SetKeys {
        /// The ARN.
        arn: String,
        #[command(flatten)]
        keys: KeyArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Has an API server of Kubernetes review the tokens of a provider, so that deleted service accounts are out.
    ReviewTokens {
        /// The ARN.
        arn: String,
        /// URL of the API server.
        #[arg(long, value_name = "URL", required_unless_present = "off", conflicts_with = "off")]
        api_server: Option<String>,
        /// The file with the token of a service account that may create TokenReviews.
        #[arg(long, value_name = "FILE", required_unless_present = "off", conflicts_with = "off")]
        credential_file: Option<PathBuf>,
        /// The only certificate authorities that count there, PEM [default: those of the nodes' systems].
        #[arg(long = "ca-file", value_name = "FILE", conflicts_with = "off")]
        authorities: Option<PathBuf>,
        /// Has the tokens reviewed no more.
        #[arg(long)]
        off: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lets an audience in.
    AddClientId {
        /// The provider's ARN.
        arn: String,
        /// The audience.
        client_id: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Lets an audience in no more.
    RemoveClientId {
        /// The provider's ARN.
        arn: String,
        /// The audience.
        client_id: String,
        #[command(flatten)]
        connection: Connection,
    },
}
