//! `conclave secret list`.

use std::io::Write;
use std::time::{Duration, SystemTime};

use client::console::{FoundSecret, SearchSecretsRequest};
use client::{Client, ErrorCode, ListSecrets, SecretDescription};
use expiry::Expiry;
use serde_json::{Value, json};
use types::Timestamp;

use super::expires;
use super::json::description_json;
use crate::error::with_hint;
use crate::output::format::{day, format_seconds};
use crate::output::{Output, Table, note, stdio};

/// The largest page that a search returns.
const SEARCH_PAGE: i32 = 100;
const DENIAL_HINT: &str = "add --accessible to list only the secrets that you may describe";
const NONE_ACCESSIBLE: &str = "No secrets found. --accessible lists only those on which you have \
                               secretsmanager:DescribeSecret; with GetSecretValue alone, read a secret by name.";

pub(super) struct Filters {
    pub(super) name: Option<String>,
    pub(super) tags: Vec<String>,
    pub(super) search: Option<String>,
    pub(super) expiring: Option<Duration>,
    pub(super) include_planned_deletion: bool,
    /// Whether to list only the secrets that the caller may describe.
    pub(super) accessible: bool,
}

pub(super) async fn list(client: &Client, mut filters: Filters, long: bool, output: Output) -> anyhow::Result<()> {
    let deadline = filters.expiring.map(|period| expires::now().plus(period));
    if deadline.is_some() {
        filters.tags.push(expiry::TAG.to_owned());
    }
    let mut listing = Listing::new(long, deadline, output);
    if filters.accessible {
        list_accessible(client, filters, &mut listing).await?;
    } else {
        list_all(client, filters, &mut listing).await?;
    }
    listing.end()
}

async fn list_all(client: &Client, filters: Filters, listing: &mut Listing) -> anyhow::Result<()> {
    let mut request = ListSecrets::default().sort_by("name");
    if let Some(prefix) = filters.name {
        request = request.filter("name", [prefix]);
    }
    if let Some(words) = filters.search {
        request = request.filter("all", [words]);
    }
    if filters.include_planned_deletion {
        request = request.include_planned_deletion();
    }
    let tags: Vec<(&str, Option<&str>)> = filters
        .tags
        .iter()
        .map(|tag| tag.split_once('=').map_or((tag.as_str(), None), |(key, value)| (key, Some(value))))
        .collect();
    // The server matches by prefix, and matches keys and values independently, so exact matching is done here.
    let mut request = tags.iter().fold(request, |request, (key, _)| request.filter("tag-key", [*key]));
    loop {
        let page = client.list_secrets(request.clone()).await.map_err(suggest_accessible)?;
        let secrets = page.secrets.iter().filter(|secret| tags.iter().all(|tag| has_tag(secret, *tag)));
        let deadline = listing.deadline;
        let secrets = secrets.filter(|secret| is_due(expires::of_secret(secret), deadline));
        match listing.output {
            Output::Json => listing.json.extend(secrets.map(description_json)),
            Output::Text | Output::Table | Output::Csv => listing.print(secrets.map(Entry::described))?,
        }
        let Some(token) = page.next_token else { return Ok(()) };
        request = request.next_token(token);
    }
}

/// Returns whether a listing failed only for lack of an Allow, so that `--accessible` can succeed.
pub(super) fn may_search_instead(error: &client::Error) -> bool {
    error.code() == Some(ErrorCode::AccessDenied) && error.reason().is_none()
}

fn suggest_accessible(error: client::Error) -> anyhow::Error {
    if may_search_instead(&error) { with_hint(error.into(), DENIAL_HINT.to_owned()) } else { error.into() }
}

fn has_tag(secret: &SecretDescription, (key, value): (&str, Option<&str>)) -> bool {
    let mut tags = secret.tags.iter().flatten();
    tags.any(|(its_key, its_value)| its_key == key && value.is_none_or(|value| its_value == value))
}

/// Returns whether a secret passes the `--expiring` filter, if there is one.
fn is_due(expiry: Option<Expiry>, deadline: Option<Timestamp>) -> bool {
    deadline.is_none_or(|deadline| expiry.is_some_and(|expiry| expiry.is_due_by(deadline)))
}

fn expiry_of(secret: &FoundSecret) -> Option<Expiry> {
    Expiry::from_tags(secret.tags.iter().map(|tag| (tag.key.as_str(), tag.value.as_str())))
}

async fn list_accessible(client: &Client, filters: Filters, listing: &mut Listing) -> anyhow::Result<()> {
    let mut request = SearchSecretsRequest {
        name_prefix: filters.name,
        words: filters.search,
        tag_filters: filters.tags,
        max_results: Some(SEARCH_PAGE),
        accessible_only: Some(true),
        ..Default::default()
    };
    let mut is_empty = true;
    loop {
        let page = client.console().search_secrets(request.clone()).await?;
        let is_listed = |secret: &FoundSecret| filters.include_planned_deletion || secret.deletion_date.is_none();
        is_empty &= !page.secrets.iter().any(is_listed);
        let secrets = page.secrets.into_iter().filter(is_listed);
        let deadline = listing.deadline;
        let secrets = secrets.filter(|secret| is_due(expiry_of(secret), deadline));
        match listing.output {
            // A search result lacks most of the fields in the JSON output.
            Output::Json => {
                for secret in secrets {
                    listing.json.push(description_json(&client.describe_secret(secret.name).await?));
                }
            }
            Output::Text | Output::Table | Output::Csv => listing.print(secrets.map(Entry::found))?,
        }
        request.next_token = page.next_token;
        if request.next_token.is_none() {
            break;
        }
    }
    if is_empty && listing.output != Output::Json {
        note(NONE_ACCESSIBLE);
    }
    Ok(())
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
struct Listing {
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

impl Listing {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accessible_is_not_suggested_under_an_explicit_deny() {
        for (clause, expected) in
            [("because no identity-based policy allows it", true), ("with an explicit deny in a session policy", false)]
        {
            let message = format!("User: ann is not authorized to perform: secretsmanager:ListSecrets {clause}");
            assert_eq!(may_search_instead(&crate::error::not_found(ErrorCode::AccessDenied, message)), expected);
        }
    }
}
