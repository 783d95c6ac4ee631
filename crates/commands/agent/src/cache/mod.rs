//! The in-memory cache.
//!
//! Watches only report changes. Every item comes from GetSecretValue or DescribeSecret, so the cluster authorizes and
//! audits it. [`Client::cached`] is not used because it serves a few long-lived handles, whereas local programs choose
//! this cache's contents: it needs memory limits, eviction, descriptions, and more secrets than one watch can name.

mod access;
mod entry;
mod failure;
mod item;
mod refresh;
mod served;
mod store;
#[cfg(test)]
mod tests;
mod watch;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client::Client;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use tasks::Spawner;
use tokio::sync::{Notify, Semaphore, watch as channel};
use tokio::time::{Instant, sleep, timeout, timeout_at};

pub(crate) use self::access::Access;
pub(crate) use self::failure::{Failure, FailureKind};
pub(crate) use self::item::{Item, Key, Selector};

use self::store::Store;

/// Maximum number of distinct fetches that are in flight or queued.
const MAX_FLIGHTS: usize = 4_096;
/// Maximum number of concurrent requests to the cluster.
const MAX_REQUESTS: usize = 32;
/// One second for the largest cache.
const STATS_LIFETIME_PER_ENTRY: Duration = Duration::from_micros(20);
/// The part of [`MAX_REQUESTS`] that background refreshes may use.
const MAX_REFRESHES: usize = 8;
/// A fetch is refused unless it can start within this time. Once it has started, it is never cancelled, because the
/// cluster would have worked for nothing.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);
const BUSY: &str = "too many reads are in progress";
/// Maximum number of requests in one fetch, if watch events keep superseding their responses.
const MAX_ATTEMPTS: usize = 3;
/// How long a fetch may take before its waiters are served a stale item.
const STALE_FALLBACK_DELAY: Duration = Duration::from_secs(2);
/// Maximum and minimum intervals between scans for entries that are due.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);
const MIN_MAINTENANCE_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The greatest age at which an item is served.
    pub(crate) max_stale: Duration,
    /// Interval between fetches of an entry that no watch confirms.
    pub(crate) poll_interval: Duration,
    pub(crate) max_entries: usize,
    pub(crate) max_bytes: usize,
}

/// An item as served to a caller.
#[derive(Clone)]
pub(crate) struct Reading {
    pub(crate) item: Arc<Item>,
    /// The time since the item was last known to be current.
    pub(crate) age: Duration,
    pub(crate) is_stale: bool,
}

#[derive(Clone, Copy)]
pub(crate) struct Stats {
    pub(crate) entries: usize,
    pub(crate) stale_entries: usize,
    /// The entries whose last fetch the cluster refused.
    pub(crate) denied_entries: usize,
    pub(crate) bytes: usize,
}

pub(crate) struct Cache {
    client: Client,
    limits: Limits,
    started: Instant,
    /// If both are locked, `flights` is locked first.
    store: Mutex<Store>,
    flights: Mutex<HashMap<Key, Flight>>,
    /// The last statistics and when they expire. Locked before `store`.
    stats: Mutex<Option<(Stats, Instant)>>,
    requests: Semaphore,
    request_count: AtomicU64,
    /// Notifies each shard's watch task of secrets that it must add.
    queued: Vec<Notify>,
    /// Notifies the refresh task that entries may be due.
    due: Notify,
    /// The problem that was logged last, so that it is logged only once.
    problem: Mutex<Option<FailureKind>>,
    access: channel::Sender<Access>,
    /// Notifies the access task of a failure that may affect every request.
    access_in_doubt: Notify,
}

/// A fetch whose result is shared by its waiters. It runs in its own task, so it outlives a cancelled caller.
#[derive(Clone)]
struct Flight {
    started: Instant,
    result: channel::Receiver<Option<Result<Reading, Failure>>>,
}

impl Cache {
    /// Creates a cache and starts its background tasks.
    pub(crate) fn start(client: Client, limits: Limits, spawner: &Spawner) -> Arc<Self> {
        let store = Store::new(limits, client.holdings().clone());
        let cache = Arc::new(Self {
            client,
            limits,
            started: Instant::now(),
            queued: (0..store.shard_count()).map(|_| Notify::new()).collect(),
            store: Mutex::new(store),
            flights: Mutex::default(),
            stats: Mutex::default(),
            requests: Semaphore::new(MAX_REQUESTS),
            request_count: AtomicU64::new(0),
            due: Notify::new(),
            problem: Mutex::default(),
            access: channel::Sender::new(Access::Unknown),
            access_in_doubt: Notify::new(),
        });
        for shard in 0..cache.queued.len() {
            spawner.spawn("watch", watch::run(cache.clone(), shard));
        }
        spawner.spawn("access check", access::run(cache.clone()));
        spawner.spawn("refresh", cache.clone().refresh_due_entries());
        cache
    }

    /// Returns an item for a local program. See [`Self::load`].
    pub(crate) async fn read(self: &Arc<Self>, key: Key) -> Result<Reading, Failure> {
        self.load(key).await.inspect(|reading| self.record_served(&reading.item))
    }

    /// Records that a local program has received an item.
    pub(crate) fn record_served(&self, item: &Item) {
        if let Some(secret) = item.secret() {
            self.store.lock().record_served(secret);
        }
    }

    /// Returns the cached item, or fetches it. If the cluster is unavailable, falls back to its last response.
    pub(crate) async fn load(self: &Arc<Self>, key: Key) -> Result<Reading, Failure> {
        let flight = {
            // Holding this lock keeps a fetch from completing between the miss and the join.
            let mut flights = self.flights.lock();
            if let Some(reading) = self.update(|store, now| store.lookup(&key, now)) {
                return Ok(reading);
            }
            self.join(&mut flights, &key)
        };
        let fallback = || self.update(|store, now| store.fallback(&key, now));
        let result = match flight {
            Ok(flight) => match timeout_at(flight.started + STALE_FALLBACK_DELAY, flight.clone().wait()).await {
                Ok(result) => result,
                Err(_) => match fallback() {
                    Some(Ok(reading)) => Ok(reading),
                    _ => flight.wait().await,
                },
            },
            Err(failure) => Err(failure),
        };
        match result {
            Err(failure) if failure.is_transient() => fallback().unwrap_or(Err(failure)),
            result => result,
        }
    }

    pub(crate) const fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Returns recent statistics. Computing them blocks reads while it visits every entry, and unauthenticated clients
    /// can request them, so they are reused for a time proportional to the size of the cache.
    pub(crate) fn stats(&self) -> Stats {
        let mut cached = self.stats.lock();
        if let Some((stats, _)) = cached.filter(|(_, expires)| Instant::now() < *expires) {
            return stats;
        }
        let stats = self.update(|store, now| store.stats(now));
        let lifetime = STATS_LIFETIME_PER_ENTRY.saturating_mul(stats.entries.try_into().unwrap_or(u32::MAX));
        *cached = Some((stats, Instant::now() + lifetime));
        stats
    }

    /// Returns the number of requests for items that have been sent to the cluster.
    pub(crate) fn request_count(&self) -> u64 {
        self.request_count.load(Ordering::Relaxed)
    }

    /// Returns the key's fetch, starting one if necessary.
    fn join(self: &Arc<Self>, flights: &mut HashMap<Key, Flight>, key: &Key) -> Result<Flight, Failure> {
        if let Some(flight) = flights.get(key) {
            return Ok(flight.clone());
        }
        if flights.len() >= MAX_FLIGHTS {
            return Err(Failure::unavailable(BUSY));
        }
        let (sender, result) = channel::channel(None);
        let flight = Flight { started: Instant::now(), result };
        flights.insert(key.clone(), flight.clone());
        let cache = self.clone();
        let key = key.clone();
        tasks::spawn(async move {
            let result = cache.fetch(&key).await;
            match &result {
                Ok(_) => cache.set_access(Access::Accepted, ""),
                Err(failure) => {
                    cache.update(|store, now| store.record_failure(&key, failure, now));
                    cache.doubt_access(failure);
                }
            }
            cache.log_health(result.as_ref().err());
            cache.flights.lock().remove(&key);
            sender.send_replace(Some(result));
        });
        Ok(flight)
    }

    async fn fetch(&self, key: &Key) -> Result<Reading, Failure> {
        let _permit = timeout(QUEUE_TIMEOUT, self.requests.acquire()).await.map_err(|_| Failure::unavailable(BUSY))?;
        for attempt in 1..=MAX_ATTEMPTS {
            let ticket = self.update(|store, now| store.ticket(now));
            self.request_count.fetch_add(1, Ordering::Relaxed);
            let is_unwatched = self.store.lock().is_unwatched(key);
            let client = if is_unwatched { self.client.clone() } else { self.client.watching() };
            let item = Box::pin(key.fetch(&client)).await?;
            let reading = self.update(|store, now| store.insert(key, ticket, item, now));
            if let Some(reading) = reading.filter(|reading| !reading.is_stale || attempt == MAX_ATTEMPTS) {
                return Ok(reading);
            }
        }
        Err(Failure::unavailable("access to the secret changed during the read"))
    }

    async fn refresh_due_entries(self: Arc<Self>) {
        loop {
            let due = self.update(Store::maintain);
            stream::iter(due).for_each_concurrent(MAX_REFRESHES, |key| self.clone().refresh_if_due(key)).await;
            sleep(MIN_MAINTENANCE_INTERVAL).await;
            let _elapsed = timeout(MAINTENANCE_INTERVAL, self.due.notified()).await;
        }
    }

    async fn refresh_if_due(self: Arc<Self>, key: Key) {
        if self.update(|store, now| store.is_due(&key, now)) {
            let flight = self.join(&mut self.flights.lock(), &key);
            if let Ok(flight) = flight {
                let _stored = flight.wait().await;
            }
        }
    }

    /// Accesses the store, then wakes the watch tasks that have secrets to add.
    fn update<T>(&self, change: impl FnOnce(&mut Store, Instant) -> T) -> T {
        let mut store = self.store.lock();
        let result = change(&mut store, Instant::now());
        for shard in store.take_queued_shards() {
            self.queued[shard].notify_one();
        }
        result
    }

    /// Logs the start and the end of a problem with the cluster.
    fn log_health(&self, failure: Option<&Failure>) {
        // A refusal concerns one secret, and its message names that secret.
        let failure = failure.filter(|failure| failure.kind != FailureKind::Refused);
        let problem = failure.map(|failure| failure.kind);
        if std::mem::replace(&mut *self.problem.lock(), problem) == problem {
            return;
        }
        match failure {
            None => tracing::info!("the cluster is responding again"),
            Some(Failure { kind: FailureKind::Transient, error }) => {
                tracing::warn!(
                    cause = &*error.message,
                    "cached values are stale, and are served for up to `max_stale`"
                );
            }
            Some(Failure { error, .. }) => tracing::error!(cause = &*error.message, "dropped all cached values"),
        }
    }
}

impl Flight {
    async fn wait(mut self) -> Result<Reading, Failure> {
        let result = self.result.wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
        result.unwrap_or_else(|| Err(Failure::unavailable("the agent is shutting down")))
    }
}

/// Varies a delay, so that agents do not poll in lockstep.
pub(crate) fn with_jitter(delay: Duration) -> Duration {
    types::backoff::spread(delay, fastrand::u32(..))
}
