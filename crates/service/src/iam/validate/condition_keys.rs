//! Condition keys derived from the fields of an IAM request.

use std::sync::Arc;

use types::{AccessKeyId, Tag};

use super::managed_policies::Usage;
use super::mfa_devices::{ListedMfaDevices, MfaDeviceAsked, NewMfaDeviceAsked, TwoCodes};
use super::oidc_providers::{ApiServerAsked, ClientId, KeySource, NewProviderAsked, Thumbprints};
use super::{
    AbsentAsked, AccessKeyAsked, AttachedAsked, BoundCertificate, ChangedRole, DecisionAsked, GivenPolicies,
    InlineNamed, InlinePut, ListedAttachments, ListedHolders, ListedPolicies, ListedUnder, Membership, NewAccessKey,
    NewGroupAsked, NewPolicyAsked, NewRoleAsked, NewUserAsked, NewVersion, Page, RenamedGroup, RenamedUser, Simulated,
    VersionAsked,
};

/// The request fields that map to condition keys.
pub(crate) trait Facts {
    /// Returns the tags being set, for `aws:RequestTag/KEY` and `aws:TagKeys`.
    fn tags(&self) -> &[Tag] {
        &[]
    }

    /// Returns the keys of the tags being removed, for `aws:TagKeys`.
    fn tag_keys(&self) -> &[Arc<str>] {
        &[]
    }

    /// Returns the value of `iam:PolicyARN`.
    fn policy_arn(&self) -> Option<&str> {
        None
    }

    /// Returns the value of `iam:PermissionsBoundary`, if the request sets one.
    fn boundary(&self) -> Option<&str> {
        None
    }
}

macro_rules! none {
    ($($asked:ty),+ $(,)?) => {
        $(impl Facts for $asked {})+
    };
}

none!(
    (),
    AbsentAsked,
    AccessKeyAsked,
    AccessKeyId,
    Arc<str>,
    BoundCertificate,
    ChangedRole,
    ClientId,
    DecisionAsked,
    GivenPolicies,
    InlineNamed,
    InlinePut,
    KeySource,
    ListedAttachments,
    ListedHolders,
    ListedMfaDevices,
    ListedPolicies,
    ListedUnder,
    Membership,
    MfaDeviceAsked,
    NewAccessKey,
    NewGroupAsked,
    NewVersion,
    Option<ApiServerAsked>,
    Page,
    RenamedGroup,
    RenamedUser,
    Simulated,
    Thumbprints,
    TwoCodes,
    VersionAsked,
);

impl Facts for NewUserAsked {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }

    fn boundary(&self) -> Option<&str> {
        self.boundary.as_deref()
    }
}

impl Facts for NewRoleAsked {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }

    fn boundary(&self) -> Option<&str> {
        self.boundary.as_deref()
    }
}

impl Facts for NewPolicyAsked {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }
}

impl Facts for Vec<Tag> {
    fn tags(&self) -> &[Tag] {
        self
    }
}

impl Facts for Vec<Arc<str>> {
    fn tag_keys(&self) -> &[Arc<str>] {
        self
    }
}

impl Facts for AttachedAsked {
    fn policy_arn(&self) -> Option<&str> {
        Some(self.policy_arn.as_str()).filter(|_| self.usage == Usage::Permissions)
    }

    fn boundary(&self) -> Option<&str> {
        Some(self.policy_arn.as_str()).filter(|_| self.usage == Usage::Boundary)
    }
}

impl Facts for NewMfaDeviceAsked {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }
}

impl Facts for NewProviderAsked {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }
}
