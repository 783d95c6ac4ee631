//! Replication.

use api::answers;
use types::{Region, SecretArn, Timestamp};

/// The answer of an operation on a secret's regions.
#[derive(Clone, Debug)]
pub struct ReplicationOutput {
    /// The primary's ARN.
    pub arn: SecretArn,
    /// Every region that the secret is replicated to now.
    pub replication_status: Vec<ReplicationStatusDescription>,
}

/// State of the replication to one region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicationStatusDescription {
    /// The region.
    pub region: Region,
    /// The key, by the name that AWS shows.
    pub kms_key_id: String,
    /// `InSync` or `Failed`.
    pub status: &'static str,
    /// Explanation of the status.
    pub status_message: String,
    /// The UTC day of the last GetSecretValue there.
    pub last_accessed_date: Option<Timestamp>,
}

/// StopReplicationToReplica's answer.
#[derive(Clone, Debug)]
pub struct StopReplicationToReplicaOutput {
    /// Of what was the replica.
    pub arn: SecretArn,
}

answers! {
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
