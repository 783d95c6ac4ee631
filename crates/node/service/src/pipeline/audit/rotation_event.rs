//! Rotation events, as recorded in the audit trail.

use state::{RetirementReason, RotationJob, RotationResult, RotationTask};
use types::{SecretArn, VersionId};

/// A rotation event type, named as in AWS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RotationEventKind {
    Started,
    /// The new value is AWSCURRENT.
    Succeeded,
    /// A step exhausted its retries.
    Failed,
    /// The rotation was cancelled, superseded or rolled back.
    Abandoned,
    /// A test of the rotation configuration started.
    TestStarted,
    TestSucceeded,
    TestFailed,
}

impl RotationEventKind {
    /// Returns the CloudTrail event name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Started => "RotationStarted",
            Self::Succeeded => "RotationSucceeded",
            Self::Failed => "RotationFailed",
            Self::Abandoned => "RotationAbandoned",
            Self::TestStarted => "TestRotationStarted",
            Self::TestSucceeded => "TestRotationSucceeded",
            Self::TestFailed => "TestRotationFailed",
        }
    }

    pub(crate) const fn for_start(job: &RotationJob) -> Self {
        if matches!(job.task, RotationTask::Test) { Self::TestStarted } else { Self::Started }
    }

    pub(crate) const fn for_result(job: &RotationJob, result: RotationResult) -> Self {
        match (job.task, result) {
            (RotationTask::Test, RotationResult::Succeeded) => Self::TestSucceeded,
            (RotationTask::Test, _) => Self::TestFailed,
            (_, RotationResult::Succeeded) => Self::Succeeded,
            (_, RotationResult::Failed) => Self::Failed,
            (_, RotationResult::Cancelled | RotationResult::Superseded | RotationResult::RolledBack) => Self::Abandoned,
        }
    }
}

/// The revocation of the credential that a rotation had left valid.
pub(crate) struct RetirementEvent<'a> {
    pub(crate) secret: &'a SecretArn,
    /// The version that holds the credential.
    pub(crate) version: &'a VersionId,
    pub(crate) reason: RetirementReason,
    /// The number of consumers in each state, just before the revocation.
    pub(crate) consumers: [(&'static str, usize); 3],
    /// False if there may have been more consumers.
    pub(crate) is_complete: bool,
}

/// A rotation event initiated by the cluster, for auditing.
#[derive(Clone, Debug)]
pub struct RotationEvent<'a> {
    pub kind: RotationEventKind,
    pub secret: &'a SecretArn,
    /// The version that the rotation creates.
    pub version: &'a VersionId,
    /// The secret's UID, which is safe to log.
    pub number: u64,
    /// The failure reason. Never contains a secret value.
    pub reason: Option<&'a str>,
}
