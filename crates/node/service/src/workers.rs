//! Threads for work whose cost a tenant controls, shared fairly between accounts.

use tasks::{FairPool, PoolLimits};
use types::{AccountId, ApiError, ErrorCode};

/// Runs jobs outside the async runtime's worker threads. One account gets at most half of the threads.
pub(crate) struct Workers(FairPool<AccountId>);

impl Workers {
    pub(crate) fn new(threads: usize, waiters: usize) -> Self {
        Self(FairPool::new(PoolLimits { capacity: threads, share_percent: 50, waiters }))
    }

    /// Runs `job` when it is the account's turn. A job that has started cannot be cancelled.
    ///
    /// # Errors
    /// Throttling if the queue is full, InternalService if the job panics.
    pub(crate) async fn run<T: Send + 'static>(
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

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures_util::FutureExt;

    use super::*;

    const THREADS: usize = 2;

    #[tokio::test]
    async fn abandoned_jobs_cannot_starve_other_accounts() {
        let workers = Workers::new(THREADS, 8);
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
