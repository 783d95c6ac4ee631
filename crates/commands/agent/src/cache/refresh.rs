//! Reads that bypass the cache, as after a database has rejected a password.

use std::sync::Arc;
use std::time::Duration;

use client::Secret;
use client::rotation_gap::{self, POLL_INTERVAL};
use tokio::time::{Instant, sleep};

use super::{Cache, Failure, FailureKind, Key, Reading};

impl Cache {
    /// Returns the response to a request that is sent after this call, and never falls back to the cached item. For the
    /// current value, returns the pending one if a rotation has already given that to its target.
    pub(crate) async fn refresh(self: &Arc<Self>, key: Key) -> Result<Reading, Failure> {
        let called = Instant::now();
        let mut reading = self.fetch_now(&key).await?;
        if let Some(pending) = key.pending() {
            reading = rotation_gap::cross(&Refresh { cache: self, current: key, pending }, reading, called).await?;
        }
        self.record_served(&reading.item);
        Ok(reading)
    }

    async fn fetch_now(self: &Arc<Self>, key: &Key) -> Result<Reading, Failure> {
        // The lookup counts as a use of the entry.
        self.update(|store, now| store.lookup(key, now));
        let earlier = self.flights.lock().get(key).cloned();
        if let Some(earlier) = earlier {
            let _too_old = earlier.wait().await;
        }
        let flight = self.join(&mut self.flights.lock(), key)?;
        flight.wait().await
    }
}

struct Refresh<'a> {
    cache: &'a Arc<Cache>,
    current: Key,
    pending: Key,
}

impl rotation_gap::Reads for Refresh<'_> {
    type Value = Reading;
    type Error = Failure;

    fn secret(reading: &Reading) -> Option<&Secret> {
        reading.item.secret()
    }

    async fn poll_current(&self) -> Result<Reading, Failure> {
        // All callers wake at the same ticks, and therefore share their requests.
        let since_tick = self.cache.started.elapsed().as_nanos() % POLL_INTERVAL.as_nanos();
        sleep(POLL_INTERVAL - Duration::from_nanos_u128(since_tick)).await;
        self.cache.fetch_now(&self.current).await
    }

    async fn pending(&self) -> Result<Option<Reading>, Failure> {
        match self.cache.fetch_now(&self.pending).await {
            Err(failure) if failure.kind == FailureKind::Refused => Ok(None),
            result => result.map(Some),
        }
    }
}
