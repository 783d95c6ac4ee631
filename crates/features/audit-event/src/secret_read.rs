//! Defines which audit records are reads of a secret, for alarms, `conclave secret access` and the console.
//!
//! A read is an event after which someone has, or may have, a value of the secret from any of its regions.

use serde_json::Value;

use crate::outcome::{OUTCOME_UNKNOWN, Outcome};

/// The events that can be reads. Watches, the console, the cluster's own consumers and each secret of a batch are all
/// recorded as `GetSecretValue`. A batch's own record lists secrets only if the batch failed or was interrupted.
pub const READ_EVENTS: [&str; 3] = ["GetSecretValue", "BatchGetSecretValue", "RecoverSecret"];
/// The event name and error code of each search that is needed to find all reads of a secret. Without the error code,
/// the search for batches would read most blocks of the first search again.
pub const READ_SEARCHES: [(&str, Option<&str>); READ_EVENTS.len()] =
    [("GetSecretValue", None), ("BatchGetSecretValue", Some(OUTCOME_UNKNOWN)), ("RecoverSecret", None)];

/// Returns whether an event in CloudTrail's format is a read of the secret, its primary or any of its replicas.
pub fn is_read_of(event: &Value, secret_arn: &str) -> bool {
    let mut arns = event["resources"].as_array().into_iter().flatten().filter_map(|resource| resource["ARN"].as_str());
    is_read(event["eventName"].as_str().unwrap_or_default(), event["errorCode"].as_str())
        && arns.any(|arn| is_same_secret(arn, secret_arn))
}

pub fn is_read(event_name: &str, error_code: Option<&str>) -> bool {
    READ_EVENTS.contains(&event_name) && Outcome::of(error_code, event_name != "RecoverSecret").may_have_succeeded()
}

/// A replica's ARN differs from its primary's only in the region. Unlike a lookup in the state, this comparison still
/// holds after the replica is removed or promoted, so neither hides a read.
pub fn is_same_secret(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|arn| Some(arn.strip_prefix("arn:aws:secretsmanager:")?.split_once(':')?.1));
    one.is_some() && one == other
}
