//! Quorum monitoring: tracks whether this node can reach a leader that has a quorum.
//!
//! A successful read barrier round proves both that the leader is reachable and that it has a quorum. Requests trigger
//! such rounds constantly, and an idle node runs one every second. If no round succeeds for several election timeouts,
//! this node has lost its quorum: `/readyz` and `cluster status` report it, requests fail fast, and a leader steps
//! down. Each transition is logged once.

use std::time::Duration;

use parking_lot::Mutex;
use tasks::Ticker;
use tokio::time::Instant;

use crate::base::raft::adaptive_clock;
use crate::protocol::read::Reads;

/// Probe if the last successful round is older than this.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a probe round.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay after a failed round.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Overshooting a deadline by more than this means that the node itself was suspended, which says nothing about the
/// quorum.
const SUSPEND_THRESHOLD: Duration = Duration::from_secs(1);

/// This node's view of the quorum.
pub(crate) struct Quorum {
    timeout: Duration,
    seen: Mutex<QuorumState>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct QuorumState {
    /// When the last successful round started.
    confirmed: Instant,
    lost: bool,
}

impl Quorum {
    /// The quorum counts as lost after `timeout` without a successful round. The timeout is increased if necessary,
    /// because an idle node probes only periodically.
    pub(crate) fn new(timeout: Duration) -> Self {
        let timeout = timeout.max(PROBE_INTERVAL + PROBE_TIMEOUT);
        Self { timeout, seen: Mutex::new(QuorumState { confirmed: Instant::now(), lost: false }) }
    }

    pub(crate) fn is_lost(&self) -> bool {
        self.with_state(|seen| seen.lost)
    }

    /// Records a successful round.
    pub(crate) fn confirm(&self, began: Instant) {
        let found = self.with_state(|seen| {
            seen.confirmed = seen.confirmed.max(began);
            std::mem::replace(&mut seen.lost, false)
        });
        if found {
            tracing::info!("quorum restored");
        }
    }

    /// Returns when the quorum will count as lost unless a round succeeds first.
    fn deadline(&self) -> Instant {
        self.with_state(|seen| seen.confirmed) + adaptive_clock::stretch(self.timeout)
    }

    /// Marks the quorum as lost.
    fn mark_lost(&self) {
        if !self.with_state(|seen| std::mem::replace(&mut seen.lost, true)) {
            tracing::warn!(
                after = ?adaptive_clock::stretch(self.timeout),
                "no quorum: this node cannot reach a leader with a quorum, and will reject requests until it can"
            );
        }
    }

    fn with_state<T>(&self, look: impl FnOnce(&mut QuorumState) -> T) -> T {
        look(&mut self.seen.lock())
    }
}

/// Monitors the quorum until the replica is dropped.
pub(crate) async fn watch(mut ticker: Ticker<Reads>) {
    let mut pause = Duration::ZERO;
    while let Some(reads) = ticker.tick(pause).await {
        pause = reads.probe_quorum().await;
    }
}

impl Reads {
    /// Runs a round unless a recent round succeeded. Returns the delay until the next probe.
    async fn probe_quorum(&self) -> Duration {
        if !self.eviction.is_in_cluster(&self.view) {
            // A node that is not in a cluster has no quorum to lose.
            self.quorum.confirm(Instant::now());
            return PROBE_INTERVAL;
        }
        let now = Instant::now();
        let age = now.saturating_duration_since(self.quorum.with_state(|seen| seen.confirmed));
        if age < PROBE_INTERVAL {
            return PROBE_INTERVAL - age;
        }
        let soon = now + adaptive_clock::stretch(PROBE_TIMEOUT);
        let last = self.quorum.deadline();
        let deadline = if self.quorum.is_lost() { soon } else { soon.min(last) };
        if self.rounds.round(deadline).await.is_ok() {
            return PROBE_INTERVAL;
        }
        let now = Instant::now();
        if now > deadline.max(last) + SUSPEND_THRESHOLD && !self.quorum.is_lost() {
            self.quorum.with_state(|seen| seen.confirmed = now);
        } else if now >= last {
            self.quorum.mark_lost();
            self.leader_state.step_down().await;
        }
        RETRY_PAUSE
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
        quorum.mark_lost();
        assert!(quorum.is_lost());
        quorum.mark_lost();
        assert!(quorum.is_lost());
        // A round that completes out of order still counts, and does not move the deadline back.
        quorum.confirm(start - Duration::from_millis(1));
        assert!(!quorum.is_lost());
        assert!(quorum.deadline() >= start + Duration::from_secs(4));
    }
}
