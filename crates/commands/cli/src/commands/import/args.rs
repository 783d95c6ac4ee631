//! The arguments of `conclave import`.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueEnum, value_parser};
use types::SecretName;

use crate::connection::Connection;

/// Maximum number of versions per secret, which is the cluster's default quota.
const MAX_VERSIONS: i64 = 100;

#[derive(Debug, Subcommand)]
pub enum ImportCommand {
    /// Import a key/value engine from Vault or OpenBao.
    ///
    /// Reads the token from VAULT_TOKEN or ~/.vault-token. Also uses VAULT_NAMESPACE, VAULT_CACERT, VAULT_CAPATH,
    /// VAULT_CLIENT_CERT, VAULT_CLIENT_KEY and VAULT_TLS_SERVER_NAME, or their BAO_ equivalents.
    Vault(VaultArgs),
    /// Import from AWS Secrets Manager or another endpoint of its API.
    ///
    /// Keeps version IDs, staging labels, descriptions, tags and resource policies.
    Aws(AwsArgs),
    /// Import a dotenv file.
    ///
    /// Use one JSON secret per application and environment, such as `--to prod/shop`. `conclave run --secret prod/shop`
    /// then sets the variables as the file spells them. The import names any that would be changed or refused.
    Env(FileArgs),
    /// Import a JSON object, or a list of objects with `key` and `value` fields.
    Json(FileArgs),
}

#[derive(Debug, Args)]
pub struct VaultArgs {
    /// Address of the server [env: VAULT_ADDR].
    #[arg(long, value_name = "URL")]
    pub(super) address: Option<String>,
    /// Path of the key/value engine. If a directory follows, names are relative to it.
    #[arg(long, value_name = "PATH", default_value = "secret", value_parser = NonEmptyStringValueParser::new())]
    pub(super) mount: String,
    /// Number of versions to import per secret, counting from the newest.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u8).range(1..=MAX_VERSIONS))]
    pub(super) versions: u8,
    #[command(flatten)]
    pub(super) scope: ScopeArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

#[derive(Debug, Args)]
pub struct AwsArgs {
    /// AWS profile for the source. If set, AWS environment variables apply only to the cluster.
    #[arg(long, value_name = "NAME")]
    pub(super) profile: Option<String>,
    /// Region of the source [default: from the AWS configuration].
    #[arg(long, value_name = "R")]
    pub(super) source_region: Option<String>,
    /// Endpoint of the source [default: from the AWS configuration, or AWS itself].
    #[arg(long, value_name = "URL")]
    pub(super) address: Option<String>,
    /// CA certificate for verifying the source (PEM) [default: from the AWS configuration, or the system's CAs].
    #[arg(long, value_name = "FILE")]
    pub(super) source_ca: Option<PathBuf>,
    /// Also import versions without a label, up to this many versions per secret in total.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u8).range(1..=MAX_VERSIONS))]
    pub(super) versions: u8,
    /// Do not import resource policies.
    #[arg(long)]
    pub(super) no_policies: bool,
    #[command(flatten)]
    pub(super) scope: ScopeArgs,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

#[derive(Debug, Args)]
pub struct FileArgs {
    /// File to import, or - for standard input.
    pub(super) file: PathBuf,
    /// Name of the secret or, with --each, the path to put before each key.
    #[arg(long, value_name = "NAME", required_unless_present = "each", value_parser = name)]
    pub(super) to: Option<String>,
    /// Create one secret per key instead of one JSON secret with all keys. `run --path` converts their names to
    /// upper case, and splits JSON values.
    #[arg(long)]
    pub(super) each: bool,
    #[command(flatten)]
    pub(super) common: CommonArgs,
}

/// The options of sources that are servers.
#[derive(Debug, Args)]
pub(super) struct ScopeArgs {
    /// Import only the secrets whose names start with this text, such as prod/.
    #[arg(long, value_name = "PREFIX")]
    pub(super) prefix: Option<String>,
    /// Path to put before each name, such as legacy/.
    #[arg(long, value_name = "PREFIX", value_parser = name)]
    pub(super) to: Option<String>,
    /// Omit tags that the cluster would reject, instead of failing their secrets.
    #[arg(long)]
    pub(super) drop_tags: bool,
}

#[derive(Debug, Args)]
pub(super) struct CommonArgs {
    /// Show what would be imported, without changing anything.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    pub(super) yes: bool,
    /// What to do if a secret exists with a value that was not imported from this source.
    #[arg(long, value_enum, value_name = "ACTION", default_value_t)]
    pub(super) on_conflict: OnConflict,
    /// Replace characters that are invalid in a secret name with hyphens.
    #[arg(long)]
    pub(super) replace_invalid: bool,
    /// KMS key for new secrets [default: the account's default key].
    #[arg(long, value_name = "ID")]
    pub(super) kms_key_id: Option<String>,
    /// Also write the report to this file, as JSON. It contains no values.
    #[arg(long, value_name = "FILE")]
    pub(super) report: Option<PathBuf>,
    #[command(flatten)]
    pub(super) connection: Connection,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub(super) enum OnConflict {
    /// Leave the secret unchanged and exit 1.
    #[default]
    Fail,
    /// Leave the secret unchanged.
    Skip,
    /// Like update, but keep the JSON keys that the source lacks.
    Merge,
    /// Replace the whole value in a new version, and overwrite metadata that differs.
    Update,
}

impl From<OnConflict> for import::OnConflict {
    fn from(choice: OnConflict) -> Self {
        match choice {
            OnConflict::Fail => Self::Fail,
            OnConflict::Skip => Self::Skip,
            OnConflict::Merge => Self::Merge,
            OnConflict::Update => Self::Update,
        }
    }
}

fn name(text: &str) -> Result<String, &'static str> {
    SecretName::parse(text).map(|_| text.to_owned()).map_err(|_| "use 1 to 512 letters, digits or any of /_+=.@-!")
}
