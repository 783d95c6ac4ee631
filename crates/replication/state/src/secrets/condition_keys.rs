//! The attributes of a secret that policy conditions can reference: its tags and its rotation function.
//!
//! If these attributes change after a write was authorized, the write is reauthorized, but only if the caller's or the
//! secret's policies reference them. For such a caller, stale reads are upgraded to linearizable reads. For all other
//! callers, tags are treated as plain data, since otherwise a stream of tag changes could starve writes.

use std::sync::Arc;

use policy::Policy;
use types::Principal;

use crate::command::Command;
use crate::rotation::config::Rotation;
use crate::secrets::secret::Secret;
use crate::state::State;

impl State {
    /// Returns the target secret if `command` may change its condition attributes.
    pub(crate) fn secret_before_attribute_change(&self, command: &Command) -> Option<Arc<Secret>> {
        let may_change = matches!(
            command,
            Command::TagResource(_)
                | Command::UntagResource(_)
                | Command::RotateSecret(_)
                | Command::CancelRotateSecret(_)
        );
        self.secret_by_arn(command.target().filter(|_| may_change)?).cloned()
    }

    /// Updates `facts_changed_at` if the secret's tags or rotation function differ from `before`.
    pub(crate) fn track_attribute_change(&mut self, index: u64, before: &Secret) {
        let function = |rotation: &Option<Arc<Rotation>>| rotation.as_ref().map(|rotation| rotation.function.clone());
        let Some(secret) = self.secrets.get(&before.uid) else { return };
        if secret.tags != before.tags || function(&secret.rotation) != function(&before.rotation) {
            let next = secret.as_ref().clone().with_details(|details| details.facts_changed_at = index);
            self.replace(next);
        }
    }

    /// Returns `true` if the secret's condition attributes are unchanged since `decided_at`, or if no policy that
    /// applies to the request references them.
    pub(crate) fn attributes_unchanged_since(&self, primary: &Secret, principal: &Principal, decided_at: u64) -> bool {
        let own = || self.resource_policy_of(primary).is_some_and(|policy| policy.uses_secret_attributes());
        primary.facts_changed_at <= decided_at || !(self.has_secret_conditions(principal) || own())
    }

    /// Returns `true` if any of the principal's policies has a condition on a secret's attributes.
    pub fn has_secret_conditions(&self, principal: &Principal) -> bool {
        self.has_policy(principal, Policy::uses_secret_attributes)
    }

    /// Returns `true` if any of the principal's policies has a condition on an encryption key's tags or aliases.
    pub(crate) fn has_key_conditions(&self, principal: &Principal) -> bool {
        self.has_policy(principal, Policy::uses_key_attributes)
    }

    fn has_policy(&self, principal: &Principal, is_one: impl Fn(&Policy) -> bool) -> bool {
        let policies = self.principal_policies(principal).unwrap_or_default();
        policies.identity.iter().chain(&policies.boundary).any(|held| is_one(&held.policy))
    }
}
