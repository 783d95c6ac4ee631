//! An in-memory cache of secret values that refreshes automatically.
//!
//! The watch only signals changes. Values are always fetched with GetSecretValue, which enforces access control.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cache_entry::CacheEntry;
use crate::cache_refresh::SecretCache;
use crate::client::Client;
use crate::error::Error;
use crate::holdings::{HeldVersion, Holder};
use crate::rotation_gap::{self, POLL_INTERVAL};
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
/// * The cluster learns which version the client holds, so that a rotation can tell when the old credential is unused.
///   See [`Self::changed`].
///
/// Each clone receives change notifications independently.
pub struct Cached {
    /// Keeps the refresh task alive while a handle exists.
    cache: Arc<SecretCache>,
    entry: Arc<CacheEntry>,
    progress: Mutex<Progress>,
}

/// How far a handle has followed the changes of its entry.
struct Progress {
    /// The last change that [`Cached::changed`] reported, and its version.
    seen: (u64, Option<HeldVersion>),
    /// Present once the handle has waited for a change. Until then, it is assumed to read the value for each use.
    holder: Option<Holder>,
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

    /// Returns the versions that a verifier should accept: the current one and, until it is retired, the previous one.
    /// A pending version that [`Self::refresh`] has just returned comes last. Call that before rejecting a token.
    ///
    /// The first call reads AWSPREVIOUS, and later calls use the cache. A version that the caller may not read is left
    /// out. If the request selects a version other than AWSCURRENT, the list has only that one.
    ///
    /// # Errors
    /// Fails like [`Self::current`], or if the first call reaches no node.
    pub async fn accepted(&self) -> Result<Vec<Arc<Secret>>, Error> {
        self.entry.accepted(self.cache.cluster(), self.cache.options().max_stale).await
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
    ///
    /// Calling it again confirms that the application has applied the new value. Until every handle that has ever waited
    /// does so or is dropped, the cluster lists this client as a consumer of the old version.
    pub async fn changed(&self) {
        self.entry.wait_for_change(self.confirm_applied()).await;
        let change = self.entry.last_change();
        let mut progress = self.progress.lock();
        if let Some(holder) = &mut progress.holder {
            holder.start_applying(change.1.iter().cloned().collect());
        }
        progress.seen = change;
    }

    /// Fetches the value now, for example after a database has rejected the password. Concurrent callers share one
    /// request, and at most one request is sent per second.
    ///
    /// While a rotation is changing the password in the database, this polls for up to five seconds. Once it has
    /// changed, this returns the pending version, although [`Self::current`] does so only when the rotation finishes.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. If the cause is an outage, [`Self::current`] still returns the last
    /// good value.
    pub async fn refresh(&self) -> Result<Arc<Secret>, Error> {
        let called = Instant::now();
        let current = self.fetch(MIN_REFRESH_INTERVAL).await?;
        if !self.entry.follows_current() {
            return Ok(current);
        }
        rotation_gap::cross(&Refresh(self), current, called).await
    }

    async fn fetch(&self, pause: Duration) -> Result<Arc<Secret>, Error> {
        self.entry.fetch(self.cache.cluster(), pause).await?;
        self.current()
    }

    /// Records that the last reported change has been applied, and returns its number.
    fn confirm_applied(&self) -> u64 {
        let mut progress = self.progress.lock();
        let (change, version) = progress.seen.clone();
        let is_first = progress.holder.is_none();
        let holder = progress.holder.get_or_insert_with(|| self.cache.cluster().instance.holdings.holder());
        holder.hold(version.into_iter().collect());
        if is_first {
            self.entry.set_abandoned(None);
        }
        change
    }
}

/// The reads of [`Cached::refresh`].
struct Refresh<'a>(&'a Cached);

impl rotation_gap::Reads for Refresh<'_> {
    type Value = Arc<Secret>;
    type Error = Error;

    fn secret(value: &Arc<Secret>) -> Option<&Secret> {
        Some(value)
    }

    async fn poll_current(&self) -> Result<Arc<Secret>, Error> {
        self.0.fetch(POLL_INTERVAL).await
    }

    async fn pending(&self) -> Result<Option<Arc<Secret>>, Error> {
        self.0.entry.fetch_pending(self.0.cache.cluster()).await
    }
}

impl Clone for Cached {
    fn clone(&self) -> Self {
        let progress = Mutex::new(Progress { seen: self.progress.lock().seen.clone(), holder: None });
        Self { cache: self.cache.clone(), entry: self.entry.clone(), progress }
    }
}

impl Drop for Cached {
    fn drop(&mut self) {
        self.entry.on_handle_dropped();
        if std::thread::panicking()
            && let Some(holder) = self.progress.get_mut().holder.take()
        {
            self.entry.set_abandoned(Some(holder));
        }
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
        let progress = Mutex::new(Progress { seen: entry.last_change(), holder: None });
        Ok(Cached { cache, entry, progress })
    }
}
