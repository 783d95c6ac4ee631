//! Runs open-ended requests away from the thread that runs Raft.
//!
//! An offloaded future is polled on the blocking thread pool, in short turns for which clients queue round-robin. It
//! holds no thread while it waits. One that never yields occupies a thread of its own client's share, and nothing else.
//!
//! There is no second runtime: the tasks, timers and peer connections that a request creates belong to the caller's
//! runtime, so consensus never depends on these threads.

use std::num::NonZero;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tasks::{FairPool, PoolLimits, Source};
use tokio::sync::Notify;
use types::{AccountId, ApiError, ErrorCode, limits};

use crate::pipeline::caller::Caller;
use crate::pipeline::throttle::BUSY;
use crate::service::Service;

/// A turn ends at the first yield after this time.
const TURN: Duration = Duration::from_millis(2);
/// There is one thread per core, within these bounds. The minimum leaves threads for other clients on any machine.
const MIN_THREADS: usize = 4;
const MAX_THREADS: usize = 64;
const SHARE_PERCENT: u8 = 50;

tokio::task_local! {
    /// Set during a turn.
    static IN_TURN: ();
}

impl Service {
    /// Runs `work` off the calling thread, within the share of the caller's account. Dropping the returned future
    /// cancels the work at the end of its current turn.
    ///
    /// # Errors
    /// ServiceUnavailable if the queue is full, or OutcomeUnknown if the work had already started by then.
    /// InternalService if the work panics.
    pub async fn offload<T: Send + 'static>(
        &self,
        caller: &Caller,
        work: BoxFuture<'static, T>,
    ) -> Result<T, ApiError> {
        self.offload.run(|| self.client_of(caller), work).await
    }

    /// Verifies the credential, so that nobody can use up another account's share. This grants nothing.
    fn client_of(&self, caller: &Caller) -> Client {
        let published = self.replica().local_state();
        let now = self.pipeline.clock.latest();
        let authenticated = self.pipeline.authenticator.authenticate(&caller.credential, &published.state, now);
        let account = authenticated.ok().and_then(|authenticated| authenticated.principal.account());
        account.map_or(Client::Unauthenticated(caller.peer.map(Source::from)), Client::Account)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Client {
    Account(AccountId),
    Unauthenticated(Option<Source>),
}

/// The threads for offloaded work. Clones share them.
#[derive(Clone)]
pub(crate) struct Offload(FairPool<Client>);

impl Default for Offload {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        Self::new(cores.clamp(MIN_THREADS, MAX_THREADS), limits::REQUESTS_IN_FLIGHT)
    }
}

impl Offload {
    fn new(threads: usize, waiters: usize) -> Self {
        Self(FairPool::new(PoolLimits { capacity: threads, share_percent: SHARE_PERCENT, waiters }))
    }

    async fn run<T: Send + 'static>(
        &self,
        client: impl FnOnce() -> Client,
        mut work: BoxFuture<'static, T>,
    ) -> Result<T, ApiError> {
        // A console page calls operations during its own turns.
        if IN_TURN.try_with(|()| ()).is_ok() {
            return Ok(work.await);
        }
        let client = client();
        let wakeup = Arc::<Wakeup>::default();
        let mut thread =
            self.0.acquire(client).await.map_err(|_| ApiError::new(ErrorCode::ServiceUnavailable, BUSY))?;
        loop {
            let waker = wakeup.clone();
            let turn = tasks::blocking(move || {
                let _thread = thread;
                (IN_TURN.sync_scope((), || take_turn(&mut work, &waker)), work)
            });
            work = match turn.await.map_err(|_| ErrorCode::InternalService)? {
                (Poll::Ready(output), _) => return Ok(output),
                (Poll::Pending, unfinished) => unfinished,
            };
            wakeup.0.notified().await;
            thread = self.0.acquire(client).await.map_err(|_| ErrorCode::OutcomeUnknown)?;
        }
    }
}

/// Polls `work` until it finishes, waits for something, or has used up its turn.
fn take_turn<T>(work: &mut BoxFuture<'static, T>, wakeup: &Arc<Wakeup>) -> Poll<T> {
    let _span = tracing::debug_span!("turn").entered();
    let started = Instant::now();
    let waker = Waker::from(wakeup.clone());
    loop {
        let poll = work.poll_unpin(&mut Context::from_waker(&waker));
        if poll.is_ready() || started.elapsed() >= TURN || wakeup.0.notified().now_or_never().is_none() {
            return poll;
        }
    }
}

/// Remembers that a future was woken until it is polled again.
#[derive(Default)]
struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use tokio::sync::oneshot;

    use super::*;

    fn run<T: Send + 'static>(
        offload: &Offload,
        account: u64,
        work: impl Future<Output = T> + Send + 'static,
    ) -> BoxFuture<'static, Result<T, ErrorCode>> {
        let offload = offload.clone();
        let client = move || Client::Account(AccountId::from_number(account).unwrap());
        Box::pin(async move { offload.run(client, Box::pin(work)).await.map_err(|error| error.code) })
    }

    #[tokio::test]
    async fn work_that_never_yields_delays_only_its_own_account() {
        let offload = Offload::new(2, 1);
        let (release, released) = mpsc::channel();
        let mut stuck = run(&offload, 1, async move { released.recv().unwrap() });
        let mut queued = run(&offload, 1, async {});
        assert_eq!(((&mut stuck).now_or_never(), (&mut queued).now_or_never()), (None, None));
        assert_eq!(run(&offload, 1, async {}).await, Err(ErrorCode::ServiceUnavailable));
        assert_ne!(run(&offload, 2, async { thread::current().id() }).await.unwrap(), thread::current().id());
        release.send(()).unwrap();
        assert_eq!((stuck.await, queued.await), (Ok(()), Ok(())));
    }

    #[tokio::test]
    async fn waiting_and_yielding_free_the_thread() {
        let offload = Offload::new(1, 8);
        let (stop, mut stopped) = oneshot::channel();
        let (wake, woken) = oneshot::channel();
        let busy = async move {
            while stopped.try_recv().is_err() {
                tokio::task::yield_now().await;
            }
            wake.send(()).unwrap();
        };
        let last = async { stop.send(()).unwrap() };
        let results = tokio::join!(run(&offload, 1, woken), run(&offload, 1, busy), run(&offload, 1, last));
        assert_eq!(results, (Ok(Ok(())), Ok(()), Ok(())));
    }

    #[tokio::test]
    async fn nested_work_shares_the_turn() {
        let offload = Offload::new(1, 0);
        assert_eq!(run(&offload, 1, run(&offload, 1, async {})).await, Ok(Ok(())));
    }

    #[tokio::test]
    async fn panic_fails_only_its_request() {
        let offload = Offload::new(1, 0);
        assert_eq!(run::<()>(&offload, 1, async { panic!("on purpose") }).await, Err(ErrorCode::InternalService));
        assert_eq!(run(&offload, 1, async {}).await, Ok(()));
    }
}
