//! Operations on the resource policies of secrets.

use proto::secrets::v1 as pb;

use crate::client::Client;
use crate::error::Error;
use crate::retry::RetryPolicy;
use crate::secrets::ChangedSecret;

/// A request to set or replace a secret's resource policy.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct PutResourcePolicy(pb::PutResourcePolicyRequest);

impl PutResourcePolicy {
    /// Creates a request from a secret's name or ARN and a JSON policy document.
    pub fn new(secret_id: impl Into<String>, resource_policy: impl Into<String>) -> Self {
        let secret_id = secret_id.into();
        let resource_policy = resource_policy.into();
        Self(pb::PutResourcePolicyRequest { secret_id, resource_policy, ..Default::default() })
    }

    /// Rejects the policy if it grants public access to the secret.
    pub const fn block_public_policy(mut self) -> Self {
        self.0.block_public_policy = true;
        self
    }
}

/// A secret's resource policy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResourcePolicy {
    /// The secret's ARN.
    pub arn: String,
    /// The secret's name.
    pub name: String,
    /// The policy exactly as it was submitted, or `None` if the secret has none.
    pub resource_policy: Option<String>,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

/// A problem found while validating a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PolicyFinding {
    /// The name of the failed check.
    pub check_name: String,
    /// A description of the problem.
    pub error_message: String,
}

impl Client {
    /// Sets or replaces a secret's resource policy.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn put_resource_policy(&self, request: PutResourcePolicy) -> Result<ChangedSecret, Error> {
        let response = self.cluster.call(RetryPolicy::Never, request.0).await?;
        let pb::PutResourcePolicyResponse { arn, name, policy_name: _, applied_index } = response;
        Ok(ChangedSecret { arn, name, applied_index })
    }

    /// Returns a secret's resource policy. `secret_id` is a name or ARN.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn get_resource_policy(&self, secret_id: impl Into<String>) -> Result<ResourcePolicy, Error> {
        let message = pb::GetResourcePolicyRequest { secret_id: secret_id.into(), policy_name: None };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        let pb::GetResourcePolicyResponse { arn, name, resource_policy, policy_name: _, applied_index } = response;
        Ok(ResourcePolicy { arn, name, resource_policy, applied_index })
    }

    /// Deletes a secret's resource policy, if it has one. `secret_id` is a name or ARN.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails. It has no idempotency token, so it is not retried if its outcome is
    /// unknown.
    pub async fn delete_resource_policy(&self, secret_id: impl Into<String>) -> Result<ChangedSecret, Error> {
        let message = pb::DeleteResourcePolicyRequest { secret_id: secret_id.into(), policy_name: None };
        let response = self.cluster.call(RetryPolicy::Never, message).await?;
        let pb::DeleteResourcePolicyResponse { arn, name, policy_name: _, applied_index } = response;
        Ok(ChangedSecret { arn, name, applied_index })
    }

    /// Validates a resource policy, optionally for a specific secret. An empty result means that the policy passed.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails or the policy is malformed.
    pub async fn validate_resource_policy(
        &self,
        secret_id: Option<String>,
        resource_policy: impl Into<String>,
    ) -> Result<Vec<PolicyFinding>, Error> {
        let message = pb::ValidateResourcePolicyRequest { secret_id, resource_policy: resource_policy.into() };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        let finding = |pb::ValidationError { check_name, error_message }| PolicyFinding { check_name, error_message };
        Ok(response.validation_errors.into_iter().map(finding).collect())
    }

    /// Lists a secret's policy names: `default` if it has a policy, otherwise none.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn list_resource_policies(&self, secret_id: impl Into<String>) -> Result<Vec<String>, Error> {
        let message = pb::ListResourcePoliciesRequest { secret_id: secret_id.into(), ..Default::default() };
        let response = self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(response.resource_policies.into_iter().map(|policy| policy.policy_name).collect())
    }
}
