//! Counts the live secrets whose KMS key is unusable.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ::health::{KeyFault, UnusableKey};
use parking_lot::Mutex;
use state::{KeyState, Secret, State};
use types::KeyId;

use crate::kms::dependents::{live_secrets, required_keys};

/// How long a count is reused, per secret in the cluster. Scans then take a small, constant share of a CPU.
const REUSE_PER_SECRET: Duration = Duration::from_micros(300);
const MAX_REUSE: Duration = Duration::from_mins(1);

/// The latest count, and when it expires.
#[derive(Default)]
pub(crate) struct UnusableKeys(Mutex<Option<(Instant, Vec<UnusableKey>)>>);

impl UnusableKeys {
    /// Blocks while it scans the secrets.
    pub(crate) fn count(&self, state: &State) -> Vec<UnusableKey> {
        let mut latest = self.0.lock();
        if !state.has_unusable_keys() {
            *latest = None;
            return Vec::new();
        }
        if let Some((_, keys)) = latest.as_ref().filter(|(expires, _)| Instant::now() < *expires) {
            return keys.clone();
        }
        let keys = scan(state);
        let reuse = REUSE_PER_SECRET.saturating_mul(state.secret_count().try_into().unwrap_or(u32::MAX));
        *latest = Some((Instant::now() + reuse.min(MAX_REUSE), keys.clone()));
        keys
    }
}

fn scan(state: &State) -> Vec<UnusableKey> {
    // A usable key maps to `None`.
    let mut keys: BTreeMap<KeyId, Option<UnusableKey>> = BTreeMap::new();
    let mut required = Vec::new();
    for secret in live_secrets(state) {
        required.extend(required_keys(state, secret));
        required.sort_unstable();
        required.dedup();
        while let Some(id) = required.pop() {
            if let Some(key) = keys.entry(id).or_insert_with(|| describe(state, id, secret)) {
                key.secrets += 1;
            }
        }
    }
    keys.into_values().flatten().collect()
}

/// Returns `None` if the key is usable. A destroyed key is attributed to the namespace of `secret`, which needs it.
fn describe(state: &State, id: KeyId, secret: &Secret) -> Option<UnusableKey> {
    let key = state.encryption_key(&id);
    let fault = match key.map(|key| key.state) {
        Some(KeyState::Enabled) => return None,
        Some(KeyState::Disabled) => KeyFault::Disabled,
        Some(KeyState::PendingDeletion { ends, .. }) => KeyFault::PendingDeletion(ends),
        None => KeyFault::Destroyed,
    };
    let account = key.map_or(secret.namespace.account, |key| key.account);
    let region = key.and_then(|key| key.region.as_ref()).unwrap_or(&secret.namespace.region).to_string();
    let tenant = (!state.is_first_account(account)).then_some(account);
    Some(UnusableKey { fault, id, tenant, region, secrets: 0 })
}
