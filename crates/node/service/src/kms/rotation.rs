//! KMS key rotation. Old key material is retained permanently, so existing ciphertexts remain decryptable.

use key_service::{Barrier, KeyMaterial};
use state::{Applied, EncryptionKey, KeyChange, KeyRefusal, KeyState, RotateKey, RotationKind, SymmetricKey};
use types::{ApiError, limits};

use super::messages::{
    DisableKeyRotationInput, EnableKeyRotationInput, GetKeyRotationStatusInput, GetKeyRotationStatusOutput,
    RotateKeyOnDemandInput, RotateKeyOnDemandOutput,
};
use super::validate::{self as shape, EnableKeyRotationRequest, KeyRequest};
use super::{arn_of, change, refusal, refusal_of, usable};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::resource_id::find;
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

changes! {
    type Change = KeyChange;

    /// Enables automatic rotation. If no period is given, keeps the current period or uses the default.
    EnableKeyRotation(EnableKeyRotationInput => EnableKeyRotationRequest) -> () = shape::enable_key_rotation,
        change = |request, ctx| {
            let known = find(&request.key, ctx)?.rotation.map(|rotation| rotation.period_days);
            Ok(KeyChange::Rotation(request.period_days.or(known).or(Some(limits::DEFAULT_KEY_ROTATION_DAYS))))
        };
    DisableKeyRotation(DisableKeyRotationInput => KeyRequest) -> () = shape::disable_key_rotation,
        change = |_, _| Ok(KeyChange::Rotation(None));
}

use_case! {
    GetKeyRotationStatus(GetKeyRotationStatusInput => KeyRequest) -> GetKeyRotationStatusOutput
        = shape::get_key_rotation_status;
}

impl Read for GetKeyRotationStatus {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = find(&request.key, ctx)?;
        let is_going = matches!(key.state, KeyState::PendingDeletion { .. });
        let rotation = key.rotation.filter(|_| !is_going);
        Ok(GetKeyRotationStatusOutput {
            key_rotation_enabled: rotation.is_some(),
            key_id: arn_of(key.id, &ctx.namespace),
            rotation_period_in_days: rotation.and_then(|rotation| u16::try_from(rotation.period_days).ok()),
            next_rotation_date: rotation.map(|rotation| rotation.next()),
            on_demand_rotation_start_date: None,
        })
    }
}

use_case! {
    RotateKeyOnDemand(RotateKeyOnDemandInput => KeyRequest) -> RotateKeyOnDemandOutput = shape::rotate_key_on_demand;
}

impl Write for RotateKeyOnDemand {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let key = rotatable(usable(&request.key, Self::ACTION, ctx)?, Self::ACTION, ctx)?;
        Ok(change(&key, KeyChange::Rotate(new_material(key, RotationKind::OnDemand, ctx.barrier))))
    }

    fn output(applied: Applied, _: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let Applied::KeyRotated { key, .. } = applied else { return None };
        Some(RotateKeyOnDemandOutput { key_id: arn_of(key, &ctx.namespace) })
    }

    fn refused_by_key(rejection: KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        refusal_of(rejection, &request.key, Self::ACTION, ctx)
    }
}

/// Fails with `UnsupportedOperation` for a signing or HMAC key.
pub(super) fn rotatable<'a>(
    key: &'a EncryptionKey,
    action: Action,
    ctx: &RequestContext<'_>,
) -> Result<SymmetricKey<'a>, ApiError> {
    key.as_symmetric().ok_or_else(|| refusal(KeyRefusal::WrongUsage, key.id, action, ctx))
}

/// Generates and encrypts a key's next material version.
pub(super) fn new_material(key: SymmetricKey<'_>, kind: RotationKind, barrier: &Barrier) -> RotateKey {
    let number = key.newest_material().saturating_add(1);
    let material = KeyMaterial::generate(key.account, key.id, number).seal(barrier).into();
    RotateKey { number, material, kind }
}
