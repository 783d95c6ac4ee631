//! Lets concurrent callers share a read, without giving any of them the result of one that started before it asked.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep_until};

/// A read that runs once at a time.
pub(crate) struct SharedRead<T> {
    /// Number of reads started.
    started: AtomicU64,
    /// Locked while a read is in flight.
    last: Mutex<Option<Finished<T>>>,
}

struct Finished<T> {
    number: u64,
    began: Instant,
    result: T,
}

/// A caller's exclusive right to read.
pub(crate) struct Turn<'a, T> {
    started: &'a AtomicU64,
    /// The number of reads that had started when the caller began to wait.
    too_early: u64,
    last: MutexGuard<'a, Option<Finished<T>>>,
}

impl<T: Clone> SharedRead<T> {
    pub(crate) fn new() -> Self {
        Self { started: AtomicU64::new(0), last: Mutex::new(None) }
    }

    /// Waits until no read is in flight.
    pub(crate) async fn turn(&self) -> Turn<'_, T> {
        let too_early = self.started.load(Ordering::Relaxed);
        Turn { started: &self.started, too_early, last: self.last.lock().await }
    }
}

impl<T: Clone> Turn<'_, T> {
    /// Returns the result of a read that has started since the caller began to wait. If there is none, runs `read`, at
    /// least `pause` after the last read began.
    pub(crate) async fn read(mut self, pause: Duration, read: impl Future<Output = T>) -> T {
        if let Some(last) = &*self.last {
            if last.number > self.too_early {
                return last.result.clone();
            }
            let earliest = last.began + pause;
            sleep_until(earliest).await;
        }
        let number = self.started.fetch_add(1, Ordering::Relaxed) + 1;
        let began = Instant::now();
        let result = read.await;
        *self.last = Some(Finished { number, began, result: result.clone() });
        result
    }
}
