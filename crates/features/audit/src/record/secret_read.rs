//! Decides whether a record is a read of a secret, as [`audit_event::is_read_of`] does for an event.

use audit_event::{READ_EVENTS, is_read, is_same_secret};

use super::Record;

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

#[cfg(test)]
mod tests {
    use types::Timestamp;

    use super::*;
    use crate::{Failure, Kind, LocatedRecord, RecordPosition, Resource, cloudtrail, is_read_of};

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
