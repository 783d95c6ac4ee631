//! Recovery of individual secrets from backups.

use proto::cluster::v1 as pb;

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;
use crate::secrets::new_token;

/// The result of recovering a secret value from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveredSecret {
    /// The ARN of the secret that received the value.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The ID of the new version.
    pub version_id: String,
    /// The name of the backup. Empty if the secret still had the value.
    pub backup: String,
    /// When the backup was started, in milliseconds since the Unix epoch. The requested time if `backup` is empty.
    pub backup_at_ms: u64,
    /// True if the original secret's resource policy was restored too.
    pub policy_restored: bool,
    /// When the value was first stored.
    pub value_created_at_ms: Option<u64>,
    /// How the result differs, or may differ, from the secret at the requested time.
    pub differences: Vec<RecoveryDifference>,
}

/// A part of a secret that a recovery did not reproduce, or cannot vouch for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryDifference {
    /// The part, such as `value`, `arn` or `rotation`.
    pub part: String,
    /// The difference in words.
    pub description: String,
}

impl Client {
    /// Recovers the value that a secret had at `at_ms`, and stores it as a new version. A deleted secret is recreated.
    /// If `new_name` is set, the value is stored in a different secret instead.
    ///
    /// The node reads the last scheduled backup taken before that time, which may take several minutes. It
    /// prefers the version that was current then, if the secret still has it.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn recover_secret(
        &self,
        secret_id: impl Into<String>,
        at_ms: u64,
        new_name: Option<String>,
    ) -> Result<RecoveredSecret, Error> {
        let secret_id = secret_id.into();
        let client_request_token = new_token();
        let request = pb::RecoverSecretRequest { secret_id, at_ms, new_name, client_request_token };
        let response = self.cluster.call_backup_search(RetryPolicy::WithToken, request).await?;
        let difference = |pb::RecoveryDifference { part, description }| RecoveryDifference { part, description };
        Ok(RecoveredSecret {
            arn: response.arn,
            name: response.name,
            version_id: response.version_id,
            backup: response.backup,
            backup_at_ms: response.backup_at_ms,
            policy_restored: response.policy_restored,
            value_created_at_ms: response.value_created_at_ms,
            differences: response.differences.into_iter().map(difference).collect(),
        })
    }
}
