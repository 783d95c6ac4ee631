//! Changes of identities. They name identities by ids, which the proposer has resolved. An id that is gone by now, or
//! whose identity has changed since, means Conflict.

use std::fmt;
use std::sync::Arc;

use types::{AccessKeyId, AccountId, GroupName, IamPath, PolicyName, RoleName, Tag, Timestamp, UniqueId, UserName};

use super::access_key::Owner;
use super::certificate_binding::{CertificateName, NewBinding};
use super::mfa::{MfaChange, NewMfaDevice};
use super::oidc_provider::{ProviderFacts, TokenReview};
use super::permissions::PolicyRef;

/// A change of an identity.
#[derive(Clone, PartialEq, Eq)]
pub struct ChangeIdentity {
    /// The account of the request.
    pub account: AccountId,
    /// The change.
    pub change: IdentityChange,
}

/// A change of an identity.
#[derive(Clone, PartialEq, Eq)]
pub enum IdentityChange {
    /// CreateUser.
    CreateUser(NewUser),
    /// UpdateUser: another name, another path, or both.
    UpdateUser {
        /// The user.
        user: UniqueId,
        /// The new name.
        name: Option<UserName>,
        /// The new path.
        path: Option<IamPath>,
    },
    /// DeleteUser.
    DeleteUser(UniqueId),
    /// CreateGroup.
    CreateGroup(NewGroup),
    /// UpdateGroup: another name, another path, or both.
    UpdateGroup {
        /// The group.
        group: UniqueId,
        /// The new name.
        name: Option<GroupName>,
        /// The new path.
        path: Option<IamPath>,
    },
    /// DeleteGroup.
    DeleteGroup(UniqueId),
    /// AddUserToGroup. A user that is in the group stays there.
    AddUserToGroup {
        /// The user.
        user: UniqueId,
        /// The group.
        group: UniqueId,
    },
    /// RemoveUserFromGroup. A user that is not in the group stays out.
    RemoveUserFromGroup {
        /// The user.
        user: UniqueId,
        /// The group.
        group: UniqueId,
    },
    /// CreateRole.
    CreateRole(NewRole),
    /// UpdateRole, or UpdateRoleDescription. What is absent stays.
    UpdateRole {
        /// The role.
        role: UniqueId,
        /// The description; empty to remove it.
        description: Option<Arc<str>>,
        /// Longest session, in seconds.
        max_session_secs: Option<u32>,
    },
    /// UpdateAssumeRolePolicy.
    UpdateTrustPolicy {
        /// The role.
        role: UniqueId,
        /// The trust policy, which says who may assume the role.
        document: Arc<str>,
    },
    /// DeleteRole.
    DeleteRole(UniqueId),
    /// CreatePolicy.
    CreatePolicy(NewPolicy),
    /// DeletePolicy.
    DeletePolicy(UniqueId),
    /// CreatePolicyVersion.
    CreatePolicyVersion {
        /// The policy.
        policy: UniqueId,
        /// The policy's text in that version.
        document: Arc<str>,
        /// True if the version comes into force.
        set_default: bool,
    },
    /// DeletePolicyVersion.
    DeletePolicyVersion {
        /// The policy.
        policy: UniqueId,
        /// The version.
        version: u32,
    },
    /// SetDefaultPolicyVersion.
    SetDefaultPolicyVersion {
        /// The policy.
        policy: UniqueId,
        /// The version.
        version: u32,
    },
    /// PutUserPolicy, PutGroupPolicy, PutRolePolicy.
    PutInlinePolicy {
        /// The user, group or role.
        of: UniqueId,
        /// The policy's name.
        name: PolicyName,
        /// The policy's text.
        document: Arc<str>,
    },
    /// DeleteUserPolicy, DeleteGroupPolicy, DeleteRolePolicy.
    DeleteInlinePolicy {
        /// The user, group or role.
        of: UniqueId,
        /// The policy's name.
        name: PolicyName,
    },
    /// AttachUserPolicy, AttachGroupPolicy, AttachRolePolicy. One that is attached stays so.
    AttachPolicy {
        /// The user, group or role.
        to: UniqueId,
        /// The policy.
        policy: PolicyRef,
    },
    /// DetachUserPolicy, DetachGroupPolicy, DetachRolePolicy.
    DetachPolicy {
        /// The user, group or role.
        from: UniqueId,
        /// The policy.
        policy: PolicyRef,
    },
    /// PutUserPermissionsBoundary, PutRolePermissionsBoundary.
    SetBoundary {
        /// The user or role.
        of: UniqueId,
        /// The policy.
        policy: PolicyRef,
    },
    /// DeleteUserPermissionsBoundary, DeleteRolePermissionsBoundary.
    DeleteBoundary(UniqueId),
    /// TagUser, TagRole, TagPolicy.
    Tag {
        /// The tagged identity.
        of: UniqueId,
        /// Each key once, ignoring case.
        tags: Vec<Tag>,
    },
    /// UntagUser, UntagRole, UntagPolicy; keys that are not there do not count.
    Untag {
        /// The tagged identity.
        of: UniqueId,
        /// Compared ignoring case.
        keys: Vec<Arc<str>>,
    },
    /// CreateAccessKey.
    CreateAccessKey {
        /// The owner of the key.
        owner: Owner,
        /// The public half; taken means Conflict.
        id: AccessKeyId,
        /// The secret half, a barrier record.
        secret: Arc<[u8]>,
    },
    /// UpdateAccessKey.
    UpdateAccessKey {
        /// The key.
        id: AccessKeyId,
        /// True if the key authenticates its owner.
        active: bool,
    },
    /// DeleteAccessKey.
    DeleteAccessKey(AccessKeyId),
    /// Binds a name in client certificates.
    BindCertificate(NewBinding),
    /// Ends the binding of a name in client certificates.
    UnbindCertificate(CertificateName),
    /// Ends all sessions of a user or a role that were begun on an older state.
    RevokeSessions(UniqueId),
    /// CreateVirtualMFADevice.
    CreateMfaDevice(NewMfaDevice),
    /// DeleteVirtualMFADevice.
    DeleteMfaDevice(Arc<str>),
    /// Another change of an MFA device, or a code that it has shown.
    ChangeMfaDevice {
        /// The device.
        serial: Arc<str>,
        /// The change.
        change: MfaChange,
    },
    /// TagMFADevice and UntagMFADevice.
    TagMfaDevice {
        /// The device.
        serial: Arc<str>,
        /// All tags that it is to have.
        tags: Vec<Tag>,
    },
    /// CreateOpenIDConnectProvider.
    CreateOidcProvider(ProviderFacts),
    /// Another change of an identity provider. Its other facts come along.
    ChangeOidcProvider(ProviderFacts),
    /// DeleteOpenIDConnectProvider, by ARN.
    DeleteOidcProvider(Arc<str>),
    /// Has an API server review the tokens of an identity provider.
    ReviewTokens {
        /// ARN of the provider.
        provider: Arc<str>,
        /// The server; absent to have the tokens reviewed no more.
        review: Option<TokenReview>,
    },
}

/// A new user.
#[derive(Clone, PartialEq, Eq)]
pub struct NewUser {
    /// Drawn by the proposer; taken means Conflict.
    pub id: UniqueId,
    /// The name.
    pub name: UserName,
    /// The path.
    pub path: IamPath,
    /// The boundary, which limits what its policies can allow.
    pub boundary: Option<PolicyRef>,
    /// Each key once, ignoring case.
    pub tags: Vec<Tag>,
}

/// A new group.
#[derive(Clone, PartialEq, Eq)]
pub struct NewGroup {
    /// Drawn by the proposer; taken means Conflict.
    pub id: UniqueId,
    /// The name.
    pub name: GroupName,
    /// The path.
    pub path: IamPath,
}

/// A new role.
#[derive(Clone, PartialEq, Eq)]
pub struct NewRole {
    /// Drawn by the proposer; taken means Conflict.
    pub id: UniqueId,
    /// The name.
    pub name: RoleName,
    /// The path.
    pub path: IamPath,
    /// The trust policy, which says who may assume the role.
    pub trust: Arc<str>,
    /// The description.
    pub description: Option<Arc<str>>,
    /// Longest session, in seconds.
    pub max_session_secs: u32,
    /// The boundary, which limits what its policies can allow.
    pub boundary: Option<PolicyRef>,
    /// Each key once, ignoring case.
    pub tags: Vec<Tag>,
}

/// A new managed policy.
#[derive(Clone, PartialEq, Eq)]
pub struct NewPolicy {
    /// Drawn by the proposer; taken means Conflict.
    pub id: UniqueId,
    /// The name.
    pub name: PolicyName,
    /// The path.
    pub path: IamPath,
    /// The description.
    pub description: Option<Arc<str>>,
    /// The text of the first version.
    pub document: Arc<str>,
    /// Each key once, ignoring case.
    pub tags: Vec<Tag>,
}

/// The result of a change of an identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdentityApplied {
    /// Log time of the change: CreateDate of a new identity.
    pub at: Timestamp,
    /// The number of the version that a managed policy has got.
    pub version: Option<u32>,
}

impl IdentityChange {
    /// The kind's name, for logs and metrics.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::CreateUser(_) => "CreateUser",
            Self::UpdateUser { .. } => "UpdateUser",
            Self::DeleteUser(_) => "DeleteUser",
            Self::CreateGroup(_) => "CreateGroup",
            Self::UpdateGroup { .. } => "UpdateGroup",
            Self::DeleteGroup(_) => "DeleteGroup",
            Self::AddUserToGroup { .. } => "AddUserToGroup",
            Self::RemoveUserFromGroup { .. } => "RemoveUserFromGroup",
            Self::CreateRole(_) => "CreateRole",
            Self::UpdateRole { .. } => "UpdateRole",
            Self::UpdateTrustPolicy { .. } => "UpdateAssumeRolePolicy",
            Self::DeleteRole(_) => "DeleteRole",
            Self::CreatePolicy(_) => "CreatePolicy",
            Self::DeletePolicy(_) => "DeletePolicy",
            Self::CreatePolicyVersion { .. } => "CreatePolicyVersion",
            Self::DeletePolicyVersion { .. } => "DeletePolicyVersion",
            Self::SetDefaultPolicyVersion { .. } => "SetDefaultPolicyVersion",
            Self::PutInlinePolicy { .. } => "PutInlinePolicy",
            Self::DeleteInlinePolicy { .. } => "DeleteInlinePolicy",
            Self::AttachPolicy { .. } => "AttachPolicy",
            Self::DetachPolicy { .. } => "DetachPolicy",
            Self::SetBoundary { .. } => "PutPermissionsBoundary",
            Self::DeleteBoundary(_) => "DeletePermissionsBoundary",
            Self::Tag { .. } => "TagIdentity",
            Self::Untag { .. } => "UntagIdentity",
            Self::CreateAccessKey { .. } => "CreateAccessKey",
            Self::UpdateAccessKey { .. } => "UpdateAccessKey",
            Self::DeleteAccessKey(_) => "DeleteAccessKey",
            Self::BindCertificate(_) => "BindCertificate",
            Self::UnbindCertificate(_) => "UnbindCertificate",
            Self::RevokeSessions(_) => "RevokeSessions",
            Self::CreateMfaDevice(_) => "CreateVirtualMFADevice",
            Self::DeleteMfaDevice(_) => "DeleteVirtualMFADevice",
            Self::ChangeMfaDevice { change, .. } => match change {
                MfaChange::Enable { .. } => "EnableMFADevice",
                MfaChange::Deactivate => "DeactivateMFADevice",
                MfaChange::Resync { .. } => "ResyncMFADevice",
                MfaChange::Use { .. } => "UseMfaCode",
                MfaChange::Fail => "FailMfaCode",
            },
            Self::TagMfaDevice { .. } => "TagMFADevice",
            Self::CreateOidcProvider(_) => "CreateOpenIDConnectProvider",
            Self::ChangeOidcProvider(_) => "ChangeOpenIDConnectProvider",
            Self::DeleteOidcProvider(_) => "DeleteOpenIDConnectProvider",
            Self::ReviewTokens { .. } => "ReviewTokens",
        }
    }
}

impl fmt::Debug for IdentityChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

impl fmt::Debug for ChangeIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.change.fmt(f)
    }
}

debug_as_name!(NewUser, NewGroup, NewRole, NewPolicy);
