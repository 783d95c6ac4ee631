//! The credential model: every kind of credential, what it can be derived from, and what revokes it.
//!
//! *Stored* credentials are state records. *Derived* credentials are encrypted tokens that no node stores; each lists
//! its [`Parent`]s, and is valid only while [`State::is_unrevoked`] holds for all of them.
//!
//! Every match in this module is exhaustive, so a new kind does not compile until its behavior on revocation, restore
//! and downgrade is defined. `tests/it/security/credential_revocation/mod.rs` generates its cases from
//! [`CredentialKind::ALL`] and [`Revocation::ALL`], and checks a running cluster against [`Revocation::revokes`].
//!
//! # Credentials that outlive their parent
//! As on AWS, an STS session outlives the access key, MFA device, identity provider or session that was used to request
//! it. Programs rely on that when they rotate keys. There are two exceptions, which AWS does not have: revoking a
//! client certificate or a provider's subject also revokes all STS sessions that were derived from it. Console links and
//! sessions never outlive the credential that was presented at sign-in. Neither does a password session, a single
//! sign-on session, or anything that is derived from one.

use std::sync::Arc;

use types::{AccessKeyId, Timestamp, UniqueId};

use crate::cluster::level::Level;
use crate::iam::CertificateName;
use crate::state::State;

/// Declares an enum together with the list of its variants, so that the list cannot miss one.
macro_rules! listed_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)+
        }

        impl $name {
            pub const ALL: &[Self] = &[$(Self::$variant),+];
        }
    };
}

listed_enum! {
    /// A kind of credential.
    CredentialKind {
        /// A long-term access key.
        AccessKey,
        /// A console password.
        Password,
        /// A client certificate whose name is bound to a principal.
        Certificate,
        /// The codes of an MFA device.
        MfaDevice,
        /// A token from a registered OpenID Connect provider.
        WebIdentityToken,
        /// A person's login at an identity provider that is configured for single sign-on.
        SsoIdentity,
        /// The result of `GetSessionToken`.
        UserSession,
        /// The result of `AssumeRole`.
        RoleSession,
        /// The result of `AssumeRoleWithWebIdentity`.
        WebIdentitySession,
        /// The result of `SignIn`.
        PasswordSession,
        /// The result of `PollDeviceSignIn`.
        SsoSession,
        /// A single-use sign-in link.
        ConsoleLink,
        /// A console cookie.
        ConsoleSession,
        /// The console cookie that replaces a user's first one when the user enters an MFA code later.
        SteppedUpSession,
        /// A console cookie after a role switch.
        SwitchedRole,
    }
}

listed_enum! {
    /// A way to revoke credentials.
    Revocation {
        /// `UpdateAccessKey` with the status `Inactive`.
        DeactivateAccessKey,
        /// `DeleteAccessKey`.
        DeleteAccessKey,
        /// `ChangePassword` or `UpdateLoginProfile`.
        ChangePassword,
        /// `DeleteLoginProfile`.
        DeletePassword,
        /// `UnbindCertificate`.
        UnbindCertificate,
        /// `DeactivateMFADevice`.
        DeactivateMfaDevice,
        /// `RemoveClientIDFromOpenIDConnectProvider`.
        RemoveClientId,
        /// `DeleteOpenIDConnectProvider`.
        DeleteIdentityProvider,
        /// `UpdateOpenIDConnectProviderSignIn` without a client ID.
        DisableSso,
        /// `RevokeSubjectSessions`.
        RevokeSubjectSessions,
        /// `RevokeUserSessions`.
        RevokeUserSessions,
        /// `RevokeRoleSessions`.
        RevokeRoleSessions,
        /// `DeleteUser`, which requires the user's stored credentials to be deleted first.
        DeleteUser,
        /// `DeleteRole`.
        DeleteRole,
        /// Signing out of a console, password or single sign-on session, or using a link.
        SignOut,
        /// `CloseAccount`.
        CloseAccount,
    }
}

impl CredentialKind {
    /// Returns the kinds that this one can be derived from. Stored credentials have none.
    pub const fn sources(self) -> &'static [Self] {
        match self {
            Self::AccessKey
            | Self::Password
            | Self::Certificate
            | Self::MfaDevice
            | Self::WebIdentityToken
            | Self::SsoIdentity => &[],
            Self::UserSession => &[Self::AccessKey, Self::Certificate, Self::MfaDevice],
            Self::RoleSession | Self::ConsoleLink => &[
                Self::AccessKey,
                Self::Certificate,
                Self::UserSession,
                Self::RoleSession,
                Self::WebIdentitySession,
                Self::PasswordSession,
                Self::SsoSession,
            ],
            Self::WebIdentitySession => &[Self::WebIdentityToken],
            Self::PasswordSession => &[Self::Password, Self::MfaDevice],
            Self::SsoSession => &[Self::SsoIdentity],
            Self::ConsoleSession => &[
                Self::AccessKey,
                Self::Password,
                Self::MfaDevice,
                Self::SsoIdentity,
                Self::UserSession,
                Self::RoleSession,
                Self::WebIdentitySession,
                Self::PasswordSession,
                Self::SsoSession,
                Self::ConsoleLink,
            ],
            // The step-up revokes the first cookie, so the sources are those with which a user obtained that one.
            Self::SteppedUpSession => &[Self::AccessKey, Self::Password, Self::PasswordSession, Self::ConsoleLink],
            Self::SwitchedRole => &[Self::ConsoleSession, Self::SteppedUpSession, Self::SwitchedRole],
        }
    }

    /// Returns whether credentials of this kind are stored in the state. Only stored credentials survive a restore.
    pub const fn is_stored(self) -> bool {
        self.sources().is_empty()
    }

    /// Returns whether a credential of this kind is also revoked when `revocation` revokes its source.
    const fn inherits(self, revocation: Revocation) -> bool {
        match self {
            Self::AccessKey
            | Self::Password
            | Self::Certificate
            | Self::MfaDevice
            | Self::WebIdentityToken
            | Self::SsoIdentity => false,
            Self::UserSession | Self::RoleSession | Self::WebIdentitySession => {
                matches!(revocation, Revocation::UnbindCertificate | Revocation::RevokeSubjectSessions)
            }
            // Signing in consumes the link, and each cookie is signed out separately.
            Self::PasswordSession
            | Self::SsoSession
            | Self::ConsoleLink
            | Self::ConsoleSession
            | Self::SteppedUpSession
            | Self::SwitchedRole => !matches!(revocation, Revocation::SignOut),
        }
    }

    const fn is_console_ticket(self) -> bool {
        matches!(self, Self::ConsoleLink | Self::ConsoleSession | Self::SteppedUpSession | Self::SwitchedRole)
    }
}

impl Revocation {
    /// Returns the kinds that this revocation acts on directly.
    pub const fn targets(self) -> &'static [CredentialKind] {
        use CredentialKind as Kind;
        match self {
            Self::DeactivateAccessKey | Self::DeleteAccessKey => &[Kind::AccessKey],
            Self::ChangePassword | Self::DeletePassword => &[Kind::Password],
            Self::UnbindCertificate => &[Kind::Certificate],
            Self::DeactivateMfaDevice => &[Kind::MfaDevice, Kind::SteppedUpSession],
            Self::RemoveClientId | Self::DeleteIdentityProvider => &[Kind::WebIdentityToken, Kind::SsoIdentity],
            Self::DisableSso => &[Kind::SsoIdentity],
            Self::RevokeSubjectSessions => &[Kind::WebIdentitySession, Kind::SsoSession],
            Self::RevokeUserSessions => &[Kind::UserSession, Kind::PasswordSession],
            Self::DeleteUser => {
                &[Kind::AccessKey, Kind::Password, Kind::Certificate, Kind::MfaDevice, Kind::UserSession]
            }
            Self::RevokeRoleSessions | Self::DeleteRole => {
                &[Kind::RoleSession, Kind::WebIdentitySession, Kind::SsoSession, Kind::SwitchedRole]
            }
            Self::SignOut => &[
                Kind::PasswordSession,
                Kind::SsoSession,
                Kind::ConsoleLink,
                Kind::ConsoleSession,
                Kind::SteppedUpSession,
                Kind::SwitchedRole,
            ],
            Self::CloseAccount => Kind::ALL,
        }
    }

    /// Returns whether this revokes the last credential in `chain`. Each credential in the chain is derived from the
    /// previous one, starting with a user's stored credential, a web identity token or a login at a provider.
    pub fn revokes(self, chain: &[CredentialKind]) -> bool {
        let Some((last, ancestors)) = chain.split_last() else { return false };
        let is_signed_in =
            ancestors.iter().any(|kind| matches!(kind, CredentialKind::PasswordSession | CredentialKind::SsoSession));
        let is_by_sso = ancestors == [CredentialKind::SsoIdentity];
        let is_direct = match self {
            // Signing in with a stored credential starts a session for the user who owns it.
            Self::RevokeUserSessions => last.is_console_ticket() && ancestors.len() == 1 && !is_by_sso,
            // Single sign-on starts a role session for a subject.
            Self::RevokeSubjectSessions | Self::RevokeRoleSessions | Self::DeleteRole => is_by_sso,
            Self::DeleteUser => Self::UnbindCertificate.revokes(chain),
            Self::SignOut => is_signed_in,
            _ => false,
        };
        let inherits = is_signed_in || last.inherits(self);
        is_direct || self.targets().contains(last) || (inherits && self.revokes(ancestors))
    }
}

/// A dependency of a derived credential. Revoking the parent also revokes the credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parent {
    /// An access key. Reactivating it does not restore its sessions.
    AccessKey(AccessKeyId),
    /// An unspecified access key of a user. Tickets issued by release 0.2.0 do not record which key was used, so any
    /// change to the user counts as a revocation.
    UnknownAccessKey(UniqueId),
    /// The password of a user.
    Password(UniqueId),
    /// The binding of a certificate URI. Binding the URI again does not restore its sessions.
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
        }
    }

    /// Drops the revocation records that level `to` cannot store. Dropping a record must also invalidate every
    /// credential that it could have revoked.
    pub(crate) fn downgrade_credentials(&mut self, to: Level) {
        for kind in CredentialKind::ALL {
            match kind {
                // Every level stores these credentials, and the log indexes at which sessions were revoked.
                CredentialKind::AccessKey
                | CredentialKind::Certificate
                | CredentialKind::MfaDevice
                | CredentialKind::WebIdentityToken
                | CredentialKind::UserSession
                | CredentialKind::RoleSession
                | CredentialKind::WebIdentitySession => {}
                // A password blocks the downgrade to level 1.
                CredentialKind::Password => {}
                // Single sign-on blocks the downgrade to level 2, and disabling it revokes its sessions.
                CredentialKind::SsoIdentity | CredentialKind::SsoSession => {}
                // The sign-out list is a parent of each of these, so dropping it revokes them all.
                CredentialKind::PasswordSession
                | CredentialKind::ConsoleLink
                | CredentialKind::ConsoleSession
                | CredentialKind::SteppedUpSession
                | CredentialKind::SwitchedRole => {
                    if to == Level::FIRST {
                        self.drop_sign_out_list();
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_specific_revocation() {
        for kind in CredentialKind::ALL {
            let mut specific = Revocation::ALL.iter().filter(|revocation| **revocation != Revocation::CloseAccount);
            assert!(specific.any(|revocation| revocation.targets().contains(kind)), "{kind:?}");
        }
    }
}
