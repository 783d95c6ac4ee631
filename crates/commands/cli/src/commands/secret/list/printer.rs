//! The tables and plain lines of `conclave secret list`.

use std::io::Write;
use std::time::SystemTime;

use client::SecretDescription;
use client::console::FoundSecret;
use expiry::Expiry;
use inject::listing::Listed;

use crate::commands::secret::expires;
use crate::output::format::{day, format_seconds};
use crate::output::{Output, Table, stdio};

/// Prints a listing page by page, so that it needs constant memory.
pub(super) struct Printer {
    output: Output,
    /// Whether non-interactive output has tab-separated columns rather than only names.
    long: bool,
    table: Table,
    has_headings: bool,
    /// Present with `--expiring`, whose matches are collected and sorted by date.
    expiring: Option<Vec<Entry>>,
}

impl Printer {
    pub(super) fn new(long: bool, is_by_expiry: bool, output: Output) -> Self {
        let table = Table::new(["NAME", "STATUS", "CHANGED", "DESCRIPTION"]);
        Self { output, long, table, has_headings: false, expiring: is_by_expiry.then(Vec::new) }
    }

    pub(super) fn print(&mut self, page: Vec<Listed>) -> anyhow::Result<()> {
        let entries = page.into_iter().map(Entry::of);
        if let Some(expiring) = &mut self.expiring {
            expiring.extend(entries);
            return Ok(());
        }
        let mut out = stdio::stdout();
        if self.output.is_human_readable() {
            self.table.clear();
            for entry in entries {
                let remark = entry.remark();
                self.table.row([entry.name, entry.status, entry.changed, remark]);
            }
            if std::mem::replace(&mut self.has_headings, true) {
                self.table.write_rows(&mut out)?;
            } else {
                self.table.write(&mut out)?;
            }
        } else {
            for entry in entries {
                let deleted = if entry.deletion.is_some() { "  (scheduled for deletion)" } else { "" };
                if self.long {
                    let remark = entry.remark();
                    stdio::write_fields(&mut out, &[entry.name, entry.changed, remark])?;
                } else {
                    writeln!(out, "{}{deleted}", entry.name)?;
                }
            }
        }
        Ok(out.flush()?)
    }

    pub(super) fn end(self) -> anyhow::Result<()> {
        let Some(mut entries) = self.expiring else { return Ok(()) };
        entries.sort_by_key(|entry| entry.expiry);
        let mut out = stdio::stdout();
        let mut table = Table::new(["NAME", "EXPIRES", "DUE", "STATUS", "DESCRIPTION"]);
        let is_table = self.output.is_human_readable();
        for entry in entries {
            let [date, due] = entry.expiry.map(expires::columns).unwrap_or_default();
            let remark = entry.remark();
            if is_table {
                table.row([entry.name, date, due, entry.status, remark]);
            } else {
                stdio::write_fields(&mut out, &[entry.name, date, due, remark])?;
            }
        }
        if is_table {
            table.write(&mut out)?;
        }
        Ok(out.flush()?)
    }
}

/// A secret in text output.
struct Entry {
    expiry: Option<Expiry>,
    name: String,
    status: String,
    changed: String,
    description: String,
    /// A note about the secret's deletion, if one is scheduled.
    deletion: Option<String>,
}

impl Entry {
    fn of(secret: Listed) -> Self {
        match secret {
            Listed::Described(secret) => Self::described(&secret),
            Listed::Found(secret) => Self::found(*secret),
        }
    }

    fn described(secret: &SecretDescription) -> Self {
        Self {
            expiry: expires::of_secret(secret),
            name: secret.name.clone(),
            status: secret.statuses.join(","),
            changed: format_seconds(secret.last_changed_date),
            description: secret.description.clone().unwrap_or_default(),
            deletion: secret.deleted_date.map(|at| format!("deleted on {}", day(at))),
        }
    }

    fn found(secret: FoundSecret) -> Self {
        let changed = secret.last_changed_date.and_then(|at| SystemTime::try_from(at).ok());
        Self {
            expiry: expires::of_found(&secret),
            name: secret.name,
            status: secret.statuses.join(","),
            changed: changed.map(format_seconds).unwrap_or_default(),
            description: secret.description.unwrap_or_default(),
            deletion: secret.deletion_date.map(|_| "scheduled for deletion".to_owned()),
        }
    }

    fn remark(&self) -> String {
        let note = self.deletion.as_ref().map(|note| format!("({note}) ")).unwrap_or_default();
        format!("{note}{}", self.description.replace(['\t', '\n'], " "))
    }
}
