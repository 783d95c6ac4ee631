//! Inspecting and resuming the work that is paused after a restore from a backup.

use proto::cluster::v1 as pb;

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;

/// The rotations and deletions that are paused until a restored cluster is resumed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterHold {
    /// True until the cluster is resumed.
    pub held: bool,
    /// The cluster epoch, which is 1 unless the cluster was restored.
    pub epoch: u64,
    /// When the cluster was restored, in milliseconds since the Unix epoch.
    pub restored_ms: Option<u64>,
    /// The address of a pre-restore node that is still serving requests.
    pub rival: Option<String>,
    /// The first few overdue deletions of each kind.
    pub due: Vec<DueDeletion>,
    /// The total number of overdue deletions.
    pub due_count: u64,
    /// The number of secrets with a rotation schedule.
    pub rotating: u64,
}

/// A scheduled deletion whose window has elapsed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DueDeletion {
    /// `secret`, `key` or `account`.
    pub kind: String,
    /// The secret's ARN, the key ID or the account ID.
    pub name: String,
    /// When the window ended, in milliseconds since the Unix epoch.
    pub due_ms: u64,
}

/// The result of testing current secret values against their databases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RotationTrial {
    /// The number of secrets tested. Only secrets with a built-in rotator are tested.
    pub tried: u64,
    /// The ARN and failure reason of each secret whose value was not accepted.
    pub failures: Vec<(String, String)>,
    /// The ARNs in `failures` whose database rejected the password. The other passwords may be correct.
    pub rejected: Vec<String>,
    /// The ARNs of the rotating secrets that cannot be tested, because they have no value or no built-in rotator.
    pub skipped: Vec<String>,
    /// The number of other accounts' rotating secrets that were neither tested nor named, because the caller is not root.
    pub withheld: u64,
}

impl Client {
    /// Returns the deletions and rotations that are paused until the cluster is resumed.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn cluster_hold(&self) -> Result<ClusterHold, Error> {
        self.cluster.call_admin(RetryPolicy::Read, pb::DescribeHoldRequest {}).await.map(hold)
    }

    /// Tests whether the current value of each rotating secret can be used to log in to its database. Nothing is
    /// modified.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn try_rotations(&self) -> Result<RotationTrial, Error> {
        let mut trial = RotationTrial::default();
        let mut from = 0;
        loop {
            let response = self.cluster.call_admin(RetryPolicy::Read, pb::TryRotationsRequest { from }).await?;
            trial.tried += response.tried;
            trial.withheld += response.withheld;
            trial.skipped.extend(response.skipped);
            let rejected = response.failures.iter().filter(|failed| failed.password_rejected);
            trial.rejected.extend(rejected.map(|failed| failed.secret.clone()));
            trial.failures.extend(response.failures.into_iter().map(|failed| (failed.secret, failed.why)));
            match response.next {
                Some(next) if next > from => from = next,
                _ => return Ok(trial),
            }
        }
    }

    /// Resumes rotations and scheduled deletions after a restore. The secrets whose ARNs are in `rotate` (at most 100)
    /// are rotated immediately, and the call waits up to 45 seconds for them. A secret is rotated only if
    /// [`Self::try_rotations`] would list it as rejected. This operation is idempotent.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It is rejected if `epoch` is not the current epoch, or while a node
    /// from before the restore is still serving requests.
    pub async fn resume_cluster(&self, epoch: u64, rotate: Vec<String>) -> Result<ClusterHold, Error> {
        self.cluster.call_admin(RetryPolicy::Idempotent, pb::ResumeRequest { epoch, rotate }).await.map(hold)
    }
}

fn hold(response: pb::DescribeHoldResponse) -> ClusterHold {
    let pb::DescribeHoldResponse { held, epoch, restored_ms, rival, due, due_count, rotating } = response;
    let due = due.into_iter().map(|pb::DueDeletion { kind, name, due_ms }| DueDeletion { kind, name, due_ms });
    ClusterHold { held, epoch, restored_ms, rival, due: due.collect(), due_count, rotating }
}
