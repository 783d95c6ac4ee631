//! Maps rejected identity changes to AWS's IAM error codes and messages.

use state::IdentityRefusal;
use types::{ApiError, ErrorCode, Reason, limits};

use super::validate::Entity;

/// Converts a rejection into an API error about `entity`.
pub(super) fn refusal(rejection: IdentityRefusal, entity: &Entity) -> ApiError {
    use ErrorCode::{
        DeleteConflict, EntityAlreadyExists, InvalidAuthenticationCode, InvalidInput, LimitExceeded,
        MalformedPolicyDocument, NoSuchEntity,
    };
    use IdentityRefusal as Refusal;
    let (code, text) = match rejection {
        Refusal::NoSuchInlinePolicy => (NoSuchEntity, "The inline policy cannot be found.".to_owned()),
        Refusal::NoSuchAttachment => (NoSuchEntity, "The policy is not attached.".to_owned()),
        Refusal::NoSuchVersion => (NoSuchEntity, "The policy has no such version.".to_owned()),
        Refusal::NoSuchBoundary => (NoSuchEntity, "There is no permissions boundary.".to_owned()),
        Refusal::EntityAlreadyExists if matches!(entity, Entity::OidcProvider(_)) => return ApiError::PROVIDER_EXISTS,
        Refusal::EntityAlreadyExists => (EntityAlreadyExists, exists(entity)),
        Refusal::MustDeleteAccessKeys => (DeleteConflict, must("delete access keys")),
        Refusal::MustDetachPolicies => (DeleteConflict, must("detach all policies")),
        Refusal::MustDeleteInlinePolicies => (DeleteConflict, must("delete policies")),
        Refusal::MustLeaveGroups => (DeleteConflict, must("remove user from all groups")),
        Refusal::MustRemoveUsers => (DeleteConflict, must("remove users from group")),
        Refusal::MustUnbindCertificates => (DeleteConflict, must("unbind client certificates")),
        Refusal::PolicyIsAttached => (DeleteConflict, "Cannot delete a policy attached to entities.".to_owned()),
        Refusal::PolicyIsBoundary => {
            (DeleteConflict, "Cannot delete a policy that is used as a permissions boundary.".to_owned())
        }
        Refusal::MustDeleteVersions => (
            DeleteConflict,
            "This policy has more than one version. Before you delete a policy, you must delete the policy's versions. \
             The default version is deleted with the policy."
                .to_owned(),
        ),
        Refusal::VersionIsDefault => (DeleteConflict, "Cannot delete the default version of a policy.".to_owned()),
        Refusal::UserQuota => (LimitExceeded, quota("UsersPerAccount", limits::USERS_PER_ACCOUNT)),
        Refusal::GroupQuota => (LimitExceeded, quota("GroupsPerAccount", limits::GROUPS_PER_ACCOUNT)),
        Refusal::RoleQuota => (LimitExceeded, quota("RolesPerAccount", limits::ROLES_PER_ACCOUNT)),
        Refusal::PolicyQuota => (LimitExceeded, quota("PoliciesPerAccount", limits::POLICIES_PER_ACCOUNT)),
        Refusal::AccessKeyQuota => (LimitExceeded, quota("AccessKeysPerUser", limits::ACCESS_KEYS_PER_USER)),
        Refusal::GroupsPerUserQuota => (LimitExceeded, quota("GroupsPerUser", limits::GROUPS_PER_USER)),
        Refusal::AttachmentQuota => (LimitExceeded, quota(attachments(entity), limits::ATTACHED_POLICIES)),
        Refusal::VersionQuota => {
            let text = format!(
                "A managed policy can have up to {} versions. Before you create a new version, you must delete an \
                 existing version.",
                limits::POLICY_VERSIONS
            );
            return ApiError::new(LimitExceeded, text).with_reason(Reason::TooManyPolicyVersions);
        }
        Refusal::InlineQuota => (LimitExceeded, inline(entity)),
        Refusal::PolicyTooLong => (LimitExceeded, quota("PolicySize", limits::MANAGED_POLICY_CHARS)),
        Refusal::TrustPolicyTooLong => (LimitExceeded, quota("ACLSizePerRole", limits::TRUST_POLICY_CHARS)),
        Refusal::TagQuota => (LimitExceeded, quota("TagsPerEntity", limits::TAGS_PER_IDENTITY)),
        Refusal::BindingQuota => (LimitExceeded, no_more_certificates()),
        Refusal::BadCertificateName => (InvalidInput, "The certificate name is empty or too long.".to_owned()),
        Refusal::MalformedPolicyDocument => (MalformedPolicyDocument, "Syntax errors in policy.".to_owned()),
        Refusal::InvalidPrincipal => {
            (MalformedPolicyDocument, "Invalid principal in policy: it names a user or role that does not exist.".to_owned())
        }
        Refusal::MustDeactivateMfaDevices => (DeleteConflict, must("delete MFA device")),
        Refusal::MfaDeviceInUse => match entity {
            Entity::MfaDevice(_) => {
                (DeleteConflict, "MFA VirtualDevice in use. Must deactivate first.".to_owned())
            }
            _ => (EntityAlreadyExists, "MFA Device is already in use.".to_owned()),
        },
        Refusal::MfaCodeUsed => {
            (InvalidAuthenticationCode, "Authentication code for device is not valid: it was already used.".to_owned())
        }
        Refusal::MfaDeviceRests => {
            (InvalidAuthenticationCode, "The MFA device is temporarily locked after too many wrong codes. Try again later.".to_owned())
        }
        Refusal::MfaDeviceQuota => (LimitExceeded, quota("MFADevices", limits::MFA_DEVICES_PER_ACCOUNT)),
        Refusal::MfaDevicesPerUserQuota => (LimitExceeded, quota("MfaDevicesPerUser", limits::MFA_DEVICES_PER_USER)),
        Refusal::OidcProviderQuota => {
            (LimitExceeded, quota("OpenIdConnectProvidersPerAccount", limits::OIDC_PROVIDERS_PER_ACCOUNT))
        }
        Refusal::WrongKind => (InvalidInput, "The operation does not apply to this type of entity.".to_owned()),
    };
    ApiError::new(code, text)
}

fn must(what: &str) -> String {
    format!("Cannot delete entity, must {what} first.")
}

fn quota(name: &str, max: usize) -> String {
    format!("Cannot exceed quota for {name}: {max}")
}

fn exists(entity: &Entity) -> String {
    match entity {
        Entity::NewUser(_, name) => format!("User with name {name} already exists."),
        Entity::NewGroup(_, name) => format!("Group with name {name} already exists."),
        Entity::NewRole(_, name) => format!("Role with name {name} already exists."),
        Entity::NewPolicy(_, name) => {
            format!("A policy called {name} already exists. Duplicate names are not allowed.")
        }
        Entity::MfaDevice(_) => "MFA device already exists.".to_owned(),
        _ => "An entity with that name already exists.".to_owned(),
    }
}

fn no_more_certificates() -> String {
    let of_tenant = limits::TENANT_CERTIFICATE_BINDINGS;
    let max = limits::CERTIFICATE_BINDINGS;
    format!(
        "No more client certificates can be bound. The limit is {of_tenant} per tenant account, {} for all tenants \
         together and {max} for the cluster, not counting the first certificate of each account.",
        max / 2
    )
}

const fn attachments(entity: &Entity) -> &'static str {
    match entity {
        Entity::Group(_) => "PoliciesPerGroup",
        Entity::Role(_) => "PoliciesPerRole",
        _ => "PoliciesPerUser",
    }
}

fn inline(entity: &Entity) -> String {
    let (what, name, max) = match entity {
        Entity::User(name) => ("user", name.as_str(), limits::USER_INLINE_CHARS),
        Entity::Group(name) => ("group", name.as_str(), limits::GROUP_INLINE_CHARS),
        Entity::Role(name) => ("role", name.as_str(), limits::ROLE_INLINE_CHARS),
        _ => ("entity", "", limits::ROLE_INLINE_CHARS),
    };
    format!("Maximum policy size of {max} bytes exceeded for {what} {name}")
}

#[cfg(test)]
mod tests {
    use types::UserName;

    use super::*;

    #[test]
    fn every_rejection_maps_to_iam_error() {
        let entity = Entity::User(UserName::parse("anna").unwrap());
        for known in IdentityRefusal::ALL {
            let error = refusal(*known, &entity);
            assert!(!error.message.is_empty(), "{known:?}");
            assert!(
                matches!(error.code.http_status(), 400 | 403 | 404 | 409) || error.code == ErrorCode::LimitExceeded
            );
        }
        let inline = refusal(IdentityRefusal::InlineQuota, &entity);
        assert_eq!(inline.message, "Maximum policy size of 2048 bytes exceeded for user anna");
    }
}
