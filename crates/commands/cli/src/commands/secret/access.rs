//! `conclave secret access`: reports who reads a secret.

use std::collections::BTreeMap;

use client::Client;
use client::audit::ListSecretReadersRequest;
use proto::{from_wire_time, to_wire_time};
use serde_json::json;

use crate::commands::audit::{Coverage, SearchProgress, ensure_complete};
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
    let readers = readers(client, &described.arn, since, &mut coverage).await?;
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
    let printed = output.print_table(
        &json!({
            "arn": described.arn,
            "complete": complete,
            "gaps": coverage.gaps_json(),
            "readers": json.collect::<Vec<_>>(),
        }),
        || Table::new(["WHO", "LAST READ", "READS", "HAS", "VERSION"]).with(readers.iter().map(cells)),
        |out| readers.iter().try_for_each(|reader| stdio::write_fields(out, &cells(reader))),
    );
    ensure_complete(complete).and(printed)
}

/// Returns the readers by principal.
pub(super) async fn readers(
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
