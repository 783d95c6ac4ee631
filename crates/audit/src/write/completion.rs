//! The fate of a batch: one answer for all who wait for it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use tokio::sync::Notify;

use crate::trail::Unavailable;

/// The fate of a batch, as its requests see it.
#[derive(Debug, Default)]
pub(crate) struct Fate {
    result: OnceLock<Result<(), Unavailable>>,
    known: Notify,
    /// Bytes of the batch's beginnings that a witness holds.
    witnessed: AtomicUsize,
}

impl Fate {
    /// The result, if it is known.
    pub(crate) fn result(&self) -> Option<Result<(), Unavailable>> {
        self.result.get().cloned()
    }

    /// Bytes of the batch's beginnings that a witness holds.
    pub(crate) fn witnessed(&self) -> usize {
        self.witnessed.load(Ordering::Acquire)
    }

    /// Notes that witnesses hold the beginnings before `end`.
    pub(crate) fn witness(&self, end: usize) {
        self.witnessed.fetch_max(end, Ordering::AcqRel);
    }

    /// Waits until the batch is on disk, or cannot be written.
    pub(crate) async fn come(&self) -> Result<(), Unavailable> {
        // Made before the look at the result, so that no end goes unnoticed between the two.
        let known = self.known.notified();
        if let Some(result) = self.result() {
            return result;
        }
        known.await;
        self.known.notify_waiters();
        self.result().unwrap_or_else(|| Err(ended()))
    }

    fn end(&self, result: Result<(), Unavailable>) {
        if self.result.set(result).is_ok() {
            // Each task that another thread wakes costs a system call. So one task is woken, and wakes the others. If it
            // is dropped before that, `Notify` wakes the next one.
            self.known.notify_one();
        }
    }
}

/// The duty to tell the fate of a batch. If it is dropped, the trail has ended.
#[derive(Debug, Default)]
pub(crate) struct Promise(Arc<Fate>);

impl Promise {
    pub(crate) fn fate(&self) -> Arc<Fate> {
        Arc::clone(&self.0)
    }

    /// Tells whether this is the duty to tell that fate.
    pub(crate) fn is_of(&self, fate: &Arc<Fate>) -> bool {
        Arc::ptr_eq(&self.0, fate)
    }

    /// Tells all who wait.
    pub(crate) fn keep(self, result: Result<(), Unavailable>) {
        self.0.end(result);
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        self.0.end(Err(ended()));
    }
}

fn ended() -> Unavailable {
    Unavailable("the audit trail has ended".to_owned())
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn all_requests_learn_the_fate_even_if_the_first_one_has_left() {
        let promise = Promise::default();
        let fate = promise.fate();
        let mut context = Context::from_waker(Waker::noop());
        let mut waiting: Vec<_> = (0..4).map(|_| Box::pin(fate.come())).collect();
        assert!(waiting.iter_mut().all(|request| request.as_mut().poll(&mut context).is_pending()));
        promise.keep(Ok(()));
        drop(waiting.remove(0));
        for mut request in waiting {
            assert_eq!(request.as_mut().poll(&mut context), Poll::Ready(Ok(())));
        }
    }
}
