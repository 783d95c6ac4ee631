//! Arguments of `conclave key`.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args, Subcommand};
use types::{AliasName, KeySpec, SigningAlgorithm};

use crate::commands::secret::policy::DocumentArgs;
use crate::connection::freshness::FreshnessArgs;
use crate::input::value::InlineValueArgs;
use crate::prompt::AttendedArgs;

#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// Create an encryption, signing or HMAC key.
    Create(CreateArgs),
    /// Show a key's metadata.
    Describe {
        /// Key ID, ARN or alias.
        key_id: String,
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
    /// List keys.
    List {
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
    /// Change a key's description.
    SetDescription {
        /// Key ID or ARN.
        key_id: String,
        /// New description; pass an empty string to remove the description.
        #[arg(value_name = "TEXT")]
        description: String,
    },
    /// Enable a key.
    Enable(SingleKeyArgs),
    /// Disable a key.
    ///
    /// Until it is enabled again, the key cannot sign or verify, and data encrypted under it cannot be decrypted.
    Disable(SingleKeyArgs),
    /// Schedule a key for deletion.
    ///
    /// After the waiting period, everything encrypted under the key is permanently lost. If secrets use the key, the
    /// command asks first.
    ScheduleDeletion {
        /// Key ID or ARN.
        key_id: String,
        /// Waiting period in days, 7 to 30 [default: 30].
        #[arg(long, value_name = "DAYS")]
        pending_window_in_days: Option<i64>,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Cancel a scheduled deletion, leaving the key disabled.
    CancelDeletion(SingleKeyArgs),
    /// Show whether a deleted key's material may still be on any node's disk.
    ShredStatus {
        /// Key ID or ARN.
        key_id: String,
        /// Before reporting, make every node rewrite its state and delete the older log entries. Each node needs free
        /// disk space equal to the size of its state. A node that was offline catches up from a snapshot.
        #[arg(long)]
        compact: bool,
    },
    /// Rotate an encryption key now.
    ///
    /// Data encrypted under earlier key material can still be decrypted.
    Rotate(SingleKeyArgs),
    /// Enable automatic key rotation.
    EnableRotation {
        /// Key ID or ARN.
        key_id: String,
        /// Rotation period in days, 90 to 2560 [default: 365].
        #[arg(long, value_name = "DAYS")]
        rotation_period_in_days: Option<i64>,
    },
    /// Disable automatic key rotation.
    DisableRotation(SingleKeyArgs),
    /// Show a key's rotation status and schedule.
    RotationStatus {
        /// Key ID or ARN.
        key_id: String,
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
    /// List the versions of a key's material.
    Rotations {
        /// Key ID or ARN.
        key_id: String,
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
    /// Manage key aliases.
    #[command(subcommand)]
    Alias(AliasCommand),
    /// Manage key policies.
    #[command(subcommand)]
    Policy(KeyPolicyCommand),
    /// Manage grants, which delegate the use of a key.
    #[command(subcommand)]
    Grant(GrantCommand),
    /// Add or update a key's tags.
    Tag {
        /// Key ID or ARN.
        key_id: String,
        /// Tags to set; existing values are overwritten.
        #[arg(required = true, value_name = "KEY=VALUE")]
        tags: Vec<String>,
    },
    /// Remove tags from a key.
    Untag {
        /// Key ID or ARN.
        key_id: String,
        /// Tag keys to remove.
        #[arg(required = true, value_name = "KEY")]
        tag_keys: Vec<String>,
    },
    /// List a key's tags.
    Tags {
        /// Key ID or ARN.
        key_id: String,
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
    /// Encrypt up to 4096 bytes and print the ciphertext as base64.
    Encrypt {
        /// Key ID, ARN or alias.
        key_id: String,
        /// Read the plaintext verbatim from a file, or `-` for stdin [default: stdin, or a prompt on a terminal].
        #[arg(long, value_name = "FILE")]
        from_file: Option<PathBuf>,
        #[command(flatten)]
        refused: InlineValueArgs,
        #[command(flatten)]
        context: ContextArgs,
    },
    /// Decrypt a ciphertext and print the plaintext verbatim.
    Decrypt {
        /// Require that the ciphertext was encrypted under this key (ID, ARN or alias).
        #[arg(long, value_name = "ID")]
        key_id: Option<String>,
        #[command(flatten)]
        ciphertext: CiphertextArgs,
        #[command(flatten)]
        context: ContextArgs,
    },
    /// Re-encrypt a ciphertext under another key or encryption context.
    ///
    /// The plaintext is not revealed.
    ReEncrypt {
        /// Destination key ID, ARN or alias.
        #[arg(value_name = "KEY_ID")]
        destination_key_id: String,
        /// Require that the ciphertext was encrypted under this key (ID, ARN or alias).
        #[arg(long, value_name = "ID")]
        source_key_id: Option<String>,
        #[command(flatten)]
        ciphertext: CiphertextArgs,
        /// Key-value pair in the ciphertext's encryption context (repeatable).
        #[arg(long = "source-context", value_name = "KEY=VALUE")]
        source_context: Vec<String>,
        /// Key-value pair in the new encryption context (repeatable).
        #[arg(long = "destination-context", value_name = "KEY=VALUE")]
        destination_context: Vec<String>,
    },
    /// Generate a data key and print the encrypted key as base64.
    ///
    /// With --output json, the plaintext key is included too.
    GenerateDataKey {
        /// Key ID, ARN or alias.
        key_id: String,
        /// Key type: `AES_256` or `AES_128` [default: AES_256].
        #[arg(long, value_name = "SPEC", conflicts_with = "number_of_bytes")]
        key_spec: Option<String>,
        /// Key length in bytes, 1 to 1024; an alternative to --key-spec.
        #[arg(long, value_name = "N")]
        number_of_bytes: Option<i64>,
        /// Omit the plaintext key.
        #[arg(long)]
        without_plaintext: bool,
        #[command(flatten)]
        context: ContextArgs,
    },
    /// Sign a file and print the signature as base64.
    ///
    /// The file is hashed locally and can have any size, except with Ed25519, which signs 1 to 4096 bytes.
    Sign {
        #[command(flatten)]
        message: MessageArgs,
    },
    /// Verify a file's signature. Exits 1 if it does not match.
    ///
    /// A failed request can also exit 1. With --output json, only a mismatch has the error code
    /// `KMSInvalidSignatureException`. A missing or malformed file exits 2.
    Verify {
        #[command(flatten)]
        message: MessageArgs,
        /// Read the base64 signature from a file, or `-` for stdin.
        #[arg(long, value_name = "FILE")]
        signature_file: PathBuf,
    },
    /// Print a signing key's public key as PEM.
    PublicKey {
        /// Key ID, ARN or alias.
        key_id: String,
    },
}

impl KeyCommand {
    /// Returns the key that the command acts on.
    pub(super) const fn key(&self) -> Option<&String> {
        match self {
            Self::Enable(SingleKeyArgs { key_id })
            | Self::Disable(SingleKeyArgs { key_id })
            | Self::CancelDeletion(SingleKeyArgs { key_id })
            | Self::Rotate(SingleKeyArgs { key_id })
            | Self::DisableRotation(SingleKeyArgs { key_id })
            | Self::Describe { key_id, .. }
            | Self::SetDescription { key_id, .. }
            | Self::ScheduleDeletion { key_id, .. }
            | Self::ShredStatus { key_id, .. }
            | Self::EnableRotation { key_id, .. }
            | Self::RotationStatus { key_id, .. }
            | Self::Rotations { key_id, .. }
            | Self::Tag { key_id, .. }
            | Self::Untag { key_id, .. }
            | Self::Tags { key_id, .. }
            | Self::Encrypt { key_id, .. }
            | Self::GenerateDataKey { key_id, .. }
            | Self::PublicKey { key_id }
            | Self::Sign { message: MessageArgs { key_id, .. } }
            | Self::Verify { message: MessageArgs { key_id, .. }, .. }
            | Self::Policy(KeyPolicyCommand::Put { key_id, .. } | KeyPolicyCommand::Get { key_id })
            | Self::Grant(
                GrantCommand::Create { key_id, .. }
                | GrantCommand::List { key_id, .. }
                | GrantCommand::Revoke { key_id, .. },
            )
            | Self::Alias(AliasCommand::Create { target_key_id: key_id, .. }) => Some(key_id),
            // These name no key, or may fail to find something else.
            Self::Create(_)
            | Self::List { .. }
            | Self::Alias(_)
            | Self::Policy(KeyPolicyCommand::Reset(_))
            | Self::Grant(GrantCommand::Retire { .. })
            | Self::Decrypt { .. }
            | Self::ReEncrypt { .. } => None,
        }
    }
}

#[derive(Debug, Args)]
pub struct CreateArgs {
    /// Key type, which determines whether the key encrypts, signs or computes MACs [default: SYMMETRIC_DEFAULT].
    #[arg(long, value_name = "SPEC", value_parser = key_spec())]
    pub(crate) key_spec: Option<KeySpec>,
    /// Also create this alias, starting with `alias/`.
    #[arg(long, value_name = "ALIAS", value_parser = new_alias)]
    pub(crate) alias: Option<String>,
    /// Key description.
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    /// Tag to set (repeatable).
    #[arg(long = "tag", value_name = "KEY=VALUE")]
    pub(crate) tags: Vec<String>,
    /// Key policy file (JSON), or `-` for stdin [default: a policy that grants access to the account's root user].
    #[arg(long, value_name = "FILE")]
    pub(crate) policy_file: Option<PathBuf>,
    /// Accept the policy even if it would prevent you from changing it later.
    #[arg(long, requires = "policy_file")]
    pub(crate) bypass_policy_lockout_safety_check: bool,
}

/// The message to sign or verify, and the key to use.
#[derive(Debug, Args)]
pub struct MessageArgs {
    /// Key ID, ARN or alias.
    pub(crate) key_id: String,
    /// Read the message verbatim from a file, or `-` for stdin [default: stdin].
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
    /// Signing algorithm [default: the key's first algorithm, which requires kms:DescribeKey].
    #[arg(long, value_name = "ALGORITHM", value_parser = signing_algorithm())]
    pub(crate) algorithm: Option<SigningAlgorithm>,
}

fn key_spec() -> impl TypedValueParser<Value = KeySpec> {
    PossibleValuesParser::new(KeySpec::ALL.iter().map(|spec| spec.name()))
        .try_map(|name| KeySpec::parse(&name).ok_or("unknown key spec"))
}

fn signing_algorithm() -> impl TypedValueParser<Value = SigningAlgorithm> {
    PossibleValuesParser::new(SigningAlgorithm::ALL.iter().map(|algorithm| algorithm.name()))
        .try_map(|name| SigningAlgorithm::parse(&name).ok_or("unknown algorithm"))
}

fn new_alias(name: &str) -> Result<String, &'static str> {
    match AliasName::parse(name) {
        Ok(alias) if alias.is_reserved() => Err("`alias/aws/` is reserved"),
        Ok(_) => Ok(name.to_owned()),
        Err(_) => Err("expected `alias/` followed by 1 to 250 letters, digits or any of / _ -"),
    }
}

/// Arguments of a command that takes only a key.
#[derive(Debug, Args)]
pub struct SingleKeyArgs {
    /// Key ID or ARN.
    pub(crate) key_id: String,
}

#[derive(Debug, Subcommand)]
pub enum AliasCommand {
    /// Create an alias for a key.
    Create {
        /// Alias name, starting with `alias/`.
        alias_name: String,
        /// Target key ID or ARN.
        target_key_id: String,
    },
    /// Point an alias to a different key.
    Update {
        /// Alias name, starting with `alias/`.
        alias_name: String,
        /// Target key ID or ARN.
        target_key_id: String,
    },
    /// Delete an alias, keeping its key.
    Delete {
        /// Alias name, starting with `alias/`.
        alias_name: String,
    },
    /// List aliases.
    List {
        /// List only the aliases of this key (ID or ARN).
        #[arg(long, value_name = "ID")]
        key_id: Option<String>,
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
}

#[derive(Debug, Subcommand)]
pub enum KeyPolicyCommand {
    /// Replace a key's policy.
    Put {
        /// Key ID or ARN.
        key_id: String,
        /// Accept the policy even if it would prevent you from changing it later.
        #[arg(long)]
        bypass_policy_lockout_safety_check: bool,
        #[command(flatten)]
        document: DocumentArgs,
    },
    /// Print a key's policy.
    Get {
        /// Key ID or ARN.
        key_id: String,
    },
    /// Restore the default policy of a locked key. Requires root and an unseal provider.
    Reset(ResetArgs),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("provider").required(true).args(["keyfile", "with_passphrase", "with_shares"])))]
pub struct ResetArgs {
    /// ID or ARN of a key in any account.
    pub key_id: String,
    /// The cluster's keyfile.
    #[arg(long, value_name = "FILE")]
    pub keyfile: Option<PathBuf>,
    #[command(flatten)]
    pub attended: AttendedArgs,
}

#[derive(Debug, Subcommand)]
pub enum GrantCommand {
    /// Grant a principal permission to use a key.
    Create {
        /// Key ID or ARN.
        key_id: String,
        /// ARN of the principal that receives the grant.
        #[arg(long, value_name = "ARN")]
        grantee_principal: String,
        /// Operation to allow (repeatable).
        #[arg(long = "operation", value_name = "OPERATION", required = true)]
        operations: Vec<String>,
        /// ARN of the principal that may retire the grant.
        #[arg(long, value_name = "ARN")]
        retiring_principal: Option<String>,
        /// Grant name; setting one makes retries idempotent.
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        /// Require the encryption context to include this key-value pair (repeatable).
        #[arg(long = "context-subset", value_name = "KEY=VALUE", conflicts_with = "context_equals")]
        context_subset: Vec<String>,
        /// Require the encryption context to consist of exactly these key-value pairs (repeatable).
        #[arg(long = "context-equals", value_name = "KEY=VALUE")]
        context_equals: Vec<String>,
    },
    /// List a key's grants.
    List {
        /// Key ID or ARN.
        key_id: String,
        /// List only grants to this principal.
        #[arg(long, value_name = "ARN")]
        grantee_principal: Option<String>,
        #[command(flatten)]
        freshness: FreshnessArgs,
    },
    /// Revoke a grant.
    Revoke {
        /// Key ID or ARN.
        key_id: String,
        /// Grant ID.
        grant_id: String,
    },
    /// Retire a grant, as its retiring principal or grantee.
    Retire {
        /// Grant token printed by `key grant create`.
        #[arg(long, value_name = "TOKEN", required_unless_present = "grant_id", conflicts_with_all = ["key_id", "grant_id"])]
        grant_token: Option<String>,
        /// Key ARN.
        #[arg(long, value_name = "ARN", requires = "grant_id")]
        key_id: Option<String>,
        /// Grant ID.
        #[arg(long, value_name = "ID", requires = "key_id")]
        grant_id: Option<String>,
    },
}

/// Encryption context options.
#[derive(Debug, Args)]
pub struct ContextArgs {
    /// Key-value pair in the encryption context (repeatable). The context is not secret.
    #[arg(long = "context", value_name = "KEY=VALUE")]
    pub(crate) context: Vec<String>,
}

/// Ciphertext input options.
#[derive(Debug, Args)]
pub struct CiphertextArgs {
    /// Read the base64 ciphertext from a file, or `-` for stdin [default: stdin].
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Option<PathBuf>,
}
