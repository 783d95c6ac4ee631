//! Chooses which nodes vote. The others are standbys.

use std::time::Duration;

use anyhow::Result;

use super::wait::Deadline;
use super::{LocalCluster, Node};

/// How long a switch is repeated. The cluster refuses it until the new voters have caught up.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(60);

impl LocalCluster {
    /// Returns the IDs of the nodes that vote once the cluster is healed.
    pub(crate) fn voters(&self) -> Vec<u64> {
        self.members().slots.iter().filter(|slot| slot.is_voter).map(|slot| slot.node.id).collect()
    }

    /// Makes `voters` the only voters. If the future is dropped, healing completes the switch.
    pub(crate) async fn switch_to(&self, voters: Vec<Node>) -> Result<()> {
        for slot in &mut self.members().slots {
            slot.is_voter = voters.contains(&slot.node);
        }
        self.members().is_switching = true;
        self.finish_switch().await
    }

    /// Repeats the switch in progress, if any, until it succeeds.
    pub(super) async fn finish_switch(&self) -> Result<()> {
        if !self.members().is_switching {
            return Ok(());
        }
        let deadline = Deadline::after(SWITCH_TIMEOUT, "the switch of voters");
        let client = self.settings.client(&self.settings.endpoints)?;
        while let Err(error) = Box::pin(client.set_voters(&self.voters())).await {
            deadline.retry(error.into()).await?;
        }
        self.members().is_switching = false;
        Ok(())
    }
}
