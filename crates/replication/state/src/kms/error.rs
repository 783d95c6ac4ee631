//! The reasons why a change to an encryption key can be rejected.

/// Why a key operation was rejected. The service turns this into an error message that names the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum KeyRefusal {
    Disabled,
    PendingDeletion,
    NotPendingDeletion,
    /// The key is service-managed.
    OfTheService,
    AliasExists,
    /// The alias has a prefix that is reserved for the service.
    AliasReserved,
    /// Too many keys in the account and region.
    KeyQuota,
    /// Too many aliases for the key.
    AliasQuota,
    /// Too many grants for the key.
    GrantQuota,
    /// Too many tags on the key.
    TagQuota,
    /// The key policy exceeds the size limit.
    PolicyTooLong,
    /// Too many on-demand rotations of the key.
    OnDemandRotationQuota,
    /// Too many key material versions.
    MaterialQuota,
    /// The keyring exceeds the size limit.
    KeyringTooLong,
    /// The operation does not apply to this kind of key.
    WrongUsage,
}

impl KeyRefusal {
    /// All variants, for exhaustive tests.
    pub const ALL: &'static [Self] = &[
        Self::Disabled,
        Self::PendingDeletion,
        Self::NotPendingDeletion,
        Self::OfTheService,
        Self::AliasExists,
        Self::AliasReserved,
        Self::KeyQuota,
        Self::AliasQuota,
        Self::GrantQuota,
        Self::TagQuota,
        Self::PolicyTooLong,
        Self::OnDemandRotationQuota,
        Self::MaterialQuota,
        Self::KeyringTooLong,
        Self::WrongUsage,
    ];
}
