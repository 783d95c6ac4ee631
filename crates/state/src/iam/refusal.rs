//! Refusals of changes of identities.

macro_rules! refusals {
    ($($(#[$doc:meta])* $name:ident;)+) => {
        /// A refusal that the caller is told in words which name the identity.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum IdentityRefusal {
            $($(#[$doc])* $name,)+
        }

        impl IdentityRefusal {
            /// All of them, for tests over the whole table.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];
        }
    };
}

refusals! {
    /// The identity has no inline policy of that name.
    NoSuchInlinePolicy;
    /// The policy is not attached.
    NoSuchAttachment;
    /// The policy has no such version.
    NoSuchVersion;
    /// The identity has no boundary.
    NoSuchBoundary;
    /// Another one of the account has the name, if case is ignored, or the certificate is bound.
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
    /// The policy is the boundary of an identity.
    PolicyIsBoundary;
    /// The policy has versions beside the one in force.
    MustDeleteVersions;
    /// The version is the one in force.
    VersionIsDefault;
    /// More users than an account may have.
    UserQuota;
    /// More groups than an account may have.
    GroupQuota;
    /// More roles than an account may have.
    RoleQuota;
    /// More managed policies than an account may have.
    PolicyQuota;
    /// More access keys than a user may have.
    AccessKeyQuota;
    /// More groups than a user may be in.
    GroupsPerUserQuota;
    /// More managed policies than may be attached to one identity.
    AttachmentQuota;
    /// More versions than a policy may have.
    VersionQuota;
    /// More characters than the inline policies of an identity may have.
    InlineQuota;
    /// A managed policy that is too long.
    PolicyTooLong;
    /// A trust policy that is too long.
    TrustPolicyTooLong;
    /// More tags than an identity may have.
    TagQuota;
    /// More certificates than may be bound.
    BindingQuota;
    /// A certificate name that is empty or too long.
    BadCertificateName;
    /// The text is no policy of the kind.
    MalformedPolicyDocument;
    /// The policy names a user or a role that is not there.
    InvalidPrincipal;
    /// The kind of identity cannot have what the request gives it.
    WrongKind;
    /// The user has MFA devices.
    MustDeactivateMfaDevices;
    /// The MFA device belongs to a user.
    MfaDeviceInUse;
    /// A code that was used, or one before it.
    MfaCodeUsed;
    /// Too many wrong codes: the device takes none for a while.
    MfaDeviceRests;
    /// More MFA devices than an account may have.
    MfaDeviceQuota;
    /// More MFA devices than a user may have.
    MfaDevicesPerUserQuota;
    /// More identity providers than an account may have.
    OidcProviderQuota;
}
