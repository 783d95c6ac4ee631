//! `conclave import`: copies secrets from Vault, AWS Secrets Manager or a file into the cluster.

pub mod args;
mod aws;
mod report;
mod vault;

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, anyhow, ensure};
use client::Client;
use import::source::Server;
use import::source::file::Document;
use import::source::vault::Origin;
use import::{Action, Entry, Layout, Naming, Options, Plan, Report};
use platform::stop;
use types::report::Usage;
use zeroize::Zeroizing;

use self::args::{CommonArgs, FileArgs, ImportCommand, ScopeArgs};
use super::secret::rollback::undo::{self, Snapshot, Transition};
use super::{block_on, connect};
use crate::error::grant::{self, Need};
use crate::error::with_hint;
use crate::input::diagnose_json;
use crate::output::progress::Progress;
use crate::output::{Output, warn};
use crate::{prompt, repeat};

/// Maximum size of standard input, the same as for a file.
const MAX_INPUT_BYTES: usize = 16 << 20;
const RESUME: &str = "run the same command again to import the remaining secrets";

pub fn run(command: &ImportCommand, output: Output) -> anyhow::Result<()> {
    let (common, options) = match command {
        ImportCommand::Vault(args) => (&args.common, server_options(&args.common, &args.scope)),
        ImportCommand::Aws(args) => (&args.common, server_options(&args.common, &args.scope)),
        ImportCommand::Env(args) | ImportCommand::Json(args) => (&args.common, file_options(args)),
    };
    block_on(async {
        let client = connect(&common.connection)?;
        let (entries, origin) = match command {
            ImportCommand::Vault(args) => {
                let (entries, origin) = Box::pin(vault::read(args)).await?;
                (entries, Some(origin))
            }
            ImportCommand::Aws(args) => (Box::pin(aws::read(args)).await?, None),
            ImportCommand::Env(args) => (read_file(args, Document::from_dotenv)?, None),
            ImportCommand::Json(args) => (read_file(args, parse_json)?, None),
        };
        Box::pin(import_entries(&client, entries, origin, options, common, output)).await
    })
}

fn options(args: &CommonArgs, prefix: Option<&str>) -> Options {
    Options {
        naming: Naming { prefix: prefix.unwrap_or_default().to_owned(), replaces_invalid: args.replace_invalid },
        on_conflict: args.on_conflict.into(),
        drops_tags: false,
        layout: None,
        kms_key_id: args.kms_key_id.clone(),
    }
}

fn file_options(args: &FileArgs) -> Options {
    let layout = if args.each { Layout::SecretPerKey } else { Layout::OneSecret };
    Options { layout: Some(layout), ..options(&args.common, args.to.as_deref().filter(|_| args.each)) }
}

fn server_options(args: &CommonArgs, scope: &ScopeArgs) -> Options {
    Options { drops_tags: scope.drop_tags, ..options(args, scope.to.as_deref()) }
}

async fn import_entries(
    client: &Client,
    entries: Vec<Entry>,
    origin: Option<Origin>,
    options: Options,
    args: &CommonArgs,
    output: Output,
) -> anyhow::Result<()> {
    let need = if entries.iter().any(Entry::has_custom_tags) { Need::MoreThanGrant } else { Need::Write };
    let mut plan =
        with_progress("Comparing", async |progress| Plan::new(client, entries, options, progress).await).await?;
    if plan.is_circular() {
        let problem = "the source is the destination cluster itself: select the source with --profile";
        return Err(Usage(problem.to_owned()).into());
    }
    if let Some(origin) = origin {
        let delete_command = |id: &str| repeat::with_connection(&format!("secret delete {id}"));
        Box::pin(plan.report_gone(client, &origin, delete_command)).await?;
        ensure!(!plan.is_empty(), "there are no secrets in {origin}");
    }
    if args.dry_run {
        Box::pin(plan.validate_policies(client)).await?;
    }
    let region = args.connection.region.as_deref();
    let preview = plan.preview();
    // Saving the preview also shows that the file is writable, before anything changes.
    report::save(&preview, true, region, &[], args.report.as_deref())?;
    if args.dry_run {
        return finish(preview, true, need, region, &[], output);
    }
    if !args.yes && prompt::is_interactive() && preview.count(Action::Create) + preview.count(Action::Update) > 0 {
        prompt::confirm(&report::question(&preview, region)?, "yes")?;
    }
    let report = with_progress("Writing", async |progress| apply(plan, client, progress).await).await?;
    let undo = undo_commands(&report);
    let saved = report::save(&report, false, region, &undo, args.report.as_deref());
    finish(report, false, need, region, &undo, output).and(saved)
}

fn undo_commands(report: &Report) -> Vec<String> {
    let live = |id: &String| Snapshot::new(Some(id), false);
    let transitions = report.secrets.iter().filter_map(|secret| {
        let (before, after) = secret.replaced.as_ref()?;
        Some(Transition { name: secret.name.clone(), before: live(before), after: live(after) })
    });
    undo::commands(transitions)
}

/// Applies the plan. The first SIGINT or SIGTERM lets the secrets in progress finish, so that none is left with an
/// outdated current version.
async fn apply(plan: Plan, client: &Client, progress: &import::Progress) -> anyhow::Result<Report> {
    let mut interrupt = stop::interrupt()?;
    let mut terminate = stop::terminate()?;
    let stop = AtomicBool::new(false);
    let mut writes = pin!(plan.apply(client, progress, &stop));
    loop {
        tokio::select! {
            report = &mut writes => return Ok(report),
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        if stop.swap(true, Ordering::Relaxed) {
            return Err(with_hint(anyhow!("the import was aborted"), RESUME.to_owned()));
        }
    }
}

/// Prints the report, and fails unless every secret was imported or skipped.
fn finish(
    mut report: Report,
    is_dry_run: bool,
    need: Need,
    region: Option<&str>,
    undo: &[String],
    output: Output,
) -> anyhow::Result<()> {
    // A closed stdout must not hide a failure.
    let printed = report::print(&report, is_dry_run, region, undo, output);
    let failed = report.count(Action::Fail);
    let total = report.secrets.len();
    if let Some(error) = report.error.take() {
        return Err(with_hint(anyhow::Error::new(error).context("the import stopped"), RESUME.to_owned()));
    }
    if report.count(Action::Pending) > 0 {
        return Err(with_hint(anyhow!("the import was interrupted"), RESUME.to_owned()));
    }
    if failed > 0 {
        let verb = if is_dry_run { "would fail" } else { "failed" };
        let error = anyhow!(
            "{failed} of {total} entries {verb}. The report gives each cause: correct them, and run the import again"
        );
        let grant = report.secrets.iter().find_map(|secret| grant::for_error(secret.error.as_ref()?, need));
        return Err(match grant {
            Some(hint) => with_hint(error, hint),
            None => error,
        });
    }
    printed
}

async fn with_progress<T>(phase: &'static str, work: impl AsyncFnOnce(&import::Progress) -> T) -> T {
    let counters = import::Progress::default();
    let shown = counters.clone();
    let display = Progress::counting(" secrets", move || shown.position());
    display.phase(phase);
    work(&counters).await
}

fn read_file(args: &FileArgs, parse: fn(&str) -> anyhow::Result<Document>) -> anyhow::Result<Vec<Entry>> {
    if let Some(name) = args.to.as_ref().filter(|name| !args.each && name.ends_with('/')) {
        return Err(Usage(format!("{name} is a path: name the secret, or pass --each for one secret per key")).into());
    }
    let (text, origin) = if args.file == Path::new("-") {
        let text = files::read_text_from(io::stdin().lock(), MAX_INPUT_BYTES).context("cannot read standard input")?;
        (Zeroizing::new(text), "standard input".to_owned())
    } else {
        (Zeroizing::new(files::read_text(&args.file)?), args.file.display().to_string())
    };
    let document = parse(&text).with_context(|| format!("cannot read {origin}"))?;
    Ok(match &args.to {
        Some(name) if !args.each => vec![document.into_secret(name)],
        _ => document.into_each(),
    })
}

fn parse_json(text: &str) -> anyhow::Result<Document> {
    Document::from_json(text).map_err(|error| diagnose_json(text).map_or(error, anyhow::Error::msg))
}

fn warn_if_insecure(server: &Server) {
    if server.is_insecure() {
        warn("the source's address does not use TLS, so credentials and secrets cross the network unencrypted");
    }
}

/// Adds the first hint whose fragment occurs in a source's error. The default hints would blame the cluster's settings.
fn with_source_hint(error: anyhow::Error, hints: &[(&str, &str)]) -> anyhow::Error {
    const NOT_TLS: (&str, &str) = (
        "InvalidContentType",
        "the source does not use TLS on this port: check the port and \
        the scheme of the source's address",
    );
    let text = format!("{error:#}");
    match [NOT_TLS].iter().chain(hints).find(|(fragment, _)| text.contains(fragment)) {
        Some((_, hint)) => with_hint(error, (*hint).to_owned()),
        None => error,
    }
}
