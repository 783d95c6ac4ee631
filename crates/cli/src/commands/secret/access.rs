//! `conclave secret access` and `conclave secret unused`: reports on who reads secrets.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use client::Client;
use client::audit::Event;
use inject::listing::{Filter, describe_all};
use serde_json::{Value, json};

use crate::commands::audit::args::EventArgs;
use crate::commands::audit::{Extent, check_coverage, for_each_event, record_fields};
use crate::output::format::{date, format_seconds};
use crate::output::{Output, Table, stdio};
use crate::period::{self, AgeOrTime};

/// Shown when an audit record does not identify the version that was read.
const UNKNOWN_VERSION: &str = "-";

/// Summary of one caller's reads.
struct Reader {
    name: String,
    /// Version returned by the most recent read.
    version_id: String,
    last_read: String,
    reads: u64,
}

/// Lists the callers that have read a secret, and the version each one last read. Callers without the current version
/// are flagged, because invalidating the old password would lock them out.
pub(crate) async fn access(client: &Client, secret_id: &str, since: AgeOrTime, output: Output) -> anyhow::Result<()> {
    period::announce_until_now(Some(since))?;
    let described = client.describe_secret(secret_id).await?;
    let mut readers = BTreeMap::new();
    // A search covers all regions, and a secret has the same name in each.
    let mut extent = Extent::WHOLE;
    for (event_name, error) in audit::READ_SEARCHES {
        let search = EventArgs {
            event: Some(event_name.to_owned()),
            error: error.map(str::to_owned),
            resource: Some(described.name.clone()),
            since: Some(since),
            ..EventArgs::default()
        };
        let searched = for_each_event(client, &search, |event| count(&mut readers, &event, &described.arn)).await?;
        extent = extent.and(searched);
    }
    let complete = check_coverage(client, since, extent).await?;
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
        let version = match reader.version_id.as_str() {
            UNKNOWN_VERSION => "unknown",
            _ if is_current(reader) => "current",
            _ => "old",
        };
        [
            reader.name.clone(),
            reader.last_read.clone(),
            reader.reads.to_string(),
            version.to_owned(),
            reader.version_id.clone(),
        ]
    };
    output.print_table(
        &json!({ "arn": described.arn, "complete": complete, "readers": json.collect::<Vec<_>>() }),
        || Table::new(["WHO", "LAST READ", "READS", "HAS", "VERSION"]).with(readers.iter().map(cells)),
        |out| readers.iter().try_for_each(|reader| stdio::write_fields(out, &cells(reader))),
    )
}

/// Returns whether an event recovered a deleted secret of the same name, whose ARN differs in its random suffix. The
/// secret `arn` may be the result of that recovery.
fn recovers_predecessor(event: &Value, arn: &str) -> bool {
    let source = event["resources"][0]["ARN"].as_str().unwrap_or_default();
    let [one, other] = [source, arn].map(|arn| arn.rsplit_once('-').map(|(stem, _)| stem));
    event["eventName"] == "RecoverSecret" && one == other && audit::is_read_of(event, source)
}

/// Counts an event if it is a read of the secret `arn`. Each search yields events newest first.
fn count(readers: &mut BTreeMap<String, Reader>, event: &Event, arn: &str) {
    let members = record_fields(event);
    if !audit::is_read_of(&members, arn) && !recovers_predecessor(&members, arn) {
        return;
    }
    let (name, details) = (audit::caller_name(&members), &members["additionalEventData"]);
    let identity = &members["userIdentity"];
    let principal = identity["arn"].as_str().or(identity["principalId"].as_str()).unwrap_or(&name).to_owned();
    let time = members["eventTime"].as_str().unwrap_or_default();
    let new = Reader { name, version_id: String::new(), last_read: String::new(), reads: 0 };
    let reader = readers.entry(principal).or_insert(new);
    if reader.last_read.as_str() < time {
        time.clone_into(&mut reader.last_read);
        details["versionId"].as_str().unwrap_or(UNKNOWN_VERSION).clone_into(&mut reader.version_id);
    }
    reader.reads += details["count"].as_u64().unwrap_or(1);
}

/// Lists secrets that have not been read in any region for `days` days. Secrets created more recently count as used,
/// and so do those that a rotator or the backup schedule needs.
pub(crate) async fn unused(client: &Client, days: u32, output: Output) -> anyhow::Result<()> {
    let age = Duration::from_secs(u64::from(days) * 86_400);
    let limit = SystemTime::now().checked_sub(age).unwrap_or(SystemTime::UNIX_EPOCH);
    let mut found = Vec::new();
    let mut listing = super::list::open(client, Filter::default()).await?;
    while let Some(page) = listing.next_page().await? {
        for secret in describe_all(client, page).await? {
            if !secret.has_dependents && secret.last_read_date.unwrap_or(secret.created_date) < limit {
                found.push(secret);
            }
        }
    }
    let json = found.iter().map(|secret| {
        json!({ "name": secret.name, "arn": secret.arn, "last_accessed_date": secret.last_read_date.map(date) })
    });
    output.print_table(
        &json!({ "secrets": json.collect::<Vec<_>>() }),
        || {
            let last = |at: Option<SystemTime>| at.map_or_else(|| "never".to_owned(), format_seconds);
            let rows = found.iter().map(|secret| [secret.name.clone(), last(secret.last_read_date)]);
            Table::new(["NAME", "LAST READ"]).with(rows)
        },
        |out| found.iter().try_for_each(|secret| writeln!(out, "{}", secret.name)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_counts_unless_it_certainly_failed() {
        const ARN: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:db-AbCdEf";
        let mut readers = BTreeMap::new();
        for (time, error, version) in [
            ("2", None, Some("v2")),
            ("1", Some("OutcomeUnknown"), None),
            ("4", Some("AccessDenied"), None),
            ("0", None, None),
        ] {
            let record = json!({
                "userIdentity": {"type": "Root", "arn": "arn"},
                "eventName": "GetSecretValue",
                "resources": [{"ARN": ARN}],
                "eventTime": time,
                "errorCode": error,
                "additionalEventData": {"versionId": version},
            });
            count(&mut readers, &Event { cloud_trail_event: record.to_string(), ..Event::default() }, ARN);
        }
        let Reader { version_id, last_read, reads, .. } = &readers["arn"];
        assert_eq!((version_id.as_str(), last_read.as_str(), *reads), ("v2", "2", 3));
    }
}
