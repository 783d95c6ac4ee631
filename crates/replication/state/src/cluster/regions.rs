//! The regions that the cluster serves.
//!
//! Every node's configuration file lists regions, and the leader records that list so that backups contain it. A node
//! serves the recorded regions, followed by any others in its own file. Once an operator sets the regions, the files are
//! ignored. In neither case is a region removed while it holds data.

use std::collections::BTreeSet;
use std::sync::Arc;

use types::{ApiError, ErrorCode, Principal, Region};

use crate::kms::KeyManager;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;

/// Records the regions in the nodes' configuration files. Has no effect if an operator has set the regions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRegions {
    pub regions: Vec<Region>,
}

impl State {
    /// Returns the regions that were set or recorded, starting with the default one.
    pub fn stored_regions(&self) -> Option<&Arc<Vec<Region>>> {
        self.settings.as_ref().map(|settings| &settings.regions).filter(|regions| !regions.is_empty())
    }

    /// Returns whether an operator has set the regions.
    pub fn regions_are_set(&self) -> bool {
        self.settings.as_ref().is_some_and(|settings| settings.regions_are_set)
    }

    /// Returns the regions that a node serves if its configuration file lists `configured`.
    pub fn served_regions(&self, configured: &Arc<Vec<Region>>) -> Arc<Vec<Region>> {
        let Some(stored) = self.stored_regions() else { return configured.clone() };
        if self.regions_are_set() || configured.iter().all(|region| stored.contains(region)) {
            return stored.clone();
        }
        Arc::new(union(stored, configured.iter()))
    }

    /// Returns the list that [`RecordRegions`] would store for `configured`, or `None` if it would change nothing.
    pub fn regions_to_record(&self, configured: &[Region]) -> Option<Vec<Region>> {
        let stored = self.stored_regions().map_or(&[][..], |regions| regions.as_slice());
        if self.regions_are_set() || configured.is_empty() || configured == stored {
            return None;
        }
        let in_use = self.regions_in_use();
        let regions = union(configured, stored.iter().filter(|region| in_use.contains(region)));
        (regions != stored).then_some(regions)
    }

    /// Replaces the stored regions of a state that is being restored. Has no effect if the state stores none.
    pub fn override_regions(&mut self, regions: Vec<Region>) {
        if self.stored_regions().is_some() && !regions.is_empty() {
            self.settings_mut().regions = Arc::new(regions);
        }
    }

    /// Appends the regions of `earlier` that hold data again after a point-in-time restore.
    pub(crate) fn restore_regions_of(&mut self, earlier: &Self) {
        let Some(stored) = self.stored_regions() else { return };
        let was_served = |region: &&Region| earlier.stored_regions().is_none_or(|served| served.contains(region));
        let regions = union(stored, self.regions_in_use().into_iter().filter(was_served));
        self.override_regions(regions);
    }

    pub(crate) fn record_regions(&mut self, index: u64, command: &RecordRegions) -> Outcome {
        if self.cluster.is_none() {
            return Err(Refusal::Conflict);
        }
        if let Some(regions) = self.regions_to_record(&command.regions) {
            let is_narrower = self.stored_regions().is_some_and(|old| old.iter().any(|it| !regions.contains(it)));
            let settings = self.settings_mut();
            settings.regions = Arc::new(regions);
            if is_narrower {
                settings.regions_narrowed_at = index;
            }
        }
        Ok(Applied::BootNoted)
    }

    /// Sets the regions. An empty list makes them follow the configuration files again.
    pub(crate) fn set_regions(&mut self, index: u64, regions: Vec<Region>) -> Result<(), ApiError> {
        if regions.is_empty() {
            self.settings_mut().regions_are_set = false;
            return Ok(());
        }
        if self.regions_are_set() && self.stored_regions().is_some_and(|stored| **stored == regions) {
            return Ok(());
        }
        if let Some(region) = self.regions_in_use().into_iter().find(|region| !regions.contains(region)) {
            let message = format!(
                "Region {region} cannot be removed because it still holds data. Delete its secrets, replicas, keys, \
                 rotators, alarms, topics and metric filters in every account first."
            );
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        let settings = self.settings_mut();
        settings.regions = Arc::new(regions);
        settings.regions_are_set = true;
        settings.regions_narrowed_at = index;
        Ok(())
    }

    /// Returns `false` if a request may have been accepted for a region that has since been removed.
    pub(crate) fn regions_unchanged_since(&self, principal: &Principal, decided_at: u64) -> bool {
        matches!(principal, Principal::System)
            || self.settings.as_ref().is_none_or(|settings| settings.regions_narrowed_at <= decided_at)
    }

    /// Returns the regions that hold resources created by users.
    fn regions_in_use(&self) -> BTreeSet<&Region> {
        let keys = self.keys.by_id.values().filter(|key| key.manager != KeyManager::Service);
        let monitoring = &self.monitoring;
        (self.namespaces.keys())
            .chain(self.rotations.rotators.values().map(|rotator| &rotator.namespace))
            .chain(monitoring.alarms.values().map(|alarm| &alarm.home))
            .chain(monitoring.topics.values().map(|topic| &topic.home))
            .chain(monitoring.filters.values().map(|filter| &filter.home))
            .map(|namespace| &namespace.region)
            .chain(keys.filter_map(|key| key.region.as_ref()))
            .collect()
    }
}

/// Returns `first`, followed by the regions in `more` that it lacks.
fn union<'a>(first: &[Region], more: impl Iterator<Item = &'a Region>) -> Vec<Region> {
    first.iter().cloned().chain(more.filter(|region| !first.contains(region)).cloned()).collect()
}
