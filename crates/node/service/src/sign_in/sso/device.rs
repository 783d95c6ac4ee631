//! Single sign-on for a command line without a browser, modelled on the device authorization grant (RFC 8628).
//!
//! Starting stores nothing: the device code is a ticket that holds the user code. A person who has signed in at the
//! provider stores an approval under the user code, and the holder of the device code collects it once. The user code
//! alone collects nothing, and callers cannot choose theirs, so each guess at another person's approval takes two calls
//! and succeeds with a probability of 2^-55.

use std::sync::OnceLock;
use std::time::Duration;

use api::sessions::{PollDeviceSignInInput, StartDeviceSignInInput};
use api::{Value, responses};
use audit::Resource;
use serde::{Deserialize, Serialize};
use state::{ApproveDevice, CollectDevice, Command, Refusal, State};
use types::{AccountId, ApiError, ErrorCode, Plaintext, Timestamp, limits};

use super::grant::{Grant, admit_in_role, rejected};
use super::user_code::UserCode;
use crate::iam::validate::generate_secret_access_key;
use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authenticate::session::{Claims, Purpose, Session, open_payload, seal_payload, seal_with_origin};
use crate::pipeline::authorize::Action;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, RequestContext, deadline, no_quorum};
use crate::sign_in::password_session::lifetime;
use crate::sign_in::session::{ConsoleEndpoint, account_of};
use crate::sts::messages::{AssumedRoleUser, Credentials};
use crate::sts::operations::assumed_role_user;
use crate::sts::web_identity::code_flow::encode_form;

const POLL_INTERVAL_SECS: u32 = 2;
/// The length of a role ARN with the longest path and name.
const ROLE_ARN_BYTES: usize = 640;

const NO_CONSOLE: &str = "Single sign-on is disabled on this node because its configuration has no [console] section. \
                          Connect to a node that serves the console.";
const NO_SSO: &str = "Single sign-on is not enabled for this account. An administrator can enable it with `conclave iam \
                      oidc-provider sign-in`.";
const BAD_ROLE: &str = "The role must be given as an ARN in the account, such as arn:aws:iam::123456789012:role/NAME.";
const MISTYPED: &str = "The code is mistyped. Enter the twelve characters that your terminal shows.";
const APPROVED: &str = "This code has already been used. Run `conclave login --sso` again to get a new one.";
const INVALID: &str = "The device code is invalid or has already been used. Run `conclave login --sso` again.";
const EXPIRED: &str = "The code was not entered within ten minutes. Run `conclave login --sso` again.";
const OTHER_ROLE: &str =
    "The sign-in was approved for a different role than the one that was requested. Run `conclave login --sso` again.";

/// The content of a device code.
#[derive(Serialize, Deserialize)]
struct Device {
    account: u64,
    /// See [`UserCode::hash`].
    code_hash: [u8; 32],
    role_arn: Option<String>,
    /// The maximum lifetime of the session.
    session_secs: u64,
    expires_ms: u64,
}

pub(crate) struct StartDeviceSignInOutput {
    pub(crate) verification_uri: String,
    pub(crate) user_code: String,
    pub(crate) device_code: Plaintext,
    expiration: Timestamp,
}

/// Both fields are absent while the approval is pending.
#[derive(Default)]
pub(crate) struct PollDeviceSignInOutput {
    pub(crate) credentials: Option<Credentials>,
    pub(crate) assumed_role_user: Option<AssumedRoleUser>,
}

responses! {
    StartDeviceSignInOutput: |output| {
        "VerificationUri": output.verification_uri,
        "UserCode": output.user_code,
        "DeviceCode": Value::SecretText(&output.device_code),
        "Expiration": output.expiration,
        "IntervalSeconds": POLL_INTERVAL_SECS,
    }
    PollDeviceSignInOutput: |output| {
        "Credentials": output.credentials,
        "AssumedRoleUser": output.assumed_role_user,
    }
}

impl<R: Replicated> Pipeline<R> {
    /// Handles StartDeviceSignIn, whose caller is unauthenticated.
    pub(crate) async fn start_device_sign_in(
        &self,
        caller: &Caller,
        mut input: StartDeviceSignInInput,
    ) -> Result<ServiceResponse<StartDeviceSignInOutput>, ApiError> {
        let mut record = self.open_record(Action::ConsoleLogin, caller);
        input.show(&mut record);
        let result = async {
            let _turn = self.enter(caller)?;
            let published = self.replicated.read_barrier(deadline(caller)).await.map_err(no_quorum)?;
            let output = self.new_device(input, &published.state, &mut record);
            let output = output.map_err(|error| self.reject_anonymous(caller.peer, error))?;
            Ok::<_, ApiError>(ServiceResponse { output, applied_index: published.applied_index, age: None })
        }
        .await;
        record.end(result).await
    }

    fn new_device(
        &self,
        input: StartDeviceSignInInput,
        state: &State,
        record: &mut OpenRecord<'_>,
    ) -> Result<StartDeviceSignInOutput, ApiError> {
        let console = self.extension::<OnceLock<ConsoleEndpoint>>().get();
        let console = console.ok_or_else(|| ApiError::new(ErrorCode::InvalidRequest, NO_CONSOLE))?;
        let session_secs = lifetime(input.duration_seconds, console)?.as_secs();
        let account = sso_account(state, input.account.as_deref(), input.role_arn.as_deref())?;
        record.account = Some(account);

        let account_id = account.to_string();
        let mut query = vec![("account", account_id.as_bytes())];
        query.extend(input.role_arn.as_deref().map(|arn| ("role", arn.as_bytes())));
        let verification_uri = format!("{}/sign-in/device?{}", console.url, *encode_form(&query));
        let code = UserCode::generate();
        let expiration = self.clock.latest().plus(limits::SSO_STEP_LIFETIME);
        let device = Device {
            account: account.number(),
            code_hash: code.hash(account),
            role_arn: input.role_arn,
            session_secs,
            expires_ms: expiration.as_millis(),
        };
        let device_code = seal_payload(self.barrier(), state, Purpose::DeviceCode, &device)?;
        Ok(StartDeviceSignInOutput { verification_uri, user_code: code.to_string(), device_code, expiration })
    }

    pub(crate) async fn approve_device(
        &self,
        caller: &Caller,
        token: &Plaintext,
        role_arn: &str,
        user_code: &str,
    ) -> Result<(), ApiError> {
        let mut record = self.open_record(Action::ConsoleLogin, caller);
        record.event_name = Some("ApproveDeviceSignIn");
        let result = Box::pin(self.store_approval(caller, (token, role_arn), user_code, &mut record)).await;
        record.end(result).await
    }

    async fn store_approval(
        &self,
        caller: &Caller,
        (token, role_arn): (&Plaintext, &str),
        user_code: &str,
        record: &mut OpenRecord<'_>,
    ) -> Result<(), ApiError> {
        let _turn = self.enter(caller)?;
        let (system_context, grant) = self.open_grant(caller, token, record).await?;
        let role = grant.role(system_context.state(), role_arn)?;
        record.resources.push(Resource::from_arn(role.arn()));
        let code = UserCode::parse(user_code).ok_or_else(|| ApiError::new(ErrorCode::Validation, MISTYPED))?;
        let code_hash = code.hash(role.account);
        if system_context.state().device_approval(&code_hash).is_some() {
            return Err(ApiError::new(ErrorCode::Validation, APPROVED));
        }
        let grant = Grant { roles: vec![role.uid], context: String::new(), ..grant };
        let sealed = grant.seal(self.barrier(), system_context.state(), Purpose::DeviceApproval)?;
        // Spending comes first, so that one sign-in at the provider can approve only one code.
        self.spend(&system_context, &grant, role).await?;
        let command = ApproveDevice { account: role.account, code_hash, grant: sealed.expose_secret().into() };
        match self.propose(&system_context, Command::ApproveDevice(command)).await?.0 {
            Ok(_) => Ok(()),
            Err(Refusal::Api(error)) => Err(error),
            Err(_) => Err(rejected(APPROVED)),
        }
    }

    /// Handles PollDeviceSignIn, whose caller is unauthenticated. A pending poll is not recorded. Any other outcome is
    /// recorded as a console sign-in, so that existing alarms on sign-ins apply.
    pub(crate) async fn poll_device_sign_in(
        &self,
        caller: &Caller,
        input: PollDeviceSignInInput,
    ) -> Result<ServiceResponse<PollDeviceSignInOutput>, ApiError> {
        let polled = async {
            let turn = self.enter(caller)?;
            let published = self.replicated.read_barrier(deadline(caller)).await.map_err(no_quorum)?;
            let system_context = self.system_view_in_first_account(caller, published)?;
            let code = input.device_code.as_ref().map_or(&[][..], Plaintext::expose_secret);
            let device: Device =
                open_payload(self.barrier(), system_context.state(), Purpose::DeviceCode, code, system_context.now)
                    .ok_or_else(|| self.reject_anonymous(caller.peer, rejected(INVALID)))?;
            Ok::<_, ApiError>((turn, system_context, device))
        }
        .await;
        if let Ok((_, system_context, device)) = &polled
            && system_context.now.as_millis() < device.expires_ms
            && system_context.state().device_approval(&device.code_hash).is_none()
        {
            let output = PollDeviceSignInOutput::default();
            return Ok(ServiceResponse { output, applied_index: system_context.index(), age: None });
        }
        let mut record = self.open_record(Action::ConsoleLogin, caller);
        record.details.push(("LoginTo".to_owned(), audit::Value::Text("API".to_owned())));
        let result = match polled {
            Ok((_turn, system_context, device)) => {
                Box::pin(self.collect_approval(&system_context, &device, &mut record)).await
            }
            Err(error) => Err(error),
        };
        record.end(result).await
    }

    async fn collect_approval(
        &self,
        system_context: &RequestContext<'_>,
        device: &Device,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<PollDeviceSignInOutput>, ApiError> {
        record.check_recordable()?;
        record.account = AccountId::from_number(device.account);
        let state = system_context.state();
        let anonymous = |error| self.reject_anonymous(system_context.caller.peer, error);
        if system_context.now.as_millis() >= device.expires_ms {
            return Err(anonymous(ApiError::new(ErrorCode::ExpiredToken, EXPIRED)));
        }
        let sealed = state.device_approval(&device.code_hash).and_then(|approval| approval.grant.as_deref());
        let grant: Grant = sealed
            .and_then(|sealed| open_payload(self.barrier(), state, Purpose::DeviceApproval, sealed, system_context.now))
            .ok_or_else(|| anonymous(rejected(INVALID)))?;
        grant.attribute(state, record);
        let role = grant.usable_roles(state)?.pop().ok_or(ErrorCode::InternalService)?;
        if device.role_arn.as_deref().is_some_and(|arn| state.role_of_arn(arn).is_none_or(|it| it.id != role.id)) {
            return Err(ApiError::new(ErrorCode::AccessDenied, OTHER_ROLE));
        }
        let (claims, origin) = grant.session(system_context, role, Duration::from_secs(device.session_secs))?;
        let claims = Claims { secret: generate_secret_access_key(), ..claims };
        let (token, bytes) =
            seal_with_origin(self.barrier(), state.lineage(), &claims, &origin.with_sign_out_list(state)?);
        if bytes > limits::SESSION_CLAIM_BYTES {
            return Err(ApiError::new(
                ErrorCode::PackedPolicyTooLarge,
                "The session tags are too large for a session. Ask an administrator to have the identity provider send \
                 fewer or shorter tags.",
            ));
        }
        let command = Command::CollectDevice(CollectDevice { code_hash: device.code_hash });
        let (outcome, applied_index) = self.propose(system_context, command).await?;
        outcome.map_err(|_| rejected(INVALID))?;
        admit_in_role(system_context, role, &grant, Session::open(self.barrier(), state.lineage(), &token), record)?;
        let output = PollDeviceSignInOutput {
            credentials: Some(Credentials::new(claims, token)),
            assumed_role_user: Some(assumed_role_user(role, &grant.session_name()?)),
        };
        Ok(ServiceResponse { output, applied_index, age: None })
    }
}

/// Returns the account to sign in to. An unknown account gives the same error as one without single sign-on.
fn sso_account(state: &State, account: Option<&str>, role_arn: Option<&str>) -> Result<AccountId, ApiError> {
    let bad_role = || ApiError::new(ErrorCode::Validation, BAD_ROLE);
    let of_role = role_arn.map(|arn| account_in(arn).ok_or_else(bad_role)).transpose()?;
    let account = account_of(account.or(of_role).unwrap_or_default(), state)
        .filter(|account| state.oidc_providers(*account).any(|provider| provider.active_sso().is_some()))
        .ok_or_else(|| ApiError::new(ErrorCode::InvalidRequest, NO_SSO))?;
    if of_role.is_some_and(|id| id != account.to_string()) {
        return Err(bad_role());
    }
    Ok(account)
}

/// Returns the account ID in a well-formed role ARN.
fn account_in(arn: &str) -> Option<&str> {
    let (account, name) = arn.strip_prefix("arn:aws:iam::")?.split_once(":role/")?;
    let is_valid = arn.len() <= ROLE_ARN_BYTES
        && !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_graphic())
        && account.parse::<AccountId>().is_ok();
    is_valid.then_some(account)
}
