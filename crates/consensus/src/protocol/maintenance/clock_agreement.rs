//! Wall clock agreement between nodes, required before irreversible operations.
//!
//! Log time is unsuitable, because a wrong clock may have pushed it into the future. Instead, the leader
//! repeatedly compares its clock with those of the other voters and waits until a quorum agrees with it in several
//! consecutive checks.
//!
//! An error that a quorum shares, or that of a single node, is covered by [`Clock::earliest`](crate::Clock::earliest).

use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use types::{NodeId, Timestamp, limits};

use crate::base::transport::client::PeerClient;
use crate::protocol::maintenance::Cleanup;

/// Timeout for reading a peer's clock. A peer that takes longer counts as disagreeing, because it is too uncertain when
/// its clock was read.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// Number of consecutive checks that must agree.
pub(crate) const CHECKS: u32 = 3;

/// A peer's clock reading, bracketed by two readings of the local clock.
#[derive(Clone, Copy, Debug)]
struct Reading {
    before: Timestamp,
    peer: Timestamp,
    after: Timestamp,
}

impl Reading {
    fn agrees(self) -> bool {
        [self.before, self.after].iter().all(|own| own.abs_diff(self.peer) <= limits::PURGE_CLOCK_SKEW)
    }
}

/// Returns the earliest time among the local time and the readings that agree with it, provided that those nodes form a
/// quorum.
fn agreed(own: Timestamp, readings: impl IntoIterator<Item = Reading>, quorum: usize) -> Option<Timestamp> {
    let agreeing: Vec<_> = readings.into_iter().filter(|reading| reading.agrees()).map(|r| r.peer).collect();
    (agreeing.len() + 1 >= quorum).then(|| agreeing.into_iter().fold(own, Timestamp::min))
}

/// Counts consecutive checks in which the clocks agreed.
#[derive(Debug, Default)]
pub(crate) struct Agreement(u32);

impl Agreement {
    /// Records the result of a check. Returns the agreed time after [`CHECKS`] consecutive successes.
    pub(crate) fn record_check(&mut self, checked: Option<Timestamp>) -> Option<Timestamp> {
        self.0 = if checked.is_some() { (self.0 + 1).min(CHECKS) } else { 0 };
        checked.filter(|_| self.0 == CHECKS)
    }
}

impl Cleanup {
    /// Runs one check. Returns a time that has passed according to this node and a quorum, or `None` if they disagree
    /// or this node is not the leader.
    pub(crate) async fn agreed_time(&self) -> Option<Timestamp> {
        if self.view.leader() != Some(self.id) {
            return None;
        }
        Some(self.quorum_time().await?.min(self.clock.earliest()))
    }

    pub(crate) async fn quorum_time(&self) -> Option<Timestamp> {
        let voters = self.view.voters();
        // A learner's own clock does not count.
        let needed = voters.len() / 2 + 1 + usize::from(!voters.contains(&self.id));
        let own = self.clock.now();
        let readings = join_all(voters.iter().filter(|id| **id != self.id).map(|id| self.read_clock(*id))).await;
        agreed(own, readings.into_iter().flatten(), needed)
    }

    async fn read_clock(&self, id: NodeId) -> Option<Reading> {
        let before = self.clock.now();
        let call = async |mut peer: PeerClient| peer.local_clock(pb::LocalClockRequest {}).await;
        let response = self.calls.call_peer(id, CLOCK_TIMEOUT, call).await.ok()?;
        Some(Reading { before, peer: Timestamp::from_millis(response.now_ms), after: self.clock.now() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_700_000_000_000;

    fn at(offset_ms: i64) -> Timestamp {
        Timestamp::from_millis(NOW.saturating_add_signed(offset_ms))
    }

    fn reading(offset_ms: i64) -> Reading {
        Reading { before: at(0), peer: at(offset_ms), after: at(10) }
    }

    #[test]
    fn quorum_must_agree_within_five_seconds() {
        let days = 400 * 86_400_000;
        let agreed = |peers: &[i64], quorum| agreed(at(0), peers.iter().map(|offset| reading(*offset)), quorum);
        assert_eq!(agreed(&[], 1), Some(at(0)));
        assert_eq!(agreed(&[], 2), None);
        assert_eq!(agreed(&[5_000, days], 2), Some(at(0)));
        assert_eq!(agreed(&[-4_990, -days], 2), Some(at(-4_990)));
        assert_eq!(agreed(&[5_001, -4_991], 2), None);
        assert_eq!(agreed(&[1, days, -days, 0], 3), Some(at(0)));
        assert_eq!(agreed(&[1, days, -days, days], 3), None);
    }

    #[test]
    fn local_clock_jump_invalidates_reading() {
        assert!(!Reading { before: at(0), peer: at(0), after: at(5_001) }.agrees());
        assert!(!Reading { before: at(-5_001), peer: at(0), after: at(0) }.agrees());
    }

    #[test]
    fn failed_check_resets_count() {
        let mut agreement = Agreement::default();
        let checks = [Some(1), Some(2), None, Some(4), Some(5), Some(6), Some(7), None, Some(9)];
        let reported = checks.map(|ms| agreement.record_check(ms.map(at)));
        assert_eq!(reported, [None, None, None, None, None, Some(at(6)), Some(at(7)), None, None]);
    }
}
