//! Policies of secrets.

use std::sync::Arc;

use api::{Entries, Value, answers};
use types::{SecretArn, SecretName};

/// The one policy that a secret can have.
pub const DEFAULT_POLICY_NAME: &str = "default";

/// The answer of PutResourcePolicy and of DeleteResourcePolicy.
#[derive(Clone, Debug)]
pub struct ResourcePolicyOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
}

/// GetResourcePolicy's answer.
#[derive(Clone, Debug)]
pub struct GetResourcePolicyOutput {
    /// The secret's ARN.
    pub arn: SecretArn,
    /// Name of the secret.
    pub name: SecretName,
    /// The policy, byte for byte as it was given; absent when there is none.
    pub resource_policy: Option<Arc<str>>,
}

/// ValidateResourcePolicy's answer: it passes if nothing was found.
#[derive(Clone, Debug)]
pub struct ValidateResourcePolicyOutput {
    /// Faults of the policy.
    pub validation_errors: Vec<PolicyFinding>,
}

/// Something that a policy does and should not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyFinding {
    /// Name of the check that found it.
    pub check_name: &'static str,
    /// Description of the fault.
    pub error_message: &'static str,
}

/// ListResourcePolicies' answer. All policies of a secret are on its first page.
#[derive(Clone, Debug)]
pub struct ListResourcePoliciesOutput {
    /// Names.
    pub policy_names: Vec<&'static str>,
}

/// A policy in a listing.
struct Listed(&'static str);

answers! {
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
        "ResourcePolicies": Entries(&page.policy_names, |name, to| to(Value::Object(&Listed(name)))),
    }
    Listed: |policy| {
        "PolicyName": policy.0,
    }
}
