//! Reports when secrets should be read again.
//!
//! The watch serves only as a trigger. The caller reads everything again and compares, so a repeated or merged event is
//! harmless. The watch's initial state also counts as a change, which covers writes made before the watch started.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{Client, Watch, WatchEvent, WatchSecrets};
use futures_util::StreamExt;
use futures_util::stream::SelectAll;
use tokio::time::{Instant, sleep_until};
use types::backoff::spread;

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
    secret_ids: Vec<String>,
    prefixes: Vec<String>,
    watches: SelectAll<Watch>,
    /// The secrets that no watch currently reports.
    unwatched: BTreeSet<String>,
    /// When to open the watches again, if one was rejected.
    reopen_at: Option<Instant>,
    /// When the secrets should next be read.
    due: Option<Instant>,
}

impl Changes {
    /// Follows the named secrets and all secrets whose names start with one of the prefixes.
    pub fn new(client: &Client, secret_ids: BTreeSet<String>, prefixes: Vec<String>) -> Self {
        let mut changes = Self {
            client: client.clone(),
            secret_ids: secret_ids.into_iter().collect(),
            prefixes,
            watches: SelectAll::new(),
            unwatched: BTreeSet::new(),
            reopen_at: None,
            due: None,
        };
        changes.open();
        changes
    }

    /// Waits until a secret may have changed. This method is cancel safe.
    pub async fn wait(&mut self) {
        loop {
            if self.reopen_at.is_some_and(|at| at <= Instant::now()) {
                self.open();
            }
            if self.reopen_at.is_some() || !self.unwatched.is_empty() {
                self.schedule(spread(POLL_INTERVAL, fastrand::u32(..)));
            }
            let due = self.due;
            tokio::select! {
                Some(event) = self.watches.next() => self.handle(event),
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    self.due = None;
                    return;
                }
                else => std::future::pending().await,
            }
        }
    }

    /// Makes [`Self::wait`] return again soon. Call this after a failed read, or the change would be missed.
    pub fn retry(&mut self) {
        self.schedule(spread(RETRY_DELAY, fastrand::u32(..)));
    }

    fn open(&mut self) {
        let mut ids = self.secret_ids.chunks(SECRETS_PER_WATCH);
        let mut prefixes = self.prefixes.chunks(PREFIXES_PER_WATCH);
        self.watches.clear();
        for _ in 0..ids.len().max(prefixes.len()) {
            let request = ids.next().into_iter().flatten().fold(WatchSecrets::default(), WatchSecrets::secret);
            let request = prefixes.next().into_iter().flatten().fold(request, WatchSecrets::prefix);
            self.watches.push(self.client.watch(request));
        }
        self.unwatched = self.secret_ids.iter().cloned().collect();
        self.reopen_at = None;
    }

    fn handle(&mut self, event: Result<WatchEvent, client::Error>) {
        match event {
            Ok(WatchEvent::Changed(changed)) => {
                self.unwatched.remove(&changed.secret.name);
                self.unwatched.remove(&changed.secret.arn);
            }
            Ok(WatchEvent::Gone { arn, name }) => {
                self.unwatched.extend([arn, name].into_iter().filter(|id| self.secret_ids.contains(id)));
            }
            // A reset does not say which watch it belongs to, so start all of them over.
            Ok(WatchEvent::Reset) => self.open(),
            Ok(WatchEvent::Progress) => return,
            Ok(_) => {}
            Err(_) => self.reopen_at = Some(Instant::now() + spread(REOPEN_DELAY, fastrand::u32(..))),
        }
        self.schedule(DEBOUNCE);
    }

    /// Never postpones an earlier deadline, so a steady stream of changes cannot starve the caller.
    fn schedule(&mut self, delay: Duration) {
        let at = Instant::now() + delay;
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }
}

#[cfg(test)]
mod tests {
    use client::testing::TestCluster;

    use super::*;

    #[test]
    fn names_and_prefixes_share_watches() {
        let client = TestCluster::default().client();
        let names = |count: usize| (0..count).map(|number| number.to_string());
        for (ids, prefixes, watches) in [(0, 0, 0), (1_000, 10, 1), (1_001, 1, 2), (1, 21, 3)] {
            assert_eq!(Changes::new(&client, names(ids).collect(), names(prefixes).collect()).watches.len(), watches);
        }
    }
}
