//! `conclave cluster config`: the settings that all nodes share.

mod change;
mod show;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Args, Subcommand};
use cli::commands::connect;
use cli::connection::Connection;
use cli::output::{Output, note, warn};
use client::Client;
use client::settings::{DescribeSettingsRequest, DescribeSettingsResponse, UpdateSettingsRequest};
use serde_json::json;

/// How long a change waits for the nodes to apply it.
const APPLY_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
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
    let (request, options) = match command {
        ConfigCommand::Get { setting, connection } => {
            let keys = change::reported_keys(setting.as_deref())?;
            let described = describe(&connect(&connection)?).await?;
            return show::print(&described, &keys, output);
        }
        ConfigCommand::Set { settings, options } => (change::set(&settings)?, options),
        ConfigCommand::Unset { keys, options } => (change::unset(keys)?, options),
        ConfigCommand::Import { file, options } => (change::import(&file)?, options),
    };
    let request = UpdateSettingsRequest { revision: options.if_revision, ..request };
    update(&connect(&options.connection)?, request, output).await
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

async fn update(client: &Client, request: UpdateSettingsRequest, output: Output) -> anyhow::Result<()> {
    let sections = change::sections(&request);
    let revision = client.settings().update_settings(request).await?.revision;
    let applied = wait_until_applied(client, revision).await;
    let warnings = match &applied {
        Ok(described) => [
            show::overrides(described, &sections),
            show::problems(described),
            show::lagging(described),
            show::reductions(described),
        ]
        .concat(),
        Err(error) => vec![format!("{error:#}")],
    };
    let notes = applied.map(|described| show::notes(&described, &sections)).unwrap_or_default();
    output.print(&json!({ "revision": revision, "warnings": warnings, "notes": notes }), |out| {
        writeln!(out, "the cluster settings are at revision {revision}")
    })?;
    for text in &notes {
        note(text);
    }
    for warning in warnings.iter() {
        warn(warning);
    }
    Ok(())
}

/// Returns the description once every reachable node has applied `revision`, or after a timeout.
async fn wait_until_applied(client: &Client, revision: u64) -> anyhow::Result<DescribeSettingsResponse> {
    let deadline = Instant::now() + APPLY_TIMEOUT;
    loop {
        let described = describe(client).await.context(
            "the change was saved, but this command cannot check whether \
            the nodes have applied the change",
        )?;
        let is_applied =
            described.revision >= revision && described.nodes.iter().all(|node| node.status != show::PENDING);
        if is_applied || Instant::now() >= deadline {
            return Ok(described);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
