//! The targets of IAM requests.

use std::ops::Deref;
use std::sync::Arc;

use types::{AccessKeyId, AccountId, GroupName, IamPath, PolicyName, RoleName, UserName};

/// An identity or related resource, as named in a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Entity {
    User(UserName),
    /// The caller. Used when the request does not specify a user.
    Caller,
    Group(GroupName),
    Role(RoleName),
    /// A managed policy, by ARN.
    Policy(String),
    /// The ARN of the user, group or role whose policies are simulated.
    Source(String),
    /// The owner of an access key.
    HolderOf(AccessKeyId),
    /// The principal to which a client certificate URI is bound.
    BoundTo(Arc<str>),
    NewUser(IamPath, UserName),
    NewGroup(IamPath, GroupName),
    NewRole(IamPath, RoleName),
    NewPolicy(IamPath, PolicyName),
    /// An existing or new MFA device, by ARN.
    MfaDevice(String),
    /// An existing or new identity provider, by ARN.
    OidcProvider(String),
    /// A resource of a type that never exists in a cluster, identified by the ARN it would have.
    Absent(String),
    /// No specific entity. Used for listings and summaries.
    Account,
}

impl Entity {
    /// Returns the target's name as it appears in AWS's access denied messages.
    fn display_name(&self) -> Option<String> {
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

    /// Returns the ARN that a new user, group, role or policy will have, or `None` for any other target.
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

/// An IAM request: its target and its parameters.
#[derive(Debug)]
pub(crate) struct IdentityRequest<T> {
    pub(crate) entity: Entity,
    shown: Option<String>,
    params: T,
}

impl<T> IdentityRequest<T> {
    /// Returns the target's name as it appears in AWS's access denied messages.
    pub(crate) fn display_name(&self) -> Option<&str> {
        self.shown.as_deref()
    }

    pub(in crate::iam) fn new(entity: Entity, params: T) -> Self {
        Self { shown: entity.display_name(), entity, params }
    }
}

impl<T> Deref for IdentityRequest<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.params
    }
}
