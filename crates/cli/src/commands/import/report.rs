//! Prints and saves the report of an import.

use std::io::{self, Write};
use std::path::Path;

use import::{Action, Outcome, Report};
use inject::file::{self, FileOptions};
use serde_json::{Value, json};
use types::format::counted;

use crate::output::Output;
use crate::output::stdio::Escaped;

/// Maximum number of problems that precede the confirmation prompt.
const MAX_PROMPT_PROBLEMS: usize = 20;

pub(super) fn print(report: &Report, is_dry_run: bool, output: Output) -> anyhow::Result<()> {
    output.print(&to_json(report, is_dry_run), |out| {
        for secret in &report.secrets {
            if is_dry_run && matches!(secret.action, Action::Create | Action::Update) {
                write_change(out, secret)?;
            }
            write_problems(out, secret)?;
        }
        writeln!(out, "{}", summary(report, is_dry_run))?;
        if is_dry_run { writeln!(out, "This was a dry run: nothing was changed.") } else { Ok(()) }
    })
}

/// Writes the JSON report to `path`, if there is one.
pub(super) fn save(report: &Report, is_dry_run: bool, path: Option<&Path>) -> anyhow::Result<()> {
    let Some(path) = path else { return Ok(()) };
    let text = format!("{:#}\n", to_json(report, is_dry_run));
    file::replace(path, text.as_bytes(), FileOptions::default()).map(drop)
}

/// Returns the text that precedes the confirmation prompt.
pub(super) fn question(preview: &Report) -> anyhow::Result<String> {
    let mut text = Escaped(Vec::new());
    let mut problems = preview.secrets.iter().filter(|secret| secret.reason.is_some() || !secret.warnings.is_empty());
    problems.by_ref().take(MAX_PROMPT_PROBLEMS).try_for_each(|secret| write_problems(&mut text, secret))?;
    let more = problems.count();
    if more > 0 {
        writeln!(text, "... and {more} more; --dry-run lists them all")?;
    }
    write!(text, "{}", summary(preview, true))?;
    Ok(String::from_utf8(text.0)?)
}

fn write_change(out: &mut dyn Write, secret: &Outcome) -> io::Result<()> {
    let origin = if secret.name == secret.source { String::new() } else { format!(" (from {})", secret.source) };
    writeln!(out, "{:<8} {}{origin}", secret.action.name(), secret.name)
}

fn write_problems(out: &mut dyn Write, secret: &Outcome) -> io::Result<()> {
    if let Some(reason) = &secret.reason {
        writeln!(out, "{:<8} {}: {reason}", secret.action.name(), secret.source)?;
    }
    secret.warnings.iter().try_for_each(|warning| writeln!(out, "{:<8} {}: {warning}", "warning", secret.source))
}

fn summary(report: &Report, is_preview: bool) -> String {
    let words = [
        (Action::Create, "to create", "created"),
        (Action::Update, "to update", "updated"),
        (Action::Same, "unchanged", "unchanged"),
        (Action::Skip, "to skip", "skipped"),
        (Action::Fail, "failing", "failed"),
        (Action::Pending, "not attempted", "not attempted"),
    ];
    let counts = words.into_iter().filter(|(action, ..)| *action != Action::Pending || report.count(*action) > 0);
    let counts: Vec<String> = counts
        .map(|(action, future, past)| format!("{} {}", report.count(action), if is_preview { future } else { past }))
        .collect();
    let versions = counted(report.versions(), "version");
    format!("{}; {versions} {}", counts.join(", "), if is_preview { "to write" } else { "written" })
}

fn to_json(report: &Report, is_dry_run: bool) -> Value {
    json!({
        "DryRun": is_dry_run,
        "Counts": {
            "Create": report.count(Action::Create),
            "Update": report.count(Action::Update),
            "Same": report.count(Action::Same),
            "Skip": report.count(Action::Skip),
            "Fail": report.count(Action::Fail),
            "Pending": report.count(Action::Pending),
        },
        "Versions": report.versions(),
        "Secrets": report.secrets,
    })
}
