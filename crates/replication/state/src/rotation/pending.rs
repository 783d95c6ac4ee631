//! Decides whether the version labelled AWSPENDING is an unfinished rotation.
//!
//! Whoever may write a secret can put that label on a value of their choice, or on an earlier one that they have read.
//! A built-in rotator would make that value the database password, so it resumes only its own unfinished work. A
//! rotation function writes like any other client, so its versions cannot be told apart.

use types::VersionId;

use crate::cluster::level::Level;
use crate::rotation::job::{RotationResult, RotationTask};
use crate::secrets::provenance::CLUSTER_AUTHOR;
use crate::secrets::secret::{Secret, Version};
use crate::state::State;

/// The first level at which a new rotation takes AWSPENDING from a version that it must not resume.
const SINCE: Level = Level(7);

impl Version {
    /// Returns whether the version's value is known to come from a client, and not from the cluster.
    pub fn is_from_client(&self) -> bool {
        self.author.as_deref().is_some_and(|author| author != CLUSTER_AUTHOR)
    }
}

impl State {
    /// Returns the version of the secret's unfinished rotation, or `None` if the next rotation creates a new version.
    pub fn rotation_to_resume<'a>(&self, secret: &'a Secret) -> Option<&'a VersionId> {
        self.rotation_to_resume_with(secret, secret.rotation.as_ref().map(|rotation| &*rotation.function))
    }

    /// Like [`Self::rotation_to_resume`], for a secret that is about to be given the rotator `function`.
    pub(crate) fn rotation_to_resume_with<'a>(
        &self,
        secret: &'a Secret,
        function: Option<&str>,
    ) -> Option<&'a VersionId> {
        let pending = secret.pending_rotation()?;
        let is_restricted = function.is_some_and(|function| self.is_restricted_rotator(secret, function));
        (!is_restricted || self.is_unfinished(secret, pending)).then_some(pending)
    }

    /// Returns whether only the cluster may give a value to the version that a rotation of the secret creates.
    pub(crate) fn generates_own_versions(&self, secret: &Secret) -> bool {
        secret.rotation.as_ref().is_some_and(|rotation| self.is_restricted_rotator(secret, &rotation.function))
    }

    fn is_restricted_rotator(&self, secret: &Secret, function: &str) -> bool {
        let rotator = self.rotator(&secret.namespace, function).filter(|_| self.level() >= SINCE);
        rotator.is_some_and(|rotator| rotator.settings.kind.is_built_in())
    }

    /// Returns whether the cluster created `version` for a job that has not finished, and no rotation has succeeded
    /// since.
    fn is_unfinished(&self, secret: &Secret, version: &VersionId) -> bool {
        if secret.version(version).is_some_and(|entry| entry.version.is_from_client()) {
            return false;
        }
        let latest = self.rotation_job(secret.uid).map(AsRef::as_ref);
        for job in self.past_rotations(secret.uid).iter().chain(latest).rev() {
            let result = job.ended.map(|(_, result)| result);
            match (job.token == *version, job.task, result) {
                (true, _, None) => return true,
                // A test's version is a copy of AWSCURRENT, which a client may have written.
                (true, RotationTask::Test, _)
                | (true, _, Some(RotationResult::Succeeded | RotationResult::RolledBack))
                | (false, RotationTask::Rotate, Some(RotationResult::Succeeded)) => return false,
                (true, ..) => return true,
                (false, ..) => {}
            }
        }
        false
    }
}
