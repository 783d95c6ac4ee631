//! The DeleteSecret operation.

use state::{Applied, Command, DeleteMode};
use types::{ApiError, ErrorCode, SecretId};

use super::messages::{DeleteSecretInput, DeleteSecretOutput};
use super::new_arn;
use super::put::level_8_condition;
use super::usage::describe_dependents;
use super::validate::{self, DeleteSecretRequest};
use crate::pipeline::audit::DeletionEvent;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::SecretTarget;
use crate::pipeline::{Plan, RequestContext, Write};

use_case! {
    /// Schedules a secret for deletion, replacing any earlier schedule, or deletes it immediately.
    DeleteSecret(DeleteSecretInput => DeleteSecretRequest) -> DeleteSecretOutput = validate::delete_secret;
}

impl Write for DeleteSecret {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = match (ctx.secret(&request.secret), request.mode) {
            (Ok(secret), _) => secret,
            (Err(_), DeleteMode::Force) => return Ok(Plan::Respond(nothing_deleted(&request.secret, ctx))),
            (Err(missing), DeleteMode::Window { .. }) => return Err(missing),
        };
        ctx.must_not_be_replica(secret)?;
        let regions = ctx.state().replication(secret);
        if !regions.is_empty() {
            let regions: Vec<_> = regions.iter().map(|status| status.region.as_str()).collect();
            let given = &request.secret.given;
            let regions = regions.join(", ");
            let message = format!("You can't delete secret {given} that still has replica regions [{regions}]");
            return Err(ApiError::new(ErrorCode::InvalidParameter, message));
        }
        let expected_current = level_8_condition(request.expected_current.clone(), secret, ctx)?;
        let command = state::DeleteSecret { target: secret.arn.clone(), mode: request.mode, expected_current };
        Ok(Plan::Propose(Command::DeleteSecret(command)))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let Applied::Deleted { arn, name, deletion_date } = applied else { return None };
        let mut dependents = Vec::new();
        // The request context still holds the state from before the write.
        if let Ok(secret) = ctx.secret(&request.secret) {
            dependents = describe_dependents(secret, ctx);
            match request.mode {
                DeleteMode::Force => ctx.recording.versions(DeletionEvent::End, secret),
                DeleteMode::Window { .. } if secret.is_scheduled_for_deletion() => {}
                DeleteMode::Window { .. } => ctx.recording.versions(DeletionEvent::Start, secret),
            }
        }
        Some(DeleteSecretOutput { arn: arn.to_string(), name: name.to_string(), deletion_date, dependents })
    }
}

/// Builds AWS's response to force-deleting a nonexistent secret: success, with a made-up ARN.
fn nothing_deleted(target: &SecretTarget, ctx: &RequestContext<'_>) -> DeleteSecretOutput {
    let (arn, name) = match &target.id {
        SecretId::Name(name) => (new_arn(&ctx.namespace, name).to_string(), name.to_string()),
        SecretId::Arn(_) | SecretId::Unresolvable => (target.given.clone(), target.given.clone()),
    };
    DeleteSecretOutput { arn, name, deletion_date: ctx.now, dependents: Vec::new() }
}
