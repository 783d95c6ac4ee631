//! Prints the plan of a rollback, or its outcome. Neither contains a value.

use std::io::{self, Write};

use diff::KeyChanges;
use serde_json::{Value, json};
use types::format::counted;
use types::shell::quoted;

use super::item::{Change, Item, recover_command, system_time};
use super::moment::Moment;
use super::plan::{Goal, Plan};
use super::undo;
use crate::output::Output;
use crate::output::format::date;
use crate::output::stdio::Escaped;

pub(super) struct Report<'p> {
    pub(super) plan: &'p Plan,
    pub(super) is_preview: bool,
}

impl Report<'_> {
    pub(super) fn print(&self, output: Output) -> anyhow::Result<()> {
        output.print(&self.to_json(), |out| self.write(out))
    }

    /// Prints only what a user who has just confirmed the plan does not know yet.
    pub(super) fn print_outcome(&self, output: Output) -> anyhow::Result<()> {
        output.print(&self.to_json(), |out| {
            for item in self.plan.items.iter().filter(|item| item.obstacle.is_some()) {
                write_item(out, item)?;
            }
            self.write_summary(out)
        })
    }

    pub(super) fn text(&self) -> anyhow::Result<String> {
        let mut text = Escaped(Vec::new());
        self.write(&mut text)?;
        Ok(String::from_utf8(text.0)?)
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        if let Goal::Time { target, at } = &self.plan.goal {
            writeln!(out, "{target} as of {at}")?;
        }
        for item in &self.plan.items {
            write_item(out, item)?;
        }
        if let Goal::Time { target, at } = &self.plan.goal {
            self.write_omissions(out, target, *at)?;
        }
        self.write_summary(out)
    }

    fn write_omissions(&self, out: &mut dyn Write, target: &str, at: Moment) -> io::Result<()> {
        let items = &self.plan.items;
        // This shows whether an approximate time was too late.
        let earlier = items.iter().filter(|item| item.last_changed <= at.time());
        if let Some(item) = earlier.max_by_key(|item| item.last_changed) {
            writeln!(
                out,
                "Of the unchanged secrets, {} was changed last, at {}.",
                item.name,
                Moment(item.last_changed)
            )?;
        }
        if target.ends_with('/') || items.iter().any(|item| item.absence.is_some()) {
            let recover = recover_command("NAME", at);
            let since = date(at.time());
            writeln!(
                out,
                "Permanently deleted secrets are not listed here, and only a backup holds them. An administrator can run:"
            )?;
            writeln!(
                out,
                "  conclave audit lookup --event DeleteSecret --resource {} --since {since}",
                quoted(target)
            )?;
            writeln!(out, "  {recover}")?;
        }
        Ok(())
    }

    fn write_summary(&self, out: &mut dyn Write) -> io::Result<()> {
        let count = |has: fn(&Item) -> bool| self.plan.items.iter().filter(|item| has(item)).count();
        let (rolled_back, restored) =
            if self.is_preview { ("to roll back", "to restore") } else { ("rolled back", "restored") };
        let deleted = match count(|item| item.deletes) {
            0 => String::new(),
            count => format!("{count} {}, ", if self.is_preview { "to delete" } else { "deleted" }),
        };
        writeln!(
            out,
            "{} {rolled_back}, {} {restored}, {deleted}{} unchanged, {} kept, {} cannot be returned",
            count(|item| item.change.is_some()),
            count(|item| item.restores),
            count(Item::is_unchanged),
            count(|item| item.absence.is_some()),
            count(|item| item.obstacle.is_some()),
        )?;
        if let Some(command) = self.apply_command() {
            writeln!(out, "To apply this plan: {command}")?;
        }
        undo::write(out, &self.undo_commands())
    }

    fn apply_command(&self) -> Option<String> {
        (self.is_preview && self.plan.has_changes()).then(|| self.plan.command())
    }

    fn undo_commands(&self) -> Vec<String> {
        undo::commands(self.plan.items.iter().filter_map(|item| item.applied.clone()))
    }

    fn to_json(&self) -> Value {
        let secrets = self.plan.items.iter().map(|item| {
            let change = item.change.as_ref();
            json!({
                "Name": item.name,
                "Action": action(item),
                "Restore": item.restores,
                "PreviousNumber": change.map(|change| change.from.number),
                "Number": change.map(|change| change.to.number),
                "VersionId": change.map(|change| &change.to.version_id),
                "Keys": change.map(|change| &change.keys),
                "Reason": item.obstacle.as_ref().map(|obstacle| obstacle.reason.as_str()).or(item.absence),
            })
        });
        let at = match &self.plan.goal {
            Goal::Time { at, .. } => Some(date(at.time())),
            Goal::Undo(_) => None,
        };
        json!({
            "At": at,
            "DryRun": self.is_preview,
            "Complete": self.plan.denial.is_none() && self.plan.items.iter().all(|item| item.obstacle.is_none()),
            "Secrets": secrets.collect::<Vec<_>>(),
            "Apply": self.apply_command(),
            "Undo": self.undo_commands(),
        })
    }
}

fn action(item: &Item) -> &'static str {
    match &item.obstacle {
        Some(obstacle) => obstacle.kind,
        None if item.deletes => "delete",
        None if item.change.is_some() => "rollback",
        None if item.restores => "restore",
        None if item.absence.is_some() => "keep",
        None => "unchanged",
    }
}

fn write_item(out: &mut dyn Write, item: &Item) -> io::Result<()> {
    let name = &item.name;
    if item.restores {
        writeln!(out, "{:<8} {name}: deleted since", "restore")?;
    }
    if let Some(change) = &item.change {
        write_change(out, name, change)?;
    }
    if item.deletes {
        writeln!(out, "{:<8} {name}: scheduled for deletion again", "delete")?;
    }
    if let Some(absence) = item.absence {
        writeln!(out, "{:<8} {name}: {absence}, and is left as it is", "keep")?;
    }
    if let Some(obstacle) = &item.obstacle {
        writeln!(out, "{:<8} {name}: {}", obstacle.kind, obstacle.reason)?;
    }
    Ok(())
}

fn write_change(out: &mut dyn Write, name: &str, change: &Change) -> io::Result<()> {
    let Change { from, to, keys } = change;
    let written = system_time(from.created_date).map(|time| format!(" {}", Moment(time))).unwrap_or_default();
    let author = from.created_by.as_ref().map(|author| format!(" by {author}")).unwrap_or_default();
    writeln!(out, "{:<8} {name}: version {} (written{written}{author}) -> {}", "rollback", from.number, to.number)?;
    let Some(keys) = keys else { return writeln!(out, "  the keys cannot be read yet") };
    let KeyChanges { added, changed, removed } = keys;
    for (label, keys) in [("+ add", added), ("~ change", changed), ("- remove", removed)] {
        if !keys.is_empty() {
            writeln!(out, "  {label} {}: {}", counted(keys.len(), "key"), keys.join(", "))?;
        }
    }
    Ok(())
}
