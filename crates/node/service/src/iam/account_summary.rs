//! `GetAccountSummary`: an account's IAM entity counts and quotas.

use std::collections::BTreeMap;

use state::Owner;
use types::{ApiError, IdentityKind, limits};

use super::messages::{GetAccountSummaryInput, GetAccountSummaryOutput};
use super::validate::{IdentityRequest, get_account_summary};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};

use_case! {
    GetAccountSummary(GetAccountSummaryInput => IdentityRequest<()>) -> GetAccountSummaryOutput = get_account_summary;
}

impl Read for GetAccountSummary {
    async fn act(_: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let account = ctx.namespace.account;
        let state = ctx.state();
        let count = |kind| state.identity_count(account, kind);
        let root_has_keys = state.access_keys_of(&Owner::Root(account)).next().is_some();
        let counts = [
            ("Users", count(IdentityKind::User)),
            ("UsersQuota", limits::USERS_PER_ACCOUNT),
            ("Groups", count(IdentityKind::Group)),
            ("GroupsQuota", limits::GROUPS_PER_ACCOUNT),
            ("Roles", count(IdentityKind::Role)),
            ("RolesQuota", limits::ROLES_PER_ACCOUNT),
            ("Policies", count(IdentityKind::Policy)),
            ("PoliciesQuota", limits::POLICIES_PER_ACCOUNT),
            ("PolicySizeQuota", limits::MANAGED_POLICY_CHARS),
            ("PolicyVersionsInUse", state.policy_version_count(account)),
            ("VersionsPerPolicyQuota", limits::POLICY_VERSIONS),
            ("UserPolicySizeQuota", limits::USER_INLINE_CHARS),
            ("GroupPolicySizeQuota", limits::GROUP_INLINE_CHARS),
            ("RolePolicySizeQuota", limits::ROLE_INLINE_CHARS),
            ("AssumeRolePolicySizeQuota", limits::TRUST_POLICY_CHARS),
            ("GroupsPerUserQuota", limits::GROUPS_PER_USER),
            ("AccessKeysPerUserQuota", limits::ACCESS_KEYS_PER_USER),
            ("AttachedPoliciesPerUserQuota", limits::ATTACHED_POLICIES),
            ("AttachedPoliciesPerGroupQuota", limits::ATTACHED_POLICIES),
            ("AttachedPoliciesPerRoleQuota", limits::ATTACHED_POLICIES),
            ("AccountAccessKeysPresent", usize::from(root_has_keys)),
        ];
        let summary_map: BTreeMap<_, _> = counts.into_iter().map(|(name, count)| (name, count as u64)).collect();
        Ok(GetAccountSummaryOutput { summary_map })
    }
}
