//! SignIn: API credentials in exchange for a console password, as used by `conclave login --user`.
//!
//! Authentication is the console's own, so both share one lockout, one throttle and one set of used MFA codes. The
//! audit events are also the console's, so that existing alarms on sign-ins apply. A node accepts passwords only if it
//! serves the console, and applies the console's session lifetime.

use std::sync::OnceLock;
use std::time::Duration;

use api::sessions::SignInInput;
use types::{ApiError, ErrorCode, Plaintext, limits};

use super::session::{ConsoleEndpoint, admit, note_mfa_prompt};
use crate::iam::validate::generate_secret_access_key;
use crate::pipeline::Pipeline;
use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authenticate::session::{Claims, Session, seal_with_origin};
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::replicated::Replicated;
use crate::sts::messages::{Credentials, GetSessionTokenOutput};

const NO_CONSOLE: &str = "Password login is disabled on this node because its configuration has no [console] section. \
                          Connect to a node that serves the console, or use an access key or a certificate.";

impl<R: Replicated> Pipeline<R> {
    /// Handles SignIn. The request's fields are not recorded, because users sometimes type a password as their name.
    pub(crate) async fn start_password_session(
        &self,
        caller: &Caller,
        input: SignInInput,
    ) -> Result<ServiceResponse<GetSessionTokenOutput>, ApiError> {
        let mut record = self.open_record(Action::ConsoleLogin, caller);
        record.details.push(("LoginTo".to_owned(), audit::Value::Text("API".to_owned())));
        let lacks_code = input.token_code.as_ref().is_none_or(Plaintext::is_empty);
        let result = Box::pin(self.issue_password_session(caller, input, &mut record)).await;
        if lacks_code {
            note_mfa_prompt(&mut record, result.as_ref().err());
        }
        record.end(result).await
    }

    async fn issue_password_session(
        &self,
        caller: &Caller,
        input: SignInInput,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<GetSessionTokenOutput>, ApiError> {
        let _turn = self.enter(caller)?;
        record.check_recordable()?;
        let console = self.extension::<OnceLock<ConsoleEndpoint>>().get();
        let lifetime = console
            .ok_or_else(|| ApiError::new(ErrorCode::InvalidRequest, NO_CONSOLE))
            .and_then(|console| lifetime(input.duration_seconds, console))
            .map_err(|error| self.reject_anonymous(caller.peer, error))?;
        let system_context = self.system_view_in_first_account(caller, self.state_for_sign_in(caller).await?)?;
        let account = input.account.unwrap_or_default();
        let user = input.user_name.unwrap_or_default();
        let secrets = [input.password, input.token_code, input.new_password]
            .map(|secret| secret.unwrap_or_else(|| Plaintext::new(Vec::new())));
        let (claims, origin) = self.by_password(&system_context, (&account, &user), secrets, record).await?;

        let claims =
            Claims { secret: generate_secret_access_key(), expires: system_context.now.plus(lifetime), ..claims };
        let origin = origin.with_sign_out_list(system_context.state())?;
        let lineage = system_context.state().lineage();
        let (token, _) = seal_with_origin(self.barrier(), lineage, &claims, &origin);
        admit(
            &system_context,
            Session::open(self.barrier(), lineage, &token).ok_or(ErrorCode::InternalService)?,
            record,
        )?;
        let applied_index = claims.begun_on;
        let output = GetSessionTokenOutput { credentials: Credentials::new(claims, token) };
        Ok(ServiceResponse { output, applied_index, age: None })
    }
}

/// Returns the requested lifetime, capped at that of a console session.
pub(super) fn lifetime(seconds: Option<i64>, console: &ConsoleEndpoint) -> Result<Duration, ApiError> {
    let (min, max) = limits::ROLE_SESSION_SECS.into_inner();
    let seconds = seconds.unwrap_or(max);
    if !limits::ROLE_SESSION_SECS.contains(&seconds) {
        return Err(ApiError::new(ErrorCode::Validation, format!("A session must last {min} to {max} seconds.")));
    }
    Ok(Duration::from_secs(seconds.unsigned_abs()).min(console.session_lifetime))
}
