//! `conclave secret access`: reports who reads a secret.

use std::collections::BTreeMap;

use client::audit::{Event, ListSecretReadersRequest};
use client::{Client, SecretDescription};
use proto::{from_wire_time, to_wire_time};
use serde_json::{Value, json};
use types::ErrorCode;

use crate::commands::audit::args::EventArgs;
use crate::commands::audit::{Coverage, SearchProgress, for_each_event, record_fields};
use crate::output::format::format_timestamp;
use crate::output::{Output, Table, stdio};
use crate::period::{self, AgeOrTime};

/// Shown when an audit record does not identify the version that was read.
const UNKNOWN_VERSION: &str = "-";

/// Summary of one caller's reads.
pub(super) struct Reader {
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
    let mut coverage = Coverage::default();
    let readers = readers(client, &described, since, &mut coverage).await?;
    let complete = coverage.report(Some(since.age(period::now())));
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
        &json!({
            "arn": described.arn,
            "complete": complete,
            "gaps": coverage.gaps_json(),
            "readers": json.collect::<Vec<_>>(),
        }),
        || Table::new(["WHO", "LAST READ", "READS", "HAS", "VERSION"]).with(readers.iter().map(cells)),
        |out| readers.iter().try_for_each(|reader| stdio::write_fields(out, &cells(reader))),
    )
}

/// Returns the readers by principal.
pub(super) async fn readers(
    client: &Client,
    secret: &SecretDescription,
    since: AgeOrTime,
    coverage: &mut Coverage,
) -> anyhow::Result<BTreeMap<String, Reader>> {
    match count_on_node(client, &secret.arn, since, coverage).await {
        Err(client::Error::Refused(refusal))
            if refusal.code == Some(ErrorCode::UnknownOperation) || refusal.reason == "Unimplemented" =>
        {
            count_events(client, secret, since, coverage).await
        }
        readers => Ok(readers?),
    }
}

async fn count_on_node(
    client: &Client,
    arn: &str,
    since: AgeOrTime,
    coverage: &mut Coverage,
) -> Result<BTreeMap<String, Reader>, client::Error> {
    let start_time = Some(to_wire_time(since.start(period::now())));
    let mut request = ListSecretReadersRequest { secret_id: arn.to_owned(), start_time, next_token: None };
    let mut readers = BTreeMap::new();
    let mut progress = SearchProgress::start();
    loop {
        let page = client.audit().list_secret_readers(request.clone()).await?;
        coverage.add(page.covered_days, &page.gaps);
        for row in page.readers {
            // Pages go back in time, so a caller's first row has its last read.
            let reader = readers.entry(row.principal).or_insert_with(|| Reader {
                name: row.name,
                version_id: row.version_id.unwrap_or_else(|| UNKNOWN_VERSION.to_owned()),
                last_read: format_timestamp(row.last_read_time.as_ref().and_then(from_wire_time).unwrap_or_default()),
                reads: 0,
            });
            reader.reads += row.reads;
        }
        request.next_token = page.next_token;
        if request.next_token.is_none() {
            return Ok(readers);
        }
        progress.show(readers.len(), "reader", page.reached_time.as_ref().and_then(from_wire_time));
    }
}

/// Like [`count_on_node`], for nodes of release 0.5.0, which can only return each read.
async fn count_events(
    client: &Client,
    secret: &SecretDescription,
    since: AgeOrTime,
    coverage: &mut Coverage,
) -> anyhow::Result<BTreeMap<String, Reader>> {
    let mut readers = BTreeMap::new();
    for (event_name, error) in audit_event::READ_SEARCHES {
        let search = EventArgs {
            event: Some(event_name.to_owned()),
            error: error.map(str::to_owned),
            // A search covers all regions, and a secret has the same name in each.
            resource: Some(secret.name.clone()),
            is_exact: true,
            since: Some(since),
            ..EventArgs::default()
        };
        for_each_event(client, &search, coverage, |event| count(&mut readers, &event, &secret.arn)).await?;
    }
    Ok(readers)
}

/// Returns whether an event recovered a deleted secret of the same name, whose ARN differs in its random suffix. The
/// secret `arn` may be the result of that recovery.
fn recovers_predecessor(event: &Value, arn: &str) -> bool {
    let source = event["resources"][0]["ARN"].as_str().unwrap_or_default();
    let [one, other] = [source, arn].map(|arn| arn.rsplit_once('-').map(|(stem, _)| stem));
    event["eventName"] == "RecoverSecret" && one == other && audit_event::is_read_of(event, source)
}

/// Counts an event if it is a read of the secret `arn`. Each search yields events newest first.
fn count(readers: &mut BTreeMap<String, Reader>, event: &Event, arn: &str) {
    let members = record_fields(event);
    if !audit_event::is_read_of(&members, arn) && !recovers_predecessor(&members, arn) {
        return;
    }
    let name = audit_event::caller_name(&members);
    let details = &members["additionalEventData"];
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
