//! JSON response bodies.

use std::io;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client::{ReplicationStatus, RotationRules, Secret, SecretDescription};
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use types::{ApiError, ErrorCode};
use zeroize::Zeroizing;

use crate::cache::Item;

/// The protocol of a request. They differ in details of their responses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    /// The Secrets Manager API.
    Sdk,
    /// The interface of AWS's Secrets Manager Agent.
    Query,
}

/// Serializes into one allocation of the exact size, which is zeroized after sending. A growing buffer would leave
/// copies of a secret behind.
pub(super) fn to_bytes(value: &impl Serialize) -> Result<Bytes, ApiError> {
    let mut counter = Counter(0);
    serde_json::to_writer(&mut counter, value).map_err(|_| ErrorCode::InternalService)?;
    let mut bytes = Zeroizing::new(Vec::with_capacity(counter.0));
    serde_json::to_writer(&mut *bytes, value).map_err(|_| ErrorCode::InternalService)?;
    Ok(Bytes::from_owner(bytes))
}

pub(super) fn error(error: &ApiError, protocol: Protocol) -> Bytes {
    let key = if protocol == Protocol::Sdk && error.code.is_modelled() { "Message" } else { "message" };
    json!({ "__type": error.code.aws_name(), key: error.message }).to_string().into()
}

pub(super) struct ItemJson<'a>(pub(super) &'a Item, pub(super) Protocol);

impl Serialize for ItemJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Item::Value(secret) => serialize_secret(secret, self.1, serializer),
            Item::Description(secret) => description(secret).serialize(serializer),
        }
    }
}

fn serialize_secret<S: Serializer>(secret: &Secret, protocol: Protocol, serializer: S) -> Result<S::Ok, S::Error> {
    let mut map = serializer.serialize_map(None)?;
    map.serialize_entry("ARN", &secret.arn)?;
    map.serialize_entry("Name", &secret.name)?;
    map.serialize_entry("VersionId", &secret.version_id)?;
    match secret.value.expose_str() {
        Some(text) => map.serialize_entry("SecretString", text)?,
        None => {
            let encoded = Base64Display::new(secret.value.expose_bytes(), &STANDARD);
            map.serialize_entry("SecretBinary", &format_args!("{encoded}"))?;
        }
    }
    if !secret.version_stages.is_empty() {
        map.serialize_entry("VersionStages", &secret.version_stages)?;
    }
    match protocol {
        Protocol::Sdk => map.serialize_entry("CreatedDate", &seconds(secret.created_date))?,
        Protocol::Query => map.serialize_entry("CreatedDate", &seconds(secret.created_date).to_string())?,
    }
    map.end()
}

fn description(secret: &SecretDescription) -> Value {
    let tag = |(key, value): &(String, String)| json!({ "Key": key, "Value": value });
    let replicas: Vec<Value> = secret.replication_status.iter().map(replica).collect();
    let rotation = secret.rotation.as_ref();
    without_nulls(json!({
        "ARN": secret.arn,
        "Name": secret.name,
        "Description": secret.description,
        "KmsKeyId": secret.kms_key_id,
        "Tags": secret.tags.as_ref().map(|tags| tags.iter().map(tag).collect::<Value>()),
        "CreatedDate": seconds(secret.created_date),
        "LastChangedDate": seconds(secret.last_changed_date),
        "LastAccessedDate": secret.last_accessed_date.map(seconds),
        "DeletedDate": secret.deleted_date.map(seconds),
        "PrimaryRegion": secret.primary_region,
        "ReplicationStatus": (!replicas.is_empty()).then_some(replicas),
        "RotationEnabled": rotation.map(|rotation| rotation.enabled),
        "RotationLambdaARN": rotation.and_then(|rotation| rotation.lambda_arn.as_ref()),
        "RotationRules": rotation.and_then(|rotation| rotation.rules.as_ref()).map(rules),
        "LastRotatedDate": rotation.and_then(|rotation| rotation.last_rotated_date).map(seconds),
        "NextRotationDate": rotation.and_then(|rotation| rotation.next_rotation_date).map(seconds),
        "VersionIdsToStages": Some(&secret.version_ids_to_stages).filter(|stages| !stages.is_empty()),
    }))
}

fn replica(status: &ReplicationStatus) -> Value {
    without_nulls(json!({
        "Region": status.region,
        "KmsKeyId": status.kms_key_id,
        "Status": status.status,
        "StatusMessage": status.status_message,
        "LastAccessedDate": status.last_accessed_date.map(seconds),
    }))
}

fn rules(rules: &RotationRules) -> Value {
    without_nulls(json!({
        "AutomaticallyAfterDays": rules.automatically_after_days,
        "Duration": rules.duration,
        "ScheduleExpression": rules.schedule_expression,
    }))
}

fn without_nulls(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    object
}

/// Returns the seconds since the Unix epoch, with at most three decimals.
fn seconds(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as f64 / 1_000.0
}

struct Counter(usize);

impl io::Write for Counter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
