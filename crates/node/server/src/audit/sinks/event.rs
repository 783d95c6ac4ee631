//! An audit record in the format that sinks send.

use audit::{LocatedRecord, cloudtrail};
use serde_json::{Map, Value};
use types::Timestamp;

/// Fields whose size a caller controls. They are the first to be omitted from an oversized record.
const DETAILS: [&str; 6] =
    ["requestParameters", "responseElements", "serviceEventDetails", "resources", "errorMessage", "userAgent"];
/// Fields that are never omitted. They are enough to find the full record in the trail.
const ESSENTIAL: [&str; 3] = ["eventID", "eventTime", OMITTED];
/// The field that lists the omitted fields.
const OMITTED: &str = "omittedFields";

#[derive(Clone, Debug)]
pub(super) struct Event {
    /// Position in this node's trail.
    pub(super) sequence: u64,
    pub(super) id: String,
    pub(super) time: Timestamp,
    /// A JSON object on one line.
    pub(super) json: String,
}

impl Event {
    pub(super) fn of(located: &LocatedRecord) -> Self {
        let position = &located.position;
        let id = located.event_id.clone();
        Self { sequence: position.sequence, id, time: position.time, json: cloudtrail(located) }
    }

    /// Returns a copy that fits in `max_bytes`, made by dropping the largest fields. Returns `None` if the record
    /// already fits.
    pub(super) fn shortened(&self, max_bytes: usize) -> Option<Self> {
        if self.json.len() <= max_bytes {
            return None;
        }
        let mut fields: Map<String, Value> = serde_json::from_str(&self.json).ok()?;
        let mut json = self.json.clone();
        let mut omitted = Vec::new();
        while json.len() > max_bytes {
            let optional =
                fields.iter().filter(|(name, value)| !ESSENTIAL.contains(&name.as_str()) && !value.is_null());
            let largest =
                optional.max_by_key(|(name, value)| (DETAILS.contains(&name.as_str()), value.to_string().len()));
            let Some(name) = largest.map(|(name, _)| name.clone()) else { break };
            fields.remove(&name);
            omitted.push(name);
            fields.insert(OMITTED.to_owned(), omitted.clone().into());
            json = Value::Object(fields.clone()).to_string();
        }
        Some(Self { json, id: self.id.clone(), ..*self })
    }
}

/// Encodes events as newline-delimited JSON.
pub(super) fn lines(events: &[Event]) -> String {
    events.iter().flat_map(|event| [event.json.as_str(), "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn shortening_drops_details_before_caller_identity() {
        let record = json!({
            "eventID": "e",
            "userIdentity": {"arn": "u".repeat(3_000)},
            "requestParameters": {"policyDocument": "p".repeat(2_000)},
            "resources": ["r"],
        });
        let event = Event { sequence: 1, id: "e".to_owned(), time: Timestamp::ZERO, json: record.to_string() };
        let within = |bytes| serde_json::from_str::<Value>(&event.shortened(bytes).unwrap().json).unwrap();
        assert!(event.shortened(event.json.len()).is_none());
        assert_eq!(within(4_000)[OMITTED], json!(["requestParameters"]));
        assert_eq!(within(4_000)["userIdentity"], record["userIdentity"]);
        assert_eq!(within(2_000), json!({"eventID": "e", OMITTED: ["requestParameters", "resources", "userIdentity"]}));
    }
}
