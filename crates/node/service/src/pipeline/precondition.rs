//! Conditions on writes that would otherwise replace existing data.
//!
//! A condition is checked whenever the write is planned. If the data changes before the command is applied, the command
//! conflicts, and the write is planned and checked again.

use state::{Command, State};
use types::{ApiError, ErrorCode};

use super::policy_precondition::PolicyDigest;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Precondition {
    /// The write must replace the policy that has this digest.
    Policy(PolicyDigest),
    /// The write must create an alarm rather than replace one.
    NewAlarm,
}

impl Precondition {
    /// # Errors
    /// PreconditionNotMet; InternalService if the condition does not apply to `command`.
    pub(super) fn check(self, command: &Command, state: &State) -> Result<(), ApiError> {
        match (self, command) {
            (Self::Policy(digest), _) => digest.check(command, state),
            (Self::NewAlarm, Command::EditAlarms(alarms)) if alarms.edits.iter().all(|edit| edit.decided_on == 0) => {
                Ok(())
            }
            (Self::NewAlarm, Command::EditAlarms(_)) => Err(ApiError::new(
                ErrorCode::PreconditionNotMet,
                "An alarm with this name already exists. Choose another name.",
            )),
            (Self::NewAlarm, _) => Err(ErrorCode::InternalService.into()),
        }
    }
}
