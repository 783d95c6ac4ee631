//! MFA step-up: exchanges a user's console session for one that has presented an MFA code.
//!
//! The new session keeps the old one's expiry and credentials, and is also revoked together with the MFA device. The
//! exchange is audited as a console sign-in, and the old session is revoked.

use types::{ApiError, ErrorCode, Plaintext, Principal};

use super::session::admit;
use crate::pipeline::Pipeline;
use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authenticate::session::{Claims, Derived, Purpose, Session};
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::service::Service;
use crate::sts::mfa::own_device;

const NOT_A_USER: &str = "Only IAM users have MFA devices.";

/// Evidence that the user holds an MFA device.
pub(crate) enum Proof<'a> {
    Code(&'a Plaintext),
    /// The serial number of a device that the same request has just enabled with two codes.
    Enrolment(&'a str),
}

impl Service {
    /// Verifies an MFA code, and returns the cookie of a session that replaces the caller's.
    ///
    /// # Errors
    /// MissingParameter without a code; InvalidAuthenticationCode if it is wrong; InvalidRequest unless the caller is an
    /// IAM user; authentication errors.
    pub async fn step_up(&self, caller: &Caller, code: &Plaintext) -> Result<Plaintext, ApiError> {
        Box::pin(self.pipeline.step_up(caller, Proof::Code(code))).await
    }
}

impl<R: Replicated> Pipeline<R> {
    pub(crate) async fn step_up(&self, caller: &Caller, proof: Proof<'_>) -> Result<Plaintext, ApiError> {
        let mut record = self.open_record(Action::ConsoleLogin, caller);
        let result = self.step_up_recorded(caller, proof, &mut record).await;
        record.end(result).await
    }

    async fn step_up_recorded(
        &self,
        caller: &Caller,
        proof: Proof<'_>,
        record: &mut OpenRecord<'_>,
    ) -> Result<Plaintext, ApiError> {
        let _turn = self.enter(caller)?;
        record.check_recordable()?;
        let ctx = self.linearizable_view(caller, record).await?;
        self.throttle.charge(&ctx.principal, caller.arrived)?;
        let before = ctx.session.clone().ok_or(ErrorCode::UnrecognizedClient)?;
        let attributes = before.console.ok_or(ErrorCode::UnrecognizedClient)?;
        let Principal::User(_) = ctx.principal else {
            return Err(ApiError::new(ErrorCode::InvalidRequest, NOT_A_USER));
        };
        let device = match proof {
            Proof::Code(code) => self.use_code(&ctx, code).await?,
            Proof::Enrolment(serial) => own_device(&ctx, serial).ok_or(ErrorCode::NoSuchEntity)?,
        };
        let Derived { claims, origin } = Derived::from_caller(&ctx)?;
        let claims = Claims { mfa: Some(ctx.now), secret: origin.with(device).encode(ctx.state())?, ..claims };
        let cookie = claims.ticket(self.barrier(), ctx.state(), Purpose::Cookie, attributes)?;
        let session = Session::of_ticket(self.barrier(), ctx.state(), Purpose::Cookie, &cookie);
        let system = ctx.as_principal(Principal::System, &ctx.namespace);
        admit(&system, session.ok_or(ErrorCode::InternalService)?, record)?;
        // A session that was signed out in the meantime must not get a successor.
        match self.consume_ticket(&system, &before, before.expires).await? {
            true => Ok(cookie),
            false => Err(ErrorCode::UnrecognizedClient.into()),
        }
    }
}
