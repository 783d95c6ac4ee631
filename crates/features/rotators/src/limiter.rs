//! The limits that apply to every rotator: a step timeout and a concurrency limit.

use std::time::Duration;

use rotation::{Failure, Invocation, RotationFuture, Rotator, Store};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Wraps a rotator with a timeout and a concurrency limit.
#[derive(Debug)]
pub(crate) struct Bounded {
    inner: Box<dyn Rotator>,
    timeout: Duration,
    permits: Semaphore,
}

impl Bounded {
    pub(crate) fn new(inner: Box<dyn Rotator>, timeout: Duration, at_once: u32) -> Self {
        Self { inner, timeout, permits: Semaphore::new(at_once as usize) }
    }
}

impl Rotator for Bounded {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> RotationFuture<'a, ()> {
        let limit = self.timeout.min(invocation.timeout);
        Box::pin(async move {
            // The step's own timeout starts once it has a permit.
            let Ok(Ok(_permit)) = timeout(limit, self.permits.acquire()).await else {
                return Err(Failure::new(format_args!(
                    "the step could not start within {limit:?}: the rotator is busy with other secrets; retry later, \
                     or update the rotator with a higher --at-once"
                )));
            };
            let done = timeout(limit, self.inner.invoke(invocation, store)).await;
            done.unwrap_or_else(|_| Err(Failure::timed_out(invocation.step, limit)))
        })
    }
}
