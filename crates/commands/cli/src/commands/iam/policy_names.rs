//! Accepts the name of a managed policy wherever the API requires its ARN.

use client::ErrorCode;
use client::identity::{ListPoliciesRequest, Policy};
use types::report::Usage;

use super::args::{AttachmentCommand, IamCommand, ManagedPolicyCommand, RoleCommand, UserCommand};
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::{not_found, with_hint};

/// Replaces a policy name in `command` with the policy's ARN.
pub(super) async fn resolve(command: &mut IamCommand, connection: &Connection) -> anyhow::Result<()> {
    let Some(policy) = policy_argument(command).filter(|policy| !policy.starts_with("arn:")) else {
        return Ok(());
    };
    // The default scope includes the built-in policies and those of the caller's account.
    let listing = connect(connection)?.list(ListPoliciesRequest::default());
    let policies = listing.all().await.map_err(|error| match error.code() {
        Some(ErrorCode::AccessDenied) => {
            with_hint(error.into(), "pass the policy's ARN, which makes iam:ListPolicies unnecessary".to_owned())
        }
        _ => error.into(),
    })?;
    *policy = find(policy, &policies)?;
    Ok(())
}

fn policy_argument(command: &mut IamCommand) -> Option<&mut String> {
    match command {
        IamCommand::ManagedPolicies(
            ManagedPolicyCommand::GetPolicy { policy_arn, .. }
            | ManagedPolicyCommand::DeletePolicy { policy_arn, .. }
            | ManagedPolicyCommand::CreatePolicyVersion { policy_arn, .. }
            | ManagedPolicyCommand::GetPolicyVersion { policy_arn, .. }
            | ManagedPolicyCommand::ListPolicyVersions { policy_arn, .. }
            | ManagedPolicyCommand::DeletePolicyVersion { policy_arn, .. }
            | ManagedPolicyCommand::SetDefaultPolicyVersion { policy_arn, .. }
            | ManagedPolicyCommand::TagPolicy { policy_arn, .. }
            | ManagedPolicyCommand::UntagPolicy { policy_arn, .. }
            | ManagedPolicyCommand::ListPolicyTags { policy_arn, .. }
            | ManagedPolicyCommand::ListEntitiesForPolicy { policy_arn, .. },
        )
        | IamCommand::Attachments(
            AttachmentCommand::AttachUserPolicy { policy_arn, .. }
            | AttachmentCommand::DetachUserPolicy { policy_arn, .. }
            | AttachmentCommand::AttachGroupPolicy { policy_arn, .. }
            | AttachmentCommand::DetachGroupPolicy { policy_arn, .. }
            | AttachmentCommand::AttachRolePolicy { policy_arn, .. }
            | AttachmentCommand::DetachRolePolicy { policy_arn, .. }
            | AttachmentCommand::PutUserPermissionsBoundary { permissions_boundary: policy_arn, .. }
            | AttachmentCommand::PutRolePermissionsBoundary { permissions_boundary: policy_arn, .. },
        )
        | IamCommand::Users(UserCommand::CreateUser { permissions_boundary: Some(policy_arn), .. })
        | IamCommand::Roles(RoleCommand::CreateRole { permissions_boundary: Some(policy_arn), .. }) => Some(policy_arn),
        _ => None,
    }
}

/// Returns the ARN of the only policy with this name. An account's policy can have the name of a built-in one, and
/// guessing between them could grant the wrong permissions.
fn find(name: &str, policies: &[Policy]) -> anyhow::Result<String> {
    let named = policies.iter().filter(|policy| policy.policy_name.eq_ignore_ascii_case(name));
    let arns: Vec<&str> = named.map(|policy| policy.arn.as_str()).collect();
    match arns[..] {
        [arn] => Ok(arn.to_owned()),
        [] => {
            let message = format!("there is no managed policy {name}; see `conclave iam list-policies`");
            Err(not_found(ErrorCode::NoSuchEntity, message).into())
        }
        _ => Err(Usage(format!("several policies are named {name}: specify one by ARN, {}", arns.join(" or "))).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_unique_name_is_resolved() {
        let policy = |account: &str, name: &str| Policy {
            policy_name: name.to_owned(),
            arn: format!("arn:aws:iam::{account}:policy/{name}"),
            ..Policy::default()
        };
        let mut policies = vec![policy("aws", "ReadOnlyAccess"), policy("123456789012", "billing")];
        assert_eq!(find("readonlyaccess", &policies).unwrap(), "arn:aws:iam::aws:policy/ReadOnlyAccess");
        assert!(find("bill", &policies).unwrap_err().to_string().contains("there is no managed policy bill"));
        policies.push(policy("123456789012", "ReadOnlyAccess"));
        assert!(find("ReadOnlyAccess", &policies).unwrap_err().is::<Usage>());
    }
}
