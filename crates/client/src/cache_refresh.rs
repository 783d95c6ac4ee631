//! The background task that refreshes a client's cached values through a single watch.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use proto::secrets::v1 as pb;
use tokio::sync::Notify;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

use crate::cache::Cache;
use crate::cache_entry::CacheEntry;
use crate::error::Error;
use crate::failover::{Cluster, with_jitter};
use crate::watch::{Watch, WatchEvent, WatchSecrets};

/// Cache size at which entries without a handle are evicted. Also the maximum number of secrets in one watch.
const MAX_CACHE_ENTRIES: usize = 1_000;
/// Delay before restarting the watch, so that entries added in quick succession cause only one restart.
const WATCH_DEBOUNCE: Duration = Duration::from_millis(50);
/// Delay before retrying a rejected watch.
const WATCH_RETRY_DELAY: Duration = Duration::from_mins(5);
const NOT_WATCHABLE: &str = "cannot watch a secret that is missing or not permitted; polling it every minute instead";

/// The secret ID, version ID and staging label, as requested.
type CacheKey = (String, Option<String>, Option<String>);

/// A client's cached values and the task that refreshes them.
pub(crate) struct SecretCache {
    shared: Arc<CacheShared>,
    task: Mutex<Option<JoinHandle<()>>>,
}

struct CacheShared {
    cluster: Cluster,
    options: Cache,
    entries: Mutex<HashMap<CacheKey, Arc<CacheEntry>>>,
    /// Notifies the task of a newly fetched value that is not watched yet.
    added: Notify,
}

impl SecretCache {
    pub(crate) fn new(cluster: &Cluster, options: Cache) -> Self {
        let cluster = cluster.linearizable().with_watching(true);
        let shared = CacheShared { cluster, options, entries: Mutex::default(), added: Notify::new() };
        Self { shared: Arc::new(shared), task: Mutex::new(None) }
    }

    pub(crate) fn options(&self) -> Cache {
        self.shared.options
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.shared.cluster
    }

    /// Returns the cache entry for a request, inserting an empty one if necessary.
    pub(crate) fn get_or_insert(&self, request: pb::GetSecretValueRequest) -> Arc<CacheEntry> {
        let key = (request.secret_id.clone(), request.version_id.clone(), request.version_stage.clone());
        let mut all = self.shared.lock_entries();
        if let Some(entry) = all.get(&key) {
            return entry.clone();
        }
        if all.len() >= MAX_CACHE_ENTRIES {
            all.retain(|_, entry| Arc::strong_count(entry) > 1);
        }
        let entry = Arc::new(CacheEntry::new(request, &self.shared.cluster.instance.holdings));
        all.insert(key, entry.clone());
        entry
    }

    /// Restarts the watch to include a newly fetched value.
    pub(crate) fn restart_watch(&self) {
        self.shared.added.notify_one();
    }

    /// Spawns the refresh task unless it is running. It stops when the cache is dropped or its runtime shuts down.
    pub(crate) fn ensure_task_running(&self) {
        let mut task = self.task.lock();
        if task.as_ref().is_none_or(JoinHandle::is_finished) {
            *task = Some(tokio::spawn(RefreshTask::new(self.shared.clone()).run()));
        }
    }
}

impl Drop for SecretCache {
    fn drop(&mut self) {
        if let Some(task) = self.task.get_mut() {
            task.abort();
        }
    }
}

impl CacheShared {
    fn lock_entries(&self) -> MutexGuard<'_, HashMap<CacheKey, Arc<CacheEntry>>> {
        self.entries.lock()
    }

    fn all(&self) -> Vec<Arc<CacheEntry>> {
        self.lock_entries().values().cloned().collect()
    }

    /// Returns the entries for a secret.
    fn entries_for(&self, arn: &str) -> Vec<Arc<CacheEntry>> {
        self.lock_entries().values().filter(|entry| entry.matches(arn)).cloned().collect()
    }

    /// Watches all secrets that have been fetched successfully, or returns `None` if there are none. Other entries are
    /// excluded, because one invalid ID would fail the whole watch.
    fn watch(&self) -> Option<Watch> {
        let had: Vec<_> = self.all().into_iter().filter(|entry| entry.changes() > 0).collect();
        // Secrets beyond the limit are polled. Sorting keeps them the same from one watch to the next.
        let ids: BTreeSet<String> = had.iter().map(|entry| entry.secret_id().to_owned()).collect();
        if ids.is_empty() {
            return None;
        }
        let named = ids.into_iter().take(MAX_CACHE_ENTRIES).fold(WatchSecrets::default(), WatchSecrets::secret);
        Some(Watch::open(&self.cluster, named))
    }
}

/// Processes watch events and fetches entries that are due for a refresh.
struct RefreshTask {
    shared: Arc<CacheShared>,
    watch: Option<Watch>,
    /// When to start the next watch, if none is active.
    watch_at: Instant,
    /// True until the watch has sent its initial state.
    is_syncing: bool,
    fetches: JoinSet<()>,
}

impl RefreshTask {
    fn new(shared: Arc<CacheShared>) -> Self {
        Self { shared, watch: None, watch_at: Instant::now(), is_syncing: false, fetches: JoinSet::new() }
    }

    async fn run(mut self) {
        loop {
            let due = self.shared.all().iter().map(|entry| entry.due()).min();
            let due = due.unwrap_or_else(|| Instant::now() + WATCH_RETRY_DELAY);
            tokio::select! {
                biased;
                () = self.shared.added.notified() => {
                    sleep(WATCH_DEBOUNCE).await;
                    self.start_watch();
                }
                () = sleep_until(self.watch_at), if self.watch.is_none() => self.start_watch(),
                event = next(&mut self.watch) => self.handle_event(event),
                () = sleep_until(due) => self.refresh_due_entries(),
                Some(_) = self.fetches.join_next() => {}
            }
        }
    }

    fn start_watch(&mut self) {
        self.watch = self.shared.watch();
        self.watch_at = Instant::now() + WATCH_RETRY_DELAY;
        self.start_sync();
    }

    fn start_sync(&mut self) {
        self.is_syncing = true;
        self.shared.all().iter().for_each(|entry| entry.start_sync());
    }

    fn handle_event(&mut self, event: Option<Result<WatchEvent, Error>>) {
        match event {
            Some(Ok(WatchEvent::Changed(changed))) => {
                for cache_entry in self.shared.entries_for(&changed.secret.arn) {
                    if cache_entry.apply_change(&changed) {
                        self.spawn_fetch(cache_entry);
                    }
                }
            }
            Some(Ok(WatchEvent::Gone { arn, .. })) => {
                // The caller may be allowed to read a secret but not to watch it.
                for cache_entry in self.shared.entries_for(&arn) {
                    cache_entry.unwatch();
                    self.spawn_fetch(cache_entry);
                }
            }
            Some(Ok(WatchEvent::Reset)) => self.start_sync(),
            Some(Ok(WatchEvent::Synced)) => self.finish_sync(),
            Some(Ok(WatchEvent::Progress)) => self.shared.all().iter().for_each(|cache_entry| cache_entry.confirm()),
            Some(Ok(WatchEvent::Interrupted(error))) if error.rejects_credential() => {
                self.shared.all().into_iter().for_each(|entry| self.spawn_fetch(entry));
            }
            Some(Ok(WatchEvent::Interrupted(error))) => {
                tracing::warn!(
                    endpoint = error.endpoint,
                    "cannot watch secrets on any node; still serving cached values"
                );
            }
            Some(Err(error)) => {
                // Log only the code, because the message may contain a secret's name.
                tracing::warn!(code = ?error.code(), "cannot watch secrets; polling cached values every minute instead");
                self.stop_watch();
            }
            None => self.stop_watch(),
        }
    }

    /// Handles `Synced`. Every watchable secret has been reported by now, unless the watch resumed from an earlier
    /// position.
    fn finish_sync(&mut self) {
        let is_first = std::mem::take(&mut self.is_syncing);
        if is_first {
            for secret_id in self.watch.iter().flat_map(Watch::missing) {
                tracing::warn!(secret_id, "{NOT_WATCHABLE}");
            }
        }
        for entry in self.shared.all() {
            if is_first && !entry.is_reported() {
                // An entry that an earlier watch lacked too is already being polled.
                if !entry.is_unwatchable() {
                    entry.unwatch();
                    self.spawn_fetch(entry);
                }
            } else if !is_first && entry.is_refused() {
                // The watch has resumed, so a rejected credential has been renewed.
                self.spawn_fetch(entry);
            } else {
                entry.confirm();
            }
        }
    }

    /// Drops the watch and refetches all values: if the watch was denied, reading them may be denied too.
    fn stop_watch(&mut self) {
        self.watch = None;
        self.watch_at = Instant::now() + with_jitter(WATCH_RETRY_DELAY);
        for entry in self.shared.all() {
            entry.unwatch();
            self.spawn_fetch(entry);
        }
    }

    fn refresh_due_entries(&mut self) {
        // Each fetch counts as a read of the secret, so evict unused entries first.
        let is_unused =
            |_: &CacheKey, entry: &mut Arc<CacheEntry>| Arc::strong_count(entry) == 1 && !entry.should_retain();
        let evicted: Vec<_> = self.shared.lock_entries().extract_if(is_unused).collect();
        // The cluster lists this client as a consumer of every secret that its watch names.
        if self.watch.is_some() && evicted.iter().any(|(_, entry)| entry.changes() > 0) {
            self.start_watch();
        }
        let now = Instant::now();
        self.shared.all().into_iter().filter(|entry| entry.due() <= now).for_each(|entry| self.spawn_fetch(entry));
    }

    fn spawn_fetch(&mut self, entry: Arc<CacheEntry>) {
        entry.postpone();
        // The first read is left to `Client::cached`, which then adds the secret to the watch.
        if entry.changes() == 0 {
            return;
        }
        let shared = self.shared.clone();
        self.fetches.spawn(async move {
            // The entry stores the result.
            let _answer = entry.fetch(&shared.cluster, Duration::ZERO).await;
        });
    }
}

/// Returns the next watch event. Never completes if there is no watch.
async fn next(watch: &mut Option<Watch>) -> Option<Result<WatchEvent, Error>> {
    match watch {
        Some(watch) => watch.next().await,
        None => std::future::pending().await,
    }
}
