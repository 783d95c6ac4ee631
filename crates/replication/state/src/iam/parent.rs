//! The parents of derived credentials, and their text form in tokens and join records.

use std::sync::Arc;

use types::{AccessKeyId, AccountId, Principal, Timestamp, UniqueId};

use crate::iam::CertificateName;
use crate::state::State;

/// A dependency of a derived credential. Revoking the parent also revokes the credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parent {
    /// An access key. Reactivating it does not restore its sessions.
    AccessKey(AccessKeyId),
    /// An unspecified access key of a user. Any change to the user counts as a revocation. It occurs only in the
    /// stored creators of old join tokens.
    UnknownAccessKey(UniqueId),
    /// The password of a user.
    Password(UniqueId),
    /// The binding of a certificate URI.
    Certificate(Arc<str>),
    /// An MFA device.
    MfaDevice {
        /// The device's ARN.
        serial: Arc<str>,
        /// Time at which the device was enabled for the user.
        enabled_at: Timestamp,
    },
    /// A user. Revoking all of the user's sessions also revokes the credential.
    User(UniqueId),
    /// A role. Revoking all of the role's sessions also revokes the credential.
    Role(UniqueId),
    /// Single sign-on through the identity provider with this ARN. Enabling it again does not restore its sessions.
    Sso(Arc<str>),
    /// The list in which a sign-out would be recorded. See [`State::sign_out_list`].
    SignOutList(u64),
    /// A session that can be signed out.
    Session(AccessKeyId),
    /// An account's root user. Revoking any root credential also revokes the credential.
    Root(AccountId),
    /// A subject of the identity provider with this ARN.
    Subject { provider: Arc<str>, subject: Arc<str> },
}

impl State {
    /// Returns whether `parent` has been continuously valid since the log index `since`.
    pub fn is_unrevoked(&self, parent: &Parent, since: u64) -> bool {
        match parent {
            Parent::AccessKey(id) => self
                .access_key(id)
                .is_some_and(|key| key.active && key.changed_at <= since && self.principal_of_key(key).is_some()),
            Parent::UnknownAccessKey(user) => self.user(user).is_some_and(|user| user.changed_at <= since),
            Parent::Password(user) => self.login_profile(user).is_some_and(|profile| profile.changed_at <= since),
            Parent::Certificate(uri) => self.binding(&CertificateName::Uri(uri.clone())).is_some_and(|binding| {
                binding.pinned_ca.is_none()
                    && binding.changed_at <= since
                    && self.principal_of_binding(binding).is_some()
            }),
            Parent::MfaDevice { serial, enabled_at } => {
                self.mfa_device(serial).and_then(|device| device.enabled).is_some_and(|since| since.at == *enabled_at)
            }
            Parent::User(id) => {
                self.user(id).is_some_and(|user| user.sessions_revoked_at <= since && self.is_open(user.account))
            }
            Parent::Role(id) => {
                self.role(id).is_some_and(|role| role.sessions_revoked_at <= since && self.is_open(role.account))
            }
            Parent::Sso(arn) => self.oidc_provider(arn).is_some_and(|provider| {
                provider.active_sso().is_some_and(|sso| sso.enabled_at <= since) && self.is_open(provider.account)
            }),
            Parent::SignOutList(list) => self.sign_out_list() == Some(*list),
            Parent::Session(id) => !self.is_session_revoked(id),
            Parent::Root(account) => self.principal_unchanged_since(&Principal::Root(*account), since),
            Parent::Subject { provider, subject } => !self.is_subject_revoked(provider, subject, since),
        }
    }
}

impl Parent {
    /// Returns the parent of the sessions that an identity provider has admitted with this client ID.
    ///
    /// It is a subject with a reserved name, so that release 0.7.0 can store both the parent and its revocation.
    pub fn audience(provider: &Arc<str>, client_id: &str) -> Self {
        Self::Subject { provider: provider.clone(), subject: audience_subject(client_id) }
    }

    /// Returns the text form. Only that of a subject can contain control characters.
    pub fn encode(&self) -> String {
        match self {
            Self::AccessKey(id) => format!("key {}", id.as_str()),
            Self::UnknownAccessKey(user) => format!("key-of {user}"),
            Self::Password(user) => format!("password {user}"),
            Self::Certificate(uri) => format!("certificate {uri}"),
            Self::MfaDevice { serial, enabled_at } => format!("mfa {} {serial}", enabled_at.as_millis()),
            Self::User(id) => format!("user {id}"),
            Self::Role(id) => format!("role {id}"),
            Self::Sso(provider) => format!("sso {provider}"),
            Self::SignOutList(list) => format!("list {list}"),
            Self::Session(id) => format!("session {}", id.as_str()),
            Self::Root(account) => format!("root {account}"),
            Self::Subject { provider, subject } => format!("subject {} {provider}{subject}", provider.len()),
        }
    }

    /// Decodes the output of [`Self::encode`]. Returns `None` for anything else.
    pub fn decode(text: &str) -> Option<Self> {
        Some(match text.split_once(' ')? {
            ("key", id) => Self::AccessKey(AccessKeyId::parse(id)?),
            ("key-of", user) => Self::UnknownAccessKey(UniqueId::parse(user)?),
            ("password", user) => Self::Password(UniqueId::parse(user)?),
            ("certificate", uri) => Self::Certificate(uri.into()),
            ("mfa", device) => {
                let (millis, serial) = device.split_once(' ')?;
                Self::MfaDevice { serial: serial.into(), enabled_at: Timestamp::from_millis(millis.parse().ok()?) }
            }
            ("user", id) => Self::User(UniqueId::parse(id)?),
            ("role", id) => Self::Role(UniqueId::parse(id)?),
            ("sso", provider) => Self::Sso(provider.into()),
            ("list", list) => Self::SignOutList(list.parse().ok()?),
            ("session", id) => Self::Session(AccessKeyId::parse(id)?),
            ("root", account) => Self::Root(account.parse().ok()?),
            ("subject", rest) => {
                let (length, names) = rest.split_once(' ')?;
                let (provider, subject) = names.split_at_checked(length.parse().ok()?)?;
                Self::Subject { provider: provider.into(), subject: subject.into() }
            }
            _ => return None,
        })
    }
}

/// See [`Parent::audience`].
pub(super) fn audience_subject(client_id: &str) -> Arc<str> {
    format!("\0audience {client_id}").into()
}
