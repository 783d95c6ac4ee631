//! Arguments of `conclave login`, `conclave sts`, and the `conclave iam` commands for sessions, MFA and OIDC.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use crate::input::path_or_empty;
use crate::values::parse_provider_arn;

/// STS commands, named as in the AWS CLI.
#[derive(Debug, Subcommand)]
pub enum StsCommand {
    /// Show the caller's identity.
    GetCallerIdentity,
    /// Show the account that owns an access key.
    GetAccessKeyInfo {
        /// Access key ID.
        #[arg(long)]
        access_key_id: String,
    },
    /// Get temporary credentials for the caller.
    GetSessionToken {
        /// Session duration in seconds, 900 to 129600.
        #[arg(long)]
        duration_seconds: Option<i64>,
        /// MFA device serial number (ARN).
        #[arg(long, requires = "token_code")]
        serial_number: Option<String>,
        /// Current MFA code.
        #[arg(long, requires = "serial_number")]
        token_code: Option<String>,
    },
    /// Assume a role and print its temporary credentials.
    AssumeRole {
        /// Role ARN.
        #[arg(long)]
        role_arn: String,
        /// Session name.
        #[arg(long)]
        role_session_name: String,
        /// ARN of a managed policy that restricts the session (repeatable).
        #[arg(long = "policy-arn", value_name = "ARN")]
        policy_arns: Vec<String>,
        /// Inline policy that restricts the session, as JSON or `file://PATH`.
        #[arg(long)]
        policy: Option<String>,
        /// Session duration in seconds, 900 to 43200; cannot exceed the role's maximum session duration.
        #[arg(long)]
        duration_seconds: Option<i64>,
        /// Session tag (repeatable).
        #[arg(long = "tag", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        /// Key of a tag to pass on to chained sessions (repeatable).
        #[arg(long = "transitive-tag-key", value_name = "KEY")]
        transitive_tag_keys: Vec<String>,
        /// External ID required by the role's trust policy.
        #[arg(long)]
        external_id: Option<String>,
        /// MFA device serial number (ARN).
        #[arg(long, requires = "token_code")]
        serial_number: Option<String>,
        /// Current MFA code.
        #[arg(long, requires = "serial_number")]
        token_code: Option<String>,
        /// Source identity: the person or application behind the session.
        #[arg(long)]
        source_identity: Option<String>,
    },
    /// Assume a role with an OIDC token and print its temporary credentials.
    AssumeRoleWithWebIdentity {
        /// Role ARN.
        #[arg(long)]
        role_arn: String,
        /// Session name. Required unless the token supplies one.
        #[arg(long)]
        role_session_name: Option<String>,
        /// File containing the OIDC token.
        #[arg(long, value_name = "FILE")]
        web_identity_token_file: PathBuf,
        /// Session duration in seconds, 900 to 43200; cannot exceed the role's maximum session duration.
        #[arg(long)]
        duration_seconds: Option<i64>,
    },
}

/// Selects the role, user or OIDC subject whose sessions to revoke.
#[derive(Debug, Args)]
pub struct RevokeArgs {
    /// Role name.
    #[arg(long, required_unless_present_any = ["user_name", "provider", "subject"], conflicts_with = "user_name")]
    pub(crate) role_name: Option<String>,
    /// User name. The user's access keys and certificates remain valid.
    #[arg(long)]
    pub(crate) user_name: Option<String>,
    /// ARN of the OIDC provider that authenticated the subject.
    #[arg(long, value_name = "ARN", requires = "subject", conflicts_with_all = ["role_name", "user_name"])]
    #[arg(value_parser = parse_provider_arn)]
    pub(crate) provider: Option<String>,
    /// The `sub` claim of the person's tokens, not their name. They can sign in again unless the provider blocks them.
    #[arg(long, value_name = "SUBJECT", requires = "provider", conflicts_with_all = ["role_name", "user_name"])]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    #[arg(allow_hyphen_values = true)]
    pub(crate) subject: Option<String>,
}

/// MFA device commands.
#[derive(Debug, Subcommand)]
pub enum MfaCommand {
    /// Create an MFA device and enable it for a user.
    ///
    /// Shows the seed as a QR code for an authenticator app, then prompts for two consecutive codes from the app.
    Enable {
        /// User name [default: the caller].
        #[arg(long)]
        user_name: Option<String>,
        /// Device name [default: the user name].
        #[arg(long, value_name = "NAME")]
        device_name: Option<String>,
    },
    /// Deactivate and delete an MFA device.
    Disable {
        /// User name [default: the caller].
        #[arg(long)]
        user_name: Option<String>,
        /// MFA device serial number (ARN).
        #[arg(long)]
        serial_number: String,
    },
    /// Resynchronize an MFA device using two consecutive codes.
    Resync {
        /// User name.
        #[arg(long)]
        user_name: String,
        /// MFA device serial number (ARN).
        #[arg(long)]
        serial_number: String,
    },
    /// List a user's MFA devices.
    List {
        /// User name [default: the caller].
        #[arg(long)]
        user_name: Option<String>,
    },
}

/// Source of an OIDC provider's signing keys.
#[derive(Debug, Args)]
pub struct KeyArgs {
    /// JWKS file with the provider's signing keys [default: fetch the keys from the JWKS URL].
    #[arg(long, value_name = "FILE", conflicts_with_all = ["jwks_url", "authorities"])]
    pub(crate) jwks: Option<PathBuf>,
    /// URL of the JWKS [default: the URL that the issuer advertises].
    #[arg(long, value_name = "URL")]
    pub(crate) jwks_url: Option<String>,
    /// Trust only the CAs in this PEM file when fetching the signing keys [default: each node's system trust store].
    #[arg(long = "ca-file", value_name = "FILE", value_parser = path_or_empty())]
    pub(crate) authorities: Option<PathBuf>,
}

/// A provider's single sign-on settings.
#[derive(Debug, Args)]
pub struct SignInArgs {
    /// Provider ARN.
    pub(crate) arn: String,
    /// Client ID that is registered for Conclave at the provider.
    #[arg(long, value_name = "ID")]
    pub(crate) client_id: Option<String>,
    /// File containing the client secret [default: none; a public client].
    #[arg(long, value_name = "FILE", conflicts_with = "off", value_parser = path_or_empty())]
    pub(crate) client_secret_file: Option<PathBuf>,
    /// ID token claim that names the person in sessions and the audit trail [default: preferred_username].
    #[arg(long, value_name = "CLAIM", conflicts_with = "off")]
    pub(crate) name_claim: Option<String>,
    /// Scope to request in addition to `openid` (repeatable) [default: profile and email].
    #[arg(long = "scope", value_name = "SCOPE", conflicts_with = "off")]
    pub(crate) scopes: Vec<String>,
    /// Disable single sign-on through this provider and revoke its sessions.
    #[arg(long, conflicts_with = "client_id")]
    pub(crate) off: bool,
}

/// OIDC identity provider commands.
#[derive(Debug, Subcommand)]
pub enum OidcProviderCommand {
    /// Register a provider so that roles can trust it.
    Create {
        /// Issuer URL as it appears in tokens (`https://...`).
        #[arg(long)]
        url: String,
        /// Issuer that appears in the tokens, if it differs from --url. Use this when another provider is already
        /// registered under the issuer's URL, for example when Kubernetes clusters share an issuer.
        #[arg(long, value_name = "URL")]
        token_issuer: Option<String>,
        /// Client ID (audience) to accept (repeatable).
        #[arg(long = "client-id", value_name = "ID", required = true)]
        client_ids: Vec<String>,
        #[command(flatten)]
        keys: KeyArgs,
    },
    /// Show a provider.
    Get {
        /// Provider ARN.
        arn: String,
    },
    /// List providers.
    List,
    /// Delete a provider.
    Delete {
        /// Provider ARN.
        arn: String,
    },
    /// Change a provider's signing keys or JWKS URL.
    ///
    /// Without --jwks, the nodes fetch the keys. An omitted --jwks-url or --ca-file then keeps its value, and an empty one
    /// restores the default.
    SetKeys {
        /// Provider ARN.
        arn: String,
        #[command(flatten)]
        keys: KeyArgs,
    },
    /// Validate a provider's tokens with the Kubernetes TokenReview API.
    ///
    /// Tokens of deleted service accounts are then rejected. An omitted --ca-file keeps its value, and an empty one
    /// restores the default.
    ReviewTokens {
        /// Provider ARN.
        arn: String,
        /// Kubernetes API server URL.
        #[arg(long, value_name = "URL", required_unless_present = "off", conflicts_with = "off")]
        api_server: Option<String>,
        /// File containing the token of a service account that may create TokenReviews.
        #[arg(long, value_name = "FILE", required_unless_present = "off", conflicts_with = "off")]
        credential_file: Option<PathBuf>,
        /// Trust only the CAs in this PEM file when connecting to the API server [default: each node's system trust
        /// store].
        #[arg(long = "ca-file", value_name = "FILE", conflicts_with = "off", value_parser = path_or_empty())]
        authorities: Option<PathBuf>,
        /// Disable token review.
        #[arg(long)]
        off: bool,
    },
    /// Set up, show or disable single sign-on through a provider.
    ///
    /// Without options, shows the settings. Omitted options keep their values, and an empty value restores the default.
    /// At the provider, register the console's address followed by the `RedirectPath` of the output as a redirect URI.
    SignIn(SignInArgs),
    /// Add a client ID.
    AddClientId {
        /// Provider ARN.
        arn: String,
        /// Client ID (audience).
        client_id: String,
    },
    /// Remove a client ID.
    RemoveClientId {
        /// Provider ARN.
        arn: String,
        /// Client ID (audience).
        client_id: String,
    },
}

impl OidcProviderCommand {
    /// Returns the provider that the command acts on.
    pub(super) const fn arn(&self) -> Option<&String> {
        match self {
            Self::Get { arn, .. }
            | Self::Delete { arn, .. }
            | Self::SetKeys { arn, .. }
            | Self::ReviewTokens { arn, .. }
            | Self::SignIn(SignInArgs { arn, .. })
            | Self::AddClientId { arn, .. }
            | Self::RemoveClientId { arn, .. } => Some(arn),
            Self::Create { .. } | Self::List { .. } => None,
        }
    }
}
