//! Quorum monitoring: tracks whether this node can reach a leader that a quorum follows.
//!
//! A successful read barrier round proves both. Requests trigger such rounds constantly, and an idle node runs one
//! every second. If none succeeds for several election timeouts, this node has lost its quorum: `/readyz` and
//! `cluster status` report it, requests fail fast, and a leader steps down. Each transition is logged once.

use std::sync::{Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::VoteRequest;
use types::NodeId;

use crate::raft::adaptive_clock;
use crate::raft::type_config::{LeaderId, LogId, Vote};
use crate::replica::Inner;

/// Probe if the last successful round is older than this.
const ASK_AFTER: Duration = Duration::from_secs(1);
/// Timeout for a probe round.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay after a failed round.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Overshooting a deadline by more than this means that the node itself was suspended, which says nothing about the
/// quorum.
const OVERSLEPT: Duration = Duration::from_secs(1);
/// The fictitious candidate that a leader votes for in order to step down. No node has this ID, and all real IDs are
/// higher.
const NOBODY: NodeId = NodeId(0);

/// This node's view of the quorum.
pub(crate) struct Quorum {
    patience: Duration,
    seen: Mutex<Seen>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Seen {
    /// When the last successful round started.
    confirmed: Instant,
    lost: bool,
}

impl Quorum {
    /// The quorum counts as lost after `patience` without a successful round. The value is raised if necessary, because
    /// an idle node probes only periodically.
    pub(crate) fn new(patience: Duration) -> Self {
        let patience = patience.max(ASK_AFTER + ASK_TIMEOUT);
        Self { patience, seen: Mutex::new(Seen { confirmed: Instant::now(), lost: false }) }
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.look(|seen| seen.lost)
    }

    /// Records a successful round.
    pub(crate) fn confirm(&self, began: Instant) {
        let found = self.look(|seen| {
            seen.confirmed = seen.confirmed.max(began);
            std::mem::replace(&mut seen.lost, false)
        });
        if found {
            tracing::info!("quorum restored");
        }
    }

    /// Returns when the quorum will count as lost unless a round succeeds first.
    fn deadline(&self) -> Instant {
        self.look(|seen| seen.confirmed) + adaptive_clock::stretch(self.patience)
    }

    /// Marks the quorum as lost.
    fn lose(&self) {
        if !self.look(|seen| std::mem::replace(&mut seen.lost, true)) {
            tracing::warn!(
                after = ?adaptive_clock::stretch(self.patience),
                "no quorum: this node cannot reach a leader that a quorum follows, and rejects requests until it can"
            );
        }
    }

    fn look<T>(&self, look: impl FnOnce(&mut Seen) -> T) -> T {
        // Poisoning is harmless: the value stays valid after a panic.
        look(&mut self.seen.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Monitors the quorum until the replica is dropped.
pub(crate) async fn watch(inner: Weak<Inner>) {
    while let Some(inner) = inner.upgrade().filter(|inner| !inner.has_stopped()) {
        let pause = inner.look_for_quorum().await;
        drop(inner);
        tokio::time::sleep(pause).await;
    }
}

impl Inner {
    /// Runs a round unless one succeeded recently. Returns the delay until the next probe.
    async fn look_for_quorum(&self) -> Duration {
        if !self.is_of_a_cluster() {
            // A node that is not in a cluster has no quorum to lose.
            self.quorum.confirm(Instant::now());
            return ASK_AFTER;
        }
        let now = Instant::now();
        let age = now.saturating_duration_since(self.quorum.look(|seen| seen.confirmed));
        if age < ASK_AFTER {
            return ASK_AFTER - age;
        }
        let (soon, last) = (now + adaptive_clock::stretch(ASK_TIMEOUT), self.quorum.deadline());
        let deadline = if self.quorum.is_lost() { soon } else { soon.min(last) };
        if self.rounds.round(deadline).await.is_ok() {
            return ASK_AFTER;
        }
        let now = Instant::now();
        if now > deadline.max(last) + OVERSLEPT && !self.quorum.is_lost() {
            self.quorum.look(|seen| seen.confirmed = now);
        } else if now >= last {
            self.quorum.lose();
            self.step_down().await;
        }
        RETRY_PAUSE
    }

    /// Steps down if this node is the leader.
    ///
    /// openraft keeps a leader in place until it sees a higher vote, so this node votes for a nonexistent candidate in
    /// the next Raft term. It then has no leader, its followers stop receiving heartbeats and can hold an election, and
    /// any leader of that term or a later one has a higher vote still. openraft rejects the vote while a quorum is
    /// acknowledging this leader.
    async fn step_down(&self) {
        let Vote { leader_id, .. } = {
            let server = self.server.borrow_watched();
            if server.state != ServerState::Leader {
                return;
            }
            server.vote
        };
        let request = VoteRequest {
            vote: Vote { leader_id: LeaderId { term: leader_id.term + 1, node_id: NOBODY }, committed: false },
            // Claim a log longer than any voter's, whatever is being appended.
            last_log_id: Some(LogId::new(leader_id, u64::MAX)),
            leadership_transfer: false,
        };
        match self.raft.vote(request).await {
            Ok(answer) if answer.vote_granted => tracing::warn!("leader lost its quorum and stepped down"),
            Ok(_) => tracing::debug!("not stepping down: a quorum acknowledged this leader after all"),
            Err(error) => tracing::debug!(%error, "raft has stopped"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successful_round_restores_lost_quorum() {
        let quorum = Quorum::new(Duration::from_secs(4));
        let start = Instant::now();
        quorum.confirm(start);
        assert!(quorum.deadline() >= start + Duration::from_secs(4));
        quorum.lose();
        assert!(quorum.is_lost());
        quorum.lose();
        assert!(quorum.is_lost());
        // A round that completes out of order still counts, and does not move the deadline back.
        quorum.confirm(start - Duration::from_millis(1));
        assert!(!quorum.is_lost());
        assert!(quorum.deadline() >= start + Duration::from_secs(4));
    }
}
