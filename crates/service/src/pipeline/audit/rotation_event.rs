//! Events of rotations, as the audit trail records them.

use state::{RotationJob, RotationResult, RotationTask};
use types::{SecretArn, VersionId};

/// An event of a rotation, by the names of AWS's own events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RotationEventKind {
    /// The rotation has begun.
    Started,
    /// The new value is AWSCURRENT.
    Succeeded,
    /// A step has failed too often.
    Failed,
    /// A person has ended the rotation.
    Abandoned,
    /// The test of a configuration has begun.
    TestStarted,
    /// The test has passed.
    TestSucceeded,
    /// The test has failed.
    TestFailed,
}

impl RotationEventKind {
    /// The name.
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

    pub(crate) const fn beginning(job: &RotationJob) -> Self {
        if matches!(job.task, RotationTask::Test) { Self::TestStarted } else { Self::Started }
    }

    pub(crate) const fn ending(job: &RotationJob, result: RotationResult) -> Self {
        match (job.task, result) {
            (RotationTask::Test, RotationResult::Succeeded) => Self::TestSucceeded,
            (RotationTask::Test, _) => Self::TestFailed,
            (_, RotationResult::Succeeded) => Self::Succeeded,
            (_, RotationResult::Failed) => Self::Failed,
            (_, RotationResult::Cancelled | RotationResult::Superseded | RotationResult::RolledBack) => Self::Abandoned,
        }
    }
}

/// Something that the cluster has done of its own accord, for audit.
#[derive(Clone, Debug)]
pub struct RotationEvent<'a> {
    /// The kind of the event.
    pub kind: RotationEventKind,
    /// To which secret.
    pub secret: &'a SecretArn,
    /// The version that the rotation makes.
    pub version: &'a VersionId,
    /// The number of the secret, which may stand in a log.
    pub number: u64,
    /// The reason of a failure, without any value.
    pub reason: Option<&'a str>,
}
