//! Replication of secrets across regions.

use std::time::SystemTime;

use proto::secrets::v1 as pb;

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;
use crate::secrets::optional_time;

/// A request to replicate a secret to additional regions.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ReplicateSecretToRegions(pb::ReplicateSecretToRegionsRequest);

impl ReplicateSecretToRegions {
    /// Creates a request for the secret with the given name or ARN.
    pub fn new(secret_id: impl Into<String>) -> Self {
        Self(pb::ReplicateSecretToRegionsRequest { secret_id: secret_id.into(), ..Default::default() })
    }

    /// Adds a replica region.
    pub fn region(mut self, region: impl Into<String>) -> Self {
        self.0.add_replica_regions.push(pb::ReplicaRegion { region: region.into(), kms_key_id: None });
        self
    }

    /// Immediately deletes any secret of the same name in a replica region.
    pub const fn force_overwrite(mut self) -> Self {
        self.0.force_overwrite_replica_secret = true;
        self
    }

    /// Fails and changes nothing if a replica would have the status `Failed`, as when its name is taken.
    pub const fn refuse_failed_replica(mut self) -> Self {
        self.0.refuse_failed_replica = true;
        self
    }
}

/// A secret's replica regions after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicatedSecret {
    /// The ARN of the primary secret.
    pub arn: String,
    /// The status of each current replica region.
    pub replication_status: Vec<ReplicationStatus>,
    /// The log index of the write, or a later index.
    pub applied_index: u64,
}

/// The replication status in one region.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicationStatus {
    /// The replica region.
    pub region: String,
    /// The key that encrypts the replica. The default key is `alias/aws/secretsmanager`.
    pub kms_key_id: String,
    /// `InSync` or `Failed`.
    pub status: String,
    /// A message that explains the status.
    pub status_message: String,
    /// The UTC date of the last GetSecretValue call in this region.
    pub last_accessed_date: Option<SystemTime>,
}

impl Client {
    /// Replicates a secret to additional regions. The response reports success or failure for each region.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn replicate_secret_to_regions(
        &self,
        request: ReplicateSecretToRegions,
    ) -> Result<ReplicatedSecret, Error> {
        // Adding an existing replica region is a no-op, but retrying with forced overwrite could delete a secret that
        // was created in that region in the meantime.
        let repeat =
            if request.0.force_overwrite_replica_secret { RetryPolicy::Never } else { RetryPolicy::Idempotent };
        let response = self.cluster.call(repeat, request.0).await?;
        let pb::ReplicateSecretToRegionsResponse { arn, replication_status, applied_index } = response;
        Ok(ReplicatedSecret { arn, replication_status: statuses(replication_status), applied_index })
    }

    /// Immediately deletes the replicas of a secret in the given regions. `secret_id` is a name or ARN.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn remove_regions_from_replication<R: Into<String>>(
        &self,
        secret_id: impl Into<String>,
        regions: impl IntoIterator<Item = R>,
    ) -> Result<ReplicatedSecret, Error> {
        let remove_replica_regions = regions.into_iter().map(Into::into).collect();
        let message = pb::RemoveRegionsFromReplicationRequest { secret_id: secret_id.into(), remove_replica_regions };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        let pb::RemoveRegionsFromReplicationResponse { arn, replication_status, applied_index } = response;
        Ok(ReplicatedSecret { arn, replication_status: statuses(replication_status), applied_index })
    }

    /// Promotes a replica to a standalone secret and returns its ARN. `secret_id` is the replica's name or ARN in its
    /// own region.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn stop_replication_to_replica(&self, secret_id: impl Into<String>) -> Result<String, Error> {
        let message = pb::StopReplicationToReplicaRequest { secret_id: secret_id.into() };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        Ok(response.arn)
    }
}

pub(crate) fn statuses(statuses: Vec<pb::ReplicationStatus>) -> Vec<ReplicationStatus> {
    let status = |status: pb::ReplicationStatus| ReplicationStatus {
        last_accessed_date: optional_time(status.last_accessed_date.as_ref()),
        region: status.region,
        kms_key_id: status.kms_key_id,
        status: status.status,
        status_message: status.status_message,
    };
    statuses.into_iter().map(status).collect()
}
