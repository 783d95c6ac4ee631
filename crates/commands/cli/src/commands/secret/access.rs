//! `conclave secret access`: reports who reads a secret.

use std::collections::BTreeMap;

use client::audit::ListSecretReadersRequest;
use client::consumers::{Consumer, ConsumerGap};
use client::{Client, ErrorCode};
use proto::{from_wire_time, to_wire_time};
use serde_json::{Value, json};

use super::consumers::{self, CURRENT, OLD, UNKNOWN};
use crate::commands::audit::{Coverage, SearchProgress, ensure_complete};
use crate::output::format::format_timestamp;
use crate::output::{Output, Table, stdio};
use crate::period::{self, AgeOrTime};

/// Shown when an audit record does not identify the version that was read.
const UNKNOWN_VERSION: &str = "-";
/// The state of a reader that is no consumer: a rotator, a worker, or a watcher that has exited.
const HOLDS_NOTHING: &str = "none";

/// Summary of one caller's reads.
pub(super) struct Reader {
    name: String,
    /// Version returned by the most recent read.
    version_id: String,
    /// `None` for a watcher whose last read precedes the period.
    last_read: Option<String>,
    reads: u64,
}

/// A caller, and the state of its least current instance.
struct Row {
    principal: String,
    reader: Reader,
    state: &'static str,
}

impl Row {
    fn json(&self) -> Value {
        json!({
            "principal": self.principal,
            "name": self.reader.name,
            "last_read": self.reader.last_read,
            "reads": self.reader.reads,
            "version_id": self.reader.version_id,
            "state": self.state,
            "is_current": self.state == CURRENT,
        })
    }

    fn cells(&self) -> [String; 5] {
        let Reader { name, version_id, last_read, reads } = &self.reader;
        let last_read = last_read.as_deref().unwrap_or("-");
        [name, last_read, &reads.to_string(), self.state, version_id].map(str::to_owned)
    }
}

/// Lists the callers that have read or are watching a secret. Those with an instance that may lack the current version
/// are flagged, because invalidating the old password would lock it out.
pub(crate) async fn access(client: &Client, secret_id: &str, since: AgeOrTime, output: Output) -> anyhow::Result<()> {
    period::announce_until_now(Some(since))?;
    let described = client.describe_secret(secret_id).await?;
    let mut coverage = Coverage::default();
    let readers = readers(client, &described.arn, since, &mut coverage).await?;
    let is_trail_complete = coverage.report(Some(since.age(period::now())));
    let is_held = |labels: &[String]| labels.iter().any(|label| label == "AWSCURRENT");
    let current = described.version_ids_to_stages.iter().find(|(_, labels)| is_held(labels)).map(|(id, _)| id.as_str());
    let (consumers, mut gaps) = consumers_and_gaps(client, &described.arn, since).await?;
    let rows = merge(readers, &consumers, gaps.is_empty(), current);
    // The search for readers has reported these in more detail.
    gaps.retain(|gap| is_trail_complete || gap.cause != "trail");

    let mut gaps_json = coverage.gaps_json().as_array().cloned().unwrap_or_default();
    gaps_json.extend(gaps.iter().map(|gap| json!({ "node": null, "from": null, "until": null, "cause": gap.cause })));
    let printed = output.print_table(
        &json!({
            "arn": described.arn,
            "complete": is_trail_complete && gaps.is_empty(),
            "gaps": gaps_json,
            "readers": rows.iter().map(Row::json).collect::<Value>(),
        }),
        || Table::new(["WHO", "LAST READ", "READS", "HAS", "LAST VERSION"]).with(rows.iter().map(Row::cells)),
        |out| rows.iter().try_for_each(|row| stdio::write_fields(out, &row.cells())),
    );
    ensure_complete(is_trail_complete).and(consumers::ensure_no_gaps(&gaps)).and(printed)
}

async fn consumers_and_gaps(
    client: &Client,
    arn: &str,
    since: AgeOrTime,
) -> Result<(Vec<Consumer>, Vec<ConsumerGap>), client::Error> {
    match client.list_secret_consumers(arn, Some(consumers::start_of(since))).await {
        Ok(report) => Ok((report.consumers, report.gaps)),
        Err(error) if error.code() == Some(ErrorCode::UnknownOperation) => {
            let description = "the node is older than 0.8.0, and cannot tell a reader's instances apart".to_owned();
            Ok((Vec::new(), vec![ConsumerGap { cause: "too-old".to_owned(), description }]))
        }
        Err(error) => Err(error),
    }
}

/// Returns a row for each principal, starting with the most recent reader.
fn merge(
    mut readers: BTreeMap<String, Reader>,
    consumers: &[Consumer],
    has_all_consumers: bool,
    current: Option<&str>,
) -> Vec<Row> {
    let mut instances = BTreeMap::<&str, Vec<&str>>::new();
    for consumer in consumers {
        instances.entry(&consumer.principal).or_default().push(&consumer.state);
        readers.entry(consumer.principal.clone()).or_insert_with(|| Reader {
            name: consumer.name.clone(),
            version_id: consumer.version_id.clone().unwrap_or_else(|| UNKNOWN_VERSION.to_owned()),
            last_read: None,
            reads: 0,
        });
    }
    let mut rows = Vec::new();
    for (principal, reader) in readers {
        let last_version = match reader.version_id.as_str() {
            UNKNOWN_VERSION => UNKNOWN,
            version if Some(version) == current => CURRENT,
            _ => OLD,
        };
        let state = match instances.get(principal.as_str()) {
            None if has_all_consumers && last_version != CURRENT => HOLDS_NOTHING,
            None => last_version,
            Some(states) if states.iter().all(|state| *state == CURRENT) => CURRENT,
            Some(states) if states.contains(&OLD) || last_version == OLD => OLD,
            Some(_) => UNKNOWN,
        };
        rows.push(Row { principal, reader, state });
    }
    rows.sort_by(|one, other| other.reader.last_read.cmp(&one.reader.last_read));
    rows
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
                last_read: row.last_read_time.as_ref().and_then(from_wire_time).map(format_timestamp),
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

#[cfg(test)]
mod tests {
    use super::*;

    fn states(last_read: Option<&str>, instances: &[&str]) -> Vec<&'static str> {
        let reader = |version: &str| {
            let reader = Reader { name: String::new(), version_id: version.to_owned(), last_read: None, reads: 1 };
            ("shop".to_owned(), reader)
        };
        let consumer =
            |state: &&str| Consumer { principal: "shop".to_owned(), state: (*state).to_owned(), ..Consumer::default() };
        let consumers: Vec<_> = instances.iter().map(consumer).collect();
        merge(last_read.map(reader).into_iter().collect(), &consumers, true, Some("v2"))
            .iter()
            .map(|row| row.state)
            .collect()
    }

    #[test]
    fn reader_is_current_only_if_every_instance_is() {
        assert_eq!(states(Some("v2"), &[CURRENT, CURRENT]), [CURRENT]);
        assert_eq!(states(Some("v2"), &[OLD, CURRENT]), [OLD]);
        assert_eq!(states(Some("v2"), &[UNKNOWN, CURRENT]), [UNKNOWN]);
        assert_eq!(states(Some("v1"), &[UNKNOWN]), [OLD]);
    }

    #[test]
    fn worker_is_not_called_old() {
        assert_eq!(states(Some("v1"), &[]), [HOLDS_NOTHING]);
    }

    #[test]
    fn watcher_without_a_read_is_listed() {
        assert_eq!(states(None, &[OLD]), [OLD]);
    }
}
