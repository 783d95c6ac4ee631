//! A cache entry: its value, freshness and refresh schedule.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proto::secrets::v1 as pb;
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{Instant, sleep_until};
use types::ErrorCode;

use crate::error::{Error, Refusal};
use crate::failover::{Cluster, with_jitter};
use crate::moment::Moment;
use crate::retry::RetryPolicy;
use crate::secrets::{Secret, secret};
use crate::watch::{STREAM_IDLE_TIMEOUT, WatchedSecret, partial_arn};

const CURRENT: &str = "AWSCURRENT";
const NOT_READABLE: &str = "The watch reported that the value is no longer readable.";
/// Poll interval for a watched value. Polling is still needed: the watch reports whether the current version is
/// accessible, but does not track the keys that encrypt other versions.
const WATCHED_POLL_INTERVAL: Duration = Duration::from_mins(5);
/// Poll interval for an unwatched value.
const UNWATCHED_POLL_INTERVAL: Duration = Duration::from_mins(1);
/// Retry interval after no node responded.
const OUTAGE_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Age at which an unwatched value counts as stale.
const UNWATCHED_STALE_AGE: Duration = Duration::from_secs(90);
/// How long a value is refreshed after its last handle is dropped. An application may create a new handle for each use.
const UNUSED_ENTRY_TTL: Duration = Duration::from_hours(1);

/// The last definitive result of a fetch.
enum Value {
    Unread,
    Found(Arc<Secret>),
    Refused(Refusal),
}

struct EntryState {
    value: Value,
    /// The ARN that the request last resolved to.
    arn: Option<String>,
    /// When the value was last known to be current.
    at: Moment,
    /// Number of times that the value has changed, including the first fetch.
    changes: u64,
    /// Number of times that the watch has reported the value as unreadable.
    denials: u64,
    /// True if the watch has reported a version that has not been fetched yet.
    is_outdated: bool,
    is_watched: bool,
    /// True if the current watch has reported this secret.
    is_reported: bool,
    /// When to fetch next.
    due: Instant,
    /// When a handle was last dropped.
    left: Instant,
}

impl EntryState {
    /// Stores the response to a request that was sent at `began`. Returns true if the value changed.
    fn store_response(&mut self, secret: Secret, began: Moment) -> bool {
        let is_same = matches!(&self.value, Value::Found(old) if old.version_id == secret.version_id);
        self.arn = Some(secret.arn.clone());
        self.value = Value::Found(Arc::new(secret));
        self.at = began;
        self.is_outdated = false;
        self.changes += u64::from(!is_same);
        !is_same
    }

    fn schedule_fetch(&mut self, pause: Duration) {
        self.due = Instant::now() + with_jitter(pause);
    }
}

struct LastFetch {
    turn: u64,
    began: Moment,
    result: Result<(), Error>,
}

pub(crate) struct CacheEntry {
    request: pb::GetSecretValueRequest,
    known: watch::Sender<EntryState>,
    /// Number of fetches started.
    turns: AtomicU64,
    /// The last fetch. Locked while one is in flight.
    last: Mutex<Option<LastFetch>>,
}

impl CacheEntry {
    pub(crate) fn new(request: pb::GetSecretValueRequest) -> Self {
        let now = Instant::now();
        let known = EntryState {
            value: Value::Unread,
            arn: None,
            at: Moment::new(now),
            changes: 0,
            denials: 0,
            is_outdated: false,
            is_watched: false,
            is_reported: false,
            due: now + UNWATCHED_POLL_INTERVAL,
            left: now,
        };
        Self { request, known: watch::Sender::new(known), turns: AtomicU64::new(0), last: Mutex::new(None) }
    }

    pub(crate) fn secret_id(&self) -> &str {
        &self.request.secret_id
    }

    /// Returns whether an event for `arn` concerns this entry. A name would also match the secrets of other accounts.
    pub(crate) fn matches(&self, arn: &str) -> bool {
        match self.known.borrow().arn.as_deref() {
            // Only a full ARN excludes a later secret of the same name.
            Some(own) if own == self.secret_id() => own == arn,
            Some(own) => partial_arn(own) == partial_arn(arn),
            // The first successful fetch restarts the watch, which then reports the secret.
            None => false,
        }
    }

    pub(crate) fn current(&self, max_stale: Duration) -> Result<Arc<Secret>, Error> {
        let known = self.known.borrow();
        match &known.value {
            Value::Found(secret) if known.at.elapsed() <= max_stale => Ok(secret.clone()),
            Value::Found(_) | Value::Unread => Err(Error::Stale(known.at.elapsed())),
            Value::Refused(refusal) => Err(Error::Refused(refusal.clone())),
        }
    }

    pub(crate) fn is_refused(&self) -> bool {
        matches!(self.known.borrow().value, Value::Refused(_))
    }

    pub(crate) fn age(&self) -> Duration {
        self.known.borrow().at.elapsed()
    }

    pub(crate) fn is_stale(&self) -> bool {
        let known = self.known.borrow();
        known.is_outdated
            || known.at.elapsed() > if known.is_watched { STREAM_IDLE_TIMEOUT } else { UNWATCHED_STALE_AGE }
    }

    pub(crate) fn changes(&self) -> u64 {
        self.known.borrow().changes
    }

    /// Waits until the change count differs from `seen`, and returns it.
    pub(crate) async fn wait_for_change(&self, seen: u64) -> u64 {
        let mut known = self.known.subscribe();
        // This fails only if the sender is dropped, and `self` owns it.
        known.wait_for(|known| known.changes != seen).await.map_or(seen, |known| known.changes)
    }

    /// Fetches the value, at most once per `pause`. Concurrent callers that are waiting for the same fetch share its
    /// result. A rejection drops the cached value.
    pub(crate) async fn fetch(&self, cluster: &Cluster, pause: Duration) -> Result<(), Error> {
        let seen_turn = self.turns.load(Ordering::Relaxed);
        let last = self.last.lock().await;
        self.fetch_locked(cluster, pause, seen_turn, last).await
    }

    /// Fetches the value unless it can be served from the cache. Concurrent callers share one fetch.
    pub(crate) async fn fetch_missing(&self, cluster: &Cluster, max_stale: Duration) -> Result<(), Error> {
        let seen_turn = self.turns.load(Ordering::Relaxed);
        let last = self.last.lock().await;
        if self.current(max_stale).is_ok() {
            return Ok(());
        }
        self.fetch_locked(cluster, Duration::ZERO, seen_turn, last).await
    }

    /// Fetches the value. `seen_turn` is the fetch count when the caller started waiting; if another fetch has started
    /// since then, its result is reused.
    async fn fetch_locked(
        &self,
        cluster: &Cluster,
        pause: Duration,
        seen_turn: u64,
        mut last: MutexGuard<'_, Option<LastFetch>>,
    ) -> Result<(), Error> {
        if let Some(last) = &*last {
            if last.turn > seen_turn {
                return last.result.clone();
            }
            sleep_until(last.began.monotonic + pause).await;
        }
        let turn = self.turns.fetch_add(1, Ordering::Relaxed) + 1;
        let began = Moment::now();
        let denials = self.known.borrow().denials;
        let response = cluster.call(RetryPolicy::Read, self.request.clone()).await.and_then(secret);
        let result = self.store_response(response, began, denials);
        *last = Some(LastFetch { turn, began, result: result.clone() });
        result
    }

    /// `denials` is the denial count when the request was sent.
    fn store_response(&self, response: Result<Secret, Error>, began: Moment, denials: u64) -> Result<(), Error> {
        let mut result = Ok(());
        self.known.send_if_modified(|known| match response {
            // The response may predate the denial. The watch event has started another fetch, which decides.
            Ok(_) if known.denials != denials => {
                known.value = Value::Refused(not_readable());
                result = Err(Error::Refused(not_readable()));
                false
            }
            Ok(secret) => {
                known.schedule_fetch(if known.is_watched { WATCHED_POLL_INTERVAL } else { UNWATCHED_POLL_INTERVAL });
                known.store_response(secret, began)
            }
            Err(error) => {
                match refusal(&error) {
                    Some(refusal) => {
                        known.value = Value::Refused(refusal);
                        known.schedule_fetch(UNWATCHED_POLL_INTERVAL);
                    }
                    None => known.schedule_fetch(OUTAGE_RETRY_INTERVAL),
                }
                result = Err(error);
                false
            }
        });
        result
    }

    /// Returns when the next fetch is due.
    pub(crate) fn due(&self) -> Instant {
        self.known.borrow().due
    }

    /// Returns true if an entry without handles should be retained: it has a value and was used recently.
    pub(crate) fn should_retain(&self) -> bool {
        let known = self.known.borrow();
        matches!(known.value, Value::Found(_)) && known.left.elapsed() < UNUSED_ENTRY_TTL
    }

    /// Records that a handle was dropped.
    pub(crate) fn on_handle_dropped(&self) {
        self.modify_silently(|known| known.left = Instant::now());
    }

    /// Postpones the next fetch. It is rescheduled when the in-flight fetch completes.
    pub(crate) fn postpone(&self) {
        self.modify_silently(|known| known.schedule_fetch(UNWATCHED_POLL_INTERVAL));
    }

    /// Applies a change event, and returns true if the value must be refetched. A value that is no longer readable is
    /// dropped immediately.
    pub(crate) fn apply_change(&self, changed: &WatchedSecret) -> bool {
        let label = self.request.version_stage.as_deref().unwrap_or(CURRENT);
        let mut labelled = changed.secret.version_ids_to_stages.iter();
        let version = match &self.request.version_id {
            Some(version) => Some(version),
            None if label == CURRENT => Some(&changed.current_version_id),
            None => labelled.find(|(_, labels)| labels.iter().any(|other| other == label)).map(|(version, _)| version),
        };
        // The watch checks access without specifying a version or label. Policies may decide differently for a request
        // that specifies one.
        let is_as_watched = self.request.version_id.is_none() && self.request.version_stage.is_none();
        let mut is_changed = true;
        self.modify_silently(|known| {
            let is_same = matches!(&known.value, Value::Found(secret) if Some(&secret.version_id) == version);
            is_changed = !is_same || changed.is_refused || changed.secret.deleted_date.is_some();
            if changed.is_refused && is_as_watched {
                known.denials += 1;
                if matches!(known.value, Value::Found(_)) {
                    known.value = Value::Refused(not_readable());
                }
            }
            known.is_watched = true;
            known.is_reported = true;
            known.is_outdated = is_changed;
            known.schedule_fetch(WATCHED_POLL_INTERVAL);
        });
        is_changed
    }

    /// Marks the value as current after the watch has confirmed that no change was missed.
    pub(crate) fn confirm(&self) {
        self.modify_silently(|known| {
            if known.is_watched && !known.is_outdated {
                known.at = Moment::now();
            }
        });
    }

    /// Records that the watch no longer covers this secret.
    pub(crate) fn unwatch(&self) {
        self.modify_silently(|known| {
            known.is_watched = false;
            known.schedule_fetch(UNWATCHED_POLL_INTERVAL);
        });
    }

    /// Records that the watch is about to send its initial state.
    pub(crate) fn start_sync(&self) {
        self.modify_silently(|known| known.is_reported = false);
    }

    /// Returns true if the current watch has reported this secret.
    pub(crate) fn is_reported(&self) -> bool {
        self.known.borrow().is_reported
    }

    /// Modifies the state without waking waiters.
    fn modify_silently(&self, change: impl FnOnce(&mut EntryState)) {
        self.known.send_if_modified(|known| {
            change(known);
            false
        });
    }
}

/// Returns a placeholder error, which is used until a fetch returns the real one.
fn not_readable() -> Refusal {
    local_refusal(ErrorCode::AccessDenied, NOT_READABLE.to_owned())
}

fn local_refusal(code: ErrorCode, message: String) -> Refusal {
    Refusal { code: Some(code), reason: code.aws_name().to_owned(), message, request_id: None }
}

/// Returns why the cached value must be dropped, or `None` if the error is an outage.
fn refusal(error: &Error) -> Option<Refusal> {
    match error {
        Error::Refused(refusal) if drops_value(refusal) => Some(refusal.clone()),
        // A node rejects a certificate during the handshake, so there is no response.
        Error::Unavailable(attempt) if attempt.rejects_credential() => {
            Some(local_refusal(ErrorCode::UnrecognizedClient, attempt.to_string()))
        }
        _ => None,
    }
}

/// Returns true if the rejection means that access is denied or the value does not exist. Other rejections are treated
/// like an outage.
fn drops_value(rejection: &Refusal) -> bool {
    use ErrorCode::{InternalService, InvalidSignature, RequestTooLarge, Throttling};
    match rejection.code {
        Some(InternalService | InvalidSignature | RequestTooLarge | Throttling) => false,
        Some(_) => true,
        // An unknown error code comes from a newer cluster if the error has a request ID, and from a proxy otherwise.
        None => rejection.request_id.is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{AttemptError, Why};
    use crate::testing::TestCluster;
    use crate::watch::WatchEvent;

    #[tokio::test]
    async fn rejected_certificate_drops_the_value_and_an_outage_does_not() {
        let cluster = TestCluster::default();
        cluster.put("db", "one");
        let entry = CacheEntry::new(pb::GetSecretValueRequest::default());
        entry.store_response(cluster.client().get_secret_value("db").await, Moment::now(), 0).unwrap();
        let fail = |why| {
            let error = Error::Unavailable(AttemptError { endpoint: "node:7400".to_owned(), why });
            entry.store_response(Err(error), Moment::now(), 0).unwrap_err();
            entry.current(Duration::MAX).map(drop).map_err(|error| error.code())
        };
        assert_eq!(fail(Why::NoAnswer), Ok(()));
        assert_eq!(fail(Why::Certificate("expired".to_owned())), Err(Some(ErrorCode::UnrecognizedClient)));
    }

    #[tokio::test]
    async fn late_response_does_not_undo_a_denial() {
        let cluster = TestCluster::default();
        cluster.put("db", "one");
        let client = cluster.client();
        let entry = CacheEntry::new(pb::GetSecretValueRequest { secret_id: "db".to_owned(), ..Default::default() });
        let response = client.get_secret_value("db").await;
        let sent = Moment::now();
        cluster.refuse_value("db", Some(ErrorCode::AccessDenied));
        let Some(Ok(WatchEvent::Changed(denial))) = client.watch("db").next().await else { panic!("no event") };
        entry.apply_change(&denial);
        entry.store_response(response, sent, 0).unwrap_err();
        assert_eq!(entry.current(Duration::MAX).unwrap_err().code(), Some(ErrorCode::AccessDenied));
    }

    #[tokio::test]
    async fn suspension_counts_toward_max_stale() {
        let cluster = TestCluster::default();
        cluster.put("db", "one");
        let entry = CacheEntry::new(pb::GetSecretValueRequest::default());
        let mut sent = Moment::now();
        sent.wall -= Duration::from_hours(2);
        entry.store_response(cluster.client().get_secret_value("db").await, sent, 0).unwrap();
        assert!(entry.is_stale());
        assert!(matches!(entry.current(Duration::from_hours(1)), Err(Error::Stale(_))));
        assert!(entry.current(Duration::from_hours(3)).is_ok());
    }

    #[tokio::test]
    async fn events_match_only_within_the_account() {
        let cluster = TestCluster::default();
        cluster.put("db", "one");
        let client = cluster.client();
        let arn = client.get_secret_value("db").await.unwrap().arn;
        for id in ["db", partial_arn(&arn), &arn] {
            let entry = CacheEntry::new(pb::GetSecretValueRequest { secret_id: id.to_owned(), ..Default::default() });
            entry.store_response(client.get_secret_value("db").await, Moment::now(), 0).unwrap();
            assert!(entry.matches(&arn), "{id}");
            assert!(!entry.matches(&arn.replace("123456789012", "210987654321")), "{id}");
            assert_eq!(entry.matches(&arn.replace("AbCdEf", "GhIjKl")), id != arn, "{id}");
        }
    }
}
