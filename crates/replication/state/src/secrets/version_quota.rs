//! The version quota. Once a secret reaches it, the oldest versions that have had no label for the minimum retention
//! are evicted. A burst of writes therefore cannot destroy a value that was in use before it.

use types::{ApiError, Timestamp, limits};

use crate::cluster::quotas::Quota;
use crate::secrets::label_history;
use crate::secrets::secret::{Secret, Version};
use crate::state::State;

impl State {
    /// Evicts enough versions to make space for a new one, or fails with LimitExceeded. `secret` is a copy of
    /// `before` that has the labels of the write.
    pub(crate) fn evict_for_new_version(&self, before: &Secret, secret: &mut Secret) -> Result<(), ApiError> {
        let max = self.quota(Quota::VersionsPerSecret);
        let mut excess = (secret.versions.len() + 1).saturating_sub(max);
        if excess == 0 {
            return Ok(());
        }
        // A version that loses its last label in this write is retained like any other.
        let labels = if self.level() >= label_history::SINCE { &before.labels } else { &secret.labels };
        let removable = |version: &Version| {
            self.time.since(before.unused_since(version)) > limits::MIN_VERSION_RETENTION
                && labels.iter().all(|(_, holder)| *holder != version.id)
                && !self.is_retiring(before.uid, &version.id)
        };
        secret.versions.retain(|entry| {
            let goes = excess > 0 && removable(&entry.version);
            excess -= usize::from(goes);
            !goes
        });
        if excess > 0 { Err(self.errors().version_quota(max)) } else { Ok(()) }
    }

    /// Returns the earliest time at which a write that failed with `rejected` can be retried. Returns `None` if the
    /// error was not caused by the version quota, or if too many versions are labelled for waiting to help.
    pub fn next_version_allowed_at(&self, secret: &Secret, rejected: &ApiError) -> Option<Timestamp> {
        let max = self.quota(Quota::VersionsPerSecret);
        if *rejected != self.errors().version_quota(max) {
            return None;
        }
        // This state may be slightly older than the one that rejected the write.
        let excess = (secret.versions.len() + 1).saturating_sub(max).max(1);
        let is_needed = |id| secret.is_labelled(id) || self.is_retiring(secret.uid, id);
        let removable = secret.versions.iter().filter(|entry| !is_needed(&entry.version.id));
        let mut dates: Vec<_> = removable.map(|entry| secret.unused_since(&entry.version)).collect();
        dates.sort_unstable();
        let last = dates.get(excess - 1)?;
        let young_ms = u64::try_from(limits::MIN_VERSION_RETENTION.as_millis()).unwrap_or(u64::MAX);
        Some(Timestamp::from_millis(last.as_millis().saturating_add(young_ms).saturating_add(1)))
    }
}
