//! Threads for work whose cost a tenant controls, shared fairly between accounts.

use std::sync::OnceLock;

use tasks::{FairPool, PoolLimits};
use types::{AccountId, ApiError, ErrorCode, Steps};

use super::Monitor;
use crate::pipeline::RequestContext;

/// Maximum number of concurrent jobs. Each account gets one thread, and accounts take turns when both threads are busy.
const THREADS: usize = 2;
/// Maximum number of requests waiting for a thread.
const WAITING_REQUESTS: usize = 1_024;

/// Runs jobs outside the async runtime's worker threads.
pub(super) struct Workers(FairPool<AccountId>);

impl Workers {
    pub(super) fn for_requests() -> Self {
        Self(FairPool::new(PoolLimits { capacity: THREADS, share_percent: 50, waiters: WAITING_REQUESTS }))
    }

    /// Creates workers for a leader loop. The queue is unbounded because the loop limits its own jobs.
    pub(super) fn for_leader() -> Self {
        Self(FairPool::new(PoolLimits { capacity: THREADS, share_percent: 50, waiters: usize::MAX }))
    }

    /// Runs `job` when it is the account's turn. The job must limit its own duration with a step budget.
    ///
    /// # Errors
    /// Throttling if the queue is full, InternalService if the job panics.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        account: AccountId,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let permit = self.0.acquire(account).await.map_err(|_| ErrorCode::Throttling)?;
        // The job owns the permit because it keeps running if this future is dropped.
        let job = tasks::blocking(move || {
            let _permit = permit;
            job()
        });
        job.await.map_err(|_| ErrorCode::InternalService.into())
    }
}

/// Runs part of a request on a worker thread, with the request's step budget.
///
/// # Errors
/// Any error from [`Workers::run`], or `ServiceUnavailable` after the request's deadline.
pub(super) async fn offload<T: Send + 'static>(
    ctx: &RequestContext<'_>,
    job: impl FnOnce(&Steps) -> T + Send + 'static,
) -> Result<T, ApiError> {
    let work = ctx.work.clone();
    let job = move || job(&work.steps);
    let Some(monitor) = ctx.extension::<OnceLock<Monitor>>().get() else {
        return tasks::blocking(job).await.map_err(|_| ErrorCode::InternalService.into());
    };
    let finished = monitor.workers.run(ctx.namespace.account, job);
    tokio::time::timeout_at(ctx.deadline.into(), finished).await.map_err(|_| ErrorCode::ServiceUnavailable)?
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn abandoned_jobs_cannot_starve_other_accounts() {
        let workers = Workers::for_requests();
        let [busy, other] = [1, 2].map(|number| AccountId::from_number(number).unwrap());
        let mut releases = Vec::new();
        for _ in 0..2 * THREADS {
            let (release, released) = mpsc::channel::<()>();
            assert!(workers.run(busy, move || released.recv()).now_or_never().is_none());
            releases.push(release);
        }
        assert_eq!(workers.0.in_use(), 1);
        assert_eq!(workers.run(other, || "served").await, Ok("served"));
    }
}
