//! Arguments of the `conclave operator` commands that need a running cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use cli::connection::Connection;
use key_service::PassphraseCost;
use key_service::pkcs11::{Token, token_timeout_s};
use types::report::Usage;

use crate::unseal_input::AttendedArgs;

#[derive(Debug, Subcommand)]
pub enum LiveCommand {
    /// Show whether each node is sealed and which providers can unseal it.
    SealStatus {
        /// Exit 1 if any node is sealed. Unresponsive nodes cause a failure even without this option.
        #[arg(long)]
        exit_code: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Seal all nodes.
    ///
    /// They stay sealed, even across restarts, until you unseal them.
    Seal {
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Unseal every sealed node.
    ///
    /// Without options, uses the providers in each node's own configuration.
    Unseal {
        #[command(flatten)]
        attended: AttendedArgs,
        /// Accept a node's certificate although it has expired or lacks the node's new host name (comma-separated). A
        /// sealed node logs its certificate's fingerprint.
        #[arg(long, value_name = "FINGERPRINT", value_delimiter = ',', value_parser = parse_fingerprint)]
        accept_certificate: Vec<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Manage the providers that protect the root key.
    #[command(subcommand)]
    Provider(ProviderCommand),
    /// Rotate the encryption barrier key.
    ///
    /// Starts a new barrier key term, under which all new data is encrypted. Existing sessions remain valid.
    RotateBarrier {
        /// Revoke all sessions in all accounts, and stop older barrier keys from issuing new ones. Use this after a
        /// copy of the data was stolen. Also compacts the nodes' logs.
        #[arg(long)]
        revoke_sessions: bool,
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Rotate the root key.
    ///
    /// The new key is wrapped by the existing providers, all of which must be available.
    RotateRoot {
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Replace the unseal shares.
    ///
    /// Generates new shares, asks you to re-enter enough of them to meet the threshold, then removes the old shares.
    Rekey {
        /// Number of shares to generate.
        #[arg(long, value_name = "N", default_value_t = 5)]
        shares: u8,
        /// Number of shares required to unseal.
        #[arg(long, value_name = "K", default_value_t = 3)]
        threshold: u8,
        /// Shamir provider to rekey [default: the existing one, if there is only one].
        #[arg(long, value_name = "PROVIDER")]
        replaces: Option<String>,
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Also accepts the form that OpenSSL prints.
fn parse_fingerprint(text: &str) -> Result<String, &'static str> {
    let digest = hex::decode(text.replace(':', "")).ok().filter(|digest| digest.len() == 32);
    digest.map(hex::encode).ok_or("expected a SHA-256 fingerprint of 64 hexadecimal digits")
}

#[derive(Debug, Subcommand)]
pub enum ProviderCommand {
    /// List providers.
    List {
        #[command(flatten)]
        connection: Connection,
    },
    /// Verify that each provider available on the responding node can unwrap the root key.
    Verify {
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Add a provider.
    ///
    /// New unseal shares are shown only once.
    Add {
        /// Provider type. Keyfile and PKCS#11 settings are read from the configuration of the node that handles the
        /// request; configure them on the other nodes too.
        #[arg(value_enum)]
        kind: NewProviderKind,
        /// Add this keyfile instead of the node's own, in order to replace that (`keyfile` only).
        #[arg(long, value_name = "FILE")]
        keyfile: Option<PathBuf>,
        /// Generate the key on the token before using it (`pkcs11` only).
        #[arg(long)]
        create_key: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
        /// Number of shares to generate (`shamir` only).
        #[arg(long, value_name = "N", default_value_t = 5)]
        shares: u8,
        /// Number of shares required to unseal (`shamir` only).
        #[arg(long, value_name = "K", default_value_t = 3)]
        threshold: u8,
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Remove a provider.
    ///
    /// The last provider cannot be removed.
    Remove {
        /// Provider ID, as shown by `operator provider list`.
        id: String,
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Root key provider for a new cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ProviderChoice {
    /// A key file that is copied to every node.
    Keyfile,
    /// A passphrase that an operator enters at each start.
    Passphrase,
    /// Key shares. At each start, operators enter enough shares to meet the threshold.
    Shamir,
    /// A key in a hardware security module (HSM) that every node can reach.
    Pkcs11,
}

/// Key derivation cost for a new passphrase.
#[derive(Clone, Copy, Debug, Args)]
pub struct PassphraseArgs {
    /// Memory used to derive a key from the new passphrase, in MiB, 64 to 4096. Every attempt to use the passphrase
    /// needs this much memory, including attempts on the nodes [default: 1024].
    #[arg(long, value_name = "MIB", value_parser = memory_mib)]
    pub(crate) passphrase_memory_mib: Option<u32>,
}

fn memory_mib(text: &str) -> Result<u32, String> {
    let bounds = PassphraseCost::MEMORY_MIB;
    let rejection = || format!("expected a number from {} to {}", bounds.start(), bounds.end());
    text.parse().ok().filter(|memory_mib| bounds.contains(memory_mib)).ok_or_else(rejection)
}

/// Options for a PKCS#11 token that unwraps the root key.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct TokenArgs {
    /// Path to the vendor's PKCS#11 library.
    #[arg(long, value_name = "FILE", requires = "pkcs11_token", requires = "pkcs11_pin_file")]
    pkcs11_module: Option<PathBuf>,
    /// PKCS#11 token label.
    #[arg(long, value_name = "LABEL", requires = "pkcs11_module")]
    pkcs11_token: Option<String>,
    /// Label of the key on the token.
    #[arg(long, value_name = "LABEL", default_value = "conclave")]
    pkcs11_key: String,
    /// File containing the token's user PIN; must be readable only by you.
    #[arg(long, value_name = "FILE", requires = "pkcs11_module")]
    pkcs11_pin_file: Option<PathBuf>,
    /// Environment variable to pass to the library (repeatable). No other variables are inherited.
    #[arg(long = "pkcs11-env", value_name = "NAME=VALUE")]
    pkcs11_environment: Vec<String>,
}

impl TokenArgs {
    /// Returns the token that the options describe, if any.
    ///
    /// # Errors
    /// Returns [`Usage`] if the options are invalid.
    pub(crate) fn token(&self) -> anyhow::Result<Option<Token>> {
        let (Some(module), Some(token), Some(pin_file)) =
            (&self.pkcs11_module, &self.pkcs11_token, &self.pkcs11_pin_file)
        else {
            return Ok(None);
        };
        let pair = |text: &String| {
            let pair = text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
            pair.ok_or_else(|| Usage(format!("invalid --pkcs11-env {text}: expected NAME=VALUE")))
        };
        let environment = self.pkcs11_environment.iter().map(pair).collect::<Result<BTreeMap<_, _>, _>>()?;
        let token = Token {
            module: std::path::absolute(module)?,
            token: token.clone(),
            key: self.pkcs11_key.clone(),
            pin_file: std::path::absolute(pin_file)?,
            environment,
            timeout_s: token_timeout_s(),
            refused_pin_note: None,
        };
        token.check().map_err(|error| Usage(error.to_string()))?;
        Ok(Some(token))
    }
}

/// Provider types that can be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum NewProviderKind {
    Keyfile,
    Passphrase,
    Shamir,
    Pkcs11,
}
