//! Classifies audit records as the events of the `Conclave/Security` metrics.

use audit::{ActorKind, Record, UNAUTHENTICATED, Value};
use types::{ErrorCode, Reason};

/// Error codes that indicate failed authentication.
const AUTHENTICATION_ERRORS: [ErrorCode; 6] = [
    ErrorCode::UnrecognizedClient,
    ErrorCode::InvalidSignature,
    ErrorCode::IncompleteSignature,
    ErrorCode::MissingAuthenticationToken,
    ErrorCode::ExpiredToken,
    ErrorCode::InvalidIdentityToken,
];
/// The actions that always change a policy, a permissions boundary or a grant.
const POLICY_CHANGES: &[&str] = &[
    "iam:AttachGroupPolicy",
    "iam:AttachRolePolicy",
    "iam:AttachUserPolicy",
    "iam:CreatePolicy",
    "iam:CreatePolicyVersion",
    "iam:DeleteGroupPolicy",
    "iam:DeletePolicy",
    "iam:DeletePolicyVersion",
    "iam:DeleteRolePermissionsBoundary",
    "iam:DeleteRolePolicy",
    "iam:DeleteUserPermissionsBoundary",
    "iam:DeleteUserPolicy",
    "iam:DetachGroupPolicy",
    "iam:DetachRolePolicy",
    "iam:DetachUserPolicy",
    "iam:PutGroupPolicy",
    "iam:PutRolePermissionsBoundary",
    "iam:PutRolePolicy",
    "iam:PutUserPermissionsBoundary",
    "iam:PutUserPolicy",
    "iam:SetDefaultPolicyVersion",
    "iam:UpdateAssumeRolePolicy",
    "kms:CreateGrant",
    "kms:PutKeyPolicy",
    "kms:RetireGrant",
    "kms:RevokeGrant",
    "secretsmanager:DeleteResourcePolicy",
    "secretsmanager:PutResourcePolicy",
];

/// The regions in whose metrics an event counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// All regions. Identities and permissions belong to the account, so a caller's choice of region hides nothing.
    Account,
    /// The region of the request and, for a replicated secret, the secret's other regions.
    Resource,
}

/// Returns the name and scope of each metric that counts the record.
pub(super) fn events(record: &Record) -> impl Iterator<Item = (&'static str, Scope)> {
    let (code, reason) = record.failure.as_ref().map_or(("", None), |failure| (&failure.code, failure.reason));
    let scope = if record.is_global() { Scope::Account } else { Scope::Resource };
    let events = [
        ("FailedAuthentication", Scope::Account, is_failed_authentication(record)),
        ("RootActivity", Scope::Account, record.actor.kind == ActorKind::Root),
        (
            "PolicyChange",
            Scope::Account,
            !record.read_only && record.outcome().may_have_succeeded() && changes_policy(record),
        ),
        ("AccessDenied", scope, code == "AccessDenied"),
        ("DeletedSecretAccess", scope, reason == Some(Reason::SecretPendingDeletion) && record.is_read_attempt()),
        ("PendingDeletionKeyUse", scope, reason == Some(Reason::KeyPendingDeletion)),
        ("RotationFailed", scope, record.action == "secretsmanager:RotationFailed"),
    ];
    events.into_iter().filter_map(|(metric, scope, has_happened)| has_happened.then_some((metric, scope)))
}

fn is_failed_authentication(record: &Record) -> bool {
    let Some(failure) = &record.failure else { return false };
    failure.code == UNAUTHENTICATED
        || AUTHENTICATION_ERRORS.iter().any(|known| known.aws_name() == failure.code)
        || record.is_failed_sign_in()
}

fn changes_policy(record: &Record) -> bool {
    let names_policy = |(name, value): &(String, Value)| {
        name == "attributeName" && matches!(value, Value::Text(attribute) if attribute == "Policy")
    };
    POLICY_CHANGES.contains(&record.action.as_str())
        || record.action == "sns:SetTopicAttributes" && record.parameters.iter().any(names_policy)
}
