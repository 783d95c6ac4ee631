//! The arguments of `conclave dev`. The command itself is implemented in the binary crate.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// Environment variable from which `dev` reads the root secret access key.
pub const DEV_SECRET_ACCESS_KEY: &str = "CONCLAVE_DEV_SECRET_ACCESS_KEY";

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = false, subcommand_negates_reqs = true)]
pub struct DevArgs {
    /// Number of nodes [default: 3].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: Option<u64>,
    /// Data directory; reuse it to resume the cluster later [default: a temporary directory].
    #[arg(long, value_name = "DIR", global = true)]
    pub data_dir: Option<PathBuf>,
    /// ID of the account that owns the secrets [default: 123456789012].
    #[arg(long, value_name = "ID")]
    pub account_id: Option<String>,
    /// Root access key ID, 4 to 128 letters and digits [default: random].
    #[arg(long, env = "CONCLAVE_DEV_ACCESS_KEY_ID", value_name = "ID", requires = "secret_access_key")]
    pub access_key_id: Option<String>,
    /// Root secret access key. Use the environment variable instead to keep the key out of your shell history.
    #[arg(long, env = DEV_SECRET_ACCESS_KEY, hide_env_values = true, value_name = "KEY", requires = "access_key_id")]
    pub secret_access_key: Option<String>,
    /// Region to serve (repeatable); the first is the default region [default: six AWS regions].
    #[arg(long = "region", value_name = "R")]
    pub regions: Vec<String>,
    /// First port to use; each node uses two ports [default: any free ports].
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u16).range(1..))]
    pub base_port: Option<u16>,
    #[command(subcommand)]
    pub command: Option<DevCommand>,
}

#[derive(Debug, Subcommand)]
pub enum DevCommand {
    /// Restart a stopped node.
    ///
    /// Does nothing if the node is running.
    RestartNode {
        /// Node ID.
        id: u64,
    },
}
