//! Cache of identity providers' signing keys, whether configured statically or fetched.
//!
//! Anyone can send a token, and a token can trigger a fetch of its provider's keys. Fetches are therefore limited to
//! one at a time per provider, with a cooldown in between, regardless of the key IDs in the tokens. Expired keys may
//! have been withdrawn, so they are used only just after a fetch has failed, and only up to a maximum age.
//! Fetched keys are also saved, so that a restart during a provider's outage does not lock out its users.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::StatusCode;
use key_service::Barrier;
use net::{FetchError, FetchRequest, PostRequest, Route, Trust};
use parking_lot::{Mutex, MutexGuard};
use serde::Deserialize;
use state::{OidcProvider, ProviderFacts};
use tasks::{FairPool, Permit, PoolLimits, Source};
use tokio::sync::{Notify, OnceCell};
use tokio::time::{Instant, timeout};
use types::{AccountId, ApiError, ErrorCode, Timestamp, limits};

use super::code_flow::DiscoveryCache;
use super::jwks::Keys;
use super::saved_keys::{SavedKeyStore, SavedKeys};
use super::stopwatch::Stopwatch;
use super::token_review::{ApiServer, Reviews};
use crate::pipeline::egress::{DNS_TIMEOUT, EgressPolicy};
use crate::pipeline::live::Live;

/// The maximum number of cached providers, across all accounts.
pub(super) const MAX_CACHED_PROVIDERS: usize = 1_024;
/// The maximum number of requests waiting for one provider. Further requests queue for up to [`QUEUE_TIME`].
const MAX_WAITERS_PER_PROVIDER: usize = 64;
/// How long a request queues for one of a provider's waiter slots. Queueing absorbs bursts. After this time, the
/// request is throttled.
const QUEUE_TIME: Duration = Duration::from_secs(1);
/// The maximum number of requests waiting or queued across all providers, so that an account with many providers cannot
/// fill the node with waiting requests. Further requests are rejected immediately.
const MAX_TOTAL_WAITERS: usize = 256;
/// The share of [`MAX_TOTAL_WAITERS`] that the providers of one account may use.
const ACCOUNT_SHARE_PERCENT: u8 = 75;
/// The share of the waiters, in total and per provider, that one source address may use.
const SOURCE_SHARE_PERCENT: u8 = 50;
/// How long after a failed fetch requests use expired keys without waiting for the next one.
const OUTAGE_MEMORY: Duration = limits::IDENTITY_KEYS_MIN_INTERVAL.saturating_mul(2);
/// The maximum duration of a key fetch, which takes two requests: the discovery document, then the JWKS.
const MAX_FETCH_TIME: Duration = DNS_TIMEOUT.saturating_add(limits::IDENTITY_PROVIDER_TIMEOUT.saturating_mul(2));
/// A key ID that no provider uses. Asking for it causes a fetch even if the cached keys are fresh.
const ABSENT_KEY_ID: &str = "\0";

/// One request's slot within [`MAX_TOTAL_WAITERS`]. It is acquired when the request first waits, and covers every
/// provider that the request waits for.
pub(crate) struct WaiterSlot {
    source: Option<Source>,
    permits: OnceCell<(Permit<AccountId>, Permit<Option<Source>>)>,
}

impl WaiterSlot {
    pub(crate) fn new(peer: Option<IpAddr>) -> Self {
        Self { source: peer.map(Source::from), permits: OnceCell::new() }
    }
}

/// This node's cached state for the identity providers of all accounts.
pub(crate) struct IdentityProviders {
    /// Each account's providers, least recently used first.
    providers: Mutex<HashMap<AccountId, Vec<Arc<Provider>>>>,
    waiting: FairPool<AccountId>,
    waiting_by_source: FairPool<Option<Source>>,
    reach: Live<EgressPolicy>,
    /// Decrypts the credentials for Kubernetes API servers.
    pub(super) barrier: Arc<Barrier>,
    pub(super) reviews: Reviews,
    /// Unset until the saved keys have been loaded.
    pub(super) store: OnceLock<Arc<SavedKeyStore>>,
}

pub(super) struct Provider {
    uid: u64,
    known: Mutex<CachedKeys>,
    /// Wakes waiters when a fetch completes.
    fetch_finished: Notify,
    waiting: FairPool<Option<Source>>,
    /// When a failed call was last logged for this provider.
    complained: Mutex<Option<Instant>>,
    pub(super) discovery: DiscoveryCache,
}

/// Identifies one configuration of a provider. Keys that were fetched for another one are never used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Revision {
    /// Distinguishes providers that have the same UID in different histories of a cluster.
    pub(super) created: Timestamp,
    pub(super) changed_at: u64,
}

impl Revision {
    pub(super) const fn of(provider: &OidcProvider) -> Self {
        Self { created: provider.created, changed_at: provider.changed_at }
    }
}

/// What this node knows about fetching a provider's keys.
pub(super) struct FetchStatus {
    /// The age and the cause of the last fetch, if it failed.
    pub(super) failure: Option<(Duration, String)>,
    pub(super) key_age: Option<Duration>,
}

#[derive(Default)]
struct CachedKeys {
    revision: Revision,
    keys: Option<Arc<Keys>>,
    fetched: Option<Stopwatch>,
    /// When and why the last fetch failed, if it did.
    failed: Option<(Instant, String)>,
    /// When the last fetch for a request started.
    fetch_started: Option<Stopwatch>,
    is_fetch_finished: bool,
}

impl CachedKeys {
    fn usable(&self) -> Option<Arc<Keys>> {
        let is_outage = self.failed.as_ref().is_some_and(|(at, _)| at.elapsed() < OUTAGE_MEMORY);
        let max_age = if is_outage { limits::IDENTITY_KEYS_MAX_AGE } else { limits::IDENTITY_KEYS_AGE };
        self.keys.clone().filter(|_| self.fetched.is_some_and(|at| at.elapsed() < max_age))
    }

    fn is_fetch_in_flight(&self) -> bool {
        !self.is_fetch_finished && self.fetch_started.is_some_and(|at| at.elapsed() < MAX_FETCH_TIME)
    }
}

impl IdentityProviders {
    pub(crate) fn new(barrier: Arc<Barrier>) -> Self {
        let limits = PoolLimits { capacity: MAX_TOTAL_WAITERS, share_percent: ACCOUNT_SHARE_PERCENT, waiters: 0 };
        let providers = Mutex::default();
        let waiting = FairPool::new(limits);
        let waiting_by_source = FairPool::new(PoolLimits { share_percent: SOURCE_SHARE_PERCENT, ..limits });
        let reach = Live::default();
        Self {
            providers,
            waiting,
            waiting_by_source,
            reach,
            barrier,
            reviews: Reviews::default(),
            store: OnceLock::new(),
        }
    }

    /// Sets the egress policy for calls to providers.
    pub(crate) fn set_egress_policy(&self, reach: EgressPolicy) {
        self.reach.store(reach);
    }

    /// Returns a provider's keys, fetching them if they are stale or do not include the key ID `key`. `allow_loopback`
    /// allows the provider to be on this machine.
    ///
    /// # Errors
    /// IdentityProviderUnreachable, or Throttling if too many requests are waiting.
    pub(crate) async fn keys(
        &self,
        provider: &OidcProvider,
        key: Option<&str>,
        allow_loopback: bool,
        waiter: &WaiterSlot,
    ) -> Result<Arc<Keys>, ApiError> {
        let unavailable = || self.check_url(key_source(provider), allow_loopback).err().unwrap_or_else(unreachable);
        let entry = self.provider_entry(provider);
        // Subscribe first, so that no completed fetch is missed.
        let fetch_finished = entry.fetch_finished.notified();
        let should_fetch = {
            let mut known = entry.known_for(provider);
            if let Some(text) = &provider.facts.keys {
                if known.keys.is_none() {
                    known.keys = Keys::parse(text.as_bytes()).ok().map(Arc::new);
                }
                return known.keys.clone().ok_or_else(unreachable);
            }
            let has_key = known.usable().is_some_and(|keys| keys.has(key));
            let is_fresh = known.fetched.is_some_and(|at| at.elapsed() < limits::IDENTITY_KEYS_AGE);
            let rests = known.fetch_started.is_some_and(|at| at.elapsed() < limits::IDENTITY_KEYS_MIN_INTERVAL);
            let should_fetch = !(is_fresh && has_key || rests);
            if should_fetch {
                known.fetch_started = Some(Stopwatch::start());
                known.is_fetch_finished = false;
            }
            if !should_fetch && (has_key || !known.is_fetch_in_flight()) {
                return known.usable().ok_or_else(unavailable);
            }
            should_fetch
        };
        if should_fetch {
            self.spawn_fetch(provider, allow_loopback, true);
        }
        if let Some(keys) = entry.known().usable().filter(|keys| keys.has(key)) {
            return Ok(keys);
        }
        // Fetches complete for all waiters at once, so these need no slot at the provider.
        self.admit(provider.account, waiter).await?;
        _ = timeout(MAX_FETCH_TIME, fetch_finished).await;
        entry.known().usable().ok_or_else(unavailable)
    }

    /// Fetches a provider's keys, unless a request has just done so, and returns why that failed.
    ///
    /// # Errors
    /// Throttling if too many requests are waiting.
    pub(crate) async fn try_fetch(
        &self,
        provider: &OidcProvider,
        allow_loopback: bool,
        waiter: &WaiterSlot,
    ) -> Result<Option<String>, ApiError> {
        let keys = self.keys(provider, Some(ABSENT_KEY_ID), allow_loopback, waiter).await;
        let failure = self.status(provider).and_then(|status| status.failure);
        match keys {
            Err(error) if error.code == ErrorCode::Throttling => Err(error),
            _ if failure.is_some() => Ok(failure.map(|(_, cause)| cause)),
            Err(_) => Ok(Some(FetchError::Timeout.to_string())),
            Ok(_) => Ok(None),
        }
    }

    /// Fetches a provider's keys in the background. This does not start the cooldown, during which a token with a new
    /// key would be rejected.
    pub(super) fn refresh(&self, provider: &OidcProvider, allow_loopback: bool) {
        drop(self.provider_entry(provider).known_for(provider));
        self.spawn_fetch(provider, allow_loopback, false);
    }

    fn spawn_fetch(&self, provider: &OidcProvider, allow_loopback: bool, is_for_request: bool) {
        let entry = self.provider_entry(provider);
        let provider = provider.clone();
        let barrier = self.barrier.clone();
        let reach = self.egress_policy();
        let store = self.store.get().cloned();
        tasks::spawn(async move {
            let started = Stopwatch::start();
            let calls = ProviderClient::new(&reach, allow_loopback).await;
            let fetched = fetch(&provider, &barrier, &calls).await;
            let jwks = entry.record_fetch(&provider, started, fetched);
            if is_for_request {
                entry.finish_fetch(&provider);
            }
            if let Some((store, jwks)) = store.zip(jwks) {
                store.save(SavedKeys::new(&provider, started.elapsed(), jwks)).await;
            }
        });
    }

    /// Adds keys that an earlier process has fetched, unless they are too old.
    pub(super) fn restore(&self, saved: &SavedKeys) {
        let fetched = Stopwatch::resume(saved.fetched).filter(|at| at.elapsed() < limits::IDENTITY_KEYS_MAX_AGE);
        if let (Some(_), Ok(keys)) = (fetched, Keys::parse(saved.jwks.as_bytes())) {
            let keys = Some(Arc::new(keys));
            let restored = CachedKeys { revision: saved.revision(), keys, fetched, ..CachedKeys::default() };
            *self.entry(saved.account, saved.uid).known() = restored;
        }
    }

    /// Returns `None` if the cache has nothing about the provider's current configuration.
    pub(super) fn status(&self, provider: &OidcProvider) -> Option<FetchStatus> {
        let entry = self.providers.lock().get(&provider.account)?.iter().find(|it| it.uid == provider.uid)?.clone();
        let known = entry.known();
        (known.revision == Revision::of(provider)).then(|| FetchStatus {
            failure: known.failed.as_ref().map(|(at, cause)| (at.elapsed(), cause.clone())),
            key_age: known.fetched.map(Stopwatch::elapsed),
        })
    }

    /// Returns the accounts that have cached providers.
    pub(super) fn accounts(&self) -> Vec<AccountId> {
        self.providers.lock().keys().copied().collect()
    }

    /// Rejects a provider's URL if the egress policy evidently blocks it, in which case retrying cannot help.
    ///
    /// # Errors
    /// IdentityProviderUnreachable.
    pub(crate) fn check_url(&self, url: &str, allow_loopback: bool) -> Result<(), ApiError> {
        let Some(reason) = self.egress_policy().why_blocked(url, allow_loopback) else { return Ok(()) };
        let text = format!("The node cannot connect to the identity provider, because its host {reason}.");
        Err(ApiError::new(ErrorCode::IdentityProviderUnreachable, text))
    }

    pub(super) fn egress_policy(&self) -> Arc<EgressPolicy> {
        self.reach.load()
    }

    /// Lets a request wait for providers. Fails with Throttling if there are too many waiters.
    async fn admit(&self, account: AccountId, slot: &WaiterSlot) -> Result<(), ApiError> {
        let acquire = || {
            let of_source = self.waiting_by_source.try_acquire(slot.source, 1);
            std::future::ready(of_source.and_then(|of_source| Ok((self.waiting.try_acquire(account, 1)?, of_source))))
        };
        slot.permits.get_or_try_init(acquire).await.map(|_| ()).map_err(|_| too_many_waiters())
    }

    /// Acquires a permit to call a provider. Fails with Throttling if there are too many waiters.
    pub(super) async fn wait(
        &self,
        provider: &Provider,
        account: AccountId,
        slot: &WaiterSlot,
    ) -> Result<Permit<Option<Source>>, ApiError> {
        self.admit(account, slot).await?;
        let permit = timeout(QUEUE_TIME, provider.waiting.acquire(slot.source)).await;
        permit.ok().and_then(Result::ok).ok_or_else(too_many_waiters)
    }

    /// Returns a provider's cache entry. If the cache is full, the account with the most entries loses one.
    pub(super) fn provider_entry(&self, provider: &OidcProvider) -> Arc<Provider> {
        self.entry(provider.account, provider.uid)
    }

    fn entry(&self, account: AccountId, uid: u64) -> Arc<Provider> {
        let mut accounts = self.providers.lock();
        let cached = accounts.entry(account).or_default();
        let position = cached.iter().rposition(|entry| entry.uid == uid);
        let entry = position.map_or_else(|| Arc::new(Provider::new(uid)), |position| cached.remove(position));
        cached.push(entry.clone());
        if position.is_none() && accounts.values().map(Vec::len).sum::<usize>() > MAX_CACHED_PROVIDERS {
            if let Some(largest) = accounts.values_mut().max_by_key(|entries| entries.len()) {
                largest.remove(0);
            }
            accounts.retain(|_, entries| !entries.is_empty());
        }
        entry
    }
}

impl Provider {
    fn new(uid: u64) -> Self {
        let limits = PoolLimits {
            capacity: MAX_WAITERS_PER_PROVIDER,
            share_percent: SOURCE_SHARE_PERCENT,
            waiters: MAX_TOTAL_WAITERS,
        };
        Self {
            uid,
            known: Mutex::default(),
            fetch_finished: Notify::new(),
            waiting: FairPool::new(limits),
            complained: Mutex::default(),
            discovery: DiscoveryCache::default(),
        }
    }

    fn known(&self) -> MutexGuard<'_, CachedKeys> {
        self.known.lock()
    }

    /// Like [`Self::known`], but first discards whatever belongs to another configuration of the provider.
    fn known_for(&self, provider: &OidcProvider) -> MutexGuard<'_, CachedKeys> {
        let mut known = self.known();
        if known.revision != Revision::of(provider) {
            *known = CachedKeys { revision: Revision::of(provider), ..CachedKeys::default() };
        }
        known
    }

    /// Rate-limits log messages about the provider's servers. Returns `true`, and restarts the interval, if nothing
    /// was logged within `pause`.
    pub(super) fn should_log_failure(&self, pause: Duration) -> bool {
        let mut complained = self.complained.lock();
        let may = complained.is_none_or(|at| at.elapsed() >= pause);
        if may {
            *complained = Some(Instant::now());
        }
        may
    }

    /// Stores the result of a fetch, and returns the JWKS if it is now in use.
    fn record_fetch(
        &self,
        provider: &OidcProvider,
        started: Stopwatch,
        fetched: Result<(Keys, String), String>,
    ) -> Option<String> {
        let mut known = self.known();
        // A slow response must not bring back keys that a later one has withdrawn.
        let is_superseded = known.fetched.is_some_and(|at| at.is_after(started));
        if known.revision != Revision::of(provider) || is_superseded {
            return None;
        }
        match fetched {
            Ok((keys, jwks)) => {
                known.keys = Some(Arc::new(keys));
                known.fetched = Some(started);
                known.failed = None;
                Some(jwks)
            }
            // Keep the cached keys, so that a provider outage does not lock out its users.
            Err(error) => {
                let url = &*provider.facts.url;
                tracing::warn!(provider = url, error, "failed to fetch identity provider keys");
                known.failed = Some((Instant::now(), error));
                None
            }
        }
    }

    /// Wakes the requests that wait for a fetch.
    fn finish_fetch(&self, provider: &OidcProvider) {
        let mut known = self.known();
        known.is_fetch_finished |= known.revision == Revision::of(provider);
        drop(known);
        self.fetch_finished.notify_waiters();
    }
}

fn too_many_waiters() -> ApiError {
    ApiError::new(ErrorCode::Throttling, "Too many requests are waiting for the identity provider. Retry the request.")
}

fn unreachable() -> ApiError {
    ApiError::new(
        ErrorCode::IdentityProviderUnreachable,
        "The identity provider's signing keys could not be retrieved. Try again later. If this persists, an operator \
         can find the cause in the node's log.",
    )
}

/// The OpenID Connect discovery document. Issuers that only sign workload tokens have no endpoints.
#[derive(Deserialize)]
pub(super) struct Discovery {
    issuer: String,
    jwks_uri: String,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) userinfo_endpoint: Option<String>,
    pub(super) token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// An HTTP client for one provider's servers.
pub(super) struct ProviderClient {
    route: Route,
}

impl ProviderClient {
    /// `allow_loopback` permits servers on this machine.
    pub(super) async fn new(reach: &EgressPolicy, allow_loopback: bool) -> Self {
        Self { route: Route::for_service(Some(reach.filter(allow_loopback).await)) }
    }

    /// Sends a request, subject to the egress policy.
    pub(super) async fn send(&self, request: FetchRequest<'_>) -> Result<Vec<u8>, FetchError> {
        net::fetch(&request, self.route.clone()).await
    }

    /// Sends a token request, subject to the egress policy. Returns the status and the body.
    pub(super) async fn post(
        &self,
        address: &str,
        trust: Trust<'_>,
        request: PostRequest,
    ) -> Result<(StatusCode, Vec<u8>), FetchError> {
        let max_bytes = limits::SSO_TOKEN_RESPONSE_BYTES;
        let limit = limits::IDENTITY_PROVIDER_TIMEOUT;
        net::post_and_read(address, trust, request, max_bytes, limit, self.route.clone()).await
    }

    /// Fetches the provider's discovery document and checks its issuer.
    pub(super) async fn discover(&self, facts: &ProviderFacts) -> Result<Discovery, String> {
        let issuer = facts.token_issuer();
        let address = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let text =
            self.send(get_request(&address, trust(facts))).await.map_err(|error| describe_fetch_error(&error))?;
        let discovery: Discovery =
            serde_json::from_slice(&text).map_err(|_| "the issuer's discovery document is invalid")?;
        if discovery.issuer != issuer {
            return Err("the issuer in the discovery document does not match the configured issuer".to_owned());
        }
        Ok(discovery)
    }
}

/// Returns the certificates to trust for a provider's servers.
pub(super) fn trust(facts: &ProviderFacts) -> Trust<'_> {
    match &facts.authorities {
        Some(authorities) => Trust::Authorities(authorities),
        None => Trust::System { thumbprints: &facts.thumbprints },
    }
}

/// Builds an unauthenticated GET request.
pub(super) fn get_request<'a>(address: &'a str, trust: Trust<'a>) -> FetchRequest<'a> {
    let max_bytes = limits::IDENTITY_DOCUMENT_BYTES;
    let limit = limits::IDENTITY_PROVIDER_TIMEOUT;
    FetchRequest { address, trust, bearer: None, message: None, max_bytes, limit }
}

/// Formats a fetch error and its cause for the log.
pub(super) fn describe_fetch_error(error: &FetchError) -> String {
    let cause = std::error::Error::source(error);
    cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// Returns the URL that [`fetch`] connects to first.
pub(super) fn key_source(provider: &OidcProvider) -> &str {
    let api_server = provider.review.as_ref().map(|review| &*review.server);
    provider.facts.keys_url.as_deref().or(api_server).unwrap_or_else(|| provider.facts.token_issuer())
}

/// Returns the keys and their JWKS.
async fn fetch(provider: &OidcProvider, barrier: &Barrier, calls: &ProviderClient) -> Result<(Keys, String), String> {
    let facts = &provider.facts;
    let get = async |address: &str| {
        calls.send(get_request(address, trust(facts))).await.map_err(|error| describe_fetch_error(&error))
    };
    let text = match (&facts.keys_url, &provider.review) {
        (Some(url), _) => get(url).await?,
        // The API server serves its keys to any service account, but usually not to anonymous clients.
        (None, Some(_)) => ApiServer::open(provider, barrier)?.keys(calls).await?,
        (None, None) => get(&calls.discover(facts).await?.jwks_uri).await?,
    };
    Ok((Keys::parse(&text)?, String::from_utf8_lossy(&text).into_owned()))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::join_all;
    use tokio::net::TcpListener;
    use types::ClusterId;

    use super::*;

    const JWKS: &str =
        r#"{"keys":[{"kty":"OKP","kid":"old","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;

    fn providers() -> IdentityProviders {
        IdentityProviders::new(Arc::new(Barrier::ephemeral(ClusterId([1; 16]))))
    }

    /// Starts a provider that accepts connections but never responds. It has an IP address, because paused time does not
    /// wait for a DNS lookup.
    async fn silent() -> (TcpListener, OidcProvider) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url: Arc<str> = format!("https://127.0.0.1:{}", listener.local_addr().unwrap().port()).into();
        let authority = net::pki::CertificateAuthority::create("idp", std::time::SystemTime::now()).unwrap();
        let facts = ProviderFacts {
            arn: "arn:aws:iam::123456789012:oidc-provider/localhost".into(),
            url: url.clone(),
            token_issuer: None,
            client_ids: Vec::new(),
            thumbprints: Vec::new(),
            keys: None,
            keys_url: Some(url),
            authorities: Some(authority.to_pem().0.into()),
            tags: Vec::new(),
        };
        let account = "123456789012".parse().unwrap();
        (
            listener,
            OidcProvider { uid: 1, account, facts, review: None, sso: None, created: Timestamp::ZERO, changed_at: 7 },
        )
    }

    fn other_account() -> AccountId {
        "999999999999".parse().unwrap()
    }

    fn slot(source: u8) -> WaiterSlot {
        WaiterSlot::new(Some([10, 0, 0, source].into()))
    }

    #[tokio::test(start_paused = true)]
    async fn expired_keys_are_used_only_after_a_failed_fetch_and_for_a_day() {
        let (_listener, provider) = silent().await;
        let providers = providers();
        let keys = Some(Arc::new(Keys::parse(JWKS.as_bytes()).unwrap()));
        let fetched = Some(Stopwatch::start());
        *providers.provider_entry(&provider).known() =
            CachedKeys { revision: Revision::of(&provider), keys, fetched, ..CachedKeys::default() };
        let lookup = async || providers.keys(&provider, Some("old"), true, &slot(1)).await.is_ok();
        assert_eq!(lookup().now_or_never(), Some(true));
        for (hours, is_accepted) in [(2, true), (21, true), (2, false)] {
            tokio::time::sleep(Duration::from_hours(hours)).await;
            assert_eq!(lookup().now_or_never(), None, "the request must wait for the fetch");
            assert_eq!(lookup().await, is_accepted);
            assert_eq!(lookup().now_or_never(), Some(is_accepted));
        }
    }

    /// Returns whether a new process accepts the key of `saved` while `provider` does not respond.
    async fn is_accepted_after_restart(saved: &SavedKeys, provider: &OidcProvider) -> bool {
        let providers = providers();
        providers.restore(saved);
        providers.keys(provider, Some("old"), true, &slot(1)).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn restart_neither_shortens_nor_extends_the_lifetime_of_keys() {
        let (_listener, provider) = silent().await;
        for (hours, is_accepted) in [(0, true), (23, true), (25, false)] {
            let saved = SavedKeys::new(&provider, Duration::from_hours(hours), JWKS.to_owned());
            assert_eq!(is_accepted_after_restart(&saved, &provider).await, is_accepted, "after {hours} hours");
        }

        let mut from_the_future = SavedKeys::new(&provider, Duration::ZERO, JWKS.to_owned());
        from_the_future.fetched += Duration::from_hours(1);
        assert!(!is_accepted_after_restart(&from_the_future, &provider).await);
    }

    #[tokio::test(start_paused = true)]
    async fn saved_keys_do_not_apply_to_a_changed_or_new_provider() {
        let (_listener, provider) = silent().await;
        let saved = SavedKeys::new(&provider, Duration::ZERO, JWKS.to_owned());

        let changed = OidcProvider { changed_at: 8, ..provider.clone() };
        let created_again = OidcProvider { uid: 2, ..provider.clone() };
        let of_another_history = OidcProvider { created: Timestamp::from_millis(1), ..provider };
        for other in [changed, created_again, of_another_history] {
            assert!(!is_accepted_after_restart(&saved, &other).await);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_fetch_does_not_replace_newer_keys() {
        let (_listener, provider) = silent().await;
        let entry = Provider::new(provider.uid);
        drop(entry.known_for(&provider));
        let fetched = || Ok((Keys::parse(JWKS.as_bytes()).unwrap(), JWKS.to_owned()));
        let earlier = Stopwatch::start();
        tokio::time::advance(Duration::from_secs(1)).await;

        assert!(entry.record_fetch(&provider, Stopwatch::start(), fetched()).is_some());
        assert!(entry.record_fetch(&provider, earlier, fetched()).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn background_refresh_does_not_keep_a_request_from_fetching() {
        let (_listener, provider) = silent().await;
        let providers = providers();
        providers.refresh(&provider, true);

        providers.keys(&provider, Some("new"), true, &slot(1)).now_or_never();
        assert!(providers.provider_entry(&provider).known().is_fetch_in_flight());
    }

    #[tokio::test(start_paused = true)]
    async fn trial_fetch_fails_although_keys_are_cached() {
        let (_listener, provider) = silent().await;
        let providers = providers();
        providers.restore(&SavedKeys::new(&provider, Duration::ZERO, JWKS.to_owned()));

        let failure = providers.try_fetch(&provider, true, &slot(1)).await.unwrap();
        assert_eq!(failure, Some(FetchError::Timeout.to_string()));
    }

    #[tokio::test]
    async fn account_cannot_evict_the_keys_of_another() {
        let (_listener, provider) = silent().await;
        let providers = providers();
        let entry = providers.provider_entry(&provider);
        for uid in 2..3_000 {
            providers.provider_entry(&OidcProvider { uid, account: other_account(), ..provider.clone() });
        }
        assert!(Arc::ptr_eq(&entry, &providers.provider_entry(&provider)));
        assert_eq!(providers.providers.lock().values().flatten().count(), MAX_CACHED_PROVIDERS);
    }

    #[tokio::test(start_paused = true)]
    async fn source_cannot_take_all_slots_of_a_provider() {
        let providers = providers();
        let provider = Provider::new(1);
        let slots: Vec<_> = (0..MAX_TOTAL_WAITERS).map(|_| slot(1)).collect();
        let held = join_all(slots.iter().map(|slot| providers.wait(&provider, other_account(), slot))).await;
        let mut codes: Vec<_> =
            held.iter().filter_map(|permit| permit.as_ref().err()).map(|error| error.code).collect();
        codes.dedup();
        assert_eq!(codes, [ErrorCode::Throttling]);
        assert!(providers.wait(&provider, other_account(), &slot(2)).await.is_ok());
        // A queued request proceeds when a slot is released.
        let (queued, ()) = tokio::join!(providers.wait(&provider, other_account(), &slots[0]), async { drop(held) });
        assert!(queued.is_ok());
    }

    #[tokio::test]
    async fn one_slot_covers_all_providers() {
        let providers = providers();
        let slot = slot(1);
        for uid in 0..8 {
            assert!(providers.wait(&Provider::new(uid), other_account(), &slot).await.is_ok());
            assert_eq!(providers.waiting.in_use(), 1);
        }
        drop(slot);
        assert_eq!(providers.waiting.in_use(), 0);
    }

    #[tokio::test]
    async fn hung_providers_do_not_block_other_accounts() {
        let (_listener, provider) = silent().await;
        let providers = providers();
        let slots: Vec<_> = (0..=255).map(slot).collect();
        let is_waiting = |slot: &&WaiterSlot| {
            tokio::task::unconstrained(providers.keys(&provider, Some("new"), true, slot)).now_or_never().is_none()
        };
        assert_eq!(slots.iter().filter(is_waiting).count(), 192);
        let rejected = providers.keys(&provider, Some("new"), true, &slot(1)).await;
        assert_eq!(rejected.err().map(|error| error.code), Some(ErrorCode::Throttling));
        assert!(providers.wait(&Provider::new(2), other_account(), &slot(1)).await.is_ok());
    }
}
