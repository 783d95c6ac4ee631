//! Request streams: frequent requests to a peer share one long-lived bidirectional gRPC stream per RPC.
//!
//! A unary call costs headers, trailers, several tasks and up to three socket writes. A message on an open stream costs
//! one write. The server responds to each request in order, so messages need no IDs.
//!
//! A stream grants nothing that a unary call would not:
//!
//! * The client opens a new stream whenever a unary call would use another connection or carry other metadata, and
//!   checks the server's boot report for every response.
//! * The server repeats its admission checks for every request. It stops reading when the connection starts draining,
//!   which happens at shutdown and when the caller's certificate or barrier key term is no longer acceptable.
//!
//! In both cases the server first responds to the requests that it has accepted, and then ends the stream with a status.
//! The client thus knows that the remaining requests were not processed.
//!
//! A stream is opened by its first request, and again by the first request after a failure.

use std::collections::HashMap;
use std::convert::Infallible;
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt, stream};
use net::ConnectionInfo;
use openraft::async_runtime::watch::WatchReceiver;
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status, Streaming};
use types::{NodeId, limits};

use crate::base::raft::adaptive_clock;
use crate::base::transport::calls::PeerCalls;
use crate::base::transport::client::{CallContext, Traffic};
use crate::base::transport::stub::PeerRpcClient;

/// Maximum number of requests without a response on one stream. Further requests fail immediately.
const MAX_IN_FLIGHT: usize = 64;
/// A stream is abandoned if it takes this long to open or to deliver the next response. Detection may take twice as
/// long. Keepalive pings detect a dead connection sooner.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The server's responses on one stream.
pub(crate) type Responses<R> = Pin<Box<dyn Stream<Item = Result<R, Status>> + Send>>;

/// Starts the RPC.
type Open<Q, R> = fn(PeerRpcClient, Requests<Q>) -> BoxFuture<'static, Result<Response<Streaming<R>>, Status>>;
/// A response with the metadata of its stream, or the status that ended the stream.
type Reply<R> = Result<(R, Arc<MetadataMap>), Status>;

pub(crate) type ConfirmLeaderStream = StreamingRpc<pb::ConfirmLeaderRequest, pb::ConfirmLeaderResponse>;

impl Default for ConfirmLeaderStream {
    fn default() -> Self {
        Self::new(Traffic::Control, |mut client, requests| {
            Box::pin(async move { client.confirm_leader(requests).await })
        })
    }
}

pub(crate) type ReadIndexStream = StreamingRpc<pb::ReadIndexRequest, pb::ReadIndexResponse>;

impl Default for ReadIndexStream {
    fn default() -> Self {
        Self::new(Traffic::Forward, |mut client, requests| Box::pin(async move { client.read_indexes(requests).await }))
    }
}

pub(crate) type ProposeStream = StreamingRpc<pb::ProposeRequest, pb::ProposeResponse>;

impl Default for ProposeStream {
    fn default() -> Self {
        Self::new(Traffic::Forward, |mut client, requests| {
            Box::pin(async move { client.propose_batches(requests).await })
        })
    }
}

/// A stream's request queue, and the context that the stream was opened with.
type CurrentStream<Q, R> = (CallContext, RequestQueue<Q, R>);

/// The client of one streaming RPC, with at most one current stream per peer.
pub(crate) struct StreamingRpc<Q, R> {
    traffic: Traffic,
    open: Open<Q, R>,
    streams: Mutex<HashMap<NodeId, CurrentStream<Q, R>>>,
}

impl<Q: Send + 'static, R: Send + 'static> StreamingRpc<Q, R> {
    fn new(traffic: Traffic, open: Open<Q, R>) -> Self {
        Self { traffic, open, streams: Mutex::default() }
    }

    /// Sends a request to `target` and waits for the response. Cancelling the call does not withdraw the request.
    ///
    /// # Errors
    /// [`was_not_accepted`] identifies a request that the peer has certainly not processed.
    pub(crate) async fn call(&self, calls: &PeerCalls, target: NodeId, request: Q) -> Result<R, Status> {
        let reply = self.submit(calls, target, request)?.await.unwrap_or_else(|_| Err(closed()));
        let (response, metadata) = reply.inspect_err(|status| calls.inspect_response(status))?;
        // The peer has processed the request, so the error must not look like a rejection.
        let report = calls.peers.boots.observe_report(target, &metadata);
        report.map_err(|status| Status::unavailable(status.message()))?;
        Ok(response)
    }

    /// Queues a request on the current stream to `target`, or on a new one.
    fn submit(&self, calls: &PeerCalls, target: NodeId, request: Q) -> Result<oneshot::Receiver<Reply<R>>, Status> {
        let membership = calls.view.server.borrow_watched().membership_config.clone();
        let node = membership.get_node(&target).ok_or_else(|| not_accepted("the peer is not a member"))?;
        let context = calls.peers.call_context(target, node);
        let mut streams = self.streams.lock();
        if let Some((opened_in, queue)) = streams.get_mut(&target)
            && *opened_in == context
            && queue.is_open()
        {
            return queue.push(request);
        }
        let client = calls.peers.calls(target, node, self.traffic).map_err(|error| {
            tracing::warn!(id = %target, %error, "cannot dial member");
            not_accepted("the peer cannot be dialled")
        })?;
        let (mut queue, requests, waiters) = RequestQueue::new();
        // Queue the request first, so that it receives the error if the stream fails to open.
        let reply = queue.push(request);
        tasks::spawn(waiters.complete_from((self.open)(client, requests)));
        // The previous stream ends after its last response.
        streams.insert(target, (context, queue));
        reply
    }
}

/// Returns whether a call failed because its stream did not accept the request, which was therefore not processed.
pub(crate) fn was_not_accepted(status: &Status) -> bool {
    status.code() == Code::Aborted
}

/// tonic never maps a transport error to this code.
fn not_accepted(reason: &'static str) -> Status {
    Status::aborted(reason)
}

fn closed() -> Status {
    Status::unavailable("the stream was closed")
}

fn stalled() -> Status {
    Status::deadline_exceeded("the stream has stalled")
}

/// The sending side of one stream. Both channels hold their items in the same order.
struct RequestQueue<Q, R> {
    requests: mpsc::Sender<Q>,
    waiters: mpsc::Sender<oneshot::Sender<Reply<R>>>,
}

impl<Q, R> RequestQueue<Q, R> {
    fn new() -> (Self, Requests<Q>, Waiters<R>) {
        let (requests, outgoing) = mpsc::channel(MAX_IN_FLIGHT);
        let (waiters, waiting) = mpsc::channel(MAX_IN_FLIGHT);
        (Self { requests, waiters }, Requests(outgoing), Waiters(waiting))
    }

    fn is_open(&self) -> bool {
        !self.requests.is_closed() && !self.waiters.is_closed()
    }

    /// Takes `&mut self` because concurrent calls could pair a response with the wrong request.
    fn push(&mut self, request: Q) -> Result<oneshot::Receiver<Reply<R>>, Status> {
        let (Ok(waiter_slot), Ok(request_slot)) = (self.waiters.try_reserve(), self.requests.try_reserve()) else {
            return Err(not_accepted("the stream is full or closed"));
        };
        let (waiter, reply) = oneshot::channel();
        waiter_slot.send(waiter);
        request_slot.send(request);
        Ok(reply)
    }
}

/// The request body of one stream.
struct Requests<Q>(mpsc::Receiver<Q>);

impl<Q> Stream for Requests<Q> {
    type Item = Q;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Q>> {
        self.0.poll_recv(context)
    }
}

/// The callers that are waiting for a response on one stream, in request order.
struct Waiters<R>(mpsc::Receiver<oneshot::Sender<Reply<R>>>);

impl<R> Waiters<R> {
    /// Delivers responses until the stream ends, and then fails the remaining waiters.
    async fn complete_from<S>(mut self, opening: impl Future<Output = Result<Response<S>, Status>>)
    where
        S: Stream<Item = Result<R, Status>> + Unpin,
    {
        let Err(status) = self.deliver(opening).await;
        self.0.close();
        while let Some(waiter) = self.0.recv().await {
            drop(waiter.send(Err(status.clone())));
        }
    }

    async fn deliver<S>(
        &mut self,
        opening: impl Future<Output = Result<Response<S>, Status>>,
    ) -> Result<Infallible, Status>
    where
        S: Stream<Item = Result<R, Status>> + Unpin,
    {
        let opened = timeout(adaptive_clock::stretch(STALL_TIMEOUT), opening).await.map_err(|_| stalled())??;
        let (metadata, mut responses, _) = opened.into_parts();
        let metadata = Arc::new(metadata);
        loop {
            let is_idle = self.0.is_empty();
            let response = match timeout(adaptive_clock::stretch(STALL_TIMEOUT), responses.next()).await {
                Ok(response) => response.ok_or_else(closed)??,
                Err(_) if is_idle => continue,
                Err(_) => return Err(stalled()),
            };
            let waiter = self.0.try_recv().map_err(|_| Status::internal("the peer sent an unsolicited response"))?;
            // The send fails if the caller was cancelled.
            drop(waiter.send(Ok((response, metadata.clone()))));
        }
    }
}

/// Serves one stream. `admit` authenticates the caller from the stream's metadata, once now and again for every request.
/// Requests are handled concurrently. An error from `handle` ends the stream, and must not look like a rejection, since
/// later requests may have been processed.
///
/// # Errors
/// Fails if `admit` rejects the caller.
pub(crate) fn serve<S, Q, R, F>(
    request: Request<S>,
    admit: impl Fn(&Request<()>) -> Result<NodeId, Status> + Send + 'static,
    handle: impl Fn(NodeId, Q) -> F + Send + 'static,
) -> Result<Responses<R>, Status>
where
    S: Stream<Item = Result<Q, Status>> + Send + 'static,
    Q: Send + 'static,
    R: Send + 'static,
    F: Future<Output = Result<R, Status>> + Send + 'static,
{
    let draining = draining(&request);
    let (metadata, extensions, requests) = request.into_parts();
    let head = Request::from_parts(metadata, extensions, ());
    admit(&head)?;
    let requests = requests.take_until(draining).chain(stream::iter([Err(not_accepted("the stream is closing"))]));
    let accepted = requests.scan(false, move |has_rejected, request| {
        if *has_rejected {
            return ready(None);
        }
        let handling = request.and_then(|request| Ok(handle(admit(&head)?, request)));
        *has_rejected = handling.is_err();
        ready(Some(handling))
    });
    Ok(Box::pin(accepted.map(with_timeout).buffered(MAX_IN_FLIGHT)))
}

/// Bounds the time for which a request can delay the responses behind it.
async fn with_timeout<R>(handling: Result<impl Future<Output = Result<R, Status>>, Status>) -> Result<R, Status> {
    timeout(limits::FORWARD_TIMEOUT, handling?).await.map_err(|_| stalled())?
}

/// Resolves when the connection of `request` starts draining.
pub(crate) fn draining<T>(request: &Request<T>) -> BoxFuture<'static, ()> {
    let connection = request.extensions().get::<ConnectionInfo>();
    Box::pin(connection.map(|connection| connection.leaving.clone()).unwrap_or_default().draining())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use net::DrainSignal;
    use tokio::time::sleep;

    use super::*;

    /// A stream to a server that echoes each request after that many milliseconds.
    struct Echo {
        queue: RequestQueue<u64, u64>,
        /// Number of admission checks that will still pass.
        admissions: Arc<AtomicU64>,
        handled: Arc<AtomicU64>,
        leaving: DrainSignal,
    }

    impl Echo {
        fn open() -> Self {
            let (queue, requests, waiters) = RequestQueue::new();
            let admissions = Arc::new(AtomicU64::new(u64::MAX));
            let handled = Arc::new(AtomicU64::new(0));
            let echo = Self {
                queue,
                admissions: admissions.clone(),
                handled: handled.clone(),
                leaving: DrainSignal::default(),
            };
            let mut request = Request::new(requests.map(Ok));
            request.extensions_mut().insert(ConnectionInfo {
                peer_addr: ([127, 0, 0, 1], 1).into(),
                peer_identity: None,
                client_identity: None,
                leaf: None,
                tls: None,
                leaving: echo.leaving.clone(),
                clock: net::ClientClock::default(),
            });
            let admit = move |_: &Request<()>| match admissions.fetch_sub(1, Ordering::Relaxed) {
                0 => Err(Status::permission_denied("removed")),
                _ => Ok(NodeId(2)),
            };
            let handle = move |_, millis| {
                handled.fetch_add(1, Ordering::Relaxed);
                async move {
                    sleep(Duration::from_millis(millis)).await;
                    Ok(millis)
                }
            };
            tokio::spawn(waiters.complete_from(ready(serve(request, admit, handle).map(Response::new))));
            echo
        }

        fn send(&mut self, millis: u64) -> impl Future<Output = Result<u64, Code>> + use<> {
            outcome(self.queue.push(millis).unwrap())
        }
    }

    async fn outcome(reply: oneshot::Receiver<Reply<u64>>) -> Result<u64, Code> {
        reply.await.unwrap().map(|(response, _)| response).map_err(|status| status.code())
    }

    #[tokio::test(start_paused = true)]
    async fn response_to_cancelled_request_is_discarded() {
        let mut echo = Echo::open();
        drop(echo.send(30));
        let slow = echo.send(20);
        let fast = echo.send(10);
        assert_eq!((fast.await, slow.await), (Ok(10), Ok(20)));
    }

    #[tokio::test(start_paused = true)]
    async fn rejection_follows_accepted_requests_and_ends_stream() {
        let mut echo = Echo::open();
        echo.admissions.store(1, Ordering::Relaxed);
        let accepted = echo.send(30);
        let rejected = echo.send(1);
        let later = echo.send(2);
        assert_eq!(accepted.await, Ok(30));
        assert_eq!((rejected.await, later.await), (Err(Code::PermissionDenied), Err(Code::PermissionDenied)));
        assert_eq!(echo.handled.load(Ordering::Relaxed), 1);
        assert!(!echo.queue.is_open());
    }

    #[tokio::test(start_paused = true)]
    async fn draining_completes_accepted_requests_only() {
        let mut echo = Echo::open();
        let first = echo.send(1);
        let accepted = echo.send(30);
        assert_eq!(first.await, Ok(1));
        echo.leaving.start_draining();
        let late = echo.send(2);
        assert_eq!((accepted.await, late.await), (Ok(30), Err(Code::Aborted)));
        assert_eq!(echo.handled.load(Ordering::Relaxed), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_stream_stays_open_but_hung_request_ends_it() {
        let mut echo = Echo::open();
        sleep(Duration::from_secs(3_600)).await;
        assert_eq!(echo.send(1).await, Ok(1));
        let hung = echo.send(3_600_000);
        let behind = echo.send(1);
        assert_eq!((hung.await, behind.await), (Err(Code::DeadlineExceeded), Err(Code::DeadlineExceeded)));
    }

    #[tokio::test(start_paused = true)]
    async fn unresponsive_peer_fills_queue_and_is_abandoned() {
        let (mut queue, _requests, waiters) = RequestQueue::<u64, u64>::new();
        tokio::spawn(waiters.complete_from(ready(Ok(Response::new(stream::pending())))));
        let replies: Vec<_> = (0..MAX_IN_FLIGHT).map(|_| queue.push(0).unwrap()).collect();
        assert!(was_not_accepted(&queue.push(0).unwrap_err()));
        for reply in replies {
            assert_eq!(outcome(reply).await, Err(Code::DeadlineExceeded));
        }
        assert!(!queue.is_open());
    }
}
