//! Resource policy operations for secrets.
//!
//! A policy is stored and returned as text. It is parsed here to reject policies that could not be enforced.

use state::{Applied, Command};
use types::{ApiError, ErrorCode};

use super::messages::{
    DEFAULT_POLICY_NAME, DeleteResourcePolicyInput, GetResourcePolicyInput, GetResourcePolicyOutput,
    ListResourcePoliciesInput, ListResourcePoliciesOutput, PolicyFinding, PutResourcePolicyInput, ResourcePolicyOutput,
    ValidateResourcePolicyInput, ValidateResourcePolicyOutput,
};
use super::validate::{
    self, DeleteResourcePolicyRequest, GetResourcePolicyRequest, ListResourcePoliciesRequest, PutResourcePolicyRequest,
    ValidateResourcePolicyRequest,
};
use crate::pipeline::authorize::principals::missing_principal;
use crate::pipeline::authorize::{Action, Authorized, authorize, locks_out};
use crate::pipeline::macros::use_case;
use crate::pipeline::{Plan, Read, RequestContext, Write};

const ONE_POLICY: &str = "A secret has only one policy. PolicyName must be default.";
const NO_SUCH_POLICY: &str = "Secrets Manager can't find the specified resource policy.";
const NO_SUCH_PAGE: &str = "The pagination token is no longer valid. Restart the listing without a token.";
const PUBLIC: &str = "You can not attach a resource policy that grants Public access to your secret.";
const LOCKS_OUT: &str = "The resource policy would lock you out: you would not be able to change it again.";
const PUBLIC_ACCESS: PolicyFinding = PolicyFinding { check_name: "BlockPublicPolicyCheck", error_message: PUBLIC };
const LOCK_OUT: PolicyFinding = PolicyFinding { check_name: "LOCK_OUT", error_message: LOCKS_OUT };

use_case! {
    /// Attaches a resource policy to a secret, replacing any existing one.
    PutResourcePolicy(PutResourcePolicyInput => PutResourcePolicyRequest) -> ResourcePolicyOutput
        = validate::put_resource_policy;
}

impl Write for PutResourcePolicy {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let target = ctx.live_primary(&request.secret)?.arn.clone();
        ensure_default_policy_name(request.is_default)?;
        let read = request.policy.as_ref().map_err(ApiError::clone)?;
        if request.block_public_policy && read.policy.grants_public_access(&ctx.work.steps)? {
            return Err(ApiError::new(ErrorCode::PublicPolicy, PUBLIC));
        }
        if let Some(id) = ctx.state().unknown_principal_id(&read.policy) {
            let text = format!("This resource policy contains an unsupported principal: {id} no longer exists.");
            return Err(ApiError::new(ErrorCode::MalformedPolicyDocument, text));
        }
        if locks_out(ctx, &request.secret, &read.policy) {
            return Err(ApiError::new(ErrorCode::InvalidParameter, LOCKS_OUT));
        }
        if let Some(missing) = missing_principal(&read.text, &read.policy, ctx) {
            return Err(validate::malformed(&missing));
        }
        let policy = read.text.clone();
        Ok(Plan::Propose(Command::PutResourcePolicy(state::PutResourcePolicy { target, policy })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        output(applied)
    }
}

use_case! {
    /// Returns a secret's resource policy.
    ///
    /// This read is never relaxed, because it must reflect the current permissions.
    GetResourcePolicy(GetResourcePolicyInput => GetResourcePolicyRequest) -> GetResourcePolicyOutput
        = validate::get_resource_policy;
}

impl Read for GetResourcePolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let secret = ctx.live_secret(&request.secret)?;
        if !request.is_default {
            return Err(ApiError::new(ErrorCode::ResourceNotFound, NO_SUCH_POLICY));
        }
        Ok(GetResourcePolicyOutput {
            arn: secret.arn.clone(),
            name: secret.name.clone(),
            resource_policy: ctx.state().displayed_resource_policy(secret),
        })
    }
}

use_case! {
    /// Deletes a secret's resource policy. Does nothing if there is none.
    DeleteResourcePolicy(DeleteResourcePolicyInput => DeleteResourcePolicyRequest) -> ResourcePolicyOutput
        = validate::delete_resource_policy;
}

impl Write for DeleteResourcePolicy {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let target = ctx.live_primary(&request.secret)?.arn.clone();
        ensure_default_policy_name(request.is_default)?;
        Ok(Plan::Propose(Command::DeleteResourcePolicy(state::DeleteResourcePolicy { target })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        output(applied)
    }
}

use_case! {
    /// Reports why PutResourcePolicy would reject a policy, without changing anything.
    ValidateResourcePolicy(ValidateResourcePolicyInput => ValidateResourcePolicyRequest) -> ValidateResourcePolicyOutput
        = validate::validate_resource_policy;
}

impl Read for ValidateResourcePolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        // AWS requires both permissions.
        authorize(ctx, Action::PutResourcePolicy, &*request, &mut None)?;
        let policy = &request.policy.as_ref().map_err(ApiError::clone)?.policy;
        let findings = [
            policy.grants_public_access(&ctx.work.steps)?.then_some(PUBLIC_ACCESS),
            request.secret.as_ref().is_some_and(|secret| locks_out(ctx, secret, policy)).then_some(LOCK_OUT),
        ];
        Ok(ValidateResourcePolicyOutput { validation_errors: findings.into_iter().flatten().collect() })
    }
}

use_case! {
    /// Lists the names of a secret's policies.
    ListResourcePolicies(ListResourcePoliciesInput => ListResourcePoliciesRequest) -> ListResourcePoliciesOutput
        = validate::list_resource_policies;
}

impl Read for ListResourcePolicies {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let secret = ctx.live_secret(&request.secret)?;
        if request.is_later_page {
            // The result always fits on one page, so no token was ever issued.
            return Err(ApiError::new(ErrorCode::InvalidNextToken, NO_SUCH_PAGE));
        }
        let policy = ctx.state().resource_policy(secret);
        Ok(ListResourcePoliciesOutput { policy_names: policy.map(|_| DEFAULT_POLICY_NAME).into_iter().collect() })
    }
}

fn ensure_default_policy_name(is_default: bool) -> Result<(), ApiError> {
    if is_default { Ok(()) } else { Err(ApiError::new(ErrorCode::InvalidParameter, ONE_POLICY)) }
}

fn output(applied: Applied) -> Option<ResourcePolicyOutput> {
    super::secret_output(applied).map(|secret| ResourcePolicyOutput { arn: secret.arn, name: secret.name })
}
