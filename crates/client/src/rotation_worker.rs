//! The requests of a worker, which runs a rotator's steps outside the cluster.

use std::time::Duration;

use proto::rotations::v1 as pb;
use types::limits::WORKER_POLL;

use crate::client::Client;
use crate::error::Error;
use crate::failover::DEFAULT_DEADLINE;
use crate::retry::RetryPolicy;

/// A rotation step that a worker has to run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClaimedStep {
    /// Identifies the claim in [`Client::complete_rotation_step`].
    pub claim_id: String,
    /// `createSecret`, `setSecret`, `testSecret`, `finishSecret` or `retireSecret`.
    pub step: String,
    /// The secret's ARN.
    pub secret_id: String,
    /// The version that the rotation creates or, in `retireSecret`, has created. A test names a copy of the current
    /// version, or that version itself.
    pub version_id: String,
    /// In `retireSecret`, the version whose credential must be revoked.
    pub retiring_version_id: Option<String>,
    /// The time that is left for the step.
    pub timeout: Duration,
}

impl Client {
    /// Takes a rotator's next step. Returns `None` if none becomes due within 10 seconds.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected unless the caller is the rotator's worker.
    pub async fn claim_rotation_step(&self, rotator: &str) -> Result<Option<ClaimedStep>, Error> {
        let message = pb::ClaimRotationStepRequest { name: rotator.to_owned() };
        let cluster = self.cluster.with_deadline(WORKER_POLL + DEFAULT_DEADLINE);
        // This policy never hedges, which would lose the step that the slower attempt has claimed.
        let response = cluster.call(RetryPolicy::Idempotent, message).await?;
        Ok(response.claimed.map(|claimed| ClaimedStep {
            claim_id: claimed.claim_id,
            step: claimed.step,
            secret_id: claimed.secret_id,
            version_id: claimed.version_id,
            retiring_version_id: claimed.retiring_version_id,
            timeout: Duration::from_millis(claimed.timeout_ms),
        }))
    }

    /// Reports that a claimed step has succeeded, or why it has failed. Everyone who may read the secret sees `failure`.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn complete_rotation_step(
        &self,
        rotator: &str,
        claim_id: &str,
        failure: Option<&str>,
    ) -> Result<(), Error> {
        let message = pb::CompleteRotationStepRequest {
            name: rotator.to_owned(),
            claim_id: claim_id.to_owned(),
            rotator_message: failure.map(str::to_owned),
        };
        self.cluster.call(RetryPolicy::Idempotent, message).await?;
        Ok(())
    }
}
