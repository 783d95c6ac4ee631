//! Response types for multi-region replication of secrets.

use api::responses;
use types::{Region, SecretArn, Timestamp};

/// The response of operations that add or remove replica regions.
#[derive(Clone, Debug)]
pub struct ReplicationOutput {
    /// The primary secret's ARN.
    pub arn: SecretArn,
    /// All of the secret's replica regions after the operation.
    pub replication_status: Vec<ReplicationStatusDescription>,
}

/// The replication status of one replica region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicationStatusDescription {
    pub region: Region,
    /// The KMS key, named as AWS displays it.
    pub kms_key_id: String,
    /// `InSync` or `Failed`.
    pub status: &'static str,
    pub status_message: String,
    /// The UTC day of the last GetSecretValue in that region.
    pub last_accessed_date: Option<Timestamp>,
}

#[derive(Clone, Debug)]
pub struct StopReplicationToReplicaOutput {
    /// The ARN of the former replica.
    pub arn: SecretArn,
}

responses! {
    ReplicationOutput: |secret| {
        "ARN": secret.arn,
        "ReplicationStatus": secret.replication_status,
    }
    ReplicationStatusDescription: |status| {
        "Region": status.region,
        "KmsKeyId": status.kms_key_id,
        "Status": status.status,
        "StatusMessage": status.status_message,
        "LastAccessedDate": status.last_accessed_date,
    }
    StopReplicationToReplicaOutput: |secret| {
        "ARN": secret.arn,
    }
}
