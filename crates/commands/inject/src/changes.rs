//! Reports when secrets should be read again.
//!
//! The watch serves only as a trigger. The caller reads everything again and compares, so a repeated or merged event is
//! harmless. The watch's initial state also counts as a change, which covers writes made before the watch started.
//!
//! The watches also tell the cluster which versions the client [holds](Client::holdings). They run in their own tasks,
//! because a client counts as gone if it does not replace a lost watch, even while its caller is busy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::holdings::{HeldVersion, Holder};
use client::{Client, WatchEvent, WatchSecrets, WatchedSecret};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use types::backoff::spread;

use crate::fetch::relative_name;

/// Time to wait for further changes, so that related writes cause a single update.
const DEBOUNCE: Duration = Duration::from_secs(2);
/// Delay before a failed read is retried.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Interval between reads if some secrets cannot be watched.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Delay before a rejected watch is opened again.
const REOPEN_DELAY: Duration = Duration::from_mins(5);
/// The server's limits for one watch.
const SECRETS_PER_WATCH: usize = 1_000;
const PREFIXES_PER_WATCH: usize = 10;

/// Follows a set of secrets across node failures and outages.
///
/// Falls back to polling if the cluster rejects a watch, or does not report a secret.
#[derive(Debug)]
pub struct Changes {
    client: Client,
    shared: Arc<Shared>,
    /// Dropping this closes the watches.
    _watches: JoinSet<()>,
    /// When the secrets should next be read.
    due: Option<Instant>,
}

#[derive(Debug)]
struct Shared {
    secret_ids: BTreeSet<String>,
    paths: Vec<String>,
    changed: Notify,
    /// The coverage of each watch.
    coverage: Mutex<Vec<Coverage>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coverage {
    Starting,
    Complete,
    /// The watch was rejected, or does not report one of its secrets.
    Partial,
}

impl Changes {
    /// Follows the named secrets and all secrets in the paths. Must be called within a Tokio runtime.
    pub fn new(client: &Client, secret_ids: BTreeSet<String>, paths: Vec<String>) -> Self {
        let ids: Vec<String> = secret_ids.iter().cloned().collect();
        let mut ids = ids.chunks(SECRETS_PER_WATCH);
        let count = ids.len().max(paths.len().div_ceil(PREFIXES_PER_WATCH));
        let coverage = Mutex::new(vec![Coverage::Starting; count]);
        let shared = Arc::new(Shared { secret_ids, paths, changed: Notify::new(), coverage });
        let mut prefixes = shared.paths.chunks(PREFIXES_PER_WATCH);
        let mut watches = JoinSet::new();
        for position in 0..count {
            let ids = ids.next().unwrap_or_default().to_vec();
            let request = ids.iter().fold(WatchSecrets::default(), WatchSecrets::secret);
            let request = prefixes.next().into_iter().flatten().fold(request, WatchSecrets::prefix);
            watches.spawn(keep_watching(client.watching(), request, ids, shared.clone(), position));
        }
        Self { client: client.clone(), shared, _watches: watches, due: None }
    }

    /// Returns the client for reading the secrets. Its reads are marked `watching` unless a watch was refused, in which
    /// case they are the cluster's only evidence of the versions in use.
    pub fn reader(&self) -> Client {
        let is_refused = self.shared.coverage.lock().contains(&Coverage::Partial);
        if is_refused { self.client.clone() } else { self.client.watching() }
    }

    /// Waits until a secret may have changed. This method is cancel safe.
    pub async fn wait(&mut self) {
        loop {
            if self.shared.coverage.lock().iter().any(|coverage| *coverage != Coverage::Complete) {
                self.schedule(spread(POLL_INTERVAL, fastrand::u32(..)));
            }
            let due = self.due;
            tokio::select! {
                biased;
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    self.due = None;
                    return;
                }
                () = self.shared.changed.notified() => {}
            }
            self.schedule(DEBOUNCE);
        }
    }

    /// Makes [`Self::wait`] return again soon. Call this after a failed read, or the change would be missed.
    pub fn retry(&mut self) {
        self.schedule(spread(RETRY_DELAY, fastrand::u32(..)));
    }

    /// Never postpones an earlier deadline, so a steady stream of changes cannot starve the caller.
    fn schedule(&mut self, delay: Duration) {
        let at = Instant::now() + delay;
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }
}

/// Runs the watch at `position`, which names `ids`.
async fn keep_watching(client: Client, request: WatchSecrets, ids: Vec<String>, shared: Arc<Shared>, position: usize) {
    let notify = |coverage: Coverage| {
        shared.coverage.lock()[position] = coverage;
        shared.changed.notify_one();
    };
    loop {
        let mut view = View::default();
        let mut watch = client.watch(request.clone());
        while let Some(Ok(event)) = watch.next().await {
            if let WatchEvent::Interrupted(_) = event {
                shared.changed.notify_one();
            } else if view.apply(event, &shared, &client) {
                notify(view.coverage(&ids));
            }
        }
        notify(Coverage::Partial);
        sleep(spread(REOPEN_DELAY, fastrand::u32(..))).await;
    }
}

/// What one watch has reported.
#[derive(Default)]
struct View {
    /// By ARN.
    secrets: BTreeMap<String, Reported>,
    /// While the watch resends its full state, the secrets that it has not repeated yet.
    unconfirmed: BTreeSet<String>,
    has_synced: bool,
}

struct Reported {
    name: String,
    labels: BTreeMap<String, Vec<String>>,
    is_refused: bool,
    /// Present for a secret such as `prod/apple`, which is watched only because it starts like the path `prod/app`.
    /// Without a report, the cluster would wait for this client to apply its changes.
    _unused: Option<Holder>,
}

impl View {
    /// Returns whether the secrets may have changed. A full state that repeats what is known is no change, because
    /// some callers receive one after each report.
    fn apply(&mut self, event: WatchEvent, shared: &Shared, client: &Client) -> bool {
        match event {
            WatchEvent::Changed(changed) => self.insert(*changed, shared, client),
            WatchEvent::Gone { arn, .. } => {
                self.unconfirmed.remove(&arn);
                self.secrets.remove(&arn).is_some()
            }
            WatchEvent::Reset => {
                self.unconfirmed = self.secrets.keys().cloned().collect();
                false
            }
            WatchEvent::Synced => {
                let gone = std::mem::take(&mut self.unconfirmed);
                self.secrets.retain(|arn, _| !gone.contains(arn));
                !std::mem::replace(&mut self.has_synced, true) || !gone.is_empty()
            }
            _ => false,
        }
    }

    fn insert(&mut self, changed: WatchedSecret, shared: &Shared, client: &Client) -> bool {
        let arn = changed.secret.arn;
        let name = changed.secret.name;
        let labels = changed.secret.version_ids_to_stages;
        let is_same = |known: &Reported| known.labels == labels && known.is_refused == changed.is_refused;
        if self.unconfirmed.remove(&arn) && self.secrets.get(&arn).is_some_and(is_same) {
            return false;
        }
        let is_used = ids_of(&arn, &name).iter().any(|id| shared.secret_ids.contains(*id))
            || shared.paths.iter().any(|path| relative_name(path, &name).is_some());
        let unused = (!is_used && !changed.current_version_id.is_empty()).then(|| {
            let mut holder = client.holdings().holder();
            holder.hold(vec![HeldVersion::current(&arn, &changed.current_version_id)]);
            holder
        });
        self.secrets.insert(arn, Reported { name, labels, is_refused: changed.is_refused, _unused: unused });
        true
    }

    fn coverage(&self, ids: &[String]) -> Coverage {
        if !self.has_synced {
            return Coverage::Starting;
        }
        let reported: BTreeSet<&str> = self.secrets.iter().flat_map(|(arn, it)| ids_of(arn, &it.name)).collect();
        if ids.iter().all(|id| reported.contains(id.as_str())) { Coverage::Complete } else { Coverage::Partial }
    }
}

/// Returns the name, the ARN, and the ARN without its random suffix.
fn ids_of<'a>(arn: &'a str, name: &'a str) -> [&'a str; 3] {
    [name, arn, arn.rsplit_once('-').map_or(arn, |(partial, _)| partial)]
}

#[cfg(test)]
mod tests {
    use client::ErrorCode;
    use client::testing::TestCluster;
    use tokio::time::timeout;

    use super::*;

    const QUIET: Duration = Duration::from_mins(1);

    #[tokio::test]
    async fn names_and_prefixes_share_watches() {
        let client = TestCluster::default().client();
        let names = |count: usize| (0..count).map(|number| number.to_string());
        for (ids, prefixes, watches) in [(0, 0, 0), (1_000, 10, 1), (1_001, 1, 2), (1, 21, 3)] {
            let changes = Changes::new(&client, names(ids).collect(), names(prefixes).collect());
            assert_eq!(changes.shared.coverage.lock().len(), watches);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn report_is_sent_while_the_caller_is_busy_and_is_no_change() {
        let cluster = TestCluster::default();
        cluster.put("app/db", "one");
        cluster.put("apple", "unrelated");
        let client = cluster.client();
        let mut changes = Changes::new(&client, BTreeSet::new(), vec!["app".to_owned()]);
        changes.wait().await;
        assert_eq!(cluster.held_version("app/db"), None);
        assert_eq!(cluster.held_version("apple"), cluster.version("apple"));

        let mut holder = client.holdings().holder();
        holder.hold(vec![HeldVersion::of(&changes.reader().get_secret_value("app/db").await.unwrap())]);
        sleep(QUIET).await;
        assert!(cluster.last_read_was_watching());
        assert_eq!(cluster.held_version("app/db"), cluster.version("app/db"));
        assert!(timeout(QUIET, changes.wait()).await.is_err());

        cluster.delete("app/db");
        timeout(QUIET, changes.wait()).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn refused_watch_causes_a_plain_read() {
        let cluster = TestCluster::default();
        cluster.put("db", "one");
        cluster.refuse_watches(Some(ErrorCode::AccessDenied));
        let mut changes = Changes::new(&cluster.client(), ["db".to_owned()].into(), Vec::new());
        changes.wait().await;
        changes.reader().get_secret_value("db").await.unwrap();
        assert!(!cluster.last_read_was_watching());
    }
}
