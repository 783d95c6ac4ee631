//! Measures how far each standby is behind.
//!
//! The lag is the age of the oldest committed write that a standby is not known to have applied. It comes from that
//! write's timestamp in the log, so an idle cluster has no lag, and a restart does not reset it.

use std::collections::BTreeMap;
use std::time::Duration;

use consensus::{LocalStatus, NextWrite, Replica};
use futures_util::future::join_all;
use parking_lot::Mutex;
use state::{JoinStage, State};
use tasks::Ticker;
use types::{NodeId, Timestamp};

use crate::pipeline::Pipeline;
use crate::service::Service;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The progress of the standbys that have responded since this node started.
#[derive(Default)]
pub(crate) struct StandbyProgress(Mutex<BTreeMap<NodeId, Progress>>);

impl Service {
    /// Returns each standby's lag. It is unknown without a quorum, and until this node has reached the standby.
    pub fn standby_lags(&self) -> BTreeMap<NodeId, Option<Duration>> {
        let standbys = standbys(self.replica());
        let has_quorum = self.replica().has_quorum();
        let now = self.pipeline.clock.settled();
        let progress = self.pipeline.extension::<StandbyProgress>().0.lock();
        standbys
            .into_iter()
            .map(|id| (id, progress.get(&id).filter(|_| has_quorum).and_then(|it| it.lag(now))))
            .collect()
    }
}

/// Returns whether a member that does not vote is a standby, as opposed to a node that is joining or leaving.
pub fn is_standby(state: &State, learner: NodeId) -> bool {
    let is_joining = state.join(learner).is_some_and(|join| join.stage.is_in_progress());
    let is_leaving = state.joins().any(|join| join.replaces == Some(learner) && join.stage == JoinStage::Promoting);
    !is_joining && !is_leaving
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
        join_all(standbys.into_iter().map(|id| self.poll_one(replica, id))).await;
    }

    async fn poll_one(&self, replica: &Replica, id: NodeId) {
        let known = self.0.lock().get(&id).copied();
        let reported =
            status_of(replica, id).await.filter(|status| known.is_none_or(|it| it.applied != status.applied));
        let moved =
            reported.map(|status| Progress { applied: status.applied, log_time: status.log_time, missing: None });
        let Some(mut progress) = moved.or(known) else { return };
        // A write keeps its date, even after it has been purged.
        if !matches!(progress.missing, Some(NextWrite::At(_))) {
            progress.missing = replica.next_write(progress.applied).await;
        }
        self.0.lock().insert(id, progress);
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

/// The position that a standby last reported.
#[derive(Clone, Copy)]
struct Progress {
    applied: u64,
    log_time: Timestamp,
    /// The first write after `applied`, if it is known.
    missing: Option<NextWrite>,
}

impl Progress {
    fn lag(&self, now: Timestamp) -> Option<Duration> {
        match self.missing? {
            NextWrite::None => Some(Duration::ZERO),
            NextWrite::At(at) => Some(now.since(at)),
            // The standby's last write is older than the missing one, so this can only overstate the lag.
            NextWrite::Purged => (self.log_time > Timestamp::ZERO).then(|| now.since(self.log_time)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_never_understated() {
        let second = |number: u64| Timestamp::from_millis(number * 1_000);
        for (log_time, missing, lag) in [
            (10, Some(NextWrite::None), Some(0)),
            (10, Some(NextWrite::At(second(70))), Some(30)),
            (10, Some(NextWrite::Purged), Some(90)),
            (0, Some(NextWrite::Purged), None),
            (10, None, None),
        ] {
            let progress = Progress { applied: 5, log_time: second(log_time), missing };
            assert_eq!(progress.lag(second(100)), lag.map(Duration::from_secs), "{missing:?}");
        }
    }
}
