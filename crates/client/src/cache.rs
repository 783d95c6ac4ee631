//! An in-memory cache of secret values that refreshes automatically.
//!
//! The watch only signals changes. Values are always fetched with GetSecretValue, which enforces access control.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::cache_entry::CacheEntry;
use crate::cache_refresh::SecretCache;
use crate::client::Client;
use crate::error::Error;
use crate::secrets::{GetSecretValue, Secret};

/// Minimum interval between requests made by [`Cached::refresh`].
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Options for a client's secret cache.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Cache {
    max_stale: Duration,
}

impl Default for Cache {
    fn default() -> Self {
        Self { max_stale: Duration::from_hours(24) }
    }
}

impl Cache {
    /// Sets how long a cached value is served while no node is reachable. Defaults to 24 hours.
    ///
    /// Time during which the machine is suspended counts, and so does a forward step of the system clock.
    pub const fn max_stale(mut self, max_stale: Duration) -> Self {
        self.max_stale = max_stale;
        self
    }
}

/// A handle to a cached secret value that refreshes automatically.
///
/// * Reading it sends no request. All cached values share one watch for change notifications. If the caller may
///   neither read the current value nor describe the secret, a warning is logged and the value is polled every minute.
/// * The value is dropped as soon as the cluster rejects access to it: the permission was revoked, the secret was
///   deleted, or its key was disabled. The watch reports this within seconds. The exception is a disabled key that
///   encrypts a version other than AWSCURRENT; the next poll detects this within six minutes.
/// * During an outage, the last good value is served for up to [`Cache::max_stale`], and [`Self::is_stale`] returns
///   true.
/// * The value is evicted an hour after its last handle is dropped, so that unused secrets are not polled.
///
/// Each clone receives change notifications independently.
pub struct Cached {
    /// Keeps the refresh task alive while a handle exists.
    cache: Arc<SecretCache>,
    entry: Arc<CacheEntry>,
    /// The last change that [`Self::changed`] reported.
    seen: AtomicU64,
}

impl Cached {
    /// Returns the cached value without sending a request or waiting.
    ///
    /// # Errors
    /// Returns [`Error::Refused`] if the cluster rejected access to the value, or [`Error::Stale`] if no node has
    /// confirmed it within [`Cache::max_stale`].
    pub fn current(&self) -> Result<Arc<Secret>, Error> {
        self.entry.current(self.cache.options().max_stale)
    }

    /// Returns the time since the value was last known to be current.
    pub fn age(&self) -> Duration {
        self.entry.age()
    }

    /// Returns true if the value may be outdated, because no node has confirmed it recently or a newer version has not
    /// been fetched yet.
    pub fn is_stale(&self) -> bool {
        self.entry.is_stale()
    }

    /// Waits until the value has changed since the previous call, or since this handle was created. This method is
    /// cancel safe.
    pub async fn changed(&self) {
        let latest = self.entry.wait_for_change(self.seen.load(Ordering::Relaxed)).await;
        self.seen.store(latest, Ordering::Relaxed);
    }

    /// Fetches the value now, for example after a database has rejected the password. Concurrent callers share one
    /// request, and at most one request is sent per second.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. If the cause is an outage, [`Self::current`] still returns the last
    /// good value.
    pub async fn refresh(&self) -> Result<Arc<Secret>, Error> {
        self.entry.fetch(self.cache.cluster(), MIN_REFRESH_INTERVAL).await?;
        self.current()
    }
}

impl Clone for Cached {
    fn clone(&self) -> Self {
        let seen = AtomicU64::new(self.seen.load(Ordering::Relaxed));
        Self { cache: self.cache.clone(), entry: self.entry.clone(), seen }
    }
}

impl Drop for Cached {
    fn drop(&mut self) {
        self.entry.on_handle_dropped();
    }
}

impl fmt::Debug for Cached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cached").field("age", &self.age()).field("is_stale", &self.is_stale()).finish_non_exhaustive()
    }
}

impl Client {
    /// Returns a cached value that refreshes automatically, as in `client.cached("prod/db")`. Pass a [`GetSecretValue`]
    /// to select a version. The first call fetches the value, and later calls use the cache.
    ///
    /// # Errors
    /// Returns an [`Error`] if the value is not cached and cannot be fetched.
    pub async fn cached(&self, request: impl Into<GetSecretValue>) -> Result<Cached, Error> {
        let cache = self.cache.clone();
        let entry = cache.get_or_insert(request.into().0);
        if entry.current(cache.options().max_stale).is_err() {
            entry.fetch_missing(cache.cluster(), cache.options().max_stale).await?;
            cache.restart_watch();
        }
        cache.ensure_task_running();
        let seen = AtomicU64::new(entry.changes());
        Ok(Cached { cache, entry, seen })
    }
}
