//! KMS key policies. A policy is stored and returned as text.

use policy::Policy;
use state::KeyChange;
use types::{AccountId, ApiError, ErrorCode, Namespace};

use super::messages::{GetKeyPolicyInput, GetKeyPolicyOutput, PutKeyPolicyInput};
use super::validate::{self as shape, GetKeyPolicyRequest, PutKeyPolicyRequest};
use super::{arn_of, change, lockout, refusal_of};
use crate::iam::principals::missing_principal;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::find;
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

/// The only valid key policy name.
pub(super) const DEFAULT_NAME: &str = "default";

use_case! {
    PutKeyPolicy(PutKeyPolicyInput => PutKeyPolicyRequest) -> () = shape::put_key_policy;
}

impl Write for PutKeyPolicy {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let key = find(&request.key, ctx)?;
        let read = request.policy.as_ref().map_err(ApiError::clone)?;
        check_no_deleted_principals(&read.policy, ctx)?;
        if !request.bypass_lockout_check {
            lockout::check_lockout(&read.policy, &arn_of(key.id, &ctx.namespace), &ctx.principal)?;
        }
        if let Some(missing) = missing_principal(&read.text, &read.policy, ctx) {
            return Err(shape::malformed(&missing));
        }
        Ok(change(key, KeyChange::Policy(read.text.clone())))
    }

    fn output(applied: state::Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        matches!(applied, state::Applied::KeyChanged { .. }).then_some(())
    }

    fn refused_by_key(rejection: state::KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        refusal_of(rejection, &request.key, Self::ACTION, ctx)
    }
}

/// Rejects a policy that names a deleted user or role by its unique ID, with `MalformedPolicyDocument`.
pub(super) fn check_no_deleted_principals(policy: &Policy, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let Some(id) = ctx.state().unknown_principal_id(policy) else { return Ok(()) };
    let text = format!("Policy contains a statement with one or more invalid principals. {id} no longer exists.");
    Err(ApiError::new(ErrorCode::MalformedPolicyDocument, text))
}

use_case! {
    GetKeyPolicy(GetKeyPolicyInput => GetKeyPolicyRequest) -> GetKeyPolicyOutput = shape::get_key_policy;
}

impl Read for GetKeyPolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = find(&request.key, ctx)?;
        if !request.is_default {
            return Err(ApiError::new(ErrorCode::NotFound, "No such policy exists"));
        }
        let policy = match &key.policy {
            Some(policy) => ctx.state().render_policy(key.account, policy).as_ref().to_owned(),
            None => service_key_policy(&ctx.namespace),
        };
        Ok(GetKeyPolicyOutput { policy, policy_name: DEFAULT_NAME })
    }
}

/// Returns the policy for a key created without one. It grants access to the account, which can then delegate to its
/// principals.
pub(super) fn default_policy(account: AccountId) -> String {
    format!(
        r#"{{
  "Version" : "2012-10-17",
  "Id" : "key-default-1",
  "Statement" : [ {{
    "Sid" : "Enable IAM User Permissions",
    "Effect" : "Allow",
    "Principal" : {{
      "AWS" : "arn:aws:iam::{account}:root"
    }},
    "Action" : "kms:*",
    "Resource" : "*"
  }} ]
}}"#
    )
}

/// Returns the policy of a service-managed key, in the format that AWS uses.
fn service_key_policy(namespace: &Namespace) -> String {
    let Namespace { account, region } = namespace;
    format!(
        r#"{{
  "Version" : "2012-10-17",
  "Id" : "auto-secretsmanager-2",
  "Statement" : [ {{
    "Sid" : "Allow access through AWS Secrets Manager for all principals in the account that are authorized to use AWS Secrets Manager",
    "Effect" : "Allow",
    "Principal" : {{
      "AWS" : "*"
    }},
    "Action" : [ "kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt*", "kms:CreateGrant", "kms:DescribeKey", "kms:GenerateDataKey*" ],
    "Resource" : "*",
    "Condition" : {{
      "StringEquals" : {{
        "kms:CallerAccount" : "{account}",
        "kms:ViaService" : "secretsmanager.{region}.amazonaws.com"
      }}
    }}
  }}, {{
    "Sid" : "Allow direct access to key metadata to the account",
    "Effect" : "Allow",
    "Principal" : {{
      "AWS" : "arn:aws:iam::{account}:root"
    }},
    "Action" : [ "kms:Describe*", "kms:Get*", "kms:List*" ],
    "Resource" : "*"
  }} ]
}}"#
    )
}

#[cfg(test)]
mod tests {
    use policy::Kind;
    use types::Region;

    use super::*;

    #[test]
    fn generated_policies_parse() {
        let namespace =
            Namespace { account: "123456789012".parse().unwrap(), region: Region::parse("us-east-1").unwrap() };
        for text in [default_policy(namespace.account), service_key_policy(&namespace)] {
            assert!(Policy::parse(&text, Kind::Resource).is_ok(), "{text}");
        }
    }
}
