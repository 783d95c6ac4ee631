//! The lease under which a node votes and follows. The [epoch check](crate::protocol::epoch_check) grants it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::base::eligibility::conflict::Conflicts;
use crate::base::raft::adaptive_clock;

/// The length of a lease in maximum election timeouts. An ordinary failover takes two, and therefore needs no survey.
const LEASE_ELECTIONS: u32 = 4;
const MIN_LEASE: Duration = Duration::from_secs(3);

/// This node's lease.
pub(crate) struct EpochLease {
    length: Duration,
    /// When the lease was last renewed.
    renewed: Mutex<Option<Instant>>,
    /// Held during a survey that can grant the lease.
    pub(crate) surveying: Arc<tokio::sync::Mutex<()>>,
    /// The lease is void while this node must wait for another history.
    pub(crate) conflicts: Conflicts,
}

impl EpochLease {
    pub(crate) fn new(election_max: Duration) -> Self {
        let length = (election_max * LEASE_ELECTIONS).max(MIN_LEASE);
        Self { length, renewed: Mutex::default(), surveying: Arc::default(), conflicts: Conflicts::default() }
    }

    /// Renews the lease even if it has expired. A leader calls this when a follower, which has a lease, responds.
    pub(crate) fn renew(&self) {
        *self.renewed.lock() = Some(Instant::now());
    }

    /// Extends the lease and returns `true`, unless it has expired.
    pub(crate) fn extend(&self) -> bool {
        let (mut renewed, now) = (self.renewed.lock(), Instant::now());
        let is_valid = self.is_valid_at(*renewed, now);
        *renewed = is_valid.then_some(now);
        is_valid
    }

    pub(crate) fn has_lease(&self) -> bool {
        self.is_valid_at(*self.renewed.lock(), Instant::now())
    }

    fn is_valid_at(&self, renewed: Option<Instant>, now: Instant) -> bool {
        !self.conflicts.must_wait()
            && renewed.is_some_and(|at| now.saturating_duration_since(at) < adaptive_clock::stretch(self.length))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_lease_cannot_be_extended() {
        let check = EpochLease::new(Duration::from_secs(60));
        assert!(!check.extend() && !check.has_lease());
        check.renew();
        assert!(check.extend() && check.has_lease());
        let now = Instant::now();
        assert!(!check.is_valid_at(Some(now), now + Duration::from_hours(24)));
    }
}
