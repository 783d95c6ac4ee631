//! Simulated hosts, which let a test run several nodes on one thread and on Tokio's paused clock.
//!
//! A host owns the tasks that are spawned from its tasks through this crate, so it can be paused or crashed as a whole.
//! Its blocking work runs on the test's thread. A thread that has not entered a host is unaffected.

use std::any::Any;
use std::cell::RefCell;
use std::fmt;
use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::task::JoinHandle;

pub(crate) type Task<T> = Pin<Box<dyn Future<Output = T> + Send>>;

thread_local! {
    static CURRENT: RefCell<Option<Host>> = const { RefCell::new(None) };
}

/// One run of a process. Clones refer to the same host.
#[derive(Clone)]
pub struct Host(Arc<Shared>);

struct Shared {
    name: String,
    blocking_delay: Box<dyn Fn() -> Duration + Send + Sync>,
    crashed: Notify,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    has_crashed: bool,
    /// While the host is paused, the tasks that have been woken.
    paused: Option<Vec<Waker>>,
    locals: Vec<Arc<dyn Any + Send + Sync>>,
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.name)
    }
}

impl Host {
    /// `blocking_delay` returns how long the next piece of blocking work takes.
    pub fn new(name: String, blocking_delay: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        let blocking_delay = Box::new(blocking_delay);
        Self(Arc::new(Shared { name, blocking_delay, crashed: Notify::new(), state: Mutex::default() }))
    }

    pub fn current() -> Option<Self> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Makes this the host of everything on this thread that belongs to no other host.
    pub fn enter(self) {
        CURRENT.set(Some(self));
    }

    /// Spawns a task on this host. If the host crashes, the task is dropped and the handle never resolves.
    pub fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        tokio::spawn(self.clone().adopt(Box::pin(task)))
    }

    /// Drops all of the host's tasks without polling them again.
    pub fn crash(&self) {
        self.state().has_crashed = true;
        self.0.crashed.notify_waiters();
    }

    /// Stops polling the host's tasks, as SIGSTOP would.
    pub fn pause(&self) {
        self.state().paused.get_or_insert_default();
    }

    pub fn resume(&self) {
        let woken = self.state().paused.take();
        woken.into_iter().flatten().for_each(Waker::wake);
    }

    /// Returns this host's value of a type that is a `static` in a real process.
    pub fn local<T: Any + Send + Sync>(&self, create: impl FnOnce() -> T) -> Arc<T> {
        let locals = &mut self.state().locals;
        locals.iter().find_map(|local| local.clone().downcast().ok()).unwrap_or_else(|| {
            let local = Arc::new(create());
            locals.push(local.clone());
            local
        })
    }

    pub(crate) fn blocking<T: Send + 'static>(&self, work: Box<dyn FnOnce() -> T + Send>) -> JoinHandle<T> {
        let delay = (self.0.blocking_delay)();
        self.spawn(async move {
            tokio::time::sleep(delay).await;
            work()
        })
    }

    pub(crate) fn adopt<T: Send + 'static>(self, task: Task<T>) -> Task<T> {
        Box::pin(async move {
            match self.run_until_crash(task).await {
                Some(output) => output,
                None => pending().await,
            }
        })
    }

    async fn run_until_crash<T>(&self, mut task: Task<T>) -> Option<T> {
        let mut crashed = pin!(self.0.crashed.notified());
        poll_fn(|context| {
            if self.state().has_crashed || crashed.as_mut().poll(context).is_ready() {
                return Poll::Ready(None);
            }
            if let Some(woken) = &mut self.state().paused {
                woken.push(context.waker().clone());
                return Poll::Pending;
            }
            let outer = CURRENT.replace(Some(self.clone()));
            let polled = task.as_mut().poll(context);
            CURRENT.set(outer);
            polled.map(Some)
        })
        .await
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }
}
