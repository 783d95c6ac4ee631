//! Applies IAM changes.
//!
//! `apply` has already checked that the affected identities exist and are unchanged since `decided_at`. Each change is
//! validated before any record is replaced.

use std::sync::Arc;

use policy::Kind;
use types::{AccessKeyId, AccountId, GroupName, IamPath, IdentityKind, PolicyName, Tag, UniqueId, UserName, limits};

use super::access_key::{AccessKey, Owner};
use super::certificate_binding::{Binding, CertificateName, Holder, NewBinding};
use super::command::{ChangeIdentity, IdentityApplied, IdentityChange, NewGroup, NewPolicy, NewRole, NewUser};
use super::error::IdentityRefusal;
use super::group::Group;
use super::managed_policy::{ManagedPolicy, PolicyIdentity, PolicyVersion};
use super::permissions::{InlinePolicy, Permissions, PolicyRef};
use super::policy_document::Document;
use super::role::Role;
use super::tags;
use super::user::User;
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;

type ChangeResult = Result<(), Refusal>;

impl State {
    /// Applies an IAM change at the log index `index`.
    pub(crate) fn change_identity(&mut self, index: u64, command: ChangeIdentity) -> Outcome {
        let ChangeIdentity { account, change } = command;
        let mut version = None;
        match change {
            IdentityChange::CreateUser(new) => self.create_user(index, account, new)?,
            IdentityChange::UpdateUser { user, name, path } => self.update_user(index, &user, name, path)?,
            IdentityChange::DeleteUser(user) => self.delete_user(index, &user)?,
            IdentityChange::CreateGroup(new) => self.create_group(index, account, new)?,
            IdentityChange::UpdateGroup { group, name, path } => self.update_group(index, &group, name, path)?,
            IdentityChange::DeleteGroup(group) => self.delete_group(&group)?,
            IdentityChange::AddUserToGroup { user, group } => self.join_group(index, &user, group)?,
            IdentityChange::RemoveUserFromGroup { user, group } => self.leave_group(index, &user, &group)?,
            IdentityChange::CreateRole(new) => self.create_role(index, account, new)?,
            IdentityChange::UpdateRole { role, description, max_session_secs } => {
                self.change_role(index, &role, |role| {
                    if let Some(description) = description {
                        role.description = Some(description).filter(|text| !text.is_empty());
                    }
                    role.max_session_secs = max_session_secs.unwrap_or(role.max_session_secs);
                })?;
            }
            IdentityChange::UpdateTrustPolicy { role, document } => {
                let trust = self.trust_policy(account, document)?;
                self.change_role(index, &role, |role| role.trust = trust)?;
            }
            IdentityChange::DeleteRole(role) => self.delete_role(index, &role)?,
            IdentityChange::CreatePolicy(new) => version = Some(self.create_policy(index, account, new)?),
            IdentityChange::DeletePolicy(policy) => self.delete_policy(&policy)?,
            IdentityChange::CreatePolicyVersion { policy, document, set_default } => {
                version = Some(self.create_policy_version(index, &policy, document, set_default)?);
            }
            IdentityChange::DeletePolicyVersion { policy, version } => self.delete_policy_version(&policy, version)?,
            IdentityChange::SetDefaultPolicyVersion { policy, version } => {
                self.set_default_version(index, &policy, version)?;
            }
            IdentityChange::PutInlinePolicy { of, name, document } => {
                self.put_inline_policy(index, account, &of, name, document)?;
            }
            IdentityChange::DeleteInlinePolicy { of, name } => self.delete_inline_policy(index, &of, &name)?,
            IdentityChange::AttachPolicy { to, policy } => self.attach_policy(index, &to, policy)?,
            IdentityChange::DetachPolicy { from, policy } => self.detach_policy(index, &from, policy)?,
            IdentityChange::SetBoundary { of, policy } => self.set_boundary(index, &of, Some(policy))?,
            IdentityChange::DeleteBoundary(of) => self.set_boundary(index, &of, None)?,
            IdentityChange::Tag { of, tags } => self.change_tags(index, &of, |known| tags::with(known, tags))?,
            IdentityChange::Untag { of, keys } => {
                self.change_tags(index, &of, |known| Ok(tags::without(known, &keys)))?;
            }
            IdentityChange::CreateAccessKey { owner, id, secret } => {
                self.create_access_key(index, owner, id, secret)?;
            }
            IdentityChange::UpdateAccessKey { id, active } => self.update_access_key(index, &id, active)?,
            IdentityChange::DeleteAccessKey(id) => self.delete_access_key(index, &id)?,
            IdentityChange::BindCertificate(new) => self.bind_certificate(index, account, new)?,
            IdentityChange::UnbindCertificate(name) => self.unbind_certificate(index, account, &name)?,
            IdentityChange::RevokeSessions(of) => self.revoke_sessions(index, account, &of)?,
            IdentityChange::RevokeRootSessions => self.mark_root_changed(index, account),
            IdentityChange::CreateMfaDevice(new) => self.create_mfa_device(index, account, new)?,
            IdentityChange::DeleteMfaDevice(serial) => self.delete_mfa_device(&serial)?,
            IdentityChange::ChangeMfaDevice { serial, change } => self.change_mfa_device(index, &serial, change)?,
            IdentityChange::TagMfaDevice { serial, tags } => self.tag_mfa_device(index, &serial, tags)?,
            IdentityChange::CreateOidcProvider(facts) => self.create_oidc_provider(index, account, facts)?,
            IdentityChange::ChangeOidcProvider(facts) => self.change_oidc_provider(index, facts)?,
            IdentityChange::DeleteOidcProvider(arn) => self.delete_oidc_provider(index, &arn)?,
            IdentityChange::ReviewTokens { provider, review } => self.review_tokens(index, &provider, review)?,
            IdentityChange::ConfigureSso { provider, client } => self.configure_sso(index, &provider, client)?,
            IdentityChange::RevokeSubject(command) => self.revoke_subject(index, account, command)?,
        }
        Ok(Applied::Identity(IdentityApplied { at: self.time, version }))
    }

    fn create_user(&mut self, index: u64, account: AccountId, new: NewUser) -> ChangeResult {
        let NewUser { id, name, path, boundary, tags } = new;
        self.check_new_identity(account, id, IdentityKind::User, &name.folded())?;
        let tags = tags::with(&[], tags)?;
        let user = User {
            uid: self.allocate_uid(),
            account,
            id,
            path,
            name,
            created: self.time,
            boundary,
            permissions: Permissions::default(),
            groups: Vec::new(),
            tags,
            changed_at: index,
            sessions_revoked_at: 0,
        };
        self.identities.put_user(user);
        Ok(())
    }

    fn update_user(
        &mut self,
        index: u64,
        id: &UniqueId,
        name: Option<UserName>,
        path: Option<IamPath>,
    ) -> ChangeResult {
        let user = self.user(id).ok_or(Refusal::Conflict)?;
        let mut next = user.as_ref().clone();
        next.name = name.unwrap_or(next.name);
        next.path = path.unwrap_or(next.path);
        self.check_identity_name_available(next.account, *id, &next.name.folded())?;
        if next.arn() != user.arn() {
            next.uid = self.allocate_uid();
        }
        self.replace_user(index, next);
        Ok(())
    }

    fn delete_user(&mut self, index: u64, id: &UniqueId) -> ChangeResult {
        let user = self.user(id).ok_or(Refusal::Conflict)?;
        if self.access_keys_of(&Owner::User(*id)).next().is_some() {
            return Err(IdentityRefusal::MustDeleteAccessKeys.into());
        }
        if !user.groups.is_empty() {
            return Err(IdentityRefusal::MustLeaveGroups.into());
        }
        if self.mfa_devices_of(*id).next().is_some() {
            return Err(IdentityRefusal::MustDeactivateMfaDevices.into());
        }
        if self.login_profile(id).is_some() {
            return Err(types::ApiError::USER_HAS_PASSWORD.into());
        }
        self.check_identity_deletable(id, &user.permissions)?;
        let revoked_at = self.revocation_by_deletion(index, user.sessions_revoked_at);
        self.record_deletion(user.account, Some(*id), user.name.as_str().into(), revoked_at);
        self.identities.remove_user(id);
        Ok(())
    }

    fn create_group(&mut self, index: u64, account: AccountId, new: NewGroup) -> ChangeResult {
        let NewGroup { id, name, path } = new;
        self.check_new_identity(account, id, IdentityKind::Group, &name.folded())?;
        let group = Group {
            uid: self.allocate_uid(),
            account,
            id,
            path,
            name,
            created: self.time,
            permissions: Permissions::default(),
            changed_at: index,
        };
        self.identities.put_group(group);
        Ok(())
    }

    fn update_group(
        &mut self,
        index: u64,
        id: &UniqueId,
        name: Option<GroupName>,
        path: Option<IamPath>,
    ) -> ChangeResult {
        let group = self.group(id).ok_or(Refusal::Conflict)?;
        let mut next = Group { changed_at: index, ..group.as_ref().clone() };
        next.name = name.unwrap_or(next.name);
        next.path = path.unwrap_or(next.path);
        self.check_identity_name_available(next.account, *id, &next.name.folded())?;
        self.identities.put_group(next);
        Ok(())
    }

    fn delete_group(&mut self, id: &UniqueId) -> ChangeResult {
        let group = self.group(id).ok_or(Refusal::Conflict)?;
        if self.members(group, None).next().is_some() {
            return Err(IdentityRefusal::MustRemoveUsers.into());
        }
        self.check_identity_deletable(id, &group.permissions)?;
        self.identities.remove_group(id);
        Ok(())
    }

    fn join_group(&mut self, index: u64, id: &UniqueId, group: UniqueId) -> ChangeResult {
        let user = self.user(id).ok_or(Refusal::Conflict)?;
        self.group(&group).ok_or(Refusal::Conflict)?;
        let Err(position) = user.groups.binary_search(&group) else { return Ok(()) };
        if user.groups.len() >= limits::GROUPS_PER_USER {
            return Err(IdentityRefusal::GroupsPerUserQuota.into());
        }
        let mut next = user.as_ref().clone();
        next.groups.insert(position, group);
        self.replace_user(index, next);
        Ok(())
    }

    fn leave_group(&mut self, index: u64, id: &UniqueId, group: &UniqueId) -> ChangeResult {
        let user = self.user(id).ok_or(Refusal::Conflict)?;
        let Ok(position) = user.groups.binary_search(group) else { return Ok(()) };
        let mut next = user.as_ref().clone();
        next.groups.remove(position);
        self.replace_user(index, next);
        Ok(())
    }

    fn create_role(&mut self, index: u64, account: AccountId, new: NewRole) -> ChangeResult {
        let NewRole { id, name, path, trust, description, max_session_secs, boundary, tags } = new;
        self.check_new_identity(account, id, IdentityKind::Role, &name.folded())?;
        let trust = self.trust_policy(account, trust)?;
        let tags = tags::with(&[], tags)?;
        let role = Role {
            uid: self.allocate_uid(),
            account,
            id,
            path,
            name,
            created: self.time,
            description: description.filter(|text| !text.is_empty()),
            trust,
            max_session_secs,
            boundary,
            permissions: Permissions::default(),
            tags,
            changed_at: index,
            sessions_revoked_at: 0,
        };
        self.identities.put_role(role);
        Ok(())
    }

    fn delete_role(&mut self, index: u64, id: &UniqueId) -> ChangeResult {
        let role = self.role(id).ok_or(Refusal::Conflict)?;
        self.check_identity_deletable(id, &role.permissions)?;
        let revoked_at = self.revocation_by_deletion(index, role.sessions_revoked_at);
        self.record_deletion(role.account, Some(*id), role.name.as_str().into(), revoked_at);
        self.identities.remove_role(id);
        Ok(())
    }

    fn create_policy(&mut self, index: u64, account: AccountId, new: NewPolicy) -> Result<u32, Refusal> {
        let NewPolicy { id, name, path, description, document, tags } = new;
        self.check_new_identity(account, id, IdentityKind::Policy, &name.folded())?;
        let document = self.managed_document(account, document)?;
        let tags = tags::with(&[], tags)?;
        let identity = PolicyIdentity { uid: self.allocate_uid(), account, id, path, name };
        let mut policy = ManagedPolicy::new(identity, document, self.time, index);
        policy.description = description.filter(|text| !text.is_empty());
        policy.tags = tags;
        let version = policy.default_version;
        self.identities.put_policy(policy);
        Ok(version)
    }

    fn delete_policy(&mut self, id: &UniqueId) -> ChangeResult {
        let policy = self.managed_policy(id).ok_or(Refusal::Conflict)?;
        let reference = PolicyRef::Customer(*id);
        let account = policy.account;
        if self.attachment_count(reference, account) > 0 {
            return Err(IdentityRefusal::PolicyIsAttached.into());
        }
        if self.boundary_count(reference, account) > 0 {
            return Err(IdentityRefusal::PolicyIsBoundary.into());
        }
        if policy.versions.len() > 1 {
            return Err(IdentityRefusal::MustDeleteVersions.into());
        }
        self.identities.remove_policy(id);
        Ok(())
    }

    fn create_policy_version(
        &mut self,
        index: u64,
        id: &UniqueId,
        document: Arc<str>,
        set_default: bool,
    ) -> Result<u32, Refusal> {
        let policy = self.managed_policy(id).ok_or(Refusal::Conflict)?;
        if policy.versions.len() >= limits::POLICY_VERSIONS {
            return Err(IdentityRefusal::VersionQuota.into());
        }
        let document = self.managed_document(policy.account, document)?;
        let mut next = policy.as_ref().clone();
        let number = next.next_version;
        next.next_version = number.checked_add(1).ok_or(IdentityRefusal::VersionQuota)?;
        next.versions.push(PolicyVersion { number, document, created: self.time });
        next.updated = self.time;
        if set_default {
            next.default_version = number;
            next.changed_at = index;
        }
        self.identities.put_policy(next);
        Ok(number)
    }

    fn delete_policy_version(&mut self, id: &UniqueId, number: u32) -> ChangeResult {
        let policy = self.managed_policy(id).ok_or(Refusal::Conflict)?;
        policy.version(number).ok_or(IdentityRefusal::NoSuchVersion)?;
        if policy.default_version == number {
            return Err(IdentityRefusal::VersionIsDefault.into());
        }
        let mut next = policy.as_ref().clone();
        next.versions.retain(|version| version.number != number);
        next.updated = self.time;
        self.identities.put_policy(next);
        Ok(())
    }

    fn set_default_version(&mut self, index: u64, id: &UniqueId, number: u32) -> ChangeResult {
        let policy = self.managed_policy(id).ok_or(Refusal::Conflict)?;
        policy.version(number).ok_or(IdentityRefusal::NoSuchVersion)?;
        if policy.default_version != number {
            let updated = self.time;
            let next = ManagedPolicy { default_version: number, updated, changed_at: index, ..policy.as_ref().clone() };
            self.identities.put_policy(next);
        }
        Ok(())
    }

    fn put_inline_policy(
        &mut self,
        index: u64,
        account: AccountId,
        id: &UniqueId,
        name: PolicyName,
        text: Arc<str>,
    ) -> ChangeResult {
        let mut next = self.permissions(id).ok_or(Refusal::Conflict)?.clone();
        let quota = match id.kind() {
            IdentityKind::User => limits::USER_INLINE_CHARS,
            IdentityKind::Group => limits::GROUP_INLINE_CHARS,
            IdentityKind::Role | IdentityKind::Policy => limits::ROLE_INLINE_CHARS,
        };
        if text.len() > limits::IAM_POLICY_BYTES {
            return Err(IdentityRefusal::InlineQuota.into());
        }
        let document = self.document(account, text, Kind::Identity)?;
        next.put_inline(InlinePolicy { name, document });
        let (chars, bytes) = next.inline_size();
        if chars > quota || bytes > limits::IAM_POLICY_BYTES {
            return Err(IdentityRefusal::InlineQuota.into());
        }
        self.set_permissions(index, id, next);
        Ok(())
    }

    fn delete_inline_policy(&mut self, index: u64, id: &UniqueId, name: &PolicyName) -> ChangeResult {
        let mut next = self.permissions(id).ok_or(Refusal::Conflict)?.clone();
        let before = next.inline.len();
        next.inline.retain(|policy| policy.name != *name);
        if next.inline.len() == before {
            return Err(IdentityRefusal::NoSuchInlinePolicy.into());
        }
        self.set_permissions(index, id, next);
        Ok(())
    }

    fn attach_policy(&mut self, index: u64, id: &UniqueId, policy: PolicyRef) -> ChangeResult {
        if !self.has_managed_policy(policy) {
            return Err(Refusal::Conflict);
        }
        let mut next = self.permissions(id).ok_or(Refusal::Conflict)?.clone();
        if next.attached.contains(&policy) {
            return Ok(());
        }
        if next.attached.len() >= limits::ATTACHED_POLICIES {
            return Err(IdentityRefusal::AttachmentQuota.into());
        }
        next.attached.push(policy);
        self.set_permissions(index, id, next);
        Ok(())
    }

    fn detach_policy(&mut self, index: u64, id: &UniqueId, policy: PolicyRef) -> ChangeResult {
        let mut next = self.permissions(id).ok_or(Refusal::Conflict)?.clone();
        let position = next.attached.iter().position(|attached| *attached == policy);
        next.attached.remove(position.ok_or(IdentityRefusal::NoSuchAttachment)?);
        self.set_permissions(index, id, next);
        Ok(())
    }

    fn set_boundary(&mut self, index: u64, id: &UniqueId, boundary: Option<PolicyRef>) -> ChangeResult {
        let before = match id.kind() {
            IdentityKind::User => self.user(id).ok_or(Refusal::Conflict)?.boundary,
            IdentityKind::Role => self.role(id).ok_or(Refusal::Conflict)?.boundary,
            IdentityKind::Group | IdentityKind::Policy => return Err(IdentityRefusal::WrongKind.into()),
        };
        match boundary {
            Some(policy) if !self.has_managed_policy(policy) => return Err(Refusal::Conflict),
            None if before.is_none() => return Err(IdentityRefusal::NoSuchBoundary.into()),
            _ => {}
        }
        if let Some(user) = self.user(id) {
            let next = User { boundary, ..user.as_ref().clone() };
            self.replace_user(index, next);
            return Ok(());
        }
        self.change_role(index, id, |role| role.boundary = boundary)
    }

    fn change_tags(
        &mut self,
        index: u64,
        id: &UniqueId,
        change: impl FnOnce(&[Tag]) -> Result<Vec<Tag>, IdentityRefusal>,
    ) -> ChangeResult {
        match id.kind() {
            IdentityKind::User => {
                let user = self.user(id).ok_or(Refusal::Conflict)?;
                let next = User { tags: change(&user.tags)?, ..user.as_ref().clone() };
                self.replace_user(index, next);
            }
            IdentityKind::Role => {
                let role = self.role(id).ok_or(Refusal::Conflict)?;
                let tags = change(&role.tags)?;
                self.change_role(index, id, |role| role.tags = tags)?;
            }
            IdentityKind::Policy => {
                let policy = self.managed_policy(id).ok_or(Refusal::Conflict)?;
                let tags = change(&policy.tags)?;
                let next = ManagedPolicy { tags, changed_at: index, ..policy.as_ref().clone() };
                self.identities.put_policy(next);
            }
            IdentityKind::Group => return Err(IdentityRefusal::WrongKind.into()),
        }
        Ok(())
    }

    fn create_access_key(&mut self, index: u64, owner: Owner, id: AccessKeyId, secret: Arc<[u8]>) -> ChangeResult {
        if self.access_key(&id).is_some() {
            // The proposer retries with a new ID.
            return Err(Refusal::Conflict);
        }
        if self.access_keys_of(&owner).count() >= limits::ACCESS_KEYS_PER_USER {
            return Err(IdentityRefusal::AccessKeyQuota.into());
        }
        let uid = self.allocate_uid();
        let created = self.time;
        self.put_access_key(AccessKey { uid, id, secret, owner, active: true, created, changed_at: index });
        Ok(())
    }

    fn update_access_key(&mut self, index: u64, id: &AccessKeyId, active: bool) -> ChangeResult {
        let key = self.access_key(id).ok_or(Refusal::Conflict)?;
        if key.active != active {
            let next = AccessKey { active, changed_at: index, ..key.as_ref().clone() };
            let owner = next.owner;
            self.put_access_key(next);
            self.mark_owner_changed(index, &owner);
        }
        Ok(())
    }

    fn delete_access_key(&mut self, index: u64, id: &AccessKeyId) -> ChangeResult {
        let owner = self.access_key(id).ok_or(Refusal::Conflict)?.owner;
        self.remove_access_key(id);
        self.mark_owner_changed(index, &owner);
        Ok(())
    }

    fn bind_certificate(&mut self, index: u64, account: AccountId, new: NewBinding) -> ChangeResult {
        let NewBinding { name, holder, pinned_ca, spares_roots } = new;
        if name.text().is_empty() || name.text().len() > limits::CERTIFICATE_NAME_BYTES {
            return Err(IdentityRefusal::BadCertificateName.into());
        }
        if self.binding(&name).is_some() {
            return Err(IdentityRefusal::EntityAlreadyExists.into());
        }
        if self.level() >= Level(8) && self.is_certificate_revoked(&name) {
            // The proposer checks again, and words the refusal.
            return Err(Refusal::Conflict);
        }
        if self.is_binding_quota_reached(account, spares_roots) {
            return Err(IdentityRefusal::BindingQuota.into());
        }
        let fits = match &holder {
            Holder::Root(_) => true,
            Holder::User(id) => id.kind() == IdentityKind::User,
            Holder::Role { role, .. } => role.kind() == IdentityKind::Role,
        };
        if !fits {
            return Err(IdentityRefusal::WrongKind.into());
        }
        let uid = self.allocate_uid();
        let created = self.time;
        self.put_binding(Binding { uid, name, holder, pinned_ca, created, changed_at: index });
        Ok(())
    }

    /// Returns `true` if the cluster-wide or per-tenant limit on certificate bindings is reached.
    fn is_binding_quota_reached(&self, account: AccountId, spares_roots: bool) -> bool {
        let index = &self.identities.index.bindings;
        // Every account starts with a root certificate, so root certificates alone could exhaust the binding limit.
        let spared = if spares_roots { index.count() } else { 0 };
        let bound = self.identities.bindings.len().saturating_sub(spared);
        if self.is_first_account(account) {
            return bound >= limits::CERTIFICATE_BINDINGS;
        }
        bound >= limits::CERTIFICATE_BINDINGS / 2 || index.len(&account) >= limits::TENANT_CERTIFICATE_BINDINGS
    }

    fn unbind_certificate(&mut self, index: u64, account: AccountId, name: &CertificateName) -> ChangeResult {
        let binding = self.binding(name).ok_or(Refusal::Conflict)?.clone();
        self.remove_binding(&binding);
        self.record_unbinding(account, name);
        match &binding.holder {
            Holder::Root(account) => self.mark_owner_changed(index, &Owner::Root(*account)),
            Holder::User(id) => self.mark_owner_changed(index, &Owner::User(*id)),
            Holder::Role { role, .. } => self.change_role(index, role, |_| ())?,
        }
        Ok(())
    }

    /// Revokes all sessions of a user or role, and of the deleted ones that had the same name.
    ///
    /// # Correctness
    /// Revocation is based on the log index at which a session was issued, not on clocks. No node can have issued a
    /// session at this index yet.
    fn revoke_sessions(&mut self, index: u64, account: AccountId, of: &UniqueId) -> ChangeResult {
        let name = match (self.deleted_identity(account, *of), of.kind()) {
            (Some(deleted), _) => deleted.name.clone(),
            (None, IdentityKind::User) => {
                let user = self.user(of).ok_or(Refusal::Conflict)?.clone();
                self.replace_user(index, User { sessions_revoked_at: index, ..user.as_ref().clone() });
                user.name.as_str().into()
            }
            (None, IdentityKind::Role) => {
                let name = self.role(of).ok_or(Refusal::Conflict)?.name.as_str().into();
                self.change_role(index, of, |role| role.sessions_revoked_at = index)?;
                name
            }
            (None, IdentityKind::Group | IdentityKind::Policy) => return Err(IdentityRefusal::WrongKind.into()),
        };
        self.revoke_deleted(index, account, of.kind(), &name);
        self.release_sign_outs_of(*of);
        Ok(())
    }

    /// Marks the owner as changed when it loses a credential, because that credential may have authenticated a request
    /// that is still in flight.
    fn mark_owner_changed(&mut self, index: u64, owner: &Owner) {
        match owner {
            Owner::Root(account) => self.mark_root_changed(index, *account),
            Owner::User(id) => {
                if let Some(user) = self.user(id).cloned() {
                    self.replace_user(index, Arc::unwrap_or_clone(user));
                }
            }
        }
    }

    fn replace_user(&mut self, index: u64, user: User) {
        self.identities.put_user(User { changed_at: index, ..user });
    }

    fn change_role(&mut self, index: u64, id: &UniqueId, change: impl FnOnce(&mut Role)) -> ChangeResult {
        let role = self.role(id).ok_or(Refusal::Conflict)?;
        let mut next = Role { changed_at: index, ..role.as_ref().clone() };
        change(&mut next);
        self.identities.put_role(next);
        Ok(())
    }

    /// Replaces the policies of an existing user, group or role.
    fn set_permissions(&mut self, index: u64, id: &UniqueId, permissions: Permissions) {
        if let Some(user) = self.user(id) {
            let next = User { permissions, changed_at: index, ..user.as_ref().clone() };
            self.identities.put_user(next);
        } else if let Some(group) = self.group(id) {
            let next = Group { permissions, changed_at: index, ..group.as_ref().clone() };
            self.identities.put_group(next);
        } else if let Some(role) = self.role(id) {
            let next = Role { permissions, changed_at: index, ..role.as_ref().clone() };
            self.identities.put_role(next);
        }
    }

    /// Checks that the ID is unused and of the right kind, that the name is available, and that the quota allows
    /// another identity.
    fn check_new_identity(
        &self,
        account: AccountId,
        id: UniqueId,
        kind: IdentityKind,
        folded: &Arc<str>,
    ) -> ChangeResult {
        let identities = &self.identities;
        let is_taken = identities.users.contains_key(&id)
            || identities.groups.contains_key(&id)
            || identities.roles.contains_key(&id)
            || identities.policies.contains_key(&id);
        if is_taken || id.kind() != kind {
            return Err(Refusal::Conflict);
        }
        self.check_identity_name_available(account, id, folded)?;
        let (max, rejection) = match kind {
            IdentityKind::User => (limits::USERS_PER_ACCOUNT, IdentityRefusal::UserQuota),
            IdentityKind::Group => (limits::GROUPS_PER_ACCOUNT, IdentityRefusal::GroupQuota),
            IdentityKind::Role => (limits::ROLES_PER_ACCOUNT, IdentityRefusal::RoleQuota),
            IdentityKind::Policy => (limits::POLICIES_PER_ACCOUNT, IdentityRefusal::PolicyQuota),
        };
        if self.identity_count(account, kind) >= max { Err(rejection.into()) } else { Ok(()) }
    }

    /// Checks that no other identity of the same kind has the name.
    fn check_identity_name_available(&self, account: AccountId, id: UniqueId, folded: &Arc<str>) -> ChangeResult {
        match self.named(account, id.kind(), folded) {
            Some(known) if *known != id => Err(IdentityRefusal::EntityAlreadyExists.into()),
            _ => Ok(()),
        }
    }

    /// Checks that an identity has no policies or certificate bindings left, so that it can be deleted.
    fn check_identity_deletable(&self, id: &UniqueId, permissions: &Permissions) -> ChangeResult {
        if !permissions.attached.is_empty() {
            return Err(IdentityRefusal::MustDetachPolicies.into());
        }
        if !permissions.inline.is_empty() {
            return Err(IdentityRefusal::MustDeleteInlinePolicies.into());
        }
        if self.bindings_of(id).next().is_some() {
            return Err(IdentityRefusal::MustUnbindCertificates.into());
        }
        Ok(())
    }

    fn trust_policy(&self, account: AccountId, text: Arc<str>) -> Result<Document, Refusal> {
        let rejection = IdentityRefusal::TrustPolicyTooLong;
        self.size_checked_document(account, text, Kind::Trust, limits::TRUST_POLICY_CHARS, rejection)
    }

    fn managed_document(&self, account: AccountId, text: Arc<str>) -> Result<Document, Refusal> {
        let rejection = IdentityRefusal::PolicyTooLong;
        self.size_checked_document(account, text, Kind::Identity, limits::MANAGED_POLICY_CHARS, rejection)
    }

    fn size_checked_document(
        &self,
        account: AccountId,
        text: Arc<str>,
        kind: Kind,
        max: usize,
        rejection: IdentityRefusal,
    ) -> Result<Document, Refusal> {
        if text.len() > limits::IAM_POLICY_BYTES {
            return Err(rejection.into());
        }
        let document = self.document(account, text, kind)?;
        if document.chars() > max { Err(rejection.into()) } else { Ok(document) }
    }
}
