//! Policies of secrets.
//!
//! A policy is a record of its own, so that up to 20 KiB are not written again with each move of a label. It counts as
//! access and not as data: a stale read waits for its change, and `apply` answers Conflict to a write that was decided
//! before it. After its deletion the record stays without a text for as long as the secret lives, so that earlier
//! decisions are still noticed.
//!
//! The policy of a secret does not limit the root of the account, so no policy can lock root out.

use std::sync::Arc;

use policy::Policy;
use types::{Principal, SecretArn};

use crate::command::Command;
use crate::iam::{Document, names_others};
use crate::outcome::{Applied, Outcome};
use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// The policy of a secret, or a note that it had one.
#[derive(Clone, PartialEq, Eq)]
pub struct ResourcePolicy {
    /// The secret.
    pub secret: SecretUid,
    /// Absent after it was deleted.
    pub document: Option<Document>,
    /// Log index of the last change.
    pub changed_at: u64,
}

/// A policy for a secret, in the place of the one that it has.
#[derive(Clone, PartialEq, Eq)]
pub struct PutResourcePolicy {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
    /// Text of the policy, which is not empty. The proposer has parsed it.
    pub policy: Arc<str>,
}

/// The end of a secret's policy.
#[derive(Clone, PartialEq, Eq)]
pub struct DeleteResourcePolicy {
    /// The secret, resolved by the proposer; gone by now means Conflict.
    pub target: SecretArn,
}

debug_as_name!(ResourcePolicy, PutResourcePolicy, DeleteResourcePolicy);

impl State {
    /// The text of a secret's policy.
    pub fn resource_policy(&self, secret: &Secret) -> Option<&Arc<str>> {
        self.document_of(secret).map(Document::text)
    }

    /// The same as it is shown, with the ids of principals that are gone.
    pub fn shown_resource_policy(&self, secret: &Secret) -> Option<Arc<str>> {
        self.document_of(secret).map(|document| self.shown(secret.namespace.account, document))
    }

    /// The parsed policy of a secret. On a replica, Deny statements that name the primary apply too.
    pub fn resource_policy_of(&self, secret: &Secret) -> Option<Arc<Policy>> {
        let policy = self.document_of(secret)?.parsed();
        let primary = self.is_replica(secret).then(|| self.primary(secret)).flatten();
        let replica = secret.namespace.region.as_str();
        let extended = primary.and_then(|primary| policy.for_replica(primary.namespace.region.as_str(), replica));
        Some(extended.map_or(policy, Arc::new))
    }

    pub(crate) fn document_of(&self, secret: &Secret) -> Option<&Document> {
        self.policies.get(&self.primary_of(secret.uid))?.document.as_ref()
    }

    /// Returns whether the policy of a command's secret, and the facts that policies have looked at, are the same as at
    /// that index.
    pub(crate) fn secret_unchanged_since(&self, command: &Command, principal: &Principal, decided_at: u64) -> bool {
        // A secret that is gone is refused for that.
        let secret = command.target().and_then(|target| self.secret_by_arn(target));
        secret.is_none_or(|secret| self.access_unchanged_since(secret, principal, decided_at))
    }

    /// Returns whether the policy of a secret, and the facts that policies have looked at, are the same as at that
    /// index.
    pub fn access_unchanged_since(&self, secret: &Arc<Secret>, principal: &Principal, decided_at: u64) -> bool {
        let primary = self.primary_of(secret.uid);
        let policy = self.policies.get(&primary);
        policy.is_none_or(|policy| policy.changed_at <= decided_at)
            && self.facts_unchanged_since(self.secrets.get(&primary).unwrap_or(secret), principal, decided_at)
    }

    pub(crate) fn put_resource_policy(&mut self, index: u64, command: PutResourcePolicy) -> Outcome {
        self.set_policy(index, &command.target, Some(command.policy))
    }

    pub(crate) fn delete_resource_policy(&mut self, index: u64, command: &DeleteResourcePolicy) -> Outcome {
        self.set_policy(index, &command.target, None)
    }

    fn set_policy(&mut self, index: u64, target: &SecretArn, text: Option<Arc<str>>) -> Outcome {
        let secret = self.live_secret(target)?.as_ref().clone();
        let applied =
            Applied::Written { arn: secret.arn.clone(), name: secret.name.clone(), version: None, stages: Vec::new() };
        let account = secret.namespace.account;
        let document = text.map(|text| self.resource_document(account, text)).transpose()?;
        let may_differ = document.as_ref().is_some_and(|document| names_others(document.text(), account));
        if may_differ || self.document_of(&secret) != document.as_ref() {
            let policy = ResourcePolicy { secret: secret.uid, document, changed_at: index };
            self.policies.put(policy);
            self.change(secret);
        }
        Ok(applied)
    }

    /// Gives a replica that becomes a secret of its own the policy of its primary.
    ///
    /// The record is made even without a text: the ARN may have been another secret's before, and what was decided on
    /// that one must not hold for this one.
    pub(crate) fn copy_policy(&mut self, index: u64, primary: &Secret, promoted: SecretUid) {
        let document = self.document_of(primary).cloned();
        self.policies.put(ResourcePolicy { secret: promoted, document, changed_at: index });
    }

    /// Forgets the policy of a secret that is gone.
    pub(crate) fn drop_policy(&mut self, uid: SecretUid) {
        // A removal of a missing key would make another map, and so count as a change of access.
        if self.policies.contains_key(&uid) {
            self.policies.remove(&uid);
        }
    }
}

impl Stored for ResourcePolicy {
    type Key = SecretUid;
    const IN_ORDER: bool = true;

    fn key(&self) -> SecretUid {
        self.secret
    }

    fn number(&self) -> u64 {
        self.secret.0
    }

    fn check(&self, state: &State) -> Check {
        ensure(state.secrets.contains_key(&self.secret), "is of no secret")?;
        let says_something = self.document.as_ref().is_none_or(|document| !document.text().is_empty());
        ensure(says_something, "is an empty text")
    }
}
