//! The leader's task that records the regions of the configuration files in the state, so that backups contain them.

use std::time::Duration;

use consensus::Replica;
use state::{Command, RecordRegions};
use tasks::Ticker;
use types::{Region, limits};

use crate::pipeline::Pipeline;

/// Interval between checks until the regions are first recorded. It is short because a backup may follow at once.
const FIRST_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between later checks.
const INTERVAL: Duration = Duration::from_secs(5);

/// Runs until the service is dropped.
pub(super) async fn record(mut ticker: Ticker<Pipeline<Replica>>) {
    let mut pause = FIRST_INTERVAL;
    while let Some(pipeline) = ticker.tick(pause).await {
        pause = if record_once(&pipeline).await { INTERVAL } else { FIRST_INTERVAL };
    }
}

/// Returns whether the state already had regions.
async fn record_once(pipeline: &Pipeline<Replica>) -> bool {
    let replica = &pipeline.replicated;
    let configured = pipeline.configured_regions.as_slice();
    let (is_stored, is_outdated) = {
        let state = &replica.local_state().state;
        let may_record = replica.status().leader == Some(replica.id());
        (state.stored_regions().is_some(), may_record && state.regions_to_record(configured).is_some())
    };
    // One node with an outdated file must not change the list by becoming the leader.
    if is_outdated && (!is_stored || all_members_list(replica, configured).await) {
        let command = Command::RecordRegions(RecordRegions { regions: configured.to_vec() });
        if let Err(error) = replica.propose_as_system(command, limits::REQUEST_DEADLINE).await {
            tracing::debug!(%error, "cannot record the regions yet");
        }
    }
    is_stored
}

async fn all_members_list(replica: &Replica, regions: &[Region]) -> bool {
    replica.settings_reports().await.into_iter().all(|(_, report)| {
        matches!(report, Ok(report) if report.configured_regions.iter().eq(regions.iter().map(Region::as_str)))
    })
}
