//! `conclave cluster config`: the settings that all nodes share.

mod change;
mod show;
mod update;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use cli::commands::connect;
use cli::connection::Connection;
use cli::output::{Output, warn};
use client::Client;
use client::settings::{DescribeSettingsRequest, DescribeSettingsResponse, UpdateSettingsRequest};

use self::update::Overrides;

/// How long other commands wait for the settings.
const WARNING_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Show the settings in effect and where each one comes from.
    ///
    /// Also reports settings that differ between nodes or that a node cannot apply. Secrets are never shown.
    Get {
        /// Show only this key or section, such as `audit.file.path` or `notify`.
        #[arg(value_name = "KEY")]
        setting: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Change settings on all nodes, without a restart.
    ///
    /// Keys and values are those of conclave.toml, as in `audit.file.path=/var/log/conclave/audit.json` or
    /// `oidc.allow_hosts='["login.example.com"]'`. For a key that refers to a file, pass the path of a local file, or `-`
    /// for stdin: the cluster stores the contents. All settings of one command change together.
    ///
    /// Fails and changes nothing if a node's file overrides a setting, or a node cannot apply it. Exits 6 if a node has
    /// not applied the change yet.
    Set {
        /// Settings to change. A single setting can also be written as KEY VALUE.
        #[arg(required = true, value_name = "KEY=VALUE")]
        settings: Vec<String>,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Remove settings from the cluster.
    Unset {
        /// Keys or sections to remove, such as `usage.currency` or `audit.syslog`.
        #[arg(required = true, value_name = "KEY")]
        keys: Vec<String>,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Copy the shared sections of a configuration file into the cluster.
    ///
    /// Each section in the file replaces the cluster's section, and the files that it refers to are stored too. The file
    /// is not modified. Settings that belong to one node are skipped.
    Import {
        /// A node's conclave.toml, or a TOML file with only the sections to import.
        file: PathBuf,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

#[derive(Debug, Args)]
pub struct ChangeOptions {
    /// Fail unless the settings are still at this revision, as shown by `cluster config get`.
    #[arg(long, value_name = "N")]
    if_revision: Option<u64>,
    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(command: ConfigCommand, output: Output) -> anyhow::Result<()> {
    let ((request, overrides), options) = match command {
        ConfigCommand::Get { setting, connection } => {
            let keys = change::reported_keys(setting.as_deref())?;
            let described = describe(&connect(&connection)?).await?;
            return show::print(&described, &keys, output);
        }
        ConfigCommand::Set { settings, options } => ((change::set(&settings)?, Overrides::Refuse), options),
        ConfigCommand::Unset { keys, options } => ((change::unset(keys)?, Overrides::Refuse), options),
        ConfigCommand::Import { file, options } => (change::import(&file)?, options),
    };
    let request = UpdateSettingsRequest { revision: options.if_revision, ..request };
    update::run(&connect(&options.connection)?, request, overrides, output).await
}

/// Warns about settings that differ between nodes or that a node cannot apply. This is only advice, so a failure
/// is ignored.
pub(super) async fn warn_about_problems(client: &Client) {
    if let Ok(Ok(described)) = tokio::time::timeout(WARNING_TIMEOUT, describe(client)).await {
        for problem in show::problems(&described) {
            warn(&format!("{problem}. See `conclave cluster config get`"));
        }
    }
}

async fn describe(client: &Client) -> Result<DescribeSettingsResponse, client::Error> {
    client.settings().describe_settings(DescribeSettingsRequest {}).await
}
