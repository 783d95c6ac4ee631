//! Command outcomes, which are identical on every node.

use types::{ApiError, KeyId, SecretArn, SecretName, StagingLabel, Timestamp, VersionId};

use crate::iam::{IdentityApplied, IdentityRefusal};
use crate::kms::{GrantId, KeyRefusal};
use crate::secrets::replication::RegionStatus;

/// The result of a command, stored under its proposal ID.
pub type Outcome = Result<Applied, Refusal>;

/// The result of a command that succeeded, either now or earlier with the same client token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The cluster was initialized with its root principal and keys.
    Bootstrapped,
    /// A secret was created or changed.
    Written {
        /// The secret's ARN. If the client token was reused, this is the ARN of the existing secret.
        arn: SecretArn,
        name: SecretName,
        /// The ID of the version that holds the command's value, or `None` if the command had no value.
        version: Option<VersionId>,
        /// The labels now on that version: AWSCURRENT, AWSPENDING and AWSPREVIOUS first, then the others in
        /// lexicographic order.
        stages: Vec<StagingLabel>,
    },
    /// A secret's replication changed, or a secret was created with replicas.
    Replicated {
        /// The primary's ARN.
        arn: SecretArn,
        name: SecretName,
        /// As in [`Self::Written`].
        version: Option<VersionId>,
        /// All regions that the secret is now replicated to.
        regions: Vec<RegionStatus>,
    },
    /// A secret was scheduled for deletion or deleted.
    Deleted {
        arn: SecretArn,
        name: SecretName,
        /// The end of the recovery window, or the current time for a forced deletion.
        deletion_date: Timestamp,
    },
    /// Last-accessed or last-used dates were updated.
    Touched,
    /// Expired data was removed, such as secrets whose recovery windows have expired.
    Purged,
    /// A node's report, or a change to cluster metadata such as the level or a CA, was recorded.
    BootNoted,
    /// A key or alias was created or changed, or was already in the requested state.
    KeyChanged { key: KeyId },
    /// A key was scheduled for deletion.
    KeyDeletionScheduled {
        key: KeyId,
        /// The end of the deletion window.
        deletion_date: Timestamp,
    },
    /// A key was rotated.
    KeyRotated {
        key: KeyId,
        /// The new key material version.
        material: u32,
    },
    /// A grant was created, or an identical named grant already existed.
    Granted {
        key: KeyId,
        /// The new or existing grant.
        grant: GrantId,
    },
    /// Data keys were rewrapped.
    Rewrapped {
        /// The number of versions affected.
        count: u64,
    },
    /// Keys were re-encrypted under a newer barrier key term.
    Resealed,
    /// An identity was changed, or was already in the requested state.
    Identity(IdentityApplied),
    /// A new keyring was set.
    KeyringSet { revision: u64 },
    /// A quota was set.
    QuotaSet,
    /// An account was created, closed or reopened.
    AccountChanged,
    /// A rotator was created or deleted.
    RotatorChanged,
    /// The change history has started.
    HistoryBegun,
    /// A level 2 command succeeded with nothing to report.
    Noted,
}

/// Why a command was rejected. A rejected command changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// State that the command depends on has changed since `decided_at`. The proposer must evaluate the request again.
    Conflict,
    /// The command predates the retained proposal results, so it is unknown whether an earlier attempt was applied. If
    /// this was the first attempt, the request is evaluated again. If it was a retry, its outcome is reported as
    /// unknown.
    Forgotten,
    /// A client error whose text is replicated, and can therefore never be reworded. A new rejection must be typed like
    /// the variants below.
    Api(ApiError),
    /// A client error about an encryption key. The service builds a message to suit the operation, which may target the
    /// key or a secret.
    Key(KeyRefusal),
    /// A client error about an identity. The service builds a message that includes the identity's name.
    Identity(IdentityRefusal),
}

impl From<ApiError> for Refusal {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

impl From<KeyRefusal> for Refusal {
    fn from(rejection: KeyRefusal) -> Self {
        Self::Key(rejection)
    }
}

impl From<IdentityRefusal> for Refusal {
    fn from(rejection: IdentityRefusal) -> Self {
        Self::Identity(rejection)
    }
}
