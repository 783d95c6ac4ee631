//! The lease under which a node votes and follows. The [epoch check](crate::protocol::epoch_check) grants it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::base::clock::Clock;
use crate::base::eligibility::conflict::Conflicts;
use crate::base::eligibility::uptime::Uptime;
use crate::base::raft::adaptive_clock;

/// The length of a lease in maximum election timeouts. An ordinary failover takes two, and therefore needs no survey.
const LEASE_ELECTIONS: u32 = 4;
const MIN_LEASE: Duration = Duration::from_secs(3);

/// This node's lease.
pub(crate) struct EpochLease {
    length: Duration,
    renewed: Mutex<Option<Renewal>>,
    /// Held during a survey that can grant the lease.
    pub(crate) surveying: Arc<tokio::sync::Mutex<()>>,
    /// The lease is void while this node must wait for another history.
    pub(crate) conflicts: Conflicts,
    /// The lease is void after a suspension, which the monotonic clock does not count, and after a pause, which a
    /// lease that was stretched for a slow network can outlast.
    pub(crate) uptime: Uptime,
}

#[derive(Clone, Copy)]
struct Renewal {
    at: Instant,
    wakeups: u64,
}

impl EpochLease {
    pub(crate) fn new(election_max: Duration, clock: Arc<dyn Clock>) -> Self {
        let length = (election_max * LEASE_ELECTIONS).max(MIN_LEASE);
        let uptime = Uptime::new(clock);
        Self { length, renewed: Mutex::default(), surveying: Arc::default(), conflicts: Conflicts::default(), uptime }
    }

    /// Renews the lease even if it has expired. A leader calls this when a follower, which has a lease, responds.
    ///
    /// `wakeups` is [`Uptime::wakeups`] from before the request, because a response can predate a suspension.
    pub(crate) fn renew(&self, wakeups: u64) {
        *self.renewed.lock() = Some(Renewal { at: Instant::now(), wakeups });
    }

    /// Extends the lease and returns `true`, unless it has expired or is void.
    pub(crate) fn extend(&self) -> bool {
        let mut renewed = self.renewed.lock();
        *renewed = renewed.filter(|renewal| self.is_recent(*renewal));
        let valid = renewed.as_mut().filter(|renewal| renewal.wakeups == self.uptime.wakeups());
        valid.map(|renewal| renewal.at = Instant::now()).is_some()
    }

    pub(crate) fn has_lease(&self) -> bool {
        let wakeups = self.uptime.wakeups();
        self.renewed.lock().is_some_and(|renewal| self.is_recent(renewal) && renewal.wakeups == wakeups)
    }

    /// Returns whether the lease is valid, or void only because of a suspension, a pause or a clock step.
    pub(crate) fn was_in_contact(&self) -> bool {
        self.renewed.lock().is_some_and(|renewal| self.is_recent(renewal))
    }

    fn is_recent(&self, renewal: Renewal) -> bool {
        !self.conflicts.must_wait() && renewal.at.elapsed() < adaptive_clock::stretch(self.length)
    }
}
