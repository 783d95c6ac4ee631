//! The arguments of `conclave dev`, which the binary implements.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// The variable that `dev` takes the root access key's secret from.
pub const DEV_SECRET_ACCESS_KEY: &str = "CONCLAVE_DEV_SECRET_ACCESS_KEY";

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = false, subcommand_negates_reqs = true)]
pub struct DevArgs {
    /// Number of nodes [default: 3].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: Option<u64>,
    /// Folder of the cluster's data, which a later run resumes [default: a temporary one].
    #[arg(long, value_name = "DIR", global = true)]
    pub data_dir: Option<PathBuf>,
    /// The account that owns the secrets [default: 123456789012].
    #[arg(long, value_name = "ID")]
    pub account_id: Option<String>,
    /// The root access key: 4 to 128 letters and digits [default: drawn].
    #[arg(long, env = "CONCLAVE_DEV_ACCESS_KEY_ID", value_name = "ID", requires = "secret_access_key")]
    pub access_key_id: Option<String>,
    /// The root access key's secret. The variable is the better place: a shell keeps its command lines.
    #[arg(long, env = DEV_SECRET_ACCESS_KEY, hide_env_values = true, value_name = "KEY", requires = "access_key_id")]
    pub secret_access_key: Option<String>,
    /// A region that the cluster serves; the first one is the default [default: six of AWS's].
    #[arg(long = "region", value_name = "R")]
    pub regions: Vec<String>,
    /// The first port; each node takes two [default: free ones].
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u16).range(1..))]
    pub base_port: Option<u16>,
    #[command(subcommand)]
    pub command: Option<DevCommand>,
}

#[derive(Debug, Subcommand)]
pub enum DevCommand {
    /// Starts a node again that has died; does nothing to a live one.
    RestartNode {
        /// The node.
        id: u64,
    },
}
