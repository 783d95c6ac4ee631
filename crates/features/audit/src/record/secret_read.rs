//! Defines which audit records are reads of a secret, for alarms, `conclave secret access` and the console.
//!
//! A read is an event after which someone has, or may have, a value of the secret from any of its regions.

use serde_json::Value;

use super::Record;

/// The events that can be reads. Watches, the console, the cluster's own consumers and each secret of a batch are all
/// recorded as `GetSecretValue`. A batch's own record lists secrets only if the batch failed or was interrupted.
pub(crate) const READ_EVENTS: [&str; 3] = ["GetSecretValue", "BatchGetSecretValue", "RecoverSecret"];
/// The event name and error code of each search that is needed to find all reads of a secret. Without the error code,
/// the search for batches would read most blocks of the first search again.
pub const READ_SEARCHES: [(&str, Option<&str>); READ_EVENTS.len()] =
    [("GetSecretValue", None), ("BatchGetSecretValue", Some(OUTCOME_UNKNOWN)), ("RecoverSecret", None)];
/// The error code of a request that a crash interrupted. Its caller may have received the response.
pub const OUTCOME_UNKNOWN: &str = "OutcomeUnknown";

impl Record {
    /// Returns whether this is an attempt to read secrets, whatever its outcome.
    pub fn is_read_attempt(&self) -> bool {
        READ_EVENTS.contains(&self.name())
    }

    /// Returns whether this is a read of the secret, its primary or any of its replicas.
    pub fn is_read_of(&self, secret_arn: &str) -> bool {
        is_read(self.name(), self.failure.as_ref().map(|failure| failure.code.as_str()))
            && self.resources.iter().any(|resource| is_same_secret(&resource.arn, secret_arn))
    }
}

/// Like [`Record::is_read_of`], for a record in CloudTrail's format.
pub fn is_read_of(event: &Value, secret_arn: &str) -> bool {
    let mut arns = event["resources"].as_array().into_iter().flatten().filter_map(|resource| resource["ARN"].as_str());
    is_read(event["eventName"].as_str().unwrap_or_default(), event["errorCode"].as_str())
        && arns.any(|arn| is_same_secret(arn, secret_arn))
}

fn is_read(event_name: &str, error_code: Option<&str>) -> bool {
    READ_EVENTS.contains(&event_name) && error_code.is_none_or(|code| code == OUTCOME_UNKNOWN)
}

/// A replica's ARN differs from its primary's only in the region. Unlike a lookup in the state, this comparison still
/// holds after the replica is removed or promoted, so neither hides a read.
fn is_same_secret(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|arn| Some(arn.strip_prefix("arn:aws:secretsmanager:")?.split_once(':')?.1));
    one.is_some() && one == other
}

#[cfg(test)]
mod tests {
    use types::Timestamp;

    use super::*;
    use crate::{Failure, Kind, LocatedRecord, RecordPosition, Resource, cloudtrail};

    const ARN: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:db-AbCdEf";

    #[test]
    fn records_and_events_agree_on_reads() {
        const GET: &str = "secretsmanager:GetSecretValue";
        for (action, code, arn, expected) in [
            (GET, None, ARN, true),
            (GET, None, &ARN.replace("us-east-1", "eu-west-1"), true),
            (GET, Some("OutcomeUnknown"), ARN, true),
            ("secretsmanager:BatchGetSecretValue", Some("OutcomeUnknown"), ARN, true),
            ("conclave:RecoverSecret", None, ARN, true),
            (GET, Some("AccessDenied"), ARN, false),
            (GET, None, &ARN.replace("AbCdEf", "GhIjKl"), false),
            (GET, None, &ARN.replace("1234", "4321"), false),
            ("secretsmanager:ListSecretFields", None, ARN, false),
        ] {
            let time = Timestamp::ZERO;
            let mut record = Record::new(time, Kind::Call, action.to_owned());
            record.failure = code.map(|code| Failure { code: code.to_owned(), message: String::new(), reason: None });
            record.resources = vec![Resource::from_arn(arn.to_owned())];
            let position = RecordPosition { time, node: 1, sequence: 1 };
            let located = LocatedRecord { position, event_id: String::new(), record };
            let event = serde_json::from_str(&cloudtrail(&located)).unwrap();
            assert_eq!([located.record.is_read_of(ARN), is_read_of(&event, ARN)], [expected; 2], "{event}");
        }
    }
}
