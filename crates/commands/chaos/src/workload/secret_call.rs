//! The secret operations that the workload sends over both APIs.

use std::fmt;
use std::time::Duration;

use client::Client;
use client::raw::Reply;
use proto::secrets::v1 as pb;
use serde_json::{Value, json};

use super::aws::AwsClient;
use super::target::{Failure, call};

const CURRENT: &str = "AWSCURRENT";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    Grpc,
    Aws,
}

/// A version that the workload writes. Its number is unique within a run, and determines both its ID and its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Version(pub(crate) u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SecretCall {
    Create(Version),
    Put(Version),
    /// Adds a version if `expected` is current. Only gRPC supports this.
    PutIf {
        expected: Version,
        new: Version,
    },
    /// Makes an existing version current if `from` is current.
    Promote {
        from: Version,
        to: Version,
    },
    Delete,
    /// Reads the given version, or the current one.
    Get(Option<Version>),
    /// Sets the description: a write that does not count toward the version quota.
    Touch,
}

/// What a successful call returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Returned {
    Nothing,
    Value(Version),
    /// A value that the workload did not write to this version. It is not retained, since it may be a real secret.
    ForeignValue,
}

impl Version {
    pub(crate) fn id(self) -> String {
        format!("{:032}", self.0)
    }

    pub(super) fn from_id(id: &str) -> Option<Self> {
        id.parse().ok().map(Self)
    }

    pub(super) fn value(self, secret: &str) -> String {
        format!("test value {} of {secret}", self.0)
    }
}

impl SecretCall {
    /// Returns the version that the call adds.
    pub(super) fn new_version(self) -> Option<Version> {
        match self {
            Self::Create(new) | Self::Put(new) | Self::PutIf { new, .. } => Some(new),
            Self::Promote { .. } | Self::Delete | Self::Get(_) | Self::Touch => None,
        }
    }

    pub(super) async fn over_grpc(
        self,
        client: &Client,
        secret: &str,
        timeout: Duration,
    ) -> Result<Reply<Returned>, Failure> {
        let secret_id = secret.to_owned();
        let request_id = match self {
            Self::Create(new) => call(client, create_request(secret, new, None), timeout).await?.request_id,
            Self::Put(new) => call(client, put_request(secret, new, None), timeout).await?.request_id,
            Self::PutIf { expected, new } => {
                call(client, put_request(secret, new, Some(expected)), timeout).await?.request_id
            }
            Self::Promote { from, to } => {
                let request = pb::UpdateSecretVersionStageRequest {
                    secret_id,
                    version_stage: CURRENT.to_owned(),
                    remove_from_version_id: Some(from.id()),
                    move_to_version_id: Some(to.id()),
                    refuse_if_rotating: false,
                };
                call(client, request, timeout).await?.request_id
            }
            Self::Delete => call(client, delete_request(secret), timeout).await?.request_id,
            Self::Touch => call(client, touch_request(secret), timeout).await?.request_id,
            Self::Get(version) => {
                let Reply { message, request_id } = call(client, get_request(secret, version), timeout).await?;
                let message = returned(secret, Some(&message.version_id), message.secret_string.as_deref());
                return Ok(Reply { message, request_id });
            }
        };
        Ok(Reply { message: Returned::Nothing, request_id })
    }

    pub(super) async fn over_aws(
        self,
        aws: &AwsClient,
        (address, signer): (&str, &Client),
        secret: &str,
        timeout: Duration,
    ) -> Result<Reply<Returned>, Failure> {
        let request = self.aws_request(secret).ok_or_else(|| Failure::NotSent("not in the AWS API".to_owned()))?;
        let Reply { message, request_id } = aws.call(address, signer, request, timeout).await?;
        let message = match self {
            Self::Get(_) => returned(secret, message["VersionId"].as_str(), message["SecretString"].as_str()),
            _ => Returned::Nothing,
        };
        Ok(Reply { message, request_id })
    }

    fn aws_request(self, secret: &str) -> Option<(&'static str, Value)> {
        Some(match self {
            Self::Create(new) => (
                "CreateSecret",
                json!({"Name": secret, "ClientRequestToken": new.id(), "SecretString": new.value(secret)}),
            ),
            Self::Put(new) => (
                "PutSecretValue",
                json!({"SecretId": secret, "ClientRequestToken": new.id(), "SecretString": new.value(secret)}),
            ),
            Self::PutIf { .. } => return None,
            Self::Promote { from, to } => (
                "UpdateSecretVersionStage",
                json!({
                    "SecretId": secret,
                    "VersionStage": CURRENT,
                    "RemoveFromVersionId": from.id(),
                    "MoveToVersionId": to.id(),
                }),
            ),
            Self::Delete => ("DeleteSecret", json!({"SecretId": secret, "ForceDeleteWithoutRecovery": true})),
            Self::Get(None) => ("GetSecretValue", json!({"SecretId": secret})),
            Self::Get(Some(version)) => ("GetSecretValue", json!({"SecretId": secret, "VersionId": version.id()})),
            Self::Touch => ("UpdateSecret", json!({"SecretId": secret, "Description": DESCRIPTION})),
        })
    }
}

/// Explains a test resource to an operator who comes across it.
pub(super) const DESCRIPTION: &str = "Test data of conclave chaos";

pub(super) fn create_request(secret: &str, version: Version, kms_key_id: Option<String>) -> pb::CreateSecretRequest {
    pb::CreateSecretRequest {
        name: secret.to_owned(),
        client_request_token: version.id(),
        description: None,
        kms_key_id,
        secret_string: Some(version.value(secret)),
        secret_binary: None,
        tags: Vec::new(),
        add_replica_regions: Vec::new(),
        force_overwrite_replica_secret: false,
        refuse_failed_replica: false,
    }
}

pub(super) fn get_request(secret: &str, version: Option<Version>) -> pb::GetSecretValueRequest {
    pb::GetSecretValueRequest {
        secret_id: secret.to_owned(),
        version_id: version.map(Version::id),
        version_stage: None,
    }
}

pub(super) fn delete_request(secret: &str) -> pb::DeleteSecretRequest {
    pb::DeleteSecretRequest {
        secret_id: secret.to_owned(),
        recovery_window_in_days: None,
        force_delete_without_recovery: Some(true),
        expected_current_version_id: None,
    }
}

fn put_request(secret: &str, version: Version, expected: Option<Version>) -> pb::PutSecretValueRequest {
    pb::PutSecretValueRequest {
        secret_id: secret.to_owned(),
        client_request_token: version.id(),
        secret_string: Some(version.value(secret)),
        secret_binary: None,
        version_stages: None,
        rotation_token: None,
        expected_current_version_id: expected.map(Version::id),
        refuse_if_rotating: false,
    }
}

fn touch_request(secret: &str) -> pb::UpdateSecretRequest {
    pb::UpdateSecretRequest {
        secret_id: secret.to_owned(),
        client_request_token: String::new(),
        description: Some(DESCRIPTION.to_owned()),
        kms_key_id: None,
        secret_string: None,
        secret_binary: None,
        expected_current_version_id: None,
        refuse_if_rotating: false,
    }
}

fn returned(secret: &str, version_id: Option<&str>, value: Option<&str>) -> Returned {
    match version_id.and_then(Version::from_id) {
        Some(version) if value == Some(&version.value(secret)) => Returned::Value(version),
        _ => Returned::ForeignValue,
    }
}

impl fmt::Display for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Grpc => "gRPC",
            Self::Aws => "AWS API",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_must_belong_to_its_secret_and_version() {
        let version = Version(7);
        let id = Version(7).id();
        assert_eq!(returned("a", Some(&id), Some(&version.value("a"))), Returned::Value(version));
        assert_eq!(returned("a", Some(&id), Some(&version.value("b"))), Returned::ForeignValue);
        assert_eq!(returned("a", Some(&id), Some(&Version(8).value("a"))), Returned::ForeignValue);
        assert_eq!(returned("a", Some(&id), None), Returned::ForeignValue);
    }
}
