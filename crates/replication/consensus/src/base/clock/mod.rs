//! The wall clock, guarded against temporary errors.
//!
//! A node's notions of the present are equal unless a system clock has jumped:
//!
//! | Method | After a jump of most clocks | Use |
//! |---|---|---|
//! | [`Clock::now`] | Follows at once | Certificates, MFA codes, audit records, health |
//! | [`Clock::latest`] | Follows at once | Signatures and sessions, which must not outlive their expiry |
//! | [`Clock::settled`] | Follows after a minute | Log timestamps, and the jobs that are scheduled from them |
//! | [`Clock::cutoff`] | Follows after up to 90 days | Irreversible actions |
//!
//! A job that compared [`Clock::now`] with the log timestamp of its last run would repeat throughout that minute.

mod cutoff;
pub(crate) mod probation_file;
mod timeline;

use std::fmt;

use parking_lot::Mutex;
use tokio::time::Instant;
use types::Timestamp;

pub use self::cutoff::Cutoff;
use self::timeline::{PeerOffsets, Probation, Timeline};

/// A wall clock. Without a guard, all methods return the same time.
pub trait Clock: Send + Sync {
    /// Returns the time that the system clocks of a quorum share.
    fn now(&self) -> Timestamp;

    fn guard(&self) -> Option<&ClockGuard> {
        None
    }

    /// Returns the time of the system clock, even if it is believed to be wrong.
    fn system(&self) -> Timestamp {
        self.guard().map_or_else(|| self.now(), |guard| (guard.system)())
    }

    /// Like [`Self::now`], but believes a system clock that is ahead until a quorum has contradicted it.
    fn latest(&self) -> Timestamp {
        self.guard().map_or_else(|| self.now(), |guard| guard.read(Timeline::latest))
    }

    /// Like [`Self::now`], but disregards a jump until it has lasted a minute.
    fn settled(&self) -> Timestamp {
        self.guard().map_or_else(|| self.now(), |guard| guard.read(Timeline::settled))
    }

    /// Returns the earliest time that it may be.
    fn cutoff(&self) -> Cutoff {
        Cutoff(self.guard().map_or_else(|| self.now(), |guard| guard.read(Timeline::earliest)))
    }
}

/// Follows a system clock, but continues on the monotonic clock when it jumps. The replica that uses the guard decides
/// with its peers whether to accept the jump.
pub struct ClockGuard {
    system: Box<dyn Fn() -> Timestamp + Send + Sync>,
    origin: Instant,
    timeline: Mutex<Timeline>,
}

/// A voter's clocks, as read at the instant `at`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerTime {
    pub(crate) at: Instant,
    pub(crate) system: Timestamp,
    pub(crate) settled: Timestamp,
}

impl fmt::Debug for ClockGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.timeline.fmt(f)
    }
}

impl ClockGuard {
    pub fn new(system: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        let timeline = Mutex::new(Timeline::new(offset(system(), 0)));
        Self { system: Box::new(system), origin: Instant::now(), timeline }
    }

    pub fn now(&self) -> Timestamp {
        self.read(Timeline::shared)
    }

    /// Returns how far the system clock is ahead of [`Clock::settled`], in milliseconds.
    pub fn ignored_jump_ms(&self) -> i64 {
        self.update(|timeline, _| timeline.ignored_jump())
    }

    /// Returns whether the settled time is consistent with the log time at startup and the time elapsed since. If log
    /// time is ahead nevertheless, this node has seen it jump, so it is not the clocks that are wrong.
    pub fn is_consistent_with_history(&self) -> bool {
        self.update(|timeline, _| timeline.is_consistent_with_history())
    }

    /// Records the log time and the probation that the node found on its disk at startup.
    pub(crate) fn resume_from(&self, log_time: Timestamp, unfinished: Option<Probation>) {
        if log_time > Timestamp::ZERO {
            self.update(|timeline, uptime| timeline.resume_from(offset(log_time, uptime), unfinished, uptime));
        }
    }

    pub(crate) fn probation(&self) -> Option<Probation> {
        self.update(|timeline, uptime| timeline.probation(uptime))
    }

    /// Returns whether the clock has been compared with those of the other voters since startup.
    pub(crate) fn is_compared(&self) -> bool {
        self.timeline.lock().is_compared()
    }

    /// Compares the clock with those of all other voters. `None` stands for a voter that did not respond.
    pub(crate) fn compare(&self, peers: &[Option<PeerTime>], log_time: Timestamp) {
        let offsets = |peer: PeerTime| {
            let uptime = self.uptime_at(peer.at);
            PeerOffsets { system: offset(peer.system, uptime), settled: offset(peer.settled, uptime) }
        };
        let peers: Vec<_> = peers.iter().map(|peer| peer.map(offsets)).collect();
        let moved_ms = self.update(|timeline, uptime| {
            let before = timeline.settled();
            timeline.compare(&peers, offset(log_time, uptime), uptime);
            timeline.settled().saturating_sub(before)
        });
        if moved_ms != 0 {
            tracing::warn!(moved_ms, "adjusted this node's time to match the voters' clocks");
        }
    }

    fn read(&self, select: fn(&Timeline) -> i64) -> Timestamp {
        let millis = self.update(|timeline, uptime| select(timeline).saturating_add(uptime));
        Timestamp::from_millis(u64::try_from(millis).unwrap_or_default())
    }

    fn update<T>(&self, work: impl FnOnce(&mut Timeline, i64) -> T) -> T {
        let mut timeline = self.timeline.lock();
        let uptime = self.uptime_at(Instant::now());
        timeline.observe_system(offset((self.system)(), uptime));
        work(&mut timeline, uptime)
    }

    fn uptime_at(&self, at: Instant) -> i64 {
        i64::try_from(at.duration_since(self.origin).as_millis()).unwrap_or(i64::MAX)
    }
}

fn offset(time: Timestamp, uptime: i64) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX) - uptime
}
