//! The writes that store a recovered value. Each goes through the request pipeline with the caller's permissions.
//!
//! No command creates a secret together with its policy. A secret that needs a policy is therefore created empty, then
//! given its policy, and only then its value. An interrupted recovery can leave a secret without a value, but never an
//! unprotected one.

use std::sync::Arc;

use api::Operation;
use state::{Applied, Command, Secret};
use types::{ApiError, ErrorCode, Namespace, SecretArn, SecretName, VersionId};

use super::protection::Protection;
use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authorize::{Action, Authorized, Conditions, KeyObject, Object, Target, also_allowed};
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::macros::use_case;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::resource_id::KeyTarget;
use crate::pipeline::{Pipeline, Plan, RequestContext, UseCase, Write};
use crate::secrets::backup_targets::{PlannedSecret, no_policy};
use crate::secrets::messages::{
    CreateSecretInput, PutResourcePolicyInput, PutSecretValueInput, PutSecretValueOutput, ResourcePolicyOutput,
    TagInput,
};
use crate::secrets::validate::{self, PutResourcePolicyRequest, PutSecretValueRequest};
use crate::secrets::{CreateSecret, PutResourcePolicy, PutSecretValue, new_arn, plan_value};

/// An authorized recovery.
pub(crate) struct Recovery {
    pub(super) value: SecretValue,
    pub(super) token: String,
    pub(super) destination: Destination,
}

/// The secret that receives the value.
pub(super) enum Destination {
    /// The same secret as in the backup.
    Original(SecretArn),
    /// A different, existing secret. `policy` must be attached before the value is written.
    Namesake { arn: SecretArn, policy: Option<String>, protection: Protection },
    /// A secret that must be created. `input` has no token or value yet.
    New { input: Box<CreateSecretInput>, protection: Protection },
}

/// The result of the writes.
pub(crate) struct Stored {
    pub(crate) arn: SecretArn,
    pub(crate) name: SecretName,
    pub(crate) version_id: Option<VersionId>,
    pub(crate) policy_restored: bool,
    pub(crate) applied_index: u64,
}

impl Destination {
    /// Targets an existing secret, which must have the same protection as the one in the backup. A missing policy is
    /// restored.
    pub(super) fn namesake(
        secret: &Secret,
        protection: Protection,
        ctx: &RequestContext<'_>,
    ) -> Result<Self, ApiError> {
        let policy = if ctx.state().resource_policy(secret).is_some() {
            protection.must_cover(secret, ctx.state())?;
            None
        } else {
            protection.must_match_tags_and_key(secret, ctx.state())?;
            protection.policy_for(&secret.arn, &secret.name)?
        };
        Ok(Self::Namesake { arn: secret.arn.clone(), policy, protection })
    }

    /// Targets a new secret with the same protection as the one in the backup.
    pub(super) fn new(name: &SecretName, protection: Protection, ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        may_complete(name, &protection, ctx)?;
        let like = &protection.of;
        let tag = |tag: &types::Tag| TagInput { key: Some(tag.key.to_string()), value: Some(tag.value.to_string()) };
        let input = CreateSecretInput {
            name: Some(name.as_str().to_owned()),
            description: like.description.as_deref().map(str::to_owned),
            kms_key_id: key_name(like, ctx),
            tags: like.tags.as_ref().map(|tags| tags.iter().map(tag).collect()),
            ..CreateSecretInput::default()
        };
        Ok(Self::New { input: Box::new(input), protection })
    }
}

/// Returns the KMS key name that the secret used, or the key's ARN if that name is an alias that now points to another
/// key.
fn key_name(secret: &Secret, ctx: &RequestContext<'_>) -> Option<String> {
    let key = secret.kms_key_id.as_ref()?;
    let named = KeyTarget::parse(key.as_given().to_owned(), &ctx.namespace);
    let is_same = key.arn.is_empty() || named.is_ok_and(|named| *KeyObject::arn_of(&named, ctx) == *key.arn);
    Some(if is_same { key.as_given() } else { &*key.arn }.to_owned())
}

/// Rejects a caller that could create the secret but not set its policy and value.
fn may_complete(name: &SecretName, protection: &Protection, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let arn = new_arn(&ctx.namespace, name);
    let Some(text) = protection.policy_for(&arn, name)? else { return Ok(()) };
    let request = validate::put_resource_policy(policy_input(&arn, text), &ctx.namespace)?;
    let policy = Arc::new(request.policy?.policy.resolve(|arn| ctx.state().id_of_arn(arn)));
    let secret = Arc::new(Secret { arn, name: name.clone(), rotation: None, ..protection.of.as_ref().clone() });
    let blocks_public_policy = Some(request.block_public_policy);
    let empty = PlannedSecret { secret, policy: Arc::new(no_policy()?), blocks_public_policy };
    also_allowed(ctx, Action::PutResourcePolicy, &empty)?;
    also_allowed(ctx, Action::PutSecretValue, &PlannedSecret { policy, blocks_public_policy: None, ..empty })
}

fn policy_input(arn: &SecretArn, text: String) -> PutResourcePolicyInput {
    // Some callers may attach policies only with `BlockPublicPolicy` set, so set it whenever the policy is not public.
    let steps = types::Steps::new(policy::ANALYSIS_STEPS);
    let is_private = policy::Policy::parse(&text, policy::Kind::Resource)
        .is_ok_and(|it| it.grants_public_access(&steps) == Ok(false));
    PutResourcePolicyInput {
        secret_id: Some(arn.as_str().to_owned()),
        resource_policy: Some(text),
        block_public_policy: Some(is_private),
        ..PutResourcePolicyInput::default()
    }
}

impl Recovery {
    /// Stores the value.
    ///
    /// # Errors
    /// Any error of CreateSecret, PutResourcePolicy or PutSecretValue.
    pub(crate) async fn store<R: Replicated>(
        self,
        pipeline: &Pipeline<R>,
        caller: &Caller,
    ) -> Result<Stored, ApiError> {
        let (secret_string, secret_binary) = match self.value {
            SecretValue::String(text) => (Some(text), None),
            SecretValue::Binary(bytes) => (None, Some(bytes)),
        };
        let client_request_token = Some(self.token);
        let (arn, policy, protection) = match self.destination {
            Destination::Original(arn) => (arn, None, None),
            Destination::Namesake { arn, policy, protection } => (arn, policy, Some(protection)),
            Destination::New { input, protection } if !protection.has_policy() => {
                let input = CreateSecretInput { client_request_token, secret_string, secret_binary, ..*input };
                let ServiceResponse { output, applied_index, .. } =
                    pipeline.write::<CreateSecret>(caller, input).await?;
                let arn = output.arn;
                let name = output.name;
                let version_id = output.version_id;
                return Ok(Stored { arn, name, version_id, policy_restored: false, applied_index });
            }
            Destination::New { input, protection } => {
                let input = CreateSecretInput { client_request_token: client_request_token.clone(), ..*input };
                let created = pipeline.write::<CreateSecret>(caller, input).await?.output;
                let policy = protection.policy_for(&created.arn, &created.name)?;
                (created.arn, policy, Some(protection))
            }
        };
        if let Some(text) = policy {
            pipeline.write::<RestorePolicy>(caller, policy_input(&arn, text)).await?;
        }
        let policy_restored = protection.as_ref().is_some_and(Protection::has_policy);
        let put = PutSecretValueInput {
            secret_id: Some(arn.as_str().to_owned()),
            client_request_token,
            secret_string,
            secret_binary,
            ..PutSecretValueInput::default()
        };
        let ServiceResponse { output, applied_index, .. } =
            pipeline.write::<RestoreValue>(caller, Protected { put, protection }).await?;
        let arn = output.arn;
        let name = output.name;
        let version_id = Some(output.version_id);
        Ok(Stored { arn, name, version_id, policy_restored, applied_index })
    }
}

use_case! {
    /// PutResourcePolicy for a policy that was previously in effect. The policy may name deleted principals and may
    /// lock out the caller.
    RestorePolicy(PutResourcePolicyInput => PutResourcePolicyRequest) -> ResourcePolicyOutput
        = validate::put_resource_policy, action = PutResourcePolicy;
}

impl Write for RestorePolicy {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let target = ctx.live_primary(&request.secret)?.arn.clone();
        let policy = request.policy.as_ref().map_err(ApiError::clone)?.text.clone();
        Ok(Plan::Propose(Command::PutResourcePolicy(state::PutResourcePolicy { target, policy })))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        PutResourcePolicy::output(applied, request, ctx)
    }
}

/// An input or request, paired with the protection that the target secret must have.
pub(crate) struct Protected<T> {
    put: T,
    protection: Option<Protection>,
}

impl RecordableInput for Protected<PutSecretValueInput> {
    fn operation() -> &'static Operation {
        <PutSecretValueInput as RecordableInput>::operation()
    }

    fn show(&mut self, record: &mut OpenRecord<'_>) {
        self.put.show(record);
    }
}

impl Target for Protected<PutSecretValueRequest> {
    fn resource(&self) -> Option<&str> {
        self.put.resource()
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        self.put.object(ctx)
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, ctx: &'v RequestContext<'_>) {
        self.put.conditions(keys, ctx);
    }
}

use_case! {
    /// PutSecretValue that checks the secret's protection during planning. `apply` rejects the command if the policy or
    /// the key has changed since then.
    RestoreValue(Protected<PutSecretValueInput> => Protected<PutSecretValueRequest>) -> PutSecretValueOutput
        = parse_restore_value, action = PutSecretValue;
}

fn parse_restore_value(
    input: Protected<PutSecretValueInput>,
    namespace: &Namespace,
) -> Result<Protected<PutSecretValueRequest>, ApiError> {
    Ok(Protected { put: PutSecretValue::parse(input.put, namespace)?, protection: input.protection })
}

impl Write for RestoreValue {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let put = &request.put;
        let secret = ctx.live_primary(&request.put.secret)?;
        if let Some(protection) = &request.protection {
            protection.must_cover(secret, ctx.state())?;
        }
        let value = put.value.as_ref().map_err(|_| ErrorCode::InternalService)?;
        plan_value(secret, &put.token, value, &put.stages, None, ctx)
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        PutSecretValue::output(applied, &request.put, ctx)
    }

    fn refused(rejection: ApiError, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        PutSecretValue::refused(rejection, &request.put, ctx)
    }
}
