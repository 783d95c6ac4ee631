//! The watch over the quorum: whether a leader that a quorum follows answers this node.
//!
//! A round of the read barrier that ends well proves both. Requests make such rounds all the time; a node without
//! requests makes one each second. When none has ended well for some elections, there is no quorum for this node:
//! `/readyz` and `cluster status` say so, the log has one line for each change, requests are refused soon, and a leader
//! steps down.

use std::sync::{Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::VoteRequest;
use types::NodeId;

use crate::raft::adaptive_clock;
use crate::raft::type_config::{LeaderId, LogId, Vote};
use crate::replica::Inner;

/// Age of the last round after which a new one is made.
const ASK_AFTER: Duration = Duration::from_secs(1);
/// Time for a round that was made to find out.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause after a round that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Time beyond a deadline after which this node has been asleep, and has missed nothing but its own time.
const OVERSLEPT: Duration = Duration::from_secs(1);
/// The candidate of a vote by which a leader steps down. No node has this id, and every other id is higher.
const NOBODY: NodeId = NodeId(0);

/// The state of the quorum as this node knows it.
pub(crate) struct Quorum {
    patience: Duration,
    seen: Mutex<Seen>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Seen {
    /// The beginning of the last round that has ended well.
    confirmed: Instant,
    lost: bool,
}

impl Quorum {
    /// There is none after so long without an answer. A node without requests asks only now and then.
    pub(crate) fn new(patience: Duration) -> Self {
        let patience = patience.max(ASK_AFTER + ASK_TIMEOUT);
        Self { patience, seen: Mutex::new(Seen { confirmed: Instant::now(), lost: false }) }
    }

    /// Returns whether none has answered for too long.
    pub(crate) fn is_lost(&self) -> bool {
        self.look(|seen| seen.lost)
    }

    /// Takes notice of a round that has ended well.
    pub(crate) fn confirm(&self, began: Instant) {
        let found = self.look(|seen| {
            seen.confirmed = seen.confirmed.max(began);
            std::mem::replace(&mut seen.lost, false)
        });
        if found {
            tracing::info!("a quorum answers this node again");
        }
    }

    /// Time when the quorum counts as lost unless a round ends well before.
    fn deadline(&self) -> Instant {
        self.look(|seen| seen.confirmed) + adaptive_clock::stretch(self.patience)
    }

    /// Takes notice that the deadline has passed.
    fn lose(&self) {
        if !self.look(|seen| std::mem::replace(&mut seen.lost, true)) {
            tracing::warn!(
                after = ?adaptive_clock::stretch(self.patience),
                "no quorum: this node finds no leader that a quorum follows, and refuses requests until it does"
            );
        }
    }

    fn look<T>(&self, look: impl FnOnce(&mut Seen) -> T) -> T {
        // A panic leaves what was seen.
        look(&mut self.seen.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Looks for the quorum until the replica is gone.
pub(crate) async fn watch(inner: Weak<Inner>) {
    while let Some(inner) = inner.upgrade().filter(|inner| !inner.has_stopped()) {
        let pause = inner.look_for_quorum().await;
        drop(inner);
        tokio::time::sleep(pause).await;
    }
}

impl Inner {
    /// Makes a round if there was none lately; the pause until the next look.
    async fn look_for_quorum(&self) -> Duration {
        if !self.is_of_a_cluster() {
            // A node without a cluster has no quorum to lose.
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

    /// Ends the leadership of this node if it leads.
    ///
    /// openraft leaves a leader in office until it hears of a higher vote. So this node votes, in the next term, for a
    /// candidate that does not exist: it follows nobody then, its followers hear no heartbeats and may elect, and every
    /// leader of that term or a later one has a higher vote still. openraft refuses while a quorum acknowledges.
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
            // No voter has a longer log than this candidate claims, whatever is being appended.
            last_log_id: Some(LogId::new(leader_id, u64::MAX)),
            leadership_transfer: false,
        };
        match self.raft.vote(request).await {
            Ok(answer) if answer.vote_granted => tracing::warn!("this node led without a quorum and has stepped down"),
            Ok(_) => tracing::debug!("this node leads on: a quorum has acknowledged it after all"),
            Err(error) => tracing::debug!(%error, "raft has stopped"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_is_lost_once_and_found_by_the_next_round() {
        let quorum = Quorum::new(Duration::from_secs(4));
        let start = Instant::now();
        quorum.confirm(start);
        assert!(quorum.deadline() >= start + Duration::from_secs(4));
        quorum.lose();
        assert!(quorum.is_lost());
        quorum.lose();
        assert!(quorum.is_lost());
        // A round that began before others and ended after them is as good, and takes nothing back.
        quorum.confirm(start - Duration::from_millis(1));
        assert!(!quorum.is_lost());
        assert!(quorum.deadline() >= start + Duration::from_secs(4));
    }
}
