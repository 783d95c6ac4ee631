//! `conclave render`: renders a template to stdout or to a file, and optionally keeps the file up to date.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use client::Client;
use inject::file::{self, FileOptions};
use inject::{Changes, Rendered, Template};
use serde_json::json;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use types::report::Usage;

use super::export::print_document;
use super::{block_on, connect};
use crate::connection::Connection;
use crate::output::{Output, note, stdio, warn};

#[derive(Debug, Args)]
pub(crate) struct RenderArgs {
    /// Template file.
    template: PathBuf,
    /// Replace this file atomically instead of printing. An up-to-date file is left untouched.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Mode of the output file [default: 0600].
    #[arg(long, value_parser = file::parse_mode, requires = "out")]
    mode: Option<u32>,
    /// Owner of the output file, by name or ID.
    #[arg(long, value_name = "USER", value_parser = file::user_id, requires = "out")]
    owner: Option<u32>,
    /// Group of the output file, by name or ID.
    #[arg(long, value_parser = file::group_id, requires = "out")]
    group: Option<u32>,
    /// Verify that the template renders and list the secrets that it reads, without writing anything.
    #[arg(long, conflicts_with = "on_change")]
    check: bool,
    /// Keep running, update the file when a secret changes, and run this shell command after each update.
    #[arg(long, value_name = "COMMAND", requires = "out")]
    on_change: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

pub(crate) fn run(args: &RenderArgs, output: Output) -> anyhow::Result<()> {
    let template = Template::parse(&args.template.to_string_lossy(), &files::read_text(&args.template)?)?;
    let original = args.template.canonicalize().ok();
    if original.is_some() && original == args.out.as_ref().and_then(|path| path.canonicalize().ok()) {
        return Err(Usage("--out would overwrite the template".to_owned()).into());
    }
    block_on(async {
        let client = connect(&args.connection)?;
        let rendered = template.render(&client).await?;
        let secrets = secret_ids(&rendered);
        if args.check {
            let json = json!({ "Secrets": secrets });
            return output.print(&json, |out| secrets.iter().try_for_each(|name| writeln!(out, "{name}")));
        }
        let Some(path) = &args.out else { return print(&rendered, output) };
        let options = FileOptions { mode: args.mode.unwrap_or(0o600), owner: args.owner, group: args.group };
        let is_changed = file::replace(path, rendered.text.as_bytes(), options)?;
        let json = json!({ "Path": path.to_string_lossy(), "Changed": is_changed, "Secrets": secrets });
        let sentence = format!("{}: {}", path.display(), if is_changed { "written" } else { "unchanged" });
        output.print_done(&json, &sentence, "")?;
        let Some(command) = &args.on_change else { return Ok(()) };
        let follower = Follower { client, template, path, options, command, secrets, is_command_due: is_changed };
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        tokio::select! {
            () = Box::pin(follower.run()) => {}
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        Ok(())
    })
}

fn print(rendered: &Rendered, output: Output) -> anyhow::Result<()> {
    match output {
        Output::Json => output.print(&json!({ "Text": *rendered.text, "Secrets": secret_ids(rendered) }), |_| Ok(())),
        _ => print_document(&rendered.text),
    }
}

fn secret_ids(rendered: &Rendered) -> BTreeSet<String> {
    rendered.sources.iter().map(|source| source.secret_id.clone()).collect()
}

/// Keeps a rendered file up to date.
struct Follower<'a> {
    client: Client,
    template: Template,
    path: &'a Path,
    options: FileOptions,
    command: &'a str,
    /// The secrets that the last successful rendering read.
    secrets: BTreeSet<String>,
    /// Whether the file has changed since the command last succeeded.
    is_command_due: bool,
}

impl Follower<'_> {
    async fn run(mut self) {
        let mut changes = Changes::new(&self.client, self.secrets.clone(), Vec::new());
        let mut is_failing = false;
        let mut result = self.run_command().await;
        loop {
            if let Err(error) = &result {
                changes.retry();
                if !is_failing {
                    warn(&stdio::escape(&format!("{error:#}; retrying")));
                }
            }
            is_failing = result.is_err();
            changes.wait().await;
            result = self.update(&mut changes).await;
        }
    }

    async fn update(&mut self, changes: &mut Changes) -> anyhow::Result<()> {
        let rendered = self.template.render(&self.client).await?;
        if secret_ids(&rendered) != self.secrets {
            self.secrets = secret_ids(&rendered);
            *changes = Changes::new(&self.client, self.secrets.clone(), Vec::new());
        }
        if file::replace(self.path, rendered.text.as_bytes(), self.options)? {
            note(&format!("{}: written", self.path.display()));
            self.is_command_due = true;
        }
        self.run_command().await
    }

    async fn run_command(&mut self) -> anyhow::Result<()> {
        if self.is_command_due {
            let status = Command::new("/bin/sh").args(["-c", self.command]).kill_on_drop(true).status().await;
            let status = status.context("cannot start the --on-change command")?;
            ensure!(status.success(), "the --on-change command failed ({status})");
            self.is_command_due = false;
        }
        Ok(())
    }
}
