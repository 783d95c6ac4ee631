//! Response types for the resource policies of secrets.

use std::sync::Arc;

use api::{Entries, Value, responses};
use types::{SecretArn, SecretName};

/// The name of a secret's only resource policy.
pub const DEFAULT_POLICY_NAME: &str = "default";

/// The response of PutResourcePolicy and DeleteResourcePolicy.
#[derive(Clone, Debug)]
pub struct ResourcePolicyOutput {
    pub arn: SecretArn,
    pub name: SecretName,
}

#[derive(Clone, Debug)]
pub struct GetResourcePolicyOutput {
    pub arn: SecretArn,
    pub name: SecretName,
    /// The policy, byte for byte as submitted.
    pub resource_policy: Option<Arc<str>>,
}

/// Validation passes if there are no findings.
#[derive(Clone, Debug)]
pub struct ValidateResourcePolicyOutput {
    pub validation_errors: Vec<PolicyFinding>,
}

/// A problem that policy validation found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyFinding {
    pub check_name: &'static str,
    pub error_message: &'static str,
}

/// Never paginated: the first page has all of a secret's policies.
#[derive(Clone, Debug)]
pub struct ListResourcePoliciesOutput {
    pub policy_names: Vec<&'static str>,
}

struct PolicyListEntry(&'static str);

responses! {
    ResourcePolicyOutput: |secret| {
        "ARN": secret.arn,
        "Name": secret.name,
        "PolicyName": DEFAULT_POLICY_NAME,
    }
    GetResourcePolicyOutput: |got| {
        "ARN": got.arn,
        "Name": got.name,
        "ResourcePolicy": got.resource_policy,
        "PolicyName": DEFAULT_POLICY_NAME,
    }
    ValidateResourcePolicyOutput: |validated| {
        "PolicyValidationPassed": validated.validation_errors.is_empty(),
        "ValidationErrors": validated.validation_errors,
    }
    PolicyFinding: |finding| {
        "CheckName": finding.check_name,
        "ErrorMessage": finding.error_message,
    }
    ListResourcePoliciesOutput: |page| {
        "ResourcePolicies": Entries(&page.policy_names, |name, to| to(Value::Object(&PolicyListEntry(name)))),
    }
    PolicyListEntry: |policy| {
        "PolicyName": policy.0,
    }
}
