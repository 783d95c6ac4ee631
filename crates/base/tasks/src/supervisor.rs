//! Starts a node's long-lived tasks and threads, and reports their panics.
//!
//! Without supervision, a panic ends one task while the node keeps serving and stays the leader. A *critical* task's
//! panic stops the node, so that another one takes over. A task that processes tenants' data is *isolated* instead,
//! because one bad record would otherwise stop each leader in turn. A task's [blocking work](crate::blocking) counts
//! as part of it.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;
use std::{error, fmt, io, thread};

use tokio::sync::watch;
use tokio::task::JoinHandle;

tokio::task_local! {
    /// The supervised task that is being polled, if any.
    static CURRENT: (Spawner, &'static str);
}

/// Collects the panics of one node's tasks. Clones refer to the same supervisor.
#[derive(Clone, Debug, Default)]
pub struct Supervisor(watch::Sender<Panics>);

#[derive(Debug, Default)]
struct Panics {
    first_critical: Option<TaskPanicked>,
    isolated: BTreeSet<&'static str>,
}

/// A critical task has panicked. The panic's message is left out, because only the log may show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskPanicked {
    pub name: &'static str,
}

impl fmt::Display for TaskPanicked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} task panicked. This is a bug: report it with the log, and restart the process", self.name)
    }
}

impl error::Error for TaskPanicked {}

impl Supervisor {
    /// Returns a spawner for tasks whose panic stops the node.
    pub fn critical(&self) -> Spawner {
        Spawner { supervisor: self.clone(), is_critical: true, is_done: Arc::new(|| false) }
    }

    /// Returns a spawner for tasks whose panic is a health problem. Such a task is not restarted.
    pub fn isolated(&self) -> Spawner {
        Spawner { is_critical: false, ..self.critical() }
    }

    /// Waits until a critical task has panicked. The process must then exit.
    pub async fn failed(&self) -> TaskPanicked {
        let mut panics = self.0.subscribe();
        loop {
            if let Some(panicked) = panics.borrow_and_update().first_critical {
                return panicked;
            }
            // The channel cannot close while `self` holds a sender.
            let _open = panics.changed().await;
        }
    }

    /// Returns whether a critical task has panicked.
    pub fn has_failed(&self) -> bool {
        self.0.borrow().first_critical.is_some()
    }

    /// Returns the names of the isolated tasks that have panicked, in alphabetical order.
    pub fn panicked_tasks(&self) -> Vec<&'static str> {
        self.0.borrow().isolated.iter().copied().collect()
    }
}

/// Starts supervised tasks. Names are short noun phrases that operators see, such as "write queue".
#[derive(Clone)]
pub struct Spawner {
    supervisor: Supervisor,
    is_critical: bool,
    is_done: Condition,
}

type Condition = Arc<dyn Fn() -> bool + Send + Sync>;

impl fmt::Debug for Spawner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Spawner").field("is_critical", &self.is_critical).finish_non_exhaustive()
    }
}

impl Spawner {
    /// Returns a spawner whose [`Ticker`]s also end once `is_done` returns `true`.
    #[must_use]
    pub fn until(&self, is_done: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        let earlier = self.is_done.clone();
        Self { is_done: Arc::new(move || earlier() || is_done()), ..self.clone() }
    }

    /// Spawns a task. Dropping the handle does not cancel it, and cancelling it is not a failure.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let task = self.guard(name, Box::pin(task) as crate::BoxedTask);
        crate::spawn(async move { _ = task.await })
    }

    /// Spawns a loop that works on `owner` without keeping it alive.
    pub fn spawn_loop<T, F>(&self, name: &'static str, owner: &Arc<T>, run: impl FnOnce(Ticker<T>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let ticker = Ticker { owner: Arc::downgrade(owner), is_done: self.is_done.clone(), has_ticked: false };
        self.spawn(name, run(ticker));
    }

    /// Spawns a loop that sleeps for `pause` before each call of `turn`, until `owner` is dropped.
    pub fn every<T, F>(
        &self,
        name: &'static str,
        pause: Duration,
        owner: &Arc<T>,
        mut turn: impl FnMut(Arc<T>) -> F + Send + 'static,
    ) where
        T: Send + Sync + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_loop(name, owner, |ticker| async move {
            while let Some(owner) = ticker.after(pause).await {
                turn(owner).await;
            }
        });
    }

    /// Spawns a thread with the given name.
    pub fn spawn_thread(
        &self,
        name: &'static str,
        work: impl FnOnce() + Send + 'static,
    ) -> io::Result<thread::JoinHandle<()>> {
        let spawner = self.clone();
        thread::Builder::new().name(name.to_owned()).spawn(move || _ = spawner.catch(name, work))
    }

    /// Supervises a future that is spawned elsewhere, such as in a `JoinSet`. Its output is `None` after a panic.
    pub fn guard<F: Future>(&self, name: &'static str, task: F) -> impl Future<Output = Option<F::Output>> + use<F> {
        let spawner = self.clone();
        async move {
            let mut task = pin!(CURRENT.scope((spawner.clone(), name), task));
            poll_fn(|context| match spawner.catch(name, || task.as_mut().poll(context)) {
                Some(polled) => polled.map(Some),
                None => Poll::Ready(None),
            })
            .await
        }
    }

    /// Runs `work` on this thread. Returns `None` after a panic.
    fn catch<T>(&self, name: &'static str, work: impl FnOnce() -> T) -> Option<T> {
        catch_unwind(AssertUnwindSafe(work)).map_err(|_| self.report(name)).ok()
    }

    fn report(&self, name: &'static str) {
        tracing::error!(task = name, stops_node = self.is_critical, "a background task panicked");
        self.supervisor.0.send_modify(|panics| {
            if self.is_critical {
                panics.first_critical.get_or_insert(TaskPanicked { name });
            } else {
                panics.isolated.insert(name);
            }
        });
    }
}

/// Wraps work for another thread, so that its panic also counts as one of the supervised task that calls this, if any.
pub(crate) fn attribute_to_current_task<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let current = CURRENT.try_with(Clone::clone).ok();
    move || {
        catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
            if let Some((spawner, name)) = current {
                spawner.report(name);
            }
            resume_unwind(panic)
        })
    }
}

/// Lends a loop its owner for one turn at a time. Every method returns `None` once the loop should end: when the owner
/// has been dropped, or a condition of [`Spawner::until`] holds.
pub struct Ticker<T> {
    owner: Weak<T>,
    is_done: Condition,
    has_ticked: bool,
}

impl<T> Ticker<T> {
    /// Returns the owner without waiting.
    pub fn owner(&self) -> Option<Arc<T>> {
        self.owner.upgrade().filter(|_| !(self.is_done)())
    }

    /// Returns the owner after sleeping for `pause`.
    pub async fn after(&self, pause: Duration) -> Option<Arc<T>> {
        tokio::time::sleep(pause).await;
        self.owner()
    }

    /// Like [`Self::after`], except that the first call returns immediately.
    pub async fn tick(&mut self, pause: Duration) -> Option<Arc<T>> {
        if std::mem::replace(&mut self.has_ticked, true) { self.after(pause).await } else { self.owner() }
    }
}

impl<T> Clone for Ticker<T> {
    fn clone(&self) -> Self {
        Self { owner: self.owner.clone(), is_done: self.is_done.clone(), has_ticked: self.has_ticked }
    }
}

impl<T> fmt::Debug for Ticker<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticker").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::time::{Instant, sleep, timeout};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test]
    async fn first_critical_panic_fails_the_node() {
        let supervisor = Supervisor::default();
        supervisor.critical().spawn("first", async { panic!("on purpose") }).await.unwrap();
        supervisor.critical().spawn_thread("second", || panic!("on purpose")).unwrap().join().unwrap();
        assert_eq!(supervisor.failed().await, TaskPanicked { name: "first" });
        assert!(supervisor.panicked_tasks().is_empty());
    }

    #[tokio::test]
    async fn thread_panic_wakes_the_waiter() {
        let supervisor = Supervisor::default();
        let spawn = async { supervisor.critical().spawn_thread("writer", || panic!("on purpose")).unwrap() };
        let (failure, _thread) = tokio::join!(biased; supervisor.failed(), spawn);
        assert_eq!(failure.name, "writer");
    }

    #[tokio::test]
    async fn blocking_work_belongs_to_its_task() {
        let supervisor = Supervisor::default();
        let work = || crate::blocking::<u8, _>(|| panic!("on purpose"));
        assert!(work().await.is_err());
        assert!(!supervisor.has_failed());
        supervisor.critical().spawn("scrub", async move { _ = work().await }).await.unwrap();
        assert_eq!(supervisor.failed().await.name, "scrub");
    }

    #[tokio::test(start_paused = true)]
    async fn isolated_panic_is_only_reported() {
        let supervisor = Supervisor::default();
        supervisor.isolated().spawn("rotation", async { panic!("on purpose") }).await.unwrap();
        assert_eq!(supervisor.panicked_tasks(), ["rotation"]);
        assert!(timeout(SECOND, supervisor.failed()).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn returning_or_cancelling_is_not_a_failure() {
        let supervisor = Supervisor::default();
        supervisor.critical().spawn("returns", async {}).await.unwrap();
        supervisor.critical().spawn("cancelled", std::future::pending()).abort();
        assert!(timeout(SECOND, supervisor.failed()).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn loop_does_not_keep_its_owner_alive() {
        let turns = Arc::new(AtomicU32::new(0));
        let count = |turns: Arc<AtomicU32>| async move { _ = turns.fetch_add(1, Ordering::Relaxed) };
        Supervisor::default().critical().every("count", SECOND, &turns, count);
        sleep(SECOND * 7 / 2).await;
        assert_eq!(Arc::into_inner(turns).unwrap().into_inner(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn ticker_starts_at_once_and_ends_on_any_condition() {
        let start = Instant::now();
        let spawner = Supervisor::default().critical().until(move || start.elapsed() >= SECOND * 2).until(|| false);
        let owner = Arc::new(());
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        spawner.spawn_loop("tick", &owner, |mut ticker| async move {
            while ticker.tick(SECOND).await.is_some() {
                sender.send(start.elapsed()).unwrap();
            }
        });
        assert_eq!(receiver.recv().await, Some(Duration::ZERO));
        assert_eq!(receiver.recv().await, Some(SECOND));
        assert_eq!(receiver.recv().await, None);
    }
}
