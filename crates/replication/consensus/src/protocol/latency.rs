//! Measures round-trip times between voters, which determine the pace of Raft's clock and the preferred leader.
//!
//! Twice a second, each node [polls](crate::protocol::voter_poll) every other voter. A write waits for the nearest
//! voters that form a quorum with the leader, so a node's suitability as leader is one number: the round trip to the
//! farthest of those voters. Nodes include this number in their responses. A leader transfers leadership only to a
//! voter whose round trip to a quorum is less than a third of the leader's.
//!
//! The responses also report one-way failures. A leader that most voters cannot call keeps its followers from serving
//! requests, although its heartbeats arrive. It therefore transfers leadership too.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use proto::raft::v1 as pb;
use tasks::Ticker;
use tokio::time::Instant;
use types::NodeId;

use crate::base::clock::Clock;
use crate::base::config::Timing;
use crate::base::raft::adaptive_clock;
use crate::base::raft::view::RaftView;
use crate::protocol::elections::{ElectionBackoff, Elections};
use crate::protocol::handles::Handles;
use crate::protocol::membership::leader_transfer::Transfers;
use crate::protocol::voter_poll::{Reading, VoterPoll};
use crate::protocol::write::Writes;

const MEASURE_INTERVAL: Duration = Duration::from_millis(500);
/// Interval for sampling this node's own scheduling delay.
const TICK: Duration = Duration::from_millis(5);
/// Number of samples used to choose the leader. The minimum is used, because load can only increase a sample.
const SAMPLES: usize = 4;
/// Number of samples used to set the pace. The pace must adapt before late heartbeats make the leader step down.
const RECENT: usize = 2;
/// Leadership is transferred only if the leader's round trip to a quorum exceeds another voter's both by this factor
/// and by `MARGIN`.
const FACTOR: u32 = 3;
const MARGIN: Duration = Duration::from_millis(100);
/// Minimum interval between transfer attempts by one leader.
const MIN_TRANSFER_INTERVAL: Duration = Duration::from_secs(60);
/// Number of consecutive rounds in which most voters must be unable to call the leader. This allows for reconnecting.
const UNREACHABLE_ROUNDS: u32 = 6;
/// How long such a leader then stays out of elections. It would otherwise win again while the voters that it cannot
/// reach are still busy with their epoch checks.
const ABSTENTION: Duration = Duration::from_secs(4);

/// The latest measurement of the link to another voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Link {
    /// Time from sending the probe until this node read the voter's response.
    pub round_trip: Duration,
    /// How far the voter's clock is ahead of this node's, accurate to half the round trip.
    pub clock_ahead_ms: i64,
    /// How long the voter's latest sync took, or has taken so far.
    pub sync_delay: Duration,
}

/// Round-trip times measured by this node and reported by its peers.
pub(crate) struct RoundTrips {
    heartbeat: Duration,
    known: Mutex<Measurements>,
}

#[derive(Debug, Default)]
struct Measurements {
    peers: BTreeMap<NodeId, Peer>,
    /// This node's own round trip to a quorum.
    own: Option<Duration>,
    /// Like `own`, but computed from only the most recent samples.
    recent: Option<Duration>,
    /// When this node last tried to transfer leadership because of latency.
    tried: Option<Instant>,
    /// Number of consecutive rounds in which most voters could not call this node.
    unreachable_rounds: u32,
}

#[derive(Debug, Default)]
struct Peer {
    /// Recent samples, with `None` for probes that got no response.
    samples: VecDeque<Option<Sample>>,
    /// The round trip to a quorum that the peer reports for itself.
    reported: Option<Duration>,
}

impl Peer {
    fn record(&mut self, response: Option<ProbeResult>) {
        if self.samples.len() == SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(response.map(|response| response.sample));
        self.reported = response.and_then(|response| response.reported);
    }

    /// Returns the recent round trip, unless a recent probe failed. The first response after a partition has waited
    /// for its end, and says nothing about the link.
    fn steady_round_trip(&self) -> Option<Duration> {
        self.shortest(RECENT, |sample| sample.took)
            .filter(|_| self.samples.iter().rev().take(RECENT).all(Option::is_some))
    }

    /// Returns the minimum of the last `samples` samples.
    fn shortest(&self, samples: usize, part: fn(Sample) -> Duration) -> Option<Duration> {
        self.samples.iter().rev().take(samples).copied().flatten().map(part).min()
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Sample {
    /// Time from sending the probe until this node read the response. Heartbeats take just as long.
    took: Duration,
    /// `took` minus this node's own scheduling delay, so that a busy leader does not appear distant.
    distance: Duration,
    /// See [`Link::clock_ahead_ms`].
    clock_ahead_ms: i64,
    sync_delay: Duration,
    /// True if the peer's own probes of this node fail.
    cannot_call: bool,
}

#[derive(Clone, Copy, Debug)]
struct ProbeResult {
    sample: Sample,
    reported: Option<Duration>,
}

impl ProbeResult {
    /// `own_delay` is this node's scheduling delay, which may have affected both the request and the response.
    fn new(reading: &Reading, own_delay: Duration) -> Self {
        let sample = Sample {
            took: reading.round_trip,
            distance: reading.round_trip.saturating_sub(own_delay * 2),
            clock_ahead_ms: reading.clock_ahead_ms,
            sync_delay: Duration::from_millis(reading.response.sync_delay_ms),
            cannot_call: reading.response.cannot_call_you,
        };
        let reported = Some(reading.response.quorum_round_trip_us).filter(|micros| *micros > 0);
        Self { sample, reported: reported.map(Duration::from_micros) }
    }
}

impl Measurements {
    /// Records one round of probes to all other voters.
    fn record(&mut self, responses: Vec<(NodeId, Option<ProbeResult>)>) {
        self.peers.retain(|id, _| responses.iter().any(|(probed, _)| probed == id));
        let (cut_off, callers): (Vec<ProbeResult>, Vec<_>) =
            responses.iter().filter_map(|(_, response)| *response).partition(|it| it.sample.cannot_call);
        let is_majority = |nodes: usize| 2 * nodes > responses.len() + 1;
        // A silent voter may be down. It counts only if a successor could be elected without this node's vote.
        let has_other_quorum = cut_off.iter().any(|peer| peer.reported.is_some());
        let is_unreachable = is_majority(cut_off.len()) || has_other_quorum && !is_majority(callers.len() + 1);
        self.unreachable_rounds = if is_unreachable { self.unreachable_rounds.saturating_add(1) } else { 0 };
        for (id, probe_outcome) in responses {
            self.peers.entry(id).or_default().record(probe_outcome);
        }
        self.own = self.to_quorum(|peer| peer.shortest(SAMPLES, |sample| sample.distance));
        self.recent = self.to_quorum(Peer::steady_round_trip);
    }

    /// Returns this node's round trip to a quorum: among the nearest voters that form a quorum with this node, the
    /// round trip to the farthest.
    fn to_quorum(&self, round_trip: fn(&Peer) -> Option<Duration>) -> Option<Duration> {
        let mut others: Vec<Duration> = self.peers.values().filter_map(round_trip).collect();
        others.sort_unstable();
        let needed = self.peers.len().div_ceil(2);
        others.get(needed.checked_sub(1)?).copied()
    }

    /// Returns the voter that should lead instead of this node, if any.
    fn better_leader(&self) -> Option<(NodeId, Duration)> {
        let own = self.own?;
        let reported = self.peers.iter().filter_map(|(id, peer)| Some((*id, peer.reported?)));
        reported
            .min_by_key(|(_, reported)| *reported)
            .filter(|(_, reported)| own > *reported * FACTOR && own > *reported + MARGIN)
    }
}

/// Returns the pace at which heartbeat responses arrive within their timeout (three quarters of a heartbeat interval)
/// with a 50% margin. The pace decreases with hysteresis.
fn needed_pace(current: u32, heartbeat: Duration, round_trip: Duration) -> u32 {
    let pace = |round_trip: Duration| {
        let pace = (round_trip * 2).as_micros().div_ceil(heartbeat.as_micros().max(1));
        u32::try_from(pace).unwrap_or(u32::MAX).max(1)
    };
    let needed = pace(round_trip);
    let with_some_more = pace(round_trip * 5 / 4);
    if needed > current { needed } else { current.min(with_some_more) }
}

impl RoundTrips {
    pub(crate) fn new(heartbeat: Duration) -> Self {
        Self { heartbeat, known: Mutex::default() }
    }

    /// Returns this node's round trip to a quorum as reported to peers: in microseconds, or 0 if unknown.
    fn reported_micros(&self) -> u64 {
        self.with_measurements(|known| known.own)
            .map_or(0, |own| u64::try_from(own.as_micros()).unwrap_or(u64::MAX).max(1))
    }

    /// Returns whether this node's most recent probes of a voter have failed.
    fn cannot_call(&self, id: NodeId) -> bool {
        let is_silent = |peer: &Peer| peer.shortest(RECENT, |sample| sample.took).is_none();
        self.with_measurements(|known| known.peers.get(&id).is_some_and(is_silent))
    }

    fn with_measurements<T>(&self, look: impl FnOnce(&mut Measurements) -> T) -> T {
        look(&mut self.known.lock())
    }

    /// Adjusts the pace of Raft's clock to the measurements, but not to less than `floor`.
    fn adapt(&self, floor: u32) {
        let Some(round_trip) = self.with_measurements(|known| known.recent) else { return };
        let before = adaptive_clock::current();
        let needed = needed_pace(before, self.heartbeat, round_trip).max(floor);
        let pace = needed.min(adaptive_clock::MAX_PACE);
        if pace == before {
            return;
        }
        adaptive_clock::change(pace);
        let heartbeat = self.heartbeat * pace;
        if needed > pace {
            tracing::warn!(
                ?round_trip,
                ?heartbeat,
                "the round trip to a quorum is too long for the raft timeouts: set `[raft] heartbeat_ms = {}` on \
                 all nodes",
                (round_trip * 2).as_millis()
            );
        } else {
            tracing::info!(
                ?round_trip,
                ?heartbeat,
                "adjusted the raft timeouts to match the round trip to a quorum and the length of elections"
            );
        }
    }
}

/// Measures round trips until the replica is dropped.
pub(crate) async fn run(mut ticker: Ticker<LatencyMonitor>) {
    let mut backoff = ElectionBackoff::default();
    while let Some(latency) = ticker.tick(MEASURE_INTERVAL).await {
        latency.measure().await;
        latency.round_trips.adapt(backoff.min_pace(&latency.elections));
        latency.transfer_if_unreachable().await;
        latency.transfer_to_closer_leader().await;
    }
}

/// Probes the other voters, and acts on the measurements.
pub(crate) struct LatencyMonitor {
    round_trips: RoundTrips,

    // Shared with other parts.
    elections: Arc<Elections>,
    id: NodeId,
    view: RaftView,
    voter_poll: Arc<VoterPoll>,
    clock: Arc<dyn Clock>,
    writes: Arc<Writes>,
    transfers: Arc<Transfers>,
}

impl LatencyMonitor {
    pub(crate) fn new(
        handles: &Handles,
        writes: &Arc<Writes>,
        transfers: &Arc<Transfers>,
        timing: Timing,
    ) -> Arc<Self> {
        Arc::new(Self {
            round_trips: RoundTrips::new(timing.heartbeat),
            elections: handles.elections.clone(),
            id: handles.id,
            view: handles.view.clone(),
            voter_poll: handles.voter_poll.clone(),
            clock: handles.clock.clone(),
            writes: writes.clone(),
            transfers: transfers.clone(),
        })
    }

    pub(crate) fn links(&self) -> BTreeMap<NodeId, Option<Link>> {
        let link = |peer: &Peer| {
            let Sample { took, clock_ahead_ms, sync_delay, .. } = (*peer.samples.back()?)?;
            Some(Link { round_trip: took, clock_ahead_ms, sync_delay })
        };
        self.round_trips.with_measurements(|known| known.peers.iter().map(|(id, peer)| (*id, link(peer))).collect())
    }

    /// Responds to a peer's probe.
    pub(crate) fn probe_response(&self, caller: NodeId) -> pb::LocalClockResponse {
        pb::LocalClockResponse {
            now_ms: self.clock.system().as_millis(),
            guarded_ms: Some(self.clock.settled().as_millis()),
            memory_bytes: self.writes.own_memory(),
            quorum_round_trip_us: self.round_trips.reported_micros(),
            sync_delay_ms: storage::log::sync_delay().latest.as_millis().try_into().unwrap_or(u64::MAX),
            cannot_call_you: self.round_trips.cannot_call(caller),
        }
    }

    async fn transfer_if_unreachable(&self) {
        let is_leader = self.view.leader() == Some(self.id);
        if !is_leader || self.round_trips.with_measurements(|known| known.unreachable_rounds) < UNREACHABLE_ROUNDS {
            return;
        }
        self.round_trips.with_measurements(|known| known.unreachable_rounds = 0);
        tracing::warn!("transferring leadership, because most voters cannot connect to this node's peer port");
        self.elections.set_enabled(false);
        // The new leader cannot call this node either, so the outcome is normally unknown here.
        if let Err(error) = self.transfers.hand_over(None).await {
            tracing::info!(%error, "the transfer of leadership was not confirmed");
        }
        _ = tokio::time::timeout(ABSTENTION, self.view.stopped()).await;
        self.elections.set_enabled(true);
    }

    async fn measure(&self) {
        let (readings, delay) = with_delay(self.voter_poll.round()).await;
        let mut responses = Vec::new();
        for (id, reading) in readings {
            self.writes.record_memory(id, reading.as_ref().and_then(|reading| reading.response.memory_bytes));
            responses.push((id, reading.map(|reading| ProbeResult::new(&reading, delay))));
        }
        self.round_trips.with_measurements(|known| known.record(responses));
    }

    /// Transfers leadership to a voter that is much closer to a quorum, if this node is the leader and has not
    /// attempted a transfer recently.
    async fn transfer_to_closer_leader(&self) {
        if self.view.leader() != Some(self.id) || self.transfers.is_stopping() {
            return;
        }
        let better = self.round_trips.with_measurements(|known| {
            let (id, its) = known.better_leader()?;
            if known.tried.is_some_and(|tried| tried.elapsed() < MIN_TRANSFER_INTERVAL) {
                return None;
            }
            known.tried = Some(Instant::now());
            Some((id, its, known.own))
        });
        let Some((to, its, own)) = better else { return };
        tracing::warn!(
            %to,
            own_round_trip = ?own.unwrap_or_default(),
            its_round_trip = ?its,
            "transferring leadership to a voter with much lower latency to a quorum"
        );
        if let Err(error) = self.transfers.hand_over(Some(to)).await {
            tracing::warn!(%error, "cannot transfer leadership to the voter with lower latency");
        }
    }
}

/// Runs `work` and also returns the longest scheduling delay observed on this node's runtime in the meantime.
async fn with_delay<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let mut work = pin!(work);
    let mut worst = Duration::ZERO;
    loop {
        let due = Instant::now() + TICK;
        let done = tokio::select! {
            biased;
            done = &mut work => Some(done),
            () = tokio::time::sleep_until(due) => None,
        };
        worst = worst.max(Instant::now().saturating_duration_since(due));
        if let Some(done) = done {
            return (done, worst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn answer(took: u64, reported: Option<u64>) -> ProbeResult {
        ProbeResult {
            sample: Sample { took: ms(took), distance: ms(took), ..Sample::default() },
            reported: reported.map(ms),
        }
    }

    /// Builds a node's view after several rounds. Each peer is given as its measured round trip and its own reported
    /// round trip to a quorum.
    fn known(peers: &[(Option<u64>, Option<u64>)]) -> Measurements {
        let mut known = Measurements::default();
        for _ in 0..SAMPLES {
            let responses = peers
                .iter()
                .zip(2..)
                .map(|((took, reported), id)| (NodeId(id), took.map(|took| answer(took, *reported))));
            known.record(responses.collect());
        }
        known
    }

    #[test]
    fn quorum_round_trip_is_slowest_required_voter() {
        let own = |peers: &[Option<u64>]| {
            let peers: Vec<_> = peers.iter().map(|took| (*took, None)).collect();
            known(&peers).own
        };
        assert_eq!(own(&[]), None);
        assert_eq!(own(&[Some(7)]), Some(ms(7)));
        assert_eq!(own(&[Some(9), Some(7)]), Some(ms(7)));
        assert_eq!(own(&[Some(9), None]), Some(ms(9)));
        assert_eq!(own(&[Some(9), Some(1), Some(5)]), Some(ms(5)));
        assert_eq!(own(&[Some(9), Some(1), Some(5), Some(6)]), Some(ms(5)));
        assert_eq!(own(&[Some(9), None, None, None]), None);
    }

    #[test]
    fn pace_reacts_before_leader_choice() {
        let mut known = known(&[(Some(1), None), (Some(1), None)]);
        let late = |known: &mut Measurements| {
            let probe_outcome = Some(answer(450, None));
            known.record(vec![(NodeId(2), probe_outcome), (NodeId(3), probe_outcome)]);
            (known.recent.unwrap().as_millis(), known.own.unwrap().as_millis())
        };
        let seen: Vec<_> = (0..SAMPLES).map(|_| late(&mut known)).collect();
        assert_eq!(seen, [(1, 1), (450, 1), (450, 1), (450, 450)]);
        // A removed voter is dropped.
        known.record(vec![(NodeId(3), None)]);
        assert_eq!((known.peers.len(), known.own), (1, Some(ms(450))));
    }

    #[test]
    fn leader_transfers_only_to_much_closer_voter() {
        let better = |own, reported: [Option<u64>; 2]| {
            known(&reported.map(|reported| (Some(own), reported))).better_leader().map(|(id, _)| id.0)
        };
        assert_eq!(better(450, [Some(2), Some(1)]), Some(3));
        assert_eq!(better(450, [Some(2), None]), Some(2));
        assert_eq!(better(450, [None, None]), None);
        // All voters are equally slow, or the gain is small.
        assert_eq!(better(450, [Some(450), Some(440)]), None);
        assert_eq!(better(450, [Some(150), Some(450)]), None);
        assert_eq!(better(90, [Some(1), Some(1)]), None);
        // The new leader has no reason to transfer back.
        assert_eq!(better(1, [Some(450), Some(1)]), None);
    }

    #[tokio::test]
    async fn local_scheduling_delay_is_measured() {
        let busy = async {
            tokio::task::yield_now().await;
            std::thread::sleep(ms(80));
        };
        let ((), delay) = with_delay(busy).await;
        assert!(delay >= ms(70), "{delay:?}");
    }

    #[test]
    fn pace_has_margin_and_is_stable() {
        let pace = |current, round_trip| needed_pace(current, ms(150), ms(round_trip));
        assert_eq!([0, 1, 75, 76, 143, 444, 1_020].map(|round_trip| pace(1, round_trip)), [1, 1, 1, 2, 2, 6, 14]);
        for round_trip in 1..2_000 {
            let found = pace(1, round_trip);
            assert!(ms(150) * found * 3 / 4 >= ms(round_trip) * 3 / 2, "{round_trip}");
            assert_eq!(pace(found, round_trip), found, "{round_trip}");
        }
        assert_eq!([pace(6, 440), pace(6, 360), pace(6, 250), pace(6, 1)], [6, 6, 5, 1]);
    }

    #[test]
    fn end_of_a_partition_does_not_change_the_pace() {
        let mut known = Measurements::default();
        let recent = [None, Some(1_800), Some(1)].map(|took| {
            known.record(vec![(NodeId(2), took.map(|took| answer(took, None)))]);
            known.recent
        });
        assert_eq!(recent, [None, None, Some(Duration::from_millis(1))]);
    }
}
