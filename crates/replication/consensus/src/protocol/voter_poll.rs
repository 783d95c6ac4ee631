//! Polls the other voters, so that nothing else has to ask them for their clocks, round-trip times or memory.
//!
//! The [latency monitor](crate::protocol::latency) runs a round twice a second.
//!
//! Purging secrets or keys requires a quorum of these clocks to agree.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use tokio::time::Instant;
use types::{NodeId, Timestamp, limits};

use crate::base::clock::{Clock, PeerTime};
use crate::base::raft::state_machine::Publisher;
use crate::base::raft::view::RaftView;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::PeerClient;

/// A slower voter counts as unavailable. Half of this is the largest error of a clock reading.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a clock reading counts. A round can wait for a timeout and for a transfer of leadership.
const MAX_READING_AGE: Duration = Duration::from_secs(10);

/// A voter's response to a poll.
pub(crate) struct Reading {
    pub(crate) response: pb::LocalClockResponse,
    pub(crate) round_trip: Duration,
    /// How far the voter's system clock is ahead of this node's, accurate to half the round trip.
    pub(crate) clock_ahead_ms: i64,
    time: PeerTime,
}

pub(crate) struct VoterPoll {
    /// The clocks of the voters that responded in the last round.
    clocks: Mutex<BTreeMap<NodeId, PeerTime>>,

    // Shared with other parts.
    id: NodeId,
    view: RaftView,
    calls: PeerCalls,
    publisher: Publisher,
    clock: Arc<dyn Clock>,
}

impl VoterPoll {
    pub(crate) fn new(
        id: NodeId,
        view: RaftView,
        calls: PeerCalls,
        publisher: Publisher,
        clock: Arc<dyn Clock>,
    ) -> Arc<Self> {
        Arc::new(Self { clocks: Mutex::default(), id, view, calls, publisher, clock })
    }

    /// Polls all other voters, and compares this node's clock with theirs.
    pub(crate) async fn round(&self) -> Vec<(NodeId, Option<Reading>)> {
        let voters = self.view.voters();
        let mut calls = Vec::new();
        for id in voters.iter().filter(|id| **id != self.id) {
            calls.push(self.read(*id));
        }
        let readings = join_all(calls).await;
        let times = readings.iter().map(|(id, reading)| Some((*id, reading.as_ref()?.time)));
        *self.clocks.lock() = times.clone().flatten().collect();
        if let Some(guard) = self.clock.guard().filter(|_| !voters.is_empty()) {
            let times: Vec<_> = times.map(|time| Some(time?.1)).collect();
            guard.compare(&times, self.publisher.current().state.time());
        }
        readings
    }

    /// Returns whether this node may timestamp commands. It may have started with a wrong clock, so it must first have
    /// compared it with the others. This only waits if the node leads right after its start.
    pub(crate) async fn may_timestamp(&self) -> bool {
        let Some(guard) = self.clock.guard().filter(|guard| !guard.is_compared()) else { return true };
        Box::pin(self.round()).await;
        guard.is_compared()
    }

    /// Returns a time that has passed according to this node's settled clock and the system clocks of a quorum, or
    /// `None` if they disagree.
    pub(crate) fn agreed_time(&self) -> Option<Timestamp> {
        let voters = self.view.voters();
        // A learner's own clock does not count.
        let needed = voters.len() / 2 + 1 + usize::from(!voters.contains(&self.id));
        let clocks = self.clocks.lock();
        let recent = voters.iter().filter_map(|id| clocks.get(id)).filter(|it| it.at.elapsed() <= MAX_READING_AGE);
        agreed(self.clock.settled(), recent.map(|time| time.system.plus(time.at.elapsed())), needed)
    }

    async fn read(&self, id: NodeId) -> (NodeId, Option<Reading>) {
        let sent = Instant::now();
        let own = self.clock.system();
        let call = async |mut peer: PeerClient| peer.local_clock(pb::LocalClockRequest {}).await;
        let response = self.calls.call_peer(id, TIMEOUT, call).await;
        let round_trip = sent.elapsed();
        // A response can arrive after its timeout if this process was paused.
        let Some(response) = response.ok().filter(|_| round_trip <= TIMEOUT) else { return (id, None) };
        let system = Timestamp::from_millis(response.now_ms);
        let settled = response.guarded_ms.map_or(system, Timestamp::from_millis);
        let clock_ahead_ms = response.now_ms.wrapping_sub(own.plus(round_trip / 2).as_millis()).cast_signed();
        let time = PeerTime { at: sent + round_trip / 2, system, settled };
        (id, Some(Reading { response, round_trip, clock_ahead_ms, time }))
    }
}

/// Returns the earliest among the local time and the times that agree with it, provided that they form a quorum.
fn agreed(own: Timestamp, peers: impl Iterator<Item = Timestamp>, quorum: usize) -> Option<Timestamp> {
    let agreeing: Vec<_> = peers.filter(|peer| own.abs_diff(*peer) <= limits::PURGE_CLOCK_SKEW).collect();
    (agreeing.len() + 1 >= quorum).then(|| agreeing.into_iter().fold(own, Timestamp::min))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset_ms: i64) -> Timestamp {
        Timestamp::from_millis(1_700_000_000_000_u64.saturating_add_signed(offset_ms))
    }

    #[test]
    fn quorum_must_agree_within_five_seconds() {
        let days = 400 * 86_400_000;
        let agreed = |peers: &[i64], quorum| agreed(at(0), peers.iter().copied().map(at), quorum);
        assert_eq!(agreed(&[], 1), Some(at(0)));
        assert_eq!(agreed(&[], 2), None);
        assert_eq!(agreed(&[5_000, days], 2), Some(at(0)));
        assert_eq!(agreed(&[-5_000, -days], 2), Some(at(-5_000)));
        assert_eq!(agreed(&[5_001, -5_001], 2), None);
        assert_eq!(agreed(&[1, days, -days, 0], 3), Some(at(0)));
        assert_eq!(agreed(&[1, days, -days, days], 3), None);
    }
}
