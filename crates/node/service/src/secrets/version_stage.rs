//! The UpdateSecretVersionStage operation.

use state::{Applied, Command};
use types::ApiError;

use super::messages::{SecretOutput, UpdateSecretVersionStageInput};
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
