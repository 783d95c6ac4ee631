//! Prints the comparison of two folders, and chooses the exit code.

use anyhow::anyhow;
use diff::folder::{Side, Status};
use serde_json::json;

use super::folders::{Folder, Row};
use crate::error::grant::{self, Need};
use crate::error::{Different, Incomplete, with_hint};
use crate::output::{Output, Table, note};

pub(super) fn finish(
    first: &Folder,
    second: &Folder,
    rows: &[Row],
    exit_code: bool,
    output: Output,
) -> anyhow::Result<()> {
    let reasons = rows.iter().map(|row| &row.reason);
    let obstacle = [&first.denial, &second.denial].into_iter().chain(reasons).flatten().next();
    // A closed stdout must not let a deployment pass.
    let printed = print([first, second], rows, obstacle.is_none(), output);
    if exit_code && rows.iter().any(|row| row.reason.is_none()) {
        return Err(Different.into());
    }
    let Some(obstacle) = obstacle else { return printed };
    let partial = [first, second].into_iter().find(|folder| folder.denial.is_some());
    let hidden =
        partial.map(|folder| format!(": you have access to only a part of {}", folder.path)).unwrap_or_default();
    let error = anyhow!(Incomplete(format!("cannot compare every secret in the folders{hidden}")));
    Err(match grant::for_message(obstacle, Need::DeniedAction) {
        Some(hint) => with_hint(error, hint),
        None => error,
    })
}

fn print([first, second]: [&Folder; 2], rows: &[Row], is_complete: bool, output: Output) -> anyhow::Result<()> {
    let mut table = Table::new([""; 2]);
    let mut changes = Vec::new();
    for Row { name, finding, reason } in rows {
        let (sign, change, phrase, side) = match finding.status {
            Status::OnlyIn(Side::First) => ('-', "removed", "only", Some(Side::First)),
            Status::OnlyIn(Side::Second) => ('+', "added", "only", Some(Side::Second)),
            Status::ValueDiffers => ('~', "changed", "differs", None),
            Status::NoValueIn(side) => ('!', "no-value", "no value", Some(side)),
            Status::UnreadableIn(side) => ('?', "unreadable", "unreadable", Some(side)),
            Status::HiddenKeysIn(side) => ('?', "not-compared", "keys not compared", Some(side)),
        };
        let folder = side.map(|side| if side == Side::First { &first.path } else { &second.path });
        let place = finding.key.as_ref().map_or_else(|| name.clone(), |key| format!("{name}#{key}"));
        let text = match (folder, reason) {
            (Some(folder), Some(reason)) => format!("{phrase} in {folder}: {reason}"),
            (Some(folder), None) => format!("{phrase} in {folder}"),
            (None, _) => phrase.to_owned(),
        };
        table.row([format!("{sign} {place}"), text]);
        changes.push(json!({
            "Place": place,
            "Secret": name,
            "Key": finding.key,
            "Change": change,
            "Folder": folder,
            "Reason": reason,
        }));
    }
    if rows.is_empty() && is_complete && output.is_human_readable() {
        note("no differences found");
    }
    let is_limited = first.is_limited || second.is_limited;
    let json = json!({ "Changes": changes, "Complete": is_complete, "Limited": is_limited });
    output.print(&json, |out| table.write_rows(out))
}
