//! Polls the voters for what the write path needs to know about them, so that a write never has to ask: their clocks
//! and their memory.

use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use tasks::Ticker;
use tokio::time::Instant;
use types::{NodeId, Timestamp};

use crate::base::clock::{ClockGuard, PeerTime, ProbationFile};
use crate::base::transport::client::PeerClient;
use crate::protocol::write::Writes;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Half of this is the largest error of a clock reading.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// Polls until the replica is dropped.
pub(crate) async fn run(mut ticker: Ticker<Writes>, file: ProbationFile) {
    let mut was_failing = false;
    while let Some(writes) = ticker.tick(POLL_INTERVAL).await {
        writes.exchange_readings().await;
        let probation = writes.clock.guard().map(ClockGuard::probation);
        drop(writes);
        if let Some(probation) = probation {
            let file = file.clone();
            let failure = tasks::blocking(move || file.update(probation)).await.ok().and_then(Result::err);
            if let Some(error) = failure.as_ref().filter(|_| !was_failing) {
                tracing::warn!(%error, "cannot record a clock jump in the data directory; will retry");
            }
            was_failing = failure.is_some();
        }
    }
}

impl Writes {
    /// Returns whether this node may timestamp commands. It may have started with a wrong clock, so it must first have
    /// compared it with the others. This only waits if the node leads right after its start.
    pub(crate) async fn may_timestamp(&self) -> bool {
        let Some(guard) = self.clock.guard().filter(|guard| !guard.is_compared()) else { return true };
        Box::pin(self.exchange_readings()).await;
        guard.is_compared()
    }

    async fn exchange_readings(&self) {
        let voters = self.view.voters();
        if voters.is_empty() {
            return;
        }
        let mut polls = Vec::new();
        for id in voters.iter().filter(|id| **id != self.id) {
            polls.push(self.read_voter(*id));
        }
        let times = join_all(polls).await;
        self.storage.update_default_quota(&voters);
        if let Some(guard) = self.clock.guard() {
            guard.compare(&times, self.publisher.current().state.time());
        }
    }

    async fn read_voter(&self, id: NodeId) -> Option<PeerTime> {
        let sent = Instant::now();
        let call = async |mut peer: PeerClient| peer.local_clock(pb::LocalClockRequest {}).await;
        let response = self.calls.call_peer(id, POLL_TIMEOUT, call).await.ok()?;
        self.storage.record_memory(id, response.memory_bytes);
        let system = Timestamp::from_millis(response.now_ms);
        let guarded = response.guarded_ms.map_or(system, Timestamp::from_millis);
        // A response can arrive after its timeout if this process was paused.
        let took = sent.elapsed();
        (took <= POLL_TIMEOUT).then_some(PeerTime { at: sent + took / 2, system, guarded })
    }
}
