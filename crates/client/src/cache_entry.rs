//! A cache entry: its value, freshness and refresh schedule.

use std::sync::Arc;
use std::time::Duration;

use proto::secrets::v1 as pb;
use tokio::sync::watch;
use tokio::time::Instant;
use types::ErrorCode;

use crate::cache_accepted::OtherVersions;
use crate::error::{Error, Refusal};
use crate::failover::{Cluster, with_jitter};
use crate::holdings::{HeldVersion, Holder, Holdings};
use crate::moment::Moment;
use crate::retry::RetryPolicy;
use crate::rotation_gap::{POLL_INTERVAL, Phase};
use crate::secrets::{CURRENT, PENDING, PREVIOUS, Secret, secret};
use crate::shared_read::SharedRead;
use crate::watch::{STREAM_IDLE_TIMEOUT, WatchedSecret, partial_arn};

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
    others: OtherVersions,
    /// The last version that was read. The application may still use it after access was refused.
    version: Option<HeldVersion>,
    holder: Holder,
    /// What a handle held when its task panicked.
    abandoned: Option<Holder>,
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
    /// True once it is known that the watch does not cover this secret. Reads then show the cluster what is held.
    is_unwatchable: bool,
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
        let is_same = self.found().is_some_and(|old| old.version_id == secret.version_id);
        self.others.on_current(&secret, self.found().filter(|_| !is_same).cloned());
        let version = HeldVersion::of(&secret);
        self.holder.hold(vec![version.clone()]);
        self.version = Some(version);
        self.arn = Some(secret.arn.clone());
        self.value = Value::Found(Arc::new(secret));
        self.at = began;
        self.is_outdated = false;
        self.changes += u64::from(!is_same);
        !is_same
    }

    const fn found(&self) -> Option<&Arc<Secret>> {
        match &self.value {
            Value::Found(secret) => Some(secret),
            Value::Unread | Value::Refused(_) => None,
        }
    }

    fn refuse(&mut self, refusal: Refusal) {
        self.value = Value::Refused(refusal);
        self.others.clear();
    }

    fn current(&self, max_stale: Duration) -> Result<Arc<Secret>, Error> {
        match &self.value {
            Value::Found(secret) if self.at.elapsed() <= max_stale => Ok(secret.clone()),
            Value::Found(_) | Value::Unread => Err(Error::Stale(self.at.elapsed())),
            Value::Refused(refusal) => Err(Error::Refused(refusal.clone())),
        }
    }

    fn schedule_fetch(&mut self, pause: Duration) {
        self.due = Instant::now() + with_jitter(pause);
    }
}

pub(crate) struct CacheEntry {
    request: pb::GetSecretValueRequest,
    known: watch::Sender<EntryState>,
    fetches: SharedRead<Result<(), Error>>,
    pending_reads: SharedRead<Result<(), Error>>,
}

impl CacheEntry {
    pub(crate) fn new(request: pb::GetSecretValueRequest, holdings: &Holdings) -> Self {
        let now = Instant::now();
        let known = EntryState {
            value: Value::Unread,
            others: OtherVersions::default(),
            version: None,
            holder: holdings.holder(),
            abandoned: None,
            arn: None,
            at: Moment::new(now),
            changes: 0,
            denials: 0,
            is_outdated: false,
            is_watched: false,
            is_unwatchable: false,
            is_reported: false,
            due: now + UNWATCHED_POLL_INTERVAL,
            left: now,
        };
        Self { request, known: watch::Sender::new(known), fetches: SharedRead::new(), pending_reads: SharedRead::new() }
    }

    pub(crate) fn secret_id(&self) -> &str {
        &self.request.secret_id
    }

    /// Returns true unless the request selects a version other than AWSCURRENT.
    pub(crate) fn follows_current(&self) -> bool {
        self.request.version_id.is_none() && self.request.version_stage.as_ref().is_none_or(|label| label == CURRENT)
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
        self.known.borrow().current(max_stale)
    }

    /// Returns the current version and the others that are valid. The first call makes fetches include AWSPREVIOUS.
    pub(crate) async fn accepted(&self, cluster: &Cluster, max_stale: Duration) -> Result<Vec<Arc<Secret>>, Error> {
        self.current(max_stale)?;
        if self.follows_current() && !self.known.borrow().others.is_known {
            self.modify_silently(|known| known.others.is_wanted = true);
            self.fetch(cluster, Duration::ZERO).await?;
        }
        let known = self.known.borrow();
        Ok(known.others.after(known.current(max_stale)?))
    }

    pub(crate) fn is_unwatchable(&self) -> bool {
        self.known.borrow().is_unwatchable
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

    /// Returns the change count and the version that it refers to.
    pub(crate) fn last_change(&self) -> (u64, Option<HeldVersion>) {
        let known = self.known.borrow();
        (known.changes, known.version.clone())
    }

    /// Waits until the change count differs from `seen`.
    pub(crate) async fn wait_for_change(&self, seen: u64) {
        // This fails only if the sender is dropped, and `self` owns it.
        let _is_open = self.known.subscribe().wait_for(|known| known.changes != seen).await.is_ok();
    }

    /// Fetches the value, at most once per `pause`, or more often while a rotation is changing its target. Concurrent
    /// callers share a fetch that starts after they called. A rejection drops the cached value.
    pub(crate) async fn fetch(&self, cluster: &Cluster, pause: Duration) -> Result<(), Error> {
        let turn = self.fetches.turn().await;
        let is_changing = self.known.borrow().found().is_some_and(|secret| Phase::of(secret) == Phase::Changing);
        let pause = if is_changing && self.follows_current() { pause.min(POLL_INTERVAL) } else { pause };
        turn.read(pause, Box::pin(self.read(cluster))).await
    }

    /// Fetches the value unless it can be served from the cache. Concurrent callers share one fetch.
    pub(crate) async fn fetch_missing(&self, cluster: &Cluster, max_stale: Duration) -> Result<(), Error> {
        let turn = self.fetches.turn().await;
        if self.current(max_stale).is_ok() {
            return Ok(());
        }
        turn.read(Duration::ZERO, Box::pin(self.read(cluster))).await
    }

    /// Reads AWSPENDING, and returns it if the rotation's target has that value.
    pub(crate) async fn fetch_pending(&self, cluster: &Cluster) -> Result<Option<Arc<Secret>>, Error> {
        let read = async {
            let pending = self.read_label(cluster, PENDING).await?;
            self.modify_silently(|known| {
                let is_valid = |pending: &Arc<Secret>| Phase::of(pending) == Phase::Changed && known.found().is_some();
                let pending = pending.filter(is_valid);
                known.others.on_pending(pending);
            });
            Ok(())
        };
        self.pending_reads.turn().await.read(Duration::ZERO, Box::pin(read)).await?;
        Ok(self.known.borrow().others.pending().cloned())
    }

    async fn read(&self, cluster: &Cluster) -> Result<(), Error> {
        let began = Moment::now();
        let denials = self.known.borrow().denials;
        let response = self.send(cluster, self.request.clone()).await;
        let is_retired = response.as_ref().is_ok_and(|secret| secret.has_label(PREVIOUS));
        self.store_response(response, began, denials)?;
        if is_retired || !self.known.borrow().others.is_wanted {
            return Ok(());
        }
        let previous = self.read_label(cluster, PREVIOUS).await;
        self.modify_silently(|known| match &previous {
            Ok(previous) if known.found().is_some() => known.others.on_previous(previous.clone()),
            Ok(_) => {}
            Err(_) => {
                known.is_outdated = true;
                known.schedule_fetch(OUTAGE_RETRY_INTERVAL);
            }
        });
        previous.map(drop)
    }

    /// Reads the version with another label. Returns `None` if it is missing or denied.
    async fn read_label(&self, cluster: &Cluster, label: &str) -> Result<Option<Arc<Secret>>, Error> {
        let request = pb::GetSecretValueRequest { version_stage: Some(label.to_owned()), ..self.request.clone() };
        match self.send(cluster, request).await {
            Err(error) if refusal(&error).is_some() => Ok(None),
            result => result.map(|secret| Some(Arc::new(secret))),
        }
    }

    async fn send(&self, cluster: &Cluster, request: pb::GetSecretValueRequest) -> Result<Secret, Error> {
        let cluster = cluster.with_watching(!self.is_unwatchable());
        cluster.call(RetryPolicy::Read, request).await.and_then(secret)
    }

    /// `denials` is the denial count when the request was sent.
    fn store_response(&self, response: Result<Secret, Error>, began: Moment, denials: u64) -> Result<(), Error> {
        let mut result = Ok(());
        self.known.send_if_modified(|known| match response {
            // The response may predate the denial. The watch event has started another fetch, which decides.
            Ok(_) if known.denials != denials => {
                known.refuse(not_readable());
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
                        known.refuse(refusal);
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

    /// Keeps the versions of a handle that panicked while it applied one, until another handle takes over with `None`.
    pub(crate) fn set_abandoned(&self, holder: Option<Holder>) {
        self.modify_silently(|known| known.abandoned = holder);
    }

    /// Postpones the next fetch. It is rescheduled when the in-flight fetch completes.
    pub(crate) fn postpone(&self) {
        self.modify_silently(|known| known.schedule_fetch(UNWATCHED_POLL_INTERVAL));
    }

    /// Applies a change event, and returns true if the value must be refetched. A value that is no longer readable is
    /// dropped immediately.
    pub(crate) fn apply_change(&self, changed: &WatchedSecret) -> bool {
        let label = self.request.version_stage.as_deref().unwrap_or(CURRENT);
        let labelled = |label: &str| {
            let mut versions = changed.secret.version_ids_to_stages.iter();
            versions.find(|(_, labels)| labels.iter().any(|other| other == label)).map(|(version, _)| version)
        };
        let version = match &self.request.version_id {
            Some(version) => Some(version),
            None if label == CURRENT => Some(&changed.current_version_id),
            None => labelled(label),
        };
        // The watch checks access without specifying a version or label. Policies may decide differently for a request
        // that specifies one.
        let is_as_watched = self.request.version_id.is_none() && self.request.version_stage.is_none();
        let mut is_changed = true;
        self.modify_silently(|known| {
            let is_same = matches!(&known.value, Value::Found(secret) if Some(&secret.version_id) == version);
            is_changed = !is_same || changed.is_refused || changed.secret.deleted_date.is_some();
            is_changed |= known.others.is_outdated_by(labelled(PREVIOUS), !known.is_reported);
            if changed.is_refused && is_as_watched {
                known.denials += 1;
                if matches!(known.value, Value::Found(_)) {
                    known.refuse(not_readable());
                }
            }
            known.is_watched = true;
            known.is_unwatchable = false;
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
            // No watch names a secret before it has been read.
            known.is_unwatchable = known.changes > 0;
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

    fn entry(secret_id: &str) -> CacheEntry {
        let request = pb::GetSecretValueRequest { secret_id: secret_id.to_owned(), ..Default::default() };
        CacheEntry::new(request, &Holdings::default())
    }

    #[tokio::test]
    async fn rejected_certificate_drops_the_value_and_an_outage_does_not() {
        let cluster = TestCluster::default();
        cluster.put("db", "one");
        let entry = entry("");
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
        let entry = entry("db");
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
        let entry = entry("");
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
            let entry = entry(id);
            entry.store_response(client.get_secret_value("db").await, Moment::now(), 0).unwrap();
            assert!(entry.matches(&arn), "{id}");
            assert!(!entry.matches(&arn.replace("123456789012", "210987654321")), "{id}");
            assert_eq!(entry.matches(&arn.replace("AbCdEf", "GhIjKl")), id != arn, "{id}");
        }
    }
}
