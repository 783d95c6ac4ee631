//! `conclave secret access` and `conclave secret unused`: the users of secrets, and secrets without any.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use client::audit::Event;
use client::{Client, ListSecrets};
use serde_json::json;

use super::audit::{each, members, who};
use super::secret::{date, date_of_second};
use crate::arguments::EventArgs;
use crate::output::{Output, Table};
use crate::stdio;

/// Reads that are looked at, the newest ones.
const READS: usize = 100_000;

/// The reads of one caller.
struct Reader {
    name: String,
    /// Version that the last read gave.
    version_id: String,
    last_read: String,
    reads: u64,
}

/// Shows the callers that have read a secret, with the version that each has. A caller without the current version is
/// told apart, because a change of the old password would shut it out.
pub(super) async fn access(client: &Client, secret_id: &str, since: Duration, output: Output) -> anyhow::Result<()> {
    let described = client.describe_secret(secret_id).await?;
    let asked = EventArgs {
        event: Some("GetSecretValue".to_owned()),
        resource: Some(described.arn.clone()),
        since: Some(since),
        ..EventArgs::default()
    };
    let mut readers = BTreeMap::<String, Reader>::new();
    // The newest read comes first.
    let count = |event: Event| {
        let members = members(&event);
        let Some(version_id) = members["additionalEventData"]["versionId"].as_str() else { return };
        let arn = members["userIdentity"]["arn"].as_str().map(str::to_owned);
        let name = who(&event, &members);
        let reader = readers.entry(arn.unwrap_or_else(|| name.clone())).or_insert_with(|| Reader {
            name,
            version_id: version_id.to_owned(),
            last_read: members["eventTime"].as_str().unwrap_or_default().to_owned(),
            reads: 0,
        });
        reader.reads += members["additionalEventData"]["count"].as_u64().unwrap_or(1);
    };
    each(client, &asked, READS, count).await?;
    let is_held = |labels: &[String]| labels.iter().any(|label| label == "AWSCURRENT");
    let current = described.version_ids_to_stages.iter().find(|(_, labels)| is_held(labels)).map(|(id, _)| id);
    let mut readers: Vec<(String, Reader)> = readers.into_iter().collect();
    readers.sort_by(|(_, one), (_, other)| other.last_read.cmp(&one.last_read));
    let is_current = |reader: &Reader| Some(&reader.version_id) == current;
    let json = readers.iter().map(|(principal, reader)| {
        json!({
            "principal": principal,
            "name": reader.name,
            "last_read": reader.last_read,
            "reads": reader.reads,
            "version_id": reader.version_id,
            "is_current": is_current(reader),
        })
    });
    let cells = |(_, reader): &(String, Reader)| {
        let version = if is_current(reader) { "current" } else { "old" };
        [
            reader.name.clone(),
            reader.last_read.clone(),
            reader.reads.to_string(),
            version.to_owned(),
            reader.version_id.clone(),
        ]
    };
    output.print_table(
        &json!({ "arn": described.arn, "readers": json.collect::<Vec<_>>() }),
        || Table::new(["WHO", "LAST READ", "READS", "HAS", "VERSION"]).with(readers.iter().map(cells)),
        |out| readers.iter().try_for_each(|reader| stdio::write_fields(out, &cells(reader))),
    )
}

/// Lists the secrets that nobody has read for so many days. A secret that is younger counts as used.
pub(super) async fn unused(client: &Client, days: u32, output: Output) -> anyhow::Result<()> {
    let age = Duration::from_secs(u64::from(days) * 86_400);
    let limit = SystemTime::now().checked_sub(age).unwrap_or(SystemTime::UNIX_EPOCH);
    let mut found = Vec::new();
    let mut next_token = None;
    loop {
        let mut request = ListSecrets::default().sort_by("name");
        if let Some(token) = next_token {
            request = request.next_token(token);
        }
        let page = client.list_secrets(request).await?;
        let unused =
            page.secrets.into_iter().filter(|secret| secret.last_accessed_date.unwrap_or(secret.created_date) < limit);
        found.extend(unused);
        next_token = page.next_token;
        if next_token.is_none() {
            break;
        }
    }
    let json = found.iter().map(|secret| {
        json!({ "name": secret.name, "arn": secret.arn, "last_accessed_date": secret.last_accessed_date.map(date) })
    });
    output.print_table(
        &json!({ "secrets": json.collect::<Vec<_>>() }),
        || {
            let last = |at: Option<SystemTime>| at.map_or_else(|| "never".to_owned(), date_of_second);
            let rows = found.iter().map(|secret| [secret.name.clone(), last(secret.last_accessed_date)]);
            Table::new(["NAME", "LAST READ"]).with(rows)
        },
        |out| found.iter().try_for_each(|secret| writeln!(out, "{}", secret.name)),
    )
}
