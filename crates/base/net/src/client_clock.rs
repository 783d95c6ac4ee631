//! Timeouts that count only the time for which a client is responsible.
//!
//! A server that is paused, or that leaves a connection unread, must not blame the client for the silence. The clock
//! therefore stops while the connection waits for its turn. A pause of the process cannot be observed in advance, so
//! timeouts run in steps: a pause of any length uses up at most one of them.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep};

const STEPS: u32 = 4;
/// The length of an extra, last step. Timers can fire before sockets are polled, so after a pause the process needs a
/// moment to see what has arrived.
const GRACE: Duration = Duration::from_millis(100);

/// The clock of one connection. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct ClientClock(Arc<Mutex<Stops>>);

#[derive(Debug, Default)]
struct Stops {
    /// The total length of the stops that have ended.
    past: Duration,
    current_since: Option<Instant>,
}

/// The client took too long.
#[derive(Debug, thiserror::Error)]
#[error("timed out")]
pub struct ClientTimedOut;

impl ClientClock {
    /// Resolves once the client has had at least `duration`.
    pub fn sleep(&self, duration: Duration) -> ClientSleep {
        let mut timer = ClientSleep {
            clock: self.clone(),
            duration,
            counted: Duration::ZERO,
            stopped: Duration::ZERO,
            step: Box::pin(sleep(Duration::ZERO)),
        };
        timer.start_step();
        timer
    }

    /// Runs `future`, which waits for the client.
    ///
    /// # Errors
    /// Fails if it is still pending after the client has had `duration`.
    pub async fn timeout<T>(&self, duration: Duration, future: impl Future<Output = T>) -> Result<T, ClientTimedOut> {
        tokio::select! {
            biased;
            output = future => Ok(output),
            // The block creates no timer for a future that is ready at once.
            () = async { self.sleep(duration).await } => Err(ClientTimedOut),
        }
    }

    /// Stops the clock until the guard is dropped. Stops must not overlap.
    pub(crate) fn stop(&self) -> Stopped {
        self.0.lock().current_since = Some(Instant::now());
        Stopped(self.clone())
    }

    fn time_stopped(&self) -> Duration {
        let stops = self.0.lock();
        stops.past + stops.current_since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

/// Restarts a clock when dropped.
pub(crate) struct Stopped(ClientClock);

impl Drop for Stopped {
    fn drop(&mut self) {
        let mut stops = self.0.0.lock();
        if let Some(since) = stops.current_since.take() {
            stops.past += since.elapsed();
        }
    }
}

/// The future of [`ClientClock::sleep`].
#[derive(Debug)]
pub struct ClientSleep {
    clock: ClientClock,
    duration: Duration,
    /// The client's share of the completed steps.
    counted: Duration,
    /// How long the clock had been stopped when the current step began.
    stopped: Duration,
    step: Pin<Box<Sleep>>,
}

impl ClientSleep {
    fn step_length(&self) -> Duration {
        self.duration.saturating_sub(self.counted).min(self.duration / STEPS).max(GRACE)
    }

    fn start_step(&mut self) {
        self.stopped = self.clock.time_stopped();
        let length = self.step_length();
        self.step.set(sleep(length));
    }
}

impl Future for ClientSleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = self.get_mut();
        while this.counted < this.duration.saturating_add(GRACE) {
            ready!(this.step.as_mut().poll(context));
            let stopped = this.clock.time_stopped().saturating_sub(this.stopped);
            this.counted += this.step_length().saturating_sub(stopped);
            this.start_step();
        }
        Poll::Ready(())
    }
}

impl hyper::rt::Sleep for ClientSleep {}

/// Applies the clock to hyper's header and ping timeouts.
impl hyper::rt::Timer for ClientClock {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Self::sleep(self, duration))
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Self::sleep(self, deadline.saturating_duration_since(self.now())))
    }

    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, timeout};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn silent_client_times_out() {
        let began = Instant::now();
        ClientClock::default().sleep(LIMIT).await;
        assert_eq!(began.elapsed(), LIMIT + GRACE);
    }

    #[tokio::test(start_paused = true)]
    async fn wait_for_a_turn_does_not_count() {
        let clock = ClientClock::default();
        let mut timer = clock.sleep(LIMIT);
        timeout(LIMIT / 2, &mut timer).await.unwrap_err();

        let stopped = clock.stop();
        timeout(100 * LIMIT, &mut timer).await.unwrap_err();
        drop(stopped);

        let resumed = Instant::now();
        timer.await;
        assert_eq!(resumed.elapsed(), LIMIT / 2 + GRACE);
    }

    #[tokio::test(start_paused = true)]
    async fn pause_uses_up_one_step() {
        for (before, after) in [(Duration::ZERO, LIMIT * 3 / 4 + GRACE), (LIMIT * 9 / 10, GRACE)] {
            let mut timer = ClientClock::default().sleep(LIMIT);
            timeout(before, &mut timer).await.unwrap_err();
            advance(100 * LIMIT).await;

            let resumed = Instant::now();
            timer.await;
            assert_eq!(resumed.elapsed(), after);
        }
    }
}
