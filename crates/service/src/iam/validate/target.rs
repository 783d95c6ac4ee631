//! The subjects of requests on identities.

use std::ops::Deref;
use std::sync::Arc;

use types::{AccessKeyId, AccountId, GroupName, IamPath, PolicyName, RoleName, UserName};

/// An identity, or something of one, as a request names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entity {
    /// A user.
    User(UserName),
    /// The caller, where a request names no user.
    Caller,
    /// A group.
    Group(GroupName),
    /// A role.
    Role(RoleName),
    /// A managed policy, by its ARN.
    Policy(String),
    /// The user, group or role of that ARN, whose policies are simulated.
    Source(String),
    /// The one that has an access key.
    HolderOf(AccessKeyId),
    /// The one that a client certificate with this URI authenticates.
    BoundTo(Arc<str>),
    /// A user that is to be.
    NewUser(IamPath, UserName),
    /// A group that is to be.
    NewGroup(IamPath, GroupName),
    /// A role that is to be.
    NewRole(IamPath, RoleName),
    /// A managed policy that is to be.
    NewPolicy(IamPath, PolicyName),
    /// An MFA device, or one that is to be, by its ARN.
    MfaDevice(String),
    /// An identity provider, or one that is to be, by its ARN.
    OidcProvider(String),
    /// Something that no cluster has, by the ARN that it would have.
    Absent(String),
    /// Nothing in particular: listings and counts.
    Account,
}

impl Entity {
    /// The name of the subject in AWS's denials.
    fn shown(&self) -> Option<String> {
        Some(match self {
            Self::User(name) | Self::NewUser(_, name) => format!("user {name}"),
            Self::Group(name) | Self::NewGroup(_, name) => format!("group {name}"),
            Self::Role(name) | Self::NewRole(_, name) => format!("role {name}"),
            Self::Policy(arn) => format!("policy {arn}"),
            Self::NewPolicy(_, name) => format!("policy {name}"),
            Self::Source(arn) | Self::MfaDevice(arn) | Self::OidcProvider(arn) | Self::Absent(arn) => arn.clone(),
            Self::HolderOf(key) => format!("access key {}", key.as_str()),
            Self::BoundTo(uri) => format!("certificate {uri}"),
            Self::Caller | Self::Account => return None,
        })
    }

    /// The ARN that a new user, group, role or policy will have; `None` for every other target.
    pub(crate) fn future_arn(&self, account: AccountId) -> Option<String> {
        let (kind, path, name) = match self {
            Self::NewUser(path, name) => ("user", path, name.as_str()),
            Self::NewGroup(path, name) => ("group", path, name.as_str()),
            Self::NewRole(path, name) => ("role", path, name.as_str()),
            Self::NewPolicy(path, name) => ("policy", path, name.as_str()),
            _ => return None,
        };
        Some(format!("arn:aws:iam::{account}:{kind}{path}{name}"))
    }
}

/// A request on an identity: its subject, and the members of the request.
#[derive(Debug)]
pub(crate) struct IdentityRequest<T> {
    /// The subject.
    pub(crate) entity: Entity,
    shown: Option<String>,
    asked: T,
}

impl<T> IdentityRequest<T> {
    /// The name of the subject in AWS's denials.
    pub(crate) fn shown(&self) -> Option<&str> {
        self.shown.as_deref()
    }

    pub(super) fn new(entity: Entity, asked: T) -> Self {
        Self { shown: entity.shown(), entity, asked }
    }
}

impl<T> Deref for IdentityRequest<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.asked
    }
}
