//! The UpdateSecretVersionStage operation.

use state::{Applied, Command};
use types::{ApiError, StagingLabel};

use super::messages::{SecretOutput, UpdateSecretVersionStageInput};
use super::put::must_not_rotate;
use super::validate::{self, UpdateSecretVersionStageRequest};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Plan, RequestContext, Write};

use_case! {
    /// Moves a staging label.
    ///
    /// `apply` checks which version holds the label, which determines whether the move is allowed.
    UpdateSecretVersionStage(UpdateSecretVersionStageInput => UpdateSecretVersionStageRequest) -> SecretOutput
        = validate::update_secret_version_stage;
}

impl Write for UpdateSecretVersionStage {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = ctx.live_primary(&request.secret)?;
        let job = ctx.state().rotation_job(secret.uid);
        let finishes = job.is_some_and(|job| job.is_in_progress() && Some(&job.token) == request.move_to.as_ref());
        if request.refuse_if_rotating && request.label == StagingLabel::Current && !finishes {
            must_not_rotate(secret)?;
            let moved_to = request.move_to.as_ref().filter(|id| secret.version_with_label(&request.label) != Some(id));
            if let Some(entry) = moved_to.and_then(|id| secret.version(id))
                && ctx.state().versions_replaced_by_rotation(secret).contains(&entry.version.part)
            {
                return Err(ApiError::REPLACED_BY_ROTATION);
            }
        }
        Ok(Plan::Propose(Command::UpdateSecretVersionStage(state::UpdateSecretVersionStage {
            target: secret.arn.clone(),
            label: request.label.clone(),
            move_to: request.move_to.clone(),
            remove_from: request.remove_from.clone(),
        })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        super::secret_output(applied)
    }
}
