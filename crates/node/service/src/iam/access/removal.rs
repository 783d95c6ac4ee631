//! The RemoveIdentity operation.
//!
//! The order of the calls makes an interruption safe. Sessions and credentials go before memberships and policies, so
//! that none outlives a Deny statement. Sessions are revoked both before and after the credentials are deleted, because
//! a credential can start a new one in between.

use api::access::RemoveIdentityInput;
use api::responses;
use state::Owner;
use types::{AccessKeyId, ApiError, ErrorCode, Timestamp, UniqueId};

use super::identity::{Identity, IdentityName, Kind};
use super::steps::{self, Procedure, Steps, step};
use crate::iam::describe::{name_and_arn, version_id};
use crate::iam::{
    DeactivateMFADevice, DeleteAccessKey, DeleteGroup, DeleteGroupPolicy, DeleteLoginProfile, DeletePolicy,
    DeletePolicyVersion, DeleteRole, DeleteRolePolicy, DeleteUser, DeleteUserPolicy, DeleteVirtualMFADevice,
    DetachGroupPolicy, DetachRolePolicy, DetachUserPolicy, RemoveUserFromGroup, RevokeRoleSessions, RevokeUserSessions,
    UnbindCertificate, UpdateAssumeRolePolicy,
};
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, RequestContext};

const TRUST_NOBODY: &str =
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}]}"#;
/// Cost of planning the removal of one item, excluding its authorization.
const STEPS_PER_ITEM: u64 = 1 << 12;

impl<R: Replicated> Pipeline<R> {
    pub(crate) async fn remove_identity(
        &self,
        caller: &Caller,
        input: RemoveIdentityInput,
    ) -> Result<ServiceResponse<RemovedIdentity>, ApiError> {
        steps::run::<Removal, R>(self, Action::DeleteUser, caller, input).await
    }
}

pub(crate) struct RemovedIdentity {
    identity_name: String,
    id: UniqueId,
    create_date: Option<Timestamp>,
    items: Vec<Item>,
}

struct Item {
    description: String,
    access_key_id: Option<AccessKeyId>,
}

responses! {
    RemovedIdentity: |removed| {
        "IdentityName": removed.identity_name,
        "Id": removed.id,
        "CreateDate": removed.create_date,
        "Items": removed.items,
    }
    Item: |item| {
        "Description": item.description,
        "AccessKeyId": item.access_key_id,
    }
}

struct Removal {
    identity: Identity,
    is_dry_run: bool,
    /// What the first plan found.
    items: Option<Vec<Item>>,
    has_progressed: bool,
}

impl Procedure for Removal {
    type Input = RemoveIdentityInput;
    type Output = RemovedIdentity;

    fn start(input: RemoveIdentityInput, ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        let (name, expected_id) = match input.identity_name.as_deref().and_then(|given| given.split_once(':')) {
            Some((name, id)) => (Some(name.to_owned()), Some(id)),
            None => (input.identity_name.clone(), None),
        };
        let identity = IdentityName::parse(name)?.resolve_even_deleted(ctx, |kind| match kind {
            Kind::User => Action::DeleteUser,
            Kind::Group => Action::DeleteGroup,
            Kind::Role => Action::DeleteRole,
        })?;
        if expected_id.is_some_and(|expected| expected != identity.id.as_str()) {
            let message = format!("The name {identity} now belongs to another identity. Nothing was removed.");
            return Err(ApiError::new(ErrorCode::NoSuchEntity, message));
        }
        if caller_depends_on(identity.id, ctx) {
            let message = format!("You cannot remove {identity}, because your own access depends on it.");
            return Err(ApiError::new(ErrorCode::InvalidInput, message));
        }
        Ok(Self { identity, is_dry_run: input.dry_run == Some(true), items: None, has_progressed: false })
    }

    async fn plan(&mut self, ctx: &RequestContext<'_>) -> Result<Steps, ApiError> {
        let current = Identity::with_id(ctx.state(), self.identity.id);
        let identity = current.as_ref().unwrap_or(&self.identity);
        let mut planner = Planner { ctx, identity, steps: Steps::default(), items: Vec::new() };
        planner.revoke_sessions()?;
        if current.is_some() {
            planner.delete_credentials().await?;
            planner.revoke_sessions()?;
            planner.end_memberships().await?;
            planner.remove_policies().await?;
        }
        planner.delete_grant_policies().await?;
        if current.is_some() {
            planner.delete_identity()?;
        }
        self.items.get_or_insert(planner.items);
        Ok(if self.is_dry_run { Steps::default() } else { planner.steps })
    }

    fn advance(&mut self, _: Action) {
        self.has_progressed = true;
    }

    fn has_progressed(&self) -> bool {
        self.has_progressed
    }

    async fn finish(self, _: Option<&RequestContext<'_>>) -> RemovedIdentity {
        RemovedIdentity {
            identity_name: self.identity.to_string(),
            id: self.identity.id,
            create_date: self.identity.created,
            items: self.items.unwrap_or_default(),
        }
    }
}

/// Returns whether the removal could lock the caller out before it is complete.
fn caller_depends_on(id: UniqueId, ctx: &RequestContext<'_>) -> bool {
    let Some(own) = ctx.principal.unique_id() else { return false };
    own == id
        || ctx.state().user(&own).is_some_and(|user| user.groups.contains(&id))
        || ctx.session.as_ref().is_some_and(|session| session.identities().any(|(_, ancestor)| ancestor == id))
}

struct Planner<'v> {
    ctx: &'v RequestContext<'v>,
    identity: &'v Identity,
    steps: Steps,
    items: Vec<Item>,
}

impl Planner<'_> {
    fn revoke_sessions(&mut self) -> Result<(), ApiError> {
        let name = &self.identity.name;
        match self.identity.kind {
            Kind::User => step!(self.steps, self.ctx, RevokeUserSessions { user_name: name }),
            Kind::Role => step!(self.steps, self.ctx, RevokeRoleSessions { role_name: name }),
            Kind::Group => Ok(()),
        }
    }

    async fn delete_credentials(&mut self) -> Result<(), ApiError> {
        let ctx = self.ctx;
        let Identity { id, name, kind, .. } = self.identity;
        if *kind == Kind::Role {
            step!(self.steps, ctx, UpdateAssumeRolePolicy { role_name: name, policy_document: TRUST_NOBODY })?;
        }
        for key in ctx.state().access_keys_of(&Owner::User(*id)) {
            step!(self.steps, ctx, DeleteAccessKey { user_name: name, access_key_id: key.id.as_str() })?;
            let description = format!("Access key {}", key.id.as_str());
            self.items.push(Item { description, access_key_id: Some(key.id.clone()) });
        }
        if ctx.state().login_profile(id).is_some() {
            step!(self.steps, ctx, DeleteLoginProfile { user_name: name })?;
            self.list("Console password".to_owned()).await?;
        }
        for binding in Vec::from_iter(ctx.state().bindings_of(id)) {
            let uri: &str = binding.name.text();
            step!(self.steps, ctx, UnbindCertificate { certificate_uri: uri })?;
            self.list(format!("Client certificate {uri}")).await?;
        }
        for device in Vec::from_iter(ctx.state().mfa_devices_of(*id)) {
            let serial: &str = &device.serial;
            step!(self.steps, ctx, DeactivateMFADevice { user_name: name, serial_number: serial })?;
            step!(self.steps, ctx, DeleteVirtualMFADevice { serial_number: serial })?;
            self.list(format!("MFA device {serial}")).await?;
        }
        Ok(())
    }

    async fn end_memberships(&mut self) -> Result<(), ApiError> {
        let state = self.ctx.state();
        let Identity { id, name, .. } = self.identity;
        if let Some(user) = state.user(id) {
            let groups: Vec<_> = user.groups.iter().filter_map(|group| state.group(group)).collect();
            for group in groups {
                step!(self.steps, self.ctx, RemoveUserFromGroup { user_name: name, group_name: group.name.as_str() })?;
                self.list(format!("Membership in {}", group.name)).await?;
            }
        }
        if let Some(group) = state.group(id) {
            for user in Vec::from_iter(state.members(group, None)) {
                step!(self.steps, self.ctx, RemoveUserFromGroup { user_name: user.name.as_str(), group_name: name })?;
                self.list(format!("Membership of {}", user.name)).await?;
            }
        }
        Ok(())
    }

    async fn remove_policies(&mut self) -> Result<(), ApiError> {
        let ctx = self.ctx;
        let Identity { id, name, kind, .. } = self.identity;
        let permissions = ctx.state().permissions(id).ok_or(ErrorCode::InternalService)?;
        for attached in &permissions.attached {
            let (policy, arn) = name_and_arn(*attached, ctx).ok_or(ErrorCode::InternalService)?;
            let arn: &str = &arn;
            match kind {
                Kind::User => step!(self.steps, ctx, DetachUserPolicy { user_name: name, policy_arn: arn }),
                Kind::Group => step!(self.steps, ctx, DetachGroupPolicy { group_name: name, policy_arn: arn }),
                Kind::Role => step!(self.steps, ctx, DetachRolePolicy { role_name: name, policy_arn: arn }),
            }?;
            self.list(format!("Attachment of the policy {policy}")).await?;
        }
        for inline in &permissions.inline {
            let policy = inline.name.as_str();
            match kind {
                Kind::User => step!(self.steps, ctx, DeleteUserPolicy { user_name: name, policy_name: policy }),
                Kind::Group => step!(self.steps, ctx, DeleteGroupPolicy { group_name: name, policy_name: policy }),
                Kind::Role => step!(self.steps, ctx, DeleteRolePolicy { role_name: name, policy_name: policy }),
            }?;
            self.list(format!("Inline policy {policy}")).await?;
        }
        Ok(())
    }

    async fn delete_grant_policies(&mut self) -> Result<(), ApiError> {
        let ctx = self.ctx;
        for policy in self.identity.grant_policies(ctx) {
            if self.identity.shares(policy, ctx.state()) {
                continue;
            }
            let arn = policy.arn();
            for version in policy.versions.iter().filter(|version| version.number != policy.default_version) {
                step!(
                    self.steps,
                    ctx,
                    DeletePolicyVersion { policy_arn: arn, version_id: version_id(version.number) }
                )?;
            }
            step!(self.steps, ctx, DeletePolicy { policy_arn: arn })?;
            self.list(format!("Grants in the policy {}", policy.name)).await?;
        }
        Ok(())
    }

    fn delete_identity(&mut self) -> Result<(), ApiError> {
        let name = &self.identity.name;
        match self.identity.kind {
            Kind::User => step!(self.steps, self.ctx, DeleteUser { user_name: name }),
            Kind::Group => step!(self.steps, self.ctx, DeleteGroup { group_name: name }),
            Kind::Role => step!(self.steps, self.ctx, DeleteRole { role_name: name }),
        }
    }

    /// Adds an item to the response, and charges the request for it.
    async fn list(&mut self, description: String) -> Result<(), ApiError> {
        self.items.push(Item { description, access_key_id: None });
        self.ctx.work.steps.take(STEPS_PER_ITEM);
        self.ctx.work.yield_if_needed().await
    }
}
