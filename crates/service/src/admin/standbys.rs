//! Measures how far each standby is behind.
//!
//! The lag is the age of the oldest committed entry that a standby is not known to have applied. Each node measures it
//! with its own monotonic clock, so neither an idle cluster nor a wrong system clock looks like lag. It keeps growing
//! while the standby is unreachable, and survives a change of leader.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use consensus::{LocalStatus, Replica};
use futures_util::future::join_all;
use parking_lot::Mutex;
use state::{JoinStage, SUPPORTS_STANDBYS, State};
use tasks::Ticker;
use types::NodeId;

use crate::pipeline::Pipeline;
use crate::service::Service;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of commit indexes that are remembered for one standby.
const MAX_SAMPLES: usize = 4_096;

/// The progress of the standbys that have responded since this node started.
#[derive(Default)]
pub(crate) struct StandbyProgress(Mutex<BTreeMap<NodeId, Progress>>);

impl Service {
    /// Returns each standby's lag. It is unknown without a quorum, and until this node has reached the standby.
    pub fn standby_lags(&self) -> BTreeMap<NodeId, Option<Duration>> {
        let standbys = standbys(self.replica());
        let has_quorum = self.replica().has_quorum();
        let progress = self.pipeline.extension::<StandbyProgress>().0.lock();
        standbys.into_iter().map(|id| (id, progress.get(&id).filter(|_| has_quorum).map(|it| it.lag))).collect()
    }
}

/// Returns whether a member that does not vote is a standby, as opposed to a node that is joining or leaving.
pub fn is_standby(state: &State, learner: NodeId) -> bool {
    let is_joining = state.join(learner).is_some_and(|join| join.stage.is_in_progress());
    let is_leaving = state.joins().any(|join| join.replaces == Some(learner) && join.stage == JoinStage::Promoting);
    state.level() >= SUPPORTS_STANDBYS && !is_joining && !is_leaving
}

/// Runs until the service is dropped.
pub(crate) async fn run(ticker: Ticker<Pipeline<Replica>>) {
    while let Some(pipeline) = ticker.after(POLL_INTERVAL).await {
        Box::pin(pipeline.extension::<StandbyProgress>().poll(&pipeline.replicated)).await;
    }
}

impl StandbyProgress {
    async fn poll(&self, replica: &Replica) {
        let standbys = standbys(replica);
        self.0.lock().retain(|id, _| standbys.contains(id));
        if standbys.is_empty() {
            return;
        }
        // This node may be behind too.
        let own = replica.status();
        let committed = status_of(replica, own.leader.unwrap_or_else(|| replica.id())).await.unwrap_or(own).committed;
        let now = Instant::now();
        let statuses = join_all(standbys.iter().map(|id| status_of(replica, *id))).await;
        let mut all = self.0.lock();
        for (id, status) in standbys.into_iter().zip(statuses) {
            if let Some(status) = status {
                all.entry(id).or_default().applied = status.applied;
            }
            if let Some(progress) = all.get_mut(&id) {
                progress.update(now, committed);
            }
        }
    }
}

fn standbys(replica: &Replica) -> Vec<NodeId> {
    let voters = replica.voter_ids();
    let published = replica.local_state();
    replica.members().into_keys().filter(|id| !voters.contains(id) && is_standby(&published.state, *id)).collect()
}

async fn status_of(replica: &Replica, id: NodeId) -> Option<LocalStatus> {
    if id == replica.id() {
        return Some(replica.status());
    }
    replica.peer_status(id).await.ok().filter(|peer| !peer.sealed).map(|peer| peer.status)
}

#[derive(Default)]
struct Progress {
    /// The index that the standby last reported.
    applied: u64,
    /// The later commit indexes and when each was first seen, oldest first.
    pending: VecDeque<(u64, Instant)>,
    lag: Duration,
}

impl Progress {
    fn update(&mut self, now: Instant, committed: u64) {
        let is_full = self.pending.len() == MAX_SAMPLES;
        match self.pending.back_mut() {
            Some((index, _)) if *index >= committed => {}
            // This can only overstate the lag.
            Some((index, _)) if is_full => *index = committed,
            _ => self.pending.push_back((committed, now)),
        }
        self.pending.retain(|(index, _)| *index > self.applied);
        self.lag = self.pending.front().map_or(Duration::ZERO, |(_, seen)| now.duration_since(*seen));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_the_age_of_the_oldest_missing_entry() {
        let start = Instant::now();
        let mut progress = Progress::default();
        for (second, committed, applied, lag) in
            [(0, 5, 5, 0), (900, 5, 5, 0), (901, 6, 5, 0), (931, 9, 5, 30), (961, 9, 6, 30), (962, 10, 9, 0)]
        {
            progress.applied = applied;
            progress.update(start + Duration::from_secs(second), committed);
            assert_eq!(progress.lag.as_secs(), lag, "at second {second}");
        }
    }

    #[test]
    fn long_outage_needs_bounded_memory() {
        let start = Instant::now();
        let mut progress = Progress::default();
        for second in 0..=5_000 {
            progress.update(start + Duration::from_secs(second), second + 1);
        }
        assert_eq!((progress.pending.len(), progress.lag.as_secs()), (MAX_SAMPLES, 5_000));
        progress.applied = 4_900;
        progress.update(start + Duration::from_secs(5_000), 5_001);
        assert!(progress.lag.as_secs() >= 100);
    }
}
