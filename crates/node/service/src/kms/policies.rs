//! KMS key policies. A policy is stored and returned as text.

use state::{EncryptionKey, KeyChange};
use types::{AccountId, ApiError, ErrorCode, Namespace};

use super::messages::{GetKeyPolicyInput, GetKeyPolicyOutput, PutKeyPolicyInput};
use super::validate::{self as shape, GetKeyPolicyRequest, ParsedPolicy, PutKeyPolicyRequest};
use super::{change, refusal_of};
use crate::pipeline::authorize::principals::missing_principal;
use crate::pipeline::authorize::{Authorized, locks_out_of_key};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::find;
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

/// The only valid key policy name.
pub(super) const DEFAULT_NAME: &str = "default";
const LOCKS_OUT: &str = "The new key policy will not allow you to update the key policy in the future.";

use_case! {
    PutKeyPolicy(PutKeyPolicyInput => PutKeyPolicyRequest) -> () = shape::put_key_policy;
}

impl Write for PutKeyPolicy {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let key = find(&request.key, ctx)?;
        let read = request.policy.as_ref().map_err(ApiError::clone)?;
        check_new_policy(key, read, request.bypass_lockout_check, ctx)?;
        Ok(change(key, KeyChange::Policy(read.text.clone())))
    }

    fn output(applied: state::Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        matches!(applied, state::Applied::KeyChanged { .. }).then_some(())
    }

    fn refused_by_key(rejection: state::KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        refusal_of(rejection, &request.key, Self::ACTION, ctx)
    }
}

/// Checks a policy that the caller wants to set on `key`.
///
/// # Errors
/// `MalformedPolicyDocument` if it names a user or role that does not exist, or if the caller could not replace it.
pub(super) fn check_new_policy(
    key: &EncryptionKey,
    new: &ParsedPolicy,
    bypass_lockout_check: bool,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    if let Some(id) = ctx.state().unknown_principal_id(&new.policy) {
        let text = format!("Policy contains a statement with one or more invalid principals. {id} no longer exists.");
        return Err(ApiError::new(ErrorCode::MalformedPolicyDocument, text));
    }
    if !bypass_lockout_check && locks_out_of_key(ctx, key, &new.policy)? {
        return Err(ApiError::new(ErrorCode::MalformedPolicyDocument, LOCKS_OUT));
    }
    match missing_principal(&new.text, &new.policy, ctx) {
        Some(missing) => Err(shape::malformed(&missing)),
        None => Ok(()),
    }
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
pub(crate) fn default_policy(account: AccountId) -> String {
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
    use policy::{Kind, Policy};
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
