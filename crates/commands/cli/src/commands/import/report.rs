//! Prints and saves the report of an import.

use std::io::{self, Write};
use std::path::Path;

use diff::KeyChanges;
use import::{Action, Outcome, Report};
use inject::file::{self, FileOptions};
use serde_json::{Value, json};
use types::format::counted;

use crate::commands::secret::rollback;
use crate::output::Output;
use crate::output::stdio::Escaped;
use crate::repeat;

/// Maximum number of secrets that precede the confirmation prompt, apart from those that lose keys.
const MAX_PROMPT_SECRETS: usize = 20;

pub(super) fn print(
    report: &Report,
    is_dry_run: bool,
    region: Option<&str>,
    undo: &[String],
    output: Output,
) -> anyhow::Result<()> {
    output.print(&to_json(report, is_dry_run, region, undo), |out| {
        write_region(out, region)?;
        for secret in &report.secrets {
            if shows_keys(report, secret) {
                write_keys(out, secret)?;
            } else if is_dry_run && matches!(secret.action, Action::Create | Action::Update) {
                write_change(out, secret)?;
            }
            write_problems(out, secret)?;
        }
        writeln!(out, "{}", summary(report, is_dry_run))?;
        rollback::undo::write(out, undo)?;
        if is_dry_run {
            writeln!(out, "This was a dry run: nothing was changed.")?;
            writeln!(out, "To apply this plan: {}", repeat::command_without("--dry-run", None))?;
        }
        Ok(())
    })
}

/// Writes the JSON report to `path`, if there is one.
pub(super) fn save(
    report: &Report,
    is_dry_run: bool,
    region: Option<&str>,
    undo: &[String],
    path: Option<&Path>,
) -> anyhow::Result<()> {
    let Some(path) = path else { return Ok(()) };
    let text = format!("{:#}\n", to_json(report, is_dry_run, region, undo));
    file::replace(path, text.as_bytes(), FileOptions::default()).map(drop)
}

/// Returns the text that precedes the confirmation prompt.
pub(super) fn question(preview: &Report, region: Option<&str>) -> anyhow::Result<String> {
    let mut text = Escaped(Vec::new());
    write_region(&mut text, region)?;
    let is_notable =
        |secret: &&Outcome| shows_keys(preview, secret) || secret.reason.is_some() || !secret.warnings.is_empty();
    let mut more = 0;
    for (index, secret) in preview.secrets.iter().filter(is_notable).enumerate() {
        if index >= MAX_PROMPT_SECRETS && secret.keys.removed.is_empty() {
            more += 1;
            continue;
        }
        if shows_keys(preview, secret) {
            write_keys(&mut text, secret)?;
        }
        write_problems(&mut text, secret)?;
    }
    if more > 0 {
        writeln!(text, "... and {more} more; --dry-run lists them all")?;
    }
    write!(text, "{}", summary(preview, true))?;
    Ok(String::from_utf8(text.0)?)
}

fn write_region(out: &mut dyn Write, region: Option<&str>) -> io::Result<()> {
    region.map_or(Ok(()), |region| writeln!(out, "{:<8} {region}", "region"))
}

/// The keys of many new secrets would bury the changes to existing ones.
fn shows_keys(report: &Report, secret: &Outcome) -> bool {
    match secret.action {
        Action::Update => true,
        Action::Create => report.secrets.len() == 1,
        _ => !secret.keys.is_empty(),
    }
}

fn write_keys(out: &mut dyn Write, secret: &Outcome) -> io::Result<()> {
    write_change(out, secret)?;
    let KeyChanges { added, changed, removed } = &secret.keys;
    for (label, keys) in [("+ add", added), ("~ change", changed), ("- remove", removed)] {
        if !keys.is_empty() {
            writeln!(out, "  {label} {}: {}", counted(keys.len(), "key"), keys.join(", "))?;
        }
    }
    Ok(())
}

fn write_change(out: &mut dyn Write, secret: &Outcome) -> io::Result<()> {
    let origin = if secret.name == secret.source { String::new() } else { format!(" (from {})", secret.source) };
    writeln!(out, "{:<8} {}{origin}", secret.action.name(), secret.name)
}

fn write_problems(out: &mut dyn Write, secret: &Outcome) -> io::Result<()> {
    if let Some(reason) = &secret.reason {
        writeln!(out, "{:<8} {}: {reason}", secret.action.name(), secret.source)?;
    }
    for warning in &secret.warnings {
        // With --each, the source is the key with which a warning starts.
        if warning.starts_with(&format!("{} ", secret.source)) {
            writeln!(out, "{:<8} {warning}", "warning")?;
        } else {
            writeln!(out, "{:<8} {}: {warning}", "warning", secret.source)?;
        }
    }
    Ok(())
}

fn summary(report: &Report, is_preview: bool) -> String {
    let words = [
        (Action::Create, "to create", "created"),
        (Action::Update, "to update", "updated"),
        (Action::Same, "unchanged", "unchanged"),
        (Action::Skip, "to skip", "skipped"),
        (Action::Fail, "failing", "failed"),
        (Action::Pending, "not attempted", "not attempted"),
        (Action::Gone, "gone from the source", "gone from the source"),
    ];
    let is_rare = |action| matches!(action, Action::Pending | Action::Gone);
    let counts = words.into_iter().filter(|(action, ..)| !is_rare(*action) || report.count(*action) > 0);
    let counts: Vec<String> = counts
        .map(|(action, future, past)| format!("{} {}", report.count(action), if is_preview { future } else { past }))
        .collect();
    let versions = counted(report.versions(), "version");
    let summary = format!("{}; {versions} {}", counts.join(", "), if is_preview { "to write" } else { "written" });
    match report.secrets.iter().map(|secret| secret.keys.removed.len()).sum::<usize>() {
        0 => summary,
        removed if is_preview => {
            format!("{summary}; {} to remove, unless you pass --on-conflict merge", counted(removed, "key"))
        }
        removed => format!("{summary}; {} removed", counted(removed, "key")),
    }
}

fn to_json(report: &Report, is_dry_run: bool, region: Option<&str>, undo: &[String]) -> Value {
    json!({
        "DryRun": is_dry_run,
        "Region": region,
        "Counts": {
            "Create": report.count(Action::Create),
            "Update": report.count(Action::Update),
            "Same": report.count(Action::Same),
            "Skip": report.count(Action::Skip),
            "Fail": report.count(Action::Fail),
            "Pending": report.count(Action::Pending),
            "Gone": report.count(Action::Gone),
        },
        "Versions": report.versions(),
        "Secrets": report.secrets,
        "Undo": undo,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prompt_never_omits_a_removed_key() {
        let update = |before| Outcome {
            source: "app".to_owned(),
            name: "app".to_owned(),
            action: Action::Update,
            versions: 1,
            keys: KeyChanges::between(before, r#"{"NEW":1}"#),
            reason: None,
            warnings: Vec::new(),
            error: None,
            replaced: None,
        };
        let mut secrets = vec![update("{}"); MAX_PROMPT_SECRETS + 2];
        secrets.push(update(r#"{"OLD\n":1}"#));
        let text = question(&Report { secrets, error: None }, Some("eu-west-1")).unwrap();
        for part in ["eu-west-1", "+ add 1 key: NEW", r"- remove 1 key: OLD\n", "2 more", "--on-conflict merge"] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}
