//! Resource policies of secrets.
//!
//! A policy is a separate record, so that moving a label does not rewrite up to 20 KiB of policy text. It counts as
//! access control rather than data: even a stale read waits for a policy change to be applied, and `apply` returns
//! Conflict for a write that was authorized before the change. A deleted policy leaves a tombstone for the lifetime of
//! the secret, so that writes authorized before the deletion are still detected.
//!
//! A secret's policy does not restrict the account root, so no policy can lock root out.

use std::sync::Arc;

use policy::Policy;
use types::{Principal, SecretArn};

use crate::cluster::level::Level;
use crate::command::Command;
use crate::iam::{Document, names_cross_account_principals, resource_policy_level};
use crate::outcome::{Applied, Outcome};
use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A secret's resource policy, or its tombstone.
#[derive(Clone, PartialEq, Eq)]
pub struct ResourcePolicy {
    pub secret: SecretUid,
    /// `None` once the policy is deleted.
    pub document: Option<Document>,
    /// Log index of the last change.
    pub changed_at: u64,
}

/// Sets or replaces a secret's resource policy.
#[derive(Clone, PartialEq, Eq)]
pub struct PutResourcePolicy {
    /// The secret, resolved by the proposer. The command fails with Conflict if the secret no longer exists.
    pub target: SecretArn,
    /// The policy text, already validated by the proposer. Never empty.
    pub policy: Arc<str>,
}

impl PutResourcePolicy {
    pub(crate) fn level(&self) -> Level {
        resource_policy_level(&self.policy)
    }
}

/// Deletes a secret's resource policy.
#[derive(Clone, PartialEq, Eq)]
pub struct DeleteResourcePolicy {
    /// The secret, resolved by the proposer. The command fails with Conflict if the secret no longer exists.
    pub target: SecretArn,
}

debug_as_name!(ResourcePolicy, PutResourcePolicy, DeleteResourcePolicy);

impl State {
    /// Returns the text of a secret's policy.
    pub fn resource_policy(&self, secret: &Secret) -> Option<&Arc<str>> {
        self.document_of(secret).map(Document::text)
    }

    /// Returns the policy text for display, with deleted principals shown by their unique IDs.
    pub fn displayed_resource_policy(&self, secret: &Secret) -> Option<Arc<str>> {
        self.document_of(secret).map(|document| self.render_policy(secret.namespace.account, document))
    }

    /// Returns a secret's parsed policy. For a replica, Deny statements that name the primary also apply.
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

    /// Returns whether the target secret's policy, and the attributes that policies depend on, are unchanged since
    /// `decided_at`.
    pub(crate) fn secret_unchanged_since(&self, command: &Command, principal: &Principal, decided_at: u64) -> bool {
        // A command on a deleted secret is rejected separately.
        let secret = command.target().and_then(|target| self.secret_by_arn(target));
        secret.is_none_or(|secret| self.access_unchanged_since(secret, principal, decided_at))
    }

    /// Returns whether the secret's policy, and the attributes that policies depend on, are unchanged since
    /// `decided_at`.
    pub fn access_unchanged_since(&self, secret: &Arc<Secret>, principal: &Principal, decided_at: u64) -> bool {
        let primary = self.primary_of(secret.uid);
        let policy = self.policies.get(&primary);
        policy.is_none_or(|policy| policy.changed_at <= decided_at)
            && self.attributes_unchanged_since(self.secrets.get(&primary).unwrap_or(secret), principal, decided_at)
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
        let may_differ =
            document.as_ref().is_some_and(|document| names_cross_account_principals(document.text(), account));
        if may_differ || self.document_of(&secret) != document.as_ref() {
            let policy = ResourcePolicy { secret: secret.uid, document, changed_at: index };
            self.policies.put(policy);
            self.change(secret);
        }
        Ok(applied)
    }

    /// Copies the primary's policy to a promoted replica.
    ///
    /// The record is created even if there is no policy: the ARN may previously have belonged to another secret, and
    /// authorization decisions for that secret must not apply to this one.
    pub(crate) fn copy_policy(&mut self, index: u64, primary: &Secret, promoted: SecretUid) {
        let document = self.document_of(primary).cloned();
        self.policies.put(ResourcePolicy { secret: promoted, document, changed_at: index });
    }

    /// Removes the policy record of a deleted secret.
    pub(crate) fn drop_policy(&mut self, uid: SecretUid) {
        // Removing a missing key would copy the map, which would count as an access change.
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

    fn level(&self) -> Level {
        self.document.as_ref().map_or(Level::FIRST, Document::level)
    }

    fn check(&self, state: &State) -> Check {
        ensure(state.secrets.contains_key(&self.secret), "refers to a missing secret")?;
        let is_nonempty = self.document.as_ref().is_none_or(|document| !document.text().is_empty());
        ensure(is_nonempty, "has an empty policy document")
    }
}
