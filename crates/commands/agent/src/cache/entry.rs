//! One cached response, with its freshness and its refresh schedule.

use std::sync::Arc;
use std::time::Duration;

use client::moment::Moment;
use tokio::time::Instant;

use super::{Failure, Item, Limits, Reading, with_jitter};

/// How long a watch's confirmation keeps an entry fresh. Nodes send one every ten seconds.
const CONFIRMATION_TTL: Duration = Duration::from_secs(30);
/// Interval between fetches of a watched entry. A watch does not notice a policy condition that depends on the time.
const WATCHED_POLL_INTERVAL: Duration = Duration::from_mins(5);
const RETRY_DELAY: Duration = Duration::from_secs(3);

enum Content {
    Item(Arc<Item>),
    /// The item has expired, or a watch has reported a loss of access that no fetch has confirmed yet.
    Dropped,
    /// The cluster's last decision, which is repeated during an outage.
    Denied(Failure),
}

pub(super) struct Entry {
    /// The ARN of the secret that the key resolved to.
    pub(super) arn: Arc<str>,
    pub(super) last_used: Instant,
    content: Content,
    /// When the item was last known to be current.
    confirmed_at: Moment,
    fresh_until: Instant,
    /// When to fetch next. A denied entry is fetched only on request or after a watch event.
    due: Option<Instant>,
    /// The latest time to which a watch may postpone `due`.
    due_at_latest: Instant,
    /// True if the item may predate a reported change, so that only a fetch can confirm it.
    is_outdated: bool,
    /// True if the cluster was unavailable at the last attempt. Readers then do not wait for another one.
    is_failing: bool,
}

impl Entry {
    /// Creates an entry from the response to a request that was sent at `sent`.
    pub(super) fn new(item: Arc<Item>, arn: Arc<str>, sent: Moment, last_used: Instant, limits: &Limits) -> Self {
        Self {
            arn,
            last_used,
            content: Content::Item(item),
            confirmed_at: sent,
            fresh_until: sent.monotonic + limits.poll_interval * 3 / 2,
            due: Some(sent.monotonic + with_jitter(limits.poll_interval)),
            due_at_latest: sent.monotonic + with_jitter(WATCHED_POLL_INTERVAL),
            is_outdated: false,
            is_failing: false,
        }
    }

    pub(super) fn item(&self) -> Option<&Arc<Item>> {
        match &self.content {
            Content::Item(item) => Some(item),
            _ => None,
        }
    }

    pub(super) const fn denial(&self) -> Option<&Failure> {
        match &self.content {
            Content::Denied(failure) => Some(failure),
            _ => None,
        }
    }

    /// Returns the item, unless it is too old to be served.
    pub(super) fn reading(&self, now: Instant, limits: &Limits) -> Option<Reading> {
        let age = self.confirmed_at.age(now);
        let item = self.item().filter(|_| age < limits.max_stale)?;
        Some(Reading { item: item.clone(), age, is_stale: self.confirmed_at.monotonic + age >= self.fresh_until })
    }

    pub(super) const fn is_failing(&self) -> bool {
        self.is_failing
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.due.is_some_and(|due| due <= now)
    }

    /// Records that a watch has missed no change.
    pub(super) fn confirm(&mut self, now: Instant) {
        if self.item().is_some() && !self.is_outdated {
            self.confirmed_at = Moment::new(now);
            self.fresh_until = now + CONFIRMATION_TTL;
            self.is_failing = false;
            self.due = Some(self.due_at_latest.min(self.fresh_until));
        }
    }

    /// Requires a fetch. The item is kept in case the cluster becomes unavailable first.
    pub(super) fn invalidate(&mut self, now: Instant) {
        self.is_outdated = true;
        self.is_failing = false;
        self.fresh_until = now;
        self.due = Some(now);
    }

    /// Drops the item and requires a fetch.
    pub(super) fn revoke(&mut self, now: Instant) {
        if self.item().is_some() {
            self.content = Content::Dropped;
            self.invalidate(now);
        }
    }

    pub(super) fn deny(&mut self, failure: Failure) {
        self.content = Content::Denied(failure);
        self.due = None;
    }

    /// Records that the cluster is unavailable.
    pub(super) fn fail(&mut self, now: Instant) {
        self.is_failing = true;
        self.fresh_until = now;
        self.due = self.due.map(|_| now + with_jitter(RETRY_DELAY));
    }

    /// Drops an item that can no longer be served.
    pub(super) fn expire(&mut self, now: Instant, limits: &Limits) {
        if self.item().is_some() && self.reading(now, limits).is_none() {
            self.content = Content::Dropped;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use client::testing::TestCluster;

    use super::*;
    use crate::cache::Key;

    #[tokio::test(start_paused = true)]
    async fn age_includes_suspend_and_ignores_a_clock_that_is_set_back() {
        let cluster = TestCluster::default();
        let limits = crate::Config::default().cache_limits();
        let hour = Duration::from_hours(1);
        cluster.put("db", "one");
        let item = Arc::new(Key::current("db".to_owned()).fetch(&cluster.client()).await.unwrap());
        let now = Instant::now();
        let wall = SystemTime::now();
        let entry = |wall| Entry::new(item.clone(), "arn".into(), Moment { monotonic: now, wall }, now, &limits);

        assert!(!entry(wall).reading(now, &limits).unwrap().is_stale);
        let resumed = entry(wall - 2 * hour).reading(now, &limits).unwrap();
        assert!(resumed.is_stale && resumed.age > hour);
        assert!(entry(wall - 25 * hour).reading(now, &limits).is_none());
        assert!(entry(wall + 25 * hour).reading(now + 25 * hour, &limits).is_none());
    }
}
