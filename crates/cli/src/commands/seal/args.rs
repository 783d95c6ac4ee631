//! `conclave operator`, as far as it talks to a running cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{ArgAction, Args, Subcommand, ValueEnum};
use key_service::PassphraseCost;
use key_service::pkcs11::{Token, token_timeout_s};
use types::report::Usage;

use crate::connection::Connection;

#[derive(Debug, Subcommand)]
pub(crate) enum LiveCommand {
    /// Shows for each node whether it is sealed, and what could unseal it.
    SealStatus {
        /// Ends with status 1 when a node is sealed, too.
        #[arg(long)]
        exit_code: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Seals all nodes. They stay sealed, over restarts too, until they are unsealed.
    Seal {
        /// Asks nothing; at a terminal the command wants a confirmation otherwise.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Unseals every node of the cluster that is sealed; without options, by the providers of the nodes' own
    /// configuration.
    Unseal {
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Adds, removes, lists and verifies the providers of the root key.
    #[command(subcommand)]
    Provider(ProviderCommand),
    /// Makes a new barrier term, under which everything is sealed from now on.
    RotateBarrier {
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Makes a new root key under the providers that there are, all of which must be at hand.
    RotateRoot {
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Deals new shares, has enough of them typed in again, and takes the old ones away.
    Rekey {
        /// Shares that are dealt.
        #[arg(long, value_name = "N", default_value_t = 5)]
        shares: u8,
        /// Shares that are needed.
        #[arg(long, value_name = "K", default_value_t = 3)]
        threshold: u8,
        /// The provider whose shares are replaced [default: the only one with shares].
        #[arg(long, value_name = "PROVIDER")]
        replaces: Option<String>,
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
}

/// The credentials that the operator types in, at the prompt or line by line on stdin: first the passphrase, then the
/// shares, and last a new passphrase if there is one. An empty line ends the shares once there are enough.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct AttendedArgs {
    /// Asks for the passphrase; given twice, for two.
    #[arg(long, action = ArgAction::Count)]
    pub(crate) with_passphrase: u8,
    /// Asks for shares, one by one.
    #[arg(long)]
    pub(crate) with_shares: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ProviderCommand {
    /// Lists the providers.
    List {
        #[command(flatten)]
        connection: Connection,
    },
    /// Opens the root key with each provider that is at hand on the node that answers.
    Verify {
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Adds a provider; new shares are shown once.
    Add {
        /// Kind of the provider. Keyfile and token come from the configuration of the node that answers, and the other
        /// nodes need them in theirs too.
        #[arg(value_enum)]
        kind: NewProviderKind,
        /// Has the token make the key first, with `pkcs11`.
        #[arg(long)]
        create_key: bool,
        #[command(flatten)]
        passphrase: PassphraseArgs,
        /// Shares that are dealt, with `shamir`.
        #[arg(long, value_name = "N", default_value_t = 5)]
        shares: u8,
        /// Shares that are needed, with `shamir`.
        #[arg(long, value_name = "K", default_value_t = 3)]
        threshold: u8,
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Takes a provider away; never the last one.
    Remove {
        /// Id of the provider, as `list` shows it.
        id: String,
        #[command(flatten)]
        attended: AttendedArgs,
        #[command(flatten)]
        connection: Connection,
    },
}

/// The provider of a new cluster's root key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ProviderChoice {
    /// A file that every node gets.
    Keyfile,
    /// A passphrase, which an operator gives at each start.
    Passphrase,
    /// Shares of a key, of which operators give enough at each start.
    Shamir,
    /// A key in a hardware module that every node reaches.
    Pkcs11,
}

/// The cost of a new passphrase.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct PassphraseArgs {
    /// Memory in MiB that each try of a new passphrase costs, for the nodes too, 64 to 4096 [default: 1024].
    #[arg(long, value_name = "MIB", value_parser = memory_mib)]
    pub(crate) passphrase_memory_mib: Option<u32>,
}

fn memory_mib(text: &str) -> Result<u32, String> {
    let bounds = PassphraseCost::MEMORY_MIB;
    let refusal = || format!("a number from {} to {}", bounds.start(), bounds.end());
    text.parse().ok().filter(|memory_mib| bounds.contains(memory_mib)).ok_or_else(refusal)
}

/// A token that opens the root key.
#[derive(Clone, Debug, Args)]
pub(crate) struct TokenArgs {
    /// The PKCS#11 library of the token's maker.
    #[arg(long, value_name = "FILE", requires = "pkcs11_token", requires = "pkcs11_pin_file")]
    pkcs11_module: Option<PathBuf>,
    /// The label of the token.
    #[arg(long, value_name = "LABEL", requires = "pkcs11_module")]
    pkcs11_token: Option<String>,
    /// The label of the key in the token.
    #[arg(long, value_name = "LABEL", default_value = "conclave")]
    pkcs11_key: String,
    /// A file with the PIN of the token's user, private to you.
    #[arg(long, value_name = "FILE", requires = "pkcs11_module")]
    pkcs11_pin_file: Option<PathBuf>,
    /// A variable in the environment of the library, which gets nothing else; may be given several times.
    #[arg(long = "pkcs11-env", value_name = "NAME=VALUE")]
    pkcs11_environment: Vec<String>,
}

impl TokenArgs {
    /// The token; `None` where the options do not name one.
    ///
    /// # Errors
    /// [`Usage`].
    pub(crate) fn token(&self) -> anyhow::Result<Option<Token>> {
        let (Some(module), Some(token), Some(pin_file)) =
            (&self.pkcs11_module, &self.pkcs11_token, &self.pkcs11_pin_file)
        else {
            return Ok(None);
        };
        let pair = |text: &String| {
            let pair = text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
            pair.ok_or_else(|| Usage(format!("--pkcs11-env {text}: NAME=VALUE")))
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

/// A provider that can be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum NewProviderKind {
    Keyfile,
    Passphrase,
    Shamir,
    Pkcs11,
}
