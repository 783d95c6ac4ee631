//! `conclave render`: renders a template to stdout or to a file, and optionally keeps the file up to date.

use std::path::{Path, PathBuf};

use clap::Args;
use client::Client;
use inject::file::{self, FileOptions};
use inject::follow::{self, Event};
use inject::group::{FileGroup, RenderedFile};
use inject::{Reload, Rendered, Snapshot, Template};
use platform::stop;
use serde_json::json;
use types::report::Usage;

use super::export::print_document;
use super::{block_on, connect};
use crate::connection::Connection;
use crate::error::suggest_grant;
use crate::output::progress::Progress;
use crate::output::{Output, note, stdio, warn};

const UNIX_OPTIONS: &str = "--mode, --owner, --group and --on-change are not available on Windows";

#[derive(Debug, Args)]
pub struct RenderArgs {
    /// Template file.
    template: PathBuf,
    /// Replace this file atomically instead of printing. An up-to-date file is left untouched.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Mode of the output file [default: 0600].
    #[arg(long, value_parser = file::parse_mode, requires = "out")]
    mode: Option<u32>,
    /// Owner of the output file, by name or ID [default: that of the existing file].
    #[arg(long, value_name = "USER", value_parser = file::user_id, requires = "out")]
    owner: Option<u32>,
    /// Group of the output file, by name or ID [default: that of the existing file].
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

pub fn run(args: &RenderArgs, output: Output) -> anyhow::Result<()> {
    let has_unix_option = args.mode.or(args.owner).or(args.group).is_some() || args.on_change.is_some();
    if cfg!(windows) && has_unix_option {
        return Err(Usage(UNIX_OPTIONS.to_owned()).into());
    }
    let template = Template::read(&args.template)?;
    let reload = args.on_change.as_deref().map(Reload::shell).transpose()?;
    let original = args.template.canonicalize().ok();
    if original.is_some() && original == args.out.as_ref().and_then(|path| path.canonicalize().ok()) {
        return Err(Usage("--out would overwrite the template".to_owned()).into());
    }
    block_on(async {
        let client = connect(&args.connection)?;
        let reader = if args.on_change.is_some() { client.watching() } else { client.clone() };
        let snapshot = Snapshot::new(&reader);
        let counted = snapshot.clone();
        let progress = Progress::if_slow("Reading", " secrets", move || (counted.reads(), None));
        let Some(path) = args.out.as_ref().filter(|_| !args.check) else {
            let rendered = template.render(&snapshot, args.out.as_deref()).await?;
            drop(progress);
            return print(&rendered, args.check, output);
        };
        let options = FileOptions { mode: args.mode.unwrap_or(0o600), owner: args.owner, group: args.group };
        let file = RenderedFile { id: 0, template_path: args.template.clone(), template, path: path.clone(), options };
        let mut group = FileGroup::new(file, reload);
        let written = group.write(&snapshot).await.map_err(|failure| failure.error)?;
        drop(progress);
        drop(snapshot);
        let is_changed = written.iter().any(|written| written.is_changed);
        let json = json!({ "Path": path.to_string_lossy(), "Changed": is_changed, "Secrets": group.secrets() });
        let sentence = format!("{}: {}", path.display(), if is_changed { "written" } else { "unchanged" });
        output.print_done(&json, &sentence, "")?;
        if args.on_change.is_some() { keep_current(client, group, path).await } else { Ok(()) }
    })
}

fn print(rendered: &Rendered, only_secrets: bool, output: Output) -> anyhow::Result<()> {
    let secrets = rendered.secret_ids();
    if only_secrets {
        let json = json!({ "Secrets": secrets });
        return output.print(&json, |out| secrets.iter().try_for_each(|name| writeln!(out, "{name}")));
    }
    let text =
        str::from_utf8(&rendered.content).map_err(|_| anyhow::anyhow!("the output is binary: pass --out FILE"))?;
    match output {
        Output::Json => output.print(&json!({ "Text": text, "Secrets": secrets }), |_| Ok(())),
        _ => print_document(text),
    }
}

/// Keeps the file up to date until SIGINT or SIGTERM.
async fn keep_current(client: Client, group: FileGroup, path: &Path) -> anyhow::Result<()> {
    let report = |_, event: Event| match event {
        Event::Written(written) if written.is_changed => note(&format!("{}: written", path.display())),
        Event::Failed(_, error) => {
            warn(&stdio::escape(&format!("{error:#}; retrying")));
            suggest_grant(&error);
        }
        Event::TemplateRead(Err(error)) => {
            warn(&stdio::escape(&format!("{error:#}; the previous template stays in use")));
        }
        Event::Written(_) | Event::Delivered | Event::TemplateRead(Ok(())) => {}
    };
    let mut interrupt = stop::interrupt()?;
    let mut terminate = stop::terminate()?;
    tokio::select! {
        _ = Box::pin(follow::follow(client, vec![group], stop::hangup()?, report)) => {}
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Ok(())
}
