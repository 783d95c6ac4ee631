//! Decides which database passwords may be reset after a restore.
//!
//! A rotation normally logs in with the current password before it uses a master secret. Otherwise, anyone who can
//! write a secret could name another user in it and obtain that user's privileges. A restored password may be outdated,
//! so the rotation that once set it serves as the proof instead. Only a built-in rotator is known to have logged in.

use std::sync::Arc;

use types::{StagingLabel, Timestamp, VersionId};

use crate::apply::written;
use crate::cluster::level::Level;
use crate::outcome::{Outcome, Refusal};
use crate::rotation::config::Rotation;
use crate::rotation::job::{RotationResult, RotationTask};
use crate::rotation::rotator::RotatorKind;
use crate::secrets::provenance::CLUSTER_AUTHOR;
use crate::secrets::secret::{Secret, Version};
use crate::state::State;

/// The first level that stores [`Rotation::function_since`] and [`Rotation::reset_token`].
pub(crate) const SINCE: Level = Level(5);

impl State {
    /// Returns whether the rotation that creates version `token` may do without the current password. The secret's
    /// built-in rotator must have set that password before the last restore or recovery, and an operator must have
    /// allowed the reset, if the level can record that.
    pub fn may_reset_password(&self, secret: &Secret, token: &VersionId) -> bool {
        // A clone has no parent index. Its databases still belong to the original cluster.
        let Some(restore) = self.last_restore().filter(|restore| restore.parent_index > 0) else { return false };
        let Some(rotation) = secret.rotation.as_deref() else { return false };
        let Some((current, rotated)) = self.rotated_current_version(secret) else { return false };
        let is_allowed = self.level() < SINCE || rotation.reset_token.as_ref() == Some(token);
        is_allowed && rotated <= restore.at && self.is_from_built_in_rotator(secret, rotation, current)
    }

    /// Returns the current version if the last successful rotation created it, and when that rotation ended.
    fn rotated_current_version<'a>(&self, secret: &'a Secret) -> Option<(&'a Version, Timestamp)> {
        let latest = self.rotation_job(secret.uid).map(Arc::as_ref);
        let mut jobs = self.past_rotations(secret.uid).iter().chain(latest).rev();
        let (token, ended) = jobs.find_map(|job| match (job.task, job.ended) {
            (RotationTask::Rotate, Some((at, RotationResult::Succeeded))) => Some((&job.token, at)),
            _ => None,
        })?;
        let version = secret.version(token)?.version.as_ref();
        // A version ID can be reused once its version has been evicted.
        let is_original = version.created <= ended;
        (is_original && secret.version_with_label(&StagingLabel::Current) == Some(token)).then_some((version, ended))
    }

    /// Returns whether the secret's rotator is built in, wrote `version`, and has been its only rotator since. The
    /// author alone proves too little, because another rotator can finish a rotation whose login failed.
    fn is_from_built_in_rotator(&self, secret: &Secret, rotation: &Rotation, version: &Version) -> bool {
        let Some(rotator) = self.rotator(&secret.namespace, &rotation.function) else { return false };
        matches!(rotator.settings.kind, RotatorKind::BuiltIn { .. })
            && rotator.created <= version.created
            && rotation.function_since.is_none_or(|part| part <= version.part)
            && version.author.as_deref() == Some(CLUSTER_AUTHOR)
    }

    pub(crate) fn allow_password_reset(&mut self, secret: &Secret, token: VersionId) -> Outcome {
        let rotation = secret.rotation.as_deref().ok_or(Refusal::Conflict)?;
        let rotation = Rotation { reset_token: Some(token), ..rotation.clone() };
        self.replace(Secret { rotation: Some(Arc::new(rotation)), ..secret.clone() });
        Ok(written(secret, None))
    }

    /// Drops the fields that `level` cannot store.
    pub(crate) fn downgrade_password_resets(&mut self, level: Level) {
        if level >= SINCE {
            return;
        }
        for secret in self.secrets.clone().values() {
            let Some(rotation) = secret.rotation.as_deref() else { continue };
            if rotation.function_since.is_some() || rotation.reset_token.is_some() {
                let rotation = Rotation { function_since: None, reset_token: None, ..rotation.clone() };
                self.replace(Secret { rotation: Some(Arc::new(rotation)), ..secret.as_ref().clone() });
            }
        }
    }
}
