//! Batch completion: a one-shot result shared by all waiters.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::sync::Notify;

use crate::unavailable::Unavailable;

/// The outcome of a batch, as seen by its waiters.
#[derive(Debug, Default)]
pub(crate) struct Completion {
    result: OnceLock<Result<(), Unavailable>>,
    known: Notify,
    /// Number of bytes at the start of the batch's intents that a witness holds.
    witnessed: AtomicUsize,
    /// Set shortly after the batch has stopped accepting records.
    is_submitted: AtomicBool,
}

impl Completion {
    pub(crate) fn result(&self) -> Option<Result<(), Unavailable>> {
        self.result.get().cloned()
    }

    pub(crate) fn is_submitted(&self) -> bool {
        self.is_submitted.load(Ordering::Relaxed)
    }

    pub(crate) fn witnessed(&self) -> usize {
        self.witnessed.load(Ordering::Acquire)
    }

    /// Records that witnesses hold the intents up to offset `end`.
    pub(crate) fn mark_witnessed(&self, end: usize) {
        self.witnessed.fetch_max(end, Ordering::AcqRel);
    }

    /// Waits until the batch is durable or has failed.
    pub(crate) async fn wait(&self) -> Result<(), Unavailable> {
        // Register before checking the result, so that a completion in between is not missed.
        let known = self.known.notified();
        if let Some(result) = self.result() {
            return result;
        }
        known.await;
        self.known.notify_waiters();
        self.result().unwrap_or_else(|| Err(closed_error()))
    }

    fn set_result(&self, result: Result<(), Unavailable>) {
        if self.result.set(result).is_ok() {
            // Each cross-thread wakeup costs a system call, so wake one task and let it wake the others. If that task
            // is dropped first, `Notify` wakes the next one.
            self.known.notify_one();
        }
    }
}

/// Completes a batch. Dropping it fails every waiter with `Unavailable`.
#[derive(Debug, Default)]
pub(crate) struct Completer(Arc<Completion>);

impl Completer {
    pub(crate) fn completion(&self) -> Arc<Completion> {
        Arc::clone(&self.0)
    }

    pub(crate) fn completes(&self, outcome: &Arc<Completion>) -> bool {
        Arc::ptr_eq(&self.0, outcome)
    }

    pub(crate) fn mark_submitted(&self) {
        self.0.is_submitted.store(true, Ordering::Relaxed);
    }

    /// Sets the result and wakes all waiters.
    pub(crate) fn complete(self, result: Result<(), Unavailable>) {
        self.0.set_result(result);
    }
}

impl Drop for Completer {
    fn drop(&mut self) {
        self.0.set_result(Err(closed_error()));
    }
}

fn closed_error() -> Unavailable {
    Unavailable("the audit trail is closed".to_owned())
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn all_waiters_wake_if_first_is_dropped() {
        let completer = Completer::default();
        let outcome = completer.completion();
        let mut context = Context::from_waker(Waker::noop());
        let mut waiting: Vec<_> = (0..4).map(|_| Box::pin(outcome.wait())).collect();
        assert!(waiting.iter_mut().all(|request| request.as_mut().poll(&mut context).is_pending()));
        completer.complete(Ok(()));
        drop(waiting.remove(0));
        for mut request in waiting {
            assert_eq!(request.as_mut().poll(&mut context), Poll::Ready(Ok(())));
        }
    }
}
