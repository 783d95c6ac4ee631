//! Whether a recorded request took effect. It is derived from the error code, so records of every release have one.

use serde_json::Value;

/// The error code of a request that a crash interrupted. Its caller may have received the response.
pub const OUTCOME_UNKNOWN: &str = "OutcomeUnknown";
/// The error code of a request whose caller disconnected.
pub const REQUEST_ABANDONED: &str = "RequestAbandoned";
/// Among other failures, the error code of a change that was proposed and not confirmed in time.
const INTERNAL_ERROR: &str = "InternalServiceError";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Succeeded,
    Failed,
    /// The change may have been applied, or the response may have been delivered.
    Unknown,
}

impl Outcome {
    /// A read has no effect besides its response, so it is in doubt only if a crash hides whether that was sent.
    pub fn of(error_code: Option<&str>, is_read_only: bool) -> Self {
        match error_code {
            None => Self::Succeeded,
            Some(OUTCOME_UNKNOWN) => Self::Unknown,
            Some(REQUEST_ABANDONED | INTERNAL_ERROR) if !is_read_only => Self::Unknown,
            Some(_) => Self::Failed,
        }
    }

    /// Returns the outcome of an event in CloudTrail's format.
    pub fn of_event(event: &Value) -> Self {
        // Some of the cluster's own events fail with only a message.
        let code = event["errorCode"].as_str().or_else(|| event["errorMessage"].as_str().map(|_| ""));
        Self::of(code, event["readOnly"] == true)
    }

    pub const fn may_have_succeeded(self) -> bool {
        !matches!(self, Self::Failed)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unconfirmed_changes_are_unknown() {
        for (event, expected) in [
            (json!({"readOnly": false}), Outcome::Succeeded),
            (json!({"readOnly": false, "errorCode": "AccessDenied"}), Outcome::Failed),
            (json!({"readOnly": false, "errorMessage": "setSecret: timeout"}), Outcome::Failed),
            (json!({"readOnly": false, "errorCode": "OutcomeUnknown"}), Outcome::Unknown),
            (json!({"readOnly": false, "errorCode": "InternalServiceError"}), Outcome::Unknown),
            (json!({"readOnly": false, "errorCode": "RequestAbandoned"}), Outcome::Unknown),
            (json!({"readOnly": true, "errorCode": "RequestAbandoned"}), Outcome::Failed),
            (json!({"readOnly": true, "errorCode": "OutcomeUnknown"}), Outcome::Unknown),
        ] {
            assert_eq!(Outcome::of_event(&event), expected, "{event}");
        }
    }
}
