//! Accepts the name of a managed policy wherever the API requires its ARN.

use client::ErrorCode;
use client::identity::{ListPoliciesRequest, Policy};
use types::report::Usage;

use super::args::{AttachmentCommand, IamCommand, ManagedPolicyCommand, RoleCommand, UserCommand};
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::{not_found, with_hint};

/// Replaces a policy name in `command` with the policy's ARN.
pub(super) async fn resolve(command: &mut IamCommand) -> anyhow::Result<()> {
    let Some((policy, connection)) = policy_argument(command).filter(|(policy, _)| !policy.starts_with("arn:")) else {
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

fn policy_argument(command: &mut IamCommand) -> Option<(&mut String, &Connection)> {
    match command {
        IamCommand::ManagedPolicies(
            ManagedPolicyCommand::GetPolicy { policy_arn, connection, .. }
            | ManagedPolicyCommand::DeletePolicy { policy_arn, connection, .. }
            | ManagedPolicyCommand::CreatePolicyVersion { policy_arn, connection, .. }
            | ManagedPolicyCommand::GetPolicyVersion { policy_arn, connection, .. }
            | ManagedPolicyCommand::ListPolicyVersions { policy_arn, connection, .. }
            | ManagedPolicyCommand::DeletePolicyVersion { policy_arn, connection, .. }
            | ManagedPolicyCommand::SetDefaultPolicyVersion { policy_arn, connection, .. }
            | ManagedPolicyCommand::TagPolicy { policy_arn, connection, .. }
            | ManagedPolicyCommand::UntagPolicy { policy_arn, connection, .. }
            | ManagedPolicyCommand::ListPolicyTags { policy_arn, connection, .. }
            | ManagedPolicyCommand::ListEntitiesForPolicy { policy_arn, connection, .. },
        )
        | IamCommand::Attachments(
            AttachmentCommand::AttachUserPolicy { policy_arn, connection, .. }
            | AttachmentCommand::DetachUserPolicy { policy_arn, connection, .. }
            | AttachmentCommand::AttachGroupPolicy { policy_arn, connection, .. }
            | AttachmentCommand::DetachGroupPolicy { policy_arn, connection, .. }
            | AttachmentCommand::AttachRolePolicy { policy_arn, connection, .. }
            | AttachmentCommand::DetachRolePolicy { policy_arn, connection, .. }
            | AttachmentCommand::PutUserPermissionsBoundary { permissions_boundary: policy_arn, connection, .. }
            | AttachmentCommand::PutRolePermissionsBoundary { permissions_boundary: policy_arn, connection, .. },
        )
        | IamCommand::Users(UserCommand::CreateUser { permissions_boundary: Some(policy_arn), connection, .. })
        | IamCommand::Roles(RoleCommand::CreateRole { permissions_boundary: Some(policy_arn), connection, .. }) => {
            Some((policy_arn, connection))
        }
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
