//! Finds out who can read secret values through the policy `ReadOnlyAccess`.

use std::collections::BTreeMap;

use ::health::ReadOnlyFacts;
use state::{LegacyReadOnly, State};

pub(super) fn legacy(state: &State) -> Option<ReadOnlyFacts> {
    if state.legacy_read_only()? == LegacyReadOnly::SessionPolicies {
        return Some(ReadOnlyFacts::SessionPolicies);
    }
    let mut identities = Vec::new();
    let mut other_accounts = BTreeMap::new();
    for (account, id) in state.read_only_identities() {
        if !state.is_first_account(account) {
            *other_accounts.entry(account).or_default() += 1;
        } else if let Some(user) = state.user(&id) {
            identities.push(format!("user/{}", user.name));
        } else if let Some(group) = state.group(&id) {
            identities.push(format!("group/{}", group.name));
        } else if let Some(role) = state.role(&id) {
            identities.push(format!("role/{}", role.name));
        }
    }
    identities.sort_unstable();
    Some(ReadOnlyFacts::Everywhere { identities, other_accounts })
}
