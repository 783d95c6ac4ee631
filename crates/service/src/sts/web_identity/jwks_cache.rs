//! The keys of identity providers, as the configuration gave them or as they were fetched.
//!
//! Anybody can send a token, and a token makes this node fetch the keys of its provider. So a provider is asked once at
//! a time, and then not for a while, whatever keys tokens name. Known keys are given at once, however long the provider
//! takes.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use key_service::Barrier;
use net::{Asked, FetchError, Trust};
use serde::Deserialize;
use state::OidcProvider;
use tasks::{FairPool, Permit, PoolLimits};
use tokio::sync::{Notify, OnceCell, Semaphore, SemaphorePermit};
use tokio::time::timeout;
use types::{AccountId, ApiError, ErrorCode, limits};

use super::jwks::Keys;
use super::token_review::{ApiServer, Reviews};
use crate::pipeline::egress::{LOOK_UP_TIMEOUT, Nodes, Reach};

/// Providers that are remembered, of all accounts.
const PROVIDERS: usize = 1_024;
/// Requests that wait for one provider. Others queue for [`QUEUE_TIME`].
const WAITING: usize = 64;
/// Time that a request queues for a place at its provider, so that a burst is served. After that, it is told that the
/// provider has given no answer yet.
const QUEUE_TIME: Duration = Duration::from_secs(1);
/// Requests that wait or queue for all providers together. Otherwise an account with many providers could fill the node
/// with waiting requests. Others are refused at once.
const ALL_WAITING: usize = 256;
/// The share of [`ALL_WAITING`] that the providers of one account may use.
const ACCOUNT_SHARE_PERCENT: u8 = 75;
/// The longest time that asking takes: the issuer tells where its keys are, and then there are the keys.
const LONGEST: Duration = LOOK_UP_TIMEOUT.saturating_add(limits::IDENTITY_PROVIDER_TIMEOUT.saturating_mul(2));

/// The place of one request among [`ALL_WAITING`]. It is taken when the request first waits, and it counts for every
/// provider that the request waits for.
pub(crate) type Seat = OnceCell<Permit<AccountId>>;

/// The identity providers of all accounts, as far as this node knows them.
pub(crate) struct IdentityProviders {
    /// By the number of the provider.
    providers: Mutex<HashMap<u64, Arc<Provider>>>,
    waiting: FairPool<AccountId>,
    reach: OnceLock<Arc<Reach>>,
    /// Opens the credentials for API servers.
    pub(super) barrier: Arc<Barrier>,
    pub(super) reviews: Reviews,
}

pub(super) struct Provider {
    known: Mutex<Known>,
    /// Wakes the requests that wait for the provider's answer.
    answered: Notify,
    waiting: Semaphore,
    /// Time when the log last said that the provider's tokens cannot be reviewed.
    complained: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Known {
    /// The log index of the provider's change that they are of.
    changed_at: u64,
    keys: Option<Arc<Keys>>,
    fetched: Option<Instant>,
    asked: Option<Instant>,
    is_answered: bool,
}

impl Known {
    fn is_being_asked(&self) -> bool {
        !self.is_answered && self.asked.is_some_and(|at| at.elapsed() < LONGEST)
    }
}

impl IdentityProviders {
    pub(crate) fn new(barrier: Arc<Barrier>) -> Self {
        let limits = PoolLimits { capacity: ALL_WAITING, share_percent: ACCOUNT_SHARE_PERCENT, waiters: 0 };
        let (providers, waiting) = (Mutex::default(), FairPool::new(limits));
        Self { providers, waiting, reach: OnceLock::new(), barrier, reviews: Reviews::default() }
    }

    /// Says which servers of providers may be called. Only the first call counts.
    pub(crate) fn limit(&self, reach: Reach) {
        _ = self.reach.set(Arc::new(reach));
    }

    /// The keys of a provider, with that of the id if it has one. `may_be_here` says whether it may be on this machine.
    ///
    /// # Errors
    /// IdentityProviderUnreachable.
    pub(crate) async fn keys(
        &self,
        provider: &OidcProvider,
        key: Option<&str>,
        may_be_here: bool,
        seat: &Seat,
    ) -> Result<Arc<Keys>, ApiError> {
        let place = self.place(provider.uid);
        // The request sees every answer from now on.
        let answered = place.answered.notified();
        let asks = {
            let mut known = place.known();
            if known.changed_at != provider.changed_at {
                *known = Known { changed_at: provider.changed_at, ..Known::default() };
            }
            if let Some(text) = &provider.facts.keys {
                if known.keys.is_none() {
                    known.keys = Keys::parse(text.as_bytes()).ok().map(Arc::new);
                }
                return known.keys.clone().ok_or_else(unreachable);
            }
            let has_key = known.keys.as_ref().is_some_and(|keys| keys.has(key));
            let is_fresh = known.fetched.is_some_and(|at| at.elapsed() < limits::IDENTITY_KEYS_AGE);
            let rests = known.asked.is_some_and(|at| at.elapsed() < limits::IDENTITY_KEYS_PAUSE);
            let asks = !(is_fresh && has_key || rests);
            if asks {
                (known.asked, known.is_answered) = (Some(Instant::now()), false);
            }
            if !asks && (has_key || !known.is_being_asked()) {
                return known.keys.clone().ok_or_else(unreachable);
            }
            asks
        };
        if asks {
            let (place, provider, barrier) = (place.clone(), provider.clone(), self.barrier.clone());
            let reach = self.reach();
            tasks::spawn(async move {
                let calls = Calls::new(&reach, may_be_here).await;
                place.ask(&provider, &barrier, &calls).await;
            });
        }
        if let Some(keys) = place.known().keys.clone().filter(|keys| keys.has(key)) {
            return Ok(keys);
        }
        let _waits = self.wait(&place, provider.account, seat).await.ok_or_else(unreachable)?;
        // A request that hears no answer takes the keys that are there.
        _ = timeout(LONGEST, answered).await;
        place.known().keys.clone().ok_or_else(unreachable)
    }

    pub(super) fn reach(&self) -> Arc<Reach> {
        self.reach.get_or_init(Arc::default).clone()
    }

    /// Lets a request wait for a provider; `None` if too many do.
    pub(super) async fn wait<'a>(
        &self,
        place: &'a Provider,
        account: AccountId,
        seat: &Seat,
    ) -> Option<SemaphorePermit<'a>> {
        let sit_down = || std::future::ready(self.waiting.try_acquire(account, 1));
        _ = seat.get_or_try_init(sit_down).await.ok()?;
        timeout(QUEUE_TIME, place.waiting.acquire()).await.ok()?.ok()
    }

    pub(super) fn place(&self, uid: u64) -> Arc<Provider> {
        let mut providers = self.providers.lock().unwrap_or_else(PoisonError::into_inner);
        if providers.len() >= PROVIDERS && !providers.contains_key(&uid) {
            providers.clear();
        }
        let new = || Provider {
            known: Mutex::default(),
            answered: Notify::new(),
            waiting: Semaphore::new(WAITING),
            complained: Mutex::default(),
        };
        providers.entry(uid).or_insert_with(|| Arc::new(new())).clone()
    }
}

impl Provider {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the log has said nothing about the provider's API server for so long, and notes that it does now.
    pub(super) fn may_complain(&self, pause: Duration) -> bool {
        let mut complained = self.complained.lock().unwrap_or_else(PoisonError::into_inner);
        let may = complained.is_none_or(|at| at.elapsed() >= pause);
        if may {
            *complained = Some(Instant::now());
        }
        may
    }

    async fn ask(&self, provider: &OidcProvider, barrier: &Barrier, calls: &Calls<'_>) {
        let keys = fetch(provider, barrier, calls).await;
        let mut known = self.known();
        if known.changed_at == provider.changed_at {
            known.is_answered = true;
            match keys {
                Ok(keys) => (known.keys, known.fetched) = (Some(Arc::new(keys)), Some(Instant::now())),
                // Good keys stay good: a provider that is down must not take its users along.
                Err(error) => {
                    let url = &*provider.facts.url;
                    tracing::warn!(provider = url, error, "the keys of an identity provider cannot be fetched");
                }
            }
        }
        drop(known);
        self.answered.notify_waiters();
    }
}

fn unreachable() -> ApiError {
    ApiError::new(ErrorCode::IdentityProviderUnreachable, "The keys of the identity provider cannot be had now.")
}

/// The document in which an issuer names the address of its keys.
#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

/// Calls to the servers of one provider.
pub(super) struct Calls<'a> {
    reach: &'a Reach,
    nodes: Nodes,
    /// True if the servers may be on this machine.
    may_be_here: bool,
}

impl<'a> Calls<'a> {
    pub(super) async fn new(reach: &'a Reach, may_be_here: bool) -> Self {
        Self { reach, nodes: reach.nodes().await, may_be_here }
    }

    /// Makes a call within the bounds that all of them have.
    pub(super) async fn make(&self, asked: Asked<'_>) -> Result<Vec<u8>, FetchError> {
        let may_reach =
            |host: &str, address: SocketAddr| self.reach.allows(host, address, &self.nodes, self.may_be_here);
        net::fetch(&asked, may_reach).await
    }
}

/// A request for what stands at an address, without a credential.
pub(super) fn asked<'a>(address: &'a str, trust: Trust<'a>) -> Asked<'a> {
    let (most, limit) = (limits::IDENTITY_DOCUMENT_BYTES, limits::IDENTITY_PROVIDER_TIMEOUT);
    Asked { address, trust, bearer: None, message: None, most, limit }
}

/// A failed call with its cause, for the log.
pub(super) fn told(error: &FetchError) -> String {
    let cause = std::error::Error::source(error);
    cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

async fn fetch(provider: &OidcProvider, barrier: &Barrier, calls: &Calls<'_>) -> Result<Keys, String> {
    let facts = &provider.facts;
    let trust = match &facts.authorities {
        Some(authorities) => Trust::Authorities(authorities),
        None => Trust::System { thumbprints: &facts.thumbprints },
    };
    let get = async |address: &str| calls.make(asked(address, trust)).await.map_err(|error| told(&error));
    let text = match (&facts.keys_url, &provider.review) {
        (Some(url), _) => get(url).await?,
        // The server tells its keys to every service account, and mostly to nobody else.
        (None, Some(_)) => ApiServer::open(provider, barrier)?.keys(calls).await?,
        (None, None) => {
            let issuer = facts.token_issuer();
            let address = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
            let discovery: Discovery =
                serde_json::from_slice(&get(&address).await?).map_err(|_| "the issuer tells nothing of itself")?;
            if discovery.issuer != issuer {
                return Err("the issuer calls itself by another name".to_owned());
            }
            get(&discovery.jwks_uri).await?
        }
    };
    Keys::parse(&text).map_err(str::to_owned)
}

#[cfg(test)]
mod tests {
    use state::ProviderFacts;
    use tokio::net::TcpListener;
    use types::ClusterId;

    use super::*;

    fn providers() -> IdentityProviders {
        IdentityProviders::new(Arc::new(Barrier::ephemeral(ClusterId([1; 16]))))
    }

    /// A provider that takes connections and says nothing.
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
            OidcProvider { uid: 1, account, facts, review: None, created: types::Timestamp::ZERO, changed_at: 7 },
        )
    }

    fn other_account() -> AccountId {
        "999999999999".parse().unwrap()
    }

    #[tokio::test]
    async fn keys_that_are_known_are_given_while_the_provider_is_silent() {
        let (_listener, provider) = silent().await;
        let keys = providers();
        let jwks =
            r#"{"keys":[{"kty":"OKP","kid":"old","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
        let known = Some(Arc::new(Keys::parse(jwks.as_bytes()).unwrap()));
        *keys.place(1).known() = Known { changed_at: 7, keys: known, ..Known::default() };
        for _ in 0..2 {
            keys.keys(&provider, Some("old"), true, &Seat::new()).await.unwrap();
            assert!(keys.place(1).known().is_being_asked());
        }
    }

    #[tokio::test]
    async fn only_so_many_wait_for_a_silent_provider() {
        let (_listener, provider) = silent().await;
        let keys = Arc::new(providers());
        let wait = || {
            let (keys, provider) = (keys.clone(), provider.clone());
            tokio::spawn(async move { keys.keys(&provider, Some("new"), true, &Seat::new()).await.map(drop) })
        };
        let waiting: Vec<_> = (0..WAITING).map(|_| wait()).collect();
        while keys.place(1).waiting.available_permits() > 0 {
            tokio::task::yield_now().await;
        }
        assert_eq!(wait().await.unwrap().unwrap_err().code, ErrorCode::IdentityProviderUnreachable);
        assert!(waiting.iter().all(|one| !one.is_finished()));
        // An answer wakes them all.
        keys.place(1).answered.notify_waiters();
        for one in waiting {
            assert_eq!(one.await.unwrap().unwrap_err().code, ErrorCode::IdentityProviderUnreachable);
        }
    }

    #[tokio::test]
    async fn a_request_without_a_place_at_its_provider_queues_for_one() {
        let keys = providers();
        let (place, seat) = (keys.place(1), Seat::new());
        let all = place.waiting.acquire_many(WAITING.try_into().unwrap()).await.unwrap();
        // The request finds no place at first.
        let (waits, ()) = tokio::join!(keys.wait(&place, other_account(), &seat), async { drop(all) });
        assert!(waits.is_some());
    }

    #[tokio::test]
    async fn a_request_has_one_place_however_many_providers_it_waits_for() {
        let keys = providers();
        let seat = Seat::new();
        for uid in 0..8 {
            let place = keys.place(uid);
            assert!(keys.wait(&place, other_account(), &seat).await.is_some());
            assert_eq!(keys.waiting.in_use(), 1);
        }
        drop(seat);
        assert_eq!(keys.waiting.in_use(), 0);
    }

    #[tokio::test]
    async fn silent_providers_of_one_account_do_not_block_another() {
        let (_listener, provider) = silent().await;
        let keys = Arc::new(providers());
        let wait = |uid| {
            let (keys, provider) = (keys.clone(), OidcProvider { uid, ..provider.clone() });
            tokio::spawn(async move { keys.keys(&provider, Some("new"), true, &Seat::new()).await.map(drop) })
        };
        let share = ALL_WAITING * usize::from(ACCOUNT_SHARE_PERCENT) / 100;
        let _waiting: Vec<_> = (0..share).map(|one| wait(one as u64 / 32)).collect();
        while keys.waiting.in_use() < share {
            tokio::task::yield_now().await;
        }
        assert_eq!(wait(1_000).await.unwrap().unwrap_err().code, ErrorCode::IdentityProviderUnreachable);
        assert!(keys.wait(&keys.place(1_001), other_account(), &Seat::new()).await.is_some());
    }
}
