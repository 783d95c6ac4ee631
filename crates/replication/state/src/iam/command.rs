//! Commands that change IAM identities.
//!
//! They refer to identities by ID, as resolved by the proposer. A command fails with `Conflict` if an identity has
//! since been deleted or changed.

use std::fmt;
use std::sync::Arc;

use types::{AccessKeyId, AccountId, GroupName, IamPath, PolicyName, RoleName, Tag, Timestamp, UniqueId, UserName};

use super::access_key::Owner;
use super::certificate_binding::{CertificateName, NewBinding};
use super::credential::TRACKS_ANCESTORS;
use super::mfa::{MfaChange, NewMfaDevice};
use super::oidc_provider::{ProviderFacts, TokenReview};
use super::permissions::PolicyRef;
use super::sso::{self, RevokeSubject, SsoClient};
use crate::cluster::level::Level;

/// Applies one IAM change in an account.
#[derive(Clone, PartialEq, Eq)]
pub struct ChangeIdentity {
    pub account: AccountId,
    pub change: IdentityChange,
}

#[derive(Clone, PartialEq, Eq)]
pub enum IdentityChange {
    CreateUser(NewUser),
    /// Changes a user's name, path or both.
    UpdateUser {
        user: UniqueId,
        name: Option<UserName>,
        path: Option<IamPath>,
    },
    DeleteUser(UniqueId),
    CreateGroup(NewGroup),
    /// Changes a group's name, path or both.
    UpdateGroup {
        group: UniqueId,
        name: Option<GroupName>,
        path: Option<IamPath>,
    },
    DeleteGroup(UniqueId),
    /// Succeeds without effect if the user is already a member.
    AddUserToGroup {
        user: UniqueId,
        group: UniqueId,
    },
    /// Succeeds without effect if the user is not a member.
    RemoveUserFromGroup {
        user: UniqueId,
        group: UniqueId,
    },
    CreateRole(NewRole),
    /// `UpdateRole` or `UpdateRoleDescription`. Fields that are `None` are left unchanged.
    UpdateRole {
        role: UniqueId,
        /// An empty string removes the description.
        description: Option<Arc<str>>,
        /// The maximum session duration.
        max_session_secs: Option<u32>,
    },
    /// `UpdateAssumeRolePolicy`.
    UpdateTrustPolicy {
        role: UniqueId,
        /// The trust policy, which controls who may assume the role.
        document: Arc<str>,
    },
    DeleteRole(UniqueId),
    CreatePolicy(NewPolicy),
    DeletePolicy(UniqueId),
    CreatePolicyVersion {
        policy: UniqueId,
        document: Arc<str>,
        /// True to make this the default version.
        set_default: bool,
    },
    DeletePolicyVersion {
        policy: UniqueId,
        version: u32,
    },
    SetDefaultPolicyVersion {
        policy: UniqueId,
        version: u32,
    },
    /// `PutUserPolicy`, `PutGroupPolicy` or `PutRolePolicy`.
    PutInlinePolicy {
        /// The user, group or role.
        of: UniqueId,
        name: PolicyName,
        document: Arc<str>,
    },
    /// `DeleteUserPolicy`, `DeleteGroupPolicy` or `DeleteRolePolicy`.
    DeleteInlinePolicy {
        /// The user, group or role.
        of: UniqueId,
        name: PolicyName,
    },
    /// `AttachUserPolicy`, `AttachGroupPolicy` or `AttachRolePolicy`. Succeeds without effect if the policy is already
    /// attached.
    AttachPolicy {
        /// The user, group or role.
        to: UniqueId,
        policy: PolicyRef,
    },
    /// `DetachUserPolicy`, `DetachGroupPolicy` or `DetachRolePolicy`.
    DetachPolicy {
        /// The user, group or role.
        from: UniqueId,
        policy: PolicyRef,
    },
    /// `PutUserPermissionsBoundary` or `PutRolePermissionsBoundary`.
    SetBoundary {
        /// The user or role.
        of: UniqueId,
        policy: PolicyRef,
    },
    /// `DeleteUserPermissionsBoundary` or `DeleteRolePermissionsBoundary`.
    DeleteBoundary(UniqueId),
    /// `TagUser`, `TagRole` or `TagPolicy`.
    Tag {
        of: UniqueId,
        /// Tag keys are unique, ignoring case.
        tags: Vec<Tag>,
    },
    /// `UntagUser`, `UntagRole` or `UntagPolicy`. Unknown tag keys are ignored.
    Untag {
        of: UniqueId,
        /// Compared case-insensitively.
        keys: Vec<Arc<str>>,
    },
    CreateAccessKey {
        owner: Owner,
        /// The command fails with `Conflict` if this ID is already in use.
        id: AccessKeyId,
        /// The secret access key, encrypted under the encryption barrier.
        secret: Arc<[u8]>,
    },
    UpdateAccessKey {
        id: AccessKeyId,
        active: bool,
    },
    DeleteAccessKey(AccessKeyId),
    /// Binds a client certificate name to a principal.
    BindCertificate(NewBinding),
    /// Removes the binding of a client certificate name.
    UnbindCertificate(CertificateName),
    /// Revokes all sessions of a user or role that were issued before this command.
    RevokeSessions(UniqueId),
    /// `CreateVirtualMFADevice`.
    CreateMfaDevice(NewMfaDevice),
    /// `DeleteVirtualMFADevice`.
    DeleteMfaDevice(Arc<str>),
    /// Enables, deactivates or resynchronizes an MFA device, or records a code attempt.
    ChangeMfaDevice {
        serial: Arc<str>,
        change: MfaChange,
    },
    /// `TagMFADevice` or `UntagMFADevice`.
    TagMfaDevice {
        serial: Arc<str>,
        /// The complete new set of tags.
        tags: Vec<Tag>,
    },
    /// `CreateOpenIDConnectProvider`.
    CreateOidcProvider(ProviderFacts),
    /// Replaces an identity provider's configuration. The unchanged settings must be included.
    ChangeOidcProvider(ProviderFacts),
    /// `DeleteOpenIDConnectProvider`, by ARN.
    DeleteOidcProvider(Arc<str>),
    /// Configures the Kubernetes API server that reviews an identity provider's tokens.
    ReviewTokens {
        /// The provider's ARN.
        provider: Arc<str>,
        /// `None` disables token review.
        review: Option<TokenReview>,
    },
    /// Configures single sign-on through an identity provider.
    ConfigureSso {
        /// The provider's ARN.
        provider: Arc<str>,
        /// `None` disables single sign-on.
        client: Option<SsoClient>,
    },
    RevokeSubject(RevokeSubject),
    /// Revokes all sessions of the account's root user.
    RevokeRootSessions,
}

#[derive(Clone, PartialEq, Eq)]
pub struct NewUser {
    /// Generated by the proposer. The command fails with `Conflict` if it is already in use.
    pub id: UniqueId,
    pub name: UserName,
    pub path: IamPath,
    /// The permissions boundary.
    pub boundary: Option<PolicyRef>,
    /// Tag keys are unique, ignoring case.
    pub tags: Vec<Tag>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct NewGroup {
    /// Generated by the proposer. The command fails with `Conflict` if it is already in use.
    pub id: UniqueId,
    pub name: GroupName,
    pub path: IamPath,
}

#[derive(Clone, PartialEq, Eq)]
pub struct NewRole {
    /// Generated by the proposer. The command fails with `Conflict` if it is already in use.
    pub id: UniqueId,
    pub name: RoleName,
    pub path: IamPath,
    /// The trust policy, which controls who may assume the role.
    pub trust: Arc<str>,
    pub description: Option<Arc<str>>,
    /// The maximum session duration.
    pub max_session_secs: u32,
    /// The permissions boundary.
    pub boundary: Option<PolicyRef>,
    /// Tag keys are unique, ignoring case.
    pub tags: Vec<Tag>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct NewPolicy {
    /// Generated by the proposer. The command fails with `Conflict` if it is already in use.
    pub id: UniqueId,
    pub name: PolicyName,
    pub path: IamPath,
    pub description: Option<Arc<str>>,
    /// The document of the first version.
    pub document: Arc<str>,
    /// Tag keys are unique, ignoring case.
    pub tags: Vec<Tag>,
}

/// The result of an IAM change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdentityApplied {
    /// The log time of the change, which is the `CreateDate` of a new identity.
    pub at: Timestamp,
    /// The number of the managed policy version that was created, if any.
    pub version: Option<u32>,
}

impl ChangeIdentity {
    /// See [`Command::level`](crate::Command::level).
    pub(crate) const fn level(&self) -> Level {
        match self.change {
            IdentityChange::ConfigureSso { .. } | IdentityChange::RevokeSubject(_) => sso::SINCE,
            IdentityChange::RevokeRootSessions => TRACKS_ANCESTORS,
            IdentityChange::AttachPolicy { policy, .. }
            | IdentityChange::DetachPolicy { policy, .. }
            | IdentityChange::SetBoundary { policy, .. }
            | IdentityChange::CreateUser(NewUser { boundary: Some(policy), .. })
            | IdentityChange::CreateRole(NewRole { boundary: Some(policy), .. }) => policy.level(),
            _ => Level::FIRST,
        }
    }
}

impl IdentityChange {
    /// Returns the operation name for logs and metrics.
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
            Self::ConfigureSso { .. } => "ConfigureSso",
            Self::RevokeSubject(_) => "RevokeSubject",
            Self::RevokeRootSessions => "RevokeRootSessions",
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
