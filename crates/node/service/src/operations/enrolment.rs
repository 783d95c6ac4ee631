//! Enrolment of an MFA device in the console, which combines an operation with a sign-in.

use std::any::Any;

use api::mfa_devices::EnableMFADeviceInput;
use api::{OPERATIONS, RequestInput};
use types::{ApiError, ErrorCode, Plaintext};

use super::{Request, UseCases};
use crate::pipeline::caller::Caller;
use crate::service::Service;
use crate::sign_in::Proof;

impl Service {
    /// Calls EnableMFADevice. If the device now belongs to the caller, its two codes also count as a step-up, and the
    /// cookie of the new session is returned. Otherwise the user would have to wait for a third code.
    ///
    /// # Errors
    /// Those of EnableMFADevice. If only the step-up fails, the result is `Ok(None)`.
    pub async fn enrol_mfa_device(
        &self,
        caller: &Caller,
        input: EnableMFADeviceInput,
    ) -> Result<Option<Plaintext>, ApiError> {
        let serial = input.serial_number.clone().unwrap_or_default();
        let mut request = Request::new(&OPERATIONS[EnableMFADeviceInput::OPERATION]);
        *(request.input() as &mut dyn Any).downcast_mut().ok_or(ErrorCode::InternalService)? = input;
        Box::pin(self.call(caller, request)).await?;
        Ok(Box::pin(self.pipeline.step_up(caller, Proof::Enrolment(&serial))).await.ok())
    }
}
