//! The RestoreSecret operation.

use state::{Applied, Command};
use types::{ApiError, Namespace};

use super::messages::{RestoreSecretInput, SecretOutput};
use super::targets::secret_targets;
use crate::pipeline::audit::DeletionEvent;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::{SecretTarget, take_secret_id, target};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Plan, RequestContext, Write};

#[derive(Debug)]
pub(crate) struct RestoreSecretRequest {
    secret: SecretTarget,
    resume_rotation: bool,
}

secret_targets! {
    RestoreSecretRequest;
}

use_case! {
    /// Cancels a scheduled deletion. Does nothing if none is scheduled.
    RestoreSecret(RestoreSecretInput => RestoreSecretRequest) -> SecretOutput = parse_restore_secret;
}

fn parse_restore_secret(input: RestoreSecretInput, namespace: &Namespace) -> Result<RestoreSecretRequest, ApiError> {
    let mut constraints = Constraints::default();
    let secret_id = take_secret_id(&mut constraints, input.secret_id);
    constraints.finish()?;
    Ok(RestoreSecretRequest {
        secret: target(secret_id, namespace)?,
        resume_rotation: input.resume_rotation == Some(true),
    })
}

impl Write for RestoreSecret {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = ctx.secret(&request.secret)?;
        ctx.must_not_be_replica(secret)?;
        let target = secret.arn.clone();
        // This needs no permission to configure rotation, because the caller chooses nothing.
        let was_stopped = secret.rotation.as_ref().is_some_and(|rotation| rotation.disabled_by_deletion);
        let resume_rotation = request.resume_rotation && was_stopped;
        Ok(Plan::Propose(Command::RestoreSecret(state::RestoreSecret { target, resume_rotation })))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        // The request context still holds the state from before the write.
        if let Some(secret) = ctx.secret(&request.secret).ok().filter(|secret| secret.is_scheduled_for_deletion()) {
            ctx.recording.versions(DeletionEvent::Cancel, secret);
        }
        super::secret_output(applied)
    }
}
