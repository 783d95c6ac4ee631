//! KMS key lifecycle: creating, describing, enabling, disabling and deleting keys.

use std::sync::Arc;

use key_service::{KeyIdentity, KeyMaterial, MacKey};
use state::{Applied, Command, EncryptionKey, KeyChange, KeyKind, KeyManager, KeyRefusal, KeyState};
use types::{ApiError, KeyId, KeySpec, Namespace};

use super::messages::{
    CancelKeyDeletionInput, CancelKeyDeletionOutput, CreateKeyInput, CreateKeyOutput, DescribeKeyInput,
    DescribeKeyOutput, DisableKeyInput, EnableKeyInput, KeyMetadata, ScheduleKeyDeletionInput,
    ScheduleKeyDeletionOutput, UpdateKeyDescriptionInput,
};
use super::signer::{Signer, library_failure};
use super::signing::algorithm_names;
use super::targets::NewKey;
use super::validate::{
    self as shape, CreateKeyRequest, KeyRequest, ScheduleKeyDeletionRequest, UpdateKeyDescriptionRequest,
};
use super::{SYMMETRIC_DEFAULT, arn_of, change, material_id, policies, refusal, refusal_of};
use crate::pipeline::authorize::{Action, Authorized, may_tag};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::request_id::new_uuid;
use crate::pipeline::resource_id::find;
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

const PENDING_DELETION: &str = "PendingDeletion";

use_case! {
    CreateKey(CreateKeyInput => CreateKeyRequest) -> CreateKeyOutput = |input, _| shape::create_key(input);
}

impl Write for CreateKey {
    const RESPONDS_FROM_STATE: bool = true;

    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let generated = request.generated.get();
        let key = generated.map_or_else(|| KeyId(new_uuid()), |(id, _)| *id);
        if let Some(created) = generated.and_then(|_| ctx.state().encryption_key(&key)) {
            // An earlier proposal was applied, but its outcome was lost. A private key must belong to only one key.
            return Ok(Plan::Respond(CreateKeyOutput { key_metadata: metadata(created, &ctx.namespace) }));
        }
        may_tag(ctx, Action::TagKey, &request.tags, &NewKey { request, id: key })?;
        let policy = match &request.policy {
            Some(read) => {
                policies::check_new_policy(&preview(key, request, ctx), read, request.bypass_lockout_check, ctx)?;
                read.text.clone()
            }
            None => policies::default_policy(ctx.namespace.account).into(),
        };
        let identity = KeyIdentity { account: ctx.namespace.account, key };
        let (kind, material) = match (request.spec, generated) {
            (KeySpec::Symmetric, _) => {
                (KeyKind::Symmetric, KeyMaterial::generate(identity.account, key, 1).seal(ctx.barrier))
            }
            (KeySpec::Hmac(spec), _) => (KeyKind::Hmac(spec), MacKey::generate(spec).seal(ctx.barrier, identity)),
            (KeySpec::Signing(spec), Some((_, pair))) => {
                let public_key = pair.public_key().map_err(library_failure)?.into();
                (KeyKind::Signing { spec, public_key }, pair.seal(ctx.barrier, identity).map_err(library_failure)?)
            }
            (KeySpec::Signing(spec), None) => {
                let pair = Signer::of(ctx).generate(spec, ctx);
                let slot = Arc::clone(&request.generated);
                return Ok(Plan::Compute(Box::pin(async move {
                    let pair = pair.await?;
                    slot.get_or_init(|| (key, pair));
                    Ok(())
                })));
            }
        };
        Ok(Plan::Propose(Command::CreateKey(state::CreateKey {
            namespace: ctx.namespace.clone(),
            key,
            material: material.into(),
            manager: KeyManager::Customer,
            kind,
            alias: None,
            description: request.description.clone(),
            policy: Some(policy),
            tags: request.tags.clone(),
            rotation_period_days: None,
        })))
    }

    fn output(applied: Applied, _: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let Applied::KeyChanged { key } = applied else { return None };
        let key = ctx.state().encryption_key(&key)?;
        Some(CreateKeyOutput { key_metadata: metadata(key, &ctx.namespace) })
    }

    fn refused_by_key(what: KeyRefusal, _: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        // Errors for a key that was never created do not include its ID.
        refusal(what, KeyId::default(), Self::ACTION, ctx)
    }
}

/// Returns the key that a request would create, without its policy or key material, for evaluating a policy against it.
fn preview(id: KeyId, request: &CreateKeyRequest, ctx: &RequestContext<'_>) -> EncryptionKey {
    EncryptionKey {
        uid: 0,
        id,
        account: ctx.namespace.account,
        region: Some(ctx.namespace.region.clone()),
        manager: KeyManager::Customer,
        kind: match request.spec {
            KeySpec::Symmetric => KeyKind::Symmetric,
            KeySpec::Hmac(spec) => KeyKind::Hmac(spec),
            KeySpec::Signing(spec) => KeyKind::Signing { spec, public_key: Arc::default() },
        },
        state: KeyState::Enabled,
        created: ctx.now,
        description: request.description.clone(),
        policy: None,
        tags: request.tags.clone(),
        rotation: None,
        material: Vec::new(),
        rotations: Vec::new(),
        changed_at: 0,
        narrowed_at: 0,
        tagged_at: 0,
        ended_grants: Vec::new(),
    }
}

use_case! {
    /// Returns a key's metadata. Like all KMS reads, it never uses relaxed consistency.
    DescribeKey(DescribeKeyInput => KeyRequest) -> DescribeKeyOutput = shape::describe_key;
}

impl Read for DescribeKey {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = find(&request.key, ctx)?;
        Ok(DescribeKeyOutput { key_metadata: metadata(key, &ctx.namespace) })
    }
}

changes! {
    type Change = KeyChange;

    EnableKey(EnableKeyInput => KeyRequest) -> () = shape::enable_key, change = |_, _| Ok(KeyChange::Enable);
    DisableKey(DisableKeyInput => KeyRequest) -> () = shape::disable_key, change = |_, _| Ok(KeyChange::Disable);
    UpdateKeyDescription(UpdateKeyDescriptionInput => UpdateKeyDescriptionRequest) -> ()
        = shape::update_key_description, change = |request, _| Ok(KeyChange::Description(request.description.clone()));
}

use_case! {
    /// Schedules a key for deletion. The key cannot be used during the waiting period.
    ScheduleKeyDeletion(ScheduleKeyDeletionInput => ScheduleKeyDeletionRequest) -> ScheduleKeyDeletionOutput
        = shape::schedule_key_deletion;
}

impl Write for ScheduleKeyDeletion {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let key = find(&request.key, ctx)?;
        Ok(change(key, KeyChange::ScheduleDeletion { window_days: request.window_days }))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let Applied::KeyDeletionScheduled { key, deletion_date } = applied else { return None };
        Some(ScheduleKeyDeletionOutput {
            key_id: arn_of(key, &ctx.namespace),
            deletion_date,
            key_state: PENDING_DELETION,
            pending_window_in_days: u16::try_from(request.window_days).ok()?,
        })
    }

    fn refused_by_key(rejection: KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        refusal_of(rejection, &request.key, Self::ACTION, ctx)
    }
}

use_case! {
    /// Cancels a scheduled deletion and leaves the key disabled.
    CancelKeyDeletion(CancelKeyDeletionInput => KeyRequest) -> CancelKeyDeletionOutput = shape::cancel_key_deletion;
}

impl Write for CancelKeyDeletion {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        Ok(change(find(&request.key, ctx)?, KeyChange::CancelDeletion))
    }

    fn output(applied: Applied, _: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let Applied::KeyChanged { key } = applied else { return None };
        Some(CancelKeyDeletionOutput { key_id: arn_of(key, &ctx.namespace) })
    }

    fn refused_by_key(rejection: KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        refusal_of(rejection, &request.key, Self::ACTION, ctx)
    }
}

fn metadata(key: &EncryptionKey, namespace: &Namespace) -> KeyMetadata {
    let spec = key.kind.spec();
    let (encryption_algorithms, signing_algorithms, mac_algorithms) = match spec {
        KeySpec::Symmetric => (vec![SYMMETRIC_DEFAULT], Vec::new(), Vec::new()),
        KeySpec::Signing(spec) => (Vec::new(), algorithm_names(spec), Vec::new()),
        KeySpec::Hmac(spec) => (Vec::new(), Vec::new(), vec![spec.algorithm()]),
    };
    KeyMetadata {
        account: key.account,
        key_id: key.id.to_string(),
        arn: arn_of(key.id, namespace),
        creation_date: key.created,
        enabled: key.is_enabled(),
        description: key.description.as_ref().to_owned(),
        key_usage: spec.usage().name(),
        key_state: match key.state {
            KeyState::Enabled => "Enabled",
            KeyState::Disabled => "Disabled",
            KeyState::PendingDeletion { .. } => PENDING_DELETION,
        },
        deletion_date: key.deletion_date(),
        pending_deletion_window_in_days: None,
        origin: "AWS_KMS",
        key_manager: match key.manager {
            KeyManager::Service => "AWS",
            KeyManager::Customer => "CUSTOMER",
        },
        key_spec: spec.name(),
        encryption_algorithms,
        signing_algorithms,
        mac_algorithms,
        multi_region: false,
        current_key_material_id: key.as_symmetric().map(|key| material_id(key.id, key.newest_material())),
    }
}
