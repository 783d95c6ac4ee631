//! Collects the expiry facts of the first account. An operator cannot renew what belongs to a tenant.

use std::collections::BTreeMap;

use ::cloudwatch::Gauge;
use key_service::{Barrier, SealedKind};
use state::{OidcProvider, State};
use types::Timestamp;

/// Reads the leader's last count, because health is checked too often to scan every secret.
pub(super) fn secrets(state: &State) -> BTreeMap<String, u64> {
    let account = state.cluster().map(|cluster| cluster.account);
    let homes = state.namespaces().map(|(home, _)| home).filter(|home| Some(home.account) == account);
    let counts =
        homes.filter_map(|home| Some((home.region.to_string(), Gauge::SecretsExpiring.latest_count(state, home)?)));
    counts.filter(|(_, count)| *count > 0).collect()
}

/// Omits credentials that state no expiry time, such as legacy service account tokens.
pub(super) fn review_credentials(state: &State, barrier: &Barrier) -> Vec<(String, Timestamp)> {
    let Some(cluster) = state.cluster() else { return Vec::new() };
    state.oidc_providers(cluster.account).filter_map(|provider| review_credential(provider, barrier)).collect()
}

fn review_credential(provider: &OidcProvider, barrier: &Barrier) -> Option<(String, Timestamp)> {
    let review = provider.review.as_ref()?;
    // A credential that cannot be decrypted already fails every review, which logs the cause.
    let token = barrier.open(SealedKind::ReviewCredential, provider.facts.arn.as_bytes(), &review.credential).ok()?;
    let expires = expiry::jwt::expiry(str::from_utf8(&token).ok()?).ok()?;
    Some((review.server.to_string(), expires.timestamp()))
}
