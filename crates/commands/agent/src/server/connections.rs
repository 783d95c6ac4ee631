//! Limits the number of connections, without letting callers that lack the token use them up.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

/// A new connection is not evicted for this long, so that it can send its first request.
const GRACE_PERIOD: Duration = Duration::from_millis(100);

/// The connections that have not authenticated, oldest first, with their start times and eviction signals.
type Candidates = Arc<Mutex<BTreeMap<u64, (Instant, Arc<Notify>)>>>;

pub(super) struct Connections {
    permits: Arc<Semaphore>,
    candidates: Candidates,
    next_id: u64,
}

/// One connection's share of the limit.
pub(super) struct Slot {
    id: u64,
    candidates: Candidates,
    eviction: Arc<Notify>,
    is_authenticated: AtomicBool,
    _permit: OwnedSemaphorePermit,
}

impl Connections {
    pub(super) fn new(limit: usize) -> Self {
        Self { permits: Arc::new(Semaphore::new(limit)), candidates: Candidates::default(), next_id: 0 }
    }

    /// Returns a slot, evicting an unauthenticated connection if none is free. Waits if all are authenticated.
    pub(super) async fn admit(&mut self) -> Slot {
        if self.permits.available_permits() == 0 {
            self.evict().await;
        }
        let permit = self.permits.clone().acquire_owned().await.expect("the semaphore is never closed");
        let id = self.next_id;
        let candidates = self.candidates.clone();
        let eviction = Arc::new(Notify::new());
        self.next_id += 1;
        candidates.lock().insert(id, (Instant::now(), eviction.clone()));
        Slot { id, candidates, eviction, is_authenticated: AtomicBool::new(false), _permit: permit }
    }

    /// Closes the oldest unauthenticated connection. Returns false if there is none.
    pub(super) async fn evict(&self) -> bool {
        loop {
            let oldest = self.candidates.lock().first_key_value().map(|(id, (started, _))| (*id, *started));
            let Some((id, started)) = oldest else { return false };
            if started.elapsed() < GRACE_PERIOD {
                sleep_until(started + GRACE_PERIOD).await;
            }
            let candidate = self.candidates.lock().remove(&id);
            if let Some((_, eviction)) = candidate {
                eviction.notify_one();
                yield_now().await;
                return true;
            }
        }
    }
}

impl Slot {
    /// Exempts the connection from eviction.
    pub(super) fn authenticate(&self) {
        if !self.is_authenticated.swap(true, Ordering::Relaxed) {
            self.candidates.lock().remove(&self.id);
        }
    }

    pub(super) fn is_authenticated(&self) -> bool {
        self.is_authenticated.load(Ordering::Relaxed)
    }

    /// Waits until the connection must be closed.
    pub(super) async fn evicted(&self) {
        self.eviction.notified().await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.candidates.lock().remove(&self.id);
    }
}
