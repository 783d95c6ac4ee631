//! What a cluster must do while faults are still in place.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use types::limits;

use super::operator::FAILOVER;
use super::scenario::{Nodes, RECOVERY_TIMEOUT, Simulation};
use crate::base::raft::adaptive_clock;
use crate::tests::clock::now;

/// The manual promises normal intervals within this time.
const PACE_TIMEOUT: Duration = Duration::from_secs(30);

impl Simulation {
    /// Holds the current faults until the healthy majority, if there is one, has served a read and a write.
    pub(super) async fn check_availability(&self) {
        let Some(majority) = self.healthy_majority() else { return };
        tracing::info!(?majority, "requiring service during the faults");
        self.require_service("availability", &majority).await;
        if fastrand::u8(..4) == 0 || !self.hung_disks.is_empty() {
            self.check_log_is_purged(&majority).await;
        }
    }

    /// Returns a majority of connected voters without faults. Slow disks and wrong clocks are tolerated on all nodes.
    fn healthy_majority(&self) -> Option<Nodes> {
        let is_healthy = |id: &u64| {
            self.cluster.is_running(*id)
                && !self.paused.contains(id)
                && !self.hung_disks.contains_key(id)
                && self.impaired != Some(*id)
        };
        let mut candidates: Vec<u64> = self.voters.iter().copied().filter(is_healthy).collect();
        fastrand::shuffle(&mut candidates);
        let network = &self.cluster.network;
        let mut majority = Nodes::new();
        for id in candidates {
            if majority.iter().all(|other| network.is_sound(id, *other) && network.is_sound(*other, id)) {
                majority.insert(id);
            }
        }
        // A majority is well defined only once the membership is.
        (majority.len() * 2 > self.voters.len() && self.change.is_none()).then_some(majority)
    }

    /// No faulty node may keep the others from purging their logs behind a checkpoint.
    async fn check_log_is_purged(&self, nodes: &Nodes) {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        for id in nodes {
            let Ok(checkpoint) = self.call(*id, async |node| node.checkpoint().await).await else { continue };
            let log = self.cluster.node(*id).inner.handles.log.clone();
            while log.state().purged.map(|purged| purged.index) < checkpoint.checked_sub(self.retained_entries) {
                assert!(Instant::now() < deadline, "log size: node {id} does not purge its log");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }

    /// Once the faults have ended, Raft's intervals must return to normal.
    pub(super) async fn wait_for_normal_pace(&self) {
        let deadline = Instant::now() + PACE_TIMEOUT;
        loop {
            sleep(FAILOVER).await;
            let paces = self.voters.iter().map(|id| self.call(*id, async |_| adaptive_clock::current()));
            if join_all(paces).await.iter().all(|pace| *pace == 1) {
                return;
            }
            assert!(Instant::now() < deadline, "progress: Raft's clock stays slow");
        }
    }

    /// Once all clocks are right, scheduled work must follow them, whatever they have done before.
    pub(super) async fn check_time(&self) {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        for id in &self.voters {
            let node = self.cluster.node(*id);
            while node.agreed_time().is_none_or(|agreed| agreed.abs_diff(now()) > limits::PURGE_CLOCK_SKEW) {
                assert!(Instant::now() < deadline, "time: node {id} does not follow the correct clocks");
                sleep(Duration::from_secs(1)).await;
            }
        }
    }
}
