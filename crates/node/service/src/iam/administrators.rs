//! Detects changes that affect root or administrators, so that they can be logged.
//!
//! An administrator is a principal whose policies allow it to change the cluster or to grant permissions. Conditions,
//! resources and permissions boundaries are ignored, since an extra log line is better than a missing one.

use policy::{ANALYSIS_STEPS, Kind, Policy, Steps};
use state::{CertificateName, Holder, IdentityChange, Owner, State};
use types::{IdentityKind, Principal, UniqueId};

use crate::pipeline::authorize::Action;

/// Actions that change the cluster or allow privilege escalation.
const ADMIN_ACTIONS: &[Action] = &[
    Action::AddNode,
    Action::RemoveNode,
    Action::HoldUpgrade,
    Action::FinalizeUpgrade,
    Action::RevertUpgrade,
    Action::SetAuthority,
    Action::DropAuthority,
    Action::SetClientAuthority,
    Action::CreateBackup,
    Action::SetBackupSchedule,
    Action::RemoveBackupSchedule,
    Action::SetQuota,
    Action::RepairTime,
    Action::UpdateSettings,
    Action::CreateAccount,
    Action::CloseAccount,
    Action::ReopenAccount,
    Action::CreateRotator,
    Action::DeleteRotator,
    Action::SealCluster,
    Action::ChangeKeyring,
    Action::AttachUserPolicy,
    Action::AttachGroupPolicy,
    Action::AttachRolePolicy,
    Action::PutUserPolicy,
    Action::PutGroupPolicy,
    Action::PutRolePolicy,
    Action::AddUserToGroup,
    Action::CreatePolicyVersion,
    Action::SetDefaultPolicyVersion,
    Action::UpdateAssumeRolePolicy,
    Action::DeleteUserPermissionsBoundary,
    Action::DeleteRolePermissionsBoundary,
    Action::PutUserPermissionsBoundary,
    Action::PutRolePermissionsBoundary,
    Action::BindCertificate,
    Action::CreateOpenIDConnectProvider,
    Action::UpdateOpenIDConnectProviderKeys,
    Action::UpdateOpenIDConnectProviderSignIn,
];

/// Describes the subject of a change that affects root or an administrator, or returns `None` for any other change.
/// `state` is the state before the change.
pub(crate) fn admin_change_subject(change: &IdentityChange, state: &State) -> Option<String> {
    let steps = &Steps::new(ANALYSIS_STEPS);
    let of = |id: &UniqueId| arn(id, state);
    let with = |id: &UniqueId, policy| Some(format!("{}, {}", of(id)?, state.policy_arn(policy)?));
    match change {
        IdentityChange::AttachPolicy { to: id, policy } | IdentityChange::DetachPolicy { from: id, policy } => {
            with(id, *policy)
                .filter(|_| state.load_managed_policy(*policy).is_some_and(|named| grants_admin(&named.policy, steps)))
        }
        IdentityChange::PutInlinePolicy { of: id, name, document } => of(id)
            .filter(|_| document_grants_admin(document, steps) || inline_policy_grants_admin(id, name, state, steps)),
        IdentityChange::DeleteInlinePolicy { of: id, name } => {
            of(id).filter(|_| inline_policy_grants_admin(id, name, state, steps))
        }
        IdentityChange::AddUserToGroup { user, group } | IdentityChange::RemoveUserFromGroup { user, group } => {
            let both = format!("{}, {}", of(user)?, of(group)?);
            administers(group, state, steps).then_some(both)
        }
        IdentityChange::CreatePolicyVersion { policy, document, set_default: true } => {
            of(policy).filter(|_| document_grants_admin(document, steps) || administers(policy, state, steps))
        }
        IdentityChange::SetDefaultPolicyVersion { policy, version } => {
            let next = state.managed_policy(policy)?.version(*version)?;
            of(policy).filter(|_| grants_admin(&next.document.parsed(), steps) || administers(policy, state, steps))
        }
        IdentityChange::UpdateTrustPolicy { role: id, .. }
        | IdentityChange::SetBoundary { of: id, .. }
        | IdentityChange::DeleteBoundary(id) => of(id).filter(|_| administers(id, state, steps)),
        IdentityChange::CreateAccessKey { owner, id, .. } => of_owner(owner, id.as_str(), state, steps),
        IdentityChange::UpdateAccessKey { id, .. } | IdentityChange::DeleteAccessKey(id) => {
            of_owner(&state.access_key(id)?.owner, id.as_str(), state, steps)
        }
        IdentityChange::BindCertificate(new) => of_certificate(&new.name, &new.holder, state),
        IdentityChange::UnbindCertificate(name) => of_certificate(name, &state.binding(name)?.holder, state),
        IdentityChange::CreateOidcProvider(facts) | IdentityChange::ChangeOidcProvider(facts) => {
            Some(facts.arn.as_ref().to_owned())
        }
        IdentityChange::DeleteOidcProvider(arn)
        | IdentityChange::ReviewTokens { provider: arn, .. }
        | IdentityChange::ConfigureSso { provider: arn, .. } => Some(arn.as_ref().to_owned()),
        IdentityChange::CreateUser(_)
        | IdentityChange::UpdateUser { .. }
        | IdentityChange::DeleteUser(_)
        | IdentityChange::CreateGroup(_)
        | IdentityChange::UpdateGroup { .. }
        | IdentityChange::DeleteGroup(_)
        | IdentityChange::CreateRole(_)
        | IdentityChange::UpdateRole { .. }
        | IdentityChange::DeleteRole(_)
        | IdentityChange::CreatePolicy(_)
        | IdentityChange::DeletePolicy(_)
        | IdentityChange::CreatePolicyVersion { set_default: false, .. }
        | IdentityChange::DeletePolicyVersion { .. }
        | IdentityChange::Tag { .. }
        | IdentityChange::Untag { .. }
        | IdentityChange::RevokeSessions(_)
        | IdentityChange::RevokeSubject(_)
        | IdentityChange::RevokeRootSessions
        | IdentityChange::CreateMfaDevice(_)
        | IdentityChange::DeleteMfaDevice(_)
        | IdentityChange::ChangeMfaDevice { .. }
        | IdentityChange::TagMfaDevice { .. } => None,
    }
}

fn arn(id: &UniqueId, state: &State) -> Option<String> {
    match id.kind() {
        IdentityKind::User => state.user(id).map(|user| user.arn()),
        IdentityKind::Group => state.group(id).map(|group| group.arn()),
        IdentityKind::Role => state.role(id).map(|role| role.arn()),
        IdentityKind::Policy => state.managed_policy(id).map(|policy| policy.arn().to_owned()),
    }
}

fn of_owner(owner: &Owner, key: &str, state: &State, steps: &Steps) -> Option<String> {
    let owner = match owner {
        Owner::Root(account) => Principal::Root(*account).arn(),
        Owner::User(id) => arn(id, state).filter(|_| administers(id, state, steps))?,
    };
    Some(format!("{owner}, {key}"))
}

/// Every certificate binding is logged: they are rare, and a URI says little about its holder's permissions.
fn of_certificate(name: &CertificateName, holder: &Holder, state: &State) -> Option<String> {
    let holder = match holder {
        Holder::Root(account) => Principal::Root(*account).arn(),
        Holder::User(id) | Holder::Role { role: id, .. } => arn(id, state)?,
    };
    Some(format!("{holder}, {}", name.text()))
}

/// Returns whether an identity is an administrator through its own policies or those of its groups. For a managed
/// policy, returns whether it grants administrative access.
fn administers(id: &UniqueId, state: &State, steps: &Steps) -> bool {
    if id.kind() == IdentityKind::Policy {
        let in_force = state.managed_policy(id).and_then(|policy| policy.default_version());
        return in_force.is_some_and(|version| grants_admin(&version.document.parsed(), steps));
    }
    let by_own = state.permissions(id).is_some_and(|permissions| {
        permissions.inline.iter().any(|inline| grants_admin(&inline.document.parsed(), steps))
            || permissions
                .attached
                .iter()
                .filter_map(|attached| state.load_managed_policy(*attached))
                .any(|named| grants_admin(&named.policy, steps))
    });
    by_own || state.user(id).is_some_and(|user| user.groups.iter().any(|group| administers(group, state, steps)))
}

fn inline_policy_grants_admin(of: &UniqueId, name: &types::PolicyName, state: &State, steps: &Steps) -> bool {
    let inline = state.permissions(of).and_then(|permissions| permissions.inline_named(name));
    inline.is_some_and(|inline| grants_admin(&inline.document.parsed(), steps))
}

fn document_grants_admin(document: &str, steps: &Steps) -> bool {
    Policy::parse(document, Kind::Identity).is_ok_and(|policy| grants_admin(&policy, steps))
}

fn grants_admin(policy: &Policy, steps: &Steps) -> bool {
    // A policy that is too complex to analyze may grant anything.
    policy.has_allow_for_any(steps, ADMIN_ACTIONS).unwrap_or(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_policy_is_detected_in_any_form() {
        for (statement, expected) in [
            (r#""Effect":"Allow","Action":"*""#, true),
            (r#""Effect":"Allow","Action":"conclave:*""#, true),
            (r#""Effect":"Allow","Action":["secretsmanager:*","Conclave:addnode"]"#, true),
            (r#""Effect":"Allow","Action":"iam:Attach*""#, true),
            (r#""Effect":"Allow","Action":"iam:*Policy""#, true),
            (r#""Effect":"Allow","Action":"iam:*AccessKey*""#, false),
            (r#""Effect":"Allow","NotAction":["iam:?*","conclave:**"]"#, false),
            (r#""Effect":"Allow","NotAction":"secretsmanager:*""#, true),
            (r#""Effect":"Allow","NotAction":["iam:*","conclave:*"]"#, false),
            (r#""Effect":"Allow","NotAction":["iam:*","conclave:*x"]"#, true),
            (r#""Effect":"Allow","Action":"*","Condition":{"Bool":{"aws:MultiFactorAuthPresent":"true"}}"#, true),
            (
                r#""Effect":"Allow","Action":["secretsmanager:*","kms:*","iam:Get*","iam:List*","conclave:Describe*"]"#,
                false,
            ),
            (r#""Effect":"Allow","Action":["iam:CreateAccessKey","conclave:ListRotators"]"#, false),
            (r#""Effect":"Deny","Action":"*""#, false),
        ] {
            let document = format!(r#"{{"Version":"2012-10-17","Statement":{{{statement},"Resource":"*"}}}}"#);
            assert!(Policy::parse(&document, Kind::Identity).is_ok(), "{document}");
            assert_eq!(document_grants_admin(&document, &Steps::new(ANALYSIS_STEPS)), expected, "{document}");
        }
    }
}
