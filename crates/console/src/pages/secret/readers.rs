//! Summarizes who read a secret most recently, from the audit trail.

use std::time::Duration;

use api::audit::{LookupAttributeInput, SearchEventsInput};
use service::Action;
use types::ApiError;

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
        let unavailable = |reason: &str| Ok(Self { list: Vec::new(), obstacle: Some(reason.to_owned()) });
        let Some(last_read) = secret["LastAccessedDate"].timestamp() else { return Ok(Self::default()) };
        if !visit.can(Action::LookupEvents) {
            return unavailable("Listing the readers requires cloudtrail:LookupEvents.");
        }
        let filters = [("EventName", "GetSecretValue"), ("ResourceName", secret["ARN"].text())];
        let filters =
            filters.map(|(key, value)| input!(LookupAttributeInput { attribute_key: key, attribute_value: value }));
        let search = visit.call(input!(SearchEventsInput {
            lookup_attributes: Vec::from(filters),
            start_time: types::Timestamp::from_millis(last_read.as_millis().saturating_sub(WINDOW_MILLIS)),
            max_results: MAX_EVENTS,
        }));
        let Ok(found) = tokio::time::timeout(TIMEOUT, search).await else {
            return unavailable("The audit trail did not respond in time.");
        };
        let found = inline_error(found)?;
        match (found.error(), distinct_readers(found["Events"].list())) {
            (Some(error), _) => unavailable(error),
            (None, list) if list.is_empty() => unavailable("A short search of the audit trail found no reads."),
            (None, list) => Ok(Self { list, obstacle: None }),
        }
    }
}

/// Returns the latest successful read of each caller. `events` are sorted newest first.
fn distinct_readers(events: &[Doc]) -> Vec<Reader> {
    let mut readers: Vec<Reader> = Vec::new();
    for event in events {
        let Ok(record) = serde_json::from_str::<serde_json::Value>(event["CloudTrailEvent"].text()) else { continue };
        let name = service::caller_name(&record);
        // After an unknown outcome, the caller may have received the value.
        let has_failed = record["errorCode"].as_str().is_some_and(|code| code != "OutcomeUnknown");
        if has_failed || readers.iter().any(|reader| reader.name == name) {
            continue;
        }
        let text = |field: &serde_json::Value| field.as_str().unwrap_or_default().to_owned();
        let (address, version) = (text(&record["sourceIPAddress"]), text(&record["additionalEventData"]["versionId"]));
        readers.push(Reader { name, address, time: event["EventTime"].clone(), version });
        if readers.len() == MAX_READERS {
            break;
        }
    }
    readers
}
