//! Summarizes who read a secret most recently, from the audit trail.

use std::cmp::Reverse;
use std::time::Duration;

use api::audit::{LookupAttributeInput, SearchEventsInput};
use service::Action;
use types::{ApiError, Timestamp};

use crate::request::{Visit, inline_error, input};
use crate::response_tree::Doc;
use crate::time::MILLIS_PER_DAY;

const MAX_EVENTS: i64 = 100;
const MAX_READERS: usize = 5;
/// The search ends this long before the day of the last read, so that it never scans the whole trail.
const WINDOW_MILLIS: u64 = 7 * MILLIS_PER_DAY;
/// A slow search must not keep the user from the value.
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Readers {
    /// The most recent reader comes first.
    pub(super) list: Vec<Reader>,
    /// Why the list is unavailable.
    pub(super) obstacle: Option<String>,
    /// True if the node lacks audit records of the searched period.
    pub(super) is_incomplete: bool,
}

pub(super) struct Reader {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) time: Doc,
    /// The version that was read, or empty if the event does not name it.
    pub(super) version: String,
}

impl Readers {
    pub(super) async fn load(visit: &Visit<'_>, secret: &Doc) -> Result<Self, ApiError> {
        let unavailable = |reason: &str| Ok(Self { obstacle: Some(reason.to_owned()), ..Self::default() });
        let last_read = secret["LastReadDate"].timestamp();
        if !visit.can(Action::LookupEvents) {
            let denied = |_| unavailable("Listing the readers requires cloudtrail:LookupEvents.");
            return last_read.map_or_else(|| Ok(Self::default()), denied);
        }
        let Some(last_read) = last_read else {
            // The date of a read can be lost together with its record.
            let search =
                input!(SearchEventsInput { start_time: secret["CreatedDate"].timestamp(), max_results: 1_i64 });
            let found = tokio::time::timeout(TIMEOUT, visit.call(search)).await;
            let is_complete = matches!(found, Ok(Ok(page)) if !page["Incomplete"].is_present());
            return Ok(Self { is_incomplete: !is_complete, ..Self::default() });
        };
        let from = Timestamp::from_millis(last_read.as_millis().saturating_sub(WINDOW_MILLIS));
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        let mut events = Vec::new();
        let mut is_incomplete = false;
        // A search covers all regions, and a secret has the same name in each.
        for (event_name, error) in service::READ_SEARCHES {
            let filters = [("EventName", event_name), ("ResourceName", secret["Name"].text())];
            let filters =
                filters.map(|(key, value)| input!(LookupAttributeInput { attribute_key: key, attribute_value: value }));
            let search = visit.call(input!(SearchEventsInput {
                lookup_attributes: Vec::from(filters),
                error_code: error.map(str::to_owned),
                start_time: from,
                max_results: MAX_EVENTS,
            }));
            let Ok(found) = tokio::time::timeout_at(deadline, search).await else {
                return unavailable("The audit trail did not respond in time.");
            };
            let found = inline_error(found)?;
            if let Some(error) = found.error() {
                return unavailable(error);
            }
            is_incomplete |= found["Incomplete"].is_present();
            events.extend_from_slice(found["Events"].list());
        }
        events.sort_by_key(|event| Reverse(event["EventTime"].timestamp()));
        match distinct_readers(&events, secret["ARN"].text()) {
            list if list.is_empty() && !is_incomplete => {
                unavailable("A short search of the audit trail found no reads.")
            }
            list => Ok(Self { list, obstacle: None, is_incomplete }),
        }
    }
}

/// Returns each caller's latest read of the secret `arn`. `events` are sorted newest first.
fn distinct_readers(events: &[Doc], arn: &str) -> Vec<Reader> {
    let mut readers: Vec<Reader> = Vec::new();
    for event in events {
        let Ok(record) = serde_json::from_str::<serde_json::Value>(event["CloudTrailEvent"].text()) else { continue };
        let name = service::caller_name(&record);
        if !service::is_read_of(&record, arn) || readers.iter().any(|reader| reader.name == name) {
            continue;
        }
        let text = |field: &serde_json::Value| field.as_str().unwrap_or_default().to_owned();
        let address = text(&record["sourceIPAddress"]);
        let version = text(&record["additionalEventData"]["versionId"]);
        readers.push(Reader { name, address, time: event["EventTime"].clone(), version });
        if readers.len() == MAX_READERS {
            break;
        }
    }
    readers
}
