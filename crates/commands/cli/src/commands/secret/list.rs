//! `conclave secret list`.

use std::io::Write;
use std::time::SystemTime;

use client::console::FoundSecret;
use client::{Client, SecretDescription};
use expiry::Expiry;
use inject::listing::{Filter, LIMITED, Listed, Listing, covers, describe_all};
use serde_json::{Value, json};
use types::Timestamp;
use types::report::Usage;

use super::expires;
use super::json::description_json;
use crate::output::format::{day, format_seconds};
use crate::output::{Output, Table, note, stdio};
use crate::period::{self, AgeOrTime};

pub(super) async fn list(
    client: &Client,
    filter: Filter,
    expiring: Option<AgeOrTime>,
    long: bool,
    output: Output,
) -> anyhow::Result<()> {
    if let Some(limit) = expiring {
        limit.reject_minutes().map_err(|error| Usage(format!("invalid --expiring: {error}")))?;
    }
    period::announce(None, expiring)?;
    // The node cannot select by the tag, because a misspelled key counts too.
    let deadline = expiring.map(|limit| limit.future_end(period::now()));
    let mut printer = Printer::new(long, deadline, output);
    let mut listing = open(client, filter).await?;
    while let Some(mut page) = listing.next_page().await? {
        page.retain(|secret| deadline.is_none_or(|deadline| is_due(secret, deadline)));
        match output {
            Output::Json => printer.json.extend(describe_all(client, page).await?.iter().map(description_json)),
            Output::Text | Output::Table | Output::Csv => printer.print(page.into_iter().map(Entry::of))?,
        }
    }
    printer.end()
}

/// Starts a listing, and says so if it covers less than the user asked for.
pub(super) async fn open(client: &Client, filter: Filter) -> anyhow::Result<Listing> {
    let wants_all = !filter.accessible_only;
    let prefix = filter.prefix.clone();
    let listing = Listing::open(client, filter).await?;
    if wants_all && listing.is_limited() && !covers(client, &prefix).await {
        note(LIMITED);
    }
    Ok(listing)
}

fn is_due(secret: &Listed, deadline: Timestamp) -> bool {
    let expiry = match secret {
        Listed::Described(secret) => expires::of_secret(secret),
        Listed::Found(secret) => expiry_of(secret),
    };
    expiry.is_some_and(|expiry| expiry.is_due_by(deadline))
}

fn expiry_of(secret: &FoundSecret) -> Option<Expiry> {
    Expiry::from_tags(secret.tags.iter().map(|tag| (tag.key.as_str(), tag.value.as_str())))
}

/// A secret in text output.
struct Entry {
    expiry: Option<Expiry>,
    name: String,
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
            changed: format_seconds(secret.last_changed_date),
            description: secret.description.clone().unwrap_or_default(),
            deletion: secret.deleted_date.map(|at| format!("deleted on {}", day(at))),
        }
    }

    fn found(secret: FoundSecret) -> Self {
        let changed = secret.last_changed_date.and_then(|at| SystemTime::try_from(at).ok());
        Self {
            expiry: expiry_of(&secret),
            name: secret.name,
            changed: changed.map(format_seconds).unwrap_or_default(),
            description: secret.description.unwrap_or_default(),
            deletion: secret.deletion_date.map(|_| "scheduled for deletion".to_owned()),
        }
    }

    fn into_expiry_row(self) -> [String; 4] {
        let [date, status] = self.expiry.map(expires::columns).unwrap_or_default();
        let [name, _, description] = self.into_row();
        [name, date, status, description]
    }

    fn into_row(self) -> [String; 3] {
        let note = self.deletion.map(|note| format!("({note}) ")).unwrap_or_default();
        [self.name, self.changed, format!("{note}{}", self.description.replace(['\t', '\n'], " "))]
    }
}

/// Prints a listing page by page, so that text output needs constant memory.
struct Printer {
    output: Output,
    /// Whether non-interactive output has tab-separated columns rather than only names.
    long: bool,
    table: Table,
    has_headings: bool,
    json: Vec<Value>,
    /// Set by `--expiring`, whose matches are collected in `expiring` and sorted by date.
    deadline: Option<Timestamp>,
    expiring: Vec<Entry>,
}

impl Printer {
    fn new(long: bool, deadline: Option<Timestamp>, output: Output) -> Self {
        let table = Table::new(["NAME", "CHANGED", "DESCRIPTION"]);
        Self { output, long, table, has_headings: false, json: Vec::new(), deadline, expiring: Vec::new() }
    }

    fn print(&mut self, entries: impl Iterator<Item = Entry>) -> anyhow::Result<()> {
        if self.deadline.is_some() {
            self.expiring.extend(entries);
            return Ok(());
        }
        let mut out = stdio::stdout();
        if self.output.is_human_readable() {
            self.table.clear();
            entries.for_each(|entry| self.table.row(entry.into_row()));
            if std::mem::replace(&mut self.has_headings, true) {
                self.table.write_rows(&mut out)?;
            } else {
                self.table.write(&mut out)?;
            }
        } else {
            for entry in entries {
                let deleted = if entry.deletion.is_some() { "  (scheduled for deletion)" } else { "" };
                match self.long {
                    true => stdio::write_fields(&mut out, &entry.into_row())?,
                    false => writeln!(out, "{}{deleted}", entry.name)?,
                }
            }
        }
        Ok(out.flush()?)
    }

    fn print_expiring(mut self) -> anyhow::Result<()> {
        self.expiring.sort_by_key(|entry| entry.expiry);
        let mut rows = self.expiring.into_iter().map(Entry::into_expiry_row);
        let mut out = stdio::stdout();
        if self.output.is_human_readable() {
            Table::new(["NAME", "EXPIRES", "STATUS", "DESCRIPTION"]).with(rows).write(&mut out)?;
        } else {
            rows.try_for_each(|row| stdio::write_fields(&mut out, &row))?;
        }
        Ok(out.flush()?)
    }

    fn end(self) -> anyhow::Result<()> {
        match self.output {
            Output::Json => self.output.print(&json!({ "SecretList": self.json }), |_| Ok(())),
            _ if self.deadline.is_some() => self.print_expiring(),
            Output::Text | Output::Table | Output::Csv => Ok(()),
        }
    }
}
