//! Finds the logins whose policy, as release 0.6.0 generated it, covers the MFA devices of another user.

use state::{State, User};

const WIDE_RESOURCE: &str = ":mfa/${aws:username}-*\"";

/// Returns the first account's users by name, and one entry for each other account that has any.
pub(super) fn too_wide(state: &State) -> Vec<String> {
    let mut found = Vec::new();
    let first = state.cluster().map(|cluster| cluster.account);
    let tenants = state.accounts_after(None).map(|account| account.id).filter(|id| state.is_open(*id));
    for account in first.into_iter().chain(tenants) {
        let mut users = state.users(account, None).filter(|user| has_wide_policy(user) && has_neighbour(state, user));
        if state.is_first_account(account) {
            found.extend(users.map(|user| format!("user/{}", user.name)));
        } else if users.next().is_some() {
            found.push(format!("users of account {account}"));
        }
    }
    found
}

fn has_wide_policy(user: &User) -> bool {
    user.permissions.inline.iter().any(|policy| policy.document.text().contains(WIDE_RESOURCE))
}

fn has_neighbour(state: &State, user: &User) -> bool {
    let prefix = format!("{}-", user.name.folded());
    let next = state.users(user.account, Some(&prefix)).next();
    next.is_some_and(|next| next.name.folded().starts_with(&prefix))
}
