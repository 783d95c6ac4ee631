//! The facts about a secret that policies may ask for: its tags, and the function that rotates it.
//!
//! A write that was allowed by these facts is decided again if they have changed, but only where a policy of the caller
//! or of the secret looks at them. A stale read of such a caller becomes a linearizable one. For everybody else tags
//! are data: a stream of changes would otherwise keep writes from being applied.

use std::sync::Arc;

use policy::Policy;
use types::Principal;

use crate::command::Command;
use crate::rotation::config::Rotation;
use crate::secrets::secret::Secret;
use crate::state::State;

impl State {
    /// The secret whose facts a command may change.
    pub(crate) fn with_facts_before(&self, command: &Command) -> Option<Arc<Secret>> {
        let may_change = matches!(
            command,
            Command::TagResource(_)
                | Command::UntagResource(_)
                | Command::RotateSecret(_)
                | Command::CancelRotateSecret(_)
        );
        self.secret_by_arn(command.target().filter(|_| may_change)?).cloned()
    }

    /// Notes that the facts of a secret have changed, if they have.
    pub(crate) fn note_facts(&mut self, index: u64, before: &Secret) {
        let function = |rotation: &Option<Arc<Rotation>>| rotation.as_ref().map(|rotation| rotation.function.clone());
        let Some(secret) = self.secrets.get(&before.uid) else { return };
        if secret.tags != before.tags || function(&secret.rotation) != function(&before.rotation) {
            let next = Secret { facts_changed_at: index, ..secret.as_ref().clone() };
            self.replace(next);
        }
    }

    /// Returns whether the facts of a secret are what they were at that index, or no decision for the principal looks
    /// at them.
    pub(crate) fn facts_unchanged_since(&self, primary: &Secret, principal: &Principal, decided_at: u64) -> bool {
        let own = || self.resource_policy_of(primary).is_some_and(|policy| policy.asks_of_secrets());
        primary.facts_changed_at <= decided_at || !(self.asks_of_secrets(principal) || own())
    }

    /// Returns whether a policy of the principal looks at facts of secrets.
    pub fn asks_of_secrets(&self, principal: &Principal) -> bool {
        self.has_policy(principal, Policy::asks_of_secrets)
    }

    /// Returns whether a policy of the principal asks for the labels of keys.
    pub(crate) fn asks_of_keys(&self, principal: &Principal) -> bool {
        self.has_policy(principal, Policy::asks_of_keys)
    }

    fn has_policy(&self, principal: &Principal, is_one: impl Fn(&Policy) -> bool) -> bool {
        let policies = self.principal_policies(principal).unwrap_or_default();
        policies.identity.iter().chain(&policies.boundary).any(|held| is_one(&held.policy))
    }
}
