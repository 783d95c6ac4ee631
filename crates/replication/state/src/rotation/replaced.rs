//! Finds the versions whose password a rotation has replaced, so that no rollback makes one of them current.
//!
//! The answer comes from the history, and does not depend on whether rotation is still enabled. Version order and dates
//! are both needed: a rotation's rollback applies a version that it did not create, and a wrong clock distorts dates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use types::{StagingLabel, Timestamp, VersionId};

use crate::rotation::job::{RotationJob, RotationResult, RotationTask};
use crate::secrets::provenance::CLUSTER_AUTHOR;
use crate::secrets::secret::{Secret, Version};
use crate::secrets::timeline::Current;
use crate::state::State;

impl State {
    /// Returns the last time at which a rotation may have changed the password on the secret's target service.
    pub fn last_password_change(&self, secret: &Secret) -> Option<Timestamp> {
        let applied = self.password_jobs(secret).filter(|job| job.is_set);
        let ends = applied.map(|job| job.ended.map_or(self.time, |(at, _)| at));
        ends.chain(secret.rotation.as_ref().and_then(|rotation| rotation.last_rotated)).max()
    }

    /// Returns the [parts](Version::part) of the versions whose password the target service may not accept, because a
    /// rotation has replaced it or never applied it.
    pub fn versions_replaced_by_rotation(&self, secret: &Secret) -> BTreeSet<u64> {
        let jobs: BTreeMap<&VersionId, &RotationJob> =
            self.password_jobs(secret).map(|job| (&job.token, job)).collect();
        let result = |job: &RotationJob| job.ended.map(|(_, result)| result);
        let may_be_applied = |version: &&Version| match jobs.get(&version.id) {
            Some(job) => job.is_set && result(job) != Some(RotationResult::RolledBack),
            None => version.author.as_deref() == Some(CLUSTER_AUTHOR),
        };
        let versions = || secret.versions.iter().map(|entry| &*entry.version);
        let newest_applied = versions().filter(may_be_applied).map(|version| version.part).max();

        let mut current_until = BTreeMap::new();
        for pair in secret.timeline().windows(2) {
            if let Current::Version(part) = pair[0].current {
                current_until.insert(part, pair[1].start);
            }
        }
        let last_change = self.last_password_change(secret);
        let is_outdated = |version: &Version| match (current_until.get(&version.part), jobs.get(&version.id)) {
            (Some(until), _) => Some(*until) <= last_change,
            (None, Some(job)) if result(job) != Some(RotationResult::Succeeded) => true,
            (None, _) => Some(version.created) <= last_change,
        };
        let current = secret.version_with_label(&StagingLabel::Current);
        let is_replaced = |version: &&Version| {
            Some(version.part) < newest_applied || Some(&version.id) != current && is_outdated(version)
        };
        versions().filter(is_replaced).map(|version| version.part).collect()
    }

    /// Returns the secret's jobs that can change a password, oldest first.
    fn password_jobs(&self, secret: &Secret) -> impl Iterator<Item = &RotationJob> {
        let jobs = self.past_rotations(secret.uid).iter().chain(self.rotation_job(secret.uid).map(Arc::as_ref));
        jobs.filter(|job| job.task != RotationTask::Test)
    }
}
