//! Cache of identity providers' signing keys, whether configured statically or fetched.
//!
//! Anyone can send a token, and a token can trigger a fetch of its provider's keys. Fetches are therefore limited to
//! one at a time per provider, with a cooldown in between, regardless of the key IDs in the tokens. Cached keys are
//! returned immediately, no matter how slow the provider is.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use http::StatusCode;
use key_service::Barrier;
use net::{FetchError, FetchRequest, PostRequest, Trust};
use serde::Deserialize;
use state::{OidcProvider, ProviderFacts};
use tasks::{FairPool, Permit, PoolLimits};
use tokio::sync::{Notify, OnceCell, Semaphore, SemaphorePermit};
use tokio::time::timeout;
use types::{AccountId, ApiError, ErrorCode, limits};

use super::code_flow::DiscoveryCache;
use super::jwks::Keys;
use super::token_review::{ApiServer, Reviews};
use crate::pipeline::egress::{DNS_TIMEOUT, EgressPolicy, Nodes};
use crate::pipeline::live::Live;

/// The maximum number of cached providers, across all accounts.
const MAX_CACHED_PROVIDERS: usize = 1_024;
/// The maximum number of requests waiting for one provider. Further requests queue for up to [`QUEUE_TIME`].
const MAX_WAITERS_PER_PROVIDER: usize = 64;
/// How long a request queues for one of a provider's waiter slots. Queueing absorbs bursts. After this time, the
/// request fails as if the provider were unreachable.
const QUEUE_TIME: Duration = Duration::from_secs(1);
/// The maximum number of requests waiting or queued across all providers, so that an account with many providers cannot
/// fill the node with waiting requests. Further requests are rejected immediately.
const MAX_TOTAL_WAITERS: usize = 256;
/// The share of [`MAX_TOTAL_WAITERS`] that the providers of one account may use.
const ACCOUNT_SHARE_PERCENT: u8 = 75;
/// The maximum duration of a key fetch, which takes two requests: the discovery document, then the JWKS.
const MAX_FETCH_TIME: Duration = DNS_TIMEOUT.saturating_add(limits::IDENTITY_PROVIDER_TIMEOUT.saturating_mul(2));

/// One request's slot within [`MAX_TOTAL_WAITERS`]. It is acquired when the request first waits, and covers every
/// provider that the request waits for.
pub(crate) type WaiterSlot = OnceCell<Permit<AccountId>>;

/// This node's cached state for the identity providers of all accounts.
pub(crate) struct IdentityProviders {
    /// Keyed by provider UID.
    providers: Mutex<HashMap<u64, Arc<Provider>>>,
    waiting: FairPool<AccountId>,
    reach: Live<EgressPolicy>,
    /// Decrypts the credentials for Kubernetes API servers.
    pub(super) barrier: Arc<Barrier>,
    pub(super) reviews: Reviews,
}

pub(super) struct Provider {
    known: Mutex<CachedKeys>,
    /// Wakes waiters when a fetch completes.
    answered: Notify,
    waiting: Semaphore,
    /// When a failed call was last logged for this provider.
    complained: Mutex<Option<Instant>>,
    pub(super) discovery: DiscoveryCache,
}

#[derive(Default)]
struct CachedKeys {
    /// The log index of the provider configuration that these keys belong to.
    changed_at: u64,
    keys: Option<Arc<Keys>>,
    fetched: Option<Instant>,
    asked: Option<Instant>,
    is_answered: bool,
}

impl CachedKeys {
    fn is_fetch_in_flight(&self) -> bool {
        !self.is_answered && self.asked.is_some_and(|at| at.elapsed() < MAX_FETCH_TIME)
    }
}

impl IdentityProviders {
    pub(crate) fn new(barrier: Arc<Barrier>) -> Self {
        let limits = PoolLimits { capacity: MAX_TOTAL_WAITERS, share_percent: ACCOUNT_SHARE_PERCENT, waiters: 0 };
        let (providers, waiting) = (Mutex::default(), FairPool::new(limits));
        Self { providers, waiting, reach: Live::default(), barrier, reviews: Reviews::default() }
    }

    /// Sets the egress policy for calls to providers.
    pub(crate) fn set_egress_policy(&self, reach: EgressPolicy) {
        self.reach.store(reach);
    }

    /// Returns a provider's keys, fetching them if they are stale or do not include the key ID `key`. `allow_loopback`
    /// allows the provider to be on this machine.
    ///
    /// # Errors
    /// IdentityProviderUnreachable.
    pub(crate) async fn keys(
        &self,
        provider: &OidcProvider,
        key: Option<&str>,
        allow_loopback: bool,
        seat: &WaiterSlot,
    ) -> Result<Arc<Keys>, ApiError> {
        let unavailable = || self.check_url(key_source(provider), allow_loopback).err().unwrap_or_else(unreachable);
        let place = self.provider_entry(provider.uid);
        // Subscribe first, so that no completed fetch is missed.
        let answered = place.answered.notified();
        let asks = {
            let mut known = place.known();
            if known.changed_at != provider.changed_at {
                *known = CachedKeys { changed_at: provider.changed_at, ..CachedKeys::default() };
            }
            if let Some(text) = &provider.facts.keys {
                if known.keys.is_none() {
                    known.keys = Keys::parse(text.as_bytes()).ok().map(Arc::new);
                }
                return known.keys.clone().ok_or_else(unreachable);
            }
            let has_key = known.keys.as_ref().is_some_and(|keys| keys.has(key));
            let is_fresh = known.fetched.is_some_and(|at| at.elapsed() < limits::IDENTITY_KEYS_AGE);
            let rests = known.asked.is_some_and(|at| at.elapsed() < limits::IDENTITY_KEYS_MIN_INTERVAL);
            let asks = !(is_fresh && has_key || rests);
            if asks {
                (known.asked, known.is_answered) = (Some(Instant::now()), false);
            }
            if !asks && (has_key || !known.is_fetch_in_flight()) {
                return known.keys.clone().ok_or_else(unavailable);
            }
            asks
        };
        if asks {
            let (place, provider, barrier) = (place.clone(), provider.clone(), self.barrier.clone());
            let reach = self.egress_policy();
            tasks::spawn(async move {
                let calls = ProviderClient::new(&reach, allow_loopback).await;
                place.refresh_keys(&provider, &barrier, &calls).await;
            });
        }
        if let Some(keys) = place.known().keys.clone().filter(|keys| keys.has(key)) {
            return Ok(keys);
        }
        let _waits = self.wait(&place, provider.account, seat).await.ok_or_else(unavailable)?;
        // On timeout, fall back to the cached keys.
        _ = timeout(MAX_FETCH_TIME, answered).await;
        place.known().keys.clone().ok_or_else(unavailable)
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

    /// Acquires a permit to wait for a provider. Returns `None` if there are too many waiters.
    pub(super) async fn wait<'a>(
        &self,
        place: &'a Provider,
        account: AccountId,
        seat: &WaiterSlot,
    ) -> Option<SemaphorePermit<'a>> {
        let sit_down = || std::future::ready(self.waiting.try_acquire(account, 1));
        _ = seat.get_or_try_init(sit_down).await.ok()?;
        timeout(QUEUE_TIME, place.waiting.acquire()).await.ok()?.ok()
    }

    pub(super) fn provider_entry(&self, uid: u64) -> Arc<Provider> {
        let mut providers = self.providers.lock().unwrap_or_else(PoisonError::into_inner);
        if providers.len() >= MAX_CACHED_PROVIDERS && !providers.contains_key(&uid) {
            providers.clear();
        }
        let new = || Provider {
            known: Mutex::default(),
            answered: Notify::new(),
            waiting: Semaphore::new(MAX_WAITERS_PER_PROVIDER),
            complained: Mutex::default(),
            discovery: DiscoveryCache::default(),
        };
        providers.entry(uid).or_insert_with(|| Arc::new(new())).clone()
    }
}

impl Provider {
    fn known(&self) -> MutexGuard<'_, CachedKeys> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Rate-limits log messages about the provider's servers. Returns `true`, and restarts the interval, if nothing
    /// was logged within `pause`.
    pub(super) fn should_log_failure(&self, pause: Duration) -> bool {
        let mut complained = self.complained.lock().unwrap_or_else(PoisonError::into_inner);
        let may = complained.is_none_or(|at| at.elapsed() >= pause);
        if may {
            *complained = Some(Instant::now());
        }
        may
    }

    async fn refresh_keys(&self, provider: &OidcProvider, barrier: &Barrier, calls: &ProviderClient<'_>) {
        let keys = fetch(provider, barrier, calls).await;
        let mut known = self.known();
        if known.changed_at == provider.changed_at {
            known.is_answered = true;
            match keys {
                Ok(keys) => (known.keys, known.fetched) = (Some(Arc::new(keys)), Some(Instant::now())),
                // Keep the cached keys, so that a provider outage does not lock out its users.
                Err(error) => {
                    let url = &*provider.facts.url;
                    tracing::warn!(provider = url, error, "failed to fetch identity provider keys");
                }
            }
        }
        drop(known);
        self.answered.notify_waiters();
    }
}

fn unreachable() -> ApiError {
    ApiError::new(
        ErrorCode::IdentityProviderUnreachable,
        "The identity provider's signing keys could not be retrieved. Try again later.",
    )
}

/// The OpenID Connect discovery document. Issuers that only sign workload tokens have no endpoints.
#[derive(Deserialize)]
pub(super) struct Discovery {
    issuer: String,
    jwks_uri: String,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// An HTTP client for one provider's servers.
pub(super) struct ProviderClient<'a> {
    reach: &'a EgressPolicy,
    nodes: Nodes,
    /// Whether the servers may be on this machine.
    allow_loopback: bool,
}

impl<'a> ProviderClient<'a> {
    pub(super) async fn new(reach: &'a EgressPolicy, allow_loopback: bool) -> Self {
        Self { reach, nodes: reach.nodes().await, allow_loopback }
    }

    /// Sends a request, subject to the egress policy.
    pub(super) async fn send(&self, asked: FetchRequest<'_>) -> Result<Vec<u8>, FetchError> {
        let may_reach =
            |host: &str, address: SocketAddr| self.reach.allows(host, address, &self.nodes, self.allow_loopback);
        net::fetch(&asked, may_reach).await
    }

    /// Sends a token request, subject to the egress policy. Returns the status and the body.
    pub(super) async fn post(
        &self,
        address: &str,
        trust: Trust<'_>,
        request: PostRequest,
    ) -> Result<(StatusCode, Vec<u8>), FetchError> {
        let may_reach =
            |host: &str, address: SocketAddr| self.reach.allows(host, address, &self.nodes, self.allow_loopback);
        let (max_bytes, limit) = (limits::SSO_TOKEN_RESPONSE_BYTES, limits::IDENTITY_PROVIDER_TIMEOUT);
        net::post_and_read(address, trust, request, max_bytes, limit, may_reach).await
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
    let (most, limit) = (limits::IDENTITY_DOCUMENT_BYTES, limits::IDENTITY_PROVIDER_TIMEOUT);
    FetchRequest { address, trust, bearer: None, message: None, most, limit }
}

/// Formats a fetch error and its cause for the log.
pub(super) fn describe_fetch_error(error: &FetchError) -> String {
    let cause = std::error::Error::source(error);
    cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// Returns the URL that [`fetch`] connects to first.
fn key_source(provider: &OidcProvider) -> &str {
    let api_server = provider.review.as_ref().map(|review| &*review.server);
    provider.facts.keys_url.as_deref().or(api_server).unwrap_or_else(|| provider.facts.token_issuer())
}

async fn fetch(provider: &OidcProvider, barrier: &Barrier, calls: &ProviderClient<'_>) -> Result<Keys, String> {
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
    Keys::parse(&text).map_err(str::to_owned)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use types::ClusterId;

    use super::*;

    fn providers() -> IdentityProviders {
        IdentityProviders::new(Arc::new(Barrier::ephemeral(ClusterId([1; 16]))))
    }

    /// Starts a provider that accepts connections but never responds.
    async fn silent() -> (TcpListener, OidcProvider) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url: Arc<str> = format!("https://localhost:{}", listener.local_addr().unwrap().port()).into();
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
            OidcProvider {
                uid: 1,
                account,
                facts,
                review: None,
                sso: None,
                created: types::Timestamp::ZERO,
                changed_at: 7,
            },
        )
    }

    fn other_account() -> AccountId {
        "999999999999".parse().unwrap()
    }

    #[tokio::test]
    async fn cached_keys_are_served_while_provider_hangs() {
        let (_listener, provider) = silent().await;
        let keys = providers();
        let jwks =
            r#"{"keys":[{"kty":"OKP","kid":"old","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
        let known = Some(Arc::new(Keys::parse(jwks.as_bytes()).unwrap()));
        *keys.provider_entry(1).known() = CachedKeys { changed_at: 7, keys: known, ..CachedKeys::default() };
        for _ in 0..2 {
            keys.keys(&provider, Some("old"), true, &WaiterSlot::new()).await.unwrap();
            assert!(keys.provider_entry(1).known().is_fetch_in_flight());
        }
    }

    #[tokio::test]
    async fn waiters_per_provider_are_limited() {
        let (_listener, provider) = silent().await;
        let keys = Arc::new(providers());
        let wait = || {
            let (keys, provider) = (keys.clone(), provider.clone());
            tokio::spawn(async move { keys.keys(&provider, Some("new"), true, &WaiterSlot::new()).await.map(drop) })
        };
        let waiting: Vec<_> = (0..MAX_WAITERS_PER_PROVIDER).map(|_| wait()).collect();
        while keys.provider_entry(1).waiting.available_permits() > 0 {
            tokio::task::yield_now().await;
        }
        assert_eq!(wait().await.unwrap().unwrap_err().code, ErrorCode::IdentityProviderUnreachable);
        assert!(waiting.iter().all(|one| !one.is_finished()));
        // A completed fetch wakes all waiters.
        keys.provider_entry(1).answered.notify_waiters();
        for one in waiting {
            assert_eq!(one.await.unwrap().unwrap_err().code, ErrorCode::IdentityProviderUnreachable);
        }
    }

    #[tokio::test]
    async fn request_queues_for_provider_slot() {
        let keys = providers();
        let (place, seat) = (keys.provider_entry(1), WaiterSlot::new());
        let all = place.waiting.acquire_many(MAX_WAITERS_PER_PROVIDER.try_into().unwrap()).await.unwrap();
        // No slot is free at first.
        let (waits, ()) = tokio::join!(keys.wait(&place, other_account(), &seat), async { drop(all) });
        assert!(waits.is_some());
    }

    #[tokio::test]
    async fn one_slot_covers_all_providers() {
        let keys = providers();
        let seat = WaiterSlot::new();
        for uid in 0..8 {
            let place = keys.provider_entry(uid);
            assert!(keys.wait(&place, other_account(), &seat).await.is_some());
            assert_eq!(keys.waiting.in_use(), 1);
        }
        drop(seat);
        assert_eq!(keys.waiting.in_use(), 0);
    }

    #[tokio::test]
    async fn hung_providers_do_not_block_other_accounts() {
        let (_listener, provider) = silent().await;
        let keys = Arc::new(providers());
        let wait = |uid| {
            let (keys, provider) = (keys.clone(), OidcProvider { uid, ..provider.clone() });
            tokio::spawn(async move { keys.keys(&provider, Some("new"), true, &WaiterSlot::new()).await.map(drop) })
        };
        let share = MAX_TOTAL_WAITERS * usize::from(ACCOUNT_SHARE_PERCENT) / 100;
        let _waiting: Vec<_> = (0..share).map(|one| wait(one as u64 / 32)).collect();
        while keys.waiting.in_use() < share {
            tokio::task::yield_now().await;
        }
        assert_eq!(wait(1_000).await.unwrap().unwrap_err().code, ErrorCode::IdentityProviderUnreachable);
        assert!(keys.wait(&keys.provider_entry(1_001), other_account(), &WaiterSlot::new()).await.is_some());
    }
}
