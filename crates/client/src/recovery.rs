//! Single secrets from a backup.

use proto::cluster::v1 as pb;

use crate::client::Client;
use crate::error::Error;
use crate::fate::Repeat;
use crate::secrets::new_token;

/// A value that has come back from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveredSecret {
    /// ARN of the secret that has it now.
    pub arn: String,
    /// Name of the secret.
    pub name: String,
    /// The new version.
    pub version_id: String,
    /// Name of the backup.
    pub backup: String,
    /// Time when the backup was begun, in milliseconds since the epoch of Unix.
    pub backup_at_ms: u64,
    /// True if the secret has got the resource policy of the one that was recovered.
    pub policy_restored: bool,
}

impl Client {
    /// Gives a secret the value that it had at a time, as a new version. A secret that is gone is made anew. With a new
    /// name, another secret gets the value. A node reads the last scheduled backup from before that time, which may
    /// take minutes.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn recover_secret(
        &self,
        secret_id: impl Into<String>,
        at_ms: u64,
        new_name: Option<String>,
    ) -> Result<RecoveredSecret, Error> {
        let (secret_id, client_request_token) = (secret_id.into(), new_token());
        let request = pb::RecoverSecretRequest { secret_id, at_ms, new_name, client_request_token };
        let answer = self.cluster.search(Repeat::Harmless, request).await?;
        let pb::RecoverSecretResponse { arn, name, version_id, backup, backup_at_ms, policy_restored, .. } = answer;
        Ok(RecoveredSecret { arn, name, version_id, backup, backup_at_ms, policy_restored })
    }
}
