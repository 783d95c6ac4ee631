//! Backpressure for responses that clients have not read yet.
//!
//! A response stays in memory until the kernel has accepted all of it, so a client that acknowledges pings but does not
//! read could keep the response in memory indefinitely. Each port therefore has a byte budget for unsent responses, and
//! disconnects clients that do not read in time.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use http::Response;
use hyper::body::{Frame, SizeHint};
use parking_lot::Mutex;
use tasks::{BudgetPermit, FairBudget, Source};
use tokio::time::{Instant, sleep};

use crate::client_clock::ClientClock;

/// Bytes charged per response in addition to its body, for its headers, stream and task.
const OVERHEAD_BYTES: usize = 4 << 10;

/// A response extension that specifies the body's size when the size hint does not provide it.
#[derive(Clone, Copy, Debug)]
pub struct ResponseBytes(pub usize);

/// A response extension that marks an unbounded stream. Each message is charged and timed separately.
#[derive(Clone, Copy, Debug)]
pub struct UnboundedResponse;

/// A response extension that extends the send timeout for each message of an unbounded stream.
#[derive(Clone, Copy, Debug)]
pub struct ExtraSendTime(pub Duration);

/// The budget for unsent responses is exhausted. The client does not learn the outcome of its request.
#[derive(Debug, thiserror::Error)]
#[error("too many responses are waiting for clients that are not reading")]
pub(crate) struct SendBudgetExhausted;

/// The unsent responses of one connection, oldest first.
#[derive(Debug)]
pub(crate) struct SendQueue {
    /// The port's byte budget, shared between source addresses.
    budget: FairBudget,
    source: Source,
    waiting: Mutex<Waiting>,
}

#[derive(Debug, Default)]
struct Waiting {
    /// Sequence number of the first entry in `since`.
    first: u64,
    since: VecDeque<Option<Instant>>,
}

impl SendQueue {
    pub(crate) fn new(budget: FairBudget, source: Source) -> Arc<Self> {
        Arc::new(Self { budget, source, waiting: Mutex::default() })
    }

    /// Charges a response to the budget until its last byte is dropped or copied into the connection's bounded buffers.
    pub(crate) fn track(self: &Arc<Self>, response: Response<Body>) -> Result<Response<Body>, SendBudgetExhausted> {
        if response.extensions().get::<UnboundedResponse>().is_some() {
            let line = self.clone();
            let leisure = response.extensions().get().map_or(Duration::ZERO, |ExtraSendTime(more)| *more);
            return Ok(
                response.map(|body| Body::new(TrackedBody { body, budget: Accounting::PerMessage(line, leisure) }))
            );
        }
        let declared = response.extensions().get().map_or(0, |ResponseBytes(bytes)| *bytes);
        let body = usize::try_from(response.body().size_hint().lower()).unwrap_or(usize::MAX).max(declared);
        let reservation = self.reserve(body, Duration::ZERO)?;
        Ok(response.map(|body| Body::new(TrackedBody { body, budget: Accounting::PerResponse(reservation) })))
    }

    /// Reserves `bytes` and a slot at the back of the queue. The slot's send timeout is extended by `leisure`.
    fn reserve(self: &Arc<Self>, bytes: usize, leisure: Duration) -> Result<Arc<Reservation>, SendBudgetExhausted> {
        let bytes = self
            .budget
            .try_acquire(self.source, bytes.saturating_add(OVERHEAD_BYTES))
            .map_err(|_| SendBudgetExhausted)?;
        let mut waiting = self.waiting.lock();
        let number = waiting.first + waiting.since.len() as u64;
        waiting.since.push_back(Some(Instant::now() + leisure));
        drop(waiting);
        Ok(Arc::new(Reservation { line: self.clone(), number, _bytes: bytes }))
    }

    /// Resolves once a response has waited longer than `timeout`. Detection may take up to twice that time.
    pub(crate) async fn stalled(&self, clock: &ClientClock, timeout: Duration) {
        loop {
            let Some((number, since)) = self.oldest() else {
                sleep(timeout).await;
                continue;
            };
            let Some(end) = since.checked_add(timeout) else { return std::future::pending().await };
            // The node may have caused the wait so far, so the client gets a part of the timeout in any case.
            clock.sleep(end.duration_since(Instant::now()).max(timeout / 4)).await;
            if self.waiting.lock().first == number {
                return;
            }
        }
    }

    /// Returns the sequence number of the oldest response, and the start of its timeout.
    fn oldest(&self) -> Option<(u64, Instant)> {
        let waiting = self.waiting.lock();
        Some((waiting.first, (*waiting.since.front()?)?))
    }

    fn release(&self, number: u64) {
        let mut waiting = self.waiting.lock();
        let at = usize::try_from(number - waiting.first).unwrap_or(usize::MAX);
        if let Some(since) = waiting.since.get_mut(at) {
            *since = None;
        }
        while let Some(None) = waiting.since.front() {
            waiting.since.pop_front();
            waiting.first += 1;
        }
    }
}

/// The budget and queue slot of a response or message, held while any part of it is in memory.
struct Reservation {
    line: Arc<SendQueue>,
    number: u64,
    _bytes: BudgetPermit,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.line.release(self.number);
    }
}

/// A body whose chunks keep their reservation after they are yielded.
struct TrackedBody {
    body: Body,
    budget: Accounting,
}

/// How a body is charged.
enum Accounting {
    /// One reservation for the whole body.
    PerResponse(Arc<Reservation>),
    /// One reservation per message. The fields are the queue and the extra send time.
    PerMessage(Arc<SendQueue>, Duration),
}

/// A chunk that holds its reservation until dropped.
struct TrackedBytes {
    bytes: Bytes,
    _place: Arc<Reservation>,
}

impl AsRef<[u8]> for TrackedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpBody for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = std::task::ready!(Pin::new(&mut self.body).poll_frame(context));
        Poll::Ready(frame.map(|frame| {
            let bytes = match frame?.into_data() {
                Ok(bytes) => bytes,
                Err(trailers) => return Ok(trailers),
            };
            let reservation = match &self.budget {
                Accounting::PerResponse(reservation) => reservation.clone(),
                Accounting::PerMessage(line, leisure) => {
                    line.reserve(bytes.len(), *leisure).map_err(axum::Error::new)?
                }
            };
            Ok(Frame::data(Bytes::from_owner(TrackedBytes { bytes, _place: reservation })))
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response_of(bytes: usize) -> Response<Body> {
        Response::new(Body::from(vec![0; bytes]))
    }

    fn source(host: u8) -> Source {
        std::net::IpAddr::from([192, 0, 2, host]).into()
    }

    fn line(capacity: usize) -> (FairBudget, Arc<SendQueue>) {
        let budget = FairBudget::new(capacity, 100);
        (budget.clone(), SendQueue::new(budget, source(1)))
    }

    #[tokio::test]
    async fn unread_responses_do_not_block_other_sources() {
        let budget = FairBudget::new(1 << 20, 90);
        let [greedy, other] = [1, 2].map(|host| SendQueue::new(budget.clone(), source(host)));
        let _unread: Vec<_> = std::iter::from_fn(|| greedy.track(response_of(0)).ok()).collect();
        other.track(response_of(1_000)).unwrap();
    }

    #[tokio::test]
    async fn response_is_charged_until_last_chunk_drops() {
        let (budget, line) = line(2 * OVERHEAD_BYTES + 100);
        let mut one = line.track(response_of(100)).unwrap().into_body();
        assert_eq!(one.size_hint().exact(), Some(100));
        assert!(line.track(response_of(1)).is_err());
        let sent = std::future::poll_fn(|context| Pin::new(&mut one).poll_frame(context)).await.unwrap().unwrap();
        drop(one);
        let bytes = sent.into_data().unwrap();
        assert_eq!((bytes.len(), budget.in_use()), (100, OVERHEAD_BYTES + 100));
        drop(bytes);
        assert_eq!(budget.in_use(), 0);
        line.track(response_of(100)).unwrap();
    }

    #[tokio::test]
    async fn size_extension_overrides_size_hint() {
        let (budget, line) = line(1 << 20);
        let mut streamed = response_of(0);
        streamed.extensions_mut().insert(ResponseBytes(1 << 19));
        let kept = line.track(streamed).unwrap();
        assert_eq!(budget.in_use(), (1 << 19) + OVERHEAD_BYTES);
        drop(kept);
    }

    #[tokio::test(start_paused = true)]
    async fn stream_is_charged_only_for_unread_messages() {
        let (budget, line) = line(2 * OVERHEAD_BYTES);
        let messages = futures_util::stream::iter(["one", "two", "three"].map(Ok::<_, std::io::Error>));
        let mut endless = Response::new(Body::from_stream(messages));
        endless.extensions_mut().insert(UnboundedResponse);
        let mut endless = line.track(endless).unwrap().into_body();
        let mut next = async || {
            let frame = std::future::poll_fn(|context| Pin::new(&mut endless).poll_frame(context)).await.unwrap();
            frame.map(|frame| frame.into_data().unwrap())
        };
        let stall_timeout = Duration::from_secs(10);
        let is_stuck = async || {
            tokio::time::timeout(3 * stall_timeout, line.stalled(&ClientClock::default(), stall_timeout)).await.is_ok()
        };
        assert!(!is_stuck().await);
        let one = next().await.unwrap();
        assert_eq!((&*one, budget.in_use()), (&b"one"[..], OVERHEAD_BYTES + 3));
        assert!(next().await.is_err(), "there is capacity for one");
        assert!(is_stuck().await);
        drop(one);
        assert!(!is_stuck().await);
        assert_eq!(&*next().await.unwrap(), b"three");
        assert_eq!(budget.in_use(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn extra_send_time_delays_timeout() {
        let (_, line) = line(1 << 20);
        let mut endless = response_of(1);
        endless.extensions_mut().insert(UnboundedResponse);
        endless.extensions_mut().insert(ExtraSendTime(Duration::from_secs(30)));
        let mut endless = line.track(endless).unwrap().into_body();
        let unread = std::future::poll_fn(|context| Pin::new(&mut endless).poll_frame(context)).await.unwrap().unwrap();
        let is_stuck_within = async |seconds| {
            let clock = ClientClock::default();
            let stuck = line.stalled(&clock, Duration::from_secs(10));
            tokio::time::timeout(Duration::from_secs(seconds), stuck).await.is_ok()
        };
        assert!(!is_stuck_within(39).await);
        assert!(is_stuck_within(3).await);
        drop(unread);
    }

    #[tokio::test(start_paused = true)]
    async fn node_delay_is_not_a_stall() {
        let (_, line) = line(1 << 20);
        let clock = ClientClock::default();
        let timeout = Duration::from_secs(10);
        let _unread = line.track(response_of(1)).unwrap();
        tokio::time::advance(10 * timeout).await;

        let _waiting_for_turn = clock.stop();
        tokio::time::timeout(10 * timeout, line.stalled(&clock, timeout)).await.unwrap_err();
    }

    #[tokio::test(start_paused = true)]
    async fn queue_stalls_when_oldest_response_times_out() {
        let (_, line) = line(1 << 20);
        let timeout = Duration::from_secs(10);
        let stuck = tokio::spawn({
            let line = line.clone();
            async move { line.stalled(&ClientClock::default(), timeout).await }
        });
        // Every response is read in time, in any order.
        for _ in 0..5 {
            let [one, two, three] = [(), (), ()].map(|()| line.track(response_of(1)).unwrap());
            sleep(timeout / 2).await;
            drop(two);
            drop(one);
            drop(three);
        }
        assert!(line.waiting.lock().since.is_empty() && !stuck.is_finished());
        let unread = line.track(response_of(1)).unwrap();
        sleep(2 * timeout + Duration::from_millis(1)).await;
        assert!(stuck.is_finished());
        drop(unread);
    }
}
