//! The JSON output of `conclave secret`.

use std::time::UNIX_EPOCH;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use client::{Secret, SecretDescription, VersionDescription};
use expiry::Expiry;
use serde_json::{Map, Value, json};
use types::Timestamp;

use super::{expires, replication, rotation};
use crate::output::format::date;
use crate::period;

/// Formats a secret and its value as a GetSecretValue response.
pub(super) fn secret_json(secret: &Secret) -> Value {
    let (member, text) = match secret.value.expose_str() {
        Some(text) => ("SecretString", text.to_owned()),
        None => ("SecretBinary", BASE64.encode(secret.value.expose_bytes())),
    };
    json!({
        "ARN": secret.arn,
        "Name": secret.name,
        "VersionId": secret.version_id,
        member: text,
        "VersionStages": secret.version_stages,
        "CreatedDate": date(secret.created_date),
    })
}

/// Converts a secret's metadata to JSON, omitting unset fields.
pub(super) fn description_json(secret: &SecretDescription) -> Value {
    let mut json = Map::new();
    let mut member = |name: &str, value: Option<Value>| {
        if let Some(value) = value {
            json.insert(name.to_owned(), value);
        }
    };
    member("ARN", Some(json!(secret.arn)));
    member("Name", Some(json!(secret.name)));
    member("Description", secret.description.as_ref().map(|text| json!(text)));
    member("KmsKeyId", secret.kms_key_id.as_ref().map(|text| json!(text)));
    let tags = secret
        .tags
        .as_ref()
        .map(|tags| tags.iter().map(|(key, value)| json!({ "Key": key, "Value": value })).collect::<Value>());
    member("Tags", tags);
    match expires::of_secret(secret) {
        Some(Expiry::On(date)) => member("ExpiryDate", Some(json!(date.to_rfc3339()))),
        Some(Expiry::Unreadable) => member("ExpiryUnreadable", Some(json!(true))),
        None => {}
    }
    // A watch withholds the dates from a caller that may not describe the secret.
    if secret.created_date != UNIX_EPOCH {
        member("CreatedDate", Some(json!(date(secret.created_date))));
        member("LastChangedDate", Some(json!(date(secret.last_changed_date))));
    }
    // A secret without a value has a status, so a node that reports neither is too old to know them.
    if secret.value_date.is_some() || !secret.statuses.is_empty() {
        member("Status", Some(json!(secret.statuses)));
    }
    member("ValueDate", secret.value_date.map(|at| json!(date(at))));
    member("ValueAgeDays", secret.value_date.map(|at| json!(age_in_days(period::timestamp(at), period::now()))));
    member("Dependents", secret.dependents.first().map(|_| json!(secret.dependents)));
    member("LastAccessedDate", secret.last_accessed_date.map(|at| json!(date(at))));
    member("DeletedDate", secret.deleted_date.map(|at| json!(date(at))));
    member("PrimaryRegion", secret.primary_region.as_ref().map(|region| json!(region)));
    let regions = &secret.replication_status;
    member("ReplicationStatus", (!regions.is_empty()).then(|| replication::statuses_json(regions)));
    let rotation = secret.rotation.as_ref();
    member("RotationEnabled", rotation.map(|rotation| json!(rotation.enabled)));
    member("RotationLambdaARN", rotation.and_then(|rotation| rotation.lambda_arn.as_ref()).map(|arn| json!(arn)));
    member("RotationRules", rotation.and_then(rotation::rules_json));
    member("LastRotatedDate", rotation.and_then(|rotation| rotation.last_rotated_date).map(|at| json!(date(at))));
    member("NextRotationDate", rotation.and_then(|rotation| rotation.next_rotation_date).map(|at| json!(date(at))));
    let versions = &secret.version_ids_to_stages;
    member("VersionIdsToStages", (!versions.is_empty()).then(|| json!(versions)));
    Value::Object(json)
}

/// Returns the number of whole days since a value was stored.
pub(super) fn age_in_days(stored: Timestamp, now: Timestamp) -> u64 {
    now.since(stored).as_secs() / 86_400
}

pub(super) fn version_json(version: &VersionDescription) -> Value {
    let mut json = json!({
        "VersionId": version.version_id,
        "CreatedDate": date(version.created_date),
        "KmsKeyIds": version.kms_key_ids,
    });
    if !version.version_stages.is_empty() {
        json["VersionStages"] = json!(version.version_stages);
    }
    if let Some(accessed) = version.last_accessed_date {
        json["LastAccessedDate"] = json!(date(accessed));
    }
    json
}
