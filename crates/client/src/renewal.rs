//! Keeps a credential valid, whatever its source.
//!
//! A credential is renewed in the background shortly before it expires, provided that a call or a watch is using the
//! client. An idle client renews on its next call. A rejected credential is replaced at once.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, sleep_until};
use types::backoff::{Backoff, jitter};

use crate::caller::Credential;
use crate::credential_source::{Issued, RenewalError, Source};
use crate::failover::random;
use crate::provider::{CredentialProvider, ProvidedCredentials};

/// Renewal leaves a margin of a quarter of a credential's lifetime, up to this limit, plus jitter.
const MAX_MARGIN: Duration = Duration::from_mins(15);
/// Minimum interval between renewals. It doubles with each one that fails.
const BACKOFF: Backoff = Backoff { initial: Duration::from_secs(1), max: Duration::from_secs(30) };

/// One credential from a source.
#[derive(Clone)]
pub(crate) struct Lease {
    pub(crate) proof: Credential,
    /// Increases with each new credential.
    generation: u64,
    expires_at: Option<Instant>,
    /// Shared by all leases of a renewer, which counts them to see whether it is in use.
    _usage: Arc<()>,
}

pub(crate) struct Renewer {
    source: Source,
    state: Mutex<State>,
    /// Held during a renewal.
    turn: Arc<tokio::sync::Mutex<()>>,
    usage: Arc<()>,
}

#[derive(Default)]
struct State {
    lease: Option<Lease>,
    provided: Option<ProvidedCredentials>,
    /// When the next background renewal is due.
    due_at: Option<Instant>,
    /// The earliest time at which a provider may be called again.
    retry_at: Option<Instant>,
    /// The number of consecutive renewals that yielded no new, valid credential.
    failures: u32,
    /// Why the last renewal failed.
    failure: Option<RenewalError>,
    has_warned: bool,
}

impl Renewer {
    pub(crate) fn new(source: Source) -> Arc<Self> {
        Arc::new(Self { source, state: Mutex::default(), turn: Arc::default(), usage: Arc::default() })
    }

    /// Returns `None` if the provider's initial credentials are malformed.
    pub(crate) fn with_provider(mut provider: CredentialProvider, signs: bool) -> Option<Arc<Self>> {
        let initial = provider.initial.take();
        let renewer = Self::new(Source::Provider { provider, signs });
        if let Some(credentials) = initial {
            renewer.record(Ok(renewer.source.provided(credentials)?), Instant::now()).ok()?;
            // The provider has not been called yet, and may already have a successor.
            renewer.lock().retry_at = None;
        }
        Some(renewer)
    }

    pub(crate) fn signs(&self) -> bool {
        self.source.signs()
    }

    pub(crate) fn has_replaced(&self, lease: &Lease) -> bool {
        self.lock().lease.as_ref().is_some_and(|latest| latest.generation > lease.generation)
    }

    /// Returns the current credential. Waits for a renewal only if there is none, or if it has expired.
    pub(crate) async fn current(self: &Arc<Self>) -> Result<Lease, RenewalError> {
        let present = self.lock().lease.clone();
        let Some(lease) = present else { return self.replace(None).await };
        if lease.expires_at.is_none_or(|time| Instant::now() < time) {
            self.renew_if_due();
            return Ok(lease);
        }
        match self.replace(Some(&lease)).await {
            // The cluster's clock decides whether the credential has expired, and only the cluster's response shows
            // whether it is available.
            Err(error) if error.is_outside_cluster() => Ok(lease),
            renewed => renewed,
        }
    }

    /// Returns a credential that is newer than `stale`, and renews unless a concurrent call has already done so.
    /// Returns `stale` itself if it never expires and the provider has no other, so that its rejection is final.
    pub(crate) async fn replace(self: &Arc<Self>, stale: Option<&Lease>) -> Result<Lease, RenewalError> {
        let turn = self.turn.clone().lock_owned().await;
        let renewed = match self.known_result(stale) {
            Some(result) => result,
            // A separate task completes the renewal even if this call reaches its deadline.
            None => {
                let renewed = tokio::spawn(self.clone().renew(turn)).await;
                renewed.unwrap_or_else(|_| Err(RenewalError::Local("the renewal was aborted".to_owned())))
            }
        };
        match (renewed, stale) {
            (Err(RenewalError::Unchanged), Some(stale)) if stale.expires_at.is_none() => Ok(stale.clone()),
            (renewed, _) => renewed,
        }
    }

    /// Returns the result of a replacement if the source need not, or must not, be asked now. The cluster is always
    /// asked, because it limits requests itself, and a call should succeed as soon as an outage is over.
    fn known_result(&self, stale: Option<&Lease>) -> Option<Result<Lease, RenewalError>> {
        let state = self.lock();
        let is_newer = |lease: &&Lease| stale.is_none_or(|stale| lease.generation > stale.generation);
        if let Some(lease) = state.lease.as_ref().filter(is_newer) {
            return Some(Ok(lease.clone()));
        }
        let must_wait =
            matches!(self.source, Source::Provider { .. }) && state.retry_at.is_some_and(|time| Instant::now() < time);
        must_wait.then(|| Err(state.failure.clone().unwrap_or(RenewalError::Unchanged)))
    }

    fn renew_if_due(self: &Arc<Self>) {
        if self.lock().due_at.is_some_and(|time| time <= Instant::now())
            && let Ok(turn) = self.turn.clone().try_lock_owned()
        {
            let renewer = self.clone();
            tokio::spawn(async move {
                if let Err(error) = renewer.clone().renew(turn).await {
                    renewer.warn_once(&error);
                }
            });
        }
    }

    fn warn_once(&self, error: &RenewalError) {
        // A provider that caches its credentials returns the same ones until shortly before they expire.
        if !matches!(error, RenewalError::Unchanged) && !std::mem::replace(&mut self.lock().has_warned, true) {
            tracing::warn!("cannot renew the credentials, so the current ones are used until they expire: {error}");
        }
    }

    async fn renew(self: Arc<Self>, _turn: OwnedMutexGuard<()>) -> Result<Lease, RenewalError> {
        let issued = self.source.issue().await;
        self.record(issued, Instant::now())
    }

    /// Stores the result of a renewal, and schedules the next one.
    fn record(self: &Arc<Self>, issued: Result<Issued, RenewalError>, now: Instant) -> Result<Lease, RenewalError> {
        let mut state = self.lock();
        let issued = issued.and_then(|issued| match issued.provided.is_some() && issued.provided == state.provided {
            true => Err(RenewalError::Unchanged),
            false => Ok(issued),
        });
        let is_valid = issued.as_ref().is_ok_and(|issued| issued.lifetime != Some(Duration::ZERO));
        state.failures = if is_valid { 0 } else { state.failures.saturating_add(1) };
        state.failure = issued.as_ref().err().cloned();
        let retry_at = now + BACKOFF.delay(state.failures);
        state.retry_at = Some(retry_at);
        let lease = issued.map(|issued| state.accept(issued, now, &self.usage));
        state.due_at = state.due_at.map(|time| time.max(retry_at));
        if let Some(time) = state.due_at {
            self.renew_at(time);
        }
        lease
    }

    /// Starts a renewal at `time` if the client is then in use. A watch makes no calls that could start one.
    fn renew_at(self: &Arc<Self>, time: Instant) {
        let renewer = Arc::downgrade(self);
        tokio::spawn(async move {
            sleep_until(time).await;
            // The renewer holds two references itself, one of them in its lease.
            if let Some(renewer) = renewer.upgrade().filter(|renewer| Arc::strong_count(&renewer.usage) > 2) {
                renewer.renew_if_due();
            }
        });
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    fn accept(&mut self, Issued { proof, lifetime, provided }: Issued, now: Instant, usage: &Arc<()>) -> Lease {
        let generation = self.lease.as_ref().map_or(0, |lease| lease.generation + 1);
        let expires_at = lifetime.and_then(|lifetime| now.checked_add(lifetime));
        self.due_at = expires_at.zip(lifetime).map(|(time, lifetime)| time - margin(lifetime));
        self.provided = provided;
        self.has_warned = false;
        self.lease.insert(Lease { proof, generation, expires_at, _usage: usage.clone() }).clone()
    }
}

/// Returns how long before its expiry a credential is renewed. Clients that started together must not renew together.
fn margin(lifetime: Duration) -> Duration {
    let shortest = MAX_MARGIN.min(lifetime / 4);
    jitter(shortest..=shortest * 3 / 2, random())
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::SystemTime;

    use tokio::time::sleep;

    use super::*;

    const LIFETIME: Duration = Duration::from_secs(400);

    /// A provider whose response the test sets, and which counts its calls.
    struct Script {
        response: Mutex<Result<ProvidedCredentials, &'static str>>,
        calls: AtomicUsize,
    }

    impl Script {
        fn start(initial: &ProvidedCredentials) -> (Arc<Self>, Arc<Renewer>) {
            let script = Arc::new(Self { response: Mutex::new(Ok(initial.clone())), calls: AtomicUsize::new(0) });
            let shared = script.clone();
            let provider = CredentialProvider::new(move || {
                shared.calls.fetch_add(1, Ordering::Relaxed);
                ready(shared.response.lock().clone())
            });
            (script, Renewer::with_provider(provider.starting_with(initial.clone()), true).unwrap())
        }

        fn respond(&self, response: Result<ProvidedCredentials, &'static str>) {
            *self.response.lock() = response;
        }

        fn calls(&self) -> usize {
            self.calls.load(Ordering::Relaxed)
        }
    }

    fn permanent(id: &str) -> ProvidedCredentials {
        ProvidedCredentials::new(id, "secret", None)
    }

    fn temporary(id: &str) -> ProvidedCredentials {
        permanent(id).expires_at(Some(SystemTime::now() + LIFETIME))
    }

    #[test]
    fn renewals_are_spread() {
        let margins = [LIFETIME; 100].map(|lifetime| margin(lifetime).as_secs());
        assert!(margins.iter().all(|seconds| (100..=150).contains(seconds)));
        assert!(margins.iter().any(|seconds| *seconds != margins[0]));
    }

    #[tokio::test(start_paused = true)]
    async fn renews_before_expiry_only_while_in_use() {
        let (script, renewer) = Script::start(&temporary("A"));
        let held = renewer.current().await.unwrap();
        script.respond(Ok(temporary("B")));
        sleep(LIFETIME / 2).await;
        assert_eq!(script.calls(), 0);
        sleep(LIFETIME / 3).await;
        assert_eq!(script.calls(), 1);
        // The holder of the first credential gets the second without another call.
        assert_eq!((renewer.replace(Some(&held)).await.unwrap().generation, script.calls()), (1, 1));

        drop(held);
        script.respond(Ok(temporary("C")));
        sleep(LIFETIME * 10).await;
        assert_eq!(script.calls(), 1);
        assert_eq!(renewer.current().await.unwrap().generation, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn failed_renewal_keeps_the_credential_and_backs_off() {
        let (script, renewer) = Script::start(&temporary("A"));
        let held = renewer.current().await.unwrap();
        script.respond(Err("broken"));
        for _ in 0..LIFETIME.as_secs() * 2 {
            assert_eq!(renewer.current().await.unwrap().generation, 0);
            sleep(Duration::from_secs(1)).await;
        }
        // After 250 to 300 seconds, then 2, 4, 8 and 16 seconds later, then every 30 seconds.
        assert!((20..=22).contains(&script.calls()), "{}", script.calls());
        assert_eq!(renewer.replace(Some(&held)).await.err().unwrap().to_string(), "broken");

        script.respond(Ok(temporary("B")));
        sleep(BACKOFF.max).await;
        assert_eq!(renewer.current().await.unwrap().generation, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn rejection_is_final_only_for_an_unchanged_permanent_key() {
        for (initial, is_final) in [(permanent("A"), true), (temporary("A"), false)] {
            let (script, renewer) = Script::start(&initial);
            let rejected = renewer.current().await.unwrap();
            sleep(BACKOFF.initial).await;
            for _ in 0..3 {
                let replacement = renewer.replace(Some(&rejected)).await;
                assert_eq!(replacement.ok().map(|lease| lease.generation), is_final.then_some(0));
            }
            assert_eq!(script.calls(), 1);

            script.respond(Ok(permanent("B")));
            sleep(BACKOFF.max).await;
            assert_eq!(renewer.replace(Some(&rejected)).await.unwrap().generation, 1);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn rejected_initial_credential_is_replaced_at_once() {
        let (script, renewer) = Script::start(&temporary("A"));
        let rejected = renewer.current().await.unwrap();
        script.respond(Ok(temporary("B")));
        assert_eq!(renewer.replace(Some(&rejected)).await.unwrap().generation, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn hung_provider_times_out() {
        let provider = CredentialProvider::new(pending::<Result<ProvidedCredentials, String>>);
        let error = Renewer::with_provider(provider, true).unwrap().current().await.err().unwrap();
        assert_eq!(error.to_string(), "the credential provider timed out");
    }
}
