//! The reasons why an IAM change can be rejected.

macro_rules! refusals {
    ($($(#[$doc:meta])* $name:ident;)+) => {
        /// Why an IAM change was rejected. The service turns this into an error message that names the identity.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum IdentityRefusal {
            $($(#[$doc])* $name,)+
        }

        impl IdentityRefusal {
            /// All variants, for exhaustive tests.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];
        }
    };
}

refusals! {
    /// The identity has no inline policy with this name.
    NoSuchInlinePolicy;
    /// The policy is not attached.
    NoSuchAttachment;
    /// The policy has no such version.
    NoSuchVersion;
    /// The identity has no permissions boundary.
    NoSuchBoundary;
    /// The name is already in use in the account, ignoring case, or the certificate name is already bound.
    EntityAlreadyExists;
    /// The user has access keys.
    MustDeleteAccessKeys;
    /// The identity has attached policies.
    MustDetachPolicies;
    /// The identity has inline policies.
    MustDeleteInlinePolicies;
    /// The user is in groups.
    MustLeaveGroups;
    /// The group has users.
    MustRemoveUsers;
    /// Certificates are bound to the identity.
    MustUnbindCertificates;
    /// The policy is attached to an identity.
    PolicyIsAttached;
    /// The policy is the permissions boundary of an identity.
    PolicyIsBoundary;
    /// The policy has non-default versions.
    MustDeleteVersions;
    /// The version is the default version.
    VersionIsDefault;
    /// Too many users in the account.
    UserQuota;
    /// Too many groups in the account.
    GroupQuota;
    /// Too many roles in the account.
    RoleQuota;
    /// Too many managed policies in the account.
    PolicyQuota;
    /// Too many access keys for the user.
    AccessKeyQuota;
    /// Too many group memberships for the user.
    GroupsPerUserQuota;
    /// Too many managed policies attached to the identity.
    AttachmentQuota;
    /// Too many versions of the policy.
    VersionQuota;
    /// The identity's inline policies exceed the size limit.
    InlineQuota;
    /// The managed policy exceeds the size limit.
    PolicyTooLong;
    /// The trust policy exceeds the size limit.
    TrustPolicyTooLong;
    /// Too many tags on the identity.
    TagQuota;
    /// Too many certificate bindings.
    BindingQuota;
    /// The certificate name is empty or too long.
    BadCertificateName;
    /// The text is not a valid policy of the expected kind.
    MalformedPolicyDocument;
    /// The policy names a user or role that does not exist.
    InvalidPrincipal;
    /// The operation does not apply to this kind of identity.
    WrongKind;
    /// The user has MFA devices.
    MustDeactivateMfaDevices;
    /// The MFA device is enabled for a user.
    MfaDeviceInUse;
    /// The code, or a later one, has already been used.
    MfaCodeUsed;
    /// The device is temporarily locked out after too many failed attempts.
    MfaDeviceRests;
    /// Too many MFA devices in the account.
    MfaDeviceQuota;
    /// Too many MFA devices for the user.
    MfaDevicesPerUserQuota;
    /// Too many identity providers in the account.
    OidcProviderQuota;
}
