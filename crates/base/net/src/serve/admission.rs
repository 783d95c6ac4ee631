//! Admission control for a thread that is short of CPU.
//!
//! Tokio runs ready tasks in order, so with thousands of readable connections, every step of Raft would wait behind all
//! of them. Once tasks wait longer than [`TARGET_DELAY`], connections therefore queue here instead, and only a few are
//! read in each round of the scheduler. Waiting requests are not parsed, so they cost almost nothing. Responses and the
//! acknowledgements of pings are never delayed.
//!
//! Handshakes, new connections and established ones have separate queues. Probes and operators' commands use new
//! connections, so they overtake the clients that cause the load.
//!
//! Once a queue is long, most turns go to its newest connections, whose clients are still waiting for a response. In
//! strict order, a severe overload would leave the node reading only requests that have already timed out.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_rustls::server::TlsStream;

use super::inbox::Inbox;
use crate::client_clock::{ClientClock, Stopped};
use crate::transport::Socket;

/// How long a round of the scheduler may take before connections start to queue.
const TARGET_DELAY: Duration = Duration::from_millis(25);
/// A queue is long once its oldest connection has waited this long.
const LONG_WAIT: Duration = Duration::from_millis(500);
/// The oldest connections of a long queue get one in this many turns.
const OLDEST_TURN_INTERVAL: usize = 8;
/// A connection counts as new for this many turns.
const NEW_TURNS: u8 = 12;
/// A wait behind fewer connections is a stall, such as a paused machine, rather than a backlog.
const MIN_BACKLOG: usize = 64;
/// The process was paused if a sleep of this length took twice as long.
const PAUSE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// An extension of the requests that a connection sent while it waited in a long queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backlog {
    /// How long the connection waited to be read.
    pub waited: Duration,
    /// The number of requests before this one that were read after the same wait.
    pub position: usize,
}

/// The queues of one listener.
pub(super) struct Admission {
    handshakes: Arc<Queue>,
    new: Arc<Queue>,
    established: Arc<Queue>,
    pauses: Mutex<Pauses>,
}

/// The time for which the process has not run.
struct Pauses {
    total: Duration,
    checked: Instant,
}

impl Admission {
    /// Creates queues that each admit up to `turns_per_round` connections at a time.
    pub(super) fn new(turns_per_round: usize) -> Self {
        let queue = || Arc::new(Queue { turns_per_round, state: Mutex::default() });
        let pauses = Mutex::new(Pauses { total: Duration::ZERO, checked: Instant::now() });
        Self { handshakes: queue(), new: queue(), established: queue(), pauses }
    }

    /// Keeps [`Self::time_paused`] from counting the time in which the process is merely idle. Never returns.
    pub(super) async fn detect_pauses(self: Arc<Self>) {
        loop {
            self.time_paused();
            tokio::time::sleep(PAUSE_CHECK_INTERVAL).await;
        }
    }

    /// Returns the total length of the pauses so far.
    fn time_paused(&self) -> Duration {
        let mut pauses = self.pauses.lock();
        let now = Instant::now();
        let gap = now - std::mem::replace(&mut pauses.checked, now);
        if gap > 2 * PAUSE_CHECK_INTERVAL {
            pauses.total += gap;
        }
        pauses.total
    }

    /// Waits until a TLS handshake may start.
    pub(super) async fn admit_handshake(&self, clock: &ClientClock) {
        if let Some(place) = self.handshakes.join(clock) {
            let _stopping = place.admitted.await;
        }
    }
}

/// One connection's turns at reading. A turn lasts until the socket has no more data.
pub(super) struct Turns {
    admission: Arc<Admission>,
    phase: Phase,
    new_turns: u8,
    backlog: TurnBacklog,
    clock: ClientClock,
    /// `None` for HTTP/1.
    inbox: Option<Inbox>,
    /// The value of [`Admission::time_paused`] when the last turn began.
    time_paused: Duration,
}

enum Phase {
    Idle,
    Waiting(Place),
    Reading,
}

/// The backlog of a connection's latest turn. Clones share it.
#[derive(Clone, Default)]
pub(super) struct TurnBacklog(Arc<Mutex<Option<Backlog>>>);

impl TurnBacklog {
    /// Counts a request, and returns its extension.
    pub(super) fn next_request(&self) -> Option<Backlog> {
        let mut backlog = self.0.lock();
        let current = (*backlog)?;
        backlog.replace(Backlog { position: current.position + 1, ..current })
    }
}

impl Turns {
    pub(super) fn new(
        admission: Arc<Admission>,
        backlog: TurnBacklog,
        clock: ClientClock,
        inbox: Option<Inbox>,
    ) -> Self {
        let time_paused = admission.time_paused();
        Self { admission, phase: Phase::Idle, new_turns: NEW_TURNS, backlog, clock, inbox, time_paused }
    }

    /// Reads from `stream`. Only pings are read without a turn.
    pub(super) fn poll_read(
        &mut self,
        stream: &mut TlsStream<Socket>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (socket, session) = stream.get_mut();
        let needs_turn = match self.phase {
            Phase::Idle => {
                self.inbox.as_ref().is_some_and(|inbox| !inbox.is_empty())
                    || !session.wants_read()
                    || socket.as_tcp().is_some_and(|socket| socket.poll_read_ready(context).is_ready())
            }
            Phase::Waiting(_) => self.poll_begin(context).is_pending(),
            Phase::Reading => false,
        };
        if needs_turn {
            let must_wait = matches!(self.phase, Phase::Waiting(_)) || self.queue().is_congested();
            if must_wait && let Some(inbox) = &mut self.inbox {
                let ping = inbox.poll_ping(stream, context, buffer);
                if ping.is_ready() || inbox.is_empty() {
                    return ping;
                }
            }
            ready!(self.poll_begin(context));
        }
        let read = match &mut self.inbox {
            Some(inbox) => {
                ready!(inbox.poll_next_portion(context));
                inbox.poll_read(stream, context, buffer)
            }
            None => Pin::new(stream).poll_read(context, buffer),
        };
        if read.is_pending() {
            self.end();
        }
        read
    }

    fn queue(&self) -> &Arc<Queue> {
        if self.new_turns == 0 { &self.admission.established } else { &self.admission.new }
    }

    /// Waits for a turn, unless one is in progress.
    fn poll_begin(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if matches!(self.phase, Phase::Idle) {
            let place = self.queue().join(&self.clock);
            self.new_turns = self.new_turns.saturating_sub(1);
            *self.backlog.0.lock() = None;
            match place {
                Some(place) => self.phase = Phase::Waiting(place),
                None => self.begin(Duration::ZERO),
            }
        }
        if let Phase::Waiting(place) = &mut self.phase {
            let _stopping = ready!(place.admitted.poll_unpin(context));
            let waited = place.joined.elapsed();
            if place.ahead >= MIN_BACKLOG {
                *self.backlog.0.lock() = Some(Backlog { waited, position: 0 });
            }
            self.begin(waited);
        }
        Poll::Ready(())
    }

    fn begin(&mut self, waited: Duration) {
        self.phase = Phase::Reading;
        if let Some(inbox) = &mut self.inbox {
            let total = self.admission.time_paused();
            let paused = total.saturating_sub(std::mem::replace(&mut self.time_paused, total));
            inbox.excuse(waited + paused);
        }
    }

    /// Ends the turn in progress, if there is one.
    fn end(&mut self) {
        if matches!(self.phase, Phase::Reading) {
            self.phase = Phase::Idle;
        }
    }
}

/// A connection holds nothing during its turn, so a slow client cannot block the queue.
struct Queue {
    turns_per_round: usize,
    state: Mutex<QueueState>,
}

#[derive(Default)]
struct QueueState {
    waiting: VecDeque<Waiter>,
    /// The number of waiters that have left the queue since it formed.
    dequeued: usize,
    /// When the task that runs [`Queue::dispatch`] was spawned, if there is one.
    dispatching_since: Option<Instant>,
    /// The turns since that task last ended.
    unmeasured_turns: usize,
}

struct Waiter {
    admit: oneshot::Sender<()>,
    joined: Instant,
    _clock: Stopped,
}

impl QueueState {
    fn dequeue(&mut self) -> Option<Waiter> {
        self.dequeued += 1;
        let is_long = self.waiting.front()?.joined.elapsed() >= LONG_WAIT;
        if is_long && !self.dequeued.is_multiple_of(OLDEST_TURN_INTERVAL) {
            self.waiting.pop_back()
        } else {
            self.waiting.pop_front()
        }
    }
}

struct Place {
    admitted: oneshot::Receiver<()>,
    joined: Instant,
    ahead: usize,
}

impl Queue {
    /// Returns whether a connection that joins now has to wait.
    fn is_congested(&self) -> bool {
        self.state.lock().dispatching_since.is_some_and(|since| since.elapsed() >= TARGET_DELAY)
    }

    /// Returns `None` if the caller can proceed at once. Otherwise, stops `clock` until it is admitted.
    fn join(self: &Arc<Self>, clock: &ClientClock) -> Option<Place> {
        let mut state = self.state.lock();
        let Some(since) = state.dispatching_since else {
            state.unmeasured_turns += 1;
            if state.unmeasured_turns >= self.turns_per_round {
                state.dispatching_since = Some(Instant::now());
                drop(state);
                tasks::spawn(self.clone().dispatch());
            }
            return None;
        };
        if since.elapsed() < TARGET_DELAY {
            return None;
        }
        let (admit, admitted) = oneshot::channel();
        let ahead = state.waiting.len();
        let joined = Instant::now();
        state.waiting.push_back(Waiter { admit, joined, _clock: clock.stop() });
        Some(Place { admitted, joined, ahead })
    }

    /// Admits a few connections per round until none is waiting. The time until this first runs measures the delay.
    async fn dispatch(self: Arc<Self>) {
        let mut turns = 1;
        loop {
            let round = Instant::now();
            tokio::task::yield_now().await;
            // A turn can start one request or hundreds, so the number of turns follows the delay that they cause.
            turns = if round.elapsed() < TARGET_DELAY { turns + 1 } else { turns / 2 };
            turns = self.turns_per_round.min(turns).max(1);
            let mut state = self.state.lock();
            let admitted = std::iter::from_fn(|| state.dequeue()).filter_map(|waiter| waiter.admit.send(()).ok());
            if admitted.take(turns).count() < turns {
                *state = QueueState::default();
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::task::{JoinSet, yield_now};

    use super::*;

    const PER_ROUND: usize = 8;
    const CROWD: usize = 1_000;

    /// Advances the paused clock without letting any task run.
    fn stall(duration: Duration) {
        let _yielded = tokio::time::advance(duration).now_or_never();
    }

    fn try_turn(turns: &mut Turns) -> bool {
        let is_admitted = poll_fn(|context| turns.poll_begin(context)).now_or_never().is_some();
        turns.end();
        is_admitted
    }

    async fn take_turn(mut turns: Turns) -> TurnBacklog {
        poll_fn(|context| turns.poll_begin(context)).await;
        turns.backlog
    }

    fn new_connection(admission: &Arc<Admission>) -> Turns {
        Turns::new(admission.clone(), TurnBacklog::default(), ClientClock::default(), None)
    }

    fn established_connection(admission: &Arc<Admission>) -> Turns {
        let mut turns = new_connection(admission);
        assert!((0..100).all(|_| try_turn(&mut turns)), "nobody waits while the thread keeps up");
        turns
    }

    /// Returns established connections that have joined the queue.
    fn overload(admission: &Arc<Admission>, count: usize) -> Vec<Turns> {
        let mut crowd: Vec<Turns> = (0..count).map(|_| established_connection(admission)).collect();
        stall(TARGET_DELAY);
        assert!(!crowd.iter_mut().any(try_turn));
        crowd
    }

    #[tokio::test(start_paused = true)]
    async fn other_tasks_and_new_connections_overtake_a_backlog() {
        let admission = Arc::new(Admission::new(PER_ROUND));
        let crowd: JoinSet<_> = overload(&admission, CROWD).into_iter().map(take_turn).collect();
        let others = tokio::spawn({
            let admission = admission.clone();
            async move {
                yield_now().await;
                admission.admit_handshake(&ClientClock::default()).await;
                let new = new_connection(&admission);
                assert_eq!(take_turn(new).await.next_request(), None);
                admission.established.state.lock().waiting.len()
            }
        });
        assert!(others.await.unwrap() > CROWD * 9 / 10);
        assert_eq!(crowd.join_all().await.len(), CROWD);
        tokio::time::sleep(TARGET_DELAY).await;
        established_connection(&admission);
    }

    #[tokio::test(start_paused = true)]
    async fn long_queue_is_a_backlog_but_a_stall_is_not() {
        let waited = Duration::from_secs(3);
        for (count, is_backlog) in [(10, false), (CROWD, true)] {
            let mut crowd = overload(&Arc::new(Admission::new(PER_ROUND)), count);
            stall(waited);
            // The others never use their turns.
            let backlog = take_turn(crowd.pop().unwrap()).await;
            for position in 0..3 {
                assert_eq!(backlog.next_request(), is_backlog.then_some(Backlog { waited, position }));
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn long_queue_is_served_from_both_ends() {
        let admission = Arc::new(Admission::new(PER_ROUND));
        let mut crowd = overload(&admission, CROWD);
        stall(LONG_WAIT);
        take_turn(crowd.pop().unwrap()).await;
        take_turn(crowd.remove(0)).await;
        assert!(admission.established.state.lock().waiting.len() > CROWD * 9 / 10);
    }

    #[tokio::test(start_paused = true)]
    async fn clock_stops_while_a_connection_waits() {
        let admission = Arc::new(Admission::new(PER_ROUND));
        let turns = overload(&admission, CROWD).remove(0);
        let mut timer = turns.clock.sleep(Duration::ZERO);
        stall(LONG_WAIT);
        take_turn(turns).await;
        assert_eq!((&mut timer).now_or_never(), None);
        timer.await;
    }

    #[tokio::test(start_paused = true)]
    async fn handshakes_wait_while_the_thread_is_behind() {
        let admission = Admission::new(PER_ROUND);
        assert!((0..CROWD).all(|_| admission.admit_handshake(&ClientClock::default()).now_or_never().is_some()));
        stall(TARGET_DELAY);
        assert_eq!(admission.admit_handshake(&ClientClock::default()).now_or_never(), None);
        admission.admit_handshake(&ClientClock::default()).await;
    }
}
