//! Scales Raft's clock to match network latency and the length of elections.
//!
//! openraft reads its intervals (heartbeats, response timeouts, leases and elections) once at startup. All of them must
//! exceed a round trip and keep their proportions, so on a slow network the clock is slowed instead of the intervals
//! being changed. The slowdown factor is the *pace*: at a pace of 4, one second of Raft time lasts four real seconds.
//!
//! openraft gets the time from its runtime, which is a type rather than a value, so the clock is global to the process.
//! A process has one replica, except in tests, where each simulated host has its own clock.
//!
//! # Correctness
//! Raft's safety does not depend on clocks, and no read is served from a lease. The clock is monotonic.

use std::future::Future;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::sync::LazyLock;
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::{AsyncRuntime, OptionalSend, TokioRuntime};
use parking_lot::RwLock;
use tokio::time::Instant;

/// The maximum pace, which bounds the time to elect a new leader.
pub(crate) const MAX_PACE: u32 = 16;

/// Returns the factor by which Raft's clock is slower than real time. Initially 1.
pub(crate) fn current() -> u32 {
    with_clock(|clock| clock.pace)
}

/// Converts a duration in Raft time to real time at the current pace.
pub(crate) fn stretch(duration: Duration) -> Duration {
    duration.saturating_mul(current())
}

pub(crate) fn change(pace: u32) {
    with_lock(|lock| {
        let mut clock = lock.write();
        // Read the time under the lock, so that no reader can observe a later instant at the old pace.
        let now = Instant::now();
        clock.change(now, pace);
    });
}

fn with_clock<T>(look: impl FnOnce(&Clock) -> T) -> T {
    with_lock(|lock| look(&lock.read()))
}

fn with_lock<T>(work: impl FnOnce(&RwLock<Clock>) -> T) -> T {
    const START: fn() -> RwLock<Clock> = || RwLock::new(Clock::new(Instant::now()));
    static CLOCK: LazyLock<RwLock<Clock>> = LazyLock::new(START);
    #[cfg(test)]
    if let Some(host) = tasks::simulation::Host::current() {
        return work(&host.local(START));
    }
    work(&CLOCK)
}

/// A clock that runs slower than real time by an adjustable factor.
#[derive(Debug)]
struct Clock {
    pace: u32,
    /// Real time of the last pace change.
    changed: Instant,
    /// This clock's reading at that change.
    shown: Instant,
}

impl Clock {
    fn new(now: Instant) -> Self {
        Self { pace: 1, changed: now, shown: now }
    }

    fn at(&self, now: Instant) -> Instant {
        self.shown + now.saturating_duration_since(self.changed) / self.pace
    }

    fn change(&mut self, now: Instant, pace: u32) {
        *self = Self { pace: pace.clamp(1, MAX_PACE), changed: now, shown: self.at(now) };
    }
}

/// An instant on Raft's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RaftInstant(Instant);

impl openraft::Instant for RaftInstant {
    fn now() -> Self {
        with_clock(|clock| Self(clock.at(Instant::now())))
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(Self)
    }
}

impl Add<Duration> for RaftInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for RaftInstant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for RaftInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl SubAssign<Duration> for RaftInstant {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}

impl Sub for RaftInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}

/// The Tokio runtime with Raft's scaled clock.
#[derive(Debug)]
pub(crate) struct PacedRuntime(TokioRuntime);

impl AsyncRuntime for PacedRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = RaftInstant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        // Box the future, as the `tasks` crate does.
        let future: BoxFuture<'static, T::Output> = Box::pin(future);
        TokioRuntime::spawn(tasks::on_this_host(future))
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(stretch(duration))
    }

    fn sleep_until(deadline: RaftInstant) -> Self::Sleep {
        Self::sleep(deadline - <RaftInstant as openraft::Instant>::now())
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(stretch(duration), future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: RaftInstant, future: F) -> Self::Timeout<R, F> {
        Self::timeout(deadline - <RaftInstant as openraft::Instant>::now(), future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_is_continuous_across_pace_changes() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut clock = Clock::new(start);
        assert_eq!(clock.at(at(100)), at(100));
        clock.change(at(100), 4);
        assert_eq!((clock.at(at(100)), clock.at(at(500))), (at(100), at(200)));
        clock.change(at(500), 2);
        assert_eq!((clock.at(at(500)), clock.at(at(700))), (at(200), at(300)));
        clock.change(at(700), 0);
        assert_eq!((clock.pace, clock.at(at(800))), (1, at(400)));
        clock.change(at(800), MAX_PACE + 1);
        assert_eq!(clock.pace, MAX_PACE);
        // An instant that another thread read before the change.
        assert_eq!(clock.at(at(0)), at(400));
    }
}
