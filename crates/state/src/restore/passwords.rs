//! Decides which database passwords may be reset after a restore.
//!
//! A rotation normally logs in with the current password before it uses a master secret. Otherwise, anyone who can
//! write a secret could name another user in it and obtain that user's privileges. A restored password may be outdated,
//! so the rotation that once set it serves as the proof instead.

use types::StagingLabel;

use crate::rotation::job::{RotationJob, RotationResult, RotationTask};
use crate::secrets::secret::Secret;
use crate::state::State;

impl State {
    /// Returns whether the secret's current value comes from its last successful rotation, and the cluster has been
    /// restored or recovered since.
    pub fn may_reset_password(&self, secret: &Secret) -> bool {
        // A clone has no parent index. Its databases still belong to the original cluster.
        let Some(restore) = self.last_restore().filter(|restore| restore.parent_index > 0) else { return false };
        let success = |job: &RotationJob| match (job.task, job.ended) {
            (RotationTask::Rotate, Some((at, RotationResult::Succeeded))) => Some((job.token.clone(), at)),
            _ => None,
        };
        let latest = self.rotation_job(secret.uid).and_then(|job| success(job));
        let latest = latest.or_else(|| self.past_rotations(secret.uid).iter().rev().find_map(success));
        let Some((token, ended)) = latest else { return false };
        // A version ID can be reused once its version has been evicted.
        let is_original = secret.version(&token).is_some_and(|entry| entry.version.created <= ended);
        is_original && ended <= restore.at && secret.version_with_label(&StagingLabel::Current) == Some(&token)
    }
}
