//! Decides what a lost change still requires.
//!
//! A function here returns `None` if the object of the change does not exist, which leaves nothing to revoke.

use policy::{Effect, Policy};
use state::{
    AccountChange, CertificateName, ChangeAccount, ChangeIdentity, ChangeKey, Command, DeleteResourcePolicy, GrantId,
    Holder, IdentityChange, KeyChange, PolicyRef, State,
};
use types::{AccessKeyId, GroupName, KeyId, PolicyName, RoleName, SecretArn, UniqueId, UserName};

use super::history::{Change, History, Reversal};
use crate::iam::access::repetition::{holds_grants, next_revocation};
use crate::pipeline::RequestContext;

pub(super) enum Step {
    /// The change does not reduce access.
    Irrelevant,
    InEffect,
    /// This command makes the revocation, or a part of it.
    Propose(Box<Command>),
    /// The change may reduce access, but only a person can tell whether it still applies.
    Manual,
}

pub(super) fn next_step(change: &Change, history: &History, ctx: &RequestContext<'_>) -> Step {
    let step = Planner { change, history, ctx, state: ctx.state() }.step().unwrap_or(Step::InEffect);
    match (step, history.reversal(change)) {
        (Step::Irrelevant, _) => Step::Irrelevant,
        (Step::InEffect, _) => Step::InEffect,
        // The new grant may be narrower than the one that the running history has.
        (_, Some(Reversal::Lost)) if !change.operation.starts_with("RevokeAccess") => Step::Irrelevant,
        // A closed account accepts no change, and nobody can use it.
        _ if !ctx.state().is_open(change.account) => Step::Irrelevant,
        (step, None) => step,
        (_, Some(_)) => Step::Manual,
    }
}

struct Planner<'a> {
    change: &'a Change,
    history: &'a History,
    ctx: &'a RequestContext<'a>,
    state: &'a State,
}

impl Planner<'_> {
    fn step(&self) -> Option<Step> {
        let operation = self.change.operation.as_str();
        match operation {
            "DeleteAccessKey" | "UpdateAccessKey" => self.access_key(),
            "UnbindCertificate" => self.certificate(),
            "DeactivateMFADevice" => self.mfa_device(),
            "DeleteLoginProfile" | "UpdateLoginProfile" | "ChangePassword" => self.password(),
            "DeleteUser" => Some(self.propose(IdentityChange::DeleteUser(self.identity()?))),
            "DeleteGroup" => Some(self.propose(IdentityChange::DeleteGroup(self.identity()?))),
            "DeleteRole" => Some(self.propose(IdentityChange::DeleteRole(self.identity()?))),
            "RemoveUserFromGroup" | "AddUserToGroup" => self.membership(),
            "DetachUserPolicy" | "DetachGroupPolicy" | "DetachRolePolicy" => self.detachment(),
            "AttachUserPolicy" | "AttachGroupPolicy" | "AttachRolePolicy" => self.attachment(),
            "DeleteUserPolicy" | "DeleteGroupPolicy" | "DeleteRolePolicy" | "PutUserPolicy" | "PutGroupPolicy"
            | "PutRolePolicy" => self.inline_policy(),
            "UpdateAssumeRolePolicy" => Some(self.replacement(Some(self.state.role(&self.identity()?)?.trust.text()))),
            "PutUserPermissionsBoundary" | "PutRolePermissionsBoundary" => self.identity().map(|_| Step::Manual),
            "CreatePolicyVersion" | "SetDefaultPolicyVersion" => self.policy_version(),
            "RevokeAccess" | "RevokeAccessGrant" => self.grants(),
            "PutResourcePolicy" | "DeleteResourcePolicy" => self.resource_policy(),
            "DisableKey" | "ScheduleKeyDeletion" | "RevokeGrant" | "RetireGrant" | "PutKeyPolicy" => self.key(),
            "CloseAccount" => self.account(),
            "SetClientAuthority" if self.change.parameter("trusted") != "true" => Some(Step::Manual),
            "AddClientIDToOpenIDConnectProvider" => Some(Step::Irrelevant),
            _ if operation.contains("OpenIDConnectProvider") => self.provider(),
            _ => Some(Step::Irrelevant),
        }
    }

    fn access_key(&self) -> Option<Step> {
        let key = self.state.access_key(&AccessKeyId::parse(self.change.parameter("accessKeyId"))?)?;
        let id = key.id.clone();
        if self.change.operation == "DeleteAccessKey" {
            return Some(self.propose(IdentityChange::DeleteAccessKey(id)));
        }
        key.active.then(|| self.propose(IdentityChange::UpdateAccessKey { id, active: false }))
    }

    fn certificate(&self) -> Option<Step> {
        let name = CertificateName::Uri(self.change.parameter("certificateUri").into());
        match self.state.binding(&name)?.holder {
            // The binding of its successor was lost too.
            Holder::Root(account) if self.state.root_bindings(account).nth(1).is_none() => Some(Step::Manual),
            _ => Some(self.propose(IdentityChange::UnbindCertificate(name))),
        }
    }

    fn mfa_device(&self) -> Option<Step> {
        let device = self.state.mfa_device(self.change.parameter("serialNumber"))?;
        let is_same = !self.change.is_namesake(device.enabled?.at, device.changed_at);
        let serial = device.serial.clone();
        is_same.then(|| self.propose(IdentityChange::ChangeMfaDevice { serial, change: state::MfaChange::Deactivate }))
    }

    fn password(&self) -> Option<Step> {
        let user = self.state.user(&self.identity()?)?;
        let profile = self.state.login_profile(&user.id)?;
        if self.change.precedes_epoch_of(profile.changed_at) {
            return Some(Step::InEffect);
        }
        if self.change.operation != "DeleteLoginProfile" {
            return Some(Step::Manual);
        }
        let deletion = state::PutLoginProfile {
            user: user.id,
            user_changed_at: user.changed_at,
            decided_on: profile.changed_at,
            password: None,
        };
        Some(propose(Command::PutLoginProfile(deletion)))
    }

    fn membership(&self) -> Option<Step> {
        let user = self.named("userName", self.change.parameter("userName"))?;
        let group = self.named("groupName", self.change.parameter("groupName"))?;
        let is_member = self.state.user(&user)?.groups.contains(&group);
        let mut policies = Vec::new();
        self.state.permissions(&group)?.collect(self.state, &mut policies);
        let denies = policies.iter().any(|loaded| has_effect(&loaded.policy, Effect::Deny));
        if self.change.operation == "AddUserToGroup" {
            return Some(if denies && !is_member { Step::Manual } else { Step::Irrelevant });
        }
        is_member.then(|| self.removal(denies, IdentityChange::RemoveUserFromGroup { user, group }))
    }

    fn detachment(&self) -> Option<Step> {
        let from = self.identity()?;
        let policy = self.managed_policy()?;
        let denies = has_effect(&self.state.load_managed_policy(policy)?.policy, Effect::Deny);
        let is_attached = self.state.permissions(&from)?.attached.contains(&policy);
        is_attached.then(|| self.removal(denies, IdentityChange::DetachPolicy { from, policy }))
    }

    fn attachment(&self) -> Option<Step> {
        let to = self.identity()?;
        let Some(policy) = self.managed_policy() else {
            // The policy was lost too, and may have had a Deny.
            let is_grant = holds_grants(self.change.parameter("policyArn"));
            return Some(if is_grant { Step::Irrelevant } else { Step::Manual });
        };
        let parsed = self.state.load_managed_policy(policy)?.policy;
        Some(if !has_effect(&parsed, Effect::Deny) {
            Step::Irrelevant
        } else if self.state.permissions(&to)?.attached.contains(&policy) {
            Step::InEffect
        } else if has_effect(&parsed, Effect::Allow) {
            Step::Manual
        } else {
            self.propose(IdentityChange::AttachPolicy { to, policy })
        })
    }

    fn inline_policy(&self) -> Option<Step> {
        let of = self.identity()?;
        let name = PolicyName::parse(self.change.parameter("policyName")).ok()?;
        let current = self.state.permissions(&of)?.inline_named(&name).map(|policy| &policy.document);
        if self.change.operation.starts_with("Put") {
            return Some(self.replacement(current.map(|document| &**document.text())));
        }
        let denies = has_effect(&current?.parsed(), Effect::Deny);
        Some(self.removal(denies, IdentityChange::DeleteInlinePolicy { of, name }))
    }

    fn policy_version(&self) -> Option<Step> {
        let is_draft =
            self.change.operation == "CreatePolicyVersion" && self.change.parameter("setAsDefault") != "true";
        // A revoked grant has a record of its own, which names the paths.
        if is_draft || holds_grants(self.change.parameter("policyArn")) {
            return Some(Step::Irrelevant);
        }
        let PolicyRef::Customer(id) = self.managed_policy()? else { return None };
        Some(self.replacement(Some(self.state.managed_policy(&id)?.default_version()?.document.text())))
    }

    fn grants(&self) -> Option<Step> {
        let (kind, name) = self.change.parameter("identityName").split_once('/')?;
        let identity = self.named(&format!("{kind}Name"), name)?;
        let paths: Vec<_> = self.change.parameter("secretPaths").lines().collect();
        let [write, temporary] = ["write", "temporary"].map(|name| self.change.parameter(name).parse().ok());
        match next_revocation(identity, &paths, write, temporary, self.ctx) {
            Ok(None) if !self.is_truncated() => Some(Step::InEffect),
            Ok(Some(change)) if !self.is_truncated() => Some(self.propose(change)),
            _ => Some(Step::Manual),
        }
    }

    fn resource_policy(&self) -> Option<Step> {
        let secret = self.state.secret_by_arn(&SecretArn::from_stored(&self.change.resource))?;
        if self.change.operation == "PutResourcePolicy" {
            return Some(self.replacement(self.state.resource_policy(secret).map(|text| &**text)));
        }
        if has_effect(&*self.state.resource_policy_of(secret)?, Effect::Deny) {
            return Some(Step::Manual);
        }
        Some(propose(Command::DeleteResourcePolicy(DeleteResourcePolicy { target: secret.arn.clone() })))
    }

    fn key(&self) -> Option<Step> {
        let id: KeyId = self.change.resource.rsplit('/').next()?.parse().ok()?;
        let key = self.state.encryption_key(&id)?;
        let change = match self.change.operation.as_str() {
            // Destroying a key cannot be undone, so only its use is revoked.
            "DisableKey" | "ScheduleKeyDeletion" => key.is_enabled().then_some(KeyChange::Disable)?,
            "PutKeyPolicy" => return Some(Step::Manual),
            _ => match GrantId::parse(self.change.parameter("grantId")) {
                Some(grant) => self.state.grant(&id, &grant).map(|_| KeyChange::Revoke(grant))?,
                // The request named the grant by its token, which is not recorded.
                None => return (self.state.grant_count(&id) > 0).then_some(Step::Manual),
            },
        };
        Some(propose(Command::ChangeKey(ChangeKey { key: id, change })))
    }

    fn account(&self) -> Option<Step> {
        let account = self.change.parameter("accountId").parse().ok()?;
        let change = AccountChange::Close { window_days: types::limits::DEFAULT_ACCOUNT_WINDOW_DAYS };
        self.state.is_open(account).then(|| propose(Command::ChangeAccount(ChangeAccount { account, change })))
    }

    fn provider(&self) -> Option<Step> {
        let provider = self.state.oidc_provider(self.change.parameter("openIDConnectProviderArn"))?;
        if self.change.is_namesake(provider.created, provider.changed_at) {
            return None;
        }
        let mut facts = provider.facts.clone();
        match self.change.operation.as_str() {
            "DeleteOpenIDConnectProvider" => Some(self.propose(IdentityChange::DeleteOidcProvider(facts.arn))),
            "RemoveClientIDFromOpenIDConnectProvider" => {
                let position = facts.client_ids.iter().position(|id| **id == *self.change.parameter("clientID"))?;
                facts.client_ids.remove(position);
                Some(self.propose(IdentityChange::ChangeOidcProvider(facts)))
            }
            _ => Some(Step::Manual),
        }
    }

    /// Removing a Deny widens access, and whatever replaced it may be lost too.
    fn removal(&self, denies: bool, change: IdentityChange) -> Step {
        if denies && !self.history.ends_in_deletion(self.change) { Step::Manual } else { self.propose(change) }
    }

    /// A new document can allow more as well as less, so it is never stored again.
    fn replacement(&self, current: Option<&str>) -> Step {
        let document = self.change.document();
        match current {
            Some(current) if current == document => Step::InEffect,
            None if !document.contains("Deny") && !self.is_truncated() => Step::Irrelevant,
            _ => Step::Manual,
        }
    }

    fn is_truncated(&self) -> bool {
        self.change.parameter("truncated") == "true"
    }

    /// Returns the one user, group or role that the request names.
    fn identity(&self) -> Option<UniqueId> {
        let parameter =
            ["userName", "groupName", "roleName"].into_iter().find(|it| !self.change.parameter(it).is_empty())?;
        self.named(parameter, self.change.parameter(parameter))
    }

    /// Returns the identity that had this name when the change was made.
    fn named(&self, parameter: &str, name: &str) -> Option<UniqueId> {
        let account = self.change.account;
        let name = self.history.current_name(self.change, parameter, name);
        let (id, created, changed_at) = match parameter {
            "userName" => {
                let user = self.state.user_named(account, &UserName::parse(name).ok()?)?;
                (user.id, user.created, user.changed_at)
            }
            "groupName" => {
                let group = self.state.group_named(account, &GroupName::parse(name).ok()?)?;
                (group.id, group.created, group.changed_at)
            }
            _ => {
                let role = self.state.role_named(account, &RoleName::parse(name).ok()?)?;
                (role.id, role.created, role.changed_at)
            }
        };
        (!self.change.is_namesake(created, changed_at)).then_some(id)
    }

    fn managed_policy(&self) -> Option<PolicyRef> {
        self.state.policy_ref(self.change.parameter("policyArn"))
    }

    fn propose(&self, change: IdentityChange) -> Step {
        propose(Command::ChangeIdentity(ChangeIdentity { account: self.change.account, change }))
    }
}

fn propose(command: Command) -> Step {
    Step::Propose(Box::new(command))
}

fn has_effect(policy: &Policy, effect: Effect) -> bool {
    policy.statements().iter().any(|statement| statement.effect == effect)
}
