//! Fetches the first account's provider keys in the background, and reports the fetches that fail.
//!
//! A node that no token has reached yet thereby has keys when a provider goes down, and health shows the outage before
//! those keys expire. A tenant's keys are fetched only for its tokens, so that it cannot cause periodic requests.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ::health::{ProviderFailure, ProviderFailures};
use consensus::Replica;
use http::Uri;
use policy::{Effect, PrincipalPattern, Principals};
use state::{OidcProvider, Role, State};
use tasks::Ticker;
use tokio::time::Instant;
use types::limits;

use super::IdentityProviders;
use super::jwks_cache::{FetchStatus, key_source};
use super::saved_keys::SavedKeyStore;
use crate::pipeline::Pipeline;
use crate::service::Service;

/// How soon a new or changed provider is noticed.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const REFRESH_INTERVAL: Duration = Duration::from_mins(1);
/// How long a tenant's failure is reported. Only its next token would clear it.
const TENANT_FAILURE_PERIOD: Duration = Duration::from_mins(10);
/// Bounds the size of a node's health report.
const MAX_REPORTED_FAILURES: usize = 16;
const MAX_ERROR_CHARS: usize = 300;

impl Service {
    /// Loads the identity provider keys that this node has saved in `data_dir`, and keeps them up to date until the
    /// service is dropped. Call this after [`Self::restrict_key_sources`], and before serving requests.
    pub async fn maintain_provider_keys(&self, data_dir: &Path) {
        let providers = self.pipeline.extension::<IdentityProviders>();
        let store = providers.store.get_or_init(|| Arc::new(SavedKeyStore::new(data_dir, providers.barrier.clone())));
        for saved in store.load().await {
            providers.restore(&saved);
        }
        self.pipeline.supervisor.isolated().spawn_loop("identity provider keys", &self.pipeline, run);
    }

    /// Returns the providers whose keys this node has failed to fetch, or has yet to fetch.
    pub fn provider_failures(&self) -> ProviderFailures {
        let published = self.replica().local_state();
        let pending = pending(self.pipeline.extension(), &published.state);
        let mut failures = ProviderFailures { pending, ..ProviderFailures::default() };
        for (provider, status) in cached(self.pipeline.extension(), &published.state) {
            let Some((age, error)) = status.failure else { continue };
            if !published.state.is_first_account(provider.account) {
                failures.tenants += u64::from(age < TENANT_FAILURE_PERIOD);
            } else if failures.own.len() < MAX_REPORTED_FAILURES {
                failures.own.push(ProviderFailure {
                    uid: provider.uid,
                    server: server(key_source(provider)),
                    error: error.chars().take(MAX_ERROR_CHARS).collect(),
                    key_age_s: status.key_age.map(|age| age.as_secs()),
                });
            }
        }
        failures
    }
}

/// Returns the ARNs of the identity providers that a role's trust policy admits.
pub(crate) fn trusted_providers(role: &Role) -> Vec<String> {
    let trust = role.trust.parsed();
    let mut providers = Vec::new();
    for statement in trust.statements().iter().filter(|statement| statement.effect == Effect::Allow) {
        let Some(Principals::Are(principals)) = &statement.principals else { continue };
        for principal in principals {
            if let PrincipalPattern::Federated(arn) = principal {
                providers.push(arn.clone());
            }
        }
    }
    providers
}

async fn run(ticker: Ticker<Pipeline<Replica>>) {
    // When each provider's keys were last requested, by its UID and the index of its last change.
    let mut requested: HashMap<(u64, u64), Instant> = HashMap::new();
    while let Some(pipeline) = ticker.after(POLL_INTERVAL).await {
        // An outdated state would discard the keys of the providers that have changed since.
        if !pipeline.replicated.has_caught_up() {
            continue;
        }
        let providers = pipeline.extension::<IdentityProviders>();
        let state = || pipeline.replicated.local_state().state.clone();
        let snapshot = state();
        let owner = pipeline.clone();
        let in_use = tasks::blocking(move || in_use(owner.extension(), &snapshot)).await.unwrap_or_default();
        requested.retain(|_, at| at.elapsed() < REFRESH_INTERVAL);
        for provider in in_use.iter().filter_map(|arn| state().oidc_provider(arn).cloned()) {
            if provider.facts.keys.is_none() {
                requested.entry((provider.uid, provider.changed_at)).or_insert_with(|| {
                    providers.refresh(&provider, true);
                    Instant::now()
                });
            }
        }
        if let Some(store) = providers.store.get() {
            store.prune(|| saved_uids(providers, &state())).await;
        }
    }
}

/// Returns the ARNs of the first account's providers that admit someone, or whose keys a request has needed.
fn in_use(providers: &IdentityProviders, state: &State) -> Vec<Arc<str>> {
    let Some(cluster) = state.cluster() else { return Vec::new() };
    let fetching = state.oidc_providers(cluster.account).filter(|provider| provider.facts.keys.is_none());
    let (mut used, mut others): (Vec<_>, Vec<_>) =
        fetching.partition(|provider| provider.active_sso().is_some() || providers.status(provider).is_some());
    if !others.is_empty() {
        let roles = state.roles(cluster.account, None);
        let trusted: BTreeSet<String> = roles.flat_map(|role| trusted_providers(role)).collect();
        others.retain(|provider| trusted.contains(&*provider.facts.arn));
        used.append(&mut others);
    }
    used.into_iter().map(|provider| provider.facts.arn.clone()).collect()
}

/// Counts the providers in use that are not known to work or to fail.
fn pending(providers: &IdentityProviders, state: &State) -> u64 {
    let has_outcome = |status: FetchStatus| {
        status.failure.is_some() || status.key_age.is_some_and(|age| age < limits::IDENTITY_KEYS_AGE)
    };
    let in_use = in_use(providers, state);
    let statuses = in_use.iter().filter_map(|arn| state.oidc_provider(arn)).map(|provider| providers.status(provider));
    statuses.map(|status| u64::from(!status.is_some_and(has_outcome))).sum()
}

/// Returns the UIDs of the providers that have fetched keys for their current configuration.
fn saved_uids(providers: &IdentityProviders, state: &State) -> BTreeSet<u64> {
    let with_keys = cached(providers, state).into_iter().filter(|(_, status)| status.key_age.is_some());
    with_keys.map(|(provider, _)| provider.uid).collect()
}

/// Returns the existing providers that are in the cache.
fn cached<'s>(providers: &IdentityProviders, state: &'s State) -> Vec<(&'s OidcProvider, FetchStatus)> {
    let existing = providers.accounts().into_iter().flat_map(|account| state.oidc_providers(account));
    existing.filter_map(|provider| Some((&**provider, providers.status(provider)?))).collect()
}

/// Returns a URL's host and port. Its path may name a realm or a project.
fn server(url: &str) -> String {
    let authority = url.parse::<Uri>().ok().and_then(|uri| uri.into_parts().authority);
    let Some(authority) = authority else { return "an invalid URL".to_owned() };
    authority.port().map_or_else(|| authority.host().to_owned(), |port| format!("{}:{port}", authority.host()))
}
