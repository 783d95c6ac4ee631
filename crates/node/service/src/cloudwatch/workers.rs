//! The worker threads for monitoring. Each job must limit its own duration with a step budget.

use std::sync::OnceLock;

use types::{ApiError, ErrorCode, Steps};

use super::Monitor;
use crate::pipeline::RequestContext;
use crate::workers::Workers;

/// Maximum number of concurrent jobs. Each account gets one thread, and accounts take turns when both threads are busy.
const THREADS: usize = 2;
/// Maximum number of requests waiting for a thread.
const WAITING_REQUESTS: usize = 1_024;

pub(super) fn for_requests() -> Workers {
    Workers::new(THREADS, WAITING_REQUESTS)
}

/// Creates workers for a leader loop. The queue is unbounded because the loop limits its own jobs.
pub(super) fn for_leader() -> Workers {
    Workers::new(THREADS, usize::MAX)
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
