//! The credential model: every kind of credential, what it can be derived from, and the ways to revoke it.
//!
//! *Stored* credentials are independent state records. *Derived* credentials are obtained with another credential, and
//! record their [`Parent`](crate::Parent)s. All of them except join tokens are encrypted tokens that no node stores.
//!
//! Every match in this module is exhaustive, so a new kind does not compile until its behavior on restore and downgrade
//! is defined. `deploy/docs/reference/revocation.md` specifies what each revocation reaches.
//! `tests/it/security/credential_revocation/` generates its cases from [`CredentialKind::ALL`] and
//! [`Revocation::ALL`], and checks a running cluster against that page.

use crate::cluster::level::Level;
use crate::state::State;
use crate::store::table::Table;

/// The first cluster version that tracks deleted identities and the creators of join tokens, and in which every node
/// checks the ancestors of a session.
pub(crate) const TRACKS_ANCESTORS: Level = Level(4);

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
        /// The result of `CreateJoinToken`.
        JoinToken,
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
            Self::RoleSession | Self::ConsoleLink | Self::JoinToken => &[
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
}

impl State {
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
                | CredentialKind::WebIdentitySession => {}
                // A session whose ancestor is unknown is rejected.
                CredentialKind::RoleSession => {
                    if to < TRACKS_ANCESTORS {
                        self.sign_ins.deleted = Table::default();
                    }
                }
                CredentialKind::JoinToken => self.downgrade_joins(to),
                // A password blocks the downgrade to level 1.
                CredentialKind::Password => {}
                // Single sign-on blocks the downgrade to level 2, and disabling it revokes its sessions.
                CredentialKind::SsoIdentity | CredentialKind::SsoSession => {}
                // The sign-out list is a parent of each of these, so dropping it revokes them all.
                CredentialKind::PasswordSession
                | CredentialKind::ConsoleLink
                | CredentialKind::ConsoleSession
                | CredentialKind::SteppedUpSession
                | CredentialKind::SwitchedRole => self.downgrade_sign_out_list(to),
            }
        }
    }
}
