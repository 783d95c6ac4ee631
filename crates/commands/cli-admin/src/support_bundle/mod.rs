//! `conclave support-bundle`: collects diagnostics into one archive of plain text.
//!
//! A bundle is needed when things are broken, so a part that cannot be collected is recorded instead of failing the
//! command. The cluster's parts are the output of other commands, so the bundle needs no permission of its own.

mod archive;
mod cluster;
mod node;
mod part;
mod redact;

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use cli::commands::block_on;
use cli::connection::{Connection, ConnectionOptions, Environment};
use cli::output::progress::Progress;
use cli::output::{Output, note, stdio, warn};
use files::Access;
use jiff::Timestamp;
use serde_json::json;
use types::report::Usage;
use version::VERSION;

use self::part::Part;
use self::redact::Redactor;
use crate::local_node;

#[derive(Debug, Args)]
pub struct SupportBundleArgs {
    /// Archive to create (.tar.gz), or `-` for stdout. An existing file is not overwritten.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Configuration file of the node on this machine. Adds its settings, startup check, certificate dates, file
    /// listing and log.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Log file to include instead of the systemd journal (repeatable).
    #[arg(long, value_name = "FILE")]
    log: Vec<PathBuf>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

pub fn run(args: &SupportBundleArgs, output: Output) -> anyhow::Result<()> {
    let is_stdout = args.out == Path::new("-");
    let path = args.out.display();
    if is_stdout && stdio::stdout_is_terminal() {
        return Err(Usage("cannot write an archive to a terminal: redirect stdout".to_owned()).into());
    }
    anyhow::ensure!(
        is_stdout || !args.out.exists(),
        "{path} already exists: remove it, or choose another file with --out"
    );
    let mut redactor = Redactor::default();
    let now = Timestamp::now();
    let parts = block_on(Box::pin(collect(args, &mut redactor)))?;
    let index = index(&parts, now);
    let texts = parts.iter().filter(|part| !part.text.is_empty()).map(|part| (part.name.as_str(), &part.text));
    let entries: Vec<_> =
        [("README.txt", &index)].into_iter().chain(texts).map(|(name, text)| (name, redactor.apply(text))).collect();
    let bytes = archive::pack(&entries, now)?;
    let missing: Vec<&str> = parts.iter().filter(|part| part.text.is_empty()).map(|part| part.name.as_str()).collect();
    if !missing.is_empty() && output != Output::Json {
        warn(&format!("could not collect {}. README.txt in the archive gives the reasons", missing.join(", ")));
    }
    if is_stdout {
        let mut out = stdio::raw_stdout();
        return Ok(out.write_all(&bytes).and_then(|()| out.flush())?);
    }
    let data_dir = args.config.as_deref().and_then(local_node::configured_data_dir);
    let reserve = local_node::first_known_reserve(data_dir.into_iter().chain([local_node::installed_data_dir()]));
    reserve
        .require_unreserved(&args.out, bytes.len() as u64)
        .with_context(|| format!("cannot write {path}; choose another disk, or pass `--out -`"))?;
    files::create(&args.out, Access::Private, &bytes)?;
    if args.config.is_none() && output != Output::Json {
        note("To include a node's log and configuration, run this command on its machine with --config.");
    }
    let names: Vec<&str> = entries.iter().map(|(name, _)| *name).collect();
    let json = json!({ "path": path.to_string(), "bytes": bytes.len(), "files": names, "missing": missing });
    output.print(&json, |out| writeln!(out, "wrote {path} with {} files. Review them before you send it", names.len()))
}

async fn collect(args: &SupportBundleArgs, redactor: &mut Redactor) -> anyhow::Result<Vec<Part>> {
    let connection = Connection::find(args.connection.clone(), Environment::from_process());
    let progress = Progress::start();
    let mut parts = Vec::new();
    progress.phase("collecting diagnostics");
    if let Some(config) = &args.config {
        parts.extend(node::collect(config, redactor).await?);
        if args.log.is_empty() {
            parts.push(node::journal().await);
        }
    }
    parts.extend((1..).zip(&args.log).map(|(number, path)| node::log_file(number, path)));
    match connection.endpoints_and_ca() {
        Ok(_) => parts.extend(cluster::collect(&args.connection, &connection).await),
        Err(error) if args.config.is_some() => parts.push(Part::new("cluster/", "the cluster", Err(error.into()))),
        Err(error) => return Err(error.into()),
    }
    Ok(parts)
}

/// Lists each part with its source and its errors.
fn index(parts: &[Part], now: Timestamp) -> String {
    let mut text = format!(
        "Conclave support bundle, created by release {VERSION} at {now:.0}.\n\n\
         It contains no keys, secret values or secret names. It does contain host names, addresses, file paths,\n\
         account IDs, and the names of administrators and client certificates.\n\n"
    );
    for Part { name, source, text: content, errors } in parts {
        text += &format!("{name}{}: {source}\n", if content.is_empty() { " (not collected)" } else { "" });
        text.extend(errors.lines().map(|line| format!("    {line}\n")));
    }
    text
}
