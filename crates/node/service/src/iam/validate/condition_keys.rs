//! Condition keys derived from the fields of an IAM request.

use std::sync::Arc;

use types::{AccessKeyId, Tag};

use super::managed_policies::Usage;
use super::mfa_devices::{ListMfaDevicesParams, MfaDeviceSerial, NewMfaDeviceParams, TwoCodes};
use super::oidc_providers::{
    ApiServerParams, ClientId, KeySource, NewProviderParams, SsoParams, SubjectName, Thumbprints,
};
use super::{
    AbsentResourceParams, AccessKeyParams, AttachmentParams, BoundCertificate, ContextKeysParams, ExplainParams,
    InlinePolicyParams, ListAttachmentsParams, ListByPathParams, ListEntitiesParams, ListPoliciesParams, Membership,
    NewAccessKey, NewGroupParams, NewPolicyParams, NewRoleParams, NewUserParams, NewVersion, Page, PolicyVersionParams,
    PutInlinePolicyParams, RenamedGroup, RenamedUser, SimulationParams, UpdateRoleParams,
};

/// The request fields that map to condition keys.
pub(crate) trait RequestConditionKeys {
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

macro_rules! no_condition_keys {
    ($($asked:ty),+ $(,)?) => {
        $(impl RequestConditionKeys for $asked {})+
    };
}

no_condition_keys!(
    (),
    AbsentResourceParams,
    AccessKeyParams,
    AccessKeyId,
    Arc<str>,
    BoundCertificate,
    UpdateRoleParams,
    ClientId,
    ExplainParams,
    ContextKeysParams,
    InlinePolicyParams,
    PutInlinePolicyParams,
    KeySource,
    ListAttachmentsParams,
    ListEntitiesParams,
    ListMfaDevicesParams,
    ListPoliciesParams,
    ListByPathParams,
    Membership,
    MfaDeviceSerial,
    NewAccessKey,
    NewGroupParams,
    NewVersion,
    Option<ApiServerParams>,
    Option<SsoParams>,
    SubjectName,
    Page,
    RenamedGroup,
    RenamedUser,
    SimulationParams,
    Thumbprints,
    TwoCodes,
    PolicyVersionParams,
);

impl RequestConditionKeys for NewUserParams {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }

    fn boundary(&self) -> Option<&str> {
        self.boundary.as_deref()
    }
}

impl RequestConditionKeys for NewRoleParams {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }

    fn boundary(&self) -> Option<&str> {
        self.boundary.as_deref()
    }
}

impl RequestConditionKeys for NewPolicyParams {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }
}

impl RequestConditionKeys for Vec<Tag> {
    fn tags(&self) -> &[Tag] {
        self
    }
}

impl RequestConditionKeys for Vec<Arc<str>> {
    fn tag_keys(&self) -> &[Arc<str>] {
        self
    }
}

impl RequestConditionKeys for AttachmentParams {
    fn policy_arn(&self) -> Option<&str> {
        (self.usage == Usage::Permissions).then_some(self.policy_arn.as_str())
    }

    fn boundary(&self) -> Option<&str> {
        (self.usage == Usage::Boundary).then_some(self.policy_arn.as_str())
    }
}

impl RequestConditionKeys for NewMfaDeviceParams {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }
}

impl RequestConditionKeys for NewProviderParams {
    fn tags(&self) -> &[Tag] {
        &self.tags
    }
}
