//! Background tasks and their [`Supervisor`], blocking work, and the [`FairPool`] and [`FairBudget`] that share a node's
//! capacity between its clients.
//!
//! Tokio's task machinery is monomorphized for every future type and every scheduler. The functions here box the work
//! first so that it is compiled only once, at the cost of one allocation per task.

mod fair_budget;
mod fair_pool;
mod meter;
#[cfg(feature = "simulation")]
pub mod simulation;
mod supervisor;
pub mod thread_heap;

use std::any::Any;
use std::pin::Pin;
use std::{error, fmt};

pub use fair_budget::{BudgetPermit, FairBudget};
pub use fair_pool::{Exhausted, FairPool, Permit, PoolKey, PoolLimits, PoolUsage, Source};
pub use meter::Meter;
pub use supervisor::{Spawner, Supervisor, TaskPanicked, Ticker};
use tokio::task::JoinHandle;

type BoxedTask = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Spawns a short-lived task. Dropping the handle does not cancel it. Start a node's loops with a [`Spawner`] instead.
pub fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(task))
}

#[inline(never)]
fn spawn_boxed(task: BoxedTask) -> JoinHandle<()> {
    tokio::spawn(on_this_host(task))
}

/// Prepares a future that is spawned other than through [`spawn`]. In a simulation, this assigns it to the caller's host.
pub fn on_this_host<F: Future<Output: Send> + Send + 'static>(task: F) -> impl Future<Output = F::Output> + Send {
    #[cfg(feature = "simulation")]
    let task: simulation::Task<_> = match simulation::Host::current() {
        Some(host) => host.adopt(Box::pin(task)),
        None => Box::pin(task),
    };
    task
}

/// Runs `work` on the blocking thread pool. It starts immediately and continues if the future is dropped.
///
/// # Errors
/// If `work` panicked, or the runtime shut down before it started.
pub fn blocking<T: Send + 'static, W: FnOnce() -> T + Send + 'static>(
    work: W,
) -> impl Future<Output = Result<T, Unfinished>> + Send + use<T, W> {
    let task = blocking_boxed(Box::new(move || Box::new(work())));
    async move {
        let result = task.await.ok().and_then(|result| result.downcast().ok());
        result.map(|result| *result).ok_or(Unfinished)
    }
}

type AnyResult = Box<dyn Any + Send>;

#[inline(never)]
fn blocking_boxed(work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    let work = supervisor::attribute_to_current_task(work);
    #[cfg(feature = "simulation")]
    if let Some(host) = simulation::Host::current() {
        return host.blocking(Box::new(work));
    }
    tokio::task::spawn_blocking(move || {
        let result = work();
        thread_heap::collect_if_due();
        result
    })
}

/// Blocking work panicked or was cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unfinished;

impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a task panicked or was cancelled")
    }
}

impl error::Error for Unfinished {}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn blocking_returns_result_or_panic_error() {
        assert_eq!(blocking(|| "done".to_owned()).await, Ok("done".to_owned()));
        assert_eq!(blocking::<u8, _>(|| panic!("on purpose")).await, Err(Unfinished));
    }

    #[tokio::test]
    async fn dropping_handle_does_not_cancel_work() {
        let (of_task, from_task) = oneshot::channel();
        let (of_thread, from_thread) = oneshot::channel();
        drop(spawn(async move { of_task.send(1).unwrap() }));
        drop(blocking(move || of_thread.send(2)));
        assert_eq!((from_task.await, from_thread.await), (Ok(1), Ok(2)));
    }
}
