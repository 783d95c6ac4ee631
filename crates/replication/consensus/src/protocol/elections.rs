//! Controls when this node stands for election.
//!
//! After the leader's lease has expired, openraft waits a further random time, which gives a slow leader a chance and
//! keeps candidates apart. That wait serves no purpose if there is evidence that no leader exists: this node has just
//! started, or the leader's process refuses connections. The voters then stand one after another, in order of their IDs.
//!
//! A leader that has restarted does not wait at all, because the lease protects only its own former leadership.
//!
//! # Correctness
//! An early candidate does only what openraft's timer would do a moment later. It uses a pre-vote, which every voter
//! that still hears from a leader rejects. Voters exempt their leader's vote request from the lease, but not its pre-vote,
//! so a former leader asks for their status instead. It stands in a new Raft term, like any other candidate.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, RaftState};
use proto::raft::v1 as pb;
use tasks::Ticker;
use tokio::time::{sleep, timeout};
use types::NodeId;

use crate::base::config::Timing;
use crate::base::raft::adaptive_clock::{self, RaftInstant, stretch};
use crate::base::raft::type_config::Raft;
use crate::base::raft::view::RaftView;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::Traffic;
use crate::base::transport::errors::was_sent;
use crate::base::transport::status::PeerStatus;

/// How often a former leader asks for its peers' status. With growing pauses, this lasts about half a minute.
const RECLAIM_ATTEMPTS: u32 = 200;

pub(crate) struct Elections {
    is_enabled: AtomicBool,
    timing: Timing,

    // Shared with other parts.
    id: NodeId,
    raft: Raft,
    view: RaftView,
    calls: PeerCalls,
}

impl Elections {
    /// `is_enabled` must match Raft's configuration.
    pub(crate) fn new(id: NodeId, raft: &Raft, calls: PeerCalls, timing: Timing, is_enabled: bool) -> Arc<Self> {
        Arc::new(Self {
            is_enabled: is_enabled.into(),
            timing,
            id,
            raft: raft.clone(),
            view: RaftView::new(raft),
            calls,
        })
    }

    /// Allows or forbids this node to start elections. It still votes.
    pub(crate) fn set_enabled(&self, is_enabled: bool) {
        self.is_enabled.store(is_enabled, Ordering::Relaxed);
        self.raft.runtime_config().elect(is_enabled);
    }

    /// Returns when this node last voted or heard from its leader. Returns `None` if it has done neither.
    async fn last_contact(&self) -> Option<RaftInstant> {
        self.raft.with_raft_state(RaftState::vote_last_modified).await.ok().flatten()
    }

    /// Returns whether the known leader's peer port refuses a connection.
    async fn is_leader_down(&self) -> bool {
        let leader = self.view.leader().filter(|leader| *leader != self.id);
        let Some(mut peer) = leader.and_then(|leader| self.calls.peer_client(leader, Traffic::Command)) else {
            return false;
        };
        let response = timeout(self.timing.heartbeat, peer.local_clock(pb::LocalClockRequest {})).await;
        matches!(response, Ok(Err(status)) if status.code() == tonic::Code::Unavailable && !was_sent(&status))
    }

    /// Returns whether a quorum would vote for this node, and no voter has moved on from its Raft `term`.
    async fn is_awaited(&self, term: u64) -> bool {
        let last_log = self.raft.metrics().borrow_watched().last_log_index.unwrap_or(0);
        let ask =
            |id| async move { (id, timeout(stretch(self.timing.heartbeat), self.calls.peer_status_of(id)).await) };
        let mut peers = self.view.voters();
        peers.remove(&self.id);
        let mut supporters = BTreeSet::from([self.id]);
        for (id, response) in join_all(peers.into_iter().map(ask)).await {
            let Ok(Ok(PeerStatus { status, sealed: false, .. })) = response else { continue };
            if status.term > term || status.leader.is_some_and(|leader| leader != self.id) {
                return false;
            }
            if status.last_log <= last_log {
                supporters.insert(id);
            }
        }
        // openraft elects a sole voter without waiting.
        supporters.len() > 1
            && self.view.voter_sets().iter().all(|voters| voters.intersection(&supporters).count() > voters.len() / 2)
    }

    fn has_own_vote_in(&self, term: u64) -> bool {
        let leader = self.view.server.borrow_watched().vote.leader_id;
        leader.term == term && leader.node_id == self.id
    }

    /// Stands for election when it is this node's turn, unless another node has become active since `contact`.
    async fn stand_in_turn(&self, contact: RaftInstant, absent: Option<NodeId>) {
        let mut voters = self.view.voters().into_iter().filter(|id| Some(*id) != absent);
        let Some(turn) = voters.position(|id| id == self.id).and_then(|turn| u32::try_from(turn).ok()) else { return };
        // Even the first voter waits a little, because the others may have heard from the leader slightly later.
        sleep(stretch(self.timing.heartbeat / 4 * (2 * turn + 1))).await;
        if self.is_enabled.load(Ordering::Relaxed) && self.last_contact().await == Some(contact) {
            let _stopped = self.raft.trigger().elect(true).await;
        }
    }
}

/// Slows Raft's clock while elections fail. Votes are synced, so on slow disks each election would otherwise be cancelled
/// by the next one. A node without a quorum fails its pre-votes, which start no Raft term and therefore do not count.
#[derive(Default)]
pub(crate) struct ElectionBackoff {
    term: Option<u64>,
    /// Whether that term has not committed anything yet.
    is_undecided: bool,
    /// The minimum pace and when it was set, while it is raised.
    raised: Option<(u32, RaftInstant)>,
}

impl ElectionBackoff {
    /// Observes the current Raft term, and returns the minimum pace.
    pub(crate) fn min_pace(&mut self, elections: &Elections) -> u32 {
        let metrics = elections.raft.metrics();
        let metrics = metrics.borrow_watched();
        let term = metrics.current_term;
        let now = RaftInstant::now();
        let is_new = self.term.replace(term).is_some_and(|before| before != term);
        if metrics.last_applied.is_some_and(|applied| applied.leader_id.term == term) {
            self.is_undecided = false;
            // A follower that sped up much sooner than its leader would miss the heartbeats.
            if let Some((pace, _)) = self.raised.filter(|(_, since)| now - *since >= elections.timing.election_max) {
                self.raised = (pace > 2).then_some((pace / 2, now));
            }
        } else if is_new && std::mem::replace(&mut self.is_undecided, true) {
            tracing::info!(term, "an election has failed; allowing the next one more time");
            self.raised = Some(((adaptive_clock::current() * 2).min(adaptive_clock::MAX_PACE), now));
        }
        self.raised.map_or(1, |(pace, _)| pace)
    }
}

/// Makes at most one early attempt per expired lease, so that it never cancels a slower election of openraft's own. Runs
/// until the replica is dropped.
pub(crate) async fn run(mut ticker: Ticker<Elections>) {
    let mut at_start = None;
    let mut handled = None;
    let mut pause = Duration::ZERO;
    while let Some(this) = ticker.tick(stretch(pause)).await {
        let lease = this.timing.election_max;
        let contact = this.last_contact().await;
        let has_never_heard = *at_start.get_or_insert(contact) == contact;
        pause = match contact.filter(|_| contact != handled) {
            None => lease,
            Some(contact) if RaftInstant::now() < contact + lease => contact + lease - RaftInstant::now(),
            Some(contact) => {
                handled = Some(contact);
                if has_never_heard {
                    this.stand_in_turn(contact, None).await;
                } else if this.is_leader_down().await {
                    this.stand_in_turn(contact, this.view.leader()).await;
                }
                Duration::ZERO
            }
        };
    }
}

/// Stands for election as soon as enough voters are back. This node was the leader of Raft `term` when it stopped.
pub(crate) async fn reclaim_leadership(mut ticker: Ticker<Elections>, term: u64) {
    let mut pause = Duration::ZERO;
    for _ in 0..RECLAIM_ATTEMPTS {
        let Some(this) = ticker.tick(pause).await.filter(|this| this.has_own_vote_in(term)) else { return };
        if this.is_awaited(term).await && this.has_own_vote_in(term) && this.is_enabled.load(Ordering::Relaxed) {
            let _stopped = this.raft.trigger().elect(false).await;
            return;
        }
        pause = (pause + this.timing.heartbeat / 32).min(this.timing.heartbeat);
    }
}
